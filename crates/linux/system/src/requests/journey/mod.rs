//! A *journey*: the HTTP requests of a user's script, as a front end to `[requests]`.
//!
//! The first run records the script, and no case runs it again. Each request becomes a [`Step`]. A
//! GET that got a 2xx is a *read*, and any other request that succeeded is a *write*. The moment
//! before a write is a *scene*: a test of `[requests]` whose setup is the steps so far, whose
//! requests are the writes, and whose state is the reads.
//!
//! Two more kinds of requests have no scene, and only race with the writes: those that the script
//! saw *refused*, such as a second customer's for the last seat, and one that makes all [`READS`].
//!
//! This module only holds and transforms the recording. `requester` records and replays it, and
//! `journey_sweep` plans the cases.
//!
//! - `message`: requests and responses
//! - `names`: what reports and saved cases call each step
//! - `values`: the tokens and ids in a response, which differ from run to run
//! - `rewrite`: puts a run's own values into a recorded request
//! - `cookies`: finds the cookies that a request would have had at an earlier moment
//! - `credentials`: the values to mask

mod cookies;
pub(crate) mod credentials;
pub(crate) mod message;
mod names;
pub(crate) mod rewrite;
#[cfg(test)]
mod tests;
mod values;

use crate::config::file::Workload;
use history::requests::{self, Requests};
use message::{Request, Response};
use serde::{Deserialize, Serialize};
use service::recording::{self, Recording};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::OnceLock;
use std::time::Duration;

/// The most writes of a journey. Each is a scene, which replays all earlier ones.
pub(crate) const MAX_WRITES: usize = 100;
/// The most refused requests that are tried in other scenes.
const MAX_REFUSED: usize = 20;
/// The name of the request that makes all reads of a scene.
pub(crate) const READS: &str = "reads";
/// How much of a request the oracle searches for the values that it spells out.
const MAX_SPELLED_OUT: usize = 4096;

/// A request of the script, with its response.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Exchange {
    /// The time from the script's start to the request's.
    pub(crate) at: Duration,
    pub(crate) request: Request,
    pub(crate) response: Response,
}

/// An exchange to replay.
#[derive(Serialize, Deserialize)]
pub(crate) struct Step {
    pub(crate) exchange: Exchange,
    /// Whether the script has repeated this GET, presumably until some work was done.
    pub(crate) is_poll: bool,
    /// The values of the response that a later request sends back.
    introduces: BTreeSet<String>,
}

/// Identical reads, which count once.
#[derive(Serialize, Deserialize)]
pub(crate) struct Read {
    pub(crate) name: String,
    /// The indices of their steps.
    steps: Vec<usize>,
}

/// A recorded script.
#[derive(Serialize, Deserialize)]
pub(crate) struct Journey {
    pub(crate) steps: Vec<Step>,
    /// The indices of the writes' steps. The test's requests are these, then the `refused` ones,
    /// and then [`READS`].
    pub(crate) writes: Vec<usize>,
    pub(crate) refused: Vec<usize>,
    pub(crate) reads: Vec<Read>,
    pub(crate) credentials: Vec<String>,
    /// For each value of a cookie, the first step whose response sets it.
    cookie_setters: BTreeMap<String, usize>,
    /// What the script has done that no run replays.
    pub(crate) omissions: BTreeSet<String>,
}

impl Exchange {
    /// Returns whether the response may show the application's data. A stylesheet does not.
    fn is_read(&self) -> bool {
        const ASSETS: [&str; 3] = ["text/css", "javascript", "font/"];
        // A 304 counts, because a replay sends no `If-None-Match`.
        self.request.method == "GET"
            && matches!(self.response.status, 200..300 | 304)
            && !ASSETS.iter().any(|kind| self.response.headers.has_type(kind))
    }

