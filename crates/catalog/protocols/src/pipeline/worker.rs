//! A worker: consumes inputs, transforms them, and produces outputs.

use super::{
    COORDINATOR, Config, Context, Entry, Msg, Offsets, Partition, Timer, Topic, View, transform,
};
use node::{Incarnation, NodeId};
use std::collections::BTreeMap;
use std::time::Duration;

/// The maximum number of times a delay is doubled.
const MOST_TRIES: u32 = 3;

/// A transactional producer. It runs one transaction at a time.
#[derive(Debug)]
pub struct Worker {
    me: NodeId,
    /// The input partition to consume, which is also the transactional id.
    id: u8,
    config: Config,
    /// The newest known epoch. This worker owns it from the `Seeking` phase on.
    epoch: u32,
    phase: Phase,
    /// The offset of the next input to process.
    position: u32,
    /// The value that `position` takes once the current transaction commits.
    next: u32,
    /// The transaction's writes that no broker has acknowledged yet.
    writes: Vec<(Partition, Entry)>,
    /// The number of times this worker has been fenced since its last commit.
    tries: u32,
}

/// The state of a worker.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Phase {
    /// Requesting the next epoch, regardless of who has the current one.
    Starting,
    /// Standing by, because another worker has a newer epoch.
    Standby,
    /// Trying to take over after standing by. The request for the next epoch fails if the active
    /// worker has moved to a newer epoch in the meantime.
    Claiming,
    /// Fetching the committed offset.
    Seeking,
    /// Fetching inputs. `polls` counts the fetches that have brought none so far.
    Reading { polls: u32 },
    /// Registering the transaction's partitions.
    Adding,
    /// Waiting for the brokers to acknowledge its writes.
    Writing,
    /// Waiting for the transaction to end.
    Ending { commit: bool },
    /// Committing the offset after the transaction has ended. Only used with `Offsets::Apart`.
    Committing,
}

impl Worker {
    pub(super) fn new(me: NodeId, id: u8, config: &Config) -> Self {
        Self {
            me,
            id,
            config: config.clone(),
            epoch: 0,
            phase: Phase::Starting,
            position: 0,
            next: 0,
            writes: Vec::new(),
            tries: 0,
        }
    }

    fn partition(&self, topic: Topic) -> Partition {
        Partition { topic, index: self.id }
    }

    fn go(&mut self, phase: Phase, cx: &mut Context) {
        self.phase = phase;
        self.ask(cx);
    }

    /// Sends the current phase's requests, and sets the resend timer.
    pub(super) fn ask(&mut self, cx: &mut Context) {
        let (id, epoch) = (self.id, self.epoch);
        let mut wait = self.config.resend;
        match self.phase {
            Phase::Starting | Phase::Claiming => {
                let life = cx.incarnation();
                cx.send(COORDINATOR, Msg::InitProducerId { id, after: epoch, life });
            }
            Phase::Standby => wait = longer(self.config.patience, self.tries),
            Phase::Seeking => {
                let partition = self.partition(Topic::Offsets);
                cx.send(self.config.leader(partition), Msg::FetchOffset { partition, epoch });
            }
            Phase::Reading { polls } => {
                wait = longer(wait, polls);
                self.phase = Phase::Reading { polls: polls + 1 };
                let partition = self.partition(Topic::Input);
                let msg = Msg::Fetch { partition, from: self.position };
                cx.send(self.config.leader(partition), msg);
            }
            Phase::Adding => {
                let partitions = self.writes.iter().map(|(partition, _)| *partition).collect();
                cx.send(COORDINATOR, Msg::AddPartitions { id, epoch, partitions });
            }
            Phase::Writing | Phase::Committing => {
                for (partition, entry) in self.writes.iter().copied() {
                    cx.send(self.config.leader(partition), Msg::Produce { partition, entry });
                }
            }
            Phase::Ending { commit } => cx.send(COORDINATOR, Msg::EndTxn { id, epoch, commit }),
        }
        cx.set_background_timer(wait, Timer::Next);
    }

    pub(super) fn on_timer(&mut self, cx: &mut Context) {
        if self.phase == Phase::Standby {
            self.phase = Phase::Claiming;
        }
        self.ask(cx);
    }

