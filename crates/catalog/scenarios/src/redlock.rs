//! Redlock, inside and outside the fault model in which it is safe.
//!
//! **The restricted profile**: wall clocks may be offset and drift within the assumed bound, but do
//! not jump, and a restarted server stays silent for one TTL. Holds must form the history of a
//! mutex, and all requests must finish if keys live long enough. The store must apply each request
//! once and durably, but updates may be lost.
//!
//! Three scenarios run the same code outside that profile and are expected to fail: with clock
//! jumps, with immediate restarts, and with a check for lost updates.

use crate::built_in::{BuiltIn, common_methods};
use crate::violated;
use checkers::models::{Mutex, MutexOp, MutexRet};
use checkers::{Judged, Keyed, Verdict, linearizable};
use explorer::{CaseFor, Pending, Run, Sample, Scenario, Shape};
use history::{Actor, Event, History, Outcome, What};
use node::{Node, NodeId, Observe, RequestId};
use proptest::prelude::*;
use protocols::Redlock;
use protocols::redlock::{Applied, Config, Durable, Key, Object, Op, Ret, Role, Token, View};
use std::collections::BTreeMap;
use std::time::Duration;
use world::{ClusterView, FaultKind, Faults, Kind};

/// The drift bound ρ of monotonic clocks, in parts per million.
const RATE_PPM: u32 = 50_000;

/// The drift bound δ of wall clocks, in parts per million.
const WALL_PPM: u64 = 100_000;

/// The holders' allowance for both drifts: at least 1 − (1 − ρ)/(1 + δ), or 136,364 ppm.
const DRIFT_PPM: u32 = 140_000;

/// The fault model and checks that Redlock runs under.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Profile {
    /// The assumptions under which Redlock is safe.
    Restricted,
    /// Wall clocks jump.
    Jumps,
    /// A restarted server answers at once.
    Amnesia,
    /// Also requires that no update is lost.
    Effects,
}

impl Profile {
    fn faults(self) -> Faults {
        let all = Faults::ALL.without(Faults::of(&[FaultKind::WallJump]));
        let messages = [FaultKind::Loss, FaultKind::Delay, FaultKind::Reorder];
        match self {
            Self::Restricted | Self::Amnesia => all,
            // No crashes or pauses: clock jumps alone are enough to break Redlock.
            Self::Jumps => Faults::of(&messages).and(Faults::of(&[FaultKind::WallJump])),
            // No crashes or wall-clock faults: pauses and delays alone can lose an update.
            Self::Effects => {
                Faults::of(&messages).and(Faults::of(&[FaultKind::Pause, FaultKind::SlowLink]))
            }
        }
    }
}

/// The workload: increments through holders that lock a majority of servers.
#[derive(Clone, Copy)]
pub struct Redlocks {
    profile: Profile,
}

/// Redlock under the assumptions that make it safe.
pub fn redlock() -> BuiltIn<Redlock, Redlocks> {
    let about = "Redlock with delayed restarts and no clock jumps: one holder at a time";
    let marks = &[
        "a key had run out",
        "a Release met another's key",
        "a restarted lock server stayed silent",
        "no majority",
        "a majority came too late",
        "an extension moved the bound",
        "an extension failed",
        "a holder stopped at its bound",
    ];
    let profile = Profile::Restricted;
    BuiltIn::new("redlock", about, Shape { marks, ..shape(profile) }, Redlocks { profile })
}

/// Broken: Redlock with wall-clock jumps.
pub fn clock_jump() -> BuiltIn<Redlock, Redlocks> {
    let about = "Redlock with a wall-clock jump: keys expire early, two holders";
    let profile = Profile::Jumps;
    BuiltIn::naive("naive::redlock_clock_jump", about, shape(profile), Redlocks { profile })
}

/// Broken: Redlock with servers that forget their keys and answer right after a restart.
pub fn amnesiac() -> BuiltIn<Redlock, Redlocks> {
    let about = "Redlock with volatile keys and immediate restarts: two holders";
    let profile = Profile::Amnesia;
    BuiltIn::naive("naive::redlock_amnesiac", about, shape(profile), Redlocks { profile })
}

/// Broken: Redlock checked for lost updates, which it cannot prevent without fencing.
pub fn unfenced() -> BuiltIn<Redlock, Redlocks> {
    let about = "Redlock has no fencing token: a late write loses an update";
    let profile = Profile::Effects;
    BuiltIn::naive("naive::redlock_unfenced", about, shape(profile), Redlocks { profile })
}

