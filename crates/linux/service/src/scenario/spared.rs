//! Keeps generated faults off the machines that do not allow their kinds.
//!
//! A group of machines may limit the kinds of faults that hit it. A generated fault that breaks
//! such a limit is moved or removed. A group that allows no kind is *spared*.

use super::{Group, Service, ServiceCase};
use crate::kinds::DESTRUCTIVE;
use node::{NodeId, Rng, mix};
use world::parts::{STOPPING, SYSTEM_DEFAULT};
use world::{FaultKind, Faults, Kind};

/// The salt that makes this module's random choices independent of other uses of the case's seed.
const KEY: u64 = u64::from_be_bytes(*b"retarget");

/// The kinds of faults that hit packets or calls, and so cannot be chosen for one machine.
pub const SHARED_KINDS: Faults = Faults::of(&[
    FaultKind::Delay,
    FaultKind::Loss,
    FaultKind::Retry,
    FaultKind::DuplicateRequest,
    FaultKind::ClientCrash,
]);

/// Checks that one machine can have these kinds of faults.
///
/// # Errors
/// Names a kind that it cannot have.
pub fn machine_kinds(kinds: Faults) -> Result<Faults, String> {
    // The set `default` includes some shared kinds. The user has not named those, so they are
    // dropped instead of refused.
    let kinds = if kinds.only(SYSTEM_DEFAULT) == SYSTEM_DEFAULT {
        kinds.without(SHARED_KINDS)
    } else {
        kinds
    };
    match kinds.only(SHARED_KINDS).iter().next() {
        Some(kind) => Err(format!("{kind} hits no single machine: list it in the test's `faults`")),
        None => Ok(kinds),
    }
}

impl Service {
    /// Returns whether a group's machines allow no kind of fault at all.
    pub fn is_spared(&self, name: &str) -> bool {
        self.groups.iter().any(|group| group.name == name && group.faults == Some(Faults::NONE))
    }

    /// Adds the fault `replace` if members can leave, unless the test has no faults at all.
    pub fn imply_replacements(&mut self) {
        if !self.faults.is_empty() && self.has_leaving_members() {
            self.faults = self.faults.with(FaultKind::Replace);
        }
    }

    pub(super) fn has_leaving_members(&self) -> bool {
        self.groups.iter().any(|group| group.allows(FaultKind::Replace))
    }

    /// Returns the kinds of faults that can hit a group's machines.
    pub fn faults_on(&self, name: &str) -> Faults {
        let group = self.groups.iter().find(|group| group.name == name);
        let allowed =
            self.faults.iter().filter(|kind| group.is_none_or(|group| group.allows(*kind)));
        allowed.fold(Faults::NONE, Faults::with).only(self.faults)
    }
}

impl Group {
    /// Limits the faults on the group's machines to these kinds.
    pub(crate) fn limit(&mut self, kinds: Faults) {
        // An I/O error may end a process. So a machine gets such errors only if it allows a fault
        // that stops it, or a full disk.
        let implying = STOPPING.and(Faults::of(&[FaultKind::FullDisk]));
        self.faults = Some(kinds);
        self.has_io_errors = !kinds.only(implying).is_empty();
    }

    /// Returns whether a kind of fault may hit the group. One that destroys data needs `may_lose`.
    pub(crate) fn allows(&self, kind: FaultKind) -> bool {
        // A test that defines how a member leaves has implicitly listed `replace`.
        if kind == FaultKind::Replace {
            return self.may_leave && self.faults != Some(Faults::NONE);
        }
        self.faults.is_none_or(|own| own.has(kind)) && (self.may_lose > 0 || !DESTRUCTIVE.has(kind))
    }
}

/// Returns whether a fault hits only machines that allow it. `allows` is `None` for a client.
pub(super) fn admits(fault: &Kind, allows: impl Fn(NodeId) -> Option<bool>) -> bool {
    let mut copy = fault.clone();
    let answers: Vec<bool> =
        copy.nodes_mut().into_iter().filter_map(|node| allows(*node)).collect();
    match fault {
        // A link belongs to both of its ends.
        Kind::SlowLink { .. } => answers.is_empty() || answers.contains(&true),
        _ => !answers.contains(&false),
    }
}

/// Moves each fault to a machine that allows it, or removes it if there is none.
pub(super) fn retarget(case: &mut ServiceCase, service: &Service) {
    let rng = &mut Rng::new(mix(case.seed.0, KEY));
    let nodes = &case.nodes;
    case.faults.retain_mut(|fault| {
        let kind = fault.kind.kind();
        let allows =
            |node: NodeId| Some(service.group(&nodes.get(node.index())?.name)?.allows(kind));
        if admits(&fault.kind, allows) {
            return true;
        }

        let mut others: Vec<_> = (0..nodes.len() as u16).map(NodeId).collect();
        others.retain(|node| allows(*node) == Some(true));
        let other = others.get(rng.below(others.len().max(1) as u64) as usize).copied();
        match (&mut fault.kind, other) {
            // A fault on several machines keeps those that allow it, and moves only if none does.
            (Kind::Cut { nodes, .. } | Kind::PowerLoss { nodes, .. }, _) => {
                nodes.retain(|node| allows(*node) != Some(false));
                if nodes.is_empty() {
                    nodes.extend(other);
                }
                !nodes.is_empty()
            }
            (Kind::SlowLink { .. }, _) | (_, None) => false,
            (kind, Some(other)) => {
                for node in kind.nodes_mut() {
                    *node = other;
                }
                true
            }
        }
    });
}
