//! Explains a failure: which batches and faults it needs, and after which fault it is certain.

use super::Store;
use super::replay::{Finding, Start, Stop};
use super::shrink::drop_step;
use super::trace::{LANES, TracedCase};
use crate::run::case::{Case, End, Op};
use explorer::why::{Futures, Nearest, Part, Turning, Why, Without};
use world::{EventKind, Seed, TraceEvent};

/// The number of seeds with which the processes after the last fault run.
const CONTINUATIONS: u32 = 8;

/// A case with one part removed.
struct Variant {
    what: String,
    case: Case,
    /// The index of the process, if the part is one of its faults.
    fault: Option<usize>,
}

impl Store<'_> {
    pub(super) fn why_of(
        &self,
        Finding { case, anomaly, .. }: Finding,
        traced: &TracedCase,
    ) -> Why {
        let (signature, events) = (anomaly.signature(), traced.tell().1);
        let is_same = |finding: &Finding| finding.anomaly.signature() == signature;
        let variants = variants(&case, traced);
        // Without an operation, a fault may need another place. A fault that is gone has none.
        let run = |Variant { case, fault, .. }: &Variant| match fault {
            None => self.failure(case, &is_same),
            Some(_) => {
                match Start::first(case, self.sweep.contract).follow(&self.pool, &case.processes) {
                    Err(Stop::Failed(finding)) => Some(*finding),
                    Ok(_) | Err(Stop::Missed) => None,
                }
            }
        };
        let classify = |variant: &Variant| match run(variant) {
            None => Without::Passes,
            Some(finding) if is_same(&finding) => Without::Same,
            Some(finding) => Without::Otherwise(finding.anomaly.signature()),
        };
        let part =
            |variant: &Variant| Part { what: variant.what.clone(), without: classify(variant) };
        let parts: Vec<Part> = variants.iter().map(part).collect();

        let last_fault = variants.iter().zip(&parts).rfind(|(variant, _)| variant.fault.is_some());
        let last_fault = last_fault.filter(|(_, part)| part.without == Without::Passes);
        let nearest = last_fault.map(|(Variant { what, case, .. }, _)| {
            let passing = self.traced(case).tell().1;
            let first = events.iter().zip(&passing).take_while(|(a, b)| a == b).count();
            Nearest { change: format!("without {what}"), first, events: passing }
        });
        let turning = last_fault.and_then(|(variant, _)| {
            let (start, end) = last_fault_events(&events)?;
            let futures = |case: &Case, events: usize| {
                let failed = self.continue_after(case, variant.fault?, &is_same);
                Some(Futures { step: events as u64, events, failed, tried: CONTINUATIONS })
            };
            Some(Turning { before: futures(&variant.case, start)?, after: futures(&case, end)? })
        });
        let futures = turning.iter().flat_map(|turning| [turning.before, turning.after]).collect();
        let names = LANES.map(str::to_owned).into();
        Why { anomaly, parts, nearest, futures, turning, events, names }
    }

    /// Runs the processes after the one with this index with other seeds, and counts the failures.
    fn continue_after(&self, case: &Case, index: usize, is_same: &dyn Fn(&Finding) -> bool) -> u32 {
        let (earlier, later) = case.processes.split_at(index + 1);
        let start = Start::first(case, self.sweep.contract).follow(&self.pool, earlier);
        let fails = |stop: &Stop| matches!(stop, Stop::Failed(finding) if is_same(finding));
        let continues = |nth: &u32| match &start {
            Ok(start) => {
                let mut start = start.clone();
                start.case.seed = Seed(node::mix(case.seed.0, u64::from(*nth)));
                start.follow(&self.pool, later).is_err_and(|stop| fails(&stop))
            }
            Err(stop) => fails(stop),
        };
        (0..CONTINUATIONS).filter(continues).count() as u32
    }
}

/// Returns a variant of the case for each of its operations and faults, in their order. A power
/// loss becomes a crash, and a crash a clean shutdown.
fn variants(case: &Case, traced: &TracedCase) -> Vec<Variant> {
    let mut variants = Vec::new();
    for (index, process) in case.processes.iter().enumerate() {
        let mut add = |what: String, is_fault: bool, edit: &dyn Fn(&mut Case)| {
            let mut case = case.clone();
            edit(&mut case);
            let what = format!("process {}: {what}", index + 1);
            variants.push(Variant { what, case, fault: is_fault.then_some(index) });
        };
        for (step, op) in (1..).zip(&process.ops) {
            if matches!(op, Op::Apply { .. } | Op::Sync | Op::Wait | Op::Idle) {
                add(op.to_string(), false, &|case| drop_step(&mut case.processes[index], step));
            }
        }
        if let Some(what) = traced.error(index) {
            add(what, true, &|case| case.processes[index].error = None);
        }
        if let Some(what) = traced.end(index) {
            add(what, true, &|case| {
                let process = &mut case.processes[index];
                process.end = process.end.take().filter(|end| end.lost.is_some());
                match &mut process.end {
                    Some(End { lost, .. }) => *lost = None,
                    None if process.ops.last() == Some(&Op::Close) => {}
                    None => process.ops.push(Op::Close),
                }
            });
        }
    }
    variants
}

/// Returns the range of the events that show the last fault and its damage.
fn last_fault_events(events: &[TraceEvent]) -> Option<(usize, usize)> {
    let last = events.iter().rposition(|event| event.what == EventKind::Fault)?;
    let is_same =
        |other: &TraceEvent| other.what == EventKind::Fault && other.origin == events[last].origin;
    Some((events.iter().position(is_same)?, last + 1))
}
