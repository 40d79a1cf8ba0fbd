//! Snapshots save time, and change nothing else.

use super::Project;
use crate::common::{Ran, copy, files, run, wait_until};
use std::fs;
use std::path::Path;
use std::process::Stdio;

/// A server whose threads and forks count the requests in each kind of memory that a plain `fork`
/// would not copy. A count from another case would make an answer too high.
const COUNTER: &str = r#"
import _thread, mmap, os, socket, time
file = os.open("count", os.O_RDWR | os.O_CREAT)
os.ftruncate(file, 8192)
maps = [mmap.mmap(-1, 4096), mmap.mmap(file, 4096)]
maps += [mmap.mmap(-1, 4096, flags=mmap.MAP_PRIVATE) for _ in range(2)]
listener = socket.create_server(("", 7000))
def serve():
    while True:
        with listener.accept()[0] as connection:
            connection.recv(99)
            for counter in maps: counter[0] += 1
            connection.sendall(b"ok %d\n" % sum(counter[0] for counter in maps))
if os.fork() == 0:
    while True: time.sleep(0.05); print(maps[0][0], maps[1][0])
maps[2].madvise(mmap.MADV_DONTFORK)
maps[3].madvise(18)  # MADV_WIPEONFORK
for counter in maps: counter[0] = 1
_thread.start_new_thread(serve, ())
time.sleep(9999)
"#;

fn counter() -> Project {
    let client = "for n in 2 3 4; do ask read; [ $value = $((4 * n)) ] || exit 1; done; checked";
    Project::of_server("", client, "").with("server.py", COUNTER)
}

fn with_snapshots(project: &Project, mode: &str, line: &str) -> Ran {
    run(project.command(line).env("TRIBUNAL_SNAPSHOTS", mode))
}

#[test]
#[ignore = "slow"]
fn each_case_gets_its_own_threads_and_shared_memory() {
    let project = counter();
    let ran = with_snapshots(&project, "verify", "test --seeds 8").exits(0);
    assert!(ran.out.contains("  verified ") && !ran.out.contains("warning"), "{}", ran.out);
    let digest = |mode| {
        let report = with_snapshots(&project, mode, "test --seeds 8 --json").exits(0).out;
        report.split("\"digest\":").nth(1).map(|rest| rest[..18].to_owned()).expect("a digest")
    };
    assert_eq!(digest("on"), digest("off"));
    with_snapshots(&project, "never", "test").exits(64).mentions(&["expected on, off or verify"]);
}

#[test]
#[ignore = "slow"]
fn shrinking_and_why_get_the_same_runs_from_snapshots() {
    let project = Project::empty();
    project.expect("init --programs .", 0, &[]);
    project.edit("tribunal.toml", "python3 ", "python3 -S ");
    let ran = with_snapshots(&project, "verify", "test --seeds 200").exits(1);
    assert!(ran.out.contains("  verified ") && !ran.out.contains("warning"), "{}", ran.out);
}

#[test]
#[ignore = "slow"]
fn why_gets_the_same_answer_for_a_case_without_a_shared_start() {
    // No case that 5171450a has saved has one.
    let project = Project::empty();
    let saved = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/saved-systems/python");
    copy(&saved, &project.path(""));
    project.edit("tribunal.toml", "python3 ", "python3 -S ");
    let line = "why tests/repros/tribunal-toml/eb849090.toml";
    let why = |mode| with_snapshots(&project, mode, line).exits(1).out;
    assert_eq!(why("on"), why("off"));
}

#[test]
#[ignore = "slow"]
fn a_written_private_map_of_a_file_that_changes_ends_the_snapshots() {
    // Such a map would keep showing the snapshot's copy of its file.
    let project = counter();
    let stale = "stale = mmap.mmap(file, 8192, flags=mmap.MAP_PRIVATE)\nlistener = ";
    project.edit("server.py", "listener = ", stale);
    project.edit("server.py", "sum(counter[0] for counter in maps)", "(4 * stale[0])");
    assert!(!with_snapshots(&project, "verify", "test").exits(0).out.contains("warning"));
    project.edit("server.py", "listener = ", "stale[4096] = 1\nlistener = ");
    let warning = ["without snapshots", "a private map"];
    project.expect("test --seeds 4", 0, &warning);
    // Without a shared map, nothing shows at the snapshot that the file will change.
    project.edit("server.py", "mmap.mmap(file, 4096)", "mmap.mmap(-1, 4096)");
    let write = "os.pwrite(file, maps[0][:1], 0)\n            connection.sendall(";
    project.edit("server.py", "connection.sendall(", write);
    project.expect("test --seeds 4", 0, &warning);
}

