//! Runs a test's body in a process of its own: on Linux, or as a simulated program.
//!
//! That process is this test binary. It runs the same test up to the same comparison, writes what
//! the body has seen to a file, and exits.

use kernel::{Config, Id, Program, control};
use std::cell::Cell;
use std::fmt::Debug;
use std::net::Ipv4Addr;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

/// The environment variable that tells a child process which comparison to run.
const NTH: &str = "CONFORMANCE_NTH";
/// The file in the child's home directory to which it writes the body's result.
const RESULT: &str = "result";

thread_local!(static COMPARISONS: Cell<u32> = const { Cell::new(0) });

/// Starts the test's next comparison, and returns whether the caller should carry it out.
///
/// In the test's own process, this returns `true` without running `body`. A child process is
/// started for one comparison. There, this returns `false` for the earlier comparisons, and at the
/// requested one it runs `body` and exits.
pub fn begin<T: Debug>(body: impl FnOnce(&Path) -> T) -> bool {
    COMPARISONS.set(COMPARISONS.get() + 1);
    let Some(nth) = std::env::var_os(NTH) else { return true };
    if nth != COMPARISONS.get().to_string().as_str() {
        return false;
    }
    let home = std::env::home_dir().expect("a home directory");
    std::fs::create_dir(home.join("empty")).expect("a directory");
    // SAFETY: libtest's other thread only waits, and holds no lock. The fork leaves it behind, so
    // that only the body's threads can take a signal. A default action runs no code of ours.
    unsafe {
        if libc::fork() == 0 {
            // `nohup` and a shell's `&` ignore these, which only the real process would inherit.
            for signal in [libc::SIGHUP, libc::SIGINT, libc::SIGQUIT] {
                libc::signal(signal, libc::SIG_DFL);
            }
            let seen = format!("{:#?}", body(&home.join("empty")));
            std::fs::write(home.join(RESULT), seen).expect("the result is written");
        }
        libc::wait(std::ptr::null_mut());
        libc::_exit(0)
    }
}

fn command() -> Command {
    let mut command = crate::isolation::command(&std::env::current_exe().expect("this binary"));
    command.env(NTH, COMPARISONS.get().to_string());
    command.current_dir(env!("CARGO_MANIFEST_DIR"));
    command
}

/// Returns what the current comparison's body sees on the real kernel.
fn on_linux() -> String {
    let home = tempfile::tempdir().expect("a temporary directory");
    let output = command()
        .arg("--test-threads=1")
        .env("HOME", home.path())
        .output()
        .expect("this binary starts");
    let error = |_| panic!("{}", String::from_utf8_lossy(&output.stderr));
    std::fs::read_to_string(home.path().join(RESULT)).unwrap_or_else(error)
}

/// Returns what the body sees as a simulated program, or `None` if this host cannot run one.
pub fn simulated() -> Option<String> {
    simulated_while(|_| {})
}

/// Like [`simulated`], and runs `harness` with the program's machine once the program has started.
pub fn simulated_while(harness: impl FnOnce(Id) + Send) -> Option<String> {
    simulated_with(Config::default(), harness)
}

/// Like [`simulated_while`], with other settings of the kernel.
pub fn simulated_with(config: Config, harness: impl FnOnce(Id) + Send) -> Option<String> {
    let seen = simulate(config, |machine, home| {
        harness(machine);
        kernel::exited(None);
        std::fs::read_to_string(home.join(RESULT)).or(Err(control::last_output(machine).join("\n")))
    })?;
    Some(seen.unwrap_or_else(|why| panic!("{why}")))
}

/// Starts the body as a simulated program, calls `harness` with its machine and its home directory,
/// and returns that call's result. Returns `None` if this host cannot run programs.
pub fn simulate<T: Send + 'static>(
    config: Config,
    harness: impl FnOnce(Id, &Path) -> T + Send,
) -> Option<T> {
    kernel::programs_are_supported().ok()?;
    let command = command();
    let deadline = config.deadline.or(Some(Duration::from_secs(120)));
    let seen = kernel::simulate(Config { deadline, ..config }, || {
        let machine = control::machine(Ipv4Addr::new(10, 1, 0, 0), "server");
        let home = control::disk(machine);
        let started = control::run(machine, &Program::new(&command, &home));
        started.map(|()| harness(machine, &home))
    });
    Some(seen.unwrap_or_else(|halt| panic!("{halt}")).unwrap_or_else(|why| panic!("{why}")))
}

/// Asserts that two results are equal, and shows the lines up to their first difference.
#[track_caller]
pub fn assert_same(simulated: &str, linux: &str) {
    let same = simulated.lines().zip(linux.lines()).take_while(|(a, b)| a == b).count();
    let around = |text: &str| {
        text.lines().take(same + 1).skip(same.saturating_sub(5)).collect::<Vec<_>>().join("\n")
    };
    assert!(simulated == linux, "as a program:\n{}\nLinux:\n{}", around(simulated), around(linux));
}

/// Asserts that a body sees the same on both kernels. This is for bodies that only a program can
/// run.
#[track_caller]
pub fn compare<T: Debug>(body: fn(&Path) -> T) {
    if begin(body) {
        let simulated = simulated().expect("this host can run programs");
        assert_same(&simulated, &crate::harness::closest(&simulated, on_linux));
    }
}
