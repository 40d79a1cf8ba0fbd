//! RUSTSEC-2021-0124: tokio 1.13.0, fixed in 1.13.1.
//!
//! After `close`, both `send` and `try_recv` can take the value, and the sender then panics.

use std::thread;

use tokio::sync::oneshot;

#[test]
fn a_value_is_received_or_returned() {
    let (sender, mut receiver) = oneshot::channel();
    let sent = thread::spawn(move || sender.send(1).is_ok());
    let received = thread::spawn(move || {
        receiver.close();
        receiver.try_recv().is_ok()
    });
    assert_eq!(sent.join().unwrap(), received.join().unwrap(), "the two ends disagree");
}
