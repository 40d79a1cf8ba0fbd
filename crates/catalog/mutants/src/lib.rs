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
//!
//! # Patch headers
//!
//! The first line is `<id>: <title>`. The id is the file's name without `.patch`, and the title is
//! the short summary that the CLI shows. The fields below follow, and all but `also` are required.
//! An indented line continues the previous one.
//!
//! | field | value |
//! |---|---|
//! | `schedule` | events that expose the bug; for a harmless change, `none:` and the reason |
//! | `expected` | comma-separated failure signatures, one of which must be reported; `-` for none |
//! | `also` | signatures of other checks that may detect the bug first |
//! | `class` | how rare the bug is: `E`, `M`, `H`, `V` or `control` (see [`Class`]) |
//! | `scenario` | the scenario whose searches must find the bug |
//! | `source` | background notes, separated by semicolons |
//!
//! Headers use the terms of the protocol's module docs. In particular, to *force* a record is to
//! write it to the log and sync it. The usual notes in `source` are:
//!
//! - `rule 4.1`: the broken rule, as numbered in those docs. Other rules are stated in words.
//! - `seen in …` or `similar to …`: the same bug, or a related one, in a real system.
//! - `compare bug D5`: a related planted bug.
//! - `measured (2 faults)`: the fewest crashes, duplicates and timeouts with which the bug was
//!   found, usually by a model checker. `tests/src/oracle.rs` parses this exact form.
//! - `hit by 1 in 400 cases`: a one-off measurement. `crates/catalog/mutants/results.tsv` has the
//!   current figures.

#[macro_use]
mod copies;
pub mod naive;

/// The description of a planted bug.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Bug {
    /// Its name on command lines, in files and in tables.
    pub id: &'static str,
    /// The protocol that is patched: the file or folder of that name in `protocols`.
    pub protocol: &'static str,
    /// The scenario whose searches must find it.
    pub scenario: &'static str,
    /// A one-line summary.
    pub what: &'static str,
    /// A schedule that exposes it.
    pub schedule: &'static str,
    /// The failure signatures (`checker / class`), at least one of which a search must report.
    /// Empty for a harmless change (`Class::Control`).
    pub expected: &'static [&'static str],
    /// Other signatures that a search may report first, because their checks run earlier.
    pub also: &'static [&'static str],
    /// How rare it is.
    pub class: Class,
    /// The rule that the bug breaks, and any real-world reports and measurements.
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
    /// Less than 1 in 20,000. That is too rare to search for, so a saved case demonstrates the bug.
    V,
    /// Never: the change looks like a bug but is harmless.
    Control,
}

impl Class {
    /// Returns the class's name in tables.
    pub fn name(self) -> &'static str {
        match self {
            Self::E => "E",
            Self::M => "M",
            Self::H => "H",
            Self::V => "V",
            Self::Control => "control",
        }
    }

    /// Returns how many cases a search may take to find the bug. For `Control`, this is the
    /// number of cases that must pass.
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
