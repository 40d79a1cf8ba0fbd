//! Follows one outage with several more, each amid the reaction to the previous one.
//!
//! An ordinary round waits until the cluster has settled, so every leader gets to spread its first
//! entry. Some bugs need terms that end sooner, as in figure 8 of the Raft paper, or a voter that
//! restarts during an election. A cascade waits only until some node begins to talk, and strikes
//! within the next few round trips. The previous victim then returns, with what only it knows.

use super::{MILLISECOND, Scheduler, odds};
use crate::execution::state::State;
use crate::scenario::roles::CallRole as Role;
use node::NodeId;
use world::FaultKind;

/// The most faults that follow the first one.
const MAX_STEPS: u64 = 5;
/// A fault comes within this many network delays of the reaction's start. An election takes two,
/// and each step of catching up two more.
const REACH: u64 = 8;
/// The shortest interval at which to look for a reaction.
const SHORTEST_POLL: u64 = MILLISECOND;

/// The first send from one available node to another.
struct Reaction {
    node: NodeId,
    at: u64,
}

impl Scheduler {
    /// Plays the rest of a round whose fault has this index.
    pub(super) async fn cascade(&mut self, mut index: usize) {
        for _ in 0..=self.rng.below(MAX_STEPS) {
            self.end_outages(|outage| outage.index != index).await;
            let Some(next) = self.strike_reaction().await else { break };
            index = next;
        }

        // The earlier victims take over, and a read shows what they have overwritten.
        self.recover(|outage| outage.index != index).await;
        self.settle().await;
        self.insist(Role::Read).await;
        self.recover(|_| true).await;
    }

    /// Strikes a node soon after the next reaction. Returns the index of the latest lasting fault.
    async fn strike_reaction(&mut self) -> Option<usize> {
        let Reaction { node, at } = self.await_reaction().await?;
        if self.chance(odds::UPDATE_IN_CASCADE) {
            self.call_if_free(Role::Update, node).await;
        }
        let due = at + self.rng.below(REACH * (self.mean_latency + self.sync / 2));
        self.sleep(due.saturating_sub(kernel::now())).await;

        let victim = match self.chance(odds::STRIKE_INITIATOR) {
            true => node,
            false => self.pick(&self.available())?,
        };
        let kind = self.pick(&self.kinds_for(victim))?;
        let fault = self.outage(kind, victim);
        self.victim = Some(victim);
        let index = self.strike_now(victim, fault).await?;

        // The others react to a restart only if the earlier victim comes back at the same time.
        if kind == FaultKind::Restart {
            self.recover(|_| true).await;
        }
        Some(index)
    }

    /// Waits until an available node sends to another, after the messages in flight have arrived.
    async fn await_reaction(&mut self) -> Option<Reaction> {
        self.sleep(2 * (self.latency + self.sync)).await;
        let nodes = Vec::from_iter(self.nodes.iter().copied().filter(|node| !self.is_out(*node)));
        let known = self.shared.state().trace.transfers.len();
        let find = |state: &State| {
            let mut sends = state.trace.transfers[known..].iter().filter(|sent| sent.is_send);
            let send = sends.find(|sent| {
                nodes.contains(&sent.address.from) && nodes.contains(&sent.address.to)
            })?;
            Some(Reaction { node: send.address.from, at: send.at })
        };

        let interval = self.latency.max(SHORTEST_POLL);
        for _ in 0..self.style.patience * MILLISECOND / interval {
            if self.until(interval, |state| find(state).is_some()).await {
                break;
            }
        }
        find(&self.shared.state())
    }
}
