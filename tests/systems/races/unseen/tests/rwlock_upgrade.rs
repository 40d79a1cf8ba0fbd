//! https://github.com/Amanieu/parking_lot/commit/5977113b42f041bc0ba0c1bacea6296a5588b92f:
//! parking_lot 0.7.0, fixed in 0.7.1.
//!
//! If a thread starts to upgrade while the last reader leaves, that reader wakes a waiting writer
//! instead, and both sleep forever.

use std::thread;

use parking_lot::{RwLock, RwLockUpgradableReadGuard, RwLockWriteGuard};

#[test]
fn an_upgrade_completes() {
    let lock = RwLock::new(0);
    thread::scope(|scope| {
        let writing = lock.write();
        scope.spawn(|| *RwLockUpgradableReadGuard::upgrade(lock.upgradable_read()) += 1);
        scope.spawn(|| *lock.write() += 1);
        drop(RwLockWriteGuard::downgrade(writing));
    });
    assert_eq!(lock.into_inner(), 2);
}
