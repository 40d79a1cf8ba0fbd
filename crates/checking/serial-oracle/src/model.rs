//! Gives access to the results of serial runs, and parses and aligns each output only once.

use crate::Oracle;
use crate::align::Alignment;
use crate::output::{Output, hash};
use checkers::Verdict;
use history::requests::{Disturbance, Entry, Part, Reply, Serial};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

/// Identifies one result of a serial run.
#[derive(Clone, Debug)]
pub struct Position {
    /// The run.
    pub serial: Serial,
    /// The number of requests that it has made.
    pub request_count: usize,
    /// Selects the reply to the last of them, or a reading of the state after it.
    pub part: Part,
    /// The canceled rows that the oracle adds to that state, for requests that the run leaves out.
    pub extra_canceled: usize,
}

/// Returns a result of a serial run, or the run's verdict if it fails. The oracle asks for the same
/// results many times, so the caller should cache them.
pub type Runs<'a> = &'a dyn Fn(&Position) -> Result<Entry, Verdict>;

/// An output, with the time at which it was read.
#[derive(Clone)]
pub(crate) struct Reading {
    pub(crate) output: Rc<Output>,
    /// Identifies the output.
    key: u64,
    /// The time since its run began.
    pub(crate) at: Duration,
    /// How wrong a clock may have been by then.
    pub(crate) clock_error: Duration,
}

#[derive(Default)]
pub(crate) struct Cache {
    outputs: RefCell<BTreeMap<u64, Rc<Output>>>,
    alignments: RefCell<BTreeMap<u64, Rc<Alignment>>>,
}

impl Position {
    /// Identifies a result just as the run gives it.
    pub fn new(serial: Serial, request_count: usize, part: Part) -> Self {
        Self { serial, request_count, part, extra_canceled: 0 }
    }

    /// Returns the requests up to here.
    pub fn order(&self) -> &[usize] {
        &self.serial.order[..self.request_count]
    }

    /// Returns the same position in a run with another seed and start time.
    pub(crate) fn in_variant(&self, variant: u32) -> Self {
        Self { serial: Serial { variant, ..self.serial.clone() }, ..*self }
    }

    /// Returns the same position in a run that waits this long after each request.
    pub(crate) fn with_wait(&self, wait: Option<Duration>) -> Self {
        Self { serial: Serial { wait, ..self.serial.clone() }, ..*self }
    }

    /// Returns the same position in a run with a disturbance.
    pub(crate) fn disturbed(&self, disturbance: Disturbance) -> Self {
        Self { serial: Serial { disturbance: Some(disturbance), ..self.serial.clone() }, ..*self }
    }

    /// Returns another reading of the state, this long after the last request up to here.
    pub(crate) fn later(&self, wait: Duration) -> Self {
        let serial = Serial { order: self.order().to_vec(), late: Some(wait), ..self.serial };
        Self { serial, part: Part::LateState, ..*self }
    }
}

impl Oracle<'_> {
    /// Describes the standard serial run of these requests, which lets the state settle after each.
    pub(crate) fn serial(&self, order: &[usize]) -> Serial {
        Serial { order: order.to_vec(), wait: Some(self.requests.wait), ..Serial::default() }
    }

    /// Identifies the state at the end of an order's standard run.
    pub(crate) fn state_after(&self, order: &[usize]) -> Position {
        Position::new(self.serial(order), order.len(), Part::State)
    }

    /// Identifies the reply to a request that follows some others.
    pub(crate) fn reply_after(&self, others: &[usize], request: usize) -> Position {
        Position { part: Part::Request(request), ..self.state_after(&followed_by(others, request)) }
    }

    pub(crate) fn reply_at(&self, position: &Position) -> Result<Reply, Verdict> {
        Ok((self.runs)(position)?.reply)
    }

    pub(crate) fn reading_at(&self, position: &Position) -> Result<Reading, Verdict> {
        Ok(self.parse(&(self.runs)(position)?, position.extra_canceled))
    }

    pub(crate) fn reading_of(&self, entry: &Entry) -> Reading {
        self.parse(entry, 0)
    }

    fn parse(&self, entry: &Entry, extra_canceled: usize) -> Reading {
        let name = self.requests.name(entry.part);
        let Reply { outcome, status, text, locations, summary, .. } = &entry.reply;
        let key = hash((name, *outcome as u8, status, text, locations, summary, extra_canceled));

        let parse = || Rc::new(Output::parse(self.requests, name, &entry.reply, extra_canceled));
        let output = self.cache.outputs.borrow_mut().entry(key).or_insert_with(parse).clone();
        Reading { output, key, at: entry.end, clock_error: entry.clock_error }
    }

    pub(crate) fn align(&self, model: &Reading, actual: &Reading) -> Rc<Alignment> {
        let slots = &self.learned.slots;
        let key = hash((model.key, actual.key, slots.varying.len(), &slots.ordered));

        let align = || Rc::new(Alignment::new(&model.output, &actual.output, slots));
        self.cache.alignments.borrow_mut().entry(key).or_insert_with(align).clone()
    }
}

/// Returns an order with one more request at its end.
pub(crate) fn followed_by(order: &[usize], request: usize) -> Vec<usize> {
    [order, &[request]].concat()
}
