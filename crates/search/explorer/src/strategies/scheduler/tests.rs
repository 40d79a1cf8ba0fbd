//! Tests the scheduler on a small quorum protocol. `tests/tests/search.rs` tests how well it finds
//! bugs.

use crate::case::erased::erase;
use crate::case::protocol::Protocol;
use crate::case::runner::Runner;
use crate::generate::seeds::scheduled_seed;
use crate::generate::{CaseOptions, MAX_DELAY, SeededChoices, case_of_seed};
use crate::run::scenario::{Run, Scenario};
use crate::run::shape::Shape;
use crate::strategies::space::Space;
use crate::strategies::workload::Pool;
use crate::strategies::{Search, Tried, scheduled};
use checkers::Verdict;
use history::Outcome;
use node::{Cx, Node, NodeId, RequestId};
use proptest::prelude::{Just, Strategy};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use world::{FaultKind, Faults, Kind, Place, Seed};

/// A round and its proposer.
type Ballot = (u32, u16);

#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
enum Msg {
    Prepare(Ballot),
    Promise(Ballot, Option<(Ballot, u8)>),
    Accept(Ballot, u8),
    Accepted(Ballot),
}

/// The durable state of a node.
#[derive(Clone, Copy, Default, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
struct State {
    round: u32,
    promised: Ballot,
    accepted: Option<(Ballot, u8)>,
}

/// Single-decree Paxos. Every call proposes a value, and returns the chosen one.
struct Paxos {
    me: NodeId,
    nodes: u16,
    state: State,
    waiting: BTreeMap<RequestId, u8>,
    promises: BTreeMap<NodeId, Option<(Ballot, u8)>>,
    proposal: Option<(u8, BTreeSet<NodeId>)>,
}

impl Paxos {
    fn broadcast(&self, msg: &Msg, cx: &mut Cx<Self>) {
        (0..self.nodes).for_each(|node| cx.send(NodeId(node), msg.clone()));
    }

    fn prepare(&mut self, cx: &mut Cx<Self>) {
        self.state.round = self.state.round.max(self.state.promised.0) + 1;
        (self.promises, self.proposal) = (BTreeMap::new(), None);
        cx.force(self.state);
        cx.set_timer(Duration::from_millis(150 + 40 * u64::from(self.me.0)), ());
        self.broadcast(&Msg::Prepare((self.state.round, self.me.0)), cx);
    }
}

impl Node for Paxos {
    type Config = u16;
    type Op = u8;
    type Ret = u8;
    type Msg = Msg;
    type Record = State;
    type Timer = ();

    fn new(me: NodeId, nodes: &u16) -> Self {
        let (state, waiting, promises, proposal) = Default::default();
        Self { me, nodes: *nodes, state, waiting, promises, proposal }
    }

    fn on_start(&mut self, log: &[State], _: &mut Cx<Self>) {
        self.state = log.last().copied().unwrap_or_default();
    }

    fn on_request(&mut self, request: RequestId, value: u8, cx: &mut Cx<Self>) {
        self.waiting.insert(request, value);
        self.prepare(cx);
    }

    fn on_message(&mut self, from: NodeId, msg: Msg, cx: &mut Cx<Self>) {
        let quorum = usize::from(self.nodes / 2 + 1);
        let own = self.waiting.values().next().map(|value| ((self.state.round, self.me.0), *value));
        match (msg, own) {
            (Msg::Prepare(ballot), _) if ballot >= self.state.promised => {
                self.state.promised = ballot;
                cx.force(self.state);
                cx.send(from, Msg::Promise(ballot, self.state.accepted));
            }
            (Msg::Accept(ballot, value), _) if ballot >= self.state.promised => {
                self.state.promised = ballot;
                self.state.accepted = Some((ballot, value));
                cx.force(self.state);
                cx.send(from, Msg::Accepted(ballot));
            }
            (Msg::Promise(ballot, accepted), Some((own, wanted))) if ballot == own => {
                self.promises.insert(from, accepted);
                if self.promises.len() >= quorum && self.proposal.is_none() {
                    let value =
                        self.promises.values().flatten().max().map_or(wanted, |promise| promise.1);
                    self.proposal = Some((value, BTreeSet::new()));
                    self.broadcast(&Msg::Accept(ballot, value), cx);
                }
            }
            (Msg::Accepted(ballot), Some((own, _))) if ballot == own => {
                let Some((value, votes)) = &mut self.proposal else { return };
                if votes.insert(from) && votes.len() >= quorum {
                    std::mem::take(&mut self.waiting).keys().for_each(|id| cx.reply(*id, *value));
                    cx.cancel_timer(());
                }
            }
            _ => {}
        }
    }

    fn on_timer(&mut self, (): (), cx: &mut Cx<Self>) {
        self.prepare(cx);
    }
}

