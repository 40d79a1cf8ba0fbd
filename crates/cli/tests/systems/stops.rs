//! A stopped search reports what its finished cases have shown, however long the others run.

use super::Project;
use super::images::saved_case;
use crate::common::{Ran, json, run};
use std::fs;
use std::io::{BufRead as _, BufReader, Read as _};
use std::process::{Command, Stdio};

/// Fails in each case with three operations. Once the file `stuck` exists, no run ends.
const CLIENT: &str = "while [ -e stuck ]; do :; done\nchecked; [ $TRIBUNAL_OPERATIONS -lt 3 ]";

fn project() -> Project {
    let project = Project::of_client(CLIENT, "");
    project.edit("tribunal.toml", "clients = 1", "clients = 4");
    project.edit("tribunal.toml", "shrink = false", "deadline_s = 3600");
    project
}

/// Starts a search. When it has printed `cue`, makes its runs endless, and sends it a signal.
fn stop_after(project: &Project, flags: &str, cue: &str, signal: &str) -> Ran {
    let mut command = project.command(&format!("test {flags}"));
    command.env("TRIBUNAL_SNAPSHOTS", "off").stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut search = command.spawn().expect("it starts");

    let mut progress = BufReader::new(search.stderr.take().expect("a pipe"));
    let mut lines = progress.by_ref().lines().map_while(Result::ok);
    assert!(lines.any(|line| line.contains(cue)), "the search ended before {cue:?}");

    fs::write(project.path("stuck"), "").expect("a file");
    run(Command::new("kill").args([signal, &search.id().to_string()])).exits(0);
    let ran = search.wait_with_output().expect("it ends").into();
    fs::remove_file(project.path("stuck")).expect("a file");
    ran
}

#[test]
#[ignore = "slow"]
fn a_finding_is_reported_without_another_run() {
    for signal in ["-TERM", "-INT"] {
        let project = project();
        let flags = "--budget 1h --junit target/junit.xml --out target/out.jsonl";
        let ran = stop_after(&project, flags, "not shrunk yet", signal).exits(1);
        for words in ["VIOLATED", "nonzero exit", "a replay shows its trace", "interrupted after"] {
            assert!(ran.out.contains(words), "no {words:?} in:\n{}", ran.out);
        }

        let read = |name| fs::read_to_string(project.path(name)).expect("a file");
        assert!(read("target/junit.xml").contains(r#"failures="1""#));
        let lines = json(&Ran { out: read("target/out.jsonl"), ..ran });
        assert_eq!(lines[0]["verdict"], "violated");
        assert_eq!(lines[0]["interrupted"], true);

        let saved = saved_case(&project);
        assert_eq!(lines[0]["findings"][0]["saved"], saved);
        project.expect(&format!("replay {saved}"), 1, &["nonzero exit"]);
    }
}

#[test]
#[ignore = "slow"]
fn finished_cases_without_a_finding_prove_nothing() {
    let project = project();
    project.edit("client.sh", "-lt 3", "-ge 0");

    let ran = stop_after(&project, "--budget 1h --json", "violations so far", "-TERM").exits(2);
    let report = &json(&ran)[0];
    assert_eq!(report["interrupted"], true);
    assert!(report["cases"].as_u64() > Some(0), "{report}");
    assert_eq!(report["undecided"], 0, "an abandoned run is no case: {report}");
}
