//! Shows each transaction of SQLite as one event, with the client for which it runs.
//!
//! SQLite's separate writes to its log, index and database say little to a reader. Here, a
//! *transaction* is everything that one thread does to those files until the machine next releases
//! a lock.
//!
//! The trace's events do not name their threads, so this also reads the run's [`Effect`]s: its
//! system calls, in order of time. A *side file* is a log or an index beside a database.

use crate::execution::state::input::Input;
use crate::execution::state::topology::Topology;
use crate::execution::state::trace::RunEvent;
use crate::scenario::sweep::{Effect, SideFile};
use std::collections::{BTreeMap, BTreeSet};
use world::parts::{Syscall, Tag};
use world::{EventKind, FaultKind, TraceEvent};

/// Replaces SQLite's file events with one event for each transaction. A run with a power loss keeps
/// its file events, because they explain the failure.
pub(in crate::execution) fn join_transactions(
    input: &Input,
    topology: &Topology,
    events: &mut Vec<RunEvent>,
    effects: &[Effect],
) {
    let is_power_loss = |event: &RunEvent| {
        event.what == EventKind::Fault && input.fault_kind(event) == Some(FaultKind::PowerLoss)
    };
    if input.test.requests().is_none() || events.iter().any(is_power_loss) {
        return;
    }

    // A file counts as a database if its machine has used one of its side files.
    let databases = BTreeSet::from_iter(
        effects.iter().filter_map(|effect| Some((effect.node, effect.side_file()?.0))),
    );
    if databases.is_empty() {
        return;
    }

    // The transactions that already have an event, and for each machine the index of the first
    // effect that has not been examined.
    let mut shown = BTreeSet::new();
    let mut seen_until = BTreeMap::new();
    let mut joined = Vec::new();
    for event in std::mem::take(events) {
        // An effect is timed at the start of its system call, and an event at the end.
        let begun = effects.partition_point(|effect| effect.at <= event.at);
        let is_of_database = cause_of(&event, &effects[..begun])
            .filter(|cause| cause.file().is_some() || cause.call == Some(Syscall::Create))
            .is_some_and(|cause| databases.contains(&(cause.node, database_of(cause))));
        if !is_of_database {
            joined.push(event);
            continue;
        }

        // One event may stand for the writes of several transactions.
        let seen = seen_until.insert(event.node, begun).unwrap_or(0);
        for (index, effect) in effects[..begun].iter().enumerate().skip(seen) {
            let is_log_write = effect.node == event.node
                && effect.call == Some(Syscall::Write)
                && matches!(effect.side_file(), Some((_, SideFile::Log)));
            if is_log_write && shown.insert((effect.node, effect.thread, effect.epoch)) {
                joined.push(transaction_event(topology, &event, effect, &effects[index..]));
            }
        }
    }
    *events = joined;
}

/// Returns the event for the transaction that begins with an effect, in place of a file event.
fn transaction_event(
    topology: &Topology,
    replaced: &RunEvent,
    first: &Effect,
    later: &[Effect],
) -> RunEvent {
    // If the thread's next send goes to a client, take it for the reply to the request that caused
    // the transaction.
    let own = later.iter().filter(|other| (other.node, other.thread) == (first.node, first.thread));
    let clients = topology.client_range();
    let next_send = own.filter_map(|other| other.sent).next();
    let owner = match next_send.filter(|sent| clients.contains(&sent.to)) {
        Some(sent) => format!("for {}", topology.name(sent.to)),
        None => format!("by thread {}", first.thread),
    };

    let text = format!("a transaction to {}, {owner}", database_of(first));
    let mut event = TraceEvent { what: EventKind::Persist, text, ..replaced.trace.clone() };
    event.tag = Some(Tag::Transaction);
    event.into()
}

/// Returns the effect that a file event reports, given the effects that have begun by then.
fn cause_of<'a>(event: &RunEvent, begun: &'a [Effect]) -> Option<&'a Effect> {
    let is_file_event = matches!(event.what, EventKind::Persist | EventKind::Force)
        || event.what == EventKind::Mark && event.tag.is_none();
    if !is_file_event {
        return None;
    }

    let is_cause = |effect: &&Effect| {
        effect.node == event.node && effect.sent.is_none() && effect.call != Some(Syscall::Read)
    };
    begun.iter().rfind(is_cause)
}

/// Returns the name of an effect's file, without the ending of a log or an index.
fn database_of(effect: &Effect) -> &str {
    let file = &effect.object;
    ["-wal", "-shm", "-journal"].iter().find_map(|end| file.strip_suffix(end)).unwrap_or(file)
}
