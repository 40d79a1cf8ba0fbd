//! Decides whether a system has recovered, by comparing a run with its *controls*: two runs without
//! faults, one with the case's operations and one with none.
//!
//! A *round* is one run of the final command, or of a client with fresh lines of its plan. No rule
//! reads an error: two of them are only ever compared.

use super::Fact;
use super::judge::{Event, Role};
use checkers::{Anomaly, Verdict};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The name in `allow_unchecked` with which a system need not recover.
pub(crate) const NAME: &str = "recovery";
/// How long a system must be well.
pub const WELL: Duration = Duration::from_secs(60);
/// How long it may take to get well.
pub const LIMIT: Duration = Duration::from_secs(300);
/// A command that exits sooner after its last send has not waited for a reply, in nanoseconds.
const MIN_TIMEOUT: u64 = 500_000_000;

pub(crate) const MARK_ADVICE: &str =
    "If a healthy system may fail this way, add `\"refused\": true` to the entry, or else `false`";

/// How an operation has ended, from worst to best. An error is known by its fingerprint.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default, Serialize, Deserialize)]
pub enum Response {
    /// No machine has replied.
    #[default]
    Silent,
    /// A machine has replied, and the client does not take that for a refusal.
    Error(u64),
    /// A machine has replied, and the client has recorded `fail` without a mark.
    Fail(u64),
    /// It has succeeded, or the client or the model says that its refusal is healthy.
    Answered,
}

/// An operation that has ended.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Asked {
    /// Its `f` in the history.
    pub function: String,
    /// Its key, if it belongs to the final command.
    pub key: Option<String>,
    /// When it has started.
    pub start: Duration,
    /// How it has ended.
    pub response: Response,
    /// The machine that has replied last.
    pub machine: Option<u16>,
    /// Whether the checker's model can refuse its function.
    pub is_conditional: bool,
    /// Whether a client's operation on its key has succeeded.
    pub is_touched: bool,
}

/// An exit of a machine's program after the heal, with a status that `restart` does not list.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct LateExit {
    /// When the program starts again.
    pub(crate) at: Duration,
    pub(crate) name: String,
    pub(crate) group: String,
    pub(crate) status: Option<i32>,
    pub(crate) text: String,
}

/// What one run shows about recovery.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Observed {
    /// The operations outside the rounds.
    pub(crate) workload: Vec<Asked>,
    pub(crate) rounds: Vec<Vec<Asked>>,
    /// The recent exits, if they had not stopped by the end of the watch.
    pub(crate) exits: Vec<LateExit>,
    /// The groups that have ended as one-off tasks, each with its failure if a fault came before.
    pub(crate) finished: Vec<(String, Option<Anomaly>)>,
    /// The `fail`s that violate `available_during` unless they are refusals, each with its message.
    pub(crate) required: Vec<(Asked, String)>,
    /// Whether a check has rejected the results of an added round.
    pub(crate) has_objection: bool,
}

/// The controls of a case. One that has not run is empty.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Controls {
    pub(crate) with_calls: Observed,
    pub(crate) without_calls: Observed,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Health {
    Healthy,
    Undecided,
    Outage,
}

/// Returns the rank of the best response among the attempts at one operation, and the number of
/// machines that have answered. Which ones does not matter, because a leader may change.
fn score<'a>(attempts: impl Iterator<Item = &'a Asked> + Clone) -> (u8, usize) {
    let rank = match attempts.clone().map(|it| it.response).max().unwrap_or_default() {
        Response::Silent => 0,
        Response::Error(_) => 1,
        Response::Fail(_) => 2,
        Response::Answered => 3,
    };
    let machines = attempts.filter(|it| it.is_answered()).map(|it| it.machine);
    (rank, machines.collect::<BTreeSet<_>>().len())
}

impl Asked {
    /// Returns all that a command without a history has sent, up to `end`, as one operation.
    pub(crate) fn of_traffic(events: &[&(u64, Event)], role: Role, mut end: u64) -> Option<Self> {
        let (mut has_sent, mut has_reply, mut waits_since) = (false, false, None);
        for (at, event) in events {
            match *event {
                Event::Request(by) if by == role => has_sent = true,
                Event::Sent(by) if by == role => waits_since = Some(*at),
                Event::Reply { to, .. } if to == role => (has_reply, waits_since) = (true, None),
                Event::Exit(by) if by == role => end = *at,
                _ => {}
            }
        }
        let is_answered = has_reply && waits_since.is_none_or(|sent| end < sent + MIN_TIMEOUT);
        let response = if is_answered { Response::Answered } else { Response::Silent };
        has_sent.then(|| Self { function: "a request".to_owned(), response, ..Self::default() })
    }

    fn is_answered(&self) -> bool {
        self.response == Response::Answered
    }

    pub(crate) fn is_fail(&self) -> bool {
        matches!(self.response, Response::Fail(_))
    }

    fn is_same(&self, other: &Self) -> bool {
        (&self.function, &self.key) == (&other.function, &other.key)
    }

