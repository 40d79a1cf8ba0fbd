//! The two transports that the engine can simulate.

use world::{FaultKind, Faults};

/// What carries the frames.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum Profile {
    /// Our network: every kind of fault.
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

    /// What it runs, in one line.
    pub const fn about(self) -> &'static str {
        match self {
            Self::Network => "the protocol inside its tokio server, simulated",
            Self::Tcp => "the same, over madsim's simulated TCP",
        }
    }

    /// The kinds of faults that it has.
    pub const fn kinds(self) -> Faults {
        match self {
            Self::Network => Faults::ALL,
            Self::Tcp => Faults::ALL.without(OF_MESSAGES),
        }
    }
}

/// What madsim's TCP cannot do to a frame: it knows segments and no frames, loses and doubles
/// nothing, and all its links are alike.
const OF_MESSAGES: Faults = Faults::of(&[
    FaultKind::Delay,
    FaultKind::Loss,
    FaultKind::Duplicate,
    FaultKind::Reorder,
    FaultKind::Corrupt,
    FaultKind::SlowLink,
]);
