//! Generates cases from a sequence of choices, which come from a seed or from a fuzzer's bytes.
//! Every sequence gives a valid case.
//!
//! Only operations and configurations come from proptest strategies; times and faults are chosen
//! here. Half of all partitions also divide the clients, because an isolated leader can serve a
//! stale read only if a client can still reach it.
//!
//! The order of the choices decides which case a seed gives. If runs are costly, each case also
//! gets one *certain* fault, during a call, so that no run is wasted on a case without faults.

mod choices;
mod faults;
pub(crate) mod seeds;

pub use crate::case::options::CaseOptions;
pub use crate::run::shape::time_to_end;
pub use crate::strategies::case_of_seed;
pub(crate) use choices::{Choices, SeededChoices};
pub(crate) use faults::DISKS;

use crate::case::erased::{AnyCase, AnyConfig, AnyOp, typed};
use crate::case::protocol::Protocol;
use crate::case::runner::Runner;
use crate::case::simulator::Simulator;
use crate::case::space::CaseSpace;
use crate::run::scenario::{CaseFor, Scenario};
use crate::run::shape::{Shape, after_heal};
use choices::ByteChoices;
use faults::PlanBuilder;
use node::NodeId;
use proptest::test_runner::Reason;
use std::time::Duration;
use world::case::{CASE_VERSION, Clients, Profile, Settings};
use world::{Call, Case, Fault, FaultKind, Faults, Network, Seed};

/// The maximum number of attempts to place a case's certain fault on a machine that allows it.
const RETARGET_TRIES: u32 = 8;

/// The maximum delay that a fault adds to a message. A protocol that expires state must keep that
/// state for longer than this.
pub(crate) const MAX_DELAY: Duration = Duration::from_secs(1);

/// Decodes a case from bytes. Every input gives a valid case.
pub fn case_of_bytes<S: Scenario>(scenario: &S, bytes: &[u8], narrow: &CaseOptions) -> CaseFor<S> {
    typed(&from_bytes(&Protocol::new(scenario, narrow.engine.as_ref()), bytes, narrow))
}

/// Generates the random case of a seed.
pub(crate) fn from_seed(runner: Runner<'_>, seed: Seed, narrow: &CaseOptions) -> AnyCase {
    generate(runner, seed, narrow, &mut SeededChoices::new(seed.0))
}

/// Implements [`case_of_bytes`] for a type-erased scenario.
pub(crate) fn from_bytes(simulator: &dyn Simulator, bytes: &[u8], narrow: &CaseOptions) -> AnyCase {
    let mut choices = ByteChoices::new(bytes);
    let seed = Seed(choices.below(1 << 16));
    generate(Runner::new(simulator), seed, narrow, &mut choices)
}

/// Unwraps a value that a proptest strategy generated.
fn expect_value<T>(generated: Result<T, Reason>) -> T {
    // A strategy that rejects every value is a bug in the scenario.
    generated.unwrap_or_else(|reason| panic!("the scenario's strategy produced no value: {reason}"))
}

