//! Makes the further runs that [`evidence::recovery`](crate::evidence::recovery) needs.
//!
//! A system must stay up and answer again after its faults. Each run costs real time, so a case
//! stops at the first of these steps that decides it:
//!
//! 1. The first run gives the system little time. Usually it answers, and no machine keeps exiting.
//! 2. The *controls* run: the case without faults, first without its calls and then with them. A
//!    failure that they share, such as "sold out", is normal for the system.
//! 3. The case runs again with the whole recovery phase, because the system may only be slow.
//!
//! `allow_unchecked` may list *exempt* kinds of faults, from which a system need not recover. A
//! failure to recover then counts only if it also happens without those faults.

use super::controls::{case_as_run, idle, request_without};
use super::processes::Processes;
use crate::evidence::Fact;
use crate::evidence::recovery::{self, Controls, Health, LIMIT, no_recovery};
use crate::kinds::ALL_KINDS;
use crate::protocol::{Attempt, Patience, Ran, Request};
use crate::scenario::ServiceCase;
use crate::scenario::config::Config;
use crate::test::Recovery;
use checkers::Verdict;
use explorer::search::Rank;
use world::{FaultKind, Faults};

const REJECTED_REPEAT: &str = "`final` gets its answers only when it is repeated, and a check then \
    rejects them. Its first run may have changed the state, so make it retry each request itself";

impl Processes {
    /// Checks the recovery of a case of `[requests]`, even if its replies differ from those of
    /// every serial run while its state does not.
    ///
    /// For example, a repeated request gets 409 instead of 200. A user may accept that with
    /// `ignore`, and a service that then stays down must still fail.
    pub(super) fn check_recovery_despite_replies(&self, request: &Request, mut ran: Ran) -> Ran {
        let is_reply = ran.outcome.verdict.anomaly().map(Rank::of) == Some(Rank::Reply);
        if !is_reply {
            return self.check_recovery(request, ran);
        }

        // Judge the recovery as if the user had accepted the replies.
        let mut accepted = Ran { horizon: None, ..ran.clone() };
        accepted.outcome.verdict = Verdict::Holds;
        let recovered = self.check_recovery(request, accepted);

        match &recovered.outcome.verdict {
            // A failure to recover is worse than a reply that differs, so it is the one to report.
            Verdict::Violated(_) => return recovered,
            Verdict::Holds => ran.evidence = recovered.evidence,
            // The replies differ in any case, but accepting them must not count as a pass.
            Verdict::Unknown(why) => {
                ran.evidence.forget_checks();
                ran.evidence.facts.insert(Fact::Unchecked(why.clone()));
            }
        }
        ran
    }

    /// Returns the final result of a case, given its `first` run.
    pub(super) fn check_recovery(&self, request: &Request, mut first: Ran) -> Ran {
        // Most cases end here: they have already failed, or the system is plainly well again.
        if !first.outcome.verdict.holds() || first.observed.is_settled(&Controls::default()) {
            return first;
        }
        let Some(case) = case_as_run(request, &first) else {
            first.outcome.verdict = undecided("without faults", "its case could not be rebuilt");
            return first;
        };

        let effective = effective_faults(&first);
        let exempt = self.exempt_faults().only(effective).without(request.attempt.omitted);
        let has_only_exempt_faults = !effective.is_empty() && exempt == effective;
        let has_no_phase = self.test.policy().recovery != Recovery::Phase;
        if self.is_recovery_off() || has_only_exempt_faults || has_no_phase {
            // The system need not recover. Final exits and `available_during` are still judged.
            first.observed.rounds.clear();
            first.observed.probes.clear();
            first.observed.exits.clear();
        }

        let mut ran = self.compare_with_controls(request, &case, first);
        if exempt.is_empty() || !violates_progress(&ran.outcome.verdict) {
            return ran;
        }

        // Example: partitions are exempt, and the case has a partition and a crash. The violation
        // stands only if the crash alone also prevents recovery.
        let rerun = self.run(request_without(request, case, exempt.and(request.attempt.omitted)));
        ran.outcome.verdict = judge_by_rerun(ran.outcome.verdict, &rerun.outcome.verdict);
        ran
    }

