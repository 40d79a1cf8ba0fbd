//! https://github.com/rust-lang/futures-rs/issues/620: futures 0.1.17, fixed in 0.1.18.
//!
//! A send that overlaps `close` panics, or succeeds although its value never arrives.

use std::thread;

use futures::{Future, sync::oneshot};

#[test]
fn a_value_is_received_or_returned() {
    let (sender, mut receiver) = oneshot::channel();
    let sent = thread::spawn(move || sender.send(1).is_ok());
    let received = thread::spawn(move || {
        receiver.close();
        receiver.wait().is_ok()
    });
    assert_eq!(sent.join().unwrap(), received.join().unwrap(), "the two ends disagree");
}
