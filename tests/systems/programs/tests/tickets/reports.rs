//! What a trial says about programs, and what it leaves behind.

use super::{one_server, tickets, unique};
use explorer::subject::{Cases as _, SavedCase};
use explorer::{Replayed, repro};
use process_pool::test_program::TestProgram;
use std::fs;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;
use tribunal::__private::{Attribute, BodyKind, conclude, run_trial};
use tribunal::Trial;
use tribunal::prelude::Verdict;

const SCRATCH: &str = concat!(env!("CARGO_TARGET_TMPDIR"), "/programs");

/// Returns the settings of a trial whose report is checked.
pub fn test(name: &'static str) -> Attribute {
    Attribute {
        seeds: 20,
        calls: Some(10),
        deadline_s: 300,
        faults: "crash",
        repros: SCRATCH,
        shrink: true,
        ..Attribute::new(name, env!("CARGO_MANIFEST_DIR"), BodyKind::Trial)
    }
}

/// Returns whether this is the process that cargo has started, and not one of its trial's.
fn is_outermost() -> bool {
    std::env::var_os("TRIBUNAL_ROLE").is_none()
}

/// Runs a trial as its attribute would.
pub fn run<F>(test: &Attribute, body: impl Fn(Trial) -> F + Sync)
where
    F: Future<Output = Verdict>,
{
    conclude(run_trial(test, body));
}

/// Returns the report of a trial that must fail.
pub fn failure<F>(test: &Attribute, body: impl Fn(Trial) -> F + Sync) -> String
where
    F: Future<Output = Verdict>,
{
    if is_outermost() {
        fs::remove_dir_all(repro::folder(Path::new(SCRATCH), test.name, None)).ok();
    }
    run_trial(test, body).expect_err("the trial fails")
}

#[track_caller]
pub fn assert_has(report: &str, parts: &[&str]) {
    parts.iter().for_each(|part| assert!(report.contains(part), "no {part:?} in:\n{report}"));
}

#[test]
#[ignore = "slow"]
fn one_run_lists_every_unmodeled_call() {
    let test = test("tickets::reports::one_run_lists_every_unmodeled_call");
    let report = failure(&test, |trial| one_server(trial, "unmodeled"));
    assert_has(
        &report,
        &[
            "UNKNOWN",
            "not simulated: a pseudo-terminal (/dev/ptmx); `arp` in /proc",
            "tickets, thread 0, in /tribunal/.target/tickets: openat(AT_FDCWD, \"/dev/ptmx\"",
            "openat(AT_FDCWD, \"/proc/net/arp\", O_RDONLY|O_CLOEXEC",
        ],
    );
}

#[test]
#[ignore = "slow"]
fn an_endless_spin_is_unknown() {
    let test = Attribute { seeds: 1, ..test("tickets::reports::an_endless_spin_is_unknown") };
    let report = failure(&test, |trial| one_server(trial, "spin"));
    assert_has(&report, &["UNKNOWN", "a thread that spins without system calls"]);
}

#[test]
fn a_missing_program_is_named() {
    let report = failure(&test("tickets::reports::a_missing_program_is_named"), async |trial| {
        trial.node("tickets").run(Command::new("no-such-server"));
        unique(&trial).await
    });
    assert_has(&report, &["tickets: cannot run \"no-such-server\": not found in its PATH"]);
}

#[test]
#[ignore = "slow"]
fn an_exit_is_reported_with_the_last_output() {
    let test = test("tickets::reports::an_exit_is_reported_with_the_last_output");
    let report = failure(&test, |trial| one_server(trial, "nonsense"));
    assert_has(&report, &["VIOLATED", "with status 1, after printing", "no mode nonsense"]);
}

#[test]
#[ignore = "slow"]
fn two_runs_that_differ_show_the_first_different_call() {
    let test = test("tickets::reports::two_runs_that_differ_show_the_first_different_call");
    let report = failure(&test, |trial| one_server(trial, "rdrand"));
    assert_has(&report, &["NONDETERMINISM", "thread 0 calls sched_yield, which returns 0"]);
}

/// Runs one test of this binary as a user would, with its repros in its package.
pub fn again(binary: &Path, name: &str) -> Command {
    let mut command = Command::new(binary);
    command
        .args([name, "--exact", "--include-ignored", "--nocapture"])
        .env_remove("CI")
        .env("RUST_BACKTRACE", "0");
    command
}

pub fn output(command: &mut Command) -> String {
    let output = command.output().expect("the test starts");
    String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned()
}

/// Makes a copy of this package and its build, with one configuration file.
fn checkout(directory: &Path) -> PathBuf {
    let binary = directory.join("target/debug/deps/test");
    fs::create_dir_all(directory.join("target/debug/deps")).unwrap();
    fs::copy(std::env::current_exe().unwrap(), &binary).unwrap();
    fs::copy(env!("CARGO_BIN_EXE_tickets"), directory.join("target/debug/tickets")).unwrap();
    fs::write(directory.join("greeting"), "hello").unwrap();
    binary
}

