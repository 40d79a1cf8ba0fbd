//! Sweeps the call sites of a Rust test's nodes: each gets a fault in turn.
//!
//! A random fault seldom hits one particular system call, such as the sync of a truncation. Nor do
//! the right operations and a restart follow it, without which the damage stays hidden.
//!
//! So a search sets aside some of its cases, in batches. A batch first runs a few operations
//! without faults, and collects their *sites*: a kind of machine, what it does, and during which
//! kind of operation, such as `db: sync wal, in Delete`. Each case of the batch repeats that run up
//! to one site, injects one fault there, and goes on with operations, a restart and reads.
//!
//! Recovery code runs only after a fault. So a second run restarts one machine after the same
//! operations, and collects what that then does to its disk, such as `db: write wal, at a restart`.
//!
//! Every batch has other operations and settings, so a long search keeps finding new sites. A
//! batch depends only on its seed and the code, so all shards and `--seed` plan the same cases.

mod deviation;

use super::anchors::{Effect, Insight};
use super::timing::setup_time;
use super::{Service, ServiceCase, names, role, sweep, variations, vary};
use crate::evidence::Fact;
use crate::kinds::pick;
use deviation::{Deviation, FAULT_ID, SITE_KINDS};
use explorer::Data;
use explorer::simulator::OpTraits;
use node::{NodeId, Rng, mix};
use proptest::test_runner::{Config, RngAlgorithm, TestRng, TestRunner};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use world::parts::Syscall;
use world::{Call, Fault, Origin, Seed};

/// The top bits of the sweep's seeds. The next ones select a batch, and the last a case in it.
const TAG: u64 = 0x517e << 48;
const TAG_MASK: u64 = 0xffff << 48;
/// The number of cases in a batch.
const BATCH: u64 = 32;
/// One in this many cases of a search is from the sweep.
const PERIOD: u64 = 5;
/// The same for a test with replicas, which are built to survive a single fault.
const PERIOD_OF_REPLICAS: u64 = 10;
/// The number of batches that are kept. Threads run cases nearly in order.
const KEPT_BATCHES: usize = 4;

/// The time between two calls. Most take less, so a site belongs to the latest call.
const SPACING: Duration = Duration::from_millis(100);
/// The time after a restart, beyond the test's `startup_time`, that counts as the recovery.
const RECOVERY_TIME: Duration = Duration::from_millis(500);
/// A batch draws this many operations for each call of a case, so that its cases can choose.
const OPS_PER_CALL: usize = 4;

/// Runs a case, and returns what its machines have done, or `None` unless it passes.
type Tracer = dyn Fn(&ServiceCase) -> Option<Insight> + Send + Sync;

/// The sweep of one test.
pub(crate) struct SiteSweep {
    trace: Box<Tracer>,
    batches: Mutex<VecDeque<Arc<Batch>>>,
}

/// A run without faults, and the cases that deviate from it.
struct Batch {
    calm: ServiceCase,
    /// The case with a restart, if it has not passed. It then counts as the batch's first case.
    failed_recovery: Option<ServiceCase>,
    /// The operations that follow those of `calm`, in the order in which they were drawn.
    spare_ops: Vec<SpareOp>,
    sites: Vec<Site>,
    /// The index of each case's site, and its fault. A batch with more cases starts over.
    plan: Vec<(usize, Deviation)>,
}

struct SpareOp {
    op: Data,
    looks_like_read: bool,
}

/// The system calls that count as one place in the code.
struct Site {
    name: String,
    /// Those of the run in which the site was found. The list is never empty.
    visits: Vec<Visit>,
}

/// One system call at a site.
struct Visit {
    effect: Effect,
    since: Since,
    /// The position among its machine's effects with the same label since then, from 1.
    nth: u32,
}

/// The step of a case after which a system call comes.
#[derive(Clone)]
enum Since {
    /// The latest call, which began at this time in nanoseconds.
    Call { id: u32, began: u64 },
    /// The fault that restarts its machine.
    Restart(Fault),
}

impl Since {
    fn origin(&self) -> Origin {
        match self {
            Self::Call { id, .. } => Origin::Call(*id),
            Self::Restart(fault) => Origin::Fault(fault.id),
        }
    }
}

