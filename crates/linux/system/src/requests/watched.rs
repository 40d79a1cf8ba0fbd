//! Keeps the credentials in the logs of runs out of what the judge writes about them.

use checkers::{Anomaly, Verdict};
use history::requests::Entry;
use service::driver::mask_credentials;
use service::judging::{Ruling, Run, Runs};
use std::cell::RefCell;
use std::collections::BTreeSet;

/// The runs of a case, with the credentials of each result that was taken from them.
pub(super) struct Watched<'a> {
    pub(super) runs: &'a dyn Runs,
    credentials: RefCell<BTreeSet<String>>,
}

impl<'a> Watched<'a> {
    pub(super) fn new(runs: &'a dyn Runs) -> Self {
        Self { runs, credentials: RefCell::default() }
    }

    /// Notes a result of a serial run. Its whole log would make the credentials' numbers depend on
    /// which runs the judge has remembered.
    pub(super) fn note(&self, result: Result<Entry, Verdict>) -> Result<Entry, Verdict> {
        result.inspect(|entry| self.add(entry))
    }

    fn add(&self, entry: &Entry) {
        self.credentials.borrow_mut().extend(entry.reply.credentials.iter().cloned());
    }

    /// Replaces the credentials that were noted so far in these texts.
    pub(super) fn redact<'t>(&self, texts: impl IntoIterator<Item = &'t mut String>) {
        mask_credentials(&self.credentials.borrow(), texts);
    }

    pub(super) fn redact_ruling(&self, ruling: &mut Ruling) {
        let later = ruling.later.as_mut().map(|later| &mut later.anomaly.message);
        self.redact(message_mut(&mut ruling.verdict).into_iter().chain(later));
        self.redact(ruling.facts.iter_mut().flat_map(|fact| fact.text_mut()));
    }
}

impl Runs for Watched<'_> {
    fn log(&self, run: Run<'_>) -> Result<Vec<Entry>, Verdict> {
        self.runs.log(run).inspect(|log| log.iter().for_each(|entry| self.add(entry)))
    }

    fn scene(&self) -> Option<&str> {
        self.runs.scene()
    }

    fn calls(&self) -> &[String] {
        self.runs.calls()
    }

    fn start_id(&self) -> u64 {
        self.runs.start_id()
    }

    fn shares_start(&self) -> bool {
        self.runs.shares_start()
    }
}

pub(super) fn message_mut(verdict: &mut Verdict) -> Option<&mut String> {
    match verdict {
        Verdict::Violated(Anomaly { message, .. }) | Verdict::Unknown(message) => Some(message),
        Verdict::Holds => None,
    }
}
