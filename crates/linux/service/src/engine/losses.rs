//! Checks that a machine which `may_lose` has excused stays down because of its disk.
//!
//! A power loss does more than discard writes: it also leaves connections half open. A member that
//! cannot rejoin for that reason has a bug, even if it has lost a line of its log too. So such a
//! case runs again with power losses that keep every write. No machine is excused for those, and
//! one that still cannot start fails the case.

use super::controls::{case_as_run, request_for};
use super::processes::Processes;
use crate::evidence::Fact;
use crate::protocol::{Ran, Request};
use checkers::Verdict;

impl Processes {
    /// Returns `ran`, unless it has lost a machine and its case fails with intact disks.
    pub(super) fn check_losses(&self, request: &Request, mut ran: Ran) -> Ran {
        let has_lost_machine =
            ran.evidence.facts.iter().any(|fact| matches!(fact, Fact::Lost { .. }));
        if !has_lost_machine || !ran.has_lost_writes || !ran.outcome.verdict.holds() {
            return ran;
        }
        let Some(original) = case_as_run(request, &ran) else {
            ran.outcome.verdict = undecided("its case could not be rebuilt");
            return ran;
        };

        let mut case = original.clone();
        case.nodes.iter_mut().for_each(|node| node.choices.lost = Some(Vec::new()));
        // A write whose sync has failed is lost in any case.
        if case.nodes == original.nodes {
            return ran;
        }

        let intact = self.run(request_for(request, &case));
        match &intact.outcome.verdict {
            Verdict::Holds => {}
            Verdict::Unknown(why) => ran.outcome.verdict = undecided(why),
            // That run is the one to show. A replay of the case gets here in the same way.
            Verdict::Violated(_) => return Ran { scheduled: ran.scheduled, ..intact },
        }
        ran
    }
}

fn undecided(why: &str) -> Verdict {
    Verdict::Unknown(format!(
        "a machine stayed down, and the run that shows whether its disk is to blame failed: {why}"
    ))
}
