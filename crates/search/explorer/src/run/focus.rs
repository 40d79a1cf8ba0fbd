//! Defines a *focus*: the one flaw, out of several, that a known-bad protocol is meant to show.
//!
//! A failure's *signature* names the checker and the broken rule, such as `lock / lost update`.
//! Different flaws can share one. A lease without fencing is meant to show that a paused holder
//! writes after its lease has expired, so its focus also requires a pause of the holder.
//!
//! This file only describes a focus. `Budget::focused` narrows a search to it, and
//! `Runner::is_in_focus` checks that a failure meets all of its requirements.

use std::fmt;
use world::parts::fault_words;
use world::{FaultKind, Faults, TraceEvent};

/// The failures that show a protocol's flaw. A signature is often not enough to tell them from
/// others, so a focus can also name their cause.
///
/// A [focused](crate::Exceptions::focused) search ignores other failures, and the shrinker never
/// turns a failure within the focus into one outside it.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Focus {
    /// The failures' signature.
    pub signature: &'static str,
    /// The only kinds of faults that the case may have. `None` allows all.
    pub(crate) faults: Option<Faults>,
    /// The most calls in a generated case.
    pub(crate) max_calls: Option<u16>,
    /// The most faults in a generated case.
    pub(crate) max_faults: Option<u16>,
    /// A prefix of the role of every node that a fault hits.
    pub(crate) role: Option<&'static str>,
    /// A test that the run's events must pass.
    pub(crate) condition: Option<fn(&[TraceEvent]) -> bool>,
}

impl Focus {
    /// Selects all failures with this signature.
    pub fn on(signature: &'static str) -> Self {
        Self {
            signature,
            faults: None,
            max_calls: None,
            max_faults: None,
            role: None,
            condition: None,
        }
    }

    /// Requires a case that has no faults.
    pub fn without_faults(self) -> Self {
        Self { faults: Some(Faults::NONE), ..self }
    }

    /// Requires a case that has only these kinds of faults, and passes without them.
    pub fn caused_by(self, kinds: &[FaultKind]) -> Self {
        Self { faults: Some(Faults::of(kinds)), ..self }
    }

    /// Requires that faults hit only nodes whose role starts with this word.
    pub fn of(self, role: &'static str) -> Self {
        Self { role: Some(role), ..self }
    }

    /// Limits the search to cases with at most this many calls and faults. Most larger cases would
    /// end with a different failure before they reach this one.
    pub fn within(self, calls: u16, faults: u16) -> Self {
        Self { max_calls: Some(calls), max_faults: Some(faults), ..self }
    }

    /// Requires that the run's events meet a condition.
    pub fn when(self, condition: fn(&[TraceEvent]) -> bool) -> Self {
        Self { condition: Some(condition), ..self }
    }
}

impl fmt::Display for Focus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.signature)?;

        match self.faults {
            None => {}
            Some(Faults::NONE) => f.write_str(", without faults")?,
            Some(kinds) => write!(f, ", caused by {}", fault_words(kinds, " or "))?,
        }

        if let Some(role) = self.role {
            write!(f, " of the {role}")?;
        }
        Ok(())
    }
}
