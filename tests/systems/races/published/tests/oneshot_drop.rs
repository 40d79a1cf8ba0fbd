//! https://github.com/faern/oneshot/pull/60: oneshot 0.1.10, fixed in 0.1.11.
//!
//! A polled receiver panics if it is dropped while the sender takes its waker. Since the fix, it
//! frees the channel then, which the sender still uses. That is another bug, which
//! `../../oneshot_free.rs` shows. So that it does not hide the fix, this test frees nothing.

use std::alloc::{GlobalAlloc, Layout, System};
use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Waker};
use std::thread;

struct Leaking;

// SAFETY: the blocks are the system's, and stay valid for good.
unsafe impl GlobalAlloc for Leaking {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        // SAFETY: both functions have the same contract.
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, _: *mut u8, _: Layout) {}
}

#[global_allocator]
static ALLOCATOR: Leaking = Leaking;

#[test]
fn a_polled_receiver_can_be_dropped() {
    let (sender, mut receiver) = oneshot::channel();
    assert!(Pin::new(&mut receiver).poll(&mut Context::from_waker(Waker::noop())).is_pending());
    let sending = thread::spawn(move || drop(sender.send(1)));
    let dropping = thread::spawn(move || drop(receiver));
    assert!(sending.join().is_ok(), "the sender panicked");
    assert!(dropping.join().is_ok(), "the receiver panicked");
}
