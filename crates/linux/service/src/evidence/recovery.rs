//! Decides whether a system has recovered after its faults: it must stay up, and whatever works
//! without faults must work again, on as many machines.
//!
//! A failed operation is either an *outage* or a *refusal*, which a healthy system may return, such
//! as "sold out". Every application words these differently, so no rule reads an error's text.
//! Instead the run is compared with its two *controls*, which have no faults: one runs the case's
//! workload, and the other runs none. Faults may lose any part of the workload, so they usually
//! leave a state between those of the controls. Therefore a failure is:
//!
//! - healthy if a control fails in the same way;
//! - an outage only if the controls always do better;
//! - otherwise undecided, which is reported as unchecked and never as a violation.
//!
//! After the faults, the system is asked in *rounds*. A round is one run of the final command, or
//! of a client with fresh lines of its plan. An *operation* is a function and a key, such as `read`
//! of `x`. A round may have several *attempts* ([`Asked`]) at it, such as one for each replica. An
//! attempt ends with silence, an error, a `fail` (which may be a refusal), or an *answer* (a
//! success, or a known refusal). A cluster's [`Probe`]s are such operations too: its reads,
//! updates, digests and `admin` commands, each with attempts on every server.
//!
//! An answer shows that a server is up, but a refusal does not show that the operation still works.
//! [`refusals`] judges the operations that get nothing better.

mod observed;
mod refusals;
#[cfg(test)]
mod tests;
mod watch;

pub use observed::{Asked, Probe, Response, fingerprint};
pub(crate) use observed::{FinishedTask, LateExit, Observed, RequiredCall};
pub(crate) use watch::{Watch, end_of_watch};

use super::Fact;
use checkers::{Anomaly, Verdict};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The name in `allow_unchecked` with which a system need not recover.
pub(crate) const NAME: &str = "recovery";
/// How long a system must be well. An undecided one is asked for as long before we give up.
pub const WELL: Duration = Duration::from_secs(60);
/// How long it may take to get well.
pub const LIMIT: Duration = Duration::from_secs(300);
/// How long rounds may follow each other without a pause, to use up dead connections.
pub(crate) const DRAIN_LIMIT: Duration = LIMIT.saturating_mul(3);

/// Explains how a client can declare whether a `fail` is a refusal.
pub(crate) const MARK_ADVICE: &str =
    "If a healthy system may fail this way, add `\"refused\": true` to the entry, or else `false`";

/// The runs of a case without its faults. A control that has not run is empty.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Controls {
    /// The run with the case's workload.
    pub(crate) with_calls: Observed,
    /// The run without any workload, whose rounds see the initial state.
    pub(crate) without_calls: Observed,
}

/// The meaning of a missing answer, from best to worst.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Health {
    /// The system does no better without faults.
    Healthy,
    /// The controls cannot distinguish a refusal from an outage.
    Undecided,
    /// The operation is only refused, although it succeeds in the controls.
    Refused,
    /// The faults have left the system worse than its controls.
    Outage,
}

/// A [`Response`] without its fingerprint, so that all errors rank alike. From worst to best.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    Silent,
    Error,
    Fail,
    Answered,
}

/// How well the system has served one operation. Greater is better, and `best` is compared first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Score {
    /// The best response to any attempt.
    best: Rank,
    /// How many machines have answered. Which ones does not matter, because a leader may change.
    answering_machines: usize,
}

impl Score {
    fn of<'a>(attempts: impl Iterator<Item = &'a Asked>) -> Self {
        let mut best = Rank::Silent;
        let mut machines = BTreeSet::new();
        for attempt in attempts {
            best = best.max(match attempt.response {
                Response::Silent => Rank::Silent,
                Response::Error(_) => Rank::Error,
                Response::Fail(_) => Rank::Fail,
                Response::Refused | Response::Answered => Rank::Answered,
            });
            if attempt.is_answered() {
                machines.insert(attempt.machine);
            }
        }

        Self { best, answering_machines: machines.len() }
    }
}

/// The result of one operation in one round of a control.
struct Baseline<'a> {
    attempts: Vec<&'a Asked>,
    score: Score,
}

