//! The faults that only services and programs have. [`world::Kind`] is exhaustive, so a case lists
//! them in the configurations of the machines that they hit.

mod draw;

pub(crate) use draw::FIRST_ID;
pub(super) use draw::{choose, draw};

use super::{Config, ServiceCase};
use node::NodeId;
use serde::{Deserialize, Serialize};
use std::time::Duration;
use world::parts::{Breakage, LookupFault, Phase, ServiceKind};

/// The time from one machine of a system being ready to the next one's deployment.
pub(crate) const ROLLOUT_PAUSE: Duration = Duration::from_secs(1);

/// How often an error repeats if it is to outlast a library's retries. Few try more than ten times.
pub const OUTLASTING_REPEATS: u8 = 12;

/// A fault on one machine, its connections or its name.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct ServiceFault {
    /// The fault's id in the trace. Simultaneous faults are injected in the order of their ids.
    pub(crate) id: u32,
    /// The call from whose start `at` is measured. With `None`, it is measured from the start of
    /// the run, or for an early crash from the start of the machine.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) since_call: Option<u32>,
    #[serde(with = "humantime_serde")]
    pub(crate) at: Duration,
    pub(crate) effect: Effect,
}

/// What a [`ServiceFault`] does.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub(crate) enum Effect {
    /// Breaks the machine's `nth` connection to reach a phase. With 0, it breaks all open ones.
    Break { phase: Phase, nth: u32, breakage: Breakage },
    /// Affects the lookups of the machine's names.
    Dns {
        lookups: LookupFault,
        #[serde(with = "humantime_serde")]
        lasts: Duration,
    },
    /// Restarts the machine at another address.
    NewAddress {
        #[serde(with = "humantime_serde")]
        down: Duration,
    },
    /// Restarts the machine during its first start, unless it has already been ready. This happens
    /// after `change` changes to its disk or, if `change` is 0, at the fault's time.
    EarlyCrash { change: u32, loses_power: bool },
    /// Restarts the machine with its new or its old version, once the previous machine to do so is
    /// ready.
    Deploy { is_new: bool },
    /// Moves the machine's wall clock.
    ClockStep { seconds: i64 },
    /// Keeps the machine's syncs from ending.
    StalledSync {
        #[serde(with = "humantime_serde")]
        lasts: Duration,
    },
    /// Restarts the machine with its initial disk. A machine that is already down starts at its
    /// planned time.
    Wipe,
    /// Gives the machine's later connections small buffers.
    SmallBuffers,
    /// Makes the machine leave its cluster, and join again with its initial disk.
    Replace {
        /// How long it stays away once it has left, unless the heal comes first.
        #[serde(with = "humantime_serde")]
        away: Duration,
    },
}

impl Effect {
    pub(crate) fn kind(self) -> ServiceKind {
        match self {
            Self::Break { breakage, .. } => breakage.kind(),
            Self::Dns { .. } => ServiceKind::Dns,
            Self::NewAddress { .. } => ServiceKind::NewAddress,
            Self::EarlyCrash { .. } => ServiceKind::EarlyCrash,
            Self::Deploy { .. } => ServiceKind::Upgrade,
            Self::ClockStep { .. } => ServiceKind::ClockStep,
            Self::StalledSync { .. } => ServiceKind::StalledSync,
            Self::Wipe => ServiceKind::Wipe,
            Self::SmallBuffers => ServiceKind::SmallBuffers,
            Self::Replace { .. } => ServiceKind::Replace,
        }
    }

    /// Describes the fault, for the machine with this name.
    pub(crate) fn describe(self, name: &str) -> String {
        match self {
            Self::Break { breakage: Breakage::Answer { status, .. }, .. } => {
                format!("error reply {status} on a connection with {name}")
            }
            Self::Break { .. } => format!("{} of a connection with {name}", self.kind()),
            Self::Dns { lookups, lasts } => {
                let what = match lookups {
                    LookupFault::Slow(by) => format!("lookups of {name} take {by:?}"),
                    LookupFault::Fail => format!("lookups of {name} fail"),
                    LookupFault::Vanish => return format!("{name} has no name while it is down"),
                };
                if lasts == Duration::MAX { what } else { format!("{what} for {lasts:?}") }
            }
            Self::NewAddress { .. } => format!("restart of {name} at a new address"),
            Self::EarlyCrash { loses_power, .. } => {
                let what = if loses_power { "power loss" } else { "crash" };
                format!("{what} of {name} during its first start")
            }
            Self::Deploy { is_new: true } => format!("upgrade of {name} to the new version"),
            Self::Deploy { is_new: false } => format!("rollback of {name} to the old version"),
            Self::ClockStep { seconds } => {
                let by = Duration::from_secs(seconds.unsigned_abs());
                let direction = if seconds < 0 { "back" } else { "forward" };
                let by = humantime_serde::re::humantime::format_duration(by);
                format!("wall clock of {name} steps {direction} by {by}")
            }
            // The scheduler decides the length later, and this text is part of the digest.
            Self::StalledSync { .. } => format!("syncs of {name} stall"),
            Self::Wipe => format!("restart of {name} with its initial disk"),
            Self::SmallBuffers => format!("small buffers for the sockets of {name}"),
            Self::Replace { .. } => format!("replacement of {name}"),
        }
    }