/// Returns the scenario's settings, which allow the profile's faults, and one permanent failure.
fn shape(profile: Profile) -> Shape {
    Shape {
        faults: profile.faults(),
        may_lose: 1,
        rate_ppm: RATE_PPM,
        give_up: Duration::from_secs(2),
        ..Shape::default()
    }
}

impl<N> Scenario for BuiltIn<N, Redlocks>
where
    N: Node<Config = Config, Op = Op, Ret = Ret> + Observe<Durable = Durable, View = View>,
{
    type Node = N;

    common_methods!(legend: REDLOCK);

    fn op(&self) -> impl Strategy<Value = Op> {
        prop_oneof![9 => Just(Object(0)), 1 => Just(Object(1))].prop_map(Op::Increment)
    }

    fn cluster(&self, _: &Shape) -> impl Strategy<Value = Vec<Config>> {
        let servers = prop_oneof![3 => Just(3u16), 1 => Just(5)];
        let work = prop_oneof![2 => 1..=20u64, 1 => 20..=400u64];
        let amnesia = self.setup.profile == Profile::Amnesia;
        // Keep the TTL short enough for a delayed write to outlast it.
        let longest = if self.setup.profile == Profile::Effects { 150 } else { 500u64 };
        (servers, 2..=4u16, 50..=longest, 5..=150u64, 20..=400u64, work).prop_map(
            move |(servers, holders, ttl, patience, back_off, work)| {
                let ttl = Duration::from_millis(ttl);
                let config = Config {
                    role: Role::Holder,
                    servers,
                    ttl,
                    drift_ppm: DRIFT_PPM,
                    silence: if amnesia { Duration::ZERO } else { ttl },
                    patience: Duration::from_millis(patience),
                    back_off: Duration::from_millis(back_off),
                    work: Duration::from_millis(work),
                };
                (0..=servers + holders).map(|node| role_of(NodeId(node), &config)).collect()
            },
        )
    }

    fn fit(&self, op: &mut Op, _: &[Config]) {
        if let Op::Acquire(object) | Op::Extend { object, .. } | Op::Release { object, .. } = op {
            *op = Op::Increment(*object);
        }
    }

    fn entries(&self, nodes: &[Config], _: u16) -> Vec<NodeId> {
        holders(nodes).collect()
    }

    /// Any node but the store may fail permanently.
    fn losable(&self, nodes: &[Config]) -> Vec<NodeId> {
        let all = (0..nodes.len() as u16).map(NodeId);
        all.filter(|node| Some(*node) != store(nodes)).collect()
    }

    fn without_node(&self, nodes: &[Config], node: NodeId) -> Option<Vec<Config>> {
        (Some(node) > store(nodes) && holders(nodes).count() > 1)
            .then(|| crate::without(nodes, node))
    }

    fn role(&self, nodes: &[Config], node: NodeId) -> String {
        let NodeId(servers) = store(nodes).unwrap_or(NodeId(0));
        match node.0 {
            number if number < servers => format!("lock {}", number + 1),
            number if number == servers => "store".to_owned(),
            number => format!("holder {}", number - servers),
        }
    }

    fn valid(&self, case: &CaseFor<Self>) -> bool {
        let Some(first) = case.nodes.first() else { return false };
        let nodes = (0..case.nodes.len() as u16).map(NodeId);
        let store = NodeId(first.servers);
        let silence =
            if self.setup.profile == Profile::Amnesia { Duration::ZERO } else { first.ttl };
        matches!(first.servers, 3 | 5)
            && case.nodes.len() > store.index() + 1
            && nodes.zip(&case.nodes).all(|(node, config)| *config == role_of(node, first))
            && first.drift_ppm == DRIFT_PPM
            && first.silence == silence
            && first.ttl < Duration::from_secs(1_000)
            && first.back_off < Duration::from_secs(1_000)
            && first.patience > Duration::ZERO
            && case.calls.iter().all(|c| c.to > store && matches!(c.op, Op::Increment(_)))
            && case.faults.iter().all(|fault| match fault.kind {
                Kind::Rate { ppm, .. } => ppm.unsigned_abs() <= u64::from(RATE_PPM),
                Kind::WallDrift { ppm, .. } => ppm.unsigned_abs() <= WALL_PPM,
                Kind::WallJump { .. } => self.setup.profile == Profile::Jumps,
                Kind::Retire { node } | Kind::BitRot { node, permanent: true } => node != store,
                _ => true,
            })
    }

    fn invariant(&self) -> impl FnMut(&dyn ClusterView<N>) -> Verdict {
        let mut audit =
            Audit { effects: self.setup.profile == Profile::Effects, ..Audit::default() };
        move |scene: &dyn ClusterView<N>| {
            let store = scene.config(NodeId(0)).map(|config| NodeId(config.servers));
            let judged = match scene.changed() {
                Some(node) if Some(node) == store => audit.store(&N::durable(scene.durable(node))),
                _ => Ok(()),
            };
            Verdict::from(judged.and_then(|()| audit.clients(scene.history(), scene.nodes())))
        }
    }

    fn progress(&self, run: &Run<N>) -> Verdict {
        if self.setup.profile != Profile::Restricted || !has_time(run.case) {
            return Verdict::Holds;
        }
        for node in run.ids().filter(|node| !run.is_retired(*node)) {
            let (class, message) = match run.state(node).map(Observe::view) {
                Some(View::Holder(pending)) if pending > 0 => (
                    "request never ends",
                    format!("{pending} requests are still pending at {node}"),
                ),
                Some(View::LockServer(keys)) => {
                    let end = u64::try_from(run.case.end_at.as_nanos()).unwrap_or(u64::MAX);
                    let wall = run.clock(node).map_or(0, |clock| clock.wall(end));
                    let lives = |key: &&Key| key.expires > Duration::from_nanos(wall);
                    let Some(key) = keys.iter().find(lives) else { continue };
                    ("lock never free", format!("{node} still holds {key:?} at the end"))
                }
                None => ("node down", format!("{node} is down")),
                _ => continue,
            };
            return Verdict::violated("progress", class, message);
        }
        Verdict::Holds
    }

    fn check(&self, run: &Run<N>) -> Verdict {
        linearizable(&Keyed::new(Mutex), &history_of(&holds(run)))
    }

    /// Returns the unexpired keys whose holder no longer has a request, and so will not release
    /// them.
    fn pending(&self, scene: &dyn ClusterView<N>) -> Vec<Pending> {
        let wants = |holder| match scene.state(holder).map(Observe::view) {
            Some(View::Holder(pending)) => pending > 0,
            _ => false,
        };
        let at = |server| {
            let Some(View::LockServer(keys)) = scene.state(server).map(Observe::view) else {
                return Vec::new();
            };
            let now = scene.clock(server).map_or(0, |clock| clock.wall(scene.now()));
            let lives = |key: &&Key| key.expires > Duration::from_nanos(now);
            let orphans = keys.iter().filter(lives).filter(|key| !wants(key.token.holder));
            orphans.map(|key| Pending::new("orphan_lock", (server, key.token))).collect()
        };
        scene.ids().flat_map(at).collect()
    }

    fn measure(&self, run: &Run<N>) -> Vec<Sample> {
        let sample = |metric, from, to| Sample::time(metric, Duration::from_nanos(to - from));
        let of = |hold: &Hold| {
            let lost = hold.lost.then(|| sample("lease_loss", hold.begin, hold.end));
            let acquired = sample("lock_acquire", hold.asked, hold.begin);
            [acquired, sample("lock_hold", hold.begin, hold.end)].into_iter().chain(lost)
        };
        holds(run).iter().flat_map(of).collect()
    }
}

