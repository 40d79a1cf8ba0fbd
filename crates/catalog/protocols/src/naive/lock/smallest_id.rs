//! A lock server that gives each request a UUID and grants the lock to the request with the
//! smallest one. This is meant to serve requests in arrival order.
//!
//! # The bug
//!
//! A random id says nothing about arrival order. A later request with a smaller id becomes the
//! holder while the first is still working. No fault is needed. Ids from a durable sequence would
//! be correct, and would also serve as fencing tokens.

use super::{Attempt, Held, Rules};
use crate::lease_lock::Object;

/// Grants the lock to the smallest id seen.
#[derive(Debug)]
pub struct SmallestId;

impl Rules for SmallestId {
    fn grants(held: &[Held], object: Object, attempt: Attempt) -> bool {
        held.iter().all(|held| held.lease.object != object || attempt < held.attempt)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::lease_lock::Lease;
    use node::NodeId;

    #[test]
    fn a_smaller_id_that_comes_later_is_a_second_holder() {
        let object = Object(0);
        let held = Held { lease: Lease { object, owner: NodeId(2), fence: 1 }, attempt: 7 };
        assert!(!SmallestId::grants(&[held], object, 8));
        assert!(SmallestId::grants(&[held], object, 6));
        assert!(SmallestId::grants(&[held], Object(1), 8));
    }
}
