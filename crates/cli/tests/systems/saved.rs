//! Saved cases hide no failure, no failure is lost, and programs see none of these files.

use super::{IDLE, Project};
use crate::common::{files, json, tribunal};
use std::fs;
use std::io::{BufRead as _, BufReader};
use std::process::Stdio;

/// Creates a project whose server fails if a power loss discards its file, and saves a case.
fn with_saved_case() -> (Project, String) {
    let machines = "[machines.db]\nready = 'true'\nrun = 'sh $TRIBUNAL_PROJECT/server.sh'";
    let server = r#". "$TRIBUNAL_PROJECT/functions.sh"
        if [ ! -e /tmp/acked ]; then echo 1 >data; touch /tmp/acked
        elif [ -e data -a ! -s data ]; then assert always false true false durable; fi
        sleep 1d"#;
    let project = Project::of_machines(machines, "sleep 1; checked", "").with("server.sh", server);
    project.edit("tribunal.toml", "'none'\nseeds = 3\nshrink = false", "'power_loss'\nseeds = 10");
    project.set("allow_unchecked = ['/tmp']");
    project.expect("test", 1, &["VIOLATED   durable"]);
    let [saved] = &files(&project.path("tests"))[..] else { panic!("expected one case") };
    let saved = saved.strip_prefix(&project.0).expect("its own").display().to_string();
    (project, saved)
}

#[test]
#[ignore = "slow"]
fn a_stale_case_hides_no_new_failure() {
    let (project, saved) = with_saved_case();
    project.edit(&saved, "power_loss]\nnodes = [0]", "crash]\nnode = 0");
    project.expect("test --no-shrink", 1, &["VIOLATED   durable", &format!("stale    {saved}")]);
    assert_eq!(files(&project.path("tests")).len(), 2);
}

#[test]
#[ignore = "slow"]
fn the_exit_code_the_text_and_the_json_agree() {
    let (project, saved) = with_saved_case();
    let agree = |flags: &str, code, verdict: &str| {
        let command = format!("test --faults none {flags}");
        project.expect(&command, code, &[&format!("   {}", verdict.to_uppercase()), &saved]);
        let report = &json(&project.run(&format!("{command} --json")).exits(code))[0];
        assert_eq!(report["verdict"], verdict);
        assert_eq!(report["saved_cases"][0]["path"], *saved);
    };
    agree("--seeds 1", 1, "violated");
    agree("--budget 200ms", 1, "violated");
    project.edit(&saved, "status = \"open\"", "status = \"fixed\"");
    agree("--budget 200ms", 1, "violated");
    project.edit("server.sh", "! -s data", "-e never");
    agree("--seeds 1", 0, "holds");
    project.edit(&saved, "status = \"fixed\"", "status = \"open\"");
    agree("--seeds 1", 2, "unknown");
}

#[test]
fn a_case_follows_its_machines() {
    let (project, saved) = with_saved_case();
    let replay = format!("replay {saved}");
    project.edit(
        "tribunal.toml",
        "[machines.db]",
        &format!("{}[machines.db]", IDLE.replace("idle", "a")),
    );
    project.expect(&replay, 1, &["machines have changed", "reproduces"]);
    project.edit("tribunal.toml", "[machines.db]", "[machines.db]\ncount = 2\n#");
    project.edit("server.sh", "/tmp/acked", "/tmp/$TRIBUNAL_MACHINE");
    project.expect(&replay, 1, &["reproduces"]);
    project.edit("tribunal.toml", "[machines.db]", "[machines.store]");
    project.expect(&replay, 1, &["is false on store-1", "reproduces"]);
    project.edit("server.sh", "assert always", ": assert always");
    project.expect(&replay, 2, &["drifted: the test's machines have changed"]);
}

#[test]
#[ignore = "slow"]
fn a_failure_is_on_the_disk_once_it_is_announced() {
    let project = Project::of_client("[ $TRIBUNAL_OPERATIONS -lt 2 ]", "");
    let mut command = tribunal(&["test", "--budget", "4s"]);
    command.current_dir(&project.0).stdout(Stdio::piped()).stderr(Stdio::piped());
    project.edit("tribunal.toml", "shrink = false", "");
    let mut child = command.spawn().expect("it starts");
    let mut lines =
        BufReader::new(child.stderr.take().expect("a pipe")).lines().map_while(Result::ok);
    let draft = lines
        .find_map(|line| Some(line.split_once("saved    ")?.1.split_once(", not")?.0.to_owned()));
    let name = draft.as_ref().and_then(|path| path.rsplit('/').next()).expect("a draft");
    while child.try_wait().expect("a child").is_none() {
        // A listing can miss both files while one replaces the other, but two in a row cannot.
        assert!((0..2).any(|_| !files(&project.path("tests")).is_empty()));
        std::thread::sleep(std::time::Duration::from_millis(5));
    }
    let text =
        String::from_utf8(child.wait_with_output().expect("its output").stdout).expect("text");
    let replaced = format!("in place of tests/repros/tribunal-toml/{name}");
    assert!(lines.any(|line| line.ends_with(&replaced)), "{text}");
    let saved = text.lines().find_map(|line| line.strip_prefix("  saved    ")).expect(&text);
    assert!(project.path(saved).is_file(), "{text}");
}

#[test]
#[ignore = "slow"]
fn programs_see_neither_our_output_nor_a_cache() {
    let project = Project::of_client("find . | sort; exit 1", "");
    let digest = |flags: &str| {
        let lines = json(&project.run(&format!("test --json{flags}")).exits(1));
        assert!(!lines[1].to_string().contains("__pycache__"), "{lines:?}");
        lines[1]["case"]["digest"].clone()
    };
    let first = digest(" --repros out/cases --out out/results.jsonl");
    fs::remove_dir_all(project.path("out")).expect("the output");
    fs::create_dir(project.path("__pycache__")).expect("a directory");
    assert_eq!(digest(""), first);
    let saved = files(&project.path("tests")).remove(0);
    let saved = saved.strip_prefix(&project.0).expect("its own").display();
    project.expect(&format!("replay {saved}"), 1, &[", as saved"]);
}

#[test]
#[ignore = "slow"]
fn a_long_line_of_output_is_cut() {
    let project = Project::of_client("head -c 2000000 /dev/zero | tr '\\0' x; exit 1", "");
    assert!(project.run("test").exits(1).out.len() < 20_000);
    let saved = files(&project.path("tests")).remove(0);
    assert!(saved.metadata().expect("a file").len() < 20_000);
}
