//! Tests a third-party membership protocol, such as gossip or a failure detector.

use super::progress::{patience, settled_at};
use super::{Stray, no_wall_clocks};
use checkers::Verdict;
use explorer::serde::{self, Deserialize, Serialize};
use explorer::{CaseFor, Run, Scenario, Shape};
use node::{Cx, Data, Incarnation, Node, NodeId, RequestId};
use proptest::prelude::{Just, Strategy};
use std::marker::PhantomData;
use std::time::Duration;

/// One member of a protocol that tracks which members are alive.
///
/// # Examples
///
/// Members send a heartbeat on every tick, and suspect a peer after five silent ticks:
///
/// ```
/// use std::collections::BTreeMap;
/// use std::time::Duration;
/// use tribunal::foreign::membership::{Boot, Membership, MembershipScenario, Out};
/// use tribunal::node::NodeId;
///
/// /// The number of ticks since each peer's last heartbeat.
/// struct Heartbeats(BTreeMap<NodeId, u32>);
///
/// impl Membership for Heartbeats {
///     type Msg = ();
///     type Timer = ();
///     const TICK: Duration = Duration::from_millis(100);
///     const PATIENCE: Duration = Duration::from_millis(700);
///
///     fn start(boot: Boot) -> Self {
///         Self(boot.others.iter().map(|peer| (*peer, 0)).collect())
///     }
///     fn tick(&mut self, out: &mut Out<'_, Self>) {
///         for (peer, silent) in &mut self.0 {
///             *silent += 1;
///             out.send(*peer, ());
///         }
///     }
///     fn receive(&mut self, from: NodeId, _: (), _: &mut Out<'_, Self>) {
///         self.0.insert(from, 0);
///     }
///     fn alive(&self) -> Vec<NodeId> {
///         self.0.iter().filter(|(_, silent)| **silent < 5).map(|(peer, _)| *peer).collect()
///     }
/// }
///
/// let scenario = MembershipScenario::<Heartbeats>::new("heartbeats");
/// ```
#[doc(alias("gossip", "SWIM"))]
pub trait Membership: Sized + 'static {
    /// The messages between members.
    type Msg: Data;
    /// The crate's own timers; `()` if ticks are enough.
    type Timer: Data;

    /// The time between two ticks.
    const TICK: Duration;
    /// How long the crate may take, after the faults end, until every member's list is correct.
    #[doc(alias = "timeout")]
    const PATIENCE: Duration;
    /// Whether members publish keys and values, through [`publish`](Self::publish).
    const PUBLISHES: bool = false;
    /// The names of unimportant messages, such as pings.
    const NOISE: &'static [&'static str] = &[];

    /// Starts a member, for the first time or after a crash. No state survives a crash.
    fn start(boot: Boot) -> Self;

    /// Called right after the start, and then once in every [`TICK`](Self::TICK).
    fn tick(&mut self, out: &mut Out<'_, Self>);

    /// Handles a message.
    fn receive(&mut self, from: NodeId, message: Self::Msg, out: &mut Out<'_, Self>);

    /// Handles a timer that was set with [`Out::after`].
    fn timer(&mut self, _timer: Self::Timer, _out: &mut Out<'_, Self>) {}

    /// Sets or deletes one of this member's keys. Returning false redirects the client to another
    /// member.
    fn publish(&mut self, _key: u8, _value: Option<u8>) -> bool {
        false
    }

    /// Returns the members that this one considers alive. It may omit itself.
    fn alive(&self) -> Vec<NodeId>;
}

/// The parameters of a starting member.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Boot {
    /// The member's id.
    pub me: NodeId,
    /// All other members.
    pub others: Vec<NodeId>,
    /// The incarnation, from 1.
    pub life: Incarnation,
    /// A seed for the crate's RNG.
    pub seed: u64,
}

/// Collects a member's messages and timers.
pub struct Out<'a, M: Membership> {
    cx: &'a mut Cx<Member<M>>,
    members: u16,
    stray: &'a mut Stray,
}

impl<M: Membership> Out<'_, M> {
    /// Sends a message. Sending to a member that does not exist is a violation.
    pub fn send(&mut self, to: NodeId, message: M::Msg) {
        self.stray.send(self.cx, self.members, to, message);
    }

    /// Sets a timer, replacing an equal one that is running.
    pub fn after(&mut self, time: Duration, timer: M::Timer) {
        self.cx.set_background_timer(time, Timer::Own(timer));
    }
}

/// A client's operation. The response is the number of other members that are alive.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
#[serde(crate = "serde")]
pub enum Op {
    /// Only counts the members.
    Members,
    /// Publishes this key with this value.
    Set(u8, u8),
    /// Deletes this key.
    Delete(u8),
}

/// The timers of a [`Member`].
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
#[serde(crate = "serde", bound = "Own: Data")]
pub enum Timer<Own> {
    /// A timer that the crate has set.
    Own(Own),
    /// The next tick.
    Tick,
}

/// The node that runs a [`Membership`].
pub struct Member<M> {
    members: u16,
    list: Option<M>,
    stray: Stray,
}