    /// Returns whether it would be a write, had the server not declined it.
    fn is_refused(&self) -> bool {
        !["GET", "HEAD", "OPTIONS"].contains(&self.request.method.as_str())
            && matches!(self.response.status, 400..500)
    }

    fn is_write(&self) -> bool {
        match (self.request.method.as_str(), self.response.status) {
            ("HEAD" | "OPTIONS", _) => false,
            // A link such as `/confirm?code=7` does its work, and then redirects.
            ("GET", status) => matches!(status, 302 | 303),
            // After a 307 or a 308, the client sends the real write to the new address.
            (_, status) => matches!(status, 200..=303),
        }
    }
}

impl Step {
    /// Returns whether it is a read that later requests do not need.
    pub(crate) fn only_reads(&self) -> bool {
        self.exchange.is_read() && self.introduces.is_empty()
    }
}

impl Read {
    /// Returns the step to send in the scene before `position`: the next one, or else the last.
    /// That has the session which is likeliest to be valid there.
    pub(crate) fn step_near(&self, position: usize) -> usize {
        let next = self.steps.iter().find(|step| **step >= position);
        *next.or(self.steps.last()).expect("a read has a step")
    }
}

impl Journey {
    /// Analyzes the exchanges of a script.
    ///
    /// # Errors
    /// If they cannot make a test. The message has the remedy.
    pub(crate) fn new(
        exchanges: Vec<Exchange>,
        omissions: BTreeSet<String>,
    ) -> Result<Self, String> {
        let mut journey = Self {
            credentials: credentials::of_exchanges(&exchanges),
            steps: without_repeated_polls(exchanges),
            writes: Vec::new(),
            refused: Vec::new(),
            reads: Vec::new(),
            cookie_setters: BTreeMap::new(),
            omissions,
        };
        journey.index_cookies();
        values::find_introduced(&mut journey.steps);

        let indices = 0..journey.steps.len();
        journey.writes = indices.filter(|index| journey.exchange(*index).is_write()).collect();
        journey.find_refused();
        match journey.writes.len() {
            0 => Err("the journey has no write that succeeds. Add a request that changes \
                      something, such as a POST, and check its status with `curl -f`"
                .to_owned()),
            count if count > MAX_WRITES => Err(format!(
                "the journey has {count} writes, and at most {MAX_WRITES} are allowed. Select \
                 fewer tests, or move the requests that only create data to `setup`"
            )),
            _ => Ok(Self { reads: journey.named_reads(), ..journey }),
        }
    }

    /// Lists the refused requests. A copy of a write adds nothing, because that races with itself.
    fn find_refused(&mut self) {
        let key = |step: usize| (self.exchange(step).request.identity(), self.first_cookies(step));
        let mut seen = BTreeSet::from_iter(self.writes.iter().map(|step| key(*step)));
        let is_new = |step: &usize| self.exchange(*step).is_refused() && seen.insert(key(*step));
        self.refused = (0..self.steps.len()).filter(is_new).collect();

        if self.refused.len() > MAX_REFUSED {
            self.refused.truncate(MAX_REFUSED);
            self.omissions.insert(format!("the races of all but {MAX_REFUSED} refused requests"));
        }
    }

    /// Returns the step of one of the test's requests, unless that is [`READS`].
    pub(crate) fn step_of(&self, request: usize) -> Option<usize> {
        self.writes.iter().chain(&self.refused).nth(request).copied()
    }

    /// Returns whether a request is a GET that redirects. Its reply shows data that no read may.
    pub(crate) fn is_link(&self, request: usize) -> bool {
        self.step_of(request).is_some_and(|step| self.exchange(step).request.method == "GET")
    }

    /// Returns the indices of the refused requests among the test's. [`READS`] comes next.
    pub(crate) fn refused_requests(&self) -> Range<usize> {
        self.writes.len()..self.writes.len() + self.refused.len()
    }

