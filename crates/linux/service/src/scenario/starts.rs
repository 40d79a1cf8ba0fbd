//! Lets the cases of a batch share their start, so that one snapshot serves all of them.
//!
//! A *batch* is a series of consecutive cases. Their *start* is the period in which the machines
//! get ready and the clients load, and has its own seed. A *cold* run takes the same steps without
//! forking from a snapshot.
//!
//! A case has a start of its own if anything in it must happen during that time: a wrong clock, a
//! crash during the first start, or an *eager* start, in which services do not wait for their
//! dependencies.

use super::config::Config;
use super::timing::{self, CALL_TIMEOUT};
use super::{Service, ServiceCase, anchors, faults};
use node::{Rng, mix};
use std::time::Duration;
use world::case::{Clients, Start};
use world::{Fault, FaultKind, Faults, Kind, Network, Origin, Place, Seed};

/// The salt that makes this module's random choices independent of other uses of the case's seed.
const KEY: u64 = u64::from_be_bytes(*b"startups");

/// One in this many cases has a start of its own, so that starts stay tested.
const OWN_START_ONE_IN: u64 = 16;
/// The length of the cycle of consecutive seeds to which the next two constants refer.
const CYCLE: u64 = 16;
/// In each cycle, this many cases at the beginning are exempt from [`OWN_START_ONE_IN`]. A short
/// search then boots its machines only once after the first run.
const SHARING_CASES: u64 = 4;
/// In each cycle, these cases are eager. They are not the first ones, because they run and shrink
/// without snapshots.
const EAGER_CASES: [u64; 2] = [6, 13];
/// A clock's rate cannot change during a run. One in this many cases keeps a wrong rate, and so
/// needs a start of its own too.
const WRONG_RATE_ONE_IN: u64 = 4;
/// The time that client programs get to load before their first calls are due.
const LOAD_TIME: Duration = Duration::from_millis(2);

/// Returns the shared start of a case, if it has one.
pub(crate) fn of(case: &ServiceCase) -> Option<Start> {
    case.settings.start
}

/// The kinds of faults that make a clock wrong from the start.
pub(crate) const WRONG_CLOCKS: Faults =
    Faults::of(&[FaultKind::Rate, FaultKind::WallOffset, FaultKind::WallDrift]);

/// Returns whether a fault makes a clock wrong from the start.
pub(crate) fn is_wrong_clock(fault: &Fault) -> bool {
    WRONG_CLOCKS.has(fault.kind.kind())
}

pub(super) fn is_wrong_rate(fault: &Fault) -> bool {
    matches!(fault.kind, Kind::Rate { .. })
}

impl Service {
    /// Returns whether the service's cases can share their start. A Rust test with a script cannot,
    /// because its script runs before the shared start would end.
    pub(crate) fn shares_starts(&self) -> bool {
        self.runs_programs && (self.test.awaits_startup() || self.script_length.is_none())
    }
}

/// Returns whether a new case does not wait for plain dependencies. It needs a start of its own.
pub(super) fn is_eager(Seed(seed): Seed, service: &Service) -> bool {
    service.test.machines.has_plain_dependency && EAGER_CASES.contains(&(seed % CYCLE))
}

/// Gives a new case the start of its batch, unless it is to have its own.
pub(super) fn draw(case: &mut ServiceCase, service: &Service) {
    let rng = &mut Rng::new(mix(case.seed.0, KEY));
    let keeps_rate = rng.below(WRONG_RATE_ONE_IN) == 0 || case.faults.iter().all(is_wrong_clock);

    // After a shared start, a clock can become wrong only by a jump, and never in its rate.
    let is_early = |fault: &Fault| match is_wrong_rate(fault) {
        true => keeps_rate,
        false => is_wrong_clock(fault) && !may_jump(&case.nodes, service),
    };

    let has_own_start = if service.varies_starts {
        rng.below(2) == 0
    } else {
        rng.below(OWN_START_ONE_IN) == 0 && case.seed.0 % CYCLE >= SHARING_CASES
    };
    if has_own_start || case.settings.eager || case.faults.iter().any(is_early) {
        return;
    }

    case.faults.retain(|fault| !is_wrong_rate(fault));
    // The shrinker can then remove a fault without renumbering the earlier ones.
    case.faults.sort_by_key(|fault| timing::start(fault).unwrap_or(Duration::MAX));

    // With `[requests]`, each start would need serial runs of its own, so all use the sweep's.
    let has_requests = service.test.requests().is_some();
    let usual_seed = if has_requests { usual(service).and_then(|start| start.seed) } else { None };
    let seed = usual_seed.unwrap_or_else(|| explorer::batch_of(case.seed));
    case.settings.start = with_seed(Some(seed), service);
}