    /// Returns its counterparts in each round of a control that has any, with their worst score. If
    /// a round lacks its key, which may be a timestamp, the others of its function stand in.
    fn counterparts<'a>(&self, control: &'a Observed) -> Vec<(Vec<&'a Self>, (u8, usize))> {
        let of_round = |round: &'a Vec<Self>| {
            let has_key = round.iter().any(|it| it.is_same(self));
            let mut like: Vec<_> = round.iter().filter(|it| it.function == self.function).collect();
            like.retain(|it| !has_key || it.key == self.key);
            let worst =
                like.iter().map(|it| score(round.iter().filter(|x| x.is_same(it)))).min()?;
            Some((like, worst))
        };
        control.rounds.iter().filter_map(of_round).collect()
    }
}

/// Returns whether the operations that have started after the last fault show recovery.
pub(crate) fn shows_recovery<'a>(later: impl Iterator<Item = &'a Asked>) -> bool {
    let last: BTreeMap<_, _> = later.map(|it| (&it.function, it.is_answered())).collect();
    !last.is_empty() && last.values().all(|is_answered| *is_answered)
}

/// Returns the exits with which a watch ends now, or `None` if it goes on. It began at `ready`.
/// Without controls, it ends as soon as they are needed.
pub(crate) fn end_of_watch(
    exits: &[LateExit],
    controls: Option<&Controls>,
    [ready, well, now]: [Duration; 3],
) -> Option<Vec<LateExit>> {
    let counts = |it: &&LateExit| it.at >= ready && !controls.is_some_and(|all| all.excuse(it));
    let recent = || exits.iter().filter(counts).filter(|it| now < it.at + well);
    let repeats =
        |it: &LateExit| exits.iter().filter(counts).filter(|x| x.name == it.name).count() > 1;
    let is_over = match controls {
        Some(_) => recent().next_back().is_none_or(|it| it.at >= ready + LIMIT),
        None => recent().all(repeats),
    };
    (is_over && now >= ready + well).then(|| recent().cloned().collect())
}

impl Observed {
    fn all(&self, function: &str) -> impl Iterator<Item = &Asked> {
        let all = self.workload.iter().chain(self.rounds.iter().flatten());
        all.filter(move |it| it.function == function)
    }

    /// Returns the operations that still lack an answer, or one machine's answer. Each function is
    /// judged by the latest round that has it.
    fn unanswered(&self, controls: &Controls) -> Vec<(Health, &Asked)> {
        let (mut seen, mut found) = (BTreeSet::new(), Vec::new());
        for (age, round) in self.rounds.iter().rev().enumerate() {
            for asked in round.iter().filter(|it| !it.is_answered() && !seen.contains(&it.function))
            {
                let all = self.rounds.iter().flatten();
                let answers = all.filter(|it| it.is_same(asked) && it.is_answered());
                let is_better = |it: &Asked| {
                    it.is_same(asked) && !it.is_answered() && it.response > asked.response
                };
                if answers.clone().all(|it| it.machine != asked.machine)
                    && !round.iter().any(is_better)
                {
                    let worst = if age == 0 { Health::Outage } else { Health::Undecided };
                    found.push((
                        controls.assess(asked, score(answers.chain([asked]))).min(worst),
                        asked,
                    ));
                }
            }
            seen.extend(round.iter().map(|it| &it.function));
        }
        found.retain(|(health, _)| *health != Health::Healthy);
        found
    }

    /// Returns the functions that have neither succeeded nor been refused.
    pub(crate) fn broken(&self) -> BTreeSet<&str> {
        let all = self.workload.iter().chain(self.rounds.iter().flatten()).map(|it| &*it.function);
        all.filter(|it| self.all(it).all(|it| !it.is_answered() && !it.is_fail())).collect()
    }

    /// Returns the health of the worst operation in the rounds.
    pub(crate) fn health(&self, controls: &Controls) -> Health {
        self.unanswered(controls).iter().map(|it| it.0).max().unwrap_or(Health::Healthy)
    }

    /// Returns whether these controls account for every missing answer and every exit.
    pub(crate) fn is_explained(&self, controls: &Controls) -> bool {
        self.health(controls) == Health::Healthy && self.exits.iter().all(|it| controls.excuse(it))
    }

    /// Returns whether no further control is needed.
    pub(crate) fn is_settled(&self, controls: &Controls) -> bool {
        let is_refusal = |it: &(Asked, _)| controls.assess_call(&it.0) == Health::Healthy;
        self.is_explained(controls)
            && self.required.iter().all(is_refusal)
            && self.false_task(controls).is_none()
    }

    /// Returns the pause before another round, if one is needed. The last one began at `elapsed`.
    /// The first ones follow at once, because each may find only one dead connection of a `pool`.
    pub(crate) fn next_round(
        &self,
        controls: &Controls,
        pool: usize,
        elapsed: Duration,
    ) -> Option<Duration> {
        match self.health(controls) {
            Health::Healthy => None,
            _ if self.rounds.len() <= pool + 1 && elapsed < 3 * LIMIT => Some(Duration::ZERO),
            Health::Undecided => WELL.checked_sub(elapsed),
            Health::Outage => LIMIT.checked_sub(elapsed).map(|left| left.min(WELL)),
        }
    }