struct Agreement {
    shape: Shape,
}

impl Scenario for Agreement {
    type Node = Paxos;

    fn name(&self) -> String {
        "paxos".into()
    }

    fn shape(&self) -> Shape {
        self.shape.clone()
    }

    fn op(&self) -> impl Strategy<Value = u8> {
        0..200_u8
    }

    fn cluster(&self, shape: &Shape) -> impl Strategy<Value = Vec<u16>> {
        Just(vec![shape.nodes; shape.nodes.into()])
    }

    fn check(&self, run: &Run<'_, Paxos>) -> Verdict {
        let operations = run.history().operations();
        let chosen = operations.iter().filter_map(|operation| match operation.outcome {
            Outcome::Ok(value) => Some(*value),
            _ => None,
        });
        match chosen.collect::<BTreeSet<u8>>().len() {
            0 | 1 => Verdict::Holds,
            _ => Verdict::violated("paxos", "agreement", "two values were chosen"),
        }
    }
}

/// Every scheduled case gives the same run when it is replayed without the scheduler, and stays
/// within the limits of the scenario's shape.
#[test]
fn a_scheduled_case_is_an_ordinary_case_of_its_shape() {
    use FaultKind::{Crash, Cut, Loss, Pause, Retire};
    let brief = Duration::from_millis(5);
    let base = Shape::default;
    let only = |kinds: &[FaultKind]| Shape { faults: Faults::of(kinds), may_lose: 1, ..base() };
    let shapes = [
        base(),
        Shape { nodes: 5, trouble: Duration::from_secs(5), plan: 3, ..base() },
        Shape { ordered: true, ..base() },
        Shape { nodes: 1, clients: 1, calls: 1, ..base() },
        Shape { trouble: brief, deadline: brief, ..base() },
        Shape { trouble: Duration::ZERO, deadline: Duration::ZERO, ..base() },
        only(&[]),
        only(&[Cut, Loss]),
        only(&[Crash, Pause]),
        only(&[Retire]),
    ];
    for shape in shapes {
        let scenario = Agreement { shape };
        let narrow = CaseOptions::default();
        let protocol = Protocol::new(&scenario, None);
        let runner = Runner::new(&protocol);
        let space = Space::new(runner, &narrow);
        let pool = Pool::new(&space, 40, &mut SeededChoices::new(0));
        let shape = &scenario.shape;
        let mut kinds = Faults::NONE;
        let mut interrupted = 0;
        for seed in (0..300).map(Seed) {
            let (case, outcome) = scheduled::run(&runner, &space, &pool, seed).expect("valid");
            let again = runner.judge(&case);
            assert_eq!(
                (outcome.digest, &outcome.verdict),
                (again.digest, &again.verdict),
                "{case:?}"
            );
            assert_eq!((case.check(), outcome.verdict), (Ok(()), Verdict::Holds));
            assert!(case.heal_at <= shape.trouble + Duration::from_micros(2), "{case:?}");
            assert!(case.lost().count() <= shape.may_lose.into());
            let places = || case.faults.iter().map(|fault| &fault.place);
            let timed = places().filter(|place| matches!(place, Place::At(at) if !at.is_zero()));
            let in_broadcast =
                places().filter(|place| matches!(place, Place::Effect { .. })).count();
            assert!(timed.count() + in_broadcast <= shape.plan.into(), "{case:?}");
            interrupted += in_broadcast;
            for fault in &case.faults {
                if let Kind::Delay { by } | Kind::Duplicate { takes: by } = fault.kind {
                    assert!(by <= MAX_DELAY, "{fault:?}");
                }
            }
            kinds = kinds.and(case.drawn());
        }
        assert_eq!(kinds.only(shape.kinds()), kinds, "{shape:?}");
        assert!(shape.faults.is_empty() || !kinds.is_empty(), "no fault for {shape:?}");
        let needs_crashes = !shape.faults.is_empty() && !shape.faults.has(Loss);
        assert_eq!(interrupted > 0, needs_crashes, "{shape:?}");
    }
}

/// The seed alone must be enough to rebuild a failing case, because tools rely on that.
#[test]
fn a_seed_identifies_a_scheduled_case() {
    let scenario = Agreement { shape: Shape::default() };
    let narrow = CaseOptions::default();
    let protocol = Protocol::new(&scenario, None);
    let mut search = Search::new(&protocol, &narrow);
    for seed in (120..140).map(|index| scheduled_seed(1, index)) {
        let Tried { case, run, .. } = search.run(seed, false, &|_| false);
        assert_eq!(case.seed, seed);

        let again = erase(&case_of_seed(&scenario, seed, &narrow));
        assert_eq!(Runner::new(&protocol).judge(&again).digest, run.outcome.digest);
    }
}
