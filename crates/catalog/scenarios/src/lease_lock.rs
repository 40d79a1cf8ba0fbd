//! The lease lock: one holder at a time, increasing fences, and no lost update.
//!
//! Checks:
//!
//! - **Logs, at every step** (`Audit`): every write adds one to the current value, every request is
//!   applied at most once, and every response matches a durable write. Together these make the
//!   counter linearizable. A fence is granted once, and fences and registered tokens never
//!   decrease.
//! - **Holds, at the end** (`holds`): the holds of each object form the history of a fenced mutex.
//!   A hold lasts as long as its holder's clock allows, mapped to global time. Later writes by a
//!   paused holder are left to the fence.
//! - **Fairness, at every step** (`Line`): while a request waits, no other holder gets the lock
//!   twice.
//! - **Progress**: if leases are long enough, all requests finish, all locks end up free, and
//!   requests made well after faults heal are served in time.

mod holds;
mod line;

use self::holds::{Hold, history_of, holds};
use self::line::Line;
use crate::built_in::{BuiltIn, common_methods, usual_shape};
use crate::violated;
use checkers::models::FencedMutex;
use checkers::{Judged, Keyed, Verdict, linearizable};
use explorer::{CaseFor, Pending, Run, Sample, Scenario, Shape};
use history::{Actor, History, Outcome, What};
use node::{Node, NodeId, Observe, RequestId};
use proptest::prelude::*;
use protocols::LeaseLock;
use protocols::lease_lock::{Config, Durable, Lease, Object, Op, Ret, Role, Stored, View};
use protocols::naive::{FirstFreeNode, Lock, Redis, SmallestId, Unfenced};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use world::{ClusterView, Kind};

pub(crate) const SERVER: NodeId = NodeId(0);
const STORE: NodeId = NodeId(1);

/// The maximum drift ρ of monotonic clocks, in parts per million. Holders assume this bound and
/// injected faults stay within it, because a lease lock guarantees nothing under larger drift.
const DRIFT_PPM: u32 = 50_000;

/// The workload: increments through holders that lock, read, work, write and release.
#[derive(Clone, Copy)]
pub struct LeaseLocks;

/// The lease lock with fencing.
pub fn lease_lock() -> BuiltIn<LeaseLock, LeaseLocks> {
    let about = "lease lock with fencing: one holder at a time, no update lost";
    let marks = &[
        "a lease ran out at the lock server",
        "a retried Acquire got the same grant",
        "restarted lock server extended a lease",
        "a grant came too late to be used",
        "a holder stopped at its bound",
        "a smaller token was refused",
        "a retried request had been applied",
    ];
    BuiltIn::new("lease_lock", about, Shape { marks, ..shape() }, LeaseLocks)
}

/// Broken: the store ignores fencing tokens.
pub fn unfenced() -> BuiltIn<Lock<Unfenced>, LeaseLocks> {
    let about = "a lease without fencing: a paused holder overwrites later updates";
    BuiltIn::naive("naive::lease_lock_unfenced", about, shape(), LeaseLocks)
}

/// Broken: any client can delete the lock's Redis key.
pub fn redis() -> BuiltIn<Lock<Redis>, LeaseLocks> {
    let about = "SET NX, then DEL without checking the owner: two holders";
    BuiltIn::naive("naive::lock_redis", about, shape(), LeaseLocks)
}

/// Broken: the lock goes to the smallest random id.
pub fn smallest_id() -> BuiltIn<Lock<SmallestId>, LeaseLocks> {
    let about = "the smallest random id gets the lock, even while it is held";
    BuiltIn::naive("naive::lock_smallest_id", about, shape(), LeaseLocks)
}

/// Broken: the lock table ignores the key.
pub fn first_free_node() -> BuiltIn<Lock<FirstFreeNode>, LeaseLocks> {
    let about = "the first free node grants the lock, regardless of the key";
    BuiltIn::naive("naive::lock_first_free_node", about, shape(), LeaseLocks)
}

/// Returns the scenario's settings, which allow one holder to fail permanently, and keep clock
/// drift within the assumed bound.
fn shape() -> Shape {
    Shape { rate_ppm: DRIFT_PPM, give_up: Duration::from_secs(2), ..usual_shape() }
}

