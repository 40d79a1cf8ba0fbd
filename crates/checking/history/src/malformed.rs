//! Validates the operation numbers of a history that was built by hand.

use crate::{History, What};
use std::fmt;

/// The error for a history whose completions cannot be matched with its invocations.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Malformed {
    /// The index of the first invalid event.
    pub event: usize,
    /// That event's operation number.
    pub op: u32,
    defect: Defect,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Defect {
    Gap { expected: usize },
    InvokedTwice,
    NotInvoked,
    CompletedTwice,
}

impl fmt::Display for Malformed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { event, op, defect } = self;
        write!(f, "malformed history: event {event} ")?;
        match defect {
            Defect::Gap { expected } => write!(f, "invokes operation {op}, expected {expected}"),
            Defect::InvokedTwice => write!(f, "invokes operation {op} a second time"),
            Defect::NotInvoked => write!(f, "completes operation {op}, which was not invoked yet"),
            Defect::CompletedTwice => write!(f, "completes operation {op} a second time"),
        }?;
        f.write_str(" (operation numbers count from 0 in the order of invocation, without gaps)")
    }
}

impl std::error::Error for Malformed {}

impl<Op, Ret> History<Op, Ret> {
    /// Checks that operations are numbered from 0 in the order of their invocations, and that each
    /// completes at most once, after its invocation. An outcome may follow [`What::Info`].
    ///
    /// Recorded and parsed histories are always valid. Checkers return `Unknown` for the others.
    ///
    /// # Errors
    ///
    /// The first event that breaks a rule.
    pub fn validate(&self) -> Result<(), Malformed> {
        let mut completed: Vec<bool> = Vec::with_capacity(self.events.len() / 2);
        for (index, event) in self.events.iter().enumerate() {
            let (op, expected) = (event.op as usize, completed.len());
            let defect = match (&event.what, completed.get_mut(op)) {
                (What::Invoke(_), Some(_)) => Defect::InvokedTwice,
                (What::Invoke(_), None) if op != expected => Defect::Gap { expected },
                (What::Invoke(_), None) => {
                    completed.push(false);
                    continue;
                }
                (_, None) => Defect::NotInvoked,
                (_, Some(true)) => Defect::CompletedTwice,
                (what, Some(completed)) => {
                    *completed = !matches!(what, What::Info);
                    continue;
                }
            };
            return Err(Malformed { event: index, op: event.op, defect });
        }
        Ok(())
    }
}