/// Returns the start of the sweep, which is also the first of a system's default search.
pub(crate) fn usual(service: &Service) -> Option<Start> {
    with_seed(Some(explorer::first_batch(explorer::campaign_of("tribunal.toml"))), service)
}

/// Returns a start with this seed, or with the case's own seed if `seed` is `None`. Returns `None`
/// if the test's setup takes too long for a [`Start`] to store.
fn with_seed(seed: Option<u64>, service: &Service) -> Option<Start> {
    let at = timing::setup_time(service).saturating_sub(LOAD_TIME);
    let clients_at_us = u32::try_from(at.as_micros()).ok()?;

    // Without a seed of its own, the start already differs in each case. Rust clients and
    // `[requests]` run nothing during a start.
    let test = &service.test;
    let only_loads = seed.is_some() && test.has_client_programs() && test.requests().is_none();
    Some(Start { seed, clients_at_us, only_loads })
}

/// Returns a failing case with a start that its variants can share.
///
/// Returns `None` if the case already has one, if it has a crash during the first start, or if
/// sharing would make its wall clocks jump although the test forbids that.
pub(super) fn added(case: &ServiceCase, service: &Service) -> Option<ServiceCase> {
    let may_be_wrong =
        [FaultKind::WallOffset, FaultKind::WallDrift].map(|kind| service.faults.has(kind));
    if of(case).is_some()
        || faults::has_early_crash(case)
        || may_be_wrong.contains(&true) && !may_jump(&case.nodes, service)
    {
        return None;
    }
    let mut case = case.clone();
    case.settings.start = with_seed(None, service);
    Some(case)
}

/// Returns whether all wall clocks may jump. After a shared start, that is how they become wrong.
fn may_jump(nodes: &[Config], service: &Service) -> bool {
    nodes.iter().all(|node| service.can_hit(&node.name, FaultKind::WallJump))
}

/// Returns the *prefix* of a case: the parts that can affect a run during a shared start. Cases
/// with equal prefixes can use one snapshot. Returns `None` if the case shares no start.
pub(crate) fn prefix(case: &ServiceCase) -> Option<ServiceCase> {
    let start = of(case)?;
    let mut nodes = case.nodes.clone();
    nodes.iter_mut().for_each(Config::remove_faults);

    let mut settings = case.settings.clone();
    // A run asks for its scene, so that all scenes share the start of the machines.
    settings.scene = None;
    settings.unpaced = false;
    settings.hangs_up_early = false;
    Some(ServiceCase {
        version: case.version,
        scenario: String::new(),
        mutant: None,
        seed: start.seed.map_or(case.seed, Seed),
        heal_at: Duration::ZERO,
        end_at: Duration::ZERO,
        sync: Duration::ZERO,
        clients: Clients { give_up: CALL_TIMEOUT, ..case.clients.clone() },
        network: Network::default(),
        settings,
        nodes,
        calls: Vec::new(),
        faults: Vec::new(),
        anchors: Vec::new(),
    })
}

/// Returns a case without its calls, generic faults and anchors, and also without its choices of
/// lost writes unless `with_losses` is set.
pub(crate) fn settings(case: &ServiceCase, with_losses: bool) -> ServiceCase {
    let faults = faults::of_service(case).cloned().collect();
    let mut settings =
        ServiceCase { calls: Vec::new(), faults, anchors: Vec::new(), ..case.clone() };
    if !with_losses {
        for node in &mut settings.nodes {
            node.choices.lost = None;
            node.choices.loss_seed = None;
        }
    }
    settings
}

