//! RUSTSEC-2021-0093: crossbeam-deque 0.8.0, fixed in 0.8.1.
//!
//! A thief goes on reading the old buffer after the owner has replaced it.

use std::{iter, thread};

use crossbeam_deque::Worker;

/// The size of a new deque's buffer.
const CAPACITY: u32 = 64;

#[test]
fn each_task_is_taken_once() {
    let owner = Worker::new_lifo();
    (0..CAPACITY).for_each(|task| owner.push(task));
    let stealer = owner.stealer();

    let thief = thread::spawn(move || {
        let loot = Worker::new_lifo();
        let _ = stealer.steal_batch(&loot);
        Vec::from_iter(iter::from_fn(|| loot.pop()))
    });
    let owner = thread::spawn(move || {
        owner.push(CAPACITY);
        let taken = Vec::from_iter(iter::from_fn(|| owner.pop()).take(48));
        (CAPACITY + 1..2 * CAPACITY).for_each(|task| owner.push(task));
        (owner, taken)
    });

    let (owner, mut taken) = owner.join().unwrap();
    taken.extend(thief.join().unwrap());
    taken.extend(iter::from_fn(|| owner.pop()));
    taken.sort_unstable();
    assert!(taken.into_iter().eq(0..2 * CAPACITY), "a task was lost or taken twice");
}
