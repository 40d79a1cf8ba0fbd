//! What simulations of real servers cost: snapshots, loops that read a clock, and processes.

use super::{IDLE, Project};
use crate::common::run;
use std::process::Command;

/// Returns a server that counts its requests in each of many shared maps. Its child has made
/// further maps, which must not overlap those.
fn with_maps(count: usize, len: usize) -> Project {
    let answer = "'ok %d' % (f == 'read' and max(map(increment, maps)))";
    let client = "for n in 1 2 3; do ask read; [ $value = $n ] || exit 1; done; checked";
    let project = Project::of_server(answer, client, "");
    let maps = format!(
        "import mmap
def increment(map): map[0] += 1; return map[0]
maps = [mmap.mmap(-1, {len}) for _ in range({count})]
if os.fork() == 0: increment(mmap.mmap(-1, 40)); os._exit(0)
os.wait()
maps += [mmap.mmap(-1, 40)]
listener = "
    );
    project.edit("server.py", "listener = ", &maps);
    project
}

#[test]
fn snapshots_copy_hundreds_of_shared_maps() {
    let project = with_maps(500, 40);
    let ran = run(project.command("test --seeds 8").env("TRIBUNAL_SNAPSHOTS", "verify")).exits(0);
    assert!(ran.out.contains("  verified ") && !ran.out.contains("warning"), "{}", ran.out);
}

#[test]
fn the_warning_names_the_process_that_prevents_snapshots() {
    let words = ["without snapshots", "/python3", " on db: ", "memory that cannot be copied"];
    with_maps(40, 2 << 20).expect("test --seeds 8", 0, &words);
}

#[test]
fn a_long_loop_on_a_clock_needs_few_reads_and_ends_on_time() {
    const LOOPS: &str = "
import os, time
def reads(clock, nanos):
    time.sleep(0.001)
    cpu, start, count = time.process_time_ns(), clock(), 1
    while clock() - start < nanos: count += 1
    # CPU time leaves out the preemptions of the case.
    assert time.process_time_ns() - cpu <= 1.01 * nanos + 1000
    return count
assert reads(time.monotonic_ns, 20_000) == 200
assert reads(time.monotonic_ns, 10**7) < 60_000
assert reads(time.process_time_ns, 10**7) < 2500
assert reads(lambda: os.sched_yield() or time.time_ns(), 10**7) < 2500
";
    let project = Project::of_client("python3 -S loops.py && checked", "operations = 1");
    project.with("loops.py", LOOPS).expect("test --seeds 1", 0, &[]);
}

/// Runs `tribunal test`, while a Python script deals with that `command`. Asserts that it leaves no
/// process behind, and spares a child that it has inherited from its shell.
#[track_caller]
fn assert_no_orphan(project: &Project, script: &str) {
    let program = format!(
        "
import ctypes, os, signal, subprocess, sys, time
PR_SET_CHILD_SUBREAPER = 36
ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
shell = 'sleep 600 >/dev/null & echo $! >&2; exec \"$0\" test'
command = subprocess.Popen(['sh', '-c', shell, sys.argv[1]], stderr=subprocess.PIPE)
inherited = int(command.stderr.readline())
{script}
os.kill(inherited, signal.SIGTERM)
assert os.waitpid(inherited, 0)[1] == signal.SIGTERM
try: sys.exit(f'an orphan: {{os.wait()}}')
except ChildProcessError: pass
"
    );
    let mut supervisor = Command::new("/usr/bin/python3");
    supervisor.args(["-c", &program]).arg(project.command("test").get_program());

    run(supervisor.current_dir(project.path(""))).exits(0);
}

#[test]
fn a_command_leaves_no_orphan() {
    assert_no_orphan(&Project::of_client("sleep 1; checked", ""), "assert command.wait() == 0");
}

#[test]
#[ignore = "slow"]
fn a_second_interrupt_ends_the_test_with_its_command() {
    const INTERRUPT: &str = "
command.stderr.readline()
while command.poll() is None:
    command.send_signal(signal.SIGINT)
    time.sleep(0.1)
assert command.returncode == 130, command.returncode
";
    // The command prints a line before this setup, which never ends.
    let machine = format!("{IDLE}setup = 'while true; do true; done'");
    assert_no_orphan(&Project::of_machines(&machine, "checked", ""), INTERRUPT);
}
