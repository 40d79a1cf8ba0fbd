//! How machines are prepared, started and awaited.

use super::Project;

#[test]
fn machines_start_in_order_from_their_prepared_disks() {
    let machines = r#"
        path = ["bin"]
        [machines.web]
        count = 2
        after = ["z"]
        run = """cat /tmp/z >/tmp/$TRIBUNAL_MACHINE.$TRIBUNAL_INDEX
          echo '{"antithesis_setup":{"status":"complete"}}' >$ANTITHESIS_SDK_LOCAL_OUTPUT; sleep 1d"""
        ready = "setup_complete"
        [machines.z]
        files = "disk"
        env = { SUFFIX = "b" }
        setup = "echo $SUFFIX >>word"
        run = "nap 5; cp word /tmp/z; echo is up; sleep 1d"
        ready = { output = "is up" }"#;
    let setup = "setup = 'cp /tmp/web-2.2 /tmp/seen'";
    let project =
        Project::of_machines(machines, "[ $(cat /tmp/seen) = ab ] && sleep 1 && checked", setup);
    let project = project.with("disk/word", "a").with("bin/.keep", "");
    std::os::unix::fs::symlink("/bin/sleep", project.path("bin/nap")).expect("a link");
    project.expect("test --faults crash,pause --seeds 12", 0, &["assertions in 12"]);
}

#[test]
fn a_machine_may_exit_only_with_restart() {
    let machines = "[machines.job]\nrun = 'sleep 2; echo done'\n";
    Project::of_machines(machines, "sleep 5", "").expect("test", 1, &["job exited", "│ done"]);
    let supervised = format!("{machines}restart = true");
    Project::of_machines(&supervised, "sleep 5; checked", "").expect("test", 0, &[]);
}

#[test]
#[ignore = "slow"]
fn a_machine_that_does_not_recover_is_a_violation() {
    let machines = "[machines.db]\nready = { output = 'is up' }\n\
        run = 'trap \"rmdir lock; exit\" TERM; mkdir lock && echo is up; sleep 1d & wait'\n";
    let project = Project::of_machines(machines, "sleep 1; checked", "");
    project.expect("test --faults crash", 1, &["db is not ready", "File exists"]);
    let graceful =
        Project::of_machines(&format!("{machines}stop_grace = '1s'"), "sleep 1; checked", "");
    graceful.expect("test --faults crash --seeds 1", 0, &[]);
}

#[test]
fn a_system_that_does_not_start_has_no_verdict() {
    for (keys, words) in [
        ("run = 'no-such-server'", ["db exited", "no-such-server: not found"]),
        ("run = 'no-such-server'\nready = 80\nrestart = true", ["cannot start", "not found"]),
        ("run = 'echo loading; sleep 1d'\nready = 80", ["port 80", "│ loading"]),
        ("run = 'sleep 1d'\nsetup = 'echo no space; false'", ["db: the setup", "│ no space"]),
    ] {
        Project::of_machines(&format!("[machines.db]\n{keys}"), "true", "")
            .expect("test", 2, &words);
    }
    Project::of_client("no-such-client", "").expect(
        "test --json",
        2,
        &["\"unknown\"", "not found"],
    );
    Project::of_client("sleep 1d", "").expect("test", 2, &["a client is still running"]);
    Project::of_client("true", "setup = 'false'").expect("test", 2, &["the workload's setup"]);
}

#[test]
#[ignore = "slow"]
fn sigterm_reaches_the_server_and_not_its_children() {
    let server = r#". "$TRIBUNAL_PROJECT/functions.sh"
        trap 'sleep 0.1; kill $child && rm running; exit' TERM
        [ -e running ] && assert always false true false clean
        sleep 1d & child=$!
        touch running; wait"#;
    for run in [
        "sh $SERVER",
        "cd . && sh $SERVER; true",
        "exec sh $SERVER",
        "{ sh $SERVER; echo; } | cat",
        "sleep 1d | sh $SERVER",
        "sh $SERVER & sleep 1d",
    ] {
        let machines = format!(
            "[machines.db]\nrun = '{run}'\nready = 'test -e running'\nstop_grace = '5s'\n\
             env.SERVER = '$TRIBUNAL_PROJECT/server.sh'"
        );
        let project = Project::of_machines(&machines, "sleep 2; checked", "");
        project.with("server.sh", server).expect("test --faults crash --seeds 2", 0, &[]);
    }
}

