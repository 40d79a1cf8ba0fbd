//! Decides whether a failure needs the damage to a file in `/tmp` that other machines have read.
//!
//! Such a file may be the test's own *note*, such as a list of the jobs that a worker has run. A
//! client that misses a line in it has then found no bug. So the case runs again with power losses
//! that spare the file. A failure of that run is real, and otherwise the verdict stays unknown.

use super::controls::{case_as_run, request_for};
use super::processes::Processes;
use crate::evidence::Fact;
use crate::protocol::{Ran, Request};
use std::path::PathBuf;

impl Processes {
    /// Returns `ran`, unless it has failed after damage to notes, and also fails without that.
    pub(super) fn check_notes(&self, request: &Request, ran: Ran) -> Ran {
        let mut attempt = request.attempt.clone();
        for fact in &ran.evidence.facts {
            if let Fact::DamagedNote(path) = fact
                && !attempt.spared_notes.contains(&PathBuf::from(path))
            {
                attempt.spared_notes.push(path.into());
            }
        }
        // Each rerun spares more files than the one before, so this ends.
        if attempt == request.attempt {
            return ran;
        }
        let Some(case) = case_as_run(request, &ran) else { return ran };

        let spared = self.run(Request { attempt, ..request_for(request, &case) });

        // A run that fails is the one to show. A replay of the case gets here in the same way.
        if spared.outcome.verdict.is_violated() {
            Ran { scheduled: ran.scheduled, ..spared }
        } else {
            ran
        }
    }
}
