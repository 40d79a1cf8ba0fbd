//! Replaces a fault that only shifts timing, such as a clock rate, by the one late message that
//! matters. Only engines with costly runs need this pass: on others, `walk` finds such a change.

use super::Shrinker;
use super::simpler::time_mut;
use crate::case::erased::AnyCase;
use crate::generate::MAX_DELAY;
use std::time::Duration;
use world::{Address, EventKind, Fault, FaultKind, Faults, Kind, Place, TraceEvent};

/// The kinds of faults that lose nothing, and only make things happen at other times.
const TIMING: Faults =
    Faults::of(&[FaultKind::Rate, FaultKind::SlowLink, FaultKind::SlowSync, FaultKind::Pause]);

/// The maximum number of messages to try for one fault.
const MAX_MESSAGES: usize = 40;

/// The delay to try in place of a fault that has no duration of its own, such as a clock rate.
const DEFAULT_DELAY: Duration = Duration::from_millis(50);

impl Shrinker<'_> {
    /// Tries to replace each timing fault with a delayed message. Returns whether any was replaced.
    pub(super) fn replace_timing_faults(&mut self) -> bool {
        if !self.runner.has_costly_runs()
            || !self.runner.simulator.shape().faults.has(FaultKind::Delay)
        {
            return false;
        }
        let before = self.best.clone();
        for index in 0..self.best.faults.len() {
            if TIMING.has(self.best.faults[index].kind.kind()) {
                self.replace_by_delay(index);
            }
        }
        self.best != before
    }

    /// Removes the fault at `index`, and tries to delay one message instead. The delays are a round
    /// trip, then the fault's own duration, and then the maximum.
    fn replace_by_delay(&mut self, index: usize) {
        let mut without = self.best.clone();
        let Fault { id, mut kind, .. } = without.faults.remove(index);
        let own = match kind {
            Kind::SlowLink { by, .. } | Kind::SlowSync { by, .. } => by,
            _ => time_mut(&mut kind).map_or(DEFAULT_DELAY, |time| *time),
        };
        // Just over a round trip, so that a request and its reply can overtake the message.
        let short = 2 * without.network.slowest + Duration::from_millis(1);

        let record = self.runner.trace(&without).record;
        let messages = messages(&record.events);
        for by in [short, own, MAX_DELAY] {
            for address in messages.iter().take(MAX_MESSAGES) {
                let place = Place::Message(*address);
                let mut faults = without.faults.clone();
                faults.insert(index, Fault { id, place, kind: Kind::Delay { by } });
                if self.offer(AnyCase { faults, ..without.clone() }) {
                    return;
                }
            }
        }
    }
}

/// Returns the addresses of a run's messages. The first ones of each call and link come first, so
/// that heartbeats do not crowd them out.
fn messages(events: &[TraceEvent]) -> Vec<Address> {
    let address = |event: &TraceEvent| {
        Some(Address { from: event.node, to: event.peer?, origin: event.origin?, nth: event.nth })
    };
    let sends = events.iter().filter(|event| event.what == EventKind::Send);
    let mut addresses: Vec<_> = sends.filter_map(address).collect();
    addresses.sort_by_key(|address| address.nth);
    addresses
}