#[test]
#[ignore = "slow"]
fn a_worker_that_only_fails_is_not_ready() {
    let worker = |run| format!("[machines.worker]\nrestart = true\nrun = '{run}'");
    for run in ["exit 2", "sleep 0.2; exit 1"] {
        Project::of_machines(&worker(run), "checked", "").expect(
            "test",
            2,
            &["worker is not ready"],
        );
    }
    let late = worker("echo >>tries; [ $(wc -l <tries) -gt 5 ] && sleep 1d");
    Project::of_machines(&late, "checked", "").expect("test", 0, &[]);
}

#[test]
fn a_server_on_loopback_is_named() {
    for script in ["ask read", "ask read; checked"] {
        let project = Project::of_server("'ok'", script, "");
        project.edit("tribunal.toml", "ready", "env.HOST = '127.0.0.1'\nready");
        project.expect("test", 2, &["db refused another machine on port 7000", "0.0.0.0"]);
    }
}

#[test]
fn doubtful_settings_work_or_get_a_warning() {
    let project =
        Project::of_server("'ok'", "getent hosts db && getent hosts db-1 && ask read", "");
    project.edit("tribunal.toml", "ready = 7000", "ready = '7000'\ncount = 1");
    project.set("path = ['build/bin']");
    project.expect("test", 0, &["warning: tribunal.toml: `path` has \"build/bin\""]);
}

#[test]
fn a_failed_start_names_the_calls_that_are_absent() {
    // 425 is `io_uring_setup`.
    let machines = r#"
        [machines.db]
        run = "python3 -S -c 'import ctypes; ctypes.CDLL(None).syscall(425, 1, 0)'; exit 3"
    "#;
    let note = "a program called io_uring_setup, which is not simulated";
    Project::of_machines(machines, "checked", "").expect("test", 2, &["with status 3", note]);
}

#[test]
#[ignore = "slow"]
fn a_test_can_name_the_error_of_a_call_that_is_not_simulated() {
    let project = Project::of_client("ipcmk -Q 2>&1 | grep 'not permitted' && checked", "");
    project.expect("test", 2, &["not simulated: msgget"]);
    project.set("unsimulated = { msgget = 'EPERM' }");
    let assumption = "msgget is not simulated, and fails with";
    project.expect("test", 0, &["assumed  in 3 cases", assumption]);
    project.edit("tribunal.toml", "{ msgget", "{ msgsdn = 'EIO', msgget");
    let ran = project.run("test").exits(0);
    assert!(ran.out.contains("`unsimulated` has \"msgsdn\""), "{}", ran.out);
    assert!(!ran.out.contains("`unsimulated` has \"msgget\""), "{}", ran.out);
    project.edit("tribunal.toml", "EPERM", "ENOSYS");
    project.expect("test", 1, &[assumption]);
    project.edit("tribunal.toml", "ENOSYS", "38");
    project.expect("test", 65, &["tribunal.toml:1", "expected a name such as"]);
}