/// Estimates when the runs of two cases begin to differ. Only the speed depends on the result.
pub(crate) fn divergence(one: &ServiceCase, other: &ServiceCase) -> Duration {
    if settings(one, false) != settings(other, false) {
        return Duration::ZERO;
    }

    let call_time = |id| one.calls.iter().find(|call| call.id == id).map(|call| call.at);
    let fault_time = |fault: &Fault| match fault.place {
        Place::At(at) => {
            match anchors::find(one, Origin::Fault(fault.id)).map(|anchor| anchor.since) {
                Some(Origin::Call(id)) => call_time(id),
                _ => Some(at),
            }
        }
        _ => match fault.place.origin()? {
            Origin::Call(id) => call_time(id),
            _ => None,
        },
    };

    let mut times = Vec::new();
    for (case, other) in [(one, other), (other, one)] {
        let same_losses = settings(case, true) == settings(other, true);
        let is_shared = |(index, fault): &(usize, &Fault)| {
            fault.is_service_only()
                || other.faults.get(*index) == Some(*fault)
                    && (same_losses || fault.kind.kind() != FaultKind::PowerLoss)
        };
        let faults = case.faults.iter().enumerate().filter(|entry| !is_shared(entry));
        times.extend(faults.filter_map(|(_, fault)| fault_time(fault)));
        let same = case.calls.iter().zip(&other.calls).take_while(|(a, b)| a == b).count();
        times.extend(case.calls.get(same).map(|call| call.at));
    }
    times.into_iter().min().unwrap_or(one.end_at)
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::scenario::Name;
    use explorer::Data;
    use node::NodeId;
    use world::Call;

    pub(crate) fn ms(count: u64) -> Duration {
        Duration::from_millis(count)
    }

    pub(crate) fn fault(id: u32, at_ms: u64, kind: Kind) -> Fault {
        Fault { id, place: Place::At(ms(at_ms)), kind }
    }

    /// Returns a case with a shared start, three calls, a wrong clock and a power loss.
    pub(crate) fn case() -> ServiceCase {
        let mut settings = world::case::Settings::default();
        settings.start = Some(Start { seed: Some(8), clients_at_us: 50_000, only_loads: false });
        let call = |id: u32| {
            let at = ms(100 + 100 * u64::from(id));
            let op = Data::Text(id.to_string());
            Call { id, at, client: id as u16 % 2, to: NodeId(0), op }
        };
        ServiceCase {
            version: world::case::CASE_VERSION,
            scenario: "test".into(),
            mutant: None,
            seed: Seed(9),
            heal_at: ms(1000),
            end_at: ms(2000),
            sync: ms(1),
            clients: Clients { count: 2, give_up: ms(3000), deduplicated: false },
            network: Network { loss: 10, ..Network::default() },
            settings,
            nodes: vec![Config::from(Name("server".into())); 3],
            anchors: Vec::new(),
            calls: (0..3).map(call).collect(),
            faults: vec![
                fault(0, 0, Kind::WallOffset { node: NodeId(0), millis: 5 }),
                fault(1, 250, Kind::PowerLoss { nodes: vec![NodeId(1)], down: ms(10) }),
            ],
        }
    }

    fn changed(change: fn(&mut ServiceCase)) -> ServiceCase {
        let mut case = case();
        change(&mut case);
        case
    }

    #[test]
    fn a_prefix_ignores_everything_but_the_start() {
        let other = changed(|case| {
            (case.seed, case.scenario) = (Seed(10), "other".into());
            (case.heal_at, case.end_at, case.sync) = (ms(1), ms(2), ms(3));
            (case.network, case.clients.give_up) = (Network::default(), ms(4));
            (case.calls, case.faults) = (Vec::new(), Vec::new());
            let choices = &mut case.nodes[0].choices;
            (choices.preempt_one_in, choices.buggify_seed) = (Some(4), Some(5));
            (choices.loss_seed, choices.lost) = (Some(6), Some(Vec::new()));
            (choices.slow, choices.evict) = (true, true);
            case.settings.unpaced = true;
        });
        assert_eq!(prefix(&other).expect("it has a start"), prefix(&case()).expect("so has this"));
    }

    #[test]
    fn a_prefix_depends_on_the_start_and_the_machines() {
        let changes: [fn(&mut ServiceCase); 5] = [
            |case| {
                case.settings.start =
                    Some(Start { seed: Some(7), clients_at_us: 50_000, only_loads: false })
            },
            |case| {
                case.settings.start =
                    Some(Start { seed: Some(8), clients_at_us: 1, only_loads: false })
            },
            |case| case.nodes[1].choices.disk = world::parts::DiskModel::Posix,
            |case| case.nodes.truncate(2),
            |case| case.clients.count = 3,
        ];
        for (index, change) in changes.into_iter().enumerate() {
            assert_ne!(prefix(&changed(change)), prefix(&case()), "change {index}");
        }
        assert_eq!(prefix(&changed(|case| case.settings.start = None)), None);
    }

    #[test]
    fn a_start_without_a_seed_has_that_of_its_case() {
        let own = changed(|case| {
            case.settings.start = Some(Start { seed: None, clients_at_us: 0, only_loads: false });
        });
        assert_eq!(
            [case(), own].map(|case| prefix(&case).map(|prefix| prefix.seed.0)),
            [Some(8), Some(9)]
        );
    }

    #[test]
    fn runs_diverge_at_the_first_difference() {
        let time = |change| divergence(&case(), &changed(change));
        assert_eq!(time(|_| {}), case().end_at);
        assert_eq!(time(|case| case.sync = ms(2)), Duration::ZERO);
        assert_eq!(time(|case| _ = case.calls.remove(1)), ms(200));
        assert_eq!(time(|case| case.faults.truncate(1)), ms(250));
        assert_eq!(time(|case| case.faults[1].place = Place::Call(0)), ms(100));
        // Lost writes matter only from the power loss on.
        assert_eq!(time(|case| case.nodes[1].choices.loss_seed = Some(1)), ms(250));
    }
}
