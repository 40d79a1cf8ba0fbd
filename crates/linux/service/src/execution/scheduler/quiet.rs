//! Leaves the machines idle between calls, for up to hours.
//!
//! Other cases last for seconds, so no expiry, collector or idle timeout ever runs in them. A quiet
//! run makes a few calls, waits, and makes a few more. Its rounds of faults come afterwards, so
//! that a restart also meets what a collector has left.
//!
//! An idle hour is free for a service that sleeps, but costs one with heartbeats a million system
//! calls. So a gap also ends when it has used up a budget of those.

use super::{MILLISECOND, Scheduler, odds};
use crate::evidence::Fact;
use crate::scenario::roles::CallRole as Role;
use kernel::control;
use std::time::Duration;

const SECOND: u64 = 1000 * MILLISECOND;
/// The shortest gap that is drawn. Half of the lengths are spread evenly on a log scale. The others
/// have the most doublings, since such a gap outlasts all shorter timeouts too.
const SHORTEST_GAP: u64 = 10 * SECOND;
/// A gap is up to this many doublings longer, which is almost three hours.
const DOUBLINGS: u64 = 10;
const MAX_GAPS: u64 = 2;
/// The longest time that the gaps of one run can take.
pub(super) const LONGEST_GAPS: Duration =
    Duration::from_nanos(MAX_GAPS * (SHORTEST_GAP << DOUBLINGS));

/// The budgets of a run's gaps, in system calls. The largest lets three replicas exchange
/// heartbeats for a minute, and costs as much as four of their other cases.
const BUDGETS: [u64; 4] = [3_000, 3_000, 10_000, 60_000];
/// The most calls before a gap, and after the last.
const MAX_CALLS: u64 = 6;

impl Scheduler {
    /// Makes calls with one or two gaps between them.
    pub(super) async fn call_around_gaps(&mut self) {
        let gaps = 1 + self.rng.below(MAX_GAPS);
        let budget = self.pick(&BUDGETS).unwrap_or_default() / gaps;
        for _ in 0..gaps {
            self.call_any_servers().await;
            let at_least = SHORTEST_GAP << self.rng.below(2 * DOUBLINGS).min(DOUBLINGS - 1);
            let length = at_least + self.rng.below(at_least);
            if self.chance(odds::OUTAGE_IN_GAP) {
                // An outage can silence the others, but as long a wait follows the heal. So it
                // lasts no longer than the whole cluster can afford.
                let affordable = self.idle(length / 2, budget / 2).await;
                self.take_out_replica().await;
                self.idle(affordable, budget / 2).await;
                self.recover(|_| true).await;
            } else {
                self.idle(length, budget).await;
            }

            // Read, before an update can hide the damage.
            if self.chance(self.style.inspect.half()) {
                self.inspect(self.style.reads).await;
            }
        }
        self.call_any_servers().await;
        self.inspect(self.style.reads).await;
    }

    /// Makes a few updates. Each server may hold on to something that expires, such as a lease.
    async fn call_any_servers(&mut self) {
        for _ in 0..=self.rng.below(MAX_CALLS) {
            let Some(server) = self.pick(&self.available_servers()) else { return };
            self.serve(Role::Update, server).await;
        }
    }

    /// Takes out a node that has replicas, which may meanwhile forget what it will need.
    async fn take_out_replica(&mut self) {
        let mut replicas = self.available();
        replicas.retain(|node| self.shared.state().topology.members(*node).len() > 1);
        let Some(node) = self.pick(&replicas) else { return };
        let Some(kind) = self.pick(&self.kinds_for(node)) else { return };

        let fault = self.outage_until(kind, node, self.limit + LONGEST_GAPS.as_nanos() as u64);
        let index = self.add_now(fault).await;
        self.await_fault(index, MILLISECOND).await;
        self.insist(Role::Update).await;
    }

    /// Waits for `length`, or until the machines have made `budget` system calls. Returns for how
    /// long it has waited.
    async fn idle(&mut self, length: u64, budget: u64) -> u64 {
        let last_call = control::system_calls() + budget;

        let mut waited = 0;
        while waited < length && control::system_calls() < last_call && self.calls_left > 0 {
            // Growing steps cost little, and exceed the budget by at most an eighth.
            let step = SECOND.max(waited / 8).min(length - waited);
            self.limit += step;
            self.sleep(step).await;
            waited += step;
        }
        self.shared.state().findings.add(Fact::QuietGap(waited / SECOND));
        waited
    }
}