impl<'a> Baseline<'a> {
    /// Returns a baseline for `asked` from each round of `control` that calls its function.
    fn all(control: &'a Observed, asked: &Asked) -> Vec<Self> {
        control.all_rounds().filter_map(|round| Self::of_round(round, asked)).collect()
    }

    /// Finds the operation in a round. A key such as a timestamp differs between runs, so if the
    /// round lacks the key, the function's other keys stand in, with the worst of their scores.
    fn of_round(round: &'a [Asked], asked: &Asked) -> Option<Self> {
        let mut attempts: Vec<_> =
            round.iter().filter(|attempt| attempt.is_same_kind(asked)).collect();
        if attempts.iter().any(|attempt| attempt.is_same_operation(asked)) {
            attempts.retain(|attempt| attempt.is_same_operation(asked));
        }

        let scores = attempts.iter().map(|attempt| {
            Score::of(round.iter().filter(|other| other.is_same_operation(attempt)))
        });
        let score = scores.min()?;
        Some(Self { attempts, score })
    }

    /// Returns whether the control did the same as the run, where `asked` has `score`: equally many
    /// machines answered or, if none did, the control got the very same response.
    fn matches(&self, asked: &Asked, score: Score) -> bool {
        let has_same_response =
            self.attempts.iter().any(|attempt| attempt.response == asked.response);
        self.score == score && (score.answering_machines > 0 || has_same_response)
    }

    /// Returns whether a `fail` shows that the data can make the system refuse the operation. That
    /// of a follower does not, if the leader answers.
    fn has_refusal(&self) -> bool {
        let answers = |machine| {
            self.attempts.iter().any(|attempt| attempt.is_answered() && attempt.machine == machine)
        };
        let mut fails = self.attempts.iter().filter(|attempt| attempt.is_fail());
        fails.any(|fail| self.score.answering_machines == 0 || answers(fail.machine))
    }
}

impl Controls {
    fn both(&self) -> [&Observed; 2] {
        [&self.with_calls, &self.without_calls]
    }

    /// Judges an unanswered attempt of a round. `score` is its operation's score in the faulty run.
    fn assess(&self, asked: &Asked, score: Score) -> Health {
        let with_calls = Baseline::all(&self.with_calls, asked);
        let without_calls = Baseline::all(&self.without_calls, asked);
        let baselines = || with_calls.iter().chain(&without_calls);

        // The same happens without faults. Example: a final command that works only once fails in
        // the control's second round too.
        if with_calls.iter().any(|baseline| baseline.matches(asked, score)) {
            return Health::Healthy;
        }

        // The same happens in the initial state. Example: "not found" for a key whose writes the
        // faults have prevented. If a client has succeeded on the key, it may be lost instead.
        if !asked.is_touched && without_calls.iter().any(|baseline| baseline.matches(asked, score))
        {
            return Health::Healthy;
        }

        // Nothing shows that this function works after the workload.
        if with_calls.is_empty() {
            return Health::Undecided;
        }

        // Every round of the controls does better. Example: two replicas answer there, and one
        // here. For a `fail` that is not enough: the model and both controls must also rule out a
        // refusal. Example: a lock is free in both controls, but a fault has lost its release.
        let controls_do_better = baselines().all(|baseline| baseline.score > score);
        let function_may_refuse = asked.is_conditional
            || without_calls.is_empty()
            || baselines().any(Baseline::has_refusal);
        let may_be_refusal = asked.is_fail() && function_may_refuse;
        if controls_do_better && !may_be_refusal {
            return Health::Outage;
        }

        // The run beats a control. Example: two of three machines answer here, and one there.
        if score.answering_machines > 0 && with_calls.iter().any(|baseline| baseline.score < score)
        {
            return Health::Healthy;
        }

        // The controls may have the same refusal outside their rounds, or on another key. Example:
        // "lock is held" while the workload's clients compete.
        if asked.is_conditional {
            return self.assess_by_function(asked);
        }

        Health::Undecided
    }

