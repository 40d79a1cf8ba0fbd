//! The simple Redis lock: `SET key value NX PX ttl` to acquire, `DEL key` to release.
//!
//! # The bug
//!
//! `DEL` removes the key whoever owns it. A holds the lock past its TTL; B acquires it; A finishes
//! and deletes *B's* key; C acquires the lock while B is still working. Two holders are now within
//! their leases, and an update is lost. The fix is to compare the stored value and delete in one
//! script, though even that lock lacks fencing, as [`Unfenced`](super::Unfenced) shows.

use super::{Held, Rules};
use crate::lease_lock::Object;
use node::NodeId;

/// Keeps one key per lock, and lets any client delete it.
#[derive(Debug)]
pub struct Redis;

impl Rules for Redis {
    fn releases(held: &Held, object: Object, _: NodeId, _: u64) -> bool {
        held.lease.object == object
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::lease_lock::Lease;

    #[test]
    fn a_late_release_deletes_the_next_holders_key() {
        let (object, b) = (Object(0), NodeId(3));
        let held = Held { lease: Lease { object, owner: b, fence: 2 }, attempt: 7 };
        assert!(!Redis::grants(&[held], object, 8), "NX: the key is there");
        assert!(Redis::releases(&held, object, NodeId(2), 1), "A's release ends B's hold");
        assert!(!Redis::releases(&held, Object(1), NodeId(2), 1));
    }
}
