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

use super::processes::{Processes, hash};
use crate::evidence::Fact;
use crate::evidence::recovery::{Controls, Health, NAME};
use crate::kinds::ALL_KINDS;
use crate::options::ClientKind;
use crate::protocol::{Attempt, Course, Detail, Patience, Ran, Request, Shown};
use crate::scenario::config::{Config, Rule, Settings};
use crate::scenario::text::parse_case;
use crate::scenario::timing::FINISH_TIMEOUT;
use crate::scenario::{ServiceCase, faults, scenes, starts};
use checkers::Verdict;
use explorer::campaign::Rank;
use history::requests::Serial;
use world::parts::AnyKind;
use world::{Call, FaultKind, Faults};

/// The most controls to remember.
const MAX_CONTROLS: usize = 1000;

impl Processes {
    /// Like [`Self::check_recovery`], but also checks a case in which only replies differ. A user
    /// may accept those, and a service that then stays down must still fail.
    pub(super) fn check_recovery_past_replies(
        &self,
        request: &Request,
        case: &ServiceCase,
        mut ran: Ran,
    ) -> Ran {
        let is_reply = ran.outcome.verdict.anomaly().map(Rank::of) == Some(Rank::Reply);
        if !is_reply || !Settings::of(&case.nodes).follows(Rule::RecoveryPastReplies) {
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
        let Some(case) = case_as_run(request, &first) else { return first };

        let effective = effective_faults(&first);
        let exempt = self.exempt_faults().only(effective).without(request.attempt.omitted);
        let has_only_exempt_faults = !effective.is_empty() && exempt == effective;
        let is_check_off = self.options.allow_unchecked.contains(&NAME);
        let predates_check = Settings::of(&case.nodes).extra_wait_s.is_none();
        if is_check_off || has_only_exempt_faults || predates_check {
            // The system need not recover. Final exits and `available_during` are still judged.
            first.observed.rounds.clear();
            first.observed.exits.clear();
        }

        let mut ran = self.compare_with_controls(request, &case, first);
        if exempt.is_empty() || !violates_progress(&ran.outcome.verdict) {
            return ran;
        }

        // Example: partitions are exempt, and the case has a partition and a crash. The violation
        // stands only if the crash alone also prevents recovery.
        let rerun = self.run(request_without(request, case, exempt.and(request.attempt.omitted)));
        if let Verdict::Unknown(why) = &rerun.outcome.verdict {
            return mark_unknown(ran, "without the exempt faults", why);
        }
        if !violates_progress(&rerun.outcome.verdict) {
            ran.outcome.verdict = Verdict::Holds;
        }
        ran
    }

    /// Returns the kinds of faults that `allow_unchecked` lists.
    fn exempt_faults(&self) -> Faults {
        let names = self.options.allow_unchecked.iter();
        names.filter_map(|name| name.parse::<AnyKind>().ok()).fold(Faults::NONE, Faults::with)
    }

    /// Runs as many controls as `first` needs, and then a longer run if they do not explain it.
    fn compare_with_controls(&self, request: &Request, case: &ServiceCase, mut first: Ran) -> Ran {
        // The cases of a batch share the control without calls, so it is cheap and comes first.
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
            self.rerun_with_more_time(request, case, &first, &controls)
        } else {
            first
        };

        // An undecided failure is no violation, but must not pass silently.
        ran.evidence.facts.extend(ran.observed.undecided(&controls));
        if ran.observed.health(&controls) == Health::Undecided {
            ran.drift
                .push("an operation fails after the heal, and may or may not be refused".into());
        }
        ran
    }

    /// Runs a case again, with all the time that its system may take.
    fn rerun_with_more_time(
        &self,
        request: &Request,
        case: &ServiceCase,
        first: &Ran,
        controls: &Controls,
    ) -> Ran {
        let run = |patience| {
            let attempt = Attempt { patience, ..request.attempt.clone() };
            self.run_once(Request { attempt, ..request.clone() })
        };
        let has_final =
            matches!(self.options.client_kind, ClientKind::Programs { has_final: true, .. });

        // Cases from earlier releases have no recovery phase. They ask once, after a long wait.
        let mut ran = run(match Settings::of(&case.nodes).watch_s {
            Some(_) => Patience::Repeats(Box::new(controls.clone())),
            None => Patience::Waits,
        });
        match ran.outcome.verdict.clone() {
            Verdict::Unknown(why) => return mark_unknown(ran, "with more time to recover", &why),
            Verdict::Violated(_) => return ran,
            Verdict::Holds => {}
        }

        let who = if has_final { "final" } else { "a client" };
        ran.outcome.verdict = ran.observed.verdict(controls, who);
        let was_healthy = first.observed.health(controls) == Health::Healthy;
        let is_healthy = ran.observed.health(controls) == Health::Healthy;
        let has_recovered_late = is_healthy && !was_healthy && ran.outcome.verdict.holds();

        // Only a final command that has succeeded late needs a second look.
        if !has_final || !has_recovered_late {
            return ran;
        }

        // A check that rejects a repeated final command proves nothing: an earlier round may have
        // changed the state, say by draining a queue. So run that command only once, but late.
        if ran.observed.has_objection {
            let late = run(Patience::Waits);
            let is_well = late.outcome.verdict.holds() && late.observed.is_explained(controls);
            if is_well || late.outcome.verdict.is_violated() {
                ran = late;
            }
        }
        ran.evidence.facts.insert(Fact::SlowRecovery);
        ran
    }

