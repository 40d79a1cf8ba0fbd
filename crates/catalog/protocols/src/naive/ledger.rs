//! The storage and bookkeeping shared by the naive commit protocols. Each protocol's bug is in its
//! own module, not in this one.

use super::commit::{
    Action, Config, Durable, DurableBuilder, Executed, Key, Op, Outcome, Reading, Ret, Role, TxId,
    View, execute,
};
use node::{Cx, Data, Node, NodeId, Observe, RequestId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::Duration;

/// One participant's part of a transaction.
pub(super) type Work = Vec<(Key, Action)>;

/// The rules that distinguish one naive commit protocol from the others. The implementing type
/// holds any volatile state that these rules need.
pub trait Version: Default + 'static {
    type Msg: Data;

    /// Returns the message that gives a participant its work.
    fn first_message(tx: TxId, request: RequestId, work: Work) -> Self::Msg;

    fn on_request(site: &mut Site<Self>, request: RequestId, op: Op, cx: &mut Cx<Site<Self>>) {
        site.begin(request, op, cx);
    }

    fn on_message(site: &mut Site<Self>, from: NodeId, msg: Self::Msg, cx: &mut Cx<Site<Self>>);

    fn on_timer(_: &mut Site<Self>, _: TxId, _: &mut Cx<Site<Self>>) {}
}

/// A coordinator or a participant that follows the rules `V`.
pub struct Site<V> {
    pub(super) txs: TxTable,
    pub(super) store: Store,
    pub(super) timeout: Duration,
    pub(super) state: V,
}

impl<V: Version> Site<V> {
    /// Starts a transaction, and sends each participant its work.
    pub(super) fn begin(&mut self, request: RequestId, op: Op, cx: &mut Cx<Self>) {
        let Some((tx, parts)) = self.txs.begin(request, op, cx) else { return };
        for (to, work) in parts {
            cx.send(to, V::first_message(tx, request, work));
        }
    }
}

impl<V: Version> Node for Site<V> {
    type Config = Config;
    type Op = Op;
    type Ret = Ret;
    type Msg = V::Msg;
    type Record = Record;
    type Timer = TxId;

    fn new(_: NodeId, config: &Config) -> Self {
        let (txs, store) = (TxTable::new(config), Store::new(config));
        Self { txs, store, timeout: config.vote_timeout, state: V::default() }
    }

    fn on_start(&mut self, log: &[Record], cx: &mut Cx<Self>) {
        if let Some(opened) = self.store.start(log) {
            cx.force(opened);
        }
    }

    fn on_request(&mut self, request: RequestId, op: Op, cx: &mut Cx<Self>) {
        V::on_request(self, request, op, cx);
    }

    fn on_message(&mut self, from: NodeId, msg: V::Msg, cx: &mut Cx<Self>) {
        V::on_message(self, from, msg, cx);
    }

    fn on_timer(&mut self, tx: TxId, cx: &mut Cx<Self>) {
        V::on_timer(self, tx, cx);
    }
}

impl<V: Version> Observe for Site<V> {
    type Durable = Durable;
    type View = View;

    fn durable(log: &[Record]) -> Durable {
        durable(log)
    }

    fn view(&self) -> View {
        View {
            undecided: self.txs.running.keys().copied().collect(),
            decisions: self.txs.decisions.iter().map(|(tx, outcome)| (*tx, *outcome)).collect(),
            in_doubt: self.store.prepared.keys().copied().collect(),
            locks: self.store.locks.iter().map(|(key, holder)| (*key, *holder)).collect(),
            ..View::default()
        }
    }
}

/// A log record.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Record {
    /// A participant's first record: its initial balances.
    Opened { balances: Vec<(Key, i64)> },
    /// A participant can commit, and holds its locks.
    Prepared { tx: TxId, request: RequestId, locks: Vec<Key>, writes: Vec<(Key, i64)> },
    /// A participant has changed its balances.
    Committed { tx: TxId, request: RequestId, writes: Vec<(Key, i64)> },
    /// A participant has aborted.
    Aborted { tx: TxId },
    /// A coordinator's decision to commit.
    Decided { tx: TxId, request: RequestId, writers: Vec<NodeId> },
}

