//! Turns a run that has ended into its result.
//!
//! The verdict is fixed by now. The job's [`Detail`] decides how much of the trace the result gets:
//! a search needs none of it, and a report for the user needs all, with logs and source lines.

use super::Ended;
use crate::execution::state::order::SharedOrder;
use crate::execution::state::trace::RunEvent;
use crate::execution::state::{SharedRun, State};
use crate::execution::trace::details::merge_calls;
use crate::execution::trace::fault_names::struck;
use crate::execution::trace::json::describe_json;
use crate::execution::trace::logs;
use crate::execution::trace::messages::{Decoded, commit_times, decode};
use crate::execution::trace::transactions::join_transactions;
use crate::protocol::{Detail, Ran};
use crate::scenario::anchors::Insight;
use crate::scenario::{roles, sweep, vary};
use explorer::simulator::Scheduled;
use explorer::{Outcome, Record};
use std::path::Path;

/// Binds a finished run to its complete case. Returns the scheduler's choices, if it had one.
fn finish_case(state: &mut State, order: &SharedOrder) -> Option<Scheduled> {
    state.bind_for_report();
    order.lock().draft.as_ref()?.scheduled_case(state)
}

/// Returns the result of a run that the kernel has stopped.
pub(super) fn halted(order: &SharedOrder, halt: &kernel::Halt) -> Ran {
    let scheduled = SharedRun::current().and_then(|run| finish_case(&mut *run.try_state()?, order));
    Ran { scheduled, ..Outcome::unknown(halt.to_string()).into() }
}

/// Returns the result of a run that has ended, with the detail that its job asks for.
pub(super) fn report(mut ended: Ended, order: &SharedOrder, package: &Path) -> Ran {
    let detail = order.lock().job.detail;
    let state = &mut *ended.shared.state();
    let scheduled = finish_case(state, order);
    let has_lost_writes = !state.trace.lost.is_empty();
    let struck = struck(&state.trace, &state.input, &state.topology);
    if detail != Detail::Outcome {
        state.trace.unpack();
    }

    // The systematic search, which tries a fault at each step of a request, names those steps after
    // the messages of a fault-free run. So such a run is decoded too.
    let is_plan =
        detail == Detail::Data && struck.is_empty() && state.input.case().is_some_and(sweep::has);
    let Decoded { exchanges, names } = match detail == Detail::Sources || is_plan {
        true => decode(&mut state.trace, &state.topology),
        false => Decoded::default(),
    };

    let mut record = Record::default();
    let mut drift = Vec::new();
    let mut insight = Insight::default();
    if detail != Detail::Outcome {
        // The plan does not track service faults: `find_drift` describes those.
        let missed = state.faults.plan.missed().filter(|fault| !fault.is_service_only());
        record.missed = missed.cloned().collect();
        record.drawn = std::mem::take(&mut state.trace.drawn);
        drift = find_drift(state);
        insight = Insight {
            names,
            survey: std::mem::take(&mut state.trace.survey),
            commits: commit_times(&exchanges),
            ..state.insight(std::mem::take(&mut ended.effects), &ended.outcome.verdict)
        };
    }

    let mut events = match detail {
        Detail::Outcome => Vec::new(),
        Detail::Data => state.take_data(),
        Detail::Calls => {
            let mut events = take_with_logs(state, None);
            merge_calls(&state.topology, &ended.calls, &mut events);
            events
        }
        Detail::Sources => {
            describe_json(&mut state.trace);
            let mut events = take_with_logs(state, Some(package));
            join_transactions(&state.input, &state.topology, &mut events, &insight.effects);
            state.annotate(&mut events, &ended.outcome.verdict, &ended.lookups);
            events
        }
    };
    let payloads =
        (0..).zip(&mut events).filter_map(|(index, event)| Some((index, event.data.take()?)));
    let payloads = payloads.collect();
    record.events = events.into_iter().map(|event| event.trace).collect();

    // A run whose clients must start later is repeated, and only that repeat exports its disk.
    let needs_late_clients = state.binding.needs_late_clients;
    let export = state.findings.export.as_ref().filter(|_| !needs_late_clients);
    let inputs = ended.inputs.into_iter();
    Ran {
        outcome: ended.outcome,
        evidence: ended.evidence,
        observed: std::mem::take(&mut state.driven.recovery.observed),
        liveness: std::mem::take(&mut state.clients.answers.found),
        checker: ended.checker,
        log: std::mem::take(&mut state.driven.log),
        struck,
        has_lost_writes,
        has_hurried: state.binding.has_hurried,
        is_cut_short: state.binding.is_cut_short,
        exchanges,
        horizon: None,
        record,
        payloads,
        insight,
        drift,
        scheduled,
        inputs: inputs.map(|(path, host)| (path, host.to_string_lossy().into_owned())).collect(),
        refusal: None,
        needs_late_clients,
        exported: export.map(|export| export.write(&state.topology)),
    }
}

/// Describes the parts of a saved case that no longer fit its test.
fn find_drift(state: &State) -> Vec<String> {
    let mut drift = state.missed_service_faults();
    if let Some(case) = state.input.case() {
        drift.extend(vary::drift(case, state.input.varied()));
        drift.extend(roles::drift(case, &state.input.test));
    }
    drift
}

/// Takes the events, merged with the machines' logs. If `package` is set, the events also get their
/// source lines in that package.
fn take_with_logs(state: &mut State, package: Option<&Path>) -> Vec<RunEvent> {
    let machines: Vec<_> = state.topology.kernel_ids().collect();
    let panics = std::mem::take(&mut state.trace.panics);
    logs::merge(state.take_events(package), panics, &machines)
}