impl<N> Scenario for BuiltIn<N, LeaseLocks>
where
    N: Node<Config = Config, Op = Op, Ret = Ret> + Observe<Durable = Durable, View = View>,
{
    type Node = N;

    common_methods!(legend: LEASE_LOCK);

    fn op(&self) -> impl Strategy<Value = Op> {
        prop_oneof![9 => Just(Object(0)), 1 => Just(Object(1))].prop_map(Op::Increment)
    }

    fn cluster(&self, _: &Shape) -> impl Strategy<Value = Vec<Config>> {
        let holders = prop_oneof![2 => Just(2u16), 2 => Just(3), 1 => Just(4)];
        let compact = prop_oneof![3..=20u32, Just(64)];
        (holders, 50..=500u64, 5..=100u64, 1..=20u64, 1..=3u32, compact).prop_map(
            |(holders, ttl, resend, work, batch, compact)| {
                let config = Config {
                    role: Role::Holder,
                    server: SERVER,
                    store: STORE,
                    ttl: Duration::from_millis(ttl),
                    drift_ppm: DRIFT_PPM,
                    resend: Duration::from_millis(resend),
                    work: Duration::from_millis(work),
                    batch,
                    compact,
                };
                (0..2 + holders).map(|node| role_of(NodeId(node), &config)).collect()
            },
        )
    }

    fn fit(&self, op: &mut Op, _: &[Config]) {
        if let Op::Acquire(object)
        | Op::Read { object, .. }
        | Op::Write { object, .. }
        | Op::Release { object, .. } = op
        {
            *op = Op::Increment(*object);
        }
    }

    fn entries(&self, nodes: &[Config], _: u16) -> Vec<NodeId> {
        holders(nodes).collect()
    }

    /// Only holders may fail permanently: the lock server and the store are not replicated.
    fn losable(&self, nodes: &[Config]) -> Vec<NodeId> {
        holders(nodes).collect()
    }

    fn without_node(&self, nodes: &[Config], node: NodeId) -> Option<Vec<Config>> {
        (node > STORE && nodes.len() > 3).then(|| crate::without(nodes, node))
    }

    fn role(&self, _: &[Config], node: NodeId) -> String {
        match node {
            SERVER => "lock".to_owned(),
            STORE => "store".to_owned(),
            NodeId(number) => format!("holder {}", number - STORE.0),
        }
    }

    fn valid(&self, case: &CaseFor<Self>) -> bool {
        let Some(first) = case.nodes.first() else { return false };
        let nodes = (0..case.nodes.len() as u16).map(NodeId);
        let asks_holder = |to: NodeId| to > STORE;
        case.nodes.len() > 2
            && nodes.zip(&case.nodes).all(|(node, config)| *config == role_of(node, first))
            && (first.server, first.store) == (SERVER, STORE)
            && first.resend > Duration::ZERO
            && first.drift_ppm < 1_000_000
            && first.ttl < Duration::from_secs(1_000_000)
            && case.calls.iter().all(|c| asks_holder(c.to) && matches!(c.op, Op::Increment(_)))
            && case.faults.iter().all(|fault| match fault.kind {
                Kind::Rate { ppm, .. } => ppm.unsigned_abs() <= u64::from(first.drift_ppm),
                Kind::Retire { node } | Kind::BitRot { node, permanent: true } => node > STORE,
                _ => true,
            })
    }

    fn invariant(&self) -> impl FnMut(&dyn ClusterView<N>) -> Verdict {
        let mut audit = Audit::default();
        let mut line = Line::default();
        move |scene: &dyn ClusterView<N>| {
            let judged = match scene.changed() {
                Some(SERVER) => {
                    let view = scene.state(SERVER).map(Observe::view);
                    let judged = audit.server(&N::durable(scene.durable(SERVER)));
                    judged.and_then(|()| line.server(view))
                }
                Some(STORE) => audit.store(&N::durable(scene.durable(STORE))),
                _ => Ok(()),
            };
            Verdict::from(judged.and_then(|()| audit.clients(scene.history(), scene.nodes())))
        }
    }

    fn progress(&self, run: &Run<N>) -> Verdict {
        // Time spent waiting counts against the requested lease, so holders can livelock unless all
        // their turns together fit into one lease. If they do not fit, progress is not required.
        let in_line = holders(&run.case.nodes).count() as u32;
        if need(run.case) * in_line > validity(run.case) {
            return Verdict::Holds;
        }
        for node in run.ids().filter(|node| !run.is_retired(*node)) {
            let (class, message) = match run.state(node).map(Observe::view) {
                Some(View::Holder { pending, .. }) if pending > 0 => (
                    "request never ends",
                    format!("{pending} requests are still pending at {node}"),
                ),
                Some(View::LockServer { leases, line }) if leases.len() + line.len() > 0 => {
                    let message = format!(
                        "at the end, {line:?} are still waiting and {leases:?} are still held"
                    );
                    ("lock never free", message)
                }
                None => ("node down", format!("{node} is down")),
                _ => continue,
            };
            return Verdict::violated("progress", class, message);
        }
        in_time(run)
    }

    fn check(&self, run: &Run<N>) -> Verdict {
        linearizable(&Keyed::new(FencedMutex), &history_of(&holds(run)))
    }

    /// Returns the leases that the server still has, but their owners no longer hold.
    fn pending(&self, scene: &dyn ClusterView<N>) -> Vec<Pending> {
        let hold = |owner| match scene.state(owner)?.view() {
            View::Holder { hold, .. } => hold,
            _ => None,
        };
        let leases = match scene.state(SERVER).map(Observe::view) {
            Some(View::LockServer { leases, .. }) => leases,
            _ => Vec::new(),
        };
        let has = |lease: &Lease| hold(lease.owner).is_some_and(|hold| hold.fence == lease.fence);
        let orphans = leases.iter().filter(|lease| !has(lease));
        orphans.map(|lease| Pending::new("orphan_lock", lease.fence)).collect()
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
    let role = match node {
        SERVER => Role::LockServer,
        STORE => Role::Store,
        _ => Role::Holder,
    };
    Config { role, ..config.clone() }
}

fn holders(nodes: &[Config]) -> impl Iterator<Item = NodeId> {
    (0..nodes.len() as u16).map(NodeId).filter(|node| *node > STORE)
}

/// Returns how long a holder may use a lease that is granted immediately.
fn validity<Op>(case: &world::Case<Op, Config>) -> Duration {
    let Some(Config { ttl, drift_ppm, .. }) = case.nodes.first() else { return Duration::ZERO };
    *ttl * (1_000_000 - drift_ppm) / (1_000_000 + drift_ppm)
}

/// Returns the worst-case time from `Acquire` to `Release` without faults: three round trips, the
/// work, and six disk syncs. The request needs three syncs, and each may have to wait for one
/// other.
fn need<Op>(case: &world::Case<Op, Config>) -> Duration {
    let Some(Config { work, drift_ppm, .. }) = case.nodes.first() else { return Duration::ZERO };
    let calm = case.network.slowest * 6 + case.sync * 6 + *work;
    calm * (1_000_000 + drift_ppm) / (1_000_000 - drift_ppm)
}

/// Checks that a request to a live holder, made well after faults heal, is served before the client
/// gives up. Applies only if all of the case's requests fit into that timeout.
fn in_time<N: Node<Config = Config, Op = Op, Ret = Ret>>(run: &Run<N>) -> Verdict {
    let case = run.case;
    let Some(config) = case.nodes.first() else { return Verdict::Holds };
    let requests = case.calls.len() as u32;
    let at_most = config.ttl * 2 + (need(case) + config.resend) * 2 * requests;
    if at_most > case.clients.give_up {
        return Verdict::Holds;
    }
    let calm_from = case.heal_at + case.network.tail + config.ttl * 2;
    let history = run.history();
    for operation in history.operations() {
        let Actor::Client(client) = operation.actor else { continue };
        let begun = Duration::from_nanos(history.events[operation.invoked].at);
        let call = case.calls.iter().find(|call| call.id == operation.call);
        let alive = call.is_some_and(|call| !run.is_retired(call.to));
        let is_ok = matches!(operation.outcome, Outcome::Ok(_));
        if begun > calm_from && begun + at_most < case.end_at && alive && !is_ok {
            let message = format!(
                "call {} of client {client} began {:?} after heal and was not served in {:?}",
                operation.call,
                begun - case.heal_at,
                case.clients.give_up
            );
            return Verdict::violated("progress", "free lock not granted", message);
        }
    }
    Verdict::Holds
}

/// The state of the check that runs at every step: the log records and client responses checked so
/// far.
#[derive(Default)]
struct Audit {
    fence: u64,
    leases: Vec<Lease>,
    cells: BTreeMap<Object, Cell>,
    /// The value that each request wrote.
    applied: BTreeMap<(RequestId, Object), u64>,
    asked: BTreeMap<RequestId, Object>,
    failed: BTreeSet<RequestId>,
    /// The number of history events already checked.
    read: usize,
}

#[derive(Clone, Copy, Default)]
struct Cell {
    value: u64,
    count: u64,
    maxtoken: u64,
}

impl Audit {
    /// Checks that fences are granted once each, in increasing order.
    fn server(&mut self, durable: &Durable) -> Judged {
        if durable.fence < self.fence {
            let message =
                format!("the latest fence regressed from {} to {}", self.fence, durable.fence);
            return violated("lock", "fence goes back", message);
        }
        for lease in durable.leases.iter().filter(|lease| !self.leases.contains(lease)) {
            if lease.fence <= self.fence {
                let message = format!(
                    "{lease:?} was granted, although fence {} had already been issued",
                    self.fence
                );
                return violated("lock", "fence granted again", message);
            }
        }
        self.fence = durable.fence;
        self.leases.clone_from(&durable.leases);
        Ok(())
    }

    fn store(&mut self, durable: &Durable) -> Judged {
        durable.objects.iter().try_for_each(|(object, stored)| self.object(*object, stored))
    }

    fn object(&mut self, object: Object, stored: &Stored) -> Judged {
        let mut cell = self.cells.get(&object).copied().unwrap_or_default();
        if stored.maxtoken < cell.maxtoken || stored.count < cell.count {
            let (token, count) = (cell.maxtoken, cell.count);
            let message = format!("{object:?}: token {token}, {count} writes; now {stored:?}");
            return violated("lock", "store goes back", message);
        }
        let before = stored.count.saturating_sub(stored.writes.len() as u64);
        let seen = cell.count.saturating_sub(before);
        for write in stored.writes.iter().skip(usize::try_from(seen).unwrap_or(usize::MAX)) {
            let told =
                || format!("{object:?} under token {}: {:?} wrote ", write.token, write.request);
            if write.to != write.from + 1 {
                let message = format!("{}{} over {}", told(), write.to, write.from);
                return violated("lock", "lost update", message);
            }
            if self.asked.get(&write.request) != Some(&object) {
                return violated("lock", "nobody asked", told() + "unasked");
            }
            if self.failed.contains(&write.request) {
                return violated("lock", "failed request applied", told() + "and failed");
            }
            if self.applied.insert((write.request, object), write.to).is_some() {
                return violated("lock", "applied twice", told() + "again");
            }
            cell.count += 1;
            cell.value = write.to;
        }
        if (cell.count, cell.value) != (stored.count, stored.value) || cell.count != cell.value {
            let message = format!(
                "{object:?}: the write count is {} and the value is {}",
                stored.count, stored.value
            );
            return violated("lock", "value is not the number of writes", message);
        }
        cell.maxtoken = stored.maxtoken;
        self.cells.insert(object, cell);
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
                What::Fail(_) if self.applied.keys().any(|(applied, _)| *applied == request) => {
                    let message = format!("{request:?} returned Fail, but was applied");
                    return violated("lock", "failed request applied", message);
                }
                What::Fail(_) => {
                    self.failed.insert(request);
                }
                What::Info | What::Invoke(_) => {}
            }
        }
        self.read = history.events.len();
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use history::Event;
    use protocols::lease_lock::Applied;

    const X: Object = Object(0);

    /// Checks holds of one object, given as (owner, fence, begin, end).
    fn judged(holds: &[(u16, u64, u64, u64)]) -> Verdict {
        let hold = |&(owner, fence, begin, end): &(u16, u64, u64, u64)| Hold {
            object: X,
            owner: NodeId(owner),
            fence,
            asked: begin,
            begin,
            end,
            lost: false,
        };
        let holds: Vec<Hold> = holds.iter().map(hold).collect();
        linearizable(&Keyed::new(FencedMutex), &history_of(&holds))
    }

    #[test]
    fn holds_that_follow_each_other_are_a_mutex() {
        assert!(judged(&[]).holds());
        assert!(judged(&[(2, 1, 0, 9), (3, 2, 12, 20), (2, 5, 30, 31)]).holds());
        assert!(judged(&[(3, 2, 9, 20), (2, 1, 0, 9)]).holds(), "one ends as the next begins");
        assert!(judged(&[(2, 1, 4, 4), (3, 2, 9, 20)]).holds(), "a lease that had run out");
        assert!(judged(&[(2, 1, 4, 4), (3, 2, 4, 20)]).holds(), "and the next begins right then");
    }

    #[test]
    fn two_holds_at_once_or_a_fence_that_goes_back_are_not() {
        assert!(judged(&[(2, 1, 0, 10), (3, 2, 9, 20)]).is_violated());
        assert!(judged(&[(2, 1, 0, 10), (2, 2, 9, 20)]).is_violated(), "its own, twice");
        assert!(judged(&[(2, 2, 0, 9), (3, 1, 12, 20)]).is_violated());
        assert!(judged(&[(2, 1, 0, 9), (3, 1, 12, 20)]).is_violated(), "one fence, two grants");
        assert!(judged(&[(2, 1, 0, 10), (3, 2, 4, 4)]).is_violated(), "a moment is a hold");
    }

    fn request(call: u32) -> RequestId {
        RequestId { client: NodeId(9), call }
    }

    /// Builds a store's durable state from writes given as (token, call, from, to).
    fn stored(writes: &[(u64, u32, u64, u64)]) -> Durable {
        let applied = |&(token, call, from, to): &(u64, u32, u64, u64)| Applied {
            token,
            nth: 1,
            request: request(call),
            from,
            to,
        };
        let writes: Vec<Applied> = writes.iter().map(applied).collect();
        let stored = Stored {
            value: writes.last().map_or(0, |write| write.to),
            maxtoken: writes.iter().map(|write| write.token).max().unwrap_or(0),
            count: writes.len() as u64,
            writes,
        };
        Durable { objects: BTreeMap::from([(X, stored)]), ..Durable::default() }
    }

    /// Returns the violation that the last log causes, if any. Requests 1 to 3 count as invoked.
    fn audited(logs: &[Durable]) -> Option<String> {
        let mut audit = Audit::default();
        audit.asked.extend((1..=3).map(|call| (request(call), X)));
        let (last, before) = logs.split_last().expect("a log");
        for log in before {
            assert!(audit.store(log).is_ok());
        }
        audit.store(last).err().map(|anomaly| anomaly.class.to_string())
    }

    #[test]
    fn the_audit_follows_the_store() {
        let one = stored(&[(1, 1, 0, 1)]);
        let two = stored(&[(1, 1, 0, 1), (2, 2, 1, 2)]);
        assert_eq!(audited(&[one.clone(), two.clone(), two.clone()]), None);
        for (class, log) in [
            ("lost update", stored(&[(1, 1, 0, 1), (2, 2, 1, 2), (1, 3, 2, 2)])),
            ("applied twice", stored(&[(1, 1, 0, 1), (2, 2, 1, 2), (2, 1, 2, 3)])),
            ("nobody asked", stored(&[(1, 1, 0, 1), (2, 2, 1, 2), (2, 4, 2, 3)])),
            ("store goes back", one),
        ] {
            assert_eq!(audited(&[two.clone(), log]).as_deref(), Some(class));
        }
    }

    #[test]
    fn a_fence_is_granted_once() {
        let lease = |owner, fence| Lease { object: X, owner: NodeId(owner), fence };
        let server = |fence, leases: &[Lease]| Durable {
            fence,
            leases: leases.to_vec(),
            ..Durable::default()
        };
        let mut audit = Audit::default();
        assert!(audit.server(&server(1, &[lease(2, 1)])).is_ok());
        assert!(audit.server(&server(1, &[])).is_ok());
        assert!(audit.server(&server(2, &[lease(3, 2)])).is_ok());
        assert!(audit.server(&server(2, &[lease(2, 2)])).is_err());
        assert!(audit.server(&server(1, &[])).is_err());
    }

    #[test]
    fn an_answer_is_what_was_written_or_a_violation() {
        let line =
            |what| Event { at: 0, op: 0, actor: Actor::Client(5), process: 0, call: 1, what };
        let asked = line(What::Invoke(Op::Increment(X)));
        for (ret, holds) in [(1, true), (2, false)] {
            let answer = line(What::Ok(Ret::Incremented(ret)));
            let mut history = History { events: vec![asked.clone()] };
            let mut audit = Audit::default();
            assert!(audit.clients(&history, 4).is_ok());
            assert!(audit.store(&stored(&[(1, 1, 0, 1)])).is_ok());
            history.events.push(answer);
            assert_eq!(audit.clients(&history, 4).is_ok(), holds);
        }
        let history = History { events: vec![asked, line(What::Ok(Ret::Incremented(1)))] };
        assert!(Audit::default().clients(&history, 4).is_err(), "nothing is durable");
    }
}
