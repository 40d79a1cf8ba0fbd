//! Finds the statements of a failing run whose results differ from those of a serial run.
//!
//! For example, two concurrent requests both get `0 rows` from a `SELECT`, but in the serial run
//! they get `0 rows` and `1 row`. That statement explains the race, so the report must show it.
//!
//! Finding it takes one more run, so this happens only for a report. No verdict depends on it. Only
//! statements before the failing run's *horizon* count, because later events cannot have caused the
//! failure.

use crate::engine::controls::control_request;
use crate::engine::processes::{Processes, ask};
use crate::narration::Exchange;
use crate::protocol::{Detail, Ran};
use crate::scenario::ServiceCase;
use history::requests::{Entry, Serial};
use std::collections::BTreeMap;
use world::parts::nanos;

/// A word with a digit and at least this many characters is probably an id or a time. Those differ
/// between any two runs, so the comparison ignores them.
const MIN_GENERATED_LEN: usize = 8;

impl Processes {
    /// Sets [`Exchange::differs_from_serial`] in a failing run of `[requests]`.
    pub(in crate::engine) fn contrast_with_serial(&self, case: &ServiceCase, ran: &mut Ran) {
        let has_statements = ran.exchanges.iter().any(|exchange| !exchange.is_http);
        let Some(horizon) = ran.horizon.filter(|_| has_statements) else { return };

        let mut entries =
            Vec::from_iter(ran.log.iter().filter(|entry| nanos(entry.start) < horizon));
        entries.sort_by_key(|entry| entry.start);
        let order = entries.iter().filter_map(|entry| entry.part.request()).collect();
        let Some(serial) = self.decode_serial_run(case, order) else { return };

        let mut surplus = Surplus::default();
        for exchange in serial.exchanges.iter().filter(|exchange| is_work(exchange, &serial.log)) {
            surplus.add(exchange, -1);
        }

        let is_compared =
            |exchange: &Exchange| exchange.sent_at < horizon && is_work(exchange, &ran.log);
        for exchange in ran.exchanges.iter().filter(|exchange| is_compared(exchange)) {
            surplus.add(exchange, 1);
        }

        for exchange in &mut ran.exchanges {
            exchange.differs_from_serial = is_compared(exchange) && surplus.differs(exchange);
        }
    }

    /// Makes these requests one at a time on a case's machines, and decodes their traffic.
    fn decode_serial_run(&self, case: &ServiceCase, order: Vec<usize>) -> Option<Ran> {
        let wait = Some(self.test.requests()?.wait);
        let idle = self.idle_request(case);
        let mut request = control_request(&idle, idle.case.clone());
        request.attempt.serial = Some(Serial { order, wait, ..Serial::default() });
        request.detail = Detail::Sources;

        // Without a snapshot, `run_once` would print this run's output as if it were the case's.
        match request.snapshots {
            Some(_) => Some(self.run_once(request)),
            None => ask(&self.pools.quiet, &request).ok(),
        }
    }
}

/// Returns whether an exchange is an answered statement that a request may have caused. Statements
/// that the test sends to read the state are excluded, because the two runs read it at different
/// points.
fn is_work(exchange: &Exchange, log: &[Entry]) -> bool {
    let mut started = log.iter().filter(|entry| nanos(entry.start) <= exchange.sent_at).peekable();
    let is_open_reading =
        |entry: &Entry| entry.part.is_state() && exchange.sent_at <= nanos(entry.end);

    !exchange.is_http
        && exchange.reply.is_some()
        && started.peek().is_some()
        && !started.any(is_open_reading)
}

/// For each statement and each of its results: its count in the failing run minus its count in the
/// serial run.
#[derive(Default)]
struct Surplus(BTreeMap<String, BTreeMap<String, i32>>);

impl Surplus {
    fn add(&mut self, exchange: &Exchange, count: i32) {
        let results = self.0.entry(without_generated(&exchange.request)).or_default();
        *results.entry(result(exchange)).or_default() += count;
    }

    /// Returns whether an exchange's result is more frequent in the failing run, while another
    /// result of its statement is less frequent. The second condition excludes a poll that merely
    /// runs more often.
    fn differs(&self, exchange: &Exchange) -> bool {
        self.0.get(&without_generated(&exchange.request)).is_some_and(|results| {
            results.get(&result(exchange)) > Some(&0) && results.values().any(|count| *count < 0)
        })
    }
}

fn result(exchange: &Exchange) -> String {
    without_generated(exchange.reply.as_deref().unwrap_or_default())
}

/// Removes the words that look like ids or times.
fn without_generated(text: &str) -> String {
    // Colons belong to a time, but separate the parts of a key such as `cart:7`.
    let words = text.split(|c: char| !c.is_alphanumeric() && !"-.:".contains(c));
    let parts =
        words.flat_map(|word| word.split(move |c| c == ':' && !word.starts_with(char::is_numeric)));

    let is_stable =
        |part: &&str| part.len() < MIN_GENERATED_LEN || !part.contains(char::is_numeric);
    Vec::from_iter(parts.filter(is_stable)).join(" ")
}
