//! Races without a system call in their windows, and correct code that a preemption could disturb.

use std::hint::spin_loop;
use std::sync::Mutex;
use std::sync::atomic::Ordering::{Acquire, Relaxed, Release, SeqCst};
use std::sync::atomic::{AtomicBool, AtomicU32};
use std::thread::scope;

/// Runs a function on two threads, with the numbers 0 and 1.
fn both(work: impl Fn(usize) + Sync) {
    let work = &work;
    scope(|threads| (0..2).for_each(|number| drop(threads.spawn(move || work(number)))));
}

#[test]
fn racy_counter() {
    let count = AtomicU32::new(0);
    both(|_| {
        let old = count.load(SeqCst);
        count.store(old + 1, SeqCst); // the window ends here
    });
    assert!(count.into_inner() == 2, "an update was lost");
}

#[test]
fn racy_seat() {
    let guests = Mutex::new(Vec::new());
    both(|guest| {
        if guests.lock().unwrap().is_empty() {
            guests.lock().unwrap().push(guest);
        }
    });
    assert!(guests.into_inner().unwrap().len() == 1, "two guests have the seat");
}

#[test]
fn racy_lock_order() {
    let forks = [Mutex::new(()), Mutex::new(())];
    both(|own| {
        let _own = forks[own].lock().unwrap();
        let _other = forks[1 - own].lock().unwrap();
    });
}

#[test]
fn sound_spin_lock() {
    let (is_locked, count) = (AtomicBool::new(false), AtomicU32::new(0));
    both(|_| {
        while is_locked.swap(true, Acquire) {
            spin_loop();
        }
        count.swap(count.load(Relaxed) + 1, Relaxed);
        is_locked.store(false, Release);
    });
    assert_eq!(count.into_inner(), 2);
}

#[test]
fn sound_allocations() {
    let blocks = Mutex::new(Vec::new());
    both(|_| (0..8).for_each(|size| blocks.lock().unwrap().push(vec![1_u8; 2000 << size])));
    assert_eq!(blocks.into_inner().unwrap().len(), 16);
}

#[test]
fn sound_lone_thread() {
    assert_eq!(AtomicU32::new(0).fetch_add(1, SeqCst), 0);
}
