//! Shows without Tribunal that oneshot 0.1.11 to 0.2.1 use a channel after it has been freed.
//!
//! A receiver that is dropped while the sender wakes it swaps in `DISCONNECTED`, and waits for the
//! sender's next state. It takes its own `DISCONNECTED` for that, and frees the channel too early.
//!
//! To run this, make it the `main.rs` of a package with oneshot's features `async` and `std`. On
//! two cores it usually ends within seconds: it panics, or crashes in the poisoned waker.

use std::alloc::{GlobalAlloc, Layout, System};
use std::future::{Future, IntoFuture};
use std::hint::black_box;
use std::pin::Pin;
use std::sync::Mutex;
use std::sync::atomic::{AtomicPtr, AtomicUsize, Ordering::SeqCst};
use std::task::{Context, Waker};

const ROUNDS: usize = 3_000_000;
const POISON: u8 = 0xaa;

/// The last block that was freed, and its size.
static FREED: AtomicPtr<u8> = AtomicPtr::new(std::ptr::null_mut());
static FREED_SIZE: AtomicUsize = AtomicUsize::new(0);

/// Fills freed blocks with poison, and never reuses them.
struct Poisoning;

// SAFETY: the blocks are the system's, and stay valid for good.
unsafe impl GlobalAlloc for Poisoning {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        // SAFETY: both functions have the same contract.
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        // SAFETY: the caller has given up a block of this size.
        unsafe { block.write_bytes(POISON, layout.size()) };
        FREED_SIZE.store(layout.size(), SeqCst);
        FREED.store(block, SeqCst);
    }
}

#[global_allocator]
static ALLOCATOR: Poisoning = Poisoning;

static SENDER: Mutex<Option<oneshot::Sender<u64>>> = Mutex::new(None);
/// Counts three steps in each round: the sender is there, has been taken, and has sent.
static STEP: AtomicUsize = AtomicUsize::new(0);

fn wait_for(step: usize) {
    while STEP.load(SeqCst) < step {}
}

fn send_all() {
    for round in 0..ROUNDS {
        wait_for(3 * round + 1);
        let sender = SENDER.lock().unwrap().take().unwrap();
        STEP.fetch_add(1, SeqCst);

        // A varying delay moves the send across the drop.
        (0..round % 40).for_each(|_| black_box(()));
        drop(sender.send(1));
        STEP.fetch_add(1, SeqCst);
    }
}

fn main() {
    std::thread::spawn(send_all);
    for round in 0..ROUNDS {
        let (sender, receiver) = oneshot::channel();
        let mut receiver = receiver.into_future();
        assert!(Pin::new(&mut receiver).poll(&mut Context::from_waker(Waker::noop())).is_pending());
        *SENDER.lock().unwrap() = Some(sender);

        STEP.fetch_add(1, SeqCst);
        wait_for(3 * round + 2);
        drop(receiver);
        wait_for(3 * round + 3);

        // SAFETY: the channel has been freed, its memory stays valid, and the sender has finished.
        let channel =
            unsafe { std::slice::from_raw_parts(FREED.load(SeqCst), FREED_SIZE.load(SeqCst)) };
        assert!(channel.iter().all(|byte| *byte == POISON), "a write after free, in round {round}");
    }
}
