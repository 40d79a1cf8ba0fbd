//! Wound-wait locking (Rosenkrantz, Stearns and Lewis).
//!
//! - 5.20 All locks are held until the outcome is durable (strict two-phase locking).
//! - 5.21 A transaction keeps its age across retries. An older requester *wounds* a younger lock
//!   holder: it asks the holder's coordinator to abort and restart the holder, which happens unless
//!   the outcome is already decided. The older transaction then waits for the locks. A younger
//!   requester only waits, even for free locks that an older one is waiting for.
//! - 5.22 A prepared transaction cannot be wounded, so the older one waits. This cannot deadlock,
//!   because a prepared transaction already holds all its locks.
//!
//! A transaction that waits for another waiter is always the younger one, so no cycle can form.
//!
//! # Deviations
//!
//! - The age is the request id, which clients increment and retries keep.
//! - Wounding a transaction that is voting has no effect, since it no longer waits for locks.
//! - A wound is sent once per pair of requester and holder. If it is lost, the vote timeout ends
//!   the wait.
//! - A wound for an aborted transaction is answered by resending Decision(A). A wound for an
//!   unknown one is ignored, because a read-only participant may have forgotten a commit.

use super::*;

/// A transaction's age, which is its priority. A smaller value is older, and wins conflicts.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Age {
    call: u32,
    client: NodeId,
    tx: TxId,
}

impl Age {
    fn new(RequestId { client, call }: RequestId, tx: TxId) -> Self {
        Self { call, client, tx }
    }

    fn request(self) -> RequestId {
        RequestId { client: self.client, call: self.call }
    }
}

/// The work waiting for locks, oldest first.
#[derive(Default)]
pub(super) struct Queue {
    waiting: BTreeMap<Age, Waiting>,
}

struct Waiting {
    work: Vec<(Key, Action)>,
    /// The transactions that this one has already wounded.
    wounded: BTreeSet<TxId>,
}

impl Queue {
    pub(super) fn txs(&self) -> impl Iterator<Item = TxId> {
        self.waiting.keys().map(|age| age.tx)
    }
}

impl Participant {
    /// Queues work by age. [`wake`](Self::wake) decides whether it has to wait.
    pub(super) fn enqueue(
        &mut self,
        tx: TxId,
        request: RequestId,
        work: Vec<(Key, Action)>,
        cx: &mut Cx<TwoPhaseCommit>,
    ) {
        if self.is_over(tx) {
            return self.on_work(tx, request, &work, cx);
        }
        let wounded = BTreeSet::new();
        self.queue.waiting.entry(Age::new(request, tx)).or_insert(Waiting { work, wounded });
    }

    /// Runs queued work whose locks are free, oldest first, and drops finished transactions. A key
    /// that an older transaction is waiting for does not count as free. Otherwise a wounded
    /// transaction would restart, take the key again and be wounded over and over.
    pub(in super::super) fn wake(&mut self, cx: &mut Cx<TwoPhaseCommit>) {
        let mut queue = std::mem::take(&mut self.queue);
        let mut wanted = BTreeSet::new();
        queue.waiting.retain(|age, waiting| {
            if self.is_over(age.tx) {
                return false;
            }
            let holders = self.holders(&waiting.work);
            let free =
                holders.is_empty() && !waiting.work.iter().any(|(key, _)| wanted.contains(key));
            if free || self.applied.contains(&age.request()) {
                self.on_work(age.tx, age.request(), &waiting.work, cx);
                return false;
            }
            wanted.extend(waiting.work.iter().map(|(key, _)| *key));
            for (holder, prepared) in holders {
                if *age > holder {
                    cx.mark("a younger transaction waited");
                } else if prepared {
                    cx.mark("an older transaction waited for a prepared one");
                } else if waiting.wounded.insert(holder.tx) {
                    cx.mark("an older transaction wounded a younger one");
                    cx.send(holder.tx.coordinator, Msg::Wound { tx: holder.tx });
                }
            }
            true
        });
        self.queue = queue;
    }

    /// Returns the age of each transaction that has locked a key in `work`, and whether that
    /// transaction is prepared.
    fn holders(&self, work: &[(Key, Action)]) -> Vec<(Age, bool)> {
        let locked = work.iter().filter_map(|(key, _)| self.locks.get(key));
        let holders = locked.filter_map(|tx| match self.txs.get(tx)? {
            State::Working { request, .. } => Some((Age::new(*request, *tx), false)),
            State::Prepared { redo, .. } => Some((Age::new(redo.request, *tx), true)),
            State::ReadOnly | State::Committed | State::Aborted(_) => None,
        });
        holders.collect()
    }

    /// Returns whether `tx` has been executed, aborted or forgotten.
    fn is_over(&self, tx: TxId) -> bool {
        self.txs.contains_key(&tx) || self.forgotten(tx)
    }
}
