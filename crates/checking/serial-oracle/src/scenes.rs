//! Surveys one scene of a journey: the system just before one of a script's writes.
//!
//! A journey has many writes, and most fail in most scenes. So a survey covers only a *cast*: the
//! scene's own write, and the others of one case. Each must work by itself, as the script so far
//! has prepared all that it needs. A write that changes nothing is no error here.
//!
//! The state is the script's own GETs, which nobody chose for this purpose. They may have a view
//! counter, and runs differ in how often they read. So what reading alone changes is masked.

use crate::align::ChangeKind;
use crate::model::Runs;
use crate::{Oracle, Survey};
use checkers::Verdict;
use history::requests::{Requests, STATE};
use std::collections::BTreeSet;
use std::time::Duration;

/// Returns the entries of `mask` that hide what differs between two readings with no write between.
///
/// # Errors
/// If a serial run fails, or the state depends on the seed in more than words.
pub fn changed_by_reading(
    requests: &Requests,
    runs: Runs<'_>,
) -> Result<BTreeSet<String>, Verdict> {
    let mut oracle = Oracle::new(requests, runs, &Survey::default());
    let first = oracle.state_after(&[]);
    let second = first.later(requests.wait + Duration::from_secs(1));

    // The run of the second reading has the first too. Generated words need no mask.
    if oracle.compare_serial(&second, &first)?.differs() {
        oracle.learn(std::slice::from_ref(&first))?;
    }
    let comparison = oracle.compare_serial(&first, &second)?;

    let mut entries = BTreeSet::new();
    for change in &comparison.wrong {
        for word in change.words(&comparison.model.output, &comparison.actual.output) {
            // A list that grows with each read, such as an audit log, is left out as a whole.
            let path = &word.field.path;
            let read = read_of(requests, path).filter(|_| change.kind != ChangeKind::Words);
            entries.insert(read.unwrap_or(path).to_owned());
        }
    }
    Ok(entries)
}

/// Returns the name of the read that has the field with this path.
fn read_of<'a>(requests: &'a Requests, path: &str) -> Option<&'a str> {
    let is_within = |name: &&str| format!("{path}.").starts_with(&format!("{STATE}.{name}."));
    requests.state.lines().filter(is_within).max_by_key(|name| name.len())
}

impl Survey {
    /// Surveys a scene for these writes, of which the first is its own.
    ///
    /// # Errors
    /// Says why the serial runs are no model, and how to change that.
    pub fn of_scene(requests: &Requests, runs: Runs<'_>, cast: &[usize]) -> Result<Self, Verdict> {
        let mut survey = Self::default();
        let mut oracle = Oracle::new(requests, runs, &survey);

        for (rank, &write) in cast.iter().enumerate() {
            let state = [oracle.state_after(&[write])];
            oracle.check_state_is_readable(&state)?;
            oracle.learn_cheaply(&state[0].serial)?;
            let context = oracle.find_context_after(vec![Vec::new()], write)?;

            // The other writes get these checks in their own scenes.
            if rank == 0 {
                oracle.check_state_settles(&state)?;
                for position in
                    [&oracle.state_after(&[]), &state[0], &oracle.reply_after(&[], write)]
                {
                    survey.used_masks.extend(oracle.reading_at(position)?.output.masks.clone());
                }
                if requests.list[write].retry {
                    let failure = oracle.check_idempotent(&context.order, write)?;
                    survey.not_idempotent.extend(failure.map(|anomaly| (write, anomaly)));
                }
            }
            oracle.learned.contexts.push(context);
        }

        survey.learned = oracle.learned;
        Ok(survey)
    }

    /// Returns whether the state shows the effect of a surveyed request.
    pub fn is_visible(&self, request: usize) -> bool {
        self.learned.context_of(request).is_some_and(|context| context.changes_state)
    }
}
