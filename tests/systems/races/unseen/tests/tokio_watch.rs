//! https://github.com/tokio-rs/tokio/issues/3168: tokio 0.3.5, fixed in 0.3.6.
//!
//! A receiver that sees a value before its notification panics when that ends its next wait.

use std::thread;

use tokio::sync::watch;

#[test]
fn one_value_is_one_change() {
    let (sender, mut receiver) = watch::channel(0);
    let sent = thread::spawn(move || sender.send(1).is_ok());
    let changes = thread::spawn(move || {
        let mut changes = 0;
        while pollster::block_on(receiver.changed()).is_ok() {
            changes += 1;
        }
        changes
    });
    assert!(sent.join().unwrap());
    assert_eq!(changes.join().expect("the receiver panicked"), 1);
}
