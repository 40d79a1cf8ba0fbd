//! Checks fairness: a request that waits at the lock server is not overtaken twice by the same
//! owner.

use crate::violated;
use checkers::Judged;
use node::NodeId;
use protocols::lease_lock::{Lease, View, Waiter};
use std::collections::BTreeMap;

/// The waiting requests, and the owners that have been granted the lock ahead of each.
///
/// Each other owner may overtake a waiting request at most once, because it rejoins the queue at
/// the back. Checking only when the log changes is enough: every grant and restart changes it.
#[derive(Default)]
pub(super) struct Line {
    passed: BTreeMap<Waiter, Vec<NodeId>>,
    leases: Vec<Lease>,
}

impl Line {
    /// Checks the lock server's state after a step. `view` is `None` while it is down.
    pub(super) fn server(&mut self, view: Option<View>) -> Judged {
        let Some(View::LockServer { leases, line }) = view else {
            self.passed.clear();
            return Ok(());
        };
        self.passed.retain(|waiting, _| line.contains(waiting));
        for Lease { object, owner, .. } in leases.iter().filter(|l| !self.leases.contains(l)) {
            for (waiter, passed) in self.passed.iter_mut().filter(|(w, _)| w.object == *object) {
                if passed.contains(owner) {
                    let waiting = waiter.owner;
                    let message =
                        format!("{owner} was granted {object:?} twice while {waiting} was waiting");
                    return violated("lock", "passed by", message);
                }
                passed.push(*owner);
            }
        }
        for waiter in line {
            self.passed.entry(waiter).or_default();
        }
        self.leases = leases;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use protocols::lease_lock::Object;

    const X: Object = Object(0);

    /// Runs the check over steps given as (holder, fence, waiters), and returns its last result.
    fn seen(steps: &[Option<(u16, u64, &[u16])>]) -> bool {
        let mut line = Line::default();
        let views = steps.iter().map(|step| {
            step.map(|(owner, fence, waiting)| View::LockServer {
                leases: vec![Lease { object: X, owner: NodeId(owner), fence }],
                line: waiting.iter().map(|&owner| waiter(owner)).collect(),
            })
        });
        views.map(|view| line.server(view)).last().is_some_and(|judged| judged.is_ok())
    }

    fn waiter(owner: u16) -> Waiter {
        Waiter { object: X, owner: NodeId(owner), attempt: (1, 1) }
    }

    #[test]
    fn each_passes_one_who_waits_once() {
        assert!(seen(&[Some((2, 1, &[3, 4])), Some((3, 2, &[4, 2])), Some((4, 3, &[2, 3]))]));
        let overtaken = [Some((2, 1, &[3u16, 4] as &[u16])), Some((4, 2, &[3, 2]))];
        assert!(seen(&overtaken), "once");
        let again = [overtaken[0], overtaken[1], Some((2, 3, &[3, 4])), Some((4, 4, &[3]))];
        assert!(!seen(&again), "n4 twice, while n3 waits");
        let restarted = [overtaken[0], overtaken[1], None, Some((2, 3, &[3, 4])), again[3]];
        assert!(seen(&restarted), "nobody has waited for so long");
        let left = [overtaken[0], overtaken[1], Some((2, 3, &[4])), Some((4, 4, &[3]))];
        assert!(seen(&left), "n3 was not in line meanwhile");
    }
}
