//! https://github.com/zesterer/flume/issues/120: flume 0.10.14, fixed in 0.11.0.
//!
//! A value is lost if it is sent, and its sender dropped, between two checks of a repeated poll.

use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Waker};
use std::thread;

#[test]
fn the_last_value_arrives() {
    let (sender, receiver) = flume::unbounded();
    let mut next = receiver.into_recv_async();
    assert!(Pin::new(&mut next).poll(&mut Context::from_waker(Waker::noop())).is_pending());
    let sent = thread::spawn(move || sender.send(1));
    let received = thread::spawn(move || pollster::block_on(next));
    assert_eq!(sent.join().unwrap(), Ok(()));
    assert_eq!(received.join().unwrap(), Ok(1), "the value was lost");
}
