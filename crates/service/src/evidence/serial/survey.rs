//! Checks that a system's serial runs can serve as its model. A broken handler would otherwise
//! become that model.

use super::explain::{CHECKER, diff};
use super::masks::View;
use super::{Oracle, VARIANTS};
use crate::requests::{Entry, Outcome, Part, STATE, Serial};
use checkers::{Anomaly, Verdict};
use explorer::output::one_line;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// A settled state must stay the same for this long.
const LONGER: Duration = Duration::from_secs(30);

/// What the serial runs show about a system.
#[derive(Clone, Debug, Default)]
pub(crate) struct Survey {
    pub(crate) learned: BTreeSet<String>,
    /// The orders whose last request is worth a sweep.
    pub(crate) contexts: Vec<Vec<usize>>,
    /// The lines of a pass: the replies, the state and the masks.
    pub(crate) lines: Vec<String>,
    /// The warnings about settings that have had no effect.
    pub(crate) warnings: Vec<String>,
    /// The requests with `retry` whose second copy changes the state.
    not_idempotent: BTreeMap<usize, Anomaly>,
    /// The requests that are answered over plain HTTP/1.
    use_http: BTreeSet<usize>,
}

impl Survey {
    /// Returns the failure of a case that repeats a request which is not idempotent.
    pub(crate) fn repeated(&self, log: &[Entry]) -> Option<&Anomaly> {
        let copies = |index| log.iter().filter(|it| it.part.request() == Some(index)).count();
        self.not_idempotent.iter().find(|(index, _)| copies(**index) > 1).map(|(_, it)| it)
    }

    /// Corrects the outcomes of commands that succeed without a connection, such as `curl | jq`.
    pub(crate) fn correct(&self, log: &mut [Entry]) {
        for Entry { part, reply, .. } in log {
            if part.request().is_some_and(|it| self.use_http.contains(&it))
                && (reply.outcome, reply.status) == (Outcome::Acknowledged, None)
            {
                (reply.outcome, reply.summary) = (Outcome::Unknown, "no reply".to_owned());
            }
        }
    }
}

fn unless_allowed(allowed: &[&str], name: &str, why: &str) -> Result<(), Verdict> {
    let why = format!("{why}. If that is intended, set `allow_unchecked = [{name:?}]`");
    if allowed.contains(&name) { Ok(()) } else { Err(Verdict::Unknown(why)) }
}

