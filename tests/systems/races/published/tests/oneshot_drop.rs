//! https://github.com/faern/oneshot/pull/60 and /pull/74: oneshot 0.1.10, fixed in 0.1.12.
//!
//! A polled receiver panics if it is dropped while the sender takes its waker. In 0.1.11 it frees
//! the channel instead, which the sender still uses.

use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Waker};
use std::thread;

#[test]
fn a_polled_receiver_can_be_dropped() {
    let (sender, mut receiver) = oneshot::channel();
    assert!(Pin::new(&mut receiver).poll(&mut Context::from_waker(Waker::noop())).is_pending());
    let sending = thread::spawn(move || drop(sender.send(1)));
    let dropping = thread::spawn(move || drop(receiver));
    assert!(sending.join().is_ok(), "the sender panicked");
    assert!(dropping.join().is_ok(), "the receiver panicked");
}
