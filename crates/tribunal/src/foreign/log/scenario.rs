//! The workload and checks for replicated logs.

use super::stalls::Stalls;
use super::{Change, Entry, Op, ReplicatedLog, Ret, Server, Setup};
use crate::foreign::progress::{leader_gets_on, patience, settled_at};
use crate::foreign::{Stray, no_wall_clocks};
use checkers::models::{Register, RegisterOp, RegisterRet};
use checkers::{Verdict, linearizable};
use explorer::{AnyScenario, CaseFor, Run, Scenario, Shape};
use history::What;
use node::{Incarnation, NodeId};
use proptest::prelude::{Just, Strategy, prop_oneof};
use std::cell::RefCell;
use std::marker::PhantomData;
use std::rc::Rc;
use std::time::Duration;
use world::{Case, ClusterView};

/// The scenario for a [`ReplicatedLog`]. It checks that a register on top of the log is
/// linearizable, and reports these failures:
///
/// - `agreement`: two servers decide different entries at one index.
/// - `decided entry changed`, `decided entries lost`: a running server changes or drops a decision.
/// - `leader does not get on`: a leader with a majority does not decide a pending command during a
///   long [calm stretch](crate::foreign::progress::calm_stretches). This needs
///   [`leader`](ReplicatedLog::leader), and a case without membership changes.
/// - `follower stalls`: during a calm stretch, a server joins the leader that all others follow,
///   learns none of its decisions, and then abandons it. The same conditions apply.
/// - `no such node`: a message is sent to a server that does not exist.
/// - `request never ends`: a running server still has a pending request long after the heal. This
///   is checked only if `progress` is set.
pub struct LogScenario<L> {
    /// The scenario's name.
    pub name: String,
    /// The size and faults of its cases.
    pub shape: Shape,
    /// Whether every request must complete after the heal. This makes runs longer.
    pub progress: bool,
    /// The adapter under test.
    pub log: PhantomData<fn() -> L>,
}

impl<L: ReplicatedLog> LogScenario<L> {
    /// Creates the scenario, with every kind of fault except those of wall clocks.
    pub fn new(name: impl Into<String>) -> Self {
        let shape = Shape {
            clients: 3,
            calls: 12,
            faults: no_wall_clocks(),
            may_lose: 1,
            deadline: Duration::from_secs(2),
            noise: L::NOISE,
            ..Shape::default()
        };
        Self { name: name.into(), shape, progress: false, log: PhantomData }
    }
}

/// Creates a log's three scenarios. `NAME` has ordered links, like TCP. `NAME_datagrams` also
/// loses, duplicates and delays single messages. `NAME_progress` has ordered links, and requires
/// every request to complete.
pub fn scenarios<L: ReplicatedLog>(name: &str) -> Vec<Box<dyn AnyScenario>> {
    let datagrams = LogScenario::<L>::new(format!("{name}_datagrams"));
    let mut ordered = LogScenario::<L>::new(name);
    let mut progress = LogScenario::<L>::new(format!("{name}_progress"));
    progress.progress = true;
    (ordered.shape.ordered, progress.shape.ordered) = (true, true);
    vec![Box::new(ordered), Box::new(datagrams), Box::new(progress)]
}

/// Converts a number of ticks to a duration.
fn ticks(case: &Case<Op, Setup>, ticks: u32) -> Duration {
    Duration::from_millis(case.nodes.first().map_or(0, |setup| setup.tick_ms).into()) * ticks
}

/// Enough ticks for several retransmissions.
const RESENDS: u32 = 40;
/// Enough ticks for several failed elections.
const ELECTION: u32 = 40;

fn requests_end<L: ReplicatedLog>(run: &Run<Server<L>>) -> Verdict {
    let settled = settled_at(run.case);
    let patience = patience(run.case, ticks(run.case, ELECTION + RESENDS));
    let asked = |call: u32| {
        let events = &run.history().events;
        let asked = events.iter().find(|e| e.call == call && matches!(e.what, What::Invoke(_)));
        asked.map_or(Duration::ZERO, |event| Duration::from_nanos(event.at))
    };
    for id in run.ids() {
        let Some(server) = run.state(id) else { continue };
        for request in server.open.keys() {
            let since = asked(request.call).max(settled);
            if since + patience < run.case.end_at {
                let message = format!("{request:?} is still pending at {id} at the end");
                return Verdict::violated("progress", "request never ends", message);
            }
        }
    }
    Verdict::Holds
}

impl<L: ReplicatedLog> Scenario for LogScenario<L> {
    type Node = Server<L>;

    fn name(&self) -> String {
        self.name.clone()
    }

    fn about(&self) -> String {
        "a register over a replicated log".into()
    }

    fn shape(&self) -> Shape {
        let deadline = self.shape.deadline.max(Duration::from_secs(10));
        let deadline = if self.progress { deadline } else { self.shape.deadline };
        Shape { deadline, ..self.shape.clone() }
    }

