//! A *journey*: the HTTP requests of a user's script, as a front end to `[requests]`.
//!
//! The first run records the script, and no case runs it again. Each request becomes a [`Step`]. A
//! GET that got a 2xx is a *read*, and any other request that succeeded is a *write*. The moment
//! before a write is a *scene*: a test of `[requests]` whose setup is the steps so far, whose
//! requests are the writes, and whose state is the reads.
//!
//! This module only holds and transforms the recording. `workload::requests` records and replays
//! it, and `sweep::journey` plans the cases.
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

use history::requests::{self, Requests};
use message::{Request, Response};
use serde::{Deserialize, Serialize};
use service::recording::{self, Recording};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::OnceLock;
use std::time::Duration;

/// The most writes of a journey. Each is a scene, which replays all earlier ones.
pub(crate) const MAX_WRITES: usize = 100;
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
    /// For each of the test's requests, the index of its step.
    pub(crate) writes: Vec<usize>,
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
            reads: Vec::new(),
            cookie_setters: BTreeMap::new(),
            omissions,
        };
        journey.index_cookies();
        values::find_introduced(&mut journey.steps);

        let indices = 0..journey.steps.len();
        journey.writes = indices.filter(|index| journey.exchange(*index).is_write()).collect();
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

    /// Returns the journey of this process's test, once it has been recorded.
    pub(crate) fn current() -> Option<&'static Self> {
        static CURRENT: OnceLock<Journey> = OnceLock::new();
        let script = &recording::current()?.script;
        Some(CURRENT.get_or_init(|| serde_json::from_str(script).expect("`keep` has written it")))
    }

    /// Makes this the test's journey, and its writes the test's requests. `pending` names those
    /// whose success may still be canceled.
    pub(crate) fn keep(mut self, declared: &Requests, pending: &[String]) -> Result<(), String> {
        let reads = self.reads.iter().map(|read| read.name.as_str());
        let state = Vec::from_iter(reads.chain([declared.state.as_str()])).join("\n");
        let requests = Requests { list: self.requests(pending), state, ..declared.clone() };
        if let Some(name) = pending.iter().find(|name| requests.index_of(name).is_none()) {
            let names = Vec::from_iter(requests.list.iter().map(|write| write.name.as_str()));
            return Err(format!("`pending` has {name:?}: expected some of {}", names.join(", ")));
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

    fn requests(&self, pending: &[String]) -> Vec<requests::Request> {
        let mut list = Vec::new();
        for (step, name) in self.writes.iter().zip(self.named_writes()) {
            let request = &self.exchange(*step).request;
            list.push(requests::Request {
                pending: pending.contains(&name.own) || pending.contains(&name.kind),
                name: name.own,
                kind: Some(name.kind),
                run: format!("{:.MAX_SPELLED_OUT$}", request.plain_text()),
                retry: request.headers.get("idempotency-key").is_some(),
                reply: true,
            });
        }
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