impl<M: Membership> Member<M> {
    fn with<T>(&mut self, cx: &mut Cx<Self>, work: impl FnOnce(&mut M, &mut Out<'_, M>) -> T) -> T {
        let list = self.list.as_mut().expect("an engine starts a node before anything else");
        work(list, &mut Out { cx, members: self.members, stray: &mut self.stray })
    }

    fn alive(&self) -> Vec<NodeId> {
        let mut alive = self.list.as_ref().map_or_default(M::alive);
        alive.sort_unstable();
        alive.dedup();
        alive
    }
}

impl<M: Membership> Node for Member<M> {
    type Config = u16;
    type Op = Op;
    type Ret = u16;
    type Msg = M::Msg;
    type Record = ();
    type Timer = Timer<M::Timer>;

    fn new(_: NodeId, members: &u16) -> Self {
        Self { members: *members, list: None, stray: Stray::default() }
    }

    fn on_start(&mut self, _: &[()], cx: &mut Cx<Self>) {
        let (me, life, seed) = (cx.me(), cx.incarnation(), cx.rng().bits());
        let others = (0..self.members).map(NodeId).filter(|other| *other != me).collect();
        self.list = Some(M::start(Boot { me, others, life, seed }));
        self.on_timer(Timer::Tick, cx);
    }

    fn on_request(&mut self, request: RequestId, op: Op, cx: &mut Cx<Self>) {
        let taken = self.with(cx, |list, _| match op {
            Op::Members => true,
            Op::Set(key, value) => list.publish(key, Some(value)),
            Op::Delete(key) => list.publish(key, None),
        });
        if !taken {
            return cx.retry(request, None);
        }
        let others = self.alive().into_iter().filter(|other| *other != cx.me()).count();
        cx.reply(request, others as u16);
    }

    fn on_message(&mut self, from: NodeId, message: M::Msg, cx: &mut Cx<Self>) {
        self.with(cx, |list, out| list.receive(from, message, out));
    }

    fn on_timer(&mut self, timer: Self::Timer, cx: &mut Cx<Self>) {
        match timer {
            Timer::Own(timer) => self.with(cx, |list, out| list.timer(timer, out)),
            Timer::Tick => {
                self.with(cx, M::tick);
                cx.set_background_timer(M::TICK, Timer::Tick);
            }
        }
    }
}

/// The scenario for a [`Membership`]. Some time after the faults have ended, it reports:
///
/// - `members stay apart`: a running member considers another running one down.
/// - `lost member stays`: a running member considers a permanently lost one alive.
pub struct MembershipScenario<M> {
    /// The scenario's name.
    pub name: String,
    /// The size and faults of its cases.
    pub shape: Shape,
    /// The adapter under test.
    pub membership: PhantomData<fn() -> M>,
}

impl<M: Membership> MembershipScenario<M> {
    /// Creates the scenario: three members, of which one may be lost, and every kind of fault
    /// except those of wall clocks.
    pub fn new(name: impl Into<String>) -> Self {
        let shape = Shape {
            calls: if M::PUBLISHES { 12 } else { 4 },
            plan: 4,
            faults: no_wall_clocks(),
            may_lose: 1,
            deadline: M::PATIENCE,
            noise: M::NOISE,
            ..Shape::default()
        };
        Self { name: name.into(), shape, membership: PhantomData }
    }
}

impl<M: Membership> Scenario for MembershipScenario<M> {
    type Node = Member<M>;

    fn name(&self) -> String {
        self.name.clone()
    }

    fn about(&self) -> String {
        "cluster members that monitor each other".into()
    }

    fn shape(&self) -> Shape {
        // A shorter run would never check a list. Late messages and slow links each add a second.
        let least = M::PATIENCE + Duration::from_millis(2500);
        Shape { deadline: self.shape.deadline.max(least), ..self.shape.clone() }
    }

    fn op(&self) -> impl Strategy<Value = Op> {
        (0..2u8, 0..16u8).prop_map(|(key, value)| match value {
            _ if !M::PUBLISHES => Op::Members,
            ..8 => Op::Set(key, value),
            _ => Op::Delete(key),
        })
    }

    fn cluster(&self, shape: &Shape) -> impl Strategy<Value = Vec<u16>> {
        Just(vec![shape.nodes; shape.nodes.into()])
    }

    fn valid(&self, case: &CaseFor<Self>) -> bool {
        case.nodes.iter().all(|members| usize::from(*members) == case.nodes.len())
    }

    fn without_node(&self, nodes: &[u16], _: NodeId) -> Option<Vec<u16>> {
        let left = nodes.len() as u16 - 1;
        (left > 1).then(|| vec![left; left.into()])
    }

    fn shown(&self, member: &Member<M>) -> Option<String> {
        Some(format!("alive: {:?}", member.alive()))
    }

    fn check(&self, run: &Run<Member<M>>) -> Verdict {
        let running = || run.ids().filter_map(|id| Some((id, run.state(id)?)));
        let had_time = settled_at(run.case) + patience(run.case, M::PATIENCE) < run.case.end_at;
        for (id, member) in running().filter(|_| had_time) {
            let alive = member.alive();
            for other in run.ids().filter(|other| *other != id) {
                let (class, belief) = match (run.state(other), alive.contains(&other)) {
                    (Some(_), false) => ("members stay apart", "down"),
                    (None, true) => ("lost member stays", "alive"),
                    _ => continue,
                };
                let message = format!("{id} still considers {other} {belief} at the end");
                return Verdict::violated("membership", class, message);
            }
        }
        Stray::verdict(running().map(|(_, member)| &member.stray))
    }
}
