//! Tries a case of `[requests]` without starting its commands after the faults.
//!
//! Such a case reads the state up to three times, and repeats a request. If serial runs show that a
//! command only makes fixed requests and prints their replies, the harness can send those itself.
//!
//! Only a pass counts. In it, the servers have answered as in a serial run, where the real commands
//! have run. After any other result, the case runs again with those commands. The timing of the two
//! runs differs, so a case records whether it is tried in this way, and thus has one digest.

use super::processes::{Processes, hash};
use crate::judging::Judge;
use crate::protocol::{Attempt, Course, Detail, Ran, Request};
use crate::scenario::ServiceCase;
use crate::scenario::config::Settings;
use crate::scenario::sweep::Rehearsals as _;
use explorer::Finding;

impl Processes {
    /// Returns the run of a case with shortcuts, if it has any and passes with them.
    pub(super) fn pass_with_shortcuts(
        &self,
        judge: &dyn Judge,
        request: &Request,
        case: &ServiceCase,
    ) -> Option<Ran> {
        let key = hash(&request.case);
        let is_plain = request.attempt == Attempt::default()
            && !matches!(request.course, Course::Branched(..));
        if !Settings::of(&case.nodes).shortcuts
            || !is_plain
            || self.memory().failed_with_shortcuts.contains(&key)
        {
            return None;
        }

        // After another start, the setup has left other tokens.
        let runs = Some(self.runs(case)).filter(|runs| runs.shares_start())?;
        let shortcuts = Some(judge.shortcuts(&*runs)).filter(|all| !all.is_empty())?;
        let attempt = Attempt { shortcuts, ..Attempt::default() };
        let pass = |plain: Request| {
            let quick = Request { attempt: attempt.clone(), course: request.course, ..plain };
            let ran = self.run_judged(judge, &quick, case);
            if ran.outcome.verdict.is_violated() {
                self.memory().failed_with_shortcuts.insert(key);
            }
            ran.outcome.verdict.holds().then_some(ran)
        };

        // A user who watches must see only the run that counts.
        if self.limits.loud && request.detail == Detail::Sources {
            pass(self.warm_request(&request.case, Detail::Outcome))?;
        }
        pass(request.clone())
    }
}

/// Returns a finding whose case, and so each of its variants, starts with the real commands.
pub(crate) fn without_shortcuts(finding: &Finding) -> Finding {
    let case = toml::from_str::<ServiceCase>(&finding.case).ok();
    match case.filter(|case| Settings::of(&case.nodes).shortcuts) {
        Some(case) => Finding { case: text_without_shortcuts(&case), ..finding.clone() },
        None => finding.clone(),
    }
}

pub(super) fn text_without_shortcuts(case: &ServiceCase) -> String {
    let mut case = case.clone();
    Settings::update(&mut case.nodes, |settings| settings.shortcuts = false);
    toml::to_string(&case).unwrap_or_default()
}