    /// Returns the writes before `position` that have issued a credential of a step.
    pub(crate) fn logins_for(&self, step: usize, position: usize) -> Vec<usize> {
        let needed = credentials::of_request(&self.exchange(step).request);
        let is_login = |write: &usize| {
            *write < position
                && needed.iter().any(|value| self.steps[*write].introduces.contains(value))
        };
        self.writes.iter().copied().filter(is_login).collect()
    }

    /// Returns the journey of this process's test, once it has been recorded.
    pub(crate) fn current() -> Option<&'static Self> {
        static CURRENT: OnceLock<Journey> = OnceLock::new();
        let script = &recording::current()?.script;
        Some(CURRENT.get_or_init(|| serde_json::from_str(script).expect("`keep` has written it")))
    }

    /// Makes this the test's journey, and its writes the test's requests.
    pub(crate) fn keep(mut self, declared: &Requests, workload: &Workload) -> Result<(), String> {
        let reads = self.reads.iter().map(|read| read.name.as_str());
        let state = Vec::from_iter(reads.chain([declared.state.as_str()])).join("\n");
        let requests = Requests { list: self.requests(workload), state, ..declared.clone() };

        for (key, listed) in [("pending", &workload.pending), ("retry", &workload.retry)] {
            if let Some(name) = listed.iter().find(|name| requests.index_of(name).is_none()) {
                let writes = &requests.list[..self.writes.len()];
                let names = Vec::from_iter(writes.iter().map(|write| write.name.as_str()));
                return Err(format!("`{key}` has {name:?}: expected some of {}", names.join(", ")));
            }
        }

        // Every process of the test gets a copy, and needs only the bodies that it learns from.
        for step in self.steps.iter_mut().filter(|step| step.introduces.is_empty()) {
            step.exchange.response.text.clear();
        }
        let script = serde_json::to_string(&self).expect("its maps have text for keys");
        recording::keep(Recording { requests, script });
        Ok(())
    }

    pub(crate) fn exchange(&self, step: usize) -> &Exchange {
        &self.steps[step].exchange
    }

    /// Returns the steps of a read after `position` from which the script takes a value.
    pub(crate) fn sources_after(&self, read: &Read, position: usize) -> Vec<usize> {
        let later = read.steps.iter().copied().filter(|step| *step > position);
        later.filter(|step| !self.steps[*step].introduces.is_empty()).collect()
    }

    fn requests(&self, workload: &Workload) -> Vec<requests::Request> {
        let mut list = Vec::new();
        for (step, name) in self.writes.iter().chain(&self.refused).zip(self.named_writes()) {
            let sent = &self.exchange(*step).request;
            let mut request = requests::Request {
                name: name.own,
                kind: Some(name.kind),
                former: name.former,
                run: format!("{:.MAX_SPELLED_OUT$}", sent.plain_text()),
                reply: true,
                ..requests::Request::default()
            };
            request.pending = request.is_among(&workload.pending);
            request.retry = request.is_among(&workload.retry) || sent.has_idempotency_key();
            list.push(request);
        }

        // Several reads are not atomic, so only what they leave behind is compared.
        list.push(requests::Request { name: READS.to_owned(), ..requests::Request::default() });
        list
    }
}

/// Keeps only the last of consecutive identical GETs. Their number depends on the seed.
fn without_repeated_polls(exchanges: Vec<Exchange>) -> Vec<Step> {
    let mut steps: Vec<Step> = Vec::new();
    for exchange in exchanges {
        let is_earlier_poll = |last: &mut Step| {
            let Exchange { request, response, .. } = &last.exchange;
            request.method == "GET"
                && !last.exchange.is_write()
                && response.cookies().next().is_none()
                && request.identity() == exchange.request.identity()
                && request.cookies().eq(exchange.request.cookies())
        };
        let is_poll = steps.pop_if(is_earlier_poll).is_some();
        steps.push(Step { exchange, is_poll, introduces: BTreeSet::new() });
    }
    steps
}