impl Oracle<'_> {
    /// Surveys the system. `allowed` is the test's `allow_unchecked`.
    ///
    /// # Errors
    /// Says why the serial runs are no model, and how to change that.
    pub(crate) fn survey(&mut self, allowed: &[&str]) -> Result<Survey, Verdict> {
        let all = self.serial(&Vec::from_iter(0..self.requests.list.len()));
        self.check_readable(&all)?;
        self.learn(&all, 1..=1)?;
        let (mut survey, mut writers, mut views) = (Survey::default(), Vec::new(), Vec::new());
        for (index, request) in self.requests.list.iter().enumerate() {
            let ((order, writes), part) = (self.context(index)?, Part::Request(index));
            let reply = self.reply(&self.serial(&order), order.len(), part)?;
            if reply.outcome != Outcome::Acknowledged {
                let why = format!(
                    "the request `{}` never succeeds, even without faults: {}. Correct its \
                     command, or create what it needs in `setup`. A rerun shows the servers' logs",
                    request.name,
                    one_line(format!("{} {}", reply.summary, reply.text).trim())
                );
                unless_allowed(allowed, &request.name, &why)?;
            }
            if request.retry {
                survey
                    .not_idempotent
                    .extend(self.check_retry(&order, index)?.map(|it| (index, it)));
            }
            survey.use_http.extend(reply.status.map(|_| index));
            writers.extend(writes.then(|| order.clone()));
            let note = if request.reply { "" } else { " (not compared)" };
            views.push((self.requests.describe(&order) + note, self.masks().view(part, &reply)));
            survey.contexts.push(order);
        }
        self.check_settled(&all)?;
        let state = self.state(&all.order)?;
        if let Some(writer) = writers.first() {
            // A read does other work after a write, such as filling a cache.
            let readers =
                survey.contexts.iter().filter(|it| it.len() == 1 && !writers.contains(it));
            let later = Vec::from_iter(readers.map(|reader| [&writer[..], reader].concat()));
            survey.contexts.extend(later);
        } else {
            let why = format!(
                "no request changes the state, which is always {}. Make `state` print what they \
                 change, or list a masked key in `exact`",
                one_line(&state.text())
            );
            unless_allowed(allowed, STATE, &why)?;
        }
        views.push((format!("{STATE} after {}", self.requests.describe(&all.order)), state));
        let warnings = self.unused_exact(&all, &views)?;
        Ok(Survey { learned: self.learned.clone(), lines: describe(&views), warnings, ..survey })
    }

    /// Returns a warning for each entry of `exact` that matches nothing, because a typo there can
    /// hide a bug. One in `mask` cannot, and its keys may appear only after a fault.
    fn unused_exact(&self, all: &Serial, views: &[(String, View)]) -> Result<Vec<String>, Verdict> {
        let mut used = BTreeSet::from_iter(views.iter().flat_map(|(_, view)| view.exact.clone()));
        // A later request may delete the only rows that have the key.
        for count in 0..all.order.len() {
            used.extend(self.state(&all.order[..count])?.exact);
        }
        let unused = self.requests.exact.iter().filter(|key| !used.contains(*key));
        let warn = |key| {
            format!("`exact` has {key:?}, which matches no value or array in the serial runs")
        };
        Ok(unused.map(warn).collect())
    }

    fn state(&self, order: &[usize]) -> Result<View, Verdict> {
        self.view(&self.serial(order), order.len(), Part::State)
    }

    /// Returns an order that ends with a request, and whether that changes the state. If it can,
    /// the request succeeds and does so: alone, or else after others.
    fn context(&self, index: usize) -> Result<(Vec<usize>, bool), Verdict> {
        let others = (0..self.requests.list.len()).filter(|it| *it != index).map(|it| vec![it]);
        let mut first = None;
        for before in [Vec::new(), (0..index).collect()].into_iter().chain(others) {
            let order = [&before[..], &[index]].concat();
            let reply = self.reply(&self.serial(&order), order.len(), Part::Request(index))?;
            if reply.outcome == Outcome::Acknowledged {
                if self.state(&order)? != self.state(&before)? {
                    return Ok((order, true));
                }
                first.get_or_insert(order);
            }
        }
        Ok((first.unwrap_or(vec![index]), false))
    }

    /// The state may be missing until a request has created it.
    fn check_readable(&self, all: &Serial) -> Result<(), Verdict> {
        let states = (1..=all.order.len()).map(|count| self.reply(all, count, Part::State));
        let states = states.collect::<Result<Vec<_>, _>>()?;
        match states.last().filter(|_| states.iter().all(|it| it.outcome != Outcome::Acknowledged))
        {
            Some(last) => Err(Verdict::Unknown(format!(
                "`state` never succeeds, even without faults: {}. Correct its command",
                one_line(format!("{} {}", last.summary, last.text).trim())
            ))),
            None => Ok(()),
        }
    }

    fn check_settled(&self, all: &Serial) -> Result<(), Verdict> {
        let (wait, longer) = (self.requests.wait, self.requests.wait + LONGER);
        let slow = Serial { wait: Some(longer), ..all.clone() };
        for count in 1..=all.order.len() {
            let (early, late) =
                (self.state(&all.order[..count])?, self.view(&slow, count, Part::State)?);
            if early != late {
                let mask = self.mask_setting(&early, &late);
                return Err(Verdict::Unknown(format!(
                    "serial runs disagree: after {}, the state has not settled within {wait:?} \
                     (-), because it differs after {longer:?} (+). Set `recovery_time = \"{}s\"` \
                     in [workload], or {}{}",
                    self.requests.describe(&all.order[..count]),
                    longer.as_secs(),
                    mask.as_deref().unwrap_or("leave what keeps changing out of `state`"),
                    diff(&early, &late)
                )));
            }
        }
        Ok(())
    }

    /// Returns a failure if a second copy of an order's last request changes the state.
    fn check_retry(&mut self, order: &[usize], index: usize) -> Result<Option<Anomaly>, Verdict> {
        let twice = [order, &[index]].concat();
        if self.state(&twice)? != self.state(order)? {
            self.learn(&self.serial(&twice), VARIANTS)?;
        }
        let (one, two, name) =
            (self.state(order)?, self.state(&twice)?, &self.requests.list[index].name);
        let mask = self.mask_setting(&one, &two).map(|it| format!("\n  hint     {it}"));
        let message = format!(
            "`{name}` has `retry = true`, but a second copy changes the state again\n  \
             compared the state after one copy (-) and after two (+), without faults{}{}\n  \
             hint     if callers never repeat it, remove `retry = true`",
            diff(&one, &two),
            mask.unwrap_or_default()
        );
        let anomaly =
            Anomaly { place: name.clone().into(), ..Anomaly::new(CHECKER, "retry", message) };
        Ok((one != two).then_some(anomaly))
    }
}

/// Returns the report's lines for the results of serial runs.
fn describe(views: &[(String, View)]) -> Vec<String> {
    let mut masked = BTreeMap::<_, Vec<_>>::new();
    for (name, path) in views.iter().flat_map(|(_, view)| &view.masked) {
        masked.entry(*name).or_default().push(one_line(path));
    }
    let results =
        views.iter().map(|(title, it)| format!("serial   {title}: {}", one_line(&it.text())));
    let masks = masked.iter().map(|(name, paths)| format!("masked   {name}: {}", paths.join(", ")));
    results.chain(masks).chain(masked.is_empty().then(|| "masked   nothing".into())).collect()
}
