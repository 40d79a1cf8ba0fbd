//! https://github.com/smol-rs/async-task/pull/119: async-task 4.7.1, fixed in 4.8.0.
//!
//! If the future panics, `cancel` can return before that future is dropped, or never return.

use std::sync::Arc;
use std::task::Poll;
use std::{future, thread};

#[test]
fn a_cancelled_future_is_dropped() {
    let resource = Arc::new(());
    let held = Arc::clone(&resource);
    let failing = future::poll_fn(move |_| -> Poll<()> { panic!("expected, holding {held:?}") });
    let (runnable, task) = async_task::spawn(failing, drop);
    let running = thread::spawn(move || runnable.run());
    let cancelling = thread::spawn(move || {
        pollster::block_on(task.cancel());
        Arc::strong_count(&resource)
    });
    assert_eq!(cancelling.join().unwrap(), 1, "the future is still alive");
    // This thread panicked, unless the task was cancelled before it ran.
    let _ = running.join();
}
