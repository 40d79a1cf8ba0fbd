//! Decides whether a search in which no case failed has checked enough to hold.
//!
//! These rules judge only whole searches. A replay, a shrunk case and a saved case keep their own
//! verdicts.
//!
//! Each rule looks for one way in which a pass would be empty, such as faults that never hit a
//! call, or results that no checker saw. Its [`Reason`] makes the verdict unknown, and has the
//! remedy. A test accepts most of them by a name in `allow_unchecked`.
//!
//! The rules read the search's [`Totals`], which count the cases that have shown each [`Fact`].
//!
//! - A fault is *drawn* if a case contains it, and *effective* if it has had an effect there.
//! - A case is *unchecked* if no wrong result could have failed it, as when all its reads time out.
//! - An *entry* is a pattern of `ignore` or `--except`. It *hides* a case's checks if the ignored
//!   failure has left that case unchecked.
//! - A *system* is a test from a `tribunal.toml`. Its advice names that file's keys.

use super::{Check, Count, Fact, Hit, Totals};
use crate::kinds::DESTRUCTIVE;
use crate::test::{Source, Test, Varied};
use explorer::Report;
use explorer::trace::plural;
use std::cmp::Reverse;
use world::parts::{STOPPING, fault_word, fault_words};
use world::{FaultKind, Faults, Seed};

/// The fewest cases with a fault that allow a conclusion about it.
const MIN_CASES: u64 = 10;
/// The fewest attempts at an operation that allow the conclusion that it never succeeds.
const MIN_ATTEMPTS: u64 = 20;
/// The fewest cases after which an upgrade, a fault of `available_during` or a canceled saga must
/// have occurred.
const RARE_KIND_CASES: u64 = 40;
/// The fewest cases after which a test with `io_errors` must have met an injected error.
const IO_ERROR_CASES: u64 = 100;

/// The kinds of faults that affect only the traffic between machines.
pub(crate) const NETWORK_FAULTS: [FaultKind; 4] =
    [FaultKind::Cut, FaultKind::Delay, FaultKind::Loss, FaultKind::SlowLink];

/// The reason why faults on the network have had no effect.
pub(crate) const NO_TRAFFIC: &str = "no machine sent data to another";
/// The reason why a case that has matched an entry has checked nothing.
const IGNORED: &str = "the case ended in an ignored failure";
/// The reason why a case with a [`Fact::HardHistory`] has checked nothing.
pub(crate) const HARD_HISTORY: &str =
    "the checker gave up on the history, which is easier with fewer `calls` or clients";

/// The kinds of faults that must hit a call at least once. Each has the number of cases that must
/// contain it before that is required.
const MUST_HIT: [(FaultKind, u64); 7] = [
    (FaultKind::Crash, 12),
    (FaultKind::Restart, 12),
    (FaultKind::CrashLoop, 12),
    (FaultKind::PowerLoss, 12),
    (FaultKind::Reboot, 12),
    (FaultKind::Pause, 40),
    (FaultKind::Cut, 40),
];

/// A reason why a search's verdict is unknown.
pub(crate) struct Reason {
    pub(crate) text: String,
    /// A case that shows it. Unless the reason is among [`Searched::reasons_of_case`], it takes
    /// many such cases.
    pub(crate) seed: Option<Seed>,
}

impl From<String> for Reason {
    fn from(text: String) -> Self {
        Self { text, seed: None }
    }
}

/// A search and its settings.
pub(crate) struct Searched<'a> {
    pub(crate) report: &'a Report,
    pub(crate) totals: &'a Totals,
    pub(crate) test: &'a Test,
    /// The kinds of faults that it may generate.
    pub(crate) kinds: Faults,
    /// Each group of machines, with those of the kinds that can hit it.
    pub(crate) reach: Vec<(String, Faults)>,
    /// Whether a group has several machines.
    pub(crate) has_replicas: bool,
    /// The settings that the first run has declared.
    pub(crate) varied: Vec<Varied>,
    /// The entries of `ignore` and `--except`, to which [`Fact::Matched`] refers.
    pub(crate) patterns: Vec<String>,
}

