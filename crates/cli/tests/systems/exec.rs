//! `tribunal exec`.

use super::Project;
use super::compose::{project, service};
use super::images::saved_case;
use crate::common::{Ran, run};
use serde_json::json;
use std::fs;
use std::io::{BufRead as _, BufReader, Write as _};
use std::process::Stdio;

/// Returns a project whose saved case kills `db` 2 s into its script, and starts it again at 4 s.
fn failed() -> (Project, String) {
    let file = "faults = 'none'\nshrink = false\n\
        [machines.db]\nrun = 'echo start >>starts; sleep 1d'\nready = 'true'\nenv.WORD = 'own'\n\
        [workload]\nscript = 'sleep 2; fault kill db; sleep 2; fault restart db; sleep 1; false'";
    let project = Project::new(file);
    project.expect("test", 1, &[]);
    let saved = saved_case(&project);
    (project, saved)
}

fn script(project: &Project, arguments: &str, script: &str) -> Ran {
    run(project.command(&format!("exec {arguments} -- sh -c")).arg(script))
}

#[test]
fn a_command_sees_its_moment_and_no_later_fault() {
    let (project, saved) = failed();
    let before = fs::read(project.path(&saved)).expect("a file");
    let at = |time: &str, text| script(&project, &format!("{saved} db{time}"), text);
    assert_eq!(
        at(" --at 1000.5ms", "sleep 9; cat starts; echo $WORD").exits(0).out,
        "start\nown\n"
    );
    let end = at("", "cat starts; echo oops >&2; exit 7").exits(7);
    assert_eq!((&*end.out, &*end.err), ("start\nstart\n", "oops\n"));
    at(" --at 3s", "true").exits(64).complains(&["db is down at"]);
    at(" --at 1h", "true").exits(64).complains(&["the case ends at"]);
    project.expect(&format!("exec {saved} db --at soon"), 64, &["such as 1390.1ms"]);
    project.expect(&format!("exec {saved} web"), 64, &["expected one of db"]);
    project.expect(&format!("exec {saved} db -- no-such-tool"), 127, &["no-such-tool"]);
    assert_eq!(fs::read(project.path(&saved)).expect("a file"), before);
}

#[test]
fn a_shell_answers_each_line_while_time_stands_still() {
    let (project, saved) = failed();
    let mut command = project.command(&format!("exec {saved} db --at 1s"));
    let mut shell = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("a shell");
    let mut lines = BufReader::new(shell.stdout.take().expect("a pipe")).lines();
    let mut ask = |line: &str| {
        writeln!(shell.stdin.as_ref().expect("a pipe"), "{line}").expect("an open pipe");
        lines.next().expect("a line").expect("text")
    };
    assert_eq!(ask("form=+%S.%1N; date $form"), "01.0");
    assert_eq!(ask("date $form"), "01.0");
    assert_eq!(ask("sleep 5; date $form; exit 3"), "06.0");
    assert_eq!(shell.wait().expect("an exit").code(), Some(3));
}

#[test]
fn a_command_ends_when_nobody_reads_its_output() {
    let (project, saved) = failed();
    let mut command = project.command(&format!("exec {saved} db -- yes"));
    let mut child = command.stdout(Stdio::piped()).spawn().expect("a command");
    drop(child.stdout.take());
    assert_eq!(child.wait().expect("an exit").code(), Some(141));
}

#[test]
fn a_command_has_the_root_the_user_and_the_variables_of_its_container() {
    let db = service("exec sleep 1d", json!({"user": "app", "environment": {"WORD": "own"}}));
    let keys = "faults = 'none'\n[workload]\nscript = 'false'";
    let project = project(json!({"services": {"db": db}}), keys);
    project.expect("test", 1, &[]);
    let ran = script(
        &project,
        &format!("{} db", saved_case(&project)),
        "cat /etc/motd; id -u; echo $WORD",
    );
    assert_eq!(ran.exits(0).out, "hello\n70\nown\n");
}