impl SiteSweep {
    pub(crate) fn new(
        trace: impl Fn(&ServiceCase) -> Option<Insight> + Send + Sync + 'static,
    ) -> Self {
        Self { trace: Box::new(trace), batches: Mutex::default() }
    }

    /// Returns the batch whose run without faults has this seed.
    fn batch(&self, service: &Service, seed: Seed) -> Arc<Batch> {
        let mut batches = self.batches.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(known) = batches.iter().find(|batch| batch.calm.seed == seed) {
            return known.clone();
        }

        let batch = Arc::new(Batch::new(service, seed, &self.trace));
        batches.push_front(batch.clone());
        batches.truncate(KEPT_BATCHES);
        batch
    }
}

impl Service {
    /// Returns the seed of a campaign's case, if that is from the sweep.
    ///
    /// # Errors
    /// Otherwise returns the case's index among the others.
    pub(super) fn site_seed(&self, campaign: u64, index: u64) -> Result<Seed, u64> {
        if self.sites.is_none() || self.faults.only(SITE_KINDS).is_empty() {
            return Err(index);
        }

        let period = if self.favors_scheduler() { PERIOD_OF_REPLICAS } else { PERIOD };
        let earlier = index / period;
        if index % period < period - 1 {
            return Err(index - earlier);
        }
        let batch = mix(campaign, earlier / BATCH) & !TAG_MASK & !(BATCH - 1);
        Ok(Seed(TAG | batch | (earlier % BATCH)))
    }

    /// Returns the case of a seed, if it is from the sweep.
    pub(super) fn site_case(&self, seed: Seed) -> Option<ServiceCase> {
        let batch = self.sites.as_ref()?.batch(self, run_seed(seed)?);
        let position = (seed.0 % BATCH) as usize;

        if position == 0 && batch.failed_recovery.is_some() {
            return batch.failed_recovery.clone();
        }
        // The run without faults may have failed, so it counts as a case. The rest become random.
        if batch.plan.is_empty() {
            return (position == 0).then(|| batch.calm.clone());
        }
        let (site, deviation) = batch.plan[position % batch.plan.len()];
        Some(deviation::case(self, &batch, &batch.sites[site], deviation, seed))
    }

    /// Returns a fact for each site of a batch, given the seed of its first case. For any other
    /// seed, it returns none.
    pub(crate) fn sites_found(&self, seed: Seed) -> Vec<Fact> {
        let Some(sweep) = self.sites.as_ref().filter(|_| run_seed(seed) == Some(seed)) else {
            return Vec::new();
        };
        sweep.batch(self, seed).sites.iter().map(|site| Fact::Site(site.name.clone())).collect()
    }
}

/// Returns the seed with which a case runs, if it is from the sweep. That is the seed of its
/// batch's run without faults, because other random numbers could lead to other sites.
pub(super) fn run_seed(Seed(seed): Seed) -> Option<Seed> {
    (seed & TAG_MASK == TAG).then_some(Seed(seed & !(BATCH - 1)))
}

/// Returns the fact that a case has hit its site, given how many of its faults have struck.
pub(crate) fn site_hit(case: &ServiceCase, struck: usize) -> Option<Fact> {
    run_seed(case.seed)?;
    let restarts = case.faults.iter().filter(|fault| fault.id != FAULT_ID).count();
    let site = sweep::step_name(case).filter(|_| struck > restarts)?;
    Some(Fact::SiteHit(site.to_owned()))
}