impl Searched<'_> {
    /// Returns every reason why the search does not hold, the most basic first.
    pub(crate) fn reasons(&self) -> Vec<Reason> {
        let mut reasons = self.unsettled_doubts();
        reasons.extend(self.unreachable().map(Reason::from));
        reasons.extend(self.nothing_to_lose().map(Reason::from));
        reasons.extend(self.nothing_to_answer());
        reasons.extend(self.unexplained_outputs());
        reasons.extend(self.nothing_checked());
        reasons.extend(self.idle_checker());
        reasons.extend(self.failed_operations());
        reasons.extend(self.unchecked_faults());
        if self.report.cases >= RARE_KIND_CASES {
            reasons.extend(self.uncanceled_sagas().map(Reason::from));
        }
        reasons.extend(self.missed_faults().into_iter().map(Reason::from));
        reasons.extend(self.missed_service_faults().map(Reason::from));
        reasons.extend(self.missed_marks().into_iter().map(Reason::from));
        reasons
    }

    /// Returns the reasons that apply to a single seed too.
    pub(crate) fn reasons_of_case(&self) -> Vec<Reason> {
        let mut reasons = self.unsettled_doubts();
        reasons.extend(self.nothing_checked());
        reasons
    }

    /// Returns whether `allow_unchecked` has this name.
    pub(super) fn allows(&self, name: &str) -> bool {
        self.test.rules.allows(name)
    }

    /// Returns a reason with this text, unless `allow_unchecked` has `name`. The reason cites the
    /// seed, and says how to accept it.
    pub(super) fn unless_intended(&self, name: &str, seed: Seed, text: String) -> Option<Reason> {
        let word = fault_word(name);
        let text = format!(
            "{text}. See seed {seed}. If that is intended, set `allow_unchecked = [{word:?}]`"
        );
        (!self.allows(name)).then_some(Reason { text, seed: Some(seed) })
    }

    /// Returns a reason if the test lists faults, and none can hit any machine.
    fn unreachable(&self) -> Option<String> {
        let is_spared = self.reach.iter().all(|(_, kinds)| kinds.is_empty());
        (is_spared && !self.kinds.is_empty() && !self.totals.has(&Fact::ScriptedFault)).then(|| {
            format!(
                "no listed fault can reach any machine: {}. List them in a machine's own \
                 `faults` too",
                fault_words(self.kinds, ", ")
            )
        })
    }

    /// Returns a reason if the test lists a fault that destroys data, and no machine allows it.
    fn nothing_to_lose(&self) -> Option<String> {
        let reached = self.reach.iter().fold(Faults::NONE, |all, (_, kinds)| all.and(*kinds));
        let kind = self.kinds.only(DESTRUCTIVE).without(reached).iter().next()?;
        Some(format!("{kind} hits only a group that may lose a machine: call `Machine::may_lose`"))
    }

    /// Names the groups of a system that no case has stopped, although a listed kind could have.
    /// Returns `None` if at most one case has a verdict.
    pub(crate) fn undelivered(&self) -> Option<String> {
        let has_several_verdicts = self.report.cases > self.report.unknown + 1;
        if self.test.programs().is_none() || !has_several_verdicts {
            return None;
        }

        let stopped: Vec<_> =
            self.totals.checks.keys().flatten().flat_map(|fault| &fault.group).collect();
        let stopping = STOPPING.without(Faults::NONE.with(FaultKind::Upgrade));
        let mut names = Vec::new();
        for (group, kinds) in &self.reach {
            if !kinds.only(stopping).is_empty() && !stopped.contains(&group) {
                names.push(group.as_str());
            }
        }
        (!names.is_empty())
            .then(|| format!("no case has stopped {}: run more `seeds`", names.join(", ")))
    }

    /// Returns a reason if no case checked anything.
    pub(crate) fn nothing_checked(&self) -> Option<Reason> {
        let (unchecked, all) = self.totals.unchecked(&None)?;
        let text = format!("nothing was checked: {}", self.cause_and_entries());
        (unchecked.cases == all).then_some(Reason { text, seed: Some(unchecked.seed) })
    }

    /// Returns a reason if the test has a checker of histories, and only other checks saw results.
    fn idle_checker(&self) -> Option<Reason> {
        let has_history = self.test.programs().is_some_and(|programs| programs.has_history);
        let is_idle = has_history && self.totals.checked_by(|check| *check == Check::History) == 0;
        // If nothing else has checked anything either, that is the reason to report.
        if !is_idle || self.nothing_checked().is_some() {
            return None;
        }

        let (why, count) = self.totals.facts.iter().find_map(|(fact, count)| match fact {
            Fact::Unchecked(why) => Some((why, count)),
            _ => None,
        })?;
        let text = format!("the checker judged no result in any case: {why}");
        self.unless_intended("history", count.seed, text)
    }

    /// Returns the most common reason why a case checked nothing.
    pub(crate) fn commonest_cause(&self) -> &str {
        let causes = self.totals.facts.iter().filter_map(|(fact, count)| match fact {
            Fact::Unchecked(why) => Some((count.cases, &**why)),
            Fact::Ignored => Some((count.cases, IGNORED)),
            Fact::HardHistory => Some((count.cases, HARD_HISTORY)),
            _ => None,
        });
        causes.max().map_or("no assertion was evaluated", |(_, why)| why)
    }

    /// Like [`Self::commonest_cause`], with any entries of `ignore` that have hidden checks.
    fn cause_and_entries(&self) -> String {
        self.with_entries(self.commonest_cause())
    }

    /// Adds to a cause the entries of `ignore` that have left cases unchecked, broadest first.
    fn with_entries(&self, cause: &str) -> String {
        let hidden = |entry| self.totals.cases(&Fact::Matched { entry, hides_checks: true });
        let mut entries: Vec<_> =
            (0..self.patterns.len()).filter(|&entry| hidden(entry) > 0).collect();
        entries.sort_by_key(|&entry| Reverse(hidden(entry)));

        let mut parts = vec![cause.to_owned()];
        for entry in entries {
            let cases = plural(hidden(entry) as usize, "case");
            parts.push(format!("the entry `{}` hides {cases}", self.patterns[entry]));
        }
        parts.join("; ")
    }

    /// Returns the entries of `ignore` that no case has matched, if every case of a sweep of this
    /// size has a verdict. A shorter search may just not have reached their bugs.
    pub(crate) fn unmatched_entries(&self, sweep_cases: u64) -> Vec<String> {
        let totals = self.totals;
        // Count the swept cases, whether or not their fault has struck.
        let swept = totals.cases(&Fact::Swept(true)) + totals.cases(&Fact::Swept(false));
        if swept < sweep_cases || self.report.unknown > 0 {
            return Vec::new();
        }

        let mut unmatched = Vec::new();
        for (entry, pattern) in self.patterns.iter().enumerate() {
            let has_matched = |hides_checks| totals.has(&Fact::Matched { entry, hides_checks });
            if !has_matched(true) && !has_matched(false) {
                unmatched.push(pattern.clone());
            }
        }
        unmatched
    }

    /// Returns a reason for each operation that has never succeeded. A checker accepts any number
    /// of failures, so a client with a wrong URL would otherwise pass.
    fn failed_operations(&self) -> Vec<Reason> {
        let mut reasons = Vec::new();
        for (kind, &(attempts, successes, seed)) in &self.totals.operations {
            if successes == 0 && attempts >= MIN_ATTEMPTS {
                let detail = self.commonest_output(kind).map_or_else(
                    || "fix the client, or choose arguments that can succeed".to_owned(),
                    |output| format!("most often, {output}"),
                );
                let text = format!(
                    "the operation {kind:?} never succeeded, in {attempts} attempts: {detail}"
                );
                reasons.extend(self.unless_intended(kind, seed, text));
            }
        }
        reasons
    }

    /// Returns a reason for each fault after which most cases checked nothing, and one if most of
    /// all cases checked nothing. For example, if clients never reconnect after a crash, no result
    /// can show that the crash has lost data.
    fn unchecked_faults(&self) -> Vec<Reason> {
        let is_allowed = |kind| {
            self.test.rules.allow_unchecked.iter().any(|allowed| allowed.parse() == Ok(kind))
        };

        let mut reasons = Vec::new();
        for hit in self.totals.checks.keys().flatten().filter(|hit| !is_allowed(hit.kind)) {
            reasons.extend(self.unchecked_after(hit));
        }

        // If the cases with some fault may go unchecked, those alone can be the majority. So the
        // rule for all cases applies only if the test allows that for none of its faults.
        if !self.totals.checks.keys().flatten().any(|hit| is_allowed(hit.kind))
            && let Some((unchecked, all)) = self.mostly_unchecked(&None)
        {
            let cases = unchecked.cases;
            let why = self.cause_and_entries();
            let text = format!("{cases} of {all} cases checked nothing: {why}");
            reasons.extend(self.unless_intended("cases", unchecked.seed, text));
        }
        reasons
    }

    /// Returns a reason if most cases with this fault checked nothing after it.
    fn unchecked_after(&self, hit: &Hit) -> Option<Reason> {
        let (unchecked, all) = self.mostly_unchecked(&Some(hit.clone()))?;

        let Hit { kind, group } = hit;
        let word = fault_word(kind.name());
        let advice = self.advise_on_unchecked(unchecked.cases);
        let on = group.as_ref().map_or_default(|group| format!(" on {group}"));
        let text = format!(
            "in {} of {all} cases with the fault {word}{on}, no later result was checked. {advice}",
            unchecked.cases
        );
        self.unless_intended(kind.name(), unchecked.seed, text)
    }

    /// Returns the remedy if this many cases checked nothing after a fault.
    fn advise_on_unchecked(&self, cases: u64) -> String {
        // Advice on the workload would mislead if `ignore` explains most unchecked cases.
        let all_unchecked = self.totals.unchecked(&None).map_or(0, |(count, _)| count.cases);
        let ignored = self.totals.cases(&Fact::Ignored);
        if 2 * ignored > cases.max(all_unchecked) {
            return format!("Most often {}", self.with_entries(IGNORED));
        }
        if 2 * self.totals.cases(&Fact::HardHistory) > cases.max(all_unchecked) {
            return format!("Most often {HARD_HISTORY}");
        }

        let advice = match self.test.policy().source {
            Source::File => {
                "Read the state in `final`, and check that machines and clients recover"
            }
            Source::Code => {
                "Read the state after `heal`. If a node is slow to start, set `startup_time`. \
                 Check that clients reconnect, and that a restarted node does not wait for a \
                 stale lock file"
            }
        };
        advice.to_owned()
    }

    /// Returns the unchecked cases and the number of all, if the former are a clear majority.
    fn mostly_unchecked(&self, hit: &Option<Hit>) -> Option<(Count, u64)> {
        self.totals.unchecked(hit).filter(|(unchecked, all)| self.is_most(unchecked.cases, *all))
    }

    /// Returns whether `cases` are a clear majority of `all`: more than one standard deviation
    /// above half, such as 56 of 100. A script injects the same faults in each case, so with one,
    /// even a short search is enough if all its cases agree.
    pub(super) fn is_most(&self, cases: u64, all: u64) -> bool {
        let is_scripted =
            self.test.policy().has_fixed_script && self.totals.has(&Fact::ScriptedFault);
        // For `all` tosses of a fair coin, the standard deviation is half the root of `all`.
        let is_clear_majority = all >= MIN_CASES && 2 * cases > all + all.isqrt();
        (is_scripted && cases == self.report.cases) || is_clear_majority
    }

    /// Returns the reasons why some faults had no effect, or none that a check could have seen.
    fn missed_faults(&self) -> Vec<String> {
        let Self { report, totals, test, .. } = self;
        let tally = |kind: FaultKind| report.faults.get(kind.name()).copied().unwrap_or_default();
        let mut reasons = Vec::new();
        let advice = match test.policy().source {
            Source::File => "make the clients run longer",
            Source::Code => "call `serve` before `clients`, set a longer `fault_period`",
        };

        for (kind, enough) in MUST_HIT {
            if tally(kind).drawn >= enough && tally(kind).effective == 0 {
                let word = fault_word(kind.name());
                reasons.push(format!(
                    "{word} hit no call in {} cases, because no node was serving clients at the \
                     time: {advice}, or leave {word} out of `faults`",
                    tally(kind).drawn
                ));
            }
        }

        // Faults on the network alone have no effect without traffic. `delay` does not count,
        // because tests from before `faults = "none"` list it alone to ask for a calm run.
        let mut effective = Vec::from(Faults::ALL);
        effective.retain(|kind| !matches!(kind, FaultKind::ClientCrash | FaultKind::Delay));
        effective.retain(|kind| tally(*kind).effective > 0);
        let needs_traffic = effective.iter().all(|kind| NETWORK_FAULTS.contains(kind));
        let has_others = totals.facts.keys().any(|fact| matches!(fact, Fact::Hit(_)));
        if !effective.is_empty() && needs_traffic && !has_others && !totals.has(&Fact::Traffic) {
            reasons.push(format!("no fault took effect, because {NO_TRAFFIC}"));
        }

        if test.machines.io_errors && report.cases >= IO_ERROR_CASES && !totals.has(&Fact::IoError)
        {
            reasons.push(format!(
                "no I/O error hit a call in {} cases: keep the service's data on its machine's \
                 disk, or leave out `io_errors`",
                report.cases
            ));
        }
        reasons
    }

    /// Returns a reason if a fault that the test asks for has never been tested: none took effect,
    /// no machine was upgraded, or no operation ended under the faults of `available_during`.
    fn missed_service_faults(&self) -> Option<String> {
        let Self { report, totals, test, kinds, .. } = self;
        let has_hit = |kind| totals.has(&Fact::Hit(kind));
        let is_wanted = |kind: &FaultKind| kinds.has(*kind) || totals.has(&Fact::Drawn(*kind));
        let wanted: Vec<_> =
            Faults::SERVICE.iter().filter(is_wanted).map(FaultKind::name).collect();
        let has_effect = totals.has(&Fact::Effect) || Faults::SERVICE.iter().any(has_hit);
        let upgrade = FaultKind::Upgrade;
        let available = &test.rules.available_during;
        let is_long = report.cases >= RARE_KIND_CASES;

        // Decide whether `available_during` should have judged an operation by now. If the test
        // lists one of its kinds, that takes a long search. If it lists only others, more cases
        // cannot help. A test without any faults is exempt, because it is only being tried out.
        let is_overdue = match kinds.only(test.available_kinds()).is_empty() {
            true => !kinds.is_empty() || totals.has(&Fact::ScriptedFault),
            false => is_long,
        };

        if report.cases >= MIN_CASES && !wanted.is_empty() && !has_effect {
            let wanted = wanted.join(", ");
            Some(format!(
                "no fault took effect, because nothing happened that these hit: {wanted}. Run \
                 more `seeds`, or choose other `faults`"
            ))
        } else if is_long && kinds.has(upgrade) && !has_hit(upgrade) {
            Some("no machine was upgraded: give one a second version, and allow the fault".into())
        } else if is_overdue && self.lacks_availability() {
            Some(format!(
                "`available_during` checked nothing, because no operation ended under {available} \
                 alone: list that in `faults`, or run more `seeds`"
            ))
        } else {
            None
        }
    }

    /// Returns advice if the test says what a canceled saga looks like, and no case has had one.
    pub(crate) fn uncanceled_sagas(&self) -> Option<String> {
        (self.has_sagas() && !self.totals.has(&Fact::Canceled)).then(|| {
            "no request was canceled in any case, so compensation is untested. Check that \
             `canceled` fits a row of `state`, and list a request whose last step is refused"
                .to_owned()
        })
    }

    /// Returns whether `available_during` has judged no operation.
    pub(crate) fn lacks_availability(&self) -> bool {
        !self.test.available_kinds().is_empty() && !self.totals.has(&Fact::Available)
    }

    fn is_reached(&self, mark: &str) -> bool {
        self.report.marks.get(mark).is_some_and(|cases| *cases > 0)
    }

    /// Returns the assertions that some case should have satisfied, and none has.
    pub(crate) fn unreached_assertions(&self) -> impl Iterator<Item = &String> {
        // An assertion whose failure is accepted has been reached, and need never be true.
        let is_accepted = |id: &str| {
            let mut known = self.report.known.iter().map(|finding| &finding.anomaly);
            known.any(|anomaly| anomaly.checker == "assertion" && anomaly.class == id)
        };
        self.totals.facts.keys().filter_map(move |fact| match fact {
            Fact::Required(id) if !self.is_reached(id) && !is_accepted(id) => Some(id),
            _ => None,
        })
    }

    /// Returns a reason for each mark or assertion that some case had to reach, and none has.
    fn missed_marks(&self) -> Vec<String> {
        let mut reasons = Vec::new();
        for id in self.unreached_assertions().filter(|_| self.test.policy().requires_assertions) {
            reasons.push(format!(
                "the assertion {id:?} was never reached, or never true: run more `seeds`, or add \
                 the faults or operations that lead to it"
            ));
        }

        for fact in self.totals.facts.keys() {
            if let Fact::Duplicated(what) = fact
                && !self.is_reached(what)
            {
                reasons.push(format!("no request of a client matches {what}: correct `duplicate`"));
            }
        }
        for mark in self.test.rules.marks.iter().filter(|mark| !self.is_reached(mark)) {
            reasons.push(format!(
                "mark {mark:?} was not reached in {} cases: run more `seeds`, or add the faults \
                 or operations that lead to it",
                self.report.cases
            ));
        }
        reasons
    }
}
