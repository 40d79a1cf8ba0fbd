//! Adds to a finished run's events what only its report needs.
//!
//! The trace in a report shows every `Fault` event, but may hide `Mark`
//! events, so changing an event's kind decides whether the reader is sure to see it. Each machine
//! has a *column* there, by its `NodeId`. The *body* is the machine that runs the test's own code,
//! and the *heal* is the moment at which the generated faults end.

use super::cancellations::{add_dropped_futures, add_partial_reads};
use super::fault_names::{name_faults, tag_holds};
use super::hangups::add_hangups;
use crate::evidence::judge::Role;
use crate::execution::state::State;
use crate::execution::state::findings::Findings;
use crate::execution::state::input::Input;
use crate::execution::state::topology::Topology;
use crate::execution::state::trace::{RunEvent, Trace};
use crate::narration::Meaning;
use crate::scenario::event::EventData;
use checkers::Verdict;
use kernel::Lookup;
use node::NodeId;
use std::collections::BTreeMap;
use world::parts::Tag;
use world::{EventKind, FaultKind, Origin, TraceEvent};

/// The most preemptions that a trace is sure to show. They are the last ones.
const MAX_PREEMPTIONS: usize = 6;

impl State {
    /// Annotates the events of a run that has ended with `verdict`.
    pub(in crate::execution) fn annotate(
        &mut self,
        events: &mut Vec<RunEvent>,
        verdict: &Verdict,
        lookups: &[Lookup],
    ) {
        let Self { input, topology, trace, .. } = &*self;

        // Add the events that explain a failure, and mark the calls that the verdict is about.
        add_rereads(trace, topology, events, lookups);
        add_hangups(trace, topology, input, events);
        if input.test.policy().hosts_closures {
            add_partial_reads(trace, topology, events);
            add_dropped_futures(trace, topology, events);
        }
        add_claims(&self.findings, topology, events, verdict);
        self.mark_cited(events, verdict);

        // Reword the faults. `fold_preemptions` needs the tags that `tag_holds` sets.
        tag_holds(input, topology, events);
        fold_preemptions(events);
        join_rot(input, events);
        name_faults(input, events);
        if self.faults.scripted.outlasts_heal {
            reword_heal(input, events);
        }

        // Arrange the columns.
        if self.driven.hides_clients {
            events.retain(|event| !topology.client_range().contains(&event.node));
        }
        self.split_body_column(events);

        // Attachments come last, so that none of the steps above takes them for a machine's events.
        for (path, text) in std::mem::take(&mut self.trace.files) {
            attach(events, Tag::File(path), text);
        }
        if let Some((tag, history)) = self.driven.history.take() {
            attach(events, tag, history);
        }
    }

    /// Moves the events of a system's setup and script to columns of their own. Both share the
    /// body's machine with the final command, which keeps the body's column.
    fn split_body_column(&self, events: &mut [RunEvent]) {
        // The distances from the body's own column, which the final command keeps.
        const SETUP_OFFSET: u16 = 1;
        const SCRIPT_OFFSET: u16 = 2;

        let Some(setup_end) = self.driven.setup_end else { return };
        let body = self.topology.body();
        let final_start = self.findings.collector.first_start(Role::Final).unwrap_or(u64::MAX);

        for RunEvent { trace: event, .. } in
            events.iter_mut().take_while(|event| event.at < final_start)
        {
            let offset = if event.at <= setup_end { SETUP_OFFSET } else { SCRIPT_OFFSET };
            for node in [&mut event.node].into_iter().chain(&mut event.peer) {
                if *node == body {
                    node.0 += offset;
                }
            }
        }
    }

    /// Returns the calls that a history's checker has cited, or that the verdict names.
    pub(in crate::execution) fn cited_calls(&self, verdict: &Verdict) -> Vec<u32> {
        let number = |text: &str| text.split(|c: char| !c.is_ascii_digit()).next()?.parse().ok();
        match verdict.anomaly() {
            None => Vec::new(),
            Some(_) if self.driven.history.is_some() => self.driven.cited.clone(),
            Some(anomaly) => anomaly.message.split("call ").skip(1).filter_map(number).collect(),
        }
    }

