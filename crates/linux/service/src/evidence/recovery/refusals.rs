//! Finds the operations that are refused for good after the faults.
//!
//! "The lock is held" is a healthy answer while clients compete. But a round has one client, so a
//! lock that is held in every round may have leaked. A refusal is *lasting* if its operation never
//! succeeds after the heal, and does in every round of the controls. That is no violation, because
//! the faults may rightly have left such a state, as when a release is lost. So it is a doubt.
//!
//! The [parent module](super) defines *round*, *control* and *operation*.

use super::{Asked, Baseline, Controls, Observed};
use std::collections::BTreeSet;

/// Returns whether any of these attempts at the operation of `asked` has succeeded.
fn has_success<'a>(mut attempts: impl Iterator<Item = &'a Asked>, asked: &Asked) -> bool {
    attempts.any(|attempt| attempt.is_same_operation(asked) && attempt.is_success())
}

impl Observed {
    /// Returns the attempts after the heal whose refusals are lasting.
    pub(super) fn lasting_refusals(&self, controls: &Controls) -> Vec<&Asked> {
        let attempts = || self.all_rounds().flatten();
        let is_lasting = |asked: &&Asked| {
            asked.may_be_refused()
                && !has_success(attempts(), asked)
                && controls.always_succeed_at(asked)
        };
        attempts().filter(is_lasting).collect()
    }
}

impl Controls {
    /// Returns whether no round of a control has tried an operation in vain. A shop that is sold
    /// out after the workload has such a round, and so has a queue that starts empty.
    fn always_succeed_at(&self, asked: &Asked) -> bool {
        let mut baselines =
            self.both().into_iter().flat_map(|control| Baseline::all(control, asked));
        baselines.all(|baseline| baseline.attempts.iter().any(|attempt| attempt.is_success()))
    }

    /// Returns the functions that some round of a control has only seen refused. Those settle the
    /// doubts of other cases, in which chance or a retry may have used up the same stock.
    pub(super) fn refused_functions(&self) -> BTreeSet<String> {
        let mut functions = BTreeSet::new();
        for round in self.both().into_iter().flat_map(Observed::all_rounds) {
            for asked in round {
                if asked.may_be_refused() && !has_success(round.iter(), asked) {
                    functions.insert(asked.function.clone());
                }
            }
        }
        functions
    }
}