    fn op(&self) -> impl Strategy<Value = Op> {
        // A removed server need not answer.
        let kinds = if L::CHANGES && !self.progress { 6 } else { 3 };
        let server = (0..16u16).prop_map(NodeId);
        (0..kinds, server, 1..100_000u32).prop_map(|(kind, server, value)| match kind {
            0 => Op::Read,
            1 | 2 => Op::Write(value),
            3 | 4 => Op::Change(Change::Remove(server)),
            _ => Op::Change(Change::Add(server)),
        })
    }

    fn fit(&self, op: &mut Op, nodes: &[Setup]) {
        if let Op::Change(Change::Remove(server) | Change::Add(server)) = op {
            server.0 %= nodes.len() as u16;
        }
    }

    fn cluster(&self, _: &Shape) -> impl Strategy<Value = Vec<Setup>> {
        let sizes = prop_oneof![3 => Just(3u16), 1 => Just(4), 1 => Just(5)];
        // If every message can be slower than a tick, elections may never end.
        let ticks = if self.progress { 2 } else { 3 };
        let ticks = (0..ticks).prop_map(|drawn| if drawn < 2 { 40 } else { 10u16 });
        (sizes, ticks)
            .prop_map(|(servers, tick_ms)| vec![Setup { servers, tick_ms }; servers.into()])
    }

    fn valid(&self, case: &CaseFor<Self>) -> bool {
        let (servers, lost) = (case.nodes.len(), case.lost().count());
        let same = |setup: &Setup| {
            *setup == case.nodes[0] && usize::from(setup.servers) == servers && setup.tick_ms > 0
        };
        servers > 1 && case.nodes.iter().all(same) && 2 * (servers - lost.min(servers)) > servers
    }

    fn without_node(&self, nodes: &[Setup], _: NodeId) -> Option<Vec<Setup>> {
        let servers = nodes.len() as u16 - 1;
        (servers > 1).then(|| vec![Setup { servers, ..nodes[0] }; servers.into()])
    }

    fn invariant(&self) -> impl FnMut(&dyn ClusterView<Server<L>>) -> Verdict {
        let mut log: Vec<(Entry, NodeId)> = Vec::new();
        // For each server: its incarnation, and the number of entries already checked.
        let mut seen: Vec<(Incarnation, usize)> = Vec::new();
        let stalls = Rc::new(RefCell::new(Stalls::default()));
        move |scene: &dyn ClusterView<Server<L>>| {
            stalls.borrow_mut().observe(scene);
            seen.resize(scene.nodes(), (0, 0));
            for id in scene.ids() {
                let Some(server) = scene.state(id) else { continue };
                server.stalls.get_or_init(|| stalls.clone());
                if let Some(broken) = &server.broken {
                    return broken.clone();
                }
                let (life, from) = &mut seen[id.index()];
                if *life != server.life {
                    (*life, *from) = (server.life, 0);
                }
                let settled = &server.decided[..server.settled];
                for (at, entry) in settled.iter().enumerate().skip(*from) {
                    match log.get(at) {
                        None => log.push((entry.clone(), id)),
                        Some((same, _)) if same == entry => {}
                        Some((other, who)) => {
                            let message = format!(
                                "entry {at} is {entry:?} for {id}, and was {other:?} for {who}"
                            );
                            return Verdict::violated("log", "agreement", message);
                        }
                    }
                }
                *from = settled.len();
            }
            Verdict::Holds
        }
    }

    fn progress(&self, run: &Run<Server<L>>) -> Verdict {
        let running = || run.ids().filter_map(|id| Some((id, run.state(id)?)));
        // After a membership change, the kit does not know the size of a majority.
        let fixed = !run.case.calls.iter().any(|call| matches!(call.op, Op::Change(_)));
        let servers = running().filter(|_| fixed).map(|(id, server)| server.standing(id));
        let stalls = running().filter(|_| fixed).find_map(|(_, server)| server.stalls.get());
        leader_gets_on(run.case, &servers.collect::<Vec<_>>(), ticks(run.case, RESENDS))
            .and_then(|| if self.progress { requests_end(run) } else { Verdict::Holds })
            .and_then(|| stalls.map_or(Verdict::Holds, |s| s.borrow().verdict(run.case, RESENDS)))
            .and_then(|| Stray::verdict(running().map(|(_, server)| &server.stray)))
    }

    fn shown(&self, server: &Server<L>) -> Option<String> {
        Some(format!("decided: {:?}", server.decided))
    }

    fn check(&self, run: &Run<Server<L>>) -> Verdict {
        let asked = |op: &Op| match op {
            Op::Read => Some(RegisterOp::Read),
            Op::Write(value) => Some(RegisterOp::Write(*value)),
            Op::Change(_) => None,
        };
        let told = |op: &Op, ret: &Ret| match (op, ret) {
            (Op::Read, Ret::Value(value)) => Some(RegisterRet::Value(*value)),
            (Op::Write(_), Ret::Value(_)) => Some(RegisterRet::Done),
            _ => None,
        };
        let mut history = run.history().project(asked, told);
        // A command whose retry is refused may already be in the log from its first proposal.
        for event in history.events.iter_mut().filter(|event| matches!(event.what, What::Fail(_))) {
            event.what = What::Info;
        }
        linearizable(&Register(0u32), &history)
    }
}
