//! Lets the cases of a batch share their start, so that one snapshot serves all of them.

use super::config::{Choices, Config, Start};
use super::timing::{self, CALL_TIMEOUT};
use super::{Service, ServiceCase};
use crate::options::{self, Options};
use node::{Rng, mix};
use std::time::Duration;
use world::case::Clients;
use world::{Fault, FaultKind, Kind, Network, Origin, Place, Seed};

/// The salt that makes this module's random choices independent of other uses of the case's seed.
const KEY: u64 = u64::from_be_bytes(*b"startups");

/// One in this many cases has a start of its own, so that starts stay tested.
const OWN_START_ONE_IN: u64 = 16;
/// A clock's rate cannot change during a run. One in this many cases keeps a wrong rate, and so
/// needs a start of its own too.
const WRONG_RATE_ONE_IN: u64 = 4;
/// The time that client programs get to load before their first calls are due.
const LOAD_TIME: Duration = Duration::from_millis(2);

/// Returns the shared start of a case, if it has one.
pub(crate) fn of(case: &ServiceCase) -> Option<Start> {
    case.nodes.first()?.choices.start
}

/// Returns whether a fault makes a clock wrong from the start.
pub(crate) fn is_wrong_clock(fault: &Fault) -> bool {
    matches!(fault.kind, Kind::Rate { .. } | Kind::WallOffset { .. } | Kind::WallDrift { .. })
}

pub(super) fn is_wrong_rate(fault: &Fault) -> bool {
    matches!(fault.kind, Kind::Rate { .. })
}

impl Service {
    /// Returns whether its cases can share their start. A Rust body's script comes before that.
    pub(crate) fn shares_starts(&self) -> bool {
        self.runs_programs && (options::current().system.is_some() || self.script_length.is_none())
    }
}

/// Gives a new case the start of its batch, unless it is to have its own.
pub(super) fn draw(case: &mut ServiceCase, service: &Service, options: &Options) {
    let rng = &mut Rng::new(mix(case.seed.0, KEY));
    let keeps_rate = rng.below(WRONG_RATE_ONE_IN) == 0 || case.faults.iter().all(is_wrong_clock);
    let is_early = |fault: &Fault| match is_wrong_rate(fault) {
        true => keeps_rate,
        false => is_wrong_clock(fault) && !may_jump(&case.nodes, service),
    };
    if rng.below(OWN_START_ONE_IN) == 0 || case.faults.iter().any(is_early) {
        return;
    }
    case.faults.retain(|fault| !is_wrong_rate(fault));
    // The shrinker can then remove a fault without renumbering the earlier ones.
    case.faults.sort_by_key(|fault| timing::start(fault).unwrap_or(Duration::MAX));
    set(&mut case.nodes, Some(explorer::batch_of(case.seed)), service, options);
}

/// Returns a failing case's machines with a start that its variants can share, unless they have one
/// or the case's wall clocks would then jump although the test forbids that.
pub(super) fn added(nodes: &[Config], service: &Service, options: &Options) -> Option<Vec<Config>> {
    let may_be_wrong =
        [FaultKind::WallOffset, FaultKind::WallDrift].map(|it| service.faults.has(it));
    if nodes.first()?.choices.start.is_some()
        || may_be_wrong.contains(&true) && !may_jump(nodes, service)
    {
        return None;
    }
    let mut nodes = nodes.to_vec();
    set(&mut nodes, None, service, options);
    Some(nodes)
}

fn set(nodes: &mut [Config], seed: Option<u64>, service: &Service, options: &Options) {
    let at = timing::setup_time(options, service.setup).saturating_sub(LOAD_TIME);
    let start =
        u32::try_from(at.as_micros()).ok().map(|clients_at_us| Start { seed, clients_at_us });
    if let Some(Config { choices, .. }) = nodes.first_mut() {
        (choices.start, choices.exact_calls) = (start, true);
    }
}

/// Returns whether all wall clocks may jump. After a shared start, that is how they become wrong.
fn may_jump(nodes: &[Config], service: &Service) -> bool {
    nodes.iter().all(|node| service.can_hit(&node.name, FaultKind::WallJump))
}

/// Returns all that a run may know of its case during a shared start.
pub(crate) fn prefix(case: &ServiceCase) -> Option<ServiceCase> {
    let start = of(case)?;
    let node = |Config { name, choices }: &Config| {
        let Choices { disk, posix, exact_calls, start, .. } = *choices;
        let choices = Choices { disk, posix, exact_calls, start, ..Choices::default() };
        Config { name: name.clone(), choices }
    };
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
        nodes: case.nodes.iter().map(node).collect(),
        calls: Vec::new(),
        faults: Vec::new(),
    })
}

/// Returns a case without its calls and faults, and also without its choices of lost writes unless
/// `with_losses` is set.
pub(crate) fn settings(case: &ServiceCase, with_losses: bool) -> ServiceCase {
    let mut settings = ServiceCase { calls: Vec::new(), faults: Vec::new(), ..case.clone() };
    for node in settings.nodes.iter_mut().filter(|_| !with_losses) {
        (node.choices.lost, node.choices.loss_seed) = (None, None);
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
        Place::At(at) => Some(at),
        Place::Call(id) | Place::Effect { origin: Some(Origin::Call(id)), .. } => call_time(id),
        Place::Message(world::Address { origin: Origin::Call(id), .. }) => call_time(id),
        Place::Effect { .. } | Place::Message(_) => None,
    };
    let mut times = Vec::new();
    for (case, other) in [(one, other), (other, one)] {
        let same_losses = case.nodes == other.nodes;
        let is_shared = |(index, fault): &(usize, &Fault)| {
            other.faults.get(*index) == Some(*fault)
                && (same_losses || fault.kind.kind() != FaultKind::PowerLoss)
        };
        let faults = case.faults.iter().enumerate().filter(|it| !is_shared(it));
        times.extend(faults.filter_map(|(_, fault)| fault_time(fault)));
        let same = case.calls.iter().zip(&other.calls).take_while(|(a, b)| a == b).count();
        times.extend(case.calls.get(same).map(|call| call.at));
    }
    times.into_iter().min().unwrap_or(one.end_at)
}