/// Generates a case: its cluster, the kinds of its faults, its calls, and then the faults.
fn generate(runner: Runner<'_>, seed: Seed, narrow: &CaseOptions, c: &mut impl Choices) -> AnyCase {
    let scenario = runner.scenario();
    let mut shape = runner.simulator.shape();
    shape.calls = shape.calls.min(narrow.max_calls.unwrap_or(u16::MAX));
    let timed = !runner.properties.sees_effects;

    // The cases of one batch start from the same snapshot, so they need the same cluster.
    let is_batched = runner.has_snapshots();
    let nodes = expect_value(match is_batched {
        true => scenario.cluster(&shape, SeededChoices::new(seeds::batch_of(seed)).runner()),
        false => scenario.cluster(&shape, c.runner()),
    });

    let supported = narrow.faults.unwrap_or(Faults::ALL).only(runner.properties.kinds);
    let allowed = shape.kinds().only(supported);
    let mut kinds = swarm(allowed, c);
    let certain = if runner.has_costly_runs() { certain_kind(allowed, c) } else { None };
    if let Some(kind) = certain {
        kinds.add(kind);
    }
    if may_reboot(&shape, seed, narrow) && allowed.has(FaultKind::Reboot) && c.below(2) == 0 {
        kinds.add(FaultKind::Reboot);
    }

    let heal_at = shape.trouble / 4 + c.moment(shape.trouble * 3 / 4);
    // Calls and faults share a period of length `busy`: a short one makes a burst, and a long one
    // spreads them out. If the engine injects faults only at given times, bursts are longer, to
    // leave time for a process to restart.
    let busy = heal_at / c.pick(if timed { &[1, 1, 2, 4] } else { &[1, 1, 10, 100] });
    let calls = calls(scenario, &shape, &nodes, busy, heal_at, c);
    // A limit on the number of faults rules out random message faults.
    let message_faults = if narrow.max_faults.is_some() { Faults::NONE } else { kinds };
    let mut case = Case {
        version: CASE_VERSION,
        scenario: scenario.name(),
        mutant: narrow.mutant.clone(),
        seed,
        heal_at,
        end_at: heal_at + shape.deadline,
        sync: Duration::from_micros(c.pick(&[0, 0, 200, 1000, 5000])),
        clients: Clients {
            count: shape.clients,
            give_up: shape.give_up,
            deduplicated: shape.deduplicated,
        },
        network: network(&shape, message_faults, c),
        settings: Settings::default(),
        nodes,
        calls,
        faults: Vec::new(),
        anchors: Vec::new(),
    };

    let losable = scenario.losable(&case.nodes);
    let plan = Vec::new();
    let mut faults = PlanBuilder { shape: &shape, kinds, busy, timed, losable, lost: 0, plan };
    match narrow.max_faults {
        None => faults.add_plan(&case, c),
        Some(most) => faults.add_few(&case, most, c),
    }
    case.faults = std::mem::take(&mut faults.plan);

    // A clock fault decides whether a case can start from a snapshot, so a certain one is added
    // before the simulator varies the case. Any other certain fault is added afterwards, and only
    // if the simulator has not added a kind of its own.
    let certain = if narrow.max_faults.is_none() { certain } else { None };
    let is_early = is_batched && certain.is_some_and(|kind| faults::CLOCKS.has(kind));
    if is_early && let Some(kind) = certain {
        add_certain_fault(scenario, &mut case, kind, &mut faults, c);
    }
    runner.simulator.vary(&mut case);
    if !is_early
        && let Some(kind) = certain
        && !case.faults.iter().any(Fault::is_service_only)
    {
        add_certain_fault(scenario, &mut case, kind, &mut faults, c);
    }

    trim_until_valid(scenario, &mut case);
    case
}

/// Adds a fault of this kind during a call. It tries several calls, because one may go to a machine
/// that does not allow the kind.
fn add_certain_fault(
    scenario: &dyn CaseSpace,
    case: &mut AnyCase,
    kind: FaultKind,
    builder: &mut PlanBuilder<'_>,
    c: &mut impl Choices,
) {
    for _ in 0..RETARGET_TRIES {
        let others = case.faults.clone();
        builder.add_during_call(case, kind, c);
        if scenario.admits(case) {
            return;
        }
        case.faults = others;
    }
}

/// Returns whether the case of this seed may have reboots, if its scenario allows them.
fn may_reboot(shape: &Shape, seed: Seed, narrow: &CaseOptions) -> bool {
    let is_named = narrow.faults.is_some_and(|kinds| kinds.has(FaultKind::Reboot));
    // The default search gets its reboots from scheduled cases. On an engine without a scheduler,
    // the seeds of those cases come here instead, so they must allow reboots.
    let is_scheduled = seeds::pool_of(seed).is_some();

    shape.reboots || is_named || is_scheduled
}

/// Generates new network settings and faults, for a run that branches off from this case.
pub(crate) fn alternative_faults(
    scenario: &dyn CaseSpace,
    case: &AnyCase,
    seed: u64,
) -> FaultSchedule {
    let c = &mut SeededChoices::new(seed);
    let shape = scenario.shape();
    let kinds = swarm(shape.kinds(), c);
    let busy = case.heal_at / c.pick(&[1, 1, 10, 100]);
    let links = Network { profile: case.network.profile, ..network(&shape, kinds, c) };

    let lost = case.lost().count() as u16;
    let losable = scenario.losable(&case.nodes);
    let plan = Vec::new();
    let mut builder = PlanBuilder { shape: &shape, kinds, busy, timed: false, losable, lost, plan };
    builder.add_plan(case, c);

    // Keep the new faults that the scenario accepts together with the existing ones.
    let free = case.unused_fault_id();
    let mut whole = AnyCase { network: links, ..case.clone() };
    for fault in builder.plan {
        whole.faults.push(Fault { id: free + fault.id, ..fault });
        if !scenario.valid(&whole) {
            whole.faults.pop();
        }
    }
    FaultSchedule { links: whole.network, faults: whole.faults.split_off(case.faults.len()) }
}

/// Generates `count` operations. The caller must still adapt them to a cluster with
/// `Scenario::fit`.
pub(crate) fn unfitted_ops(
    scenario: &dyn CaseSpace,
    count: usize,
    c: &mut SeededChoices,
) -> Vec<AnyOp> {
    let draw = scenario.op();
    (0..count).map(|_| expect_value(draw(c.runner())).current()).collect()
}

/// The network settings and placed faults of a run.
pub(crate) struct FaultSchedule {
    pub(crate) links: Network,
    pub(crate) faults: Vec<Fault>,
}