    /// Judges a failure by all of the controls' attempts with its function, at any time and key.
    fn assess_by_function(&self, asked: &Asked) -> Health {
        // The same error occurs without faults, so it is a refusal. Example: "sold out".
        for control in self.both() {
            if control.attempts_at(&asked.function).any(|other| other.response == asked.response) {
                return Health::Healthy;
            }
        }

        // The function cannot be refused, and works in both extreme states. Example: a plain write.
        let always_answers = |control: &Observed| {
            let mut attempts = control.attempts_at(&asked.function).peekable();
            attempts.peek().is_some() && attempts.all(Asked::is_answered)
        };
        if !asked.is_conditional && self.both().into_iter().all(always_answers) {
            return Health::Outage;
        }

        Health::Undecided
    }

    /// Returns whether a command has failed only because it needs an update since its last success.
    /// That counts as an answer.
    fn is_used_up(&self, asked: &Asked) -> bool {
        let mut refusals = self.both().into_iter().flat_map(|control| &control.refused_repeats);
        asked.probe.as_ref().is_some_and(|probe| probe.is_before_update)
            && refusals.any(|own| own.function == asked.function && own.response == asked.response)
    }

    /// Returns whether the machine's group keeps exiting with the same status without faults, as a
    /// worker does that is restarted after each batch.
    fn excuse(&self, exit: &LateExit) -> bool {
        let mut exits = self.both().into_iter().flat_map(|control| &control.exits);
        exits.any(|usual| usual.group == exit.group && usual.status == exit.status)
    }

    /// Returns whether a machine of this group also ends for good without faults.
    fn has_finished(&self, group: &str) -> bool {
        let mut tasks = self.both().into_iter().flat_map(|control| &control.finished);
        tasks.any(|task| task.group == group)
    }
}

/// Returns whether the attempts that started after the last fault already show recovery: there is
/// at least one, and the last of each function has succeeded. Earlier ones may fail while the
/// system recovers, but a working `read` must not hide a broken `write`.
pub(crate) fn shows_recovery<'a>(later: impl Iterator<Item = &'a Asked>) -> bool {
    let mut last_by_function = BTreeMap::new();
    for asked in later {
        last_by_function.insert(&asked.function, asked);
    }

    !last_by_function.is_empty() && last_by_function.into_values().all(Asked::is_success)
}

/// Returns the violation of a system in which `function` does not work again.
pub(crate) fn no_recovery(function: &str, message: String) -> Anomaly {
    Anomaly::new("progress", "no recovery", message).with_place(function.to_owned())
}

/// An attempt whose missing answer the controls do not explain.
struct Unanswered<'a> {
    asked: &'a Asked,
    health: Health,
}

impl Observed {
    /// Returns the attempts whose operation still lacks an answer, or one machine's answer. Each
    /// function is judged by the latest round that has it, because recovery may take time.
    fn unanswered(&self, controls: &Controls) -> Vec<Unanswered<'_>> {
        let mut judged_functions = BTreeSet::new();
        let mut unanswered = Vec::new();
        for (age, round) in
            [(0, &self.probes)].into_iter().chain(self.rounds.iter().rev().enumerate())
        {
            for asked in round {
                if asked.is_answered()
                    || judged_functions.contains(&asked.function)
                    || self.is_superseded(asked, round)
                    || controls.is_used_up(asked)
                {
                    continue;
                }

                let mut score = Score::of(self.answers_to(asked).chain([asked]));
                let is_used_up =
                    |other: &&Asked| other.is_same_operation(asked) && controls.is_used_up(other);
                let used_up = round.iter().filter(is_used_up).map(|other| other.machine);
                let answering = self.answers_to(asked).map(|answer| answer.machine);
                score.answering_machines = BTreeSet::from_iter(answering.chain(used_up)).len();
                if score.answering_machines > 0 {
                    score.best = Rank::Answered;
                    // A machine that may stay down need not answer, as long as another does.
                    score.answering_machines += self.lost;
                }
                let health = match controls.assess(asked, score) {
                    Health::Healthy => continue,
                    // The last round did not call this function, so it may work by now.
                    Health::Outage if age > 0 => Health::Undecided,
                    health => health,
                };
                unanswered.push(Unanswered { asked, health });
            }
            let own = round.iter().filter(|asked| asked.probe.is_none());
            judged_functions.extend(own.map(|asked| &asked.function));
        }

