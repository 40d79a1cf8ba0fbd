//! A guard against nondeterminism in the harness, and the reports of runs that differ.

use super::Project;
use crate::common::{files, run};

/// The thread that watches a case calls these functions. Its `dlsym` would race with the case.
#[test]
fn a_case_does_not_look_up_the_functions_of_its_watcher() {
    let project = Project::of_client("checked", "");
    let log = project.path("target/tribunal/linker");
    std::fs::create_dir_all(&log).expect("a directory");
    let mut test = project.command("test");
    run(test.env("LD_DEBUG", "bindings").env("LD_DEBUG_OUTPUT", log.join("log"))).exits(0);

    // Each log is named after a process id. The cases are forks, whose lines start with another.
    let mut symbols = Vec::new();
    for path in files(&log) {
        let own = format!("{}:", path.extension().expect("a process id").display());
        let text = std::fs::read_to_string(path).expect("a log");
        let forked = text.lines().filter(|line| !line.trim_start().starts_with(&own));
        symbols.extend(forked.filter_map(|line| Some(line.split(['`', '\'']).nth(1)?.to_owned())));
    }
    assert!(
        symbols.iter().any(|symbol| symbol == "pthread_create"),
        "no case was seen: {symbols:?}"
    );
    assert!(
        !symbols.iter().any(|symbol| symbol == "clock_gettime" || symbol == "syscall"),
        "{symbols:?}"
    );
}

#[test]
fn a_nondeterministic_system_is_referred_to_the_manual() {
    // The machine code is `rdrand eax; ret`.
    let script = "import ctypes as c, mmap
code = mmap.mmap(-1, 4, prot=7)
code.write(bytes.fromhex('0fc7f0c3'))
print(c.CFUNCTYPE(c.c_uint)(c.addressof(c.c_char.from_buffer(code)))())";
    let project = Project::of_client("python3 -S rdrand.py; checked", "").with("rdrand.py", script);
    let ran = project.run("test --seeds 20").exits(75);
    assert!(
        ran.out.contains("a variable that changes") && !ran.out.contains("doctor"),
        "{}",
        ran.out
    );
}

#[test]
fn merge_refuses_the_failure_of_a_program_that_has_changed() {
    let project = Project::of_client("exit 1", "");
    project.expect("test --shard 1/1 --out target/1.jsonl --repros target/1", 1, &[]);
    project.edit("client.sh", "exit 1", "checked");
    project.expect("merge target/1.jsonl", 65, &["client.sh has changed"]);
}