/// Computes the durable state from a log.
fn durable(log: &[Record]) -> Durable {
    let mut durable = DurableBuilder::default();
    for record in log {
        match record {
            Record::Opened { balances } => durable.write(balances),
            Record::Prepared { tx, request, .. } => durable.prepare(*tx, *request, &[]),
            Record::Committed { tx, request, writes } => {
                durable.write(writes);
                durable.commit(*tx, *request);
            }
            Record::Aborted { tx } => durable.abort(*tx),
            Record::Decided { tx, request, writers } => durable.decide(*tx, *request, writers),
        }
    }
    let mut durable = durable.finish();
    // A duplicate message can prepare a transaction again after its outcome.
    let Durable { prepared, committed, aborted, .. } = &mut durable;
    prepared.retain(|record| {
        committed.binary_search(&record.tx).is_err() && aborted.binary_search(&record.tx).is_err()
    });
    durable
}

/// A participant's data and locks.
pub(super) struct Store {
    balances: BTreeMap<Key, i64>,
    locks: BTreeMap<Key, TxId>,
    prepared: BTreeMap<TxId, (RequestId, Vec<(Key, i64)>)>,
}

impl Store {
    pub(super) fn new(config: &Config) -> Self {
        let balances = match &config.role {
            Role::Participant { balances } => balances.iter().copied().collect(),
            Role::Coordinator { .. } | Role::Acceptor => BTreeMap::new(),
        };
        Self { balances, locks: BTreeMap::new(), prepared: BTreeMap::new() }
    }

    /// Replays the log, and takes the locks of prepared transactions again. On first boot, returns
    /// the record to force.
    pub(super) fn start(&mut self, log: &[Record]) -> Option<Record> {
        for record in log {
            match record {
                Record::Opened { balances } => self.balances.extend(balances.iter().copied()),
                Record::Prepared { tx, request, locks, writes } => {
                    self.locks.extend(locks.iter().map(|key| (*key, *tx)));
                    self.prepared.insert(*tx, (*request, writes.clone()));
                }
                Record::Committed { tx, writes, .. } => {
                    self.balances.extend(writes.iter().copied());
                    self.forget(*tx);
                }
                Record::Aborted { tx } => self.forget(*tx),
                Record::Decided { .. } => {}
            }
        }
        let balances = self.balances.iter().map(|(key, balance)| (*key, *balance)).collect();
        log.is_empty().then_some(Record::Opened { balances })
    }

    /// Evaluates `work`. Returns `None` on a veto, a locked key or a negative balance.
    pub(super) fn can_execute(&self, work: &[(Key, Action)]) -> Option<Executed> {
        execute(work, &self.balances, &self.locks)
    }

    /// Runs `work` at once and durably. Returns the values read, or `None` if it cannot run.
    #[track_caller]
    pub(super) fn execute(
        &mut self,
        tx: TxId,
        request: RequestId,
        work: &[(Key, Action)],
        cx: &mut Cx<impl Node<Record = Record>>,
    ) -> Option<Vec<i64>> {
        let (writes, values) = self.can_execute(work)?;
        self.balances.extend(writes.iter().copied());
        cx.force(Record::Committed { tx, request, writes });
        Some(values)
    }

    /// Locks the keys durably. Returns the values read, or `None` if the work cannot run.
    #[track_caller]
    pub(super) fn prepare(
        &mut self,
        tx: TxId,
        request: RequestId,
        work: &[(Key, Action)],
        cx: &mut Cx<impl Node<Record = Record>>,
    ) -> Option<Vec<i64>> {
        let (writes, values) = self.can_execute(work)?;
        let locks: Vec<Key> = work.iter().map(|(key, _)| *key).collect();
        self.locks.extend(locks.iter().map(|key| (*key, tx)));
        self.prepared.insert(tx, (request, writes.clone()));
        cx.force(Record::Prepared { tx, request, locks, writes });
        Some(values)
    }

    /// Applies a prepared transaction once, and returns the record to force.
    pub(super) fn commit(&mut self, tx: TxId) -> Option<Record> {
        let (request, writes) = self.prepared.get(&tx).cloned()?;
        self.forget(tx);
        self.balances.extend(writes.iter().copied());
        Some(Record::Committed { tx, request, writes })
    }

    /// Discards a prepared transaction, and returns the record to force.
    pub(super) fn abort(&mut self, tx: TxId) -> Record {
        self.forget(tx);
        Record::Aborted { tx }
    }

    /// Returns whether any key in `work` is locked.
    pub(super) fn is_locked(&self, work: &[(Key, Action)]) -> bool {
        work.iter().any(|(key, _)| self.locks.contains_key(key))
    }

