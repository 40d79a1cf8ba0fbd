//! https://github.com/zesterer/spin-rs/issues/117: spin 0.9.2, fixed in 0.9.3.
//!
//! A thread that loses the compare-and-swap runs its closure too.

use std::sync::atomic::{AtomicU32, Ordering::SeqCst};
use std::thread;

#[test]
fn one_closure_runs() {
    let once = spin::Once::<u32>::new();
    let calls = AtomicU32::new(0);
    thread::scope(|scope| {
        for _ in 0..2 {
            scope.spawn(|| once.call_once(|| calls.fetch_add(1, SeqCst)));
        }
    });
    assert_eq!(calls.into_inner(), 1, "both closures ran");
}
