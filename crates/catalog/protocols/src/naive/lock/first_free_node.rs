//! A lock table spread over several nodes, where a client takes the first free node.
//!
//! # The bug
//!
//! The table ignores the key. With three nodes, the same key can be locked three times at once,
//! while a fourth request is refused even for a free key. No fault is needed. The fix is one owner
//! per key, chosen by hashing it.

use super::{Attempt, Held, Rules};
use crate::lease_lock::Object;

/// The number of nodes in the lock table.
const NODES: usize = 3;

/// Grants one lock per node, regardless of the key.
#[derive(Debug)]
pub struct FirstFreeNode;

impl Rules for FirstFreeNode {
    fn grants(held: &[Held], _: Object, _: Attempt) -> bool {
        held.len() < NODES
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::lease_lock::Lease;
    use node::NodeId;

    #[test]
    fn one_key_is_locked_three_times_and_another_not_at_all() {
        let hold = |fence| Held {
            lease: Lease { object: Object(0), owner: NodeId(2), fence },
            attempt: fence,
        };
        let held = [hold(1), hold(2), hold(3)];
        assert!(FirstFreeNode::grants(&held[..2], Object(0), 9));
        assert!(!FirstFreeNode::grants(&held, Object(1), 9));
    }
}
