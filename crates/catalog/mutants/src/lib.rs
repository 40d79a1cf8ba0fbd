//! Planted bugs: copies of the protocols, each with one rule broken by a patch. They prove that the
//! checks can fail.
//!
//! `patches/<protocol>/<id>.patch` is a unified diff with a header that describes the bug. The
//! descriptions are always compiled. With the feature `copies`, which takes minutes to build, the
//! build script also applies each patch to `protocols` and compiles the result; a stale patch fails
//! the build. Patches that change only function bodies share a module that selects the bug at run
//! time.
//!
//! A copy shares the correct protocol's operations, results and configuration, but has its own
//! messages, records and timers. All copies of a protocol form one type, such as
//! `two_phase_commit::Node`, which runs under the protocol's scenarios. `COPIES` lists their
//! constructors.

#[cfg(feature = "copies")]
#[macro_use]
mod copies;

/// The description of a planted bug.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Bug {
    /// Its name on command lines, in files and in tables.
    pub id: &'static str,
    /// The protocol that is patched: the file or folder of that name in `protocols`.
    pub protocol: &'static str,
    /// The scenario whose campaigns must find it.
    pub scenario: &'static str,
    /// A one-line summary.
    pub what: &'static str,
    /// A schedule that exposes it.
    pub schedule: &'static str,
    /// The signatures (`checker / class`), any one of which must report it. Empty for a control.
    pub expected: &'static [&'static str],
    /// Other signatures that may report it first, because their checks run earlier.
    pub also: &'static [&'static str],
    /// How rare it is.
    pub class: Class,
    /// Where the bug comes from: a real system, or a rule number in the protocol's module docs.
    pub source: &'static str,
}

/// How often a case with a fresh seed is expected to hit a bug.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Class {
    /// At least 1 in 20.
    E,
    /// At least 1 in 500.
    M,
    /// At least 1 in 20,000.
    H,
    /// Rarer: a saved case shows it.
    V,
    /// Never: it looks like a bug and does no harm.
    Control,
}

impl Class {
    /// Its name in tables.
    pub fn name(self) -> &'static str {
        match self {
            Self::E => "E",
            Self::M => "M",
            Self::H => "H",
            Self::V => "V",
            Self::Control => "control",
        }
    }

    /// Returns the number of cases within which a campaign must find the bug, or must pass a
    /// control.
    pub fn budget(self) -> u64 {
        match self {
            Self::E => 100,
            Self::M => 2_000,
            Self::H | Self::V => 60_000,
            Self::Control => 20_000,
        }
    }
}

impl Bug {
    /// Returns a one-line description: the class, the expected signatures and the summary.
    pub fn about(&self) -> String {
        let expected = self.expected.first().copied().unwrap_or("nobody");
        format!("{:<7}  {expected:<31}  {}", self.class.name(), self.what)
    }
}

include!(concat!(env!("OUT_DIR"), "/mutants.rs"));
