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
//! The user can accept the second and the third with `allow_unchecked`. Results are compared as
//! *views*, in which generated values such as ids are masked.
//!
//! The survey also finds each request's *context*: an order that ends with the request, and in
//! which it does real work. For example, `pay` needs `add` before it. The *sweep*, which puts a
//! fault at each step of a request, would otherwise test only the refusal of an empty cart.

use super::Oracle;
use super::explain::{CHECKER, diff};
use super::learning::{ALL_VARIANTS, FIRST_VARIANT};
use super::masks::View;
use checkers::{Anomaly, Verdict};
use explorer::output::one_line;
use service::requests::{Entry, Outcome, Part, Reply, STATE, Serial};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// A state counts as settled if it is the same after this much more time.
const EXTRA_WAIT: Duration = Duration::from_secs(30);

/// The facts about a system that its serial runs show. Requests are known by their indices.
#[derive(Clone, Debug, Default)]
pub(crate) struct Survey {
    /// The paths that are masked because their values depend on the seed.
    pub(crate) learned: BTreeSet<String>,
    /// The orders whose last request is worth a sweep.
    pub(crate) contexts: Vec<Vec<usize>>,
    /// The lines that a passing test prints: the replies, the state and the masks.
    pub(crate) lines: Vec<String>,
    /// The warnings about settings that have had no effect.
    pub(crate) warnings: Vec<String>,
    /// The requests with `retry` whose second copy changes the state, each with its report.
    not_idempotent: BTreeMap<usize, Anomaly>,
    /// The requests that are answered over plain HTTP/1, so that their status is visible.
    http_requests: BTreeSet<usize>,
}

/// An order that prepares for a request, and ends with it.
struct Context {
    order: Vec<usize>,
    /// Whether that last request succeeds and changes the state.
    changes_state: bool,
}

/// A result of a serial run that a passing test prints.
struct Sample {
    title: String,
    view: View,
}

