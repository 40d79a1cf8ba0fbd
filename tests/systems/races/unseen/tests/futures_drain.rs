//! https://github.com/rust-lang/futures-rs/issues/909: futures 0.1.23, fixed in 0.1.24.
//!
//! A value that is counted but not yet queued when the receiver goes stays in the channel.

use std::sync::Arc;
use std::thread;

use futures::sync::mpsc;

#[test]
fn no_value_outlives_the_receiver() {
    let (sender, receiver) = mpsc::unbounded();
    let value = Arc::new(());
    thread::scope(|scope| {
        scope.spawn(|| drop(sender.unbounded_send(Arc::clone(&value))));
        scope.spawn(|| drop(receiver));
    });
    assert_eq!(Arc::strong_count(&value), 1, "the channel still holds the value");
}
