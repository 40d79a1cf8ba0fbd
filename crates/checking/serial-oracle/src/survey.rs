//! Checks that a system's serial runs can serve as its model, before any case is judged.
//!
//! A *serial run* makes an *order* of requests one at a time, without faults, and runs the user's
//! `state` command after each. The oracle accepts whatever those runs do, so a broken handler would
//! become the model. The survey therefore makes the verdict unknown in these situations:
//!
//! | situation | example | without the check |
//! |---|---|---|
//! | `state` never succeeds | a typo in its URL | equal errors would match |
//! | a request never succeeds | a missing login | only its refusal would be tested |
//! | no request changes the state | `state` prints another table | lost writes would pass |
//! | a result depends on the seed | a random status | correct cases would fail |
//! | the state does not settle | a slow background job | correct cases would fail |
//!
//! With `allow_unchecked`, the user can accept a request that never succeeds, or a state that never
//! changes.
//!
//! The survey also finds each request's *context*: an order that ends with the request, and in
//! which it does real work. For example, `pay` needs `add` before it. The *sweep*, which puts a
//! fault at each step of a request, would otherwise test only the refusal of an empty cart.

use crate::Oracle;
use crate::comparison::{Comparison, is_from_sequence};
use crate::explain::{CHECKER, describe_failure, quote_log};
use crate::hints::CANCELED_HINT;
use crate::learning::{Context, Learned};
use crate::model::{Position, Runs, followed_by};
use crate::output::ids::Id;
use checkers::field;
use checkers::message::one_line;
use checkers::{Anomaly, Verdict};
use history::requests::{Entry, Outcome, Part, Reply, Requests, STATE};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// A state counts as settled if it is the same after this much more time.
const EXTRA_WAIT: Duration = Duration::from_secs(30);
/// The maximum number of paths that a passing test's report lists for one kind of mask.
const MAX_PATHS: usize = 60;

/// The facts about a system that its serial runs show. Requests are identified by their indices.
#[derive(Clone, Debug, Default)]
pub struct Survey {
    pub(crate) learned: Learned,
    /// The orders to sweep. Faults are injected into the last request of each.
    pub contexts: Vec<Vec<usize>>,
    /// The lines with the replies and the state, which a passing test can print.
    pub lines: Vec<String>,
    /// Each kind of value that is not compared exactly, with its paths.
    pub masks: Vec<String>,
    /// The warnings about requests and settings that have had no effect.
    pub warnings: Vec<String>,
    /// The entries of `mask` that matched something in a *scene* of a journey: the system just
    /// before one of the script's writes.
    pub used_masks: BTreeSet<String>,
    /// The requests with `retry` whose second copy changes the state, each with its report.
    pub(crate) not_idempotent: BTreeMap<usize, Anomaly>,
    /// The requests that are answered over plain HTTP/1, so that their status is visible.
    http_requests: BTreeSet<usize>,
}

/// A result of a serial run that a passing test prints.
struct Sample {
    title: String,
    position: Position,
}

impl Survey {
    /// Surveys a system. `allowed` is the test's `allow_unchecked`.
    ///
    /// # Errors
    /// If the serial runs cannot serve as a model. The verdict gives the reason and a remedy.
    pub fn of(requests: &Requests, runs: Runs<'_>, allowed: &[&str]) -> Result<Self, Verdict> {
        Oracle::new(requests, runs, &Self::default()).survey(allowed)
    }

    /// Returns the warning about an entry of `mask` that matches nothing.
    pub fn unused_mask(key: &str) -> String {
        format!(
            "`mask` has {key:?}, which matches nothing in the serial runs: check its spelling, \
             unless only a fault or a race produces that key"
        )
    }

    /// Iterates mutably over the survey's texts that may quote output of the serial runs.
    pub fn texts_mut(&mut self) -> impl Iterator<Item = &mut String> {
        let reports = self.not_idempotent.values_mut().map(|anomaly| &mut anomaly.message);
        self.lines.iter_mut().chain(&mut self.masks).chain(&mut self.warnings).chain(reports)
    }