    /// Judges a change of the members that has kept failing. Its control is the same replacement
    /// without any other fault. If that fails too, the test's command may be wrong, and the case
    /// keeps its doubt.
    pub(super) fn check_replacement(&self, request: &Request, mut ran: Ran) -> Ran {
        let failure = ran.evidence.facts.iter().find_map(|fact| match fact {
            Fact::Unreplaced(last) => Some(last),
            _ => None,
        });
        let is_exempt =
            self.is_recovery_off() || !self.exempt_faults().only(effective_faults(&ran)).is_empty();
        let Some(last) = failure.filter(|_| ran.outcome.verdict.holds() && !is_exempt) else {
            return ran;
        };
        let Some(mut case) = case_as_run(request, &ran) else { return ran };

        case.nodes.iter_mut().for_each(Config::remove_faults);
        case.anchors.clear();
        let others = ALL_KINDS.without(Faults::of(&[FaultKind::Replace]));
        let control = self.run_once(request_without(request, case, others)).evidence.facts;
        if control.contains(&Fact::Replaced) || control.contains(&Fact::Removed) {
            let message = format!(
                "a change of the members still fails {LIMIT:?} after the faults, although it works \
                 without them. Either the cluster is stuck, or the change is not safe to \
                 repeat\n  {last}"
            );
            ran.outcome.verdict = Verdict::Violated(no_recovery("replace", message));
        }
        ran
    }

    fn is_recovery_off(&self) -> bool {
        self.test.rules.allows(recovery::NAME)
    }

    /// Returns the kinds of faults that `allow_unchecked` lists.
    fn exempt_faults(&self) -> Faults {
        let names = self.test.rules.allow_unchecked.iter();
        names.filter_map(|name| name.parse().ok()).fold(Faults::NONE, Faults::with)
    }

    /// Runs as many controls as `first` needs, and then a longer run if they do not explain it.
    fn compare_with_controls(&self, request: &Request, case: &ServiceCase, mut first: Ran) -> Ran {
        // The cases of a batch share the control without calls, so it is cheap and comes first. If
        // it has no verdict, the control with calls still decides, unless it has none either.
        let mut controls = Controls::default();
        if !first.observed.is_settled(&controls) {
            controls.without_calls = self.control(request, idle(case), None).observed;
        }
        if first.observed.is_settled(&controls) {
            return first;
        }

        let control = self.control(request, case.clone(), None);
        if let Verdict::Unknown(why) = &control.outcome.verdict {
            return mark_unknown(first, "without faults", why);
        }
        controls.with_calls = control.observed;

        first.outcome.verdict = first.observed.early_verdict(&controls);
        let needs_more_time =
            first.outcome.verdict.holds() && !first.observed.is_explained(&controls);
        let mut ran = if needs_more_time {
            let _announced = self.ledger.announce_rerun();
            self.rerun_with_more_time(request, &first, &controls)
        } else {
            first
        };

        // An undecided failure is no violation, but must not pass silently.
        ran.evidence.facts.extend(ran.observed.undecided(&controls));
        if matches!(ran.observed.health(&controls), Health::Undecided | Health::Refused) {
            ran.drift
                .push("an operation fails after the heal, and may or may not be refused".into());
        }
        ran
    }