fn role_of(node: NodeId, config: &Config) -> Config {
    let role = match node.0 {
        number if number < config.servers => Role::LockServer,
        number if number == config.servers => Role::Store,
        _ => Role::Holder,
    };
    Config { role, ..config.clone() }
}

fn store(nodes: &[Config]) -> Option<NodeId> {
    nodes.first().map(|config| NodeId(config.servers))
}

fn holders(nodes: &[Config]) -> impl Iterator<Item = NodeId> {
    let after = store(nodes).map_or(u16::MAX, |store| store.0.saturating_add(1));
    (after..nodes.len() as u16).map(NodeId)
}

/// Returns whether the timeouts allow progress without faults, at the worst clock drift. A round
/// trip must fit within the response timeout, a whole increment must fit within a key's validity,
/// and the backoff must be long enough for one holder to run alone.
fn has_time<Op>(case: &world::Case<Op, Config>) -> bool {
    let Some(config) = case.nodes.first() else { return false };
    let on_any_clock = |calm: Duration| calm * (1_000_000 + RATE_PPM) / (1_000_000 - RATE_PPM);
    let slowest = case.network.slowest;
    let validity = config.ttl * (1_000_000 - DRIFT_PPM) / 1_000_000;
    config.patience > on_any_clock(slowest * 2)
        && validity > on_any_clock(slowest * 6 + case.sync * 4 + config.work)
        && config.back_off > on_any_clock(slowest * 8)
}

/// A period for which one holder had the lock, in global time: `[begin, end)`.
struct Hold {
    object: Object,
    token: Token,
    /// When the lock was requested.
    asked: u64,
    begin: u64,
    end: u64,
    /// Whether the lock expired before it was released.
    lost: bool,
}

