//! Fills in the details of events that a run leaves out, because they are slow to find or only a
//! reader needs them. All this happens after the run, so it changes no digest.

use crate::execution::state::input::Input;
use crate::execution::state::topology::Topology;
use crate::execution::state::trace::{LostEvent, RunEvent, Trace};
use crate::scenario::config::{Preemption, Surroundings};
use crate::scenario::event::EventData;
use crate::scenario::solo_cases::USUAL_PREEMPTION;
use kernel::ProgramCall;
use kernel::control::Preempted;
use world::{EventKind, TraceEvent};

/// Says where each preemption has stopped its thread, and for how long.
pub(in crate::execution) fn describe_preemptions(
    trace: &Trace,
    input: &Input,
    events: &mut [RunEvent],
) {
    let Some(case) = input.case() else { return };
    // A failure's printed trace shows every `Fault` event. To keep it short, use `Fault` only
    // if the case lists its preemptions explicitly.
    let listed = case.nodes.iter().all(|node| !node.choices.preempts_at_random());
    for (index, preempted) in trace.preempted.iter().zip(&trace.preemptions) {
        let Preempted { preemption, target, code, .. } = preempted;
        let call = preempted.call();
        let event = &mut events[*index];
        let client = event.node.0.checked_sub(case.nodes.len() as u16);
        let full = Preemption { client, ..preemption.into() };

        let [call, target, code] = [&call, target, code].map(Option::as_deref);
        event.text = full.describe(Surroundings { call, target, code });
        let is_long = input.settings().solo && preemption.delay > USUAL_PREEMPTION;
        event.data = Some(EventData::Preempt(Box::new(full)));
        event.what = if listed || is_long { EventKind::Fault } else { EventKind::Mark };
    }
}

/// Adds to each lost write's event why it was not durable. If `with_sources` is set, also adds the
/// source line that made the write.
pub(in crate::execution) fn describe_losses(
    trace: &Trace,
    input: &Input,
    events: &mut [RunEvent],
    with_sources: bool,
) {
    let Some(case) = input.case() else { return };
    for LostEvent { index, write, evidence, .. } in &trace.lost {
        for evidence in evidence {
            events[*evidence].what = EventKind::Fault;
        }
        let event = &mut events[*index];
        // A failure's printed trace shows every `Fault` event. To keep it short, use `Fault`
        // only if the case lists its lost writes explicitly.
        if case.nodes[event.node.index()].choices.lost.is_some() {
            event.what = EventKind::Fault;
        }
        let Some(change) = write.change else { continue };
        event.text += if write.is_syncing { " · sync unfinished" } else { " · not synced" };
        if with_sources && let Some(line) = kernel::call_site(change, 1).last() {
            event.set_site(line);
        }
    }
}

/// Adds the programs' system calls to a run's events, by time.
pub(in crate::execution) fn merge_calls(
    topology: &Topology,
    calls: &[ProgramCall],
    events: &mut Vec<RunEvent>,
) {
    let called = |call: &ProgramCall| {
        let node = topology.column(call.machine)?;
        Some(TraceEvent::new(call.at, node, EventKind::Mark, call.to_string()).into())
    };
    events.extend(calls.iter().filter_map(called));
    events.sort_by_key(|event| event.at);
}