impl Survey {
    /// Returns the failure of a case that repeats a request which should be idempotent, but is not.
    ///
    /// A comparison with serial runs cannot find this: if a second `pay` always charges again, the
    /// case and the serial run agree.
    pub(crate) fn repeated(&self, log: &[Entry]) -> Option<&Anomaly> {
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
    pub(crate) fn correct(&self, log: &mut [Entry]) {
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
    /// Surveys the system. `allowed` is the test's `allow_unchecked`.
    ///
    /// # Errors
    /// Says why the serial runs are no model, and how to change that.
    pub(crate) fn survey(&mut self, allowed: &[&str]) -> Result<Survey, Verdict> {
        let all_requests: Vec<usize> = (0..self.requests.list.len()).collect();
        let full_run = self.serial(&all_requests);
        self.check_state_is_readable(&full_run)?;
        // Mask random values first, or they would count as changes of the state below.
        self.learn_masks(&full_run, FIRST_VARIANT)?;

        let mut survey = Survey::default();
        let mut contexts = Vec::new();
        let mut samples = Vec::new();
        for (index, request) in self.requests.list.iter().enumerate() {
            let context = self.find_context(index)?;
            let reply = self.last_reply(&context.order, index)?;
            check_request_succeeds(&request.name, &reply, allowed)?;

            if request.retry
                && let Some(anomaly) = self.check_idempotent(&context.order, index)?
            {
                survey.not_idempotent.insert(index, anomaly);
            }
            if reply.status.is_some() {
                survey.http_requests.insert(index);
            }

            let note = if request.reply { "" } else { " (not compared)" };
            samples.push(Sample {
                title: self.requests.describe(&context.order) + note,
                view: self.masks().view(Part::Request(index), &reply),
            });
            contexts.push(context);
        }

        self.check_state_settles(&full_run)?;
        let final_state = self.state_after(&all_requests)?;
        check_state_changes(&contexts, &final_state, allowed)?;
        samples.push(Sample {
            title: format!("{STATE} after {}", self.requests.describe(&all_requests)),
            view: final_state,
        });

        survey.contexts = orders_to_sweep(&contexts);
        survey.warnings = self.warn_of_unused_exact(&full_run, &samples)?;
        survey.learned = self.learned.clone();
        survey.lines = report_lines(&samples);
        Ok(survey)
    }

    /// Returns the masked state at the end of an order's serial run.
    fn state_after(&self, order: &[usize]) -> Result<View, Verdict> {
        self.view(&self.serial(order), order.len(), Part::State)
    }

    /// Returns the serial reply to `request`, with which `order` ends.
    fn last_reply(&self, order: &[usize], request: usize) -> Result<Reply, Verdict> {
        self.result(&self.serial(order), order.len(), Part::Request(request))
    }

    /// Finds an order in which a request succeeds and changes the state. Failing that, returns the
    /// first in which it succeeds, as a read does, or else the request alone.
    fn find_context(&self, request: usize) -> Result<Context, Verdict> {
        // Try it alone, after all that the user has listed before it, and after each other request.
        let mut prefixes: Vec<Vec<usize>> = vec![Vec::new(), (0..request).collect()];
        for other in 0..self.requests.list.len() {
            if other != request {
                prefixes.push(vec![other]);
            }
        }

        let mut first_success = None;
        for prefix in prefixes {
            let order = followed_by(&prefix, request);
            if self.last_reply(&order, request)?.outcome != Outcome::Acknowledged {
                continue;
            }
            if self.state_after(&order)? != self.state_after(&prefix)? {
                return Ok(Context { order, changes_state: true });
            }
            if first_success.is_none() {
                first_success = Some(order);
            }
        }

        let order = first_success.unwrap_or_else(|| vec![request]);
        Ok(Context { order, changes_state: false })
    }

    /// Checks that `state` succeeds after some request. Once is enough, because the state may be
    /// missing until a request has created it.
    fn check_state_is_readable(&self, full_run: &Serial) -> Result<(), Verdict> {
        let mut states = Vec::new();
        for request_count in 1..=full_run.order.len() {
            states.push(self.result(full_run, request_count, Part::State)?);
        }

        let has_succeeded = states.iter().any(|state| state.outcome == Outcome::Acknowledged);
        if !has_succeeded && let Some(last) = states.last() {
            return Err(Verdict::Unknown(format!(
                "`state` never succeeds, even without faults: {}. Correct its command",
                describe_failure(last)
            )));
        }
        Ok(())
    }

    /// Checks that the state after each request is the same if the run waits longer. Otherwise a
    /// case's verdict would depend on just when it reads the state.
    fn check_state_settles(&self, full_run: &Serial) -> Result<(), Verdict> {
        let wait = self.requests.wait;
        let longer = wait + EXTRA_WAIT;
        let slow_run = Serial { wait: Some(longer), ..full_run.clone() };

        for request_count in 1..=full_run.order.len() {
            let order = &full_run.order[..request_count];
            let early = self.state_after(order)?;
            let late = self.view(&slow_run, request_count, Part::State)?;
            if early == late {
                continue;
            }

            let mask_hint = self.mask_hint(&early, &late);
            return Err(Verdict::Unknown(format!(
                "serial runs disagree: after {}, the state has not settled within {wait:?} \
                 (-), because it differs after {longer:?} (+). Set `recovery_time = \"{}s\"` \
                 in [workload], or {}{}",
                self.requests.describe(order),
                longer.as_secs(),
                mask_hint.as_deref().unwrap_or("leave what keeps changing out of `state`"),
                diff(&early, &late)
            )));
        }
        Ok(())
    }

    /// Returns a failure if a second copy of `request`, with which `order` ends, changes the state.
    ///
    /// `retry = true` says that callers repeat the request until it succeeds. A caller whose reply
    /// is lost then sends two copies, and must not be charged twice.
    fn check_idempotent(
        &mut self,
        order: &[usize],
        request: usize,
    ) -> Result<Option<Anomaly>, Verdict> {
        // The second copy may change only a random value that no mask covers yet.
        let with_copy = followed_by(order, request);
        if self.state_after(&with_copy)? != self.state_after(order)? {
            self.learn_masks(&self.serial(&with_copy), ALL_VARIANTS)?;
        }

        let after_one = self.state_after(order)?;
        let after_two = self.state_after(&with_copy)?;
        if after_one == after_two {
            return Ok(None);
        }

        let name = &self.requests.list[request].name;
        let mask_line = match self.mask_hint(&after_one, &after_two) {
            Some(hint) => format!("\n  hint     {hint}"),
            None => String::new(),
        };
        let message = format!(
            "`{name}` has `retry = true`, but a second copy changes the state again\n  \
             compared the state after one copy (-) and after two (+), without faults{}{}\n  \
             hint     if callers never repeat it, remove `retry = true`",
            diff(&after_one, &after_two),
            mask_line
        );
        Ok(Some(Anomaly { place: name.clone().into(), ..Anomaly::new(CHECKER, "retry", message) }))
    }

    /// Returns a warning for each key in the setting `exact` that matches nothing.
    ///
    /// `exact` turns masks off, so a typo there leaves a value masked, and can hide a bug. `mask`
    /// gets no warning: a typo there hides nothing, and its keys may appear only after a fault.
    fn warn_of_unused_exact(
        &self,
        full_run: &Serial,
        samples: &[Sample],
    ) -> Result<Vec<String>, Verdict> {
        let mut used = BTreeSet::new();
        for sample in samples {
            used.extend(sample.view.exact.iter().cloned());
        }
        // Earlier states count too: a later request may delete the only rows that have the key.
        for request_count in 0..full_run.order.len() {
            used.extend(self.state_after(&full_run.order[..request_count])?.exact);
        }

        let mut warnings = Vec::new();
        for key in &self.requests.exact {
            if !used.contains(key) {
                warnings.push(format!(
                    "`exact` has {key:?}, which matches no value or array in the serial runs"
                ));
            }
        }
        Ok(warnings)
    }
}

/// Checks that a request's reply in its context is a success.
fn check_request_succeeds(name: &str, reply: &Reply, allowed: &[&str]) -> Result<(), Verdict> {
    if reply.outcome == Outcome::Acknowledged {
        return Ok(());
    }

    let why = format!(
        "the request `{name}` never succeeds, even without faults: {}. Correct its \
         command, or create what it needs in `setup`. A rerun shows the servers' logs",
        describe_failure(reply)
    );
    refuse_unless_allowed(allowed, name, &why)
}

/// Checks that some request changes the masked state.
fn check_state_changes(
    contexts: &[Context],
    state: &View,
    allowed: &[&str],
) -> Result<(), Verdict> {
    if contexts.iter().any(|context| context.changes_state) {
        return Ok(());
    }

    let why = format!(
        "no request changes the state, which is always {}. Make `state` print what they \
         change, or list a masked key in `exact`",
        one_line(&state.text())
    );
    refuse_unless_allowed(allowed, STATE, &why)
}

/// Fails with an unknown verdict, unless `allow_unchecked` lists the command's name.
fn refuse_unless_allowed(allowed: &[&str], name: &str, why: &str) -> Result<(), Verdict> {
    if allowed.contains(&name) {
        return Ok(());
    }
    Err(Verdict::Unknown(format!("{why}. If that is intended, set `allow_unchecked = [{name:?}]`")))
}

/// Returns the order of each context. A read that runs alone is also swept after the first write,
/// because it does other work then, such as filling a cache.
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

/// Returns an order with one more request at its end.
fn followed_by(order: &[usize], request: usize) -> Vec<usize> {
    [order, &[request]].concat()
}

/// Formats how a command has ended and what it has printed, such as `401 not logged in`.
fn describe_failure(reply: &Reply) -> String {
    one_line(format!("{} {}", reply.summary, reply.text).trim())
}

/// Formats the samples and their masked paths, so that the user can see what a pass has compared.
fn report_lines(samples: &[Sample]) -> Vec<String> {
    let mut lines = Vec::new();
    let mut paths_by_mask = BTreeMap::<&str, Vec<String>>::new();
    for Sample { title, view } in samples {
        lines.push(format!("serial   {title}: {}", one_line(&view.text())));
        for (mask, path) in &view.masked {
            paths_by_mask.entry(*mask).or_default().push(one_line(path));
        }
    }

    if paths_by_mask.is_empty() {
        lines.push("masked   nothing".to_owned());
    }
    for (mask, paths) in paths_by_mask {
        lines.push(format!("masked   {mask}: {}", paths.join(", ")));
    }
    lines
}