/// Reconstructs the holds from the holders' steps.
fn holds<N>(run: &Run<N>) -> Vec<Hold>
where
    N: Node<Config = Config, Op = Op, Ret = Ret>,
{
    let mut holds: Vec<Hold> = Vec::new();
    let history = run.history();
    for operation in history.operations() {
        let Actor::Role(owner) = operation.actor else { continue };
        let told = history.events.get(operation.completed).map_or(u64::MAX, |event| event.at);
        let global = |local: &Duration| {
            let local = u64::try_from(local.as_nanos()).unwrap_or(u64::MAX);
            run.clock(NodeId(owner)).map_or(local, |clock| clock.global_of(local, told))
        };
        match (operation.op, operation.outcome) {
            (
                Op::Acquire(object) | Op::Extend { object, .. },
                Outcome::Ok(Ret::Held { token, from, until }),
            ) => {
                let (from, until) = (global(from), global(until));
                let last = holds.iter_mut().rev().find(|hold| hold.token == *token);
                match last {
                    // The lock was extended before it expired.
                    Some(hold) if from < hold.end => hold.end = hold.end.max(until),
                    _ => {
                        let asked = history.events[operation.invoked].at;
                        let begin = from.max(asked);
                        let end = until.max(begin);
                        let (object, token) = (*object, *token);
                        holds.push(Hold { object, token, asked, begin, end, lost: true });
                    }
                }
            }
            (Op::Release { token, .. }, _) => {
                let sent = history.events[operation.invoked].at;
                let theirs = |hold: &&mut Hold| hold.token == *token && hold.begin <= sent;
                if let Some(hold) = holds.iter_mut().rev().find(theirs) {
                    hold.lost &= sent > hold.end;
                    hold.end = hold.end.min(sent);
                }
            }
            _ => {}
        }
    }
    holds
}

/// Returns a mutex history in which each hold is an instantaneous `Acquire` and `Release` by a
/// distinct owner.
fn history_of(holds: &[Hold]) -> History<(Object, MutexOp), MutexRet> {
    let mut points = Vec::with_capacity(2 * holds.len());
    for (owner, hold) in (0u64..).zip(holds) {
        // Order events at the same instant so that each hold, even a zero-length one, ends before
        // the next begins.
        let empty = hold.begin == hold.end;
        let (begins, ends) = if empty { (1u8, 1) } else { (2, 0) };
        points.push((hold.begin, begins, owner, hold, MutexOp::Acquire(owner)));
        points.push((hold.end, ends, owner, hold, MutexOp::Release(owner)));
    }
    // The sort is stable, so a hold's acquire stays before its release.
    points.sort_by_key(|(at, rank, owner, ..)| (*at, *rank, *owner));
    let mut events = Vec::with_capacity(2 * points.len());
    for (op, (at, _, _, hold, asked)) in (0u32..).zip(points) {
        let actor = Actor::Role(hold.token.holder.0);
        let line = |what| Event { at, op, actor, process: op, call: op, what };
        events.push(line(What::Invoke((hold.object, asked))));
        events.push(line(What::Ok(MutexRet::Done)));
    }
    History { events }
}

/// The state of the check that runs at every step: the writes and client responses checked so far.
#[derive(Default)]
struct Audit {
    /// Whether a lost update is a violation.
    effects: bool,
    /// The number of writes already checked, per object.
    seen: BTreeMap<Object, usize>,
    /// The value that each request wrote.
    applied: BTreeMap<(RequestId, Object), u64>,
    asked: BTreeMap<RequestId, Object>,
    /// The number of history events already checked.
    read: usize,
}

impl Audit {
    fn store(&mut self, durable: &Durable) -> Judged {
        for (object, writes) in &durable.objects {
            let seen = self.seen.insert(*object, writes.len()).unwrap_or(0);
            for write in writes.iter().skip(seen) {
                self.write(*object, write)?;
            }
        }
        Ok(())
    }

    fn write(&mut self, object: Object, write: &Applied) -> Judged {
        let told = || {
            format!("{object:?} under {:?}: {:?} wrote {}", write.token, write.request, write.to)
        };
        if self.asked.get(&write.request) != Some(&object) {
            return violated("lock", "nobody asked", told() + " unasked");
        }
        if self.applied.insert((write.request, object), write.to).is_some() {
            return violated("lock", "applied twice", told() + " again");
        }
        if self.effects && write.to != write.from + 1 {
            let message = format!("{} over {}", told(), write.from);
            return violated("lock", "lost update", message);
        }
        Ok(())
    }