        for asked in self.lasting_refusals(controls) {
            if !unanswered.iter().any(|other| other.asked.is_same_operation(asked)) {
                unanswered.push(Unanswered { asked, health: Health::Refused });
            }
        }
        unanswered
    }

    /// Returns whether another attempt at the same operation makes this failed one irrelevant.
    fn is_superseded(&self, asked: &Asked, round: &[Asked]) -> bool {
        // The same machine has answered in some round, so it has recovered. Example: a final
        // command takes items from a queue until that fails.
        if self.answers_to(asked).any(|answer| answer.machine == asked.machine) {
            return true;
        }

        // A probe judges each server by its latest failure.
        if asked.probe.is_some() {
            let is_retry =
                |other: &&Asked| other.is_same_operation(asked) && other.machine == asked.machine;
            return round.iter().rfind(is_retry).is_some_and(|last| !std::ptr::eq(last, asked));
        }

        // Only the round's best failure is judged. Example: a timeout, then "not found" on a retry.
        round.iter().any(|other| {
            other.is_same_operation(asked)
                && !other.is_answered()
                && other.response > asked.response
        })
    }

    /// Returns the functions that have only met silence or errors, and so have checked nothing.
    pub(crate) fn broken(&self) -> BTreeSet<&str> {
        // No checker sees the results of an `admin` command, which only a probe records.
        let checked = self.workload.iter().chain(self.rounds.iter().flatten());
        let mut broken: BTreeSet<_> = checked.map(|asked| asked.function.as_str()).collect();
        for asked in self.attempts() {
            if asked.is_answered() || asked.is_fail() {
                broken.remove(asked.function.as_str());
            }
        }
        broken
    }

    /// Returns the health of the worst operation in the rounds.
    pub(crate) fn health(&self, controls: &Controls) -> Health {
        let unanswered = self.unanswered(controls);
        unanswered.iter().map(|attempt| attempt.health).max().unwrap_or(Health::Healthy)
    }

    /// Returns whether the controls account for every missing answer and every exit, so that the
    /// system needs no more time.
    pub(crate) fn is_explained(&self, controls: &Controls) -> bool {
        self.health(controls) == Health::Healthy
            && self.exits.iter().all(|exit| controls.excuse(exit))
    }

    /// Returns whether the controls so far account for everything, so that no other has to run.
    pub(crate) fn is_settled(&self, controls: &Controls) -> bool {
        let is_refusal =
            |call: &RequiredCall| controls.assess_by_function(&call.asked) == Health::Healthy;
        self.is_explained(controls)
            && self.required.iter().all(is_refusal)
            && self.false_task(controls).is_none()
    }

    /// Returns the pause before another round, or `None` if the system is well or out of time.
    ///
    /// The machines held `pool` connections when they were ready again, and the last round began
    /// `elapsed` after that.
    pub(crate) fn next_round(
        &self,
        controls: &Controls,
        pool: usize,
        elapsed: Duration,
    ) -> Option<Duration> {
        // A pool may notice only one dead connection for each request. Waiting does not help then.
        let may_have_dead_connections = self.rounds.len() <= pool + 1 && elapsed < DRAIN_LIMIT;

        match self.health(controls) {
            Health::Healthy => None,
            _ if may_have_dead_connections => Some(Duration::ZERO),
            // A possible refusal is no violation however long it lasts, so it gets less time.
            Health::Undecided => WELL.checked_sub(elapsed),
            // A lease or a backoff may still run out. Keep asking, for the last time at the limit.
            Health::Refused | Health::Outage => {
                LIMIT.checked_sub(elapsed).map(|left| left.min(WELL))
            }
        }
    }

    /// Returns how long after the machines are ready a probe should be retried, or `None` if it
    /// does as well as in the controls.
    pub(crate) fn time_for(&self, probe: &Probe, controls: &Controls) -> Option<Duration> {
        let mut unanswered = self.unanswered(controls);
        unanswered.retain(|attempt| attempt.asked.probe.as_ref() == Some(probe));
        let health = unanswered.iter().map(|attempt| attempt.health).max()?;
        Some(if health == Health::Undecided { WELL } else { LIMIT })
    }

    /// Judges a run that has had all its time. `who` names the command that ran the rounds.
    pub(crate) fn verdict(&self, controls: &Controls, who: &str) -> Verdict {
        // The system must stay up. The watch has already dropped the exits that controls excuse.
        if let Some(LateExit { name, text, .. }) = self.exits.last() {
            let text = format!("{name} keeps exiting, even {LIMIT:?} after the faults: {text}");
            return Verdict::violated("progress", "not ready", text);
        }

        // The system must answer. The function is part of the failure's signature, so the choice
        // among several outages must not depend on the order of the attempts.
        let mut outages = self.unanswered(controls);
        outages.retain(|attempt| attempt.health == Health::Outage);
        let outages = outages.iter().map(|attempt| attempt.asked);
        match outages.min_by_key(|asked| (&asked.function, &asked.key)) {
            Some(asked) => Verdict::Violated(self.describe_outage(asked, who)),
            None => Verdict::Holds,
        }
    }

    fn describe_outage(&self, asked: &Asked, who: &str) -> Anomaly {
        let Asked { function, key, .. } = asked;
        let key = key.as_ref().map_or_default(|key| format!(" of {key}"));
        let is_partial = self.answers_to(asked).next().is_some();
        let from = if is_partial { " from one of the machines" } else { "" };
        let what = match &asked.probe {
            Some(probe) => format!("`{function}` gets no answer{from}{}", probe.describe_time()),
            None => format!("{who} gets no answer to {function}{key}{from}"),
        };
        let advice = if asked.is_fail() { &format!(". {MARK_ADVICE}") } else { "" };
        let mut message = format!(
            "{what}, even {LIMIT:?} after the machines are ready again. Without faults it gets \
             one{advice}"
        );

        // Quote the last failure of each server that has not answered.
        let mut failures = BTreeMap::new();
        for attempt in self.probes.iter().filter(|attempt| attempt.is_same_operation(asked)) {
            if !self.answers_to(asked).any(|answer| answer.machine == attempt.machine) {
                failures.insert(attempt.machine, format!("\n  {}", attempt.failure));
            }
        }
        message.extend(failures.into_values());
        no_recovery(function, message)
    }

    /// Returns the failure of a machine that has ended for good, but does not without faults.
    fn false_task(&self, controls: &Controls) -> Option<&Anomaly> {
        for task in &self.finished {
            // A migration ends in the controls too. A consumer that exits with 0 when it loses its
            // broker does not: it only looks like a one-off task.
            if task.failure.is_some() && !controls.has_finished(&task.group) {
                return task.failure.as_ref();
            }
        }
        None
    }

    /// Judges what more time cannot change: final exits, and the `fail`s during faults that the
    /// system promises to tolerate (`available_during`).
    pub(crate) fn early_verdict(&self, controls: &Controls) -> Verdict {
        if let Some(failure) = self.false_task(controls) {
            return Verdict::Violated(failure.clone());
        }

        for RequiredCall { asked, text } in &self.required {
            if controls.assess_by_function(asked) == Health::Outage {
                let message = format!("{text}\n  {MARK_ADVICE}");
                return Verdict::violated("availability", "failed operation", message);
            }
        }
        Verdict::Holds
    }

    /// Returns a doubt for each failure that the controls cannot decide, and the facts of the
    /// controls that may settle those of other cases.
    pub(crate) fn undecided(&self, controls: &Controls) -> Vec<Fact> {
        let mut facts = Vec::new();
        for RequiredCall { asked, .. } in &self.required {
            if controls.assess_by_function(asked) == Health::Undecided {
                facts.push(asked.doubt());
            }
        }
        for Unanswered { asked, health } in self.unanswered(controls) {
            match health {
                Health::Undecided => facts.push(asked.doubt()),
                Health::Refused => facts.push(Fact::LastingRefusal(asked.function.clone())),
                Health::Healthy | Health::Outage => {}
            }
        }

        let calm = controls.both().into_iter().flat_map(Self::attempts);
        facts.extend(calm.filter_map(Asked::refusal).map(Fact::CalmRefusal));
        facts.extend(controls.refused_functions().into_iter().map(Fact::CalmLastingRefusal));
        facts
    }
}
