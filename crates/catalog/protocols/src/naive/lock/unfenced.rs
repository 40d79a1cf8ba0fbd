//! A lease with a TTL that only its owner can release. The server is correct, but the resource is
//! not fenced.
//!
//! # The bug
//!
//! A holder that pauses for longer than the TTL (garbage collection, a suspended VM, a slow disk)
//! wakes up believing that it still has the lock, and overwrites later updates with a value
//! computed from its old read. A write that is delayed in the network has the same effect. Checking
//! the clock before the write does not help, because the pause can come after the check. The
//! resource must reject the write by its fencing token, as in [`lease_lock`](crate::lease_lock).

use super::Rules;

/// Grants one lease per lock, which ends when its owner releases it or its TTL expires.
#[derive(Debug)]
pub struct Unfenced;

impl Rules for Unfenced {}

#[cfg(test)]
mod tests {
    use super::super::{Lock, Timer};
    use super::*;
    use crate::lease_lock::{Config, Object, Op, Role};
    use node::testing::Cluster;
    use node::{NodeId, RequestId};

    #[test]
    fn a_holder_that_sleeps_past_its_ttl_overwrites_what_others_wrote() {
        let roles = [Role::LockServer, Role::Store, Role::Holder, Role::Holder];
        let config = |role| Config { role, ..Config::default() };
        let mut net = Cluster::<Lock<Unfenced>>::new(roles.map(config));
        let object = Object(0);
        // Each holder in turn acquires the lock and reads, and then its lease expires.
        for (holder, client, fence) in [(NodeId(2), NodeId(9), 1), (NodeId(3), NodeId(10), 2)] {
            net.request(holder, RequestId { client, call: 0 }, Op::Increment(object));
            net.settle();
            net.fire(NodeId(0), Timer::Expire { object, fence });
        }
        // Both holders finish their work and write.
        for holder in [NodeId(2), NodeId(3)] {
            assert!(net.expire(holder, "Work"));
        }
        net.settle();
        let stored = &net[NodeId(1)].node.objects[&object];
        assert_eq!((stored.value, stored.count), (1, 2), "one update is lost");
    }
}
