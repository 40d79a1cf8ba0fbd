//! The strategies by name, and the share of random cases that each has.

use crate::generate::seeds::POOL_CASES;
use std::str::FromStr;

/// A method of choosing a search's cases.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub enum Strategy {
    /// Mixes random cases with scheduled ones, whose faults and calls are chosen during the run in
    /// response to its events. The first 128 cases are all random. Up to case 2,048, half are
    /// random, and after that a third. A service's search skips the first 128.
    #[default]
    Portfolio,
    /// Generates each case independently from its seed.
    Random,
    /// A systematic search. It tries every schedule of a few small workloads: first those with one
    /// deviation (a fault or a reordered delivery), then those with two, and then those with three.
    /// The search ends when all have run.
    Sweep,
}

impl Strategy {
    /// Every strategy.
    pub const ALL: &[Self] = &[Self::Portfolio, Self::Random, Self::Sweep];

    /// Returns the name used on the command line.
    pub fn name(self) -> &'static str {
        match self {
            Self::Portfolio => "portfolio",
            Self::Random => "random",
            Self::Sweep => "sweep",
        }
    }
}

impl FromStr for Strategy {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        Self::ALL.iter().copied().find(|strategy| strategy.name() == name).ok_or_else(|| {
            let names: Vec<_> = Self::ALL.iter().map(|strategy| strategy.name()).collect();
            format!("no strategy {name:?}: expected one of {}", names.join(", "))
        })
    }
}

/// The number of random cases with which the portfolio strategy starts. They find the common bugs.
pub(super) const RANDOM_PREFIX: u64 = POOL_CASES;

/// The number of cases after which the portfolio strategy reduces its share of random cases from
/// half to a third.
const EVEN_SHARE: u64 = 2048;

impl Strategy {
    /// Returns the number of random cases at the start of a search.
    pub(crate) fn random_prefix(self) -> u64 {
        match self {
            Self::Random => u64::MAX,
            Self::Sweep => 0,
            Self::Portfolio => RANDOM_PREFIX,
        }
    }

    /// Returns how many of a search's first `cases` cases are random.
    pub fn drawn_at_random(self, cases: u64) -> u64 {
        let prefix = cases.min(self.random_prefix());
        if matches!(self, Self::Random | Self::Sweep) {
            return prefix;
        }
        let even = cases.min(EVEN_SHARE);
        prefix + (even - prefix).div_ceil(2) + (cases - even).div_ceil(3)
    }

    /// Returns whether the case with this index is random.
    pub(crate) fn is_random(self, index: u64) -> bool {
        self.drawn_at_random(index.saturating_add(1)) > self.drawn_at_random(index)
    }
}