impl Batch {
    fn new(service: &Service, seed: Seed, trace: &Tracer) -> Self {
        let rng = &mut Rng::new(seed.0);
        let most = usize::from(service.most_calls());
        let seed_bytes = seed.0.to_le_bytes().repeat(4);
        let ops_rng = TestRng::from_seed(RngAlgorithm::ChaCha, &seed_bytes);
        let runner = &mut TestRunner::new_with_rng(Config::default(), ops_rng);
        let mut ops = service.workload.draw(runner, OPS_PER_CALL * most);

        // The other half of the calls follows the fault.
        let spare_ops = classify(service, ops.split_off(most.div_ceil(2).min(ops.len())));
        let calm = calm_case(service, seed, ops, rng);

        let mut sites = trace(&calm).map_or_default(|run| find_sites(&calm, run));
        let mut failed_recovery = None;
        if let Some(recovery) = Recovery::after(&calm, &sites, &spare_ops, service) {
            match trace(&recovery.case) {
                Some(run) => sites.extend(recovery.find_sites(run)),
                None => failed_recovery = Some(recovery.case),
            }
        }
        sites.retain(|site| !Deviation::all_at(site, service, &calm).is_empty());

        // A batch may end before its plan does, so every site gets one fault before any gets two.
        let mut plan = Vec::new();
        let mut later = Vec::new();
        for (index, site) in sites.iter().enumerate() {
            let mut deviations = Deviation::all_at(site, service, &calm);
            if deviations[0] != Deviation::DiskError {
                shuffle(&mut deviations, rng);
            }
            plan.push((index, deviations.remove(0)));
            later.extend(deviations.into_iter().map(|deviation| (index, deviation)));
        }
        shuffle(&mut plan, rng);
        shuffle(&mut later, rng);
        plan.extend(later);

        Self { calm, failed_recovery, spare_ops, sites, plan }
    }
}

fn shuffle<T>(items: &mut [T], rng: &mut Rng) {
    for index in 1..items.len() {
        items.swap(index, rng.below(index as u64 + 1) as usize);
    }
}

/// Guesses which operations are reads: those with the fewest values, such as `Get(7)` or `Pop`.
fn classify(service: &Service, ops: Vec<Data>) -> Vec<SpareOp> {
    let count_values = |op| OpTraits::of(&(service.workload.show)(op).unwrap_or_default()).values;
    let counts = Vec::from_iter(ops.iter().map(count_values));
    let fewest = counts.iter().copied().min();

    let spare = |(op, count)| SpareOp { op, looks_like_read: Some(count) == fewest };
    ops.into_iter().zip(counts).map(spare).collect()
}

/// Returns a case that makes these operations one after another, without faults.
fn calm_case(service: &Service, seed: Seed, ops: Vec<Data>, rng: &mut Rng) -> ServiceCase {
    let mut case = service.calm_case(Vec::new(), setup_time(service));
    case.seed = seed;
    case.settings.watch_s = None;
    case.settings.start = case.settings.start.filter(|_| service.shares_starts());
    case.clients.give_up = service.test.times.call_timeout.unwrap_or(case.clients.give_up);
    variations::draw_flavor(&mut case, service);
    vary::draw(&mut case, service);

    let mut at = case.heal_at;
    for op in ops {
        at += SPACING;
        add_call(&mut case, at, op, None, rng);
    }
    set_heal(&mut case, at + SPACING, service);
    case
}

/// Adds a call by the next client, to the given machine or else a random one.
fn add_call(case: &mut ServiceCase, at: Duration, op: Data, to: Option<NodeId>, rng: &mut Rng) {
    let id = case.calls.len() as u32;
    let client = (id % u32::from(case.clients.count)) as u16;
    let nodes = Vec::from_iter((0..case.nodes.len() as u16).map(NodeId));
    let to = to.unwrap_or_else(|| pick(rng, &nodes));
    case.calls.push(Call { id, at, client, to, op });
}

fn set_heal(case: &mut ServiceCase, at: Duration, service: &Service) {
    case.heal_at = at;
    case.end_at = at + setup_time(service) + service.finish_timeout();
}

/// Groups the effects that a run's nodes have had between its first call and its heal.
fn find_sites(case: &ServiceCase, run: Insight) -> Vec<Site> {
    let groups = names(&case.nodes);
    let calls = run.invoked.iter().filter(|(id, _)| (**id as usize) < case.calls.len());
    let mut calls = Vec::from_iter(calls);
    calls.sort_by_key(|(_, call)| call.at);

    let mut counts = BTreeMap::<_, u32>::new();
    let mut sites = BTreeMap::<String, Vec<Visit>>::new();
    for effect in run.effects {
        let latest = calls[..calls.partition_point(|(_, call)| call.at < effect.at)].last();
        let (Some((id, call)), Some(group)) = (latest, groups.get(effect.node.index())) else {
            continue;
        };
        if effect.call.is_none() || Duration::from_nanos(effect.at) >= case.heal_at {
            continue;
        }

        let nth = counts.entry((**id, effect.node, effect.label.clone())).or_default();
        *nth += 1;
        let name = format!("{}: {}{}", group.0, action(case, &effect), during(&call.text));
        let since = Since::Call { id: **id, began: call.at };
        sites.entry(name).or_default().push(Visit { effect, since, nth: *nth });
    }
    sites.into_iter().map(|(name, visits)| Site { name, visits }).collect()
}