#[test]
#[ignore = "slow"]
fn preemptions_do_not_keep_a_machine_from_getting_ready() {
    // After a restart, it is ready just in time, unless its threads' handovers are delayed.
    let machine = r#"[machines.db]
ready = { output = "ready" }
run = """python3 -S -c 'import _thread, os, time
ping, pong = os.pipe(), os.pipe()
def echo():
    while True: os.write(pong[1], os.read(ping[0], 1))
_thread.start_new_thread(echo, ())
if os.path.exists("started"):
    time.sleep(59.99)
    for _ in range(200): os.write(ping[1], b"x"); os.read(pong[0], 1)
open("started", "w"); print("ready"); time.sleep(9999)'""""#;
    let script = "script = 'sleep 5; fault restart db; fault wait-ready db'";
    let project = Project::of_machines(machine, "", script);
    project.edit("tribunal.toml", "run = 'sh client.sh'", "");
    project.expect("test --seeds 8", 0, &[]);
}

#[test]
fn files_above_the_file_have_the_same_paths_in_any_checkout() {
    let file = r#"root = "../.."
faults = "none"
env.SHARED = "$TRIBUNAL_PROJECT/../../shared"
machines.idle = { run = "sh $TRIBUNAL_PROJECT/../../shared/idle.sh", ready = "true" }
workload = { run = ". ../../functions.sh; assert always true true false $SHARED", clients = 1 }"#;
    let project = Project::empty().with("services/api/tribunal.toml", file);
    let project = project.with("functions.sh", super::FUNCTIONS).with("shared/idle.sh", "sleep 1d");
    let shared = "/tribunal/.package/services/api/../../shared";
    project.expect("test services/api --seeds 1 --no-shrink", 1, &[shared]);
    project.edit("services/api/tribunal.toml", "root = \"../..\"", "root = \"../x\"");
    project.expect("test services/api", 65, &["expected a parent directory"]);
    project.edit("services/api/tribunal.toml", "root = \"../x\"", "");
    project.expect("test services/api --seeds 1", 2, &["set `root"]);
}

#[test]
fn a_false_assertion_shows_its_details() {
    let project = Project::of_client(r#"assert always true true 'false,"details":[7,8]' jobs"#, "");
    project.expect("test", 1, &["this assertion is false", "with [7,8]"]);
}

#[test]
fn an_interpreter_in_the_project_has_the_same_path_in_any_checkout() {
    // A `#!` line cannot have the space that the usual directory has.
    let project = Project::of_client("./tool; exit 1", "");
    let copy = Project(tempfile::TempDir::new().expect("a temporary directory"));
    crate::common::copy(&project.path(""), &copy.path(""));
    let interpreter = copy.path("").canonicalize().expect("a directory").join("interpreter");
    let copy = copy.with("tool", format!("#!{}\n", interpreter.display()));
    let copy = copy.with("interpreter", "#!/bin/sh\necho I am $0");
    for script in ["tool", "interpreter"] {
        let mode = std::os::unix::fs::PermissionsExt::from_mode(0o755);
        std::fs::set_permissions(copy.path(script), mode).expect("a file");
    }
    copy.expect("test", 1, &["I am /tribunal/.package/interpreter"]);
}

#[test]
fn the_error_of_node_is_quoted_from_above_its_stack() {
    let script = "echo 'Error [ERR_CLOSED]: it is closed'; seq -f '    at frame %g' 30; exit 1";
    Project::of_client(script, "").expect("test", 1, &["│ Error [ERR_CLOSED]: it is closed"]);
}

#[test]
fn a_server_starts_just_after_its_setup_on_the_same_clock() {
    let machines = "[machines.db]\nready = 'test -e times'\n\
        setup = 'date -u +%FT%T >setup; sleep 5'\n\
        run = 'echo $(cat setup) $(date -u +%FT%T) >new; mv new times; sleep 1d'";
    let setups = [
        ("", "2026-01-01T12:00:00 2026-01-01T12:00:06"),
        ("date = '2027-03-01'", "2027-03-01T00:00:00 2027-03-01T00:00:06"),
    ];

    for (date, times) in setups {
        let machines =
            machines.replace("; sleep 1d", &format!("; grep -x \"{times}\" times && sleep 1d"));
        let project = Project::of_machines(&machines, "sleep 1; checked", "");
        project.set(date);
        project.expect("test", 0, &["HOLDS"]);
    }
}
