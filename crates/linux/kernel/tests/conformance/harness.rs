//! Runs a test body on both kernels. A body gets an empty directory, and returns what it saw.

use crate::program;
use kernel::{Config, Halt, control};
use std::fmt::Debug;
use std::net::Ipv4Addr;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::path::Path;
use std::sync::mpsc;
use std::time::Duration;

/// Runs a body on the real kernel.
pub fn on_linux<T>(body: impl FnOnce(&Path) -> T) -> T {
    let directory = tempfile::tempdir().expect("a temporary directory");
    body(directory.path())
}

/// Returns the first of a few results from Linux that equals the simulation's, or else the last.
///
/// A busy host can defer a packet, or stall a body until one of Linux's timers fires. The
/// simulation is deterministic, so it gets no second attempt.
pub fn closest<T: PartialEq>(simulated: &T, on_linux: impl Fn() -> T) -> T {
    (0..4).map(|_| on_linux()).find(|linux| linux == simulated).unwrap_or_else(on_linux)
}

/// Runs a body on a machine of a new simulation.
pub fn simulated<T: Send + 'static>(
    body: impl FnOnce(&Path) -> T + Send + 'static,
) -> Result<T, Halt> {
    let config = Config { deadline: Some(Duration::from_secs(120)), ..Config::default() };
    let result = kernel::simulate(config, || {
        let machine = control::machine(Ipv4Addr::new(10, 1, 0, 0), "server");
        let directory = control::disk(machine);
        let (sender, receiver) = mpsc::channel();
        kernel::start(machine, move || {
            drop(sender.send(catch_unwind(AssertUnwindSafe(|| body(&directory)))));
        });
        receiver.recv().expect("the body's thread reports")
    })?;
    Ok(result.unwrap_or_else(|panic| resume_unwind(panic)))
}

/// Runs the current comparison's body as a simulated program, and asserts that its result equals
/// `linux`. Does nothing if the host cannot run programs.
#[track_caller]
pub fn as_program(linux: &impl Debug) {
    if let Some(simulated) = program::simulated() {
        program::assert_same(&simulated, &format!("{linux:#?}"));
    }
}

/// Asserts that a body returns the same value on both kernels, and returns that value.
#[track_caller]
pub fn compare<T: PartialEq + Debug + Send + 'static>(body: fn(&Path) -> T) -> T {
    // The closure goes first, while no library that the body needs is loaded yet.
    let closure = program::begin(body).then(|| simulated(body));
    let linux = on_linux(body);
    if let Some(closure) = closure {
        let closure = closure.unwrap_or_else(|halt| panic!("{halt}"));
        assert_eq!(closure, linux, "left: simulated, right: Linux");
        as_program(&linux);
    }
    linux
}

/// Asserts that the kernels still differ, for a known `reason`.
#[track_caller]
pub fn known_gap<T: PartialEq + Debug + Send + 'static>(reason: &str, body: fn(&Path) -> T) {
    let linux = on_linux(body);
    assert_ne!(simulated(body).ok(), Some(linux), "this gap has been closed: {reason}");
}

/// Like [`compare`], for long transcripts: it shows the lines before the first difference.
#[track_caller]
pub fn compare_transcripts(body: impl Fn(&Path) -> Vec<String> + Clone + Send + 'static) {
    if !program::begin(&body) {
        return;
    }
    let simulated = simulated(body.clone()).unwrap_or_else(|halt| panic!("{halt}"));
    let linux = closest(&simulated, || on_linux(&body));
    assert!(!linux.is_empty());
    if let Some(index) = linux.iter().zip(&simulated).position(|(a, b)| a != b) {
        let start = linux[..index].iter().rposition(|line| line.starts_with('#')).unwrap_or(0);
        let before = linux[start..index].join("\n");
        panic!("{before}\nLinux:     {}\nsimulated: {}", linux[index], simulated[index]);
    }
    assert_eq!(linux.len(), simulated.len());
    as_program(&linux);
}

/// Adds each expression to a transcript, with its value.
macro_rules! see {
    ($transcript:ident, $($value:expr),+ $(,)?) => {{
        $($transcript.push(format!("{} = {:?}", stringify!($value), $value));)+
    }};
}
pub(crate) use see;