/// Removes the last calls, and then individual faults, until the scenario accepts the case. This is
/// needed because `Scenario::valid` can reject a case that is within the scenario's shape.
fn trim_until_valid(scenario: &dyn CaseSpace, case: &mut AnyCase) {
    if scenario.valid(case) {
        return;
    }
    let faults = std::mem::take(&mut case.faults);
    while !scenario.valid(case) && case.calls.pop().is_some() {}
    for fault in faults {
        case.faults.push(fault);
        if !scenario.valid(case) {
            case.faults.pop();
        }
    }
}

/// The number of fault kinds, from the start of `FaultKind::ALL`, that are generated by default.
/// Later kinds are opt-in, so that adding one does not change the case of every seed.
const SWARM_KINDS: usize = FaultKind::Reboot as usize;

/// Picks a random subset of the fault kinds (swarm testing), and occasionally none.
fn swarm(allowed: Faults, c: &mut impl Choices) -> Faults {
    if c.below(32) == 0 {
        return Faults::NONE;
    }
    let bits = c.below(1 << SWARM_KINDS);
    let mut kinds = Faults::NONE;
    for (i, kind) in FaultKind::ALL[..SWARM_KINDS].iter().enumerate() {
        if allowed.has(*kind) && bits >> i & 1 == 1 {
            kinds.add(*kind);
        }
    }
    kinds
}

/// Picks the kind of a case's certain fault, or `None` if no kind is allowed. A client's crash does
/// nothing to the system under test, so it is picked only if it is the only kind.
fn certain_kind(allowed: Faults, c: &mut impl Choices) -> Option<FaultKind> {
    let mut kinds: Vec<_> = allowed.iter().collect();
    if kinds.len() > 1 {
        kinds.retain(|kind| *kind != FaultKind::ClientCrash);
    }
    (!kinds.is_empty()).then(|| c.pick(&kinds))
}

/// Generates a network's latencies, and its rates per thousand for the message faults in `kinds`.
fn network(shape: &Shape, kinds: Faults, c: &mut impl Choices) -> Network {
    let stream = shape.ordered || shape.streams && c.below(4) == 0;
    let profile = if stream { Profile::Stream } else { Profile::Datagram };
    let fastest = Duration::from_micros(c.pick(&[100, 1000, 1000, 5000]));
    let slowest = fastest + Duration::from_micros(c.pick(&[0, 1000, 4000, 20_000]));
    let tail = c.pick(&[Duration::from_millis(50), Duration::from_millis(200), MAX_DELAY]);
    let mut chance = |kind, rates: &[u16]| {
        let rate = c.pick(rates);
        if kinds.has(kind) { rate } else { 0 }
    };
    Network {
        profile,
        fastest,
        slowest,
        tail,
        loss: chance(FaultKind::Loss, &[10, 50, 200]),
        duplicate: chance(FaultKind::Duplicate, &[10, 50, 200]),
        delay: chance(FaultKind::Delay, &[10, 50, 200]),
        reorder: chance(FaultKind::Reorder, &[10, 100, 300]),
        corrupt: chance(FaultKind::Corrupt, &[5, 20, 100]),
    }
}

/// Clamps a call's start to the latest time that a random case could have.
pub(crate) fn clamp_call_time(case: &AnyCase, nanos: u64) -> Duration {
    Duration::from_nanos(nanos).min(case.end_at.saturating_sub(time_to_end(case)))
}

/// Generates the calls, most of which start before `busy`.
fn calls(
    scenario: &dyn CaseSpace,
    shape: &Shape,
    nodes: &[AnyConfig],
    busy: Duration,
    heal_at: Duration,
    c: &mut impl Choices,
) -> Vec<Call<AnyOp>> {
    let draw = scenario.op();
    let most = u64::from(shape.calls.max(1));
    let count = if c.below(4) == 0 { 1 + c.below(most) } else { most };
    let entries: Vec<Vec<NodeId>> =
        (0..shape.clients).map(|client| scenario.entries(nodes, client)).collect();

    // Most calls overlap the faults. Some check that the cluster still works afterwards.
    let mut times: Vec<Duration> = (0..count)
        .map(|_| {
            let late = c.per_mille(125);
            let at = c.moment(if late { after_heal(shape.deadline) } else { busy });
            if late { heal_at + at } else { at }
        })
        .collect();
    times.sort_unstable();

    let mut calls = Vec::with_capacity(times.len());
    for (id, at) in times.into_iter().enumerate() {
        let client = c.below(u64::from(shape.clients.max(1))) as u16;
        let mut op = expect_value(draw(c.runner())).current();
        scenario.fit(&mut op, nodes);
        let to = c.pick(&entries[usize::from(client)]);
        calls.push(Call { id: id as u32, at, client, to, op });
    }
    calls
}
