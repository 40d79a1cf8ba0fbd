//! Sockets, pipes and readiness.
//!
//! On real Linux, these tests use only loopback, and send only to ports that they hold.

#![expect(clippy::disallowed_methods, reason = "the tests use threads and clocks as programs do")]

mod effects;
mod netlink;
mod options;
mod polling;
mod sequences;
mod sys;
mod tcp;
mod udp;
mod unix;

/// What a test body has observed: each expression, with its value.
type Log = Vec<String>;

/// Evaluates expressions in order, and adds them to a [`Log`].
macro_rules! see {
    ($log:ident: $($value:expr),+ $(,)?) => {{
        $($log.push(format!("{} = {:?}", stringify!($value), $value));)+
    }};
}
use see;

/// Asserts that a body logs the same on both kernels.
#[track_caller]
fn compare(body: fn(&mut Log, &std::path::Path)) {
    crate::harness::compare_transcripts(move |directory| {
        let mut log = Log::new();
        body(&mut log, directory);
        log
    });
}

fn pause(millis: u64) {
    std::thread::sleep(std::time::Duration::from_millis(millis));
}
