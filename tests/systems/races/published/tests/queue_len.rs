//! https://github.com/crossbeam-rs/crossbeam/issues/523: crossbeam-queue 0.2.3, fixed in 0.3.0.
//!
//! `len` underflows while both ends of the queue are between two blocks.

use std::thread;

use crossbeam_queue::SegQueue;

/// The number of values in a block.
const BLOCK: u32 = 31;

#[test]
fn the_length_is_at_most_what_was_pushed() {
    let queue = SegQueue::new();
    for value in 1..BLOCK {
        queue.push(value);
        let _ = queue.pop();
    }
    thread::scope(|scope| {
        scope.spawn(|| queue.push(BLOCK));
        scope.spawn(|| queue.pop());
        scope.spawn(|| assert!(queue.len() <= 1, "the queue is too long"));
    });
}
