//! The two transports that the engine can simulate.

use world::{FaultKind, Faults};

/// The transport below the shell.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum Profile {
    /// Tribunal's network, which supports every kind of fault.
    Network,
    /// madsim's TCP under the shell's connections.
    Tcp,
}

impl Profile {
    /// Both.
    pub const ALL: [Self; 2] = [Self::Network, Self::Tcp];

    /// The engine's name in commands and repros.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Network => "madsim",
            Self::Tcp => "madsim-tcp",
        }
    }

    /// Returns a one-line description.
    pub const fn about(self) -> &'static str {
        match self {
            Self::Network => "the protocol inside its tokio server, simulated",
            Self::Tcp => "the same, over madsim's simulated TCP",
        }
    }

    /// Returns the kinds of faults that it supports.
    pub const fn kinds(self) -> Faults {
        match self {
            Self::Network => Faults::ALL,
            Self::Tcp => Faults::ALL.without(OF_MESSAGES),
        }
    }
}

/// The faults that madsim's TCP lacks. It has no message boundaries, never loses or duplicates
/// data, and treats all links alike.
const OF_MESSAGES: Faults = Faults::of(&[
    FaultKind::Delay,
    FaultKind::Loss,
    FaultKind::Duplicate,
    FaultKind::Reorder,
    FaultKind::Corrupt,
    FaultKind::SlowLink,
]);