    /// Takes ownership of the newly granted epoch.
    pub(super) fn on_ready(&mut self, epoch: u32, life: Incarnation, cx: &mut Context) {
        if life != cx.incarnation() || epoch != self.epoch + 1 {
            return;
        }
        let phase = match self.phase {
            Phase::Starting | Phase::Claiming => Phase::Seeking,
            Phase::Ending { commit: true } => {
                self.position = self.next;
                self.tries = 0;
                Phase::Reading { polls: 0 }
            }
            Phase::Ending { commit: false } => {
                cx.mark("inputs were processed again after an abort");
                Phase::Reading { polls: 0 }
            }
            _ => return,
        };
        self.epoch = epoch;
        if phase != Phase::Seeking && self.config.offsets == Offsets::Apart {
            let value = self.position;
            let entry = Entry::Plain { producer: self.me, sequence: epoch, value };
            self.writes = vec![(self.partition(Topic::Offsets), entry)];
            return self.go(Phase::Committing, cx);
        }
        self.go(phase, cx);
    }

    /// Handles `Fenced`, which reports a newer epoch. A worker that has just started asks again for
    /// the next epoch, to take over. Any other worker stands by.
    pub(super) fn on_fenced(&mut self, from: NodeId, epoch: u32, cx: &mut Context) {
        let ending = matches!(self.phase, Phase::Ending { .. });
        if epoch <= self.epoch || ending && from != COORDINATOR {
            return;
        }
        self.epoch = epoch;
        if self.phase == Phase::Starting {
            return self.ask(cx);
        }
        if ending || matches!(self.phase, Phase::Adding | Phase::Writing) {
            cx.mark("a zombie was fenced");
        }
        self.tries += 1;
        self.go(Phase::Standby, cx);
    }

    pub(super) fn on_offset(&mut self, epoch: u32, offset: u32, cx: &mut Context) {
        if self.phase == Phase::Seeking && epoch == self.epoch {
            self.position = offset;
            self.go(Phase::Reading { polls: 0 }, cx);
        }
    }

    /// Transforms the fetched inputs, and begins a transaction that writes their outputs and the
    /// new consumer offset.
    pub(super) fn on_fetched(&mut self, from: u32, records: &[(u32, u32)], cx: &mut Context) {
        let Some((last, _)) = records.last() else { return };
        if !matches!(self.phase, Phase::Reading { .. }) || from != self.position {
            return;
        }
        self.next = last + 1;
        let mut writes: Vec<(Partition, u32)> =
            records.iter().map(|(_, input)| transform(*input)).collect();
        if self.config.offsets == Offsets::Inside {
            writes.push((self.partition(Topic::Offsets), self.next));
        }
        let (id, epoch) = (self.id, self.epoch);
        let mut sequences: BTreeMap<Partition, u32> = BTreeMap::new();
        let entries = writes.into_iter().map(|(partition, value)| {
            let next = sequences.entry(partition).or_default();
            let sequence = *next;
            *next += 1;
            (partition, Entry::Data { id, epoch, sequence, value })
        });
        self.writes = entries.collect();
        self.go(Phase::Adding, cx);
    }

    pub(super) fn on_added(&mut self, epoch: u32, cx: &mut Context) {
        if self.phase == Phase::Adding && epoch == self.epoch {
            self.go(Phase::Writing, cx);
        }
    }

    /// Counts an acknowledged write, and ends the transaction after the last.
    pub(super) fn on_produced(&mut self, partition: Partition, entry: Entry, cx: &mut Context) {
        self.writes.retain(|write| *write != (partition, entry));
        if !self.writes.is_empty() {
            return;
        }
        match self.phase {
            Phase::Writing => {
                let commit = cx.rng().below(100) >= u64::from(self.config.trouble);
                self.go(Phase::Ending { commit }, cx);
            }
            Phase::Committing => self.go(Phase::Reading { polls: 0 }, cx),
            _ => {}
        }
    }

    pub(super) fn view(&self) -> View {
        View { epoch: self.epoch, open: Vec::new() }
    }
}

/// Returns `time` doubled `tries` times, but at most `MOST_TRIES` times.
fn longer(time: Duration, tries: u32) -> Duration {
    time * (1 << tries.min(MOST_TRIES))
}
