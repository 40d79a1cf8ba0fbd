//! RUSTSEC-2025-0024: crossbeam-channel 0.5.14, fixed in 0.5.15.
//!
//! If the receiver goes while the first sender installs the first block, that block is freed twice.
//! Both frees are on the test's own thread, so glibc notices and aborts.

use std::thread;

#[test]
fn a_channel_is_freed_once() {
    let (sender, receiver) = crossbeam_channel::unbounded();
    thread::scope(|scope| {
        scope.spawn(|| sender.send(1_u64));
        assert_eq!(sender.send(2), Ok(()));
        drop(receiver);
    });
    drop(sender);
}