#[test]
#[ignore = "slow"]
fn a_repro_travels_and_names_the_file_that_has_changed() {
    const NAME: &str = "reports::a_repro_travels_and_names_the_file_that_has_changed";
    const NOBODY: u32 = 65_534;
    if let Some(package) = std::env::var_os("PACKAGE") {
        let manifest: &'static str = package.to_string_lossy().into_owned().leak();
        let name = format!("tickets::{NAME}").leak();
        let test = Attribute { manifest, repros: "repros", seeds: 200, ..test(name) };
        return run(&test, async |trial| {
            let machine = trial.node("tickets");
            let mut command = Command::new(format!("{manifest}/target/debug/tickets"));
            let greeting = format!("{manifest}/greeting");
            machine.run(command.args(tickets(&machine, "memory").get_args()).arg(greeting));
            unique(&trial).await
        });
    }
    let [first, second] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let (first, second) = (first.path(), &second.path().join("a much longer path"));
    let found = output(again(&checkout(first), NAME).env("PACKAGE", first));
    assert_has(&found, &["given twice", "2 ops, 1 fault", "│ tickets: hello on 10.1.0.0:7000"]);
    assert!(!found.contains("statics"), "{found}");
    let saved = repro::below(&first.join("repros")).remove(0);
    let text = fs::read_to_string(&saved).unwrap();
    assert_has(&text, &["[inputs]", "/tribunal/.target/tickets", "/tribunal/.package/greeting"]);

    let binary = checkout(second);
    // The other checkout has one core, another time zone and no other variable.
    let launcher = second.join("launcher");
    // Only root can become another user.
    let user = match fs::metadata(second).unwrap().uid() {
        0 => format!("setpriv --reuid {NOBODY} --regid {NOBODY} --clear-groups"),
        _ => String::new(),
    };
    let role = r#"TRIBUNAL_ROLE="$TRIBUNAL_ROLE" TRIBUNAL_PROTOCOL="$TRIBUNAL_PROTOCOL""#;
    let variables = format!("{role} TZ=JST-9 PACKAGE={second:?}");
    let script = format!("#!/bin/sh\nexec {user} taskset 1 env -i {variables} {binary:?} \"$@\"\n");
    fs::write(&launcher, script).unwrap();
    fs::set_permissions(&launcher, fs::Permissions::from_mode(0o755)).unwrap();
    let own = TestProgram::own(&format!("tickets::{NAME}"));
    let test = TestProgram { program: launcher, package: Some(second.clone()), ..own };
    let replay = || test.replay(&SavedCase::read(&saved).unwrap(), false).unwrap();

    let same = replay();
    let trace = same.story.join("\n");
    assert_eq!(same.replayed, Replayed::Reproduces, "{trace}");
    assert_eq!(repro::hex(same.outcome.digest), same.expected_digest, "{trace}");
    assert!(!trace.contains("  input "), "{trace}");
    fs::write(second.join("greeting"), "good day").unwrap();
    assert_has(&replay().story.join("\n"), &["input    greeting has changed"]);
}

/// Returns the live processes below one, with their names.
fn descendants(pid: &str) -> Vec<(String, String)> {
    let tasks = fs::read_dir(format!("/proc/{pid}/task")).into_iter().flatten().flatten();
    let lists = tasks.filter_map(|task| fs::read_to_string(task.path().join("children")).ok());
    let children = lists.collect::<String>();
    let family = |child: &str| [vec![(child.to_owned(), name(child))], descendants(child)].concat();
    children.split_whitespace().flat_map(family).collect()
}

/// Returns a process's command line. That of a zombie is empty.
fn name(pid: &str) -> String {
    fs::read_to_string(format!("/proc/{pid}/cmdline")).unwrap_or_default()
}

fn eventually<T>(what: &str, poll: impl Fn() -> Option<T>) -> T {
    let attempt = |_| poll().or_else(|| (std::thread::sleep(Duration::from_millis(20)), None).1);
    (0..3000).find_map(attempt).unwrap_or_else(|| panic!("timed out until {what}"))
}

#[test]
#[ignore = "slow"]
fn no_process_outlives_an_interrupted_or_killed_run() {
    const NAME: &str = "reports::no_process_outlives_an_interrupted_or_killed_run";
    if std::env::var_os("ENDLESS").is_some() {
        let test =
            Attribute { seeds: 1, deadline_s: 600, ..test(format!("tickets::{NAME}").leak()) };
        return run(&test, async |trial| {
            let script = "sleep 1000 & i=0; while :; do i=$((i + 1)); done";
            trial.node("tickets").run(Command::new("sh").args(["-c", script]));
            unique(&trial).await
        });
    }
    // SIGTERM acts like SIGINT, which a shell's background jobs ignore.
    for signal in ["TERM", "KILL"] {
        let mut command = again(&std::env::current_exe().unwrap(), NAME);
        command.env("ENDLESS", "").process_group(0).stdout(Stdio::null()).stderr(Stdio::null());
        let mut run = command.spawn().unwrap();
        let programs = eventually("the shell has forked", || {
            let mut all = descendants(&run.id().to_string());
            all.retain(|(_, name)| name.starts_with("tribunal-program"));
            (all.len() == 2).then_some(all)
        });
        output(Command::new("sh").args(["-c", &format!("kill -{signal} -{}", run.id())]));
        run.wait().unwrap();
        let are_gone = || programs.iter().all(|(pid, before)| name(pid) != *before);
        eventually("the programs are gone", || are_gone().then_some(()));
    }
}