#[test]
#[ignore = "slow"]
fn clients_that_draw_their_operations_at_their_start_still_vary() {
    let client = "drawn=$(od -An -N1 -tu1 /dev/urandom); ask read; checked
        assert sometimes true true true drawn-$((drawn % 4))";
    let project = Project::of_server("'ok 1'", client, "");
    project.set("marks = ['drawn-0', 'drawn-1', 'drawn-2', 'drawn-3']");
    project.expect("test --seeds 96", 0, &[]);
}

#[test]
fn no_snapshot_outlives_a_command_that_is_killed() {
    let project = counter();
    let directory = project.path("").canonicalize().expect("a directory");
    let programs = || {
        let all = fs::read_dir("/proc").expect("/proc").flatten();
        all.filter(|process| {
            fs::read_link(process.path().join("cwd")).is_ok_and(|cwd| cwd == directory)
        })
        .count()
    };
    let mut command = project.command("test --seeds 100000 --jobs 1");
    let mut test = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().expect("a process");
    wait_until("a snapshot and its fork", || programs() >= 12);
    test.kill().and_then(|()| test.wait()).expect("it is alive");
    wait_until("the end of all programs", || programs() == 0);
}

/// A shell function that reports a random number, as the name of an assertion.
const DRAW: &str = r"
draw() { n=$(($(od -An -N4 -tu4 /dev/urandom))); assert always true true true drew-$n; }
";

/// Runs some cases, and returns how many runs have drawn each number. The first run counts too.
fn count_draws(script: &str, clients: u16, cases: u16) -> Vec<u64> {
    let project = Project::of_client(&format!("{DRAW}{script}"), "");
    project.edit("tribunal.toml", "clients = 1", &format!("clients = {clients}"));
    let ran = project.run(&format!("test --seeds {cases} --json")).exits(0);

    let report: serde_json::Value = serde_json::from_str(&ran.out).expect("one report");
    let marks = report["marks"].as_object().expect("the marks").iter();
    let draws = marks.filter(|(name, _)| name.starts_with("drew-"));
    draws.filter_map(|(_, count)| count.as_u64()).collect()
}

#[test]
fn a_client_that_ends_or_sleeps_within_the_start_runs_in_each_case() {
    for script in ["draw", "draw; sleep 1; read call <$TRIBUNAL_PLAN"] {
        assert_eq!(count_draws(script, 1, 6), [1; 7], "{script}");
    }
}

#[test]
#[ignore = "slow"]
fn a_client_whose_threads_have_finished_runs_in_each_case() {
    let script = "draw; python3 -S -c 'import threading
for _ in range(2): threading.Thread().start()'; read call <$TRIBUNAL_PLAN";
    assert_eq!(count_draws(script, 1, 4), [1; 5]);
}

#[test]
#[ignore = "slow"]
fn one_client_that_ends_under_some_starts_never_counts_twice() {
    let script = "checked; coin=$(($(od -An -N1 -tu1 /dev/urandom) % 2))
        if [ $TRIBUNAL_CLIENT$coin = 10 ]; then draw; else read call <$TRIBUNAL_PLAN; fi";
    let counts = count_draws(script, 2, 96);
    assert_eq!(counts.iter().max(), Some(&1), "{counts:?}");
}

#[test]
fn a_client_that_only_loads_keeps_the_shared_start() {
    let counts = count_draws("draw; read call <$TRIBUNAL_PLAN", 1, 6);
    assert!(counts.iter().any(|count| *count > 1), "{counts:?}");
}

#[test]
#[ignore = "slow"]
fn a_case_with_late_clients_replays_and_can_be_inspected() {
    let project = Project::of_client("exit 1", "");
    project.expect("test", 1, &["nonzero exit"]);

    let saved = files(&project.path("tests/repros")).remove(0);
    let saved = saved.strip_prefix(&project.0).expect("its own").display();
    project.expect(&format!("replay {saved}"), 1, &[", as saved"]);
    project.expect(&format!("exec {saved} idle -- echo inside"), 0, &["inside"]);
}