/// A case that restarts one machine after the calls of a run without faults.
struct Recovery {
    case: ServiceCase,
    node: NodeId,
    restart: Fault,
    restarted_at: Duration,
}

impl Recovery {
    /// Returns `None` unless a machine that may be restarted changes its disk at one of the sites.
    fn after(
        calm: &ServiceCase,
        sites: &[Site],
        spare_ops: &[SpareOp],
        service: &Service,
    ) -> Option<Self> {
        let effects = sites.iter().flat_map(|site| &site.visits).map(|visit| &visit.effect);
        let writers = effects.filter(|effect| changes_disk(effect)).map(|effect| effect.node);
        let writers = Vec::from_iter(BTreeSet::from_iter(writers));
        let node = *writers.get((calm.seed.0 / BATCH) as usize % writers.len().max(1))?;

        let restart = deviation::first_restart(service, calm, node)?;
        let restarted_at = calm.heal_at;
        let startup_time = service.test.times.startup_time.unwrap_or_default();
        let mut case = calm.clone();
        case.faults.push(restart.clone());
        set_heal(&mut case, restarted_at + startup_time + RECOVERY_TIME, service);

        // A test may end as soon as its last call has, so another must follow the recovery.
        let has_room = case.calls.len() < usize::from(service.most_calls());
        let op = spare_ops.first().filter(|_| has_room)?.op.clone();
        let at = case.heal_at + SPACING;
        add_call(&mut case, at, op, Some(node), &mut Rng::new(calm.seed.0));
        Some(Self { case, node, restart, restarted_at })
    }

    /// Groups the changes that the machine has made to its disk between its restart and the heal.
    fn find_sites(&self, run: Insight) -> Vec<Site> {
        let group = &self.case.nodes[self.node.index()].name.0;
        let period = self.restarted_at..self.case.heal_at;

        let mut sites = BTreeMap::<String, Vec<Visit>>::new();
        for effect in run.effects {
            let is_in_period = period.contains(&Duration::from_nanos(effect.at));
            if effect.node == self.node && is_in_period && changes_disk(&effect) {
                let name = format!("{group}: {}, at a restart", effect.label);
                let visits = sites.entry(name).or_default();
                let nth = visits.len() as u32 + 1;
                visits.push(Visit { effect, since: Since::Restart(self.restart.clone()), nth });
            }
        }
        sites.into_iter().map(|(name, visits)| Site { name, visits }).collect()
    }
}

fn changes_disk(effect: &Effect) -> bool {
    effect.call.is_some_and(|call| call != Syscall::Send)
}

/// Describes an effect. All members of a group, and all clients, count as one receiver.
fn action(case: &ServiceCase, effect: &Effect) -> String {
    let Some(sent) = effect.sent else { return effect.label.clone() };
    let receiver = case.nodes.get(sent.to.index()).map_or("a client", |node| &node.name.0);
    format!("send to {receiver}")
}

/// Returns the end of a site's name, which has the first variant of an enum in an operation's text.
fn during(op: &str) -> String {
    let code = op.split('"').step_by(2);
    let mut words = code.flat_map(|part| part.split(|c: char| !c.is_alphanumeric() && c != '_'));
    let variant = words.find(|word| word.starts_with(char::is_uppercase));
    variant.map_or_default(|variant| format!(", in {variant}"))
}

/// Returns the host name of a node.
fn host(case: &ServiceCase, node: NodeId) -> String {
    role(&names(&case.nodes), node)
}

#[test]
fn a_site_is_named_after_the_variant_of_its_operation() {
    assert_eq!(during(r#"Put("Key", 1)"#), ", in Put");
    assert_eq!(during(r#"("Key", Write(3))"#), ", in Write");
    assert_eq!(during(r#"(7, "Text")"#), "");
}