    /// Judges a run that has had all its time. `who` has asked in the rounds.
    pub(crate) fn verdict(&self, controls: &Controls, who: &str) -> Verdict {
        if let Some(LateExit { name, text, .. }) = self.exits.last() {
            let text = format!("{name} keeps exiting, even {LIMIT:?} after the faults: {text}");
            return Verdict::violated("progress", "not ready", text);
        }
        let outages = self.unanswered(controls).into_iter().filter(|it| it.0 == Health::Outage);
        let Some((_, asked)) = outages.min_by_key(|(_, it)| (&it.function, &it.key)) else {
            return Verdict::Holds;
        };
        let Asked { function, key, .. } = asked;
        let key = key.as_ref().map(|key| format!(" of {key}")).unwrap_or_default();
        let is_partial =
            self.rounds.iter().flatten().any(|it| it.is_same(asked) && it.is_answered());
        let from = if is_partial { " from one of the machines" } else { "" };
        let advice = if asked.is_fail() { &format!(". {MARK_ADVICE}") } else { "" };
        let message = format!(
            "{who} gets no answer to {function}{key}{from}, even {LIMIT:?} after the machines are \
             ready again. Without faults it gets one{advice}"
        );
        let anomaly = Anomaly::new("progress", "no recovery", message);
        Verdict::Violated(Anomaly { place: function.clone().into(), ..anomaly })
    }

    /// Returns the failure of a machine that has ended for good, but does not without faults.
    fn false_task(&self, controls: &Controls) -> Option<&Anomaly> {
        let tasks = || controls.both().into_iter().flat_map(|it| &it.finished);
        self.finished
            .iter()
            .filter(|it| tasks().all(|task| task.0 != it.0))
            .find_map(|it| it.1.as_ref())
    }

    /// Judges what more time cannot change: final exits, and the `fail`s under `available_during`.
    pub(crate) fn early_verdict(&self, controls: &Controls) -> Verdict {
        if let Some(failure) = self.false_task(controls) {
            return Verdict::Violated(failure.clone());
        }
        let outage = self.required.iter().find(|it| controls.assess_call(&it.0) == Health::Outage);
        outage.map_or(Verdict::Holds, |(_, text)| {
            Verdict::violated(
                "availability",
                "failed operation",
                format!("{text}\n  {MARK_ADVICE}"),
            )
        })
    }

    /// Returns a fact for each failure that the controls cannot decide.
    pub(crate) fn undecided(&self, controls: &Controls) -> Vec<Fact> {
        let required = self.required.iter().map(|(it, _)| (controls.assess_call(it), it));
        let all = required.chain(self.unanswered(controls)).filter(|it| it.0 == Health::Undecided);
        all.map(|(_, it)| Fact::UnclearFailure(it.function.clone())).collect()
    }
}

impl Controls {
    fn both(&self) -> [&Observed; 2] {
        [&self.with_calls, &self.without_calls]
    }

    /// Returns whether the machine keeps exiting in the same way without faults.
    fn excuse(&self, exit: &LateExit) -> bool {
        let mut all = self.both().into_iter().flat_map(|it| &it.exits);
        all.any(|it| (&it.group, it.status) == (&exit.group, exit.status))
    }

    /// Judges a `fail` by all operations with its function.
    fn assess_call(&self, asked: &Asked) -> Health {
        let all = self.both().map(|it| it.all(&asked.function).collect::<Vec<_>>());
        let succeeds = |all: &Vec<&Asked>| !all.is_empty() && all.iter().all(|it| it.is_answered());
        if all.iter().flatten().any(|it| it.response == asked.response) {
            Health::Healthy
        } else if !asked.is_conditional && all.iter().all(succeeds) {
            Health::Outage
        } else {
            Health::Undecided
        }
    }

    /// Judges an unanswered attempt at an operation of a round, which has this score.
    fn assess(&self, asked: &Asked, own @ (_, machines): (u8, usize)) -> Health {
        let [with, without] = self.both().map(|control| asked.counterparts(control));
        let is_alike = |(like, score): &(Vec<&Asked>, _)| {
            *score == own && (machines > 0 || like.iter().any(|it| it.response == asked.response))
        };
        // The state without any operation says nothing about a key that one has changed.
        if with.iter().any(is_alike) || !asked.is_touched && without.iter().any(is_alike) {
            return Health::Healthy;
        }
        let rounds = || with.iter().chain(&without);
        // Faults leave a state between those of the controls, so both must rule out a refusal.
        let may_refuse = asked.is_conditional
            || without.is_empty()
            || rounds().flat_map(|it| &it.0).any(|it| it.is_fail());
        if with.is_empty() {
            Health::Undecided
        } else if rounds().all(|it| it.1 > own) && !(asked.is_fail() && may_refuse) {
            Health::Outage
        } else if with.iter().any(|it| machines > 0 && it.1 < own) {
            Health::Healthy
        } else if asked.is_conditional {
            self.assess_call(asked)
        } else {
            Health::Undecided
        }
    }
}

#[cfg(test)]
mod tests;