    /// Returns the run of a case without its faults. Results are cached, because cases that differ
    /// only in their faults, as many do while shrinking, have the same control.
    pub(super) fn control(
        &self,
        request: &Request,
        case: ServiceCase,
        serial: Option<Serial>,
    ) -> Ran {
        let mut request = control_request(request, case);
        let key = (hash(&request.case), serial.clone());
        request.attempt.serial = serial;

        if let Some(known) = self.memory().controls.get(&key) {
            return known.clone();
        }

        let ran = self.run_once(request);
        let controls = &mut self.memory().controls;
        if controls.len() >= MAX_CONTROLS {
            controls.clear();
        }
        controls.entry(key).or_insert(ran).clone()
    }

    /// Returns why a run that holds has checked nothing, if so. Implements `Traced::unchecked`.
    pub(super) fn why_vacuous(&self, text: &str, ran: &Ran) -> Option<String> {
        let case = parse_case(text).ok()?;
        let request = self.request(text, Course::Planned, Detail::Outcome);
        let (operations, _) = ran.outcome.operations;
        if !ran.outcome.verdict.holds() || operations == 0 {
            return None;
        }

        // A function that never works, say because its URL is wrong, cannot reveal a bug.
        let control = || self.control(&request, case.clone(), None);
        for function in ran.observed.broken() {
            let is_exempt = self.options.allow_unchecked.contains(&function);
            if !is_exempt && control().observed.broken().contains(function) {
                return Some(format!(
                    "the case checked nothing: {function} fails even without faults"
                ));
            }
        }

        ran.evidence.why_vacuous(|| control().evidence)
    }
}

/// Returns a case without calls. It is the same for all cases with one shared start.
pub(super) fn idle(case: &ServiceCase) -> ServiceCase {
    let mut idle = match starts::prefix(case) {
        Some(shared_start) => ServiceCase { end_at: FINISH_TIMEOUT, ..shared_start },
        None => ServiceCase { calls: Vec::new(), ..case.clone() },
    };
    scenes::set_scene(&mut idle, scenes::scene_of(case));
    idle
}

/// Returns the kinds of the faults in a run's evidence.
fn effective_faults(ran: &Ran) -> Faults {
    ran.evidence.faults.iter().fold(Faults::NONE, |kinds, (fault, ..)| kinds.with(fault.kind))
}

fn violates_progress(verdict: &Verdict) -> bool {
    verdict.anomaly().is_some_and(|anomaly| anomaly.checker == "progress")
}

/// Withdraws the verdict of `ran`, because a run that it depends on has none.
fn mark_unknown(mut ran: Ran, which: &str, why: &str) -> Ran {
    let why = format!("recovery is undecided, because the run {which} failed: {why}");
    ran.outcome.verdict = Verdict::Unknown(why);
    ran
}

/// Returns the request for a case without any faults.
pub(super) fn control_request(request: &Request, mut case: ServiceCase) -> Request {
    case.nodes.iter_mut().for_each(Config::remove_faults);
    Settings::update(&mut case.nodes, |settings| {
        settings.eager = false;
        settings.hangs_up_early = false;
    });
    request_without(request, case, ALL_KINDS)
}

/// Returns the request for a case without some kinds of faults.
fn request_without(request: &Request, mut case: ServiceCase, omitted: Faults) -> Request {
    case.faults.retain(|fault| !omitted.has(fault.kind.kind()));
    for node in &mut case.nodes {
        node.faults.retain(|fault| !omitted.includes(fault.effect.kind()));
    }
    if omitted.has(FaultKind::Loss) {
        case.network.loss = 0;
    }
    if omitted.has(FaultKind::Delay) {
        case.network.delay = 0;
    }

    Request {
        case: toml::to_string(&case).unwrap_or_default(),
        course: Course::Planned,
        attempt: Attempt { omitted, ..Attempt::default() },
        detail: Detail::Outcome,
        shown: Shown::default(),
        logs: false,
        ..request.clone()
    }
}

/// Returns a request's case, with the calls and faults that the scheduler has chosen.
pub(super) fn case_as_run(request: &Request, ran: &Ran) -> Option<ServiceCase> {
    let mut case = parse_case(&request.case).ok()?;
    if let Some(scheduled) = ran.scheduled.clone() {
        // A scheduled call names its operation by an index into the planned calls.
        let call = |Call { id, at, client, to, op }: Call<usize>| {
            Some(Call { id, at, client, to, op: case.calls.get(op)?.op.clone() })
        };
        case.calls = scheduled.calls.into_iter().map(call).collect::<Option<_>>()?;
        case.heal_at = scheduled.heal_at;
        case.end_at = scheduled.end_at;
        case.network = scheduled.network;
        case.faults = scheduled.faults;
        if let Some(text) = &scheduled.own_faults {
            faults::set_from_text(&mut case.nodes, text);
        }
    }
    Some(case)
}