    /// Tags the invocations that the verdict cites, and those that are related to them.
    fn mark_cited(&self, events: &mut [RunEvent], verdict: &Verdict) {
        // With `[requests]`, the serial oracle judges only after the run, and judges all requests
        // together, so the calls cannot be taken from `verdict`.
        let calls = match self.input.test.requests() {
            Some(_) => self.driven.cited.clone(),
            None => self.cited_calls(verdict),
        };
        for event in events.iter_mut().filter(|event| event.what == EventKind::Invoke) {
            let Some(Origin::Call(id)) = event.origin else { continue };
            if calls.contains(&id) {
                event.tag = Some(Tag::Cited);
            } else if verdict.is_violated() && self.driven.related.contains(&id) {
                event.data = Some(EventData::Meaning(Meaning::Related));
            }
        }
    }
}

/// Turns all but the last preemptions into marks, so that a trace can hide them. A case has many
/// only if its shrinking was interrupted.
fn fold_preemptions(events: &mut [RunEvent]) {
    let is_listed = |event: &&mut RunEvent| {
        event.what == EventKind::Fault && event.tag == Some(Tag::Preemption)
    };
    for event in events.iter_mut().filter(is_listed).rev().skip(MAX_PREEMPTIONS) {
        event.what = EventKind::Mark;
    }
}

/// Adds an event for each of the two *claims*, the values that nodes have reported, which together
/// break an invariant. A run has too many claims to trace them all.
fn add_claims(
    findings: &Findings,
    topology: &Topology,
    events: &mut Vec<RunEvent>,
    verdict: &Verdict,
) {
    let is_cited = verdict.anomaly().is_some_and(|anomaly| anomaly.checker == "invariant");
    if !is_cited {
        return;
    }
    let Some(conflict) = &findings.invariants.conflict else { return };

    for claim in &conflict.claims {
        let text = format!("{}: {}", conflict.subject, claim.value);
        let node = topology.column(topology.kernel_id(claim.node)).unwrap_or(NodeId(0));
        let mut event = TraceEvent::new(claim.at, node, EventKind::Mark, text);
        if !claim.source.is_empty() {
            event.set_site(&claim.source);
        }
        event.incarnation = claim.incarnation;
        event.tag = Some(Tag::Claim);
        events.insert(events.partition_point(|other| other.at <= claim.at), event.into());
    }
}

/// Adds the damage of each `bit_rot` to the line of its crash, which every trace shows.
fn join_rot(input: &Input, events: &mut [RunEvent]) {
    // The index of each fault's first event, which is its crash.
    let mut crashes = BTreeMap::new();
    for index in 0..events.len() {
        let event = &events[index];
        if event.what != EventKind::Fault || input.fault_kind(event) != Some(FaultKind::BitRot) {
            continue;
        }

        let crash = *crashes.entry(event.origin).or_insert(index);
        if crash < index {
            events[crash].text = format!("crash, and {}", events[index].text);
        }
    }
}

/// Rewords the heal, whose text says that all faults end, for a run whose scripted faults continue.
/// Removes the heal if the run had no generated fault.
fn reword_heal(input: &Input, events: &mut Vec<RunEvent>) {
    let is_generated =
        |event: &RunEvent| event.what == EventKind::Fault && input.fault_kind(event).is_some();
    if !events.iter().any(is_generated) {
        events.retain(|event| event.what != EventKind::Heal);
        return;
    }

    for event in events.iter_mut().filter(|event| event.what == EventKind::Heal) {
        event.what = EventKind::Lifted;
        "the generated faults of all machines".clone_into(&mut event.text);
    }
}

/// Adds an event for the first use of each file that a power loss has damaged.
fn add_rereads(trace: &Trace, topology: &Topology, events: &mut Vec<RunEvent>, lookups: &[Lookup]) {
    for Lookup { at, machine, path, is_found } in lookups {
        let node = topology.column(*machine);
        let Some(node) = node.filter(|node| trace.has_lost(*node, path, *at)) else { continue };

        let (verb, end) = match is_found {
            true => ("opens ", ", which has lost a change"),
            false => ("misses ", ", which the power loss has removed"),
        };

        let index = events.partition_point(|event| event.at < *at);
        let own = events[..index].iter().rfind(|event| event.node == node);
        let mut event = TraceEvent::new(*at, node, EventKind::Mark, [verb, path, end].concat());
        if let Some(own) = own {
            event.incarnation = own.incarnation;
            event.origin = own.origin;
        }
        event.tag = Some(Tag::Reread { path: verb.len()..verb.len() + path.len() });
        events.insert(index, event.into());
    }
}

/// Appends an event that only carries a text, such as a file.
fn attach(events: &mut Vec<RunEvent>, tag: Tag, text: String) {
    let at = events.last().map_or(0, |event| event.at);
    let mut event = TraceEvent::new(at, NodeId(0), EventKind::Mark, text);
    event.tag = Some(tag);
    events.push(event.into());
}
