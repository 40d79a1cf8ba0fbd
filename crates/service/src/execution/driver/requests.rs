//! Tells a test with `[requests]` which kind of run it is in, and keeps the log of its replies.
//!
//! Such a test has no expected outputs. Instead, the *oracle* compares a case's log with those of
//! *serial runs*, which make the same requests one at a time and without faults. A case is either
//! random or from the *sweep*, which tries faults at each step of a request in turn. Before a
//! difference is reported, a *patient* run repeats the case with more time to settle.
//!
//! Nothing is judged here. The log leaves the run, so secrets are masked on their way into it.

use super::{Driver, Turn};
use crate::execution::state::{SharedRun, State};
use crate::execution::story::secrets::SECRETS;
use crate::protocol::Patience;
use crate::requests::{Entry, Requests, Serial};
use crate::scenario::sweep;
use std::time::Duration;
use world::EventKind;
use world::parts::nanos;

impl State {
    /// Describes the faults and the holds that have struck.
    pub(in crate::execution) fn struck(&self) -> Vec<String> {
        let mut faults: Vec<_> =
            self.trace.events.iter().filter(|event| event.what == EventKind::Fault).collect();
        // One fault can leave several events at the same time.
        faults.dedup_by_key(|event| (event.at, event.origin));

        faults
            .iter()
            .map(|event| SECRETS.masked(format!("{}: {}", self.name(event.node), event.text)))
            .collect()
    }
}

/// The controls for the commands of `[requests]`, and their log.
#[derive(Clone, Copy)]
pub struct RequestsHandle<'a> {
    driver: &'a Driver,
    shared: &'a SharedRun,
}

impl Driver {
    /// Returns the controls for the commands of `[requests]`, and their log.
    pub fn requests(&self) -> RequestsHandle<'_> {
        RequestsHandle { driver: self, shared: &self.shared }
    }
}

impl RequestsHandle<'_> {
    /// Returns the test's requests, if it has any.
    pub fn declared(self) -> Option<&'static Requests> {
        self.shared.options().requests
    }

    /// Returns what to run instead of the case, if this is a serial run.
    pub fn serial(self) -> Option<Serial> {
        self.shared.state().serial()
    }

    /// Returns whether this run gives the system all the time that it may take.
    pub fn is_patient(self) -> bool {
        self.shared.state().patience() == Patience::Waits
    }

    /// Returns whether the case is from the sweep.
    pub fn is_swept(self) -> bool {
        self.shared.state().case.as_ref().is_some_and(sweep::has)
    }

    /// Records that a client now sends a request which the test's `duplicate` setting allows to be
    /// sent twice.
    pub fn note_repeatable(self) {
        self.shared.state().driven.repeatable.push(kernel::now());
    }

    /// Returns the name of a call's request.
    pub fn request_of(self, turn: &Turn) -> Option<String> {
        let state = self.shared.state();
        let case = state.case.as_ref()?;
        let call = case.calls.iter().find(|call| call.id == turn.id())?;
        call.op.to().ok()
    }

    /// Lets the system finish background work. The wait does not count against the test's timeout.
    pub async fn settle(self, time: Duration) {
        self.shared.recover_until(nanos(self.driver.now() + time)).await;
    }

    /// Adds to the log that the oracle judges.
    pub fn log(self, mut entry: Entry) {
        SECRETS.mask(&mut entry.reply.text);
        SECRETS.mask(&mut entry.reply.summary);
        self.shared.state().driven.log.push(entry);
    }

    /// Returns the log that the oracle judges.
    pub fn logged(self) -> Vec<Entry> {
        self.shared.state().driven.log.clone()
    }
}