    /// Returns the failure of a case that repeats a request which should be idempotent, but is not.
    ///
    /// A comparison with serial runs cannot find this: if a second `pay` always charges again, the
    /// case and the serial run agree.
    pub fn repeated(&self, log: &[Entry]) -> Option<&Anomaly> {
        for (&request, anomaly) in &self.not_idempotent {
            let copies = log.iter().filter(|entry| entry.part.request() == Some(request)).count();
            if copies > 1 {
                return Some(anomaly);
            }
        }
        None
    }

    /// Changes a success to an unknown outcome if it lacks the HTTP status that the request has in
    /// a serial run.
    ///
    /// `curl | jq` exits with 0 even if the server is down. Taken as an acknowledgement, that would
    /// look like a lost write.
    pub fn correct(&self, log: &mut [Entry]) {
        for Entry { part, reply, .. } in log {
            let uses_http = part.request().is_some_and(|index| self.http_requests.contains(&index));
            if uses_http && reply.outcome == Outcome::Acknowledged && reply.status.is_none() {
                reply.outcome = Outcome::Unknown;
                reply.summary = "no reply".to_owned();
            }
        }
    }
}

impl Oracle<'_> {
    /// Iterates over the paths that have been masked since a survey, for the report.
    pub fn learned_since(&self, survey: &Survey) -> impl Iterator<Item = &str> {
        let masks = self.learned.masks.iter();
        let new_masks = masks.filter(|(slot, _)| !survey.learned.masks.contains_key(slot));
        new_masks.map(|(_, mask)| mask.path.as_str())
    }

    fn survey(mut self, allowed: &[&str]) -> Result<Survey, Verdict> {
        let all_requests: Vec<usize> = (0..self.requests.list.len()).collect();
        let final_state = self.state_after(&all_requests);
        let states: Vec<Position> = (1..=all_requests.len())
            .map(|request_count| Position { request_count, ..final_state.clone() })
            .collect();

        self.check_state_is_readable(&states)?;
        // Learn the generated words first, or they would count as changes of the state below.
        self.learn_cheaply(&final_state.serial)?;

        let mut survey = Survey::default();
        let mut samples = Vec::new();
        for request in &all_requests {
            samples.push(self.survey_request(*request, &mut survey, allowed)?);
        }

        self.check_state_settles(&states)?;
        self.check_effects_stay_visible()?;
        self.check_state_changes(&final_state, allowed)?;
        samples.push(Sample {
            title: format!("{STATE} after {}", self.requests.describe(&all_requests)),
            position: final_state,
        });

        // Earlier states count too: a later request may delete the only rows that have a key.
        let mut seen = [states, vec![self.state_after(&[])]].concat();
        seen.extend(samples.iter().map(|sample| sample.position.clone()));

        for Sample { title, position } in &samples {
            let result = self.describe(&(self.runs)(position)?);
            survey.lines.push(format!("serial   {title}: {result}"));
        }
        survey.masks = self.list_masks(&seen)?;
        survey.warnings.extend(self.warn_of_unused_keys(&seen)?);
        if self.learned.contexts.iter().all(|context| context.is_canceled) {
            survey
                .warnings
                .push("every request is canceled even without faults, so no saga completes".into());
        }
        survey.contexts = orders_to_sweep(&self.learned.contexts);
        Ok(Survey { learned: self.learned, ..survey })
    }

    /// Finds a request's context, and checks what the request does there.
    fn survey_request(
        &mut self,
        index: usize,
        survey: &mut Survey,
        allowed: &[&str],
    ) -> Result<Sample, Verdict> {
        let request = &self.requests.list[index];
        let name = request.name.as_str();
        let context = self.find_context(index)?;
        let position = Position { part: Part::Request(index), ..self.state_after(&context.order) };
        let entry = (self.runs)(&position)?;

        // A request that is canceled need not succeed. A test may use one on purpose to reach a
        // saga's compensation, such as a purchase that the bank always refuses.
        if !context.is_canceled {
            let is_refused = entry.reply.outcome == Outcome::Refused;
            let may_be_saga = is_refused && self.effect_of(&context.order)?.differs();
            check_request_succeeds(name, &entry.reply, may_be_saga, allowed)?;
        }

        if !context.changes_state && !allowed.contains(&name) && !allowed.contains(&STATE) {
            survey.warnings.push(format!(
                "`{name}` changes nothing in the state. It may only reach a login page, or `state` \
                 may not print its effect. If it is a read, set `allow_unchecked = [{name:?}]`. It \
                 gets: {}",
                self.describe(&entry)
            ));
        }
        if request.retry
            && let Some(anomaly) = self.check_idempotent(&context.order, index)?
        {
            survey.not_idempotent.insert(index, anomaly);
        }
        if entry.reply.status.is_some() {
            survey.http_requests.insert(index);
        }

        let fate = if context.is_canceled { " (canceled)" } else { "" };
        let note = if request.reply { "" } else { " (not compared)" };
        let title = self.requests.describe(&context.order) + fate + note;
        self.learned.contexts.push(context);
        Ok(Sample { title, position })
    }

    /// Checks that some request changes the state.
    fn check_state_changes(&self, state: &Position, allowed: &[&str]) -> Result<(), Verdict> {
        if self.learned.contexts.iter().any(|context| context.changes_state) {
            return Ok(());
        }

        let why = format!(
            "no request changes the state, which is always {}. Make `state` print what they change",
            self.describe(&(self.runs)(state)?)
        );
        refuse_unless_allowed(allowed, STATE, &why, "")
    }

    /// Checks that `state` succeeds after some request. Once is enough, because the state may be
    /// missing until a request has created it.
    pub(crate) fn check_state_is_readable(&self, positions: &[Position]) -> Result<(), Verdict> {
        let states = positions.iter().map(|position| self.reply_at(position));
        let states = states.collect::<Result<Vec<Reply>, Verdict>>()?;

        let has_succeeded = states.iter().any(|state| state.outcome == Outcome::Acknowledged);
        if !has_succeeded && let Some(last) = states.last() {
            return Err(Verdict::Unknown(format!(
                "`state` never succeeds, even without faults: {}. Correct its command{}",
                describe_failure(last),
                quote_log(last)
            )));
        }
        Ok(())
    }

    /// Checks that the state after each request is the same if the run waits longer. Otherwise a
    /// case's verdict would depend on just when it reads the state.
    pub(crate) fn check_state_settles(&mut self, states: &[Position]) -> Result<(), Verdict> {
        let wait = self.requests.wait;
        let longer = wait + EXTRA_WAIT;

        for early in states {
            let Some(change) = self.confirmed_change(early, &early.with_wait(Some(longer)))? else {
                continue;
            };

            let mask_hint = self.mask_hint(&change);
            return Err(Verdict::Unknown(format!(
                "serial runs disagree: after {}, the state has not settled within {wait:?} \
                 (-), because it differs after {longer:?} (+). Set `recovery_time = \"{}s\"` \
                 in [workload], or {}{}",
                self.requests.describe(early.order()),
                longer.as_secs(),
                mask_hint.as_deref().unwrap_or(self.advice_to_omit()),
                self.diff(&change).text()
            )));
        }
        Ok(())
    }

    /// Returns how two states differ, unless that is only in words which turn out to be generated.
    fn confirmed_change(
        &mut self,
        model: &Position,
        other: &Position,
    ) -> Result<Option<Comparison>, Verdict> {
        if !self.compare_serial(model, other)?.differs() {
            return Ok(None);
        }

        self.learn(&self.compared_positions(&model.serial))?;
        Ok(Some(self.compare_serial(model, other)?).filter(Comparison::differs))
    }

    /// Returns a failure if a second copy of `request`, with which `order` ends, changes the state.
    ///
    /// `retry = true` says that callers repeat the request until it succeeds. A caller whose reply
    /// is lost then sends two copies, and must not be charged twice.
    pub(crate) fn check_idempotent(
        &mut self,
        order: &[usize],
        request: usize,
    ) -> Result<Option<Anomaly>, Verdict> {
        let after_two = self.state_after(&followed_by(order, request));
        let Some(change) = self.confirmed_change(&self.state_after(order), &after_two)? else {
            return Ok(None);
        };

        let name = &self.requests.list[request].name;
        let (claim, hint) = match self.requests.is_journey {
            true => ("an Idempotency-Key", "if the server need not honor it, remove that header"),
            false => ("`retry = true`", "if callers never repeat it, remove `retry = true`"),
        };
        let message = format!(
            "`{name}` has {claim}, but a second copy changes the state again\n  \
             compared the state after one copy (-) and after two (+), without faults{}\n  \
             hint     {hint}",
            self.diff(&change).text()
        );
        Ok(Some(
            Anomaly::new(CHECKER, "retry", message)
                .with_place(self.requests.kind_of(name).to_owned()),
        ))
    }

    /// Returns a warning for each entry of `exact` or `mask` that matches nothing, as after a typo.
    fn warn_of_unused_keys(&self, seen: &[Position]) -> Result<Vec<String>, Verdict> {
        let outputs = seen.iter().map(|position| Ok(self.reading_at(position)?.output));
        let outputs = outputs.collect::<Result<Vec<_>, Verdict>>()?;

        let mut warnings = Vec::new();
        for key in &self.requests.exact {
            if !outputs.iter().any(|output| output.exact.contains(key)) {
                warnings.push(format!(
                    "`exact` has {key:?}, which matches no value or array in the serial runs"
                ));
            }
        }
        for key in &self.requests.mask {
            if !outputs.iter().any(|output| output.masks.contains(key)) {
                warnings.push(Survey::unused_mask(key));
            }
        }
        Ok(warnings)
    }

    /// Lists what is not compared exactly in these results, so that the user can check it.
    fn list_masks(&self, seen: &[Position]) -> Result<Vec<String>, Verdict> {
        let mut paths = BTreeMap::<&str, BTreeSet<String>>::new();
        for (slot, mask) in &self.learned.masks {
            let extent = if self.learned.has_constants(*slot) { " (in part)" } else { "" };
            paths.entry(mask.placeholder).or_default().insert(mask.path.clone() + extent);
        }

        let initial = self.initial()?;
        for position in seen.iter().filter(|position| !self.ignores_reply(position.part)) {
            let output = self.reading_at(position)?.output;
            for path in &output.masked {
                paths.entry("by `mask`").or_default().insert(path.clone());
            }
            for word in output.words.iter().filter(|word| is_from_sequence(word)) {
                let what = match word.id.as_deref().is_some_and(Id::is_own) {
                    true => "the numbering of new ids",
                    false => "ids, only if they number new rows or follow those",
                };
                if !initial.has_id(&output, word) && !self.learned.is_generated(word) {
                    paths.entry(what).or_default().insert(word.field.path.clone());
                }
            }
        }

        let line = |(mask, paths): (&str, BTreeSet<String>)| {
            let mut shown: Vec<_> =
                paths.iter().take(MAX_PATHS).map(|path| one_line(path)).collect();
            if paths.len() > MAX_PATHS {
                shown.push(format!("and {} more", paths.len() - MAX_PATHS));
            }
            format!("{mask}: {}", shown.join(", "))
        };
        Ok(paths.into_iter().map(line).collect())
    }
}