    /// Runs a case again, with all the time that its system may take.
    fn rerun_with_more_time(&self, request: &Request, first: &Ran, controls: &Controls) -> Ran {
        let run = |patience| {
            let attempt = Attempt { patience, ..request.attempt.clone() };
            self.run_once(Request { attempt, ..request.clone() })
        };
        let has_final = self.test.programs().is_some_and(|programs| programs.has_final);

        let mut ran = run(Patience::Repeats(Box::new(controls.clone())));
        match ran.outcome.verdict.clone() {
            Verdict::Unknown(why) => return mark_unknown(ran, "with more time to recover", &why),
            Verdict::Violated(_) => return ran,
            Verdict::Holds => {}
        }

        // A cluster's client has no repeats: its rounds are in the history.
        let is_repeated = has_final && ran.observed.has_added_requests;
        let who = if is_repeated { "final" } else { "a client" };
        ran.outcome.verdict = ran.observed.verdict(controls, who);
        let was_healthy = first.observed.health(controls) == Health::Healthy;
        let is_healthy = ran.observed.health(controls) == Health::Healthy;
        let has_recovered_late = is_healthy && !was_healthy && ran.outcome.verdict.holds();

        // Only a final command that has succeeded in a repeat needs a second look.
        if !is_repeated || !has_recovered_late {
            return ran;
        }

        // A check that rejects a repeated final command proves nothing: an earlier round may have
        // changed the state, say by draining a queue. So run that command only once, but late.
        if ran.observed.has_objection {
            let late = run(Patience::Waits);
            let is_well = late.outcome.verdict.holds() && late.observed.is_explained(controls);
            if is_well || late.outcome.verdict.is_violated() {
                ran = late;
            } else {
                ran.evidence.facts.insert(Fact::doubtful(recovery::NAME, REJECTED_REPEAT));
            }
        }
        ran.evidence.facts.insert(Fact::SlowRecovery);
        ran
    }
}

/// Returns the kinds of the faults in a run's evidence.
fn effective_faults(ran: &Ran) -> Faults {
    ran.evidence.faults.iter().fold(Faults::NONE, |kinds, (fault, ..)| kinds.with(fault.kind))
}

fn violates_progress(verdict: &Verdict) -> bool {
    verdict.anomaly().is_some_and(|anomaly| anomaly.checker == "progress")
}

/// Judges a failure to recover by the verdict of the case's rerun without its exempt faults.
fn judge_by_rerun(failure: Verdict, rerun: &Verdict) -> Verdict {
    const WHICH: &str = "without the exempt faults";
    match rerun {
        Verdict::Holds => Verdict::Holds,
        Verdict::Violated(_) if violates_progress(rerun) => failure,
        // `check_recovery_despite_replies` has judged this run, and found no failure to recover.
        Verdict::Violated(anomaly) if Rank::of(anomaly) == Rank::Reply => Verdict::Holds,
        // A run that violates any other check ends before its recovery is judged.
        Verdict::Violated(anomaly) => undecided(WHICH, &anomaly.message),
        Verdict::Unknown(why) => undecided(WHICH, why),
    }
}

/// Returns the verdict of a case whose recovery depends on a run that has failed.
fn undecided(which: &str, why: &str) -> Verdict {
    Verdict::Unknown(format!("recovery is undecided, because the run {which} failed: {why}"))
}

/// Withdraws the verdict of `ran`, because a run that it depends on has none.
fn mark_unknown(mut ran: Ran, which: &str, why: &str) -> Ran {
    ran.outcome.verdict = undecided(which, why);
    ran
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_rerun_that_holds_excuses_a_failure_to_recover() {
        let stuck = || Verdict::violated("progress", "no recovery", "no answer");
        assert_eq!(judge_by_rerun(stuck(), &Verdict::Holds), Verdict::Holds);
        assert_eq!(judge_by_rerun(stuck(), &stuck()), stuck());

        let stale = Verdict::violated("linearizable", "not linearizable", "a stale read");
        for rerun in [stale, Verdict::Unknown("a stale read".into())] {
            let verdict = judge_by_rerun(stuck(), &rerun);
            assert!(matches!(&verdict, Verdict::Unknown(why) if why.ends_with("a stale read")));
        }
    }
}