    /// Returns effects of the same kind that are easier to understand.
    fn simpler(self) -> Vec<Self> {
        match self {
            Self::Break { phase, breakage: breakage @ Breakage::Answer { .. }, .. } => {
                vec![Self::Break { phase, nth: 1, breakage }]
            }
            Self::Break { phase, nth, breakage } => {
                let plain =
                    if let Phase::Reply { .. } = phase { Phase::Reply { bytes: 0 } } else { phase };
                let phases = [Phase::Open, plain].into_iter();
                phases.map(|phase| Self::Break { phase, nth: nth.min(1), breakage }).collect()
            }
            Self::NewAddress { .. } => vec![Self::NewAddress { down: Duration::ZERO }],
            Self::Replace { .. } => vec![Self::Replace { away: Duration::ZERO }],
            Self::EarlyCrash { change, .. } => {
                vec![Self::EarlyCrash { change, loses_power: false }]
            }
            Self::Dns { .. }
            | Self::Deploy { .. }
            | Self::ClockStep { .. }
            | Self::StalledSync { .. }
            | Self::SmallBuffers
            | Self::Wipe => Vec::new(),
        }
    }
}

impl ServiceFault {
    /// Returns the fault's number of repeats, if it is an error reply.
    pub(crate) fn repeats(&mut self) -> Option<&mut u8> {
        match &mut self.effect {
            Effect::Break { breakage: Breakage::Answer { repeats, .. }, .. } => Some(repeats),
            _ => None,
        }
    }

    /// Returns the variants for the shrinker to try, which need fewer calls or are plainer.
    pub(super) fn simpler(self) -> Vec<Self> {
        let earlier = self.since_call.into_iter().flat_map(|call| [0, call / 2]);
        let mut all: Vec<_> = earlier.map(|call| Self { since_call: Some(call), ..self }).collect();
        all.extend(self.since_call.map(|_| Self { at: Duration::ZERO, ..self }));
        all.extend(self.effect.simpler().into_iter().map(|effect| Self { effect, ..self }));
        all.retain(|other| *other != self);
        all
    }
}

/// Returns the faults of these machines, in the order of their ids.
pub(crate) fn all(nodes: &[Config]) -> Vec<(NodeId, ServiceFault)> {
    let machines = (0..).map(NodeId).zip(nodes);
    let mut all: Vec<_> = machines
        .flat_map(|(node, config)| config.faults.iter().map(move |fault| (node, *fault)))
        .collect();
    all.sort_by_key(|(_, fault)| fault.id);
    all
}

/// Writes the faults of these machines for [`set_from_text`].
pub(crate) fn to_text(nodes: &[Config]) -> String {
    let lists = Vec::from_iter(nodes.iter().map(|node| &node.faults));
    serde_json::to_string(&lists).expect("faults are plain data")
}

/// Replaces the faults of these machines with those that a run has scheduled.
pub(crate) fn set_from_text(nodes: &mut [Config], text: &str) {
    let lists: Vec<Vec<ServiceFault>> = serde_json::from_str(text).expect("a text of `to_text`");
    for (node, faults) in nodes.iter_mut().zip(lists) {
        node.faults = faults;
    }
}

/// Returns the fault with an id, and its machine.
pub(crate) fn find(case: &ServiceCase, id: u32) -> Option<(NodeId, ServiceFault)> {
    all(&case.nodes).into_iter().find(|(_, fault)| fault.id == id)
}

/// Returns whether a machine crashes during its first start, which cases then cannot share.
pub(super) fn has_early_crash(nodes: &[Config]) -> bool {
    all(nodes).iter().any(|(_, fault)| fault.effect.kind() == ServiceKind::EarlyCrash)
}

/// Returns whether a case has service faults and no generic ones. Small buffers do not count,
/// because they are added beside any other faults.
pub(crate) fn are_alone(case: &ServiceCase) -> bool {
    let is_event = |(_, fault): &(_, ServiceFault)| fault.effect != Effect::SmallBuffers;
    case.faults.is_empty() && all(&case.nodes).iter().any(is_event)
}