/// Checks that a request's reply in its context is a success.
fn check_request_succeeds(
    name: &str,
    reply: &Reply,
    may_be_saga: bool,
    allowed: &[&str],
) -> Result<(), Verdict> {
    if reply.outcome == Outcome::Acknowledged {
        return Ok(());
    }

    let why = format!(
        "the request `{name}` never succeeds, even without faults: {}. Correct its \
         command, or create what it needs in `setup`. A rerun shows the servers' logs",
        describe_failure(reply)
    );
    let hint = if may_be_saga { field!("hint", "{CANCELED_HINT}").below() } else { String::new() };
    refuse_unless_allowed(allowed, name, &why, &(quote_log(reply) + &hint))
}

/// Fails with an unknown verdict, unless `allow_unchecked` lists the command's name.
fn refuse_unless_allowed(
    allowed: &[&str],
    name: &str,
    why: &str,
    log: &str,
) -> Result<(), Verdict> {
    if allowed.contains(&name) {
        return Ok(());
    }
    Err(Verdict::Unknown(format!(
        "{why}. If that is intended, set `allow_unchecked = [{name:?}]`{log}"
    )))
}

/// Returns the orders to sweep: one for each context. A read whose context has no other request is
/// also swept after the first write, because it may then do other work, such as filling a cache.
fn orders_to_sweep(contexts: &[Context]) -> Vec<Vec<usize>> {
    let mut orders: Vec<_> = contexts.iter().map(|context| context.order.clone()).collect();
    let Some(first_write) = contexts.iter().find(|context| context.changes_state) else {
        return orders;
    };

    for context in contexts {
        if !context.changes_state
            && let [read] = context.order[..]
        {
            orders.push(followed_by(&first_write.order, read));
        }
    }
    orders
}
