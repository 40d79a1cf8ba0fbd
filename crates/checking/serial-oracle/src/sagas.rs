//! Decides which requests of an order may have been *canceled*, in a test with `canceled`.
//!
//! A saga either happens as a whole, or is undone and leaves a canceled row. Serial runs rarely
//! show the second, so three rules stand in for them:
//!
//! 1. Canceled rows are counted, and not compared (`output::canceled`).
//! 2. A request whose reply promises nothing may be canceled. It is left out of the serial run, and
//!    adds one to the expected count. A booking that was confirmed with 200 must not be canceled.
//! 3. All copies of a request with `retry` share one fate and one row, because they share a key.
//!
//! All else must equal the serial run, so a stuck order or a leaked reservation still differs.

use crate::Oracle;
use checkers::Verdict;
use history::requests::{Entry, Outcome, Part, Requests};
use std::collections::BTreeSet;

/// HTTP's status for a request that has only been accepted.
const ACCEPTED: u16 = 202;

/// An entry of a log, and what is assumed to have become of it.
#[derive(Clone, Copy)]
pub(crate) struct Step<'log> {
    pub(crate) entry: &'log Entry,
    pub(crate) fate: Fate,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Fate {
    /// The serial run makes this request, or this reading.
    Made,
    /// The request has left only a canceled row.
    Canceled,
    /// The request is a copy of a canceled one, and has left nothing.
    CopyOfCanceled,
}

impl Step<'_> {
    /// Returns the request that the serial run makes at this step.
    pub(crate) fn made_request(&self) -> Option<usize> {
        self.entry.part.request().filter(|_| self.fate == Fate::Made)
    }
}

/// Returns each order with each possible choice of fates.
pub(crate) fn with_fates<'log>(
    requests: &Requests,
    orders: Vec<Vec<&'log Entry>>,
) -> Vec<Vec<Step<'log>>> {
    let mut all = Vec::new();
    for order in orders {
        let mut choices = vec![Vec::new()];
        for entry in order {
            let mut longer = Vec::new();
            for earlier in choices {
                for fate in possible_fates(requests, &earlier, entry) {
                    longer.push([&earlier[..], &[Step { entry, fate }]].concat());
                }
            }
            choices = longer;
        }
        all.extend(choices);
    }

    // Between two readings of the state, it does not matter when a request is canceled.
    let mut seen = BTreeSet::new();
    all.retain(|steps| {
        let made = steps.iter().enumerate().filter(|(_, step)| step.fate == Fate::Made);
        let expectations = made.map(|(index, step)| {
            let count = step.entry.part.is_state().then(|| count_canceled(&steps[..index]));
            (std::ptr::from_ref(step.entry), count)
        });
        seen.insert(Vec::from_iter(expectations))
    });
    all
}

/// Returns the number of canceled rows that these steps add to those of their serial run.
pub(crate) fn count_canceled(steps: &[Step<'_>]) -> usize {
    steps.iter().filter(|step| step.fate == Fate::Canceled).count()
}

/// Returns whether a request has succeeded, but promises only that the system has accepted it.
pub(crate) fn is_pending(requests: &Requests, entry: &Entry) -> bool {
    let Some(request) = entry.part.request() else { return false };
    entry.reply.outcome == Outcome::Acknowledged
        && (entry.reply.status == Some(ACCEPTED) || requests.list[request].pending)
}

fn possible_fates(requests: &Requests, earlier: &[Step<'_>], entry: &Entry) -> Vec<Fate> {
    let Some(request) = entry.part.request().filter(|_| !requests.canceled.is_empty()) else {
        return vec![Fate::Made];
    };

    // The repeat after the faults must be answered, and only its key can excuse its cancellation.
    let is_repeat = matches!(entry.part, Part::Repeat(_));
    let promises_nothing = match entry.reply.outcome {
        Outcome::Acknowledged => is_pending(requests, entry),
        Outcome::Refused => true,
        Outcome::Unknown => !is_repeat,
    };

    let has_key = requests.list[request].retry;
    let first_copy =
        earlier.iter().find(|step| has_key && step.entry.part.request() == Some(request));
    match first_copy.map(|step| step.fate) {
        None if promises_nothing && !is_repeat => vec![Fate::Made, Fate::Canceled],
        None | Some(Fate::Made) => vec![Fate::Made],
        Some(_) if promises_nothing => vec![Fate::CopyOfCanceled],
        Some(_) => Vec::new(),
    }
}

impl Oracle<'_> {
    /// Returns whether a case has added a canceled row, and has thus tested a compensation.
    ///
    /// # Errors
    /// If the serial run without requests fails.
    pub fn has_canceled(&self, log: &[Entry]) -> Result<bool, Verdict> {
        if self.requests.canceled.is_empty() {
            return Ok(false);
        }

        let initial = self.reading_at(&self.state_after(&[]))?.output.canceled;
        Ok(log.iter().any(|entry| self.reading_of(entry).output.canceled > initial))
    }
}