    /// Checks that every response matches a durable write.
    fn clients(&mut self, history: &History<Op, Ret>, nodes: usize) -> Judged {
        for event in &history.events[self.read..] {
            let Actor::Client(client) = event.actor else { continue };
            let request = RequestId { client: NodeId(nodes as u16 + client), call: event.call };
            match &event.what {
                What::Invoke(Op::Increment(object)) => {
                    self.asked.insert(request, *object);
                }
                What::Ok(ret) => {
                    let object = self.asked.get(&request).copied().unwrap_or(Object(0));
                    let wrote = self.applied.get(&(request, object));
                    if wrote.map(|value| Ret::Incremented(*value)).as_ref() != Some(ret) {
                        let message = format!(
                            "{request:?} returned {ret:?}, but the durable write is {wrote:?}"
                        );
                        return violated("lock", "answer without a write", message);
                    }
                }
                What::Fail(_) | What::Info | What::Invoke(_) => {}
            }
        }
        self.read = history.events.len();
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const X: Object = Object(0);

    fn token(holder: u16, seq: u32) -> Token {
        Token { holder: NodeId(holder), incarnation: 1, seq }
    }

    /// Checks holds of one object, given as (holder, begin, end).
    fn judged(holds: &[(u16, u64, u64)]) -> Verdict {
        let hold = |(seq, &(holder, begin, end)): (u32, &(u16, u64, u64))| Hold {
            object: X,
            token: token(holder, seq),
            asked: begin,
            begin,
            end,
            lost: false,
        };
        let holds: Vec<Hold> = (1..).zip(holds).map(hold).collect();
        linearizable(&Keyed::new(Mutex), &history_of(&holds))
    }

    #[test]
    fn holds_that_follow_each_other_are_a_mutex() {
        assert!(judged(&[]).holds());
        assert!(judged(&[(4, 0, 9), (5, 9, 20), (4, 30, 31)]).holds());
        assert!(judged(&[(5, 9, 20), (4, 0, 9)]).holds());
        assert!(judged(&[(4, 4, 4), (5, 4, 20)]).holds(), "one that had ended");
    }

    #[test]
    fn two_holds_at_once_are_not() {
        assert!(judged(&[(4, 0, 10), (5, 9, 20)]).is_violated());
        assert!(judged(&[(4, 0, 10), (4, 9, 20)]).is_violated(), "its own, twice");
        assert!(judged(&[(4, 0, 10), (5, 4, 4)]).is_violated(), "a moment is a hold");
    }

    /// Returns the violation caused by these writes, given as (call, from, to).
    fn audited(effects: bool, writes: &[(u32, u64, u64)]) -> Option<String> {
        let request = |call| RequestId { client: NodeId(9), call };
        let applied = |&(call, from, to): &(u32, u64, u64)| Applied {
            token: token(4, 1),
            request: request(call),
            from,
            to,
        };
        let objects = BTreeMap::from([(X, writes.iter().map(applied).collect())]);
        let mut audit = Audit { effects, ..Audit::default() };
        audit.asked.extend((1..=2).map(|call| (request(call), X)));
        let verdict = audit.store(&Durable { objects });
        verdict.err().map(|anomaly| anomaly.class.to_string())
    }

    #[test]
    fn the_audit_follows_the_store() {
        assert_eq!(audited(true, &[(1, 0, 1), (2, 1, 2)]), None);
        assert_eq!(audited(true, &[(1, 0, 1), (2, 1, 1)]).as_deref(), Some("lost update"));
        assert_eq!(audited(false, &[(1, 0, 1), (2, 1, 1)]), None, "nothing is promised of effects");
        assert_eq!(audited(false, &[(1, 0, 1), (1, 1, 2)]).as_deref(), Some("applied twice"));
        assert_eq!(audited(false, &[(3, 0, 1)]).as_deref(), Some("nobody asked"));
    }

    #[test]
    fn an_answer_is_what_was_written_or_a_violation() {
        let line =
            |what| Event { at: 0, op: 0, actor: Actor::Client(5), process: 0, call: 1, what };
        let asked = line(What::Invoke(Op::Increment(X)));
        let told = |value| line(What::Ok(Ret::Incremented(value)));
        let request = RequestId { client: NodeId(9), call: 1 };
        for (value, holds) in [(1, true), (2, false)] {
            let history = History { events: vec![asked.clone(), told(value)] };
            let applied = BTreeMap::from([((request, X), 1)]);
            let mut audit = Audit { applied, ..Audit::default() };
            assert_eq!(audit.clients(&history, 4).is_ok(), holds);
            assert!(Audit::default().clients(&history, 4).is_err(), "nothing is durable");
        }
    }
}