    fn forget(&mut self, tx: TxId) {
        self.prepared.remove(&tx);
        self.locks.retain(|_, holder| *holder != tx);
    }
}

/// A coordinator's table of transactions.
pub(super) struct TxTable {
    participants: Vec<NodeId>,
    next: u32,
    running: BTreeMap<TxId, Running>,
    decisions: BTreeMap<TxId, Outcome>,
}

/// A running transaction, whose client is waiting for the result.
pub(super) struct Running {
    pub(super) request: RequestId,
    op: Op,
    /// The participants involved.
    pub(super) parts: Vec<NodeId>,
    /// The participants that write.
    pub(super) writers: Vec<NodeId>,
    answers: BTreeMap<NodeId, Option<Vec<i64>>>,
}

impl TxTable {
    pub(super) fn new(config: &Config) -> Self {
        let participants = match &config.role {
            Role::Coordinator { participants, .. } => participants.clone(),
            Role::Participant { .. } | Role::Acceptor => Vec::new(),
        };
        Self { participants, next: 0, running: BTreeMap::new(), decisions: BTreeMap::new() }
    }

    /// Starts a transaction and returns each participant's work. If the request is invalid or this
    /// node is not a coordinator, replies to the client and returns `None`.
    fn begin<N: Node<Ret = Ret>>(
        &mut self,
        request: RequestId,
        op: Op,
        cx: &mut Cx<N>,
    ) -> Option<(TxId, Vec<(NodeId, Work)>)> {
        if self.participants.is_empty() {
            cx.retry(request, None);
            return None;
        }
        let node = |at: u16| self.participants.get(usize::from(at)).copied();
        let work: Option<Vec<_>> =
            op.participants().iter().map(|at| Some((node(*at)?, op.work_at(*at)))).collect();
        let Some(work) = work.filter(|work| !work.is_empty()) else {
            cx.fail(request, "names no participant, or an unknown one");
            return None;
        };
        let tx = TxId { coordinator: cx.me(), incarnation: cx.incarnation(), seq: self.next };
        self.next += 1;
        let parts = work.iter().map(|(part, _)| *part).collect();
        let writers = op.writers().into_iter().filter_map(node).collect();
        let answers = BTreeMap::new();
        self.running.insert(tx, Running { request, op, parts, writers, answers });
        Some((tx, work))
    }

    pub(super) fn running(&self, tx: TxId) -> Option<&Running> {
        self.running.get(&tx)
    }

    /// Records a participant's answer (`None` is a refusal). Once all have answered, returns
    /// whether all agreed.
    pub(super) fn answer(
        &mut self,
        tx: TxId,
        from: NodeId,
        values: Option<Vec<i64>>,
    ) -> Option<bool> {
        let running = self.running.get_mut(&tx)?;
        running.answers.insert(from, values);
        let complete = running.answers.len() == running.parts.len();
        complete.then(|| running.answers.values().all(Option::is_some))
    }

    /// Removes a running transaction, and remembers its decision if there is one.
    pub(super) fn close(&mut self, tx: TxId, decision: Option<Outcome>) -> Option<Running> {
        let running = self.running.remove(&tx)?;
        self.decisions.extend(decision.map(|outcome| (tx, outcome)));
        Some(running)
    }

    /// Records an answer. After the last one, closes the transaction with the decision to commit if
    /// all agreed, and returns whether they did.
    pub(super) fn decide(
        &mut self,
        tx: TxId,
        from: NodeId,
        values: Option<Vec<i64>>,
    ) -> Option<(Running, bool)> {
        let all = self.answer(tx, from, values)?;
        let decision = if all { Outcome::Commit } else { Outcome::Abort };
        Some((self.close(tx, Some(decision))?, all))
    }

    /// Builds the client's response from the answers received so far.
    pub(super) fn committed(&self, running: &Running) -> Ret {
        let mut seen: BTreeMap<NodeId, _> =
            running.answers.iter().map(|(from, read)| (*from, read.iter().flatten())).collect();
        let reads = running.op.items.iter().filter(|item| item.action == Action::Read);
        let values = reads.filter_map(|item| {
            let from = self.participants.get(usize::from(item.at))?;
            let balance = *seen.get_mut(from)?.next()?;
            Some(Reading { at: item.at, key: item.key, balance })
        });
        Ret::Committed { values: values.collect() }
    }
}
