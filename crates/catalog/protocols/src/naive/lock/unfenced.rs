//! A lease that is granted to one and released by its owner alone: all is right at the server.
//!
//! # What the articles claim
//!
//! A time limit, so that a crashed holder does not block everybody, and the owner compared before
//! the lock is deleted: then the lock is safe. So say most pages about
//! distributed locks.
//!
//! # What is wrong
//!
//! The time limit runs at the server, the work at the holder, and neither sees the other's clock. A
//! holder that is paused for longer than the TTL (a long collection of garbage, a stopped virtual
//! machine, a slow disk) wakes up, believes that it still has the lock, and writes what it computed
//! from its old read over everything that others have written since: a lost update, with one fault.
//! A message that was under way for that long does the same. No check of the own clock before the
//! write helps, for the pause may come after the check; the resource must refuse the write, and for
//! that it has to know the number of the grant (rules 5.8 and 5.9 of the right lock).

use super::{Attempt, Held, Rules};
use crate::lease_lock::Object;
use node::NodeId;

/// One lease for each lock, ended by its owner or by its TTL.
#[derive(Debug)]
pub struct Unfenced;

impl Rules for Unfenced {
    fn grants(held: &[Held], object: Object, _: Attempt) -> bool {
        held.iter().all(|held| held.lease.object != object)
    }

    fn releases(held: &Held, _: Object, owner: NodeId, fence: u64) -> bool {
        (held.lease.owner, held.lease.fence) == (owner, fence)
    }
}

#[cfg(test)]
mod tests {
    use super::super::{Lock, Timer};
    use super::*;
    use crate::lease_lock::{Config, Op, Role};
    use node::RequestId;
    use node::testing::Cluster;

    #[test]
    fn a_holder_that_sleeps_past_its_ttl_overwrites_what_others_wrote() {
        let roles = [Role::LockServer, Role::Store, Role::Holder, Role::Holder];
        let config = |role| Config { role, ..Config::default() };
        let mut net = Cluster::<Lock<Unfenced>>::new(roles.map(config));
        let object = Object(0);
        // Each in turn gets the lock and reads; then the lease runs out.
        for (holder, client, fence) in [(NodeId(2), NodeId(9), 1), (NodeId(3), NodeId(10), 2)] {
            net.request(holder, RequestId { client, call: 0 }, Op::Increment(object));
            net.settle();
            net.fire(NodeId(0), Timer::Expire { object, fence });
        }
        // Each computes, and writes.
        for holder in [NodeId(2), NodeId(3)] {
            assert!(net.expire(holder, "Work"));
        }
        net.settle();
        let stored = &net[NodeId(1)].node.objects[&object];
        assert_eq!((stored.value, stored.count), (1, 2), "one update is lost");
    }
}
