//! Keeps count of the commands whose outcome is unknown, so that a report can quote them.
//!
//! Faults make many operations fail, and followers refuse others. Such an operation is *uncounted*:
//! it is not recorded as a success. If one of them was really a success or a read of a lost key,
//! the test checks less than it seems to, and only the user can recognize that from the output.
//!
//! A *sample* is the output of the same command before the faults.

use super::Run;
use super::recovery::fingerprint;
use service::driver::{Fact, UncountedOutput};
use std::collections::BTreeMap;

/// The value of a command that has no `$TRIBUNAL_VALUE`. Those of updates start at 1.
pub(super) const NO_VALUE: u32 = 0;

/// A command that does not count as a success.
pub(super) struct Uncounted {
    /// Completes a sentence about the command, as in "prints `busy`, unlike a success".
    pub(super) text: String,
    pub(super) cause: Cause,
}

/// The reason why a command does not count.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Cause {
    /// The exit status, a reply, a timeout or the key `success` shows a failure.
    Failed,
    /// The command reported no failure, but its output matches a sample that did not work.
    Refused,
    /// The command reported no failure, but its output matches no sample.
    Unfamiliar,
}

impl Uncounted {
    pub(super) fn failed(text: impl Into<String>) -> Self {
        Self { text: text.into(), cause: Cause::Failed }
    }
}

/// The results of a run's commands.
#[derive(Default)]
pub(super) struct Tally {
    /// The outputs that were not counted, by their `group`.
    outputs: BTreeMap<u32, UncountedOutput>,
    /// How often each command has run while no fault was active.
    calm_runs: BTreeMap<String, u32>,
}

impl Run<'_> {
    /// Records the end of a command. `value` is its `$TRIBUNAL_VALUE`.
    pub(super) fn note_result(&self, command: &str, value: u32, why: Option<&Uncounted>) {
        let is_calm = self.driver.faults().is_calm();
        let tally = &mut *self.tally.borrow_mut();
        *tally.calm_runs.entry(command.to_owned()).or_default() += u32::from(is_calm);

        let Some(Uncounted { text, cause }) = why else { return };
        let group = fingerprint(&format!("{text} {command}"), &value.to_string()) as u32;
        let output = tally.outputs.entry(group).or_insert_with(|| UncountedOutput {
            command: command.to_owned(),
            group,
            example: text.clone(),
            has_ended_well: *cause != Cause::Failed,
            times: 0,
            unexplained: 0,
        });
        output.times += 1;
        output.unexplained += u32::from(is_calm && *cause == Cause::Unfamiliar);
    }

    /// Adds the results so far to the case's evidence.
    pub(super) fn report_uncounted(&self) {
        let Tally { outputs, calm_runs } = self.tally.take();
        let evidence = self.driver.evidence();

        for output in outputs.into_values() {
            evidence.add_fact(Fact::Uncounted(output));
        }
        for (command, runs) in calm_runs {
            evidence.add_fact(Fact::CalmRuns { command: command.to_owned(), runs });
        }
    }
}
