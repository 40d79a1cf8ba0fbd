//! Finds out which parts of a failing case the failure needs, by running the case without each.
//!
//! A *part* is a call, a fault or an unusual setting. This is the first half of every [`Why`].
//! `explain` completes it for a protocol, and a subject with another engine does so itself.

use super::replay::place;
use crate::case::erased::AnyCase;
use crate::case::runner::Runner;
use crate::report::trace::{operation, time};
#[cfg(doc)]
use crate::report::why::Why;
use crate::report::why::{Nearest, Part, Without};
use crate::run::outcome::{Outcome, injection_event};
use crate::run::result::RunResult;
use crate::run::watch::Purpose;
use crate::shrink::drop_call;
use checkers::{Anomaly, Verdict};
use node::NodeId;
use world::parts::without_attachments;
use world::{Fault, Kind, Origin, Place, TraceEvent, describe_with};

/// A recorded run that fails, with the means to run variants of its case.
pub struct FailingRun<'a> {
    pub(super) runner: Runner<'a>,
    /// The failing case.
    pub case: AnyCase,
    /// The number of steps in the run.
    pub(super) steps: u64,
    /// The run's failure.
    pub anomaly: Anomaly,
    /// The run's events, without the attached history.
    pub events: Vec<TraceEvent>,
    /// The names of the machines.
    pub names: Vec<String>,
}

/// Describes the parts of a case in the terms of its subject.
pub trait Wording {
    /// Returns the text of a call's operation. `planned` is the operation's text in the case, and
    /// `start` is the call's first event, if the call has started.
    fn operation(&self, planned: String, start: Option<&TraceEvent>) -> String;

    /// Describes a fault by what it has hit in the run.
    fn fault(&self, run: &FailingRun<'_>, fault: &Fault) -> String;
}

/// The result of running a case without one part.
pub struct Removal {
    /// The part, and how the run ends without it.
    pub part: Part,
    /// The index of the part's first event in the failing run.
    pub start: Option<usize>,
    /// The case without the part, if it passes and is worth comparing with the failing one.
    pub passing: Option<Variant>,
    /// The part's index among the case's faults, if it is one of those.
    pub(super) fault: Option<usize>,
}

/// A case that differs from the failing one in one part.
pub struct Variant {
    /// How the variant differs from the failing case.
    pub(super) change: String,
    pub(super) case: AnyCase,
    /// Whether the variant keeps all calls. Such a variant is more informative, because removing a
    /// call may only hide the failure from the clients.
    pub keeps_calls: bool,
}

/// Records a run, without its attached history.
fn record(runner: Runner<'_>, case: &AnyCase) -> (Outcome, Vec<TraceEvent>) {
    let RunResult { outcome, mut record, .. } = runner.trace(case);
    record.events.truncate(without_attachments(&record.events).len());
    (outcome, record.events)
}

impl<'a> FailingRun<'a> {
    /// Runs a case. Returns `None` if it does not fail.
    pub(crate) fn record(runner: Runner<'a>, case: AnyCase) -> Option<Self> {
        let (outcome, events) = record(runner, &case);
        let anomaly = outcome.verdict.anomaly()?.clone();
        let names = runner.scenario().machine_names(&case);
        Some(Self { runner, case, steps: outcome.steps, anomaly, events, names })
    }

    /// Returns whether another run's verdict is the same failure.
    pub fn recurs_in(&self, verdict: &Verdict) -> bool {
        verdict.anomaly().is_some_and(|other| other.signature() == self.anomaly.signature())
    }

    /// Runs the case without each of its parts in turn: calls, faults, and then settings.
    pub fn removals(&self, wording: &dyn Wording) -> Vec<Removal> {
        let mut removals = Vec::new();

        for index in 0..self.case.calls.len() {
            removals.push(self.remove_call(index, wording));
        }

        for (index, fault) in self.case.faults.iter().enumerate() {
            let mut case = self.case.clone();
            case.faults.remove(index);
            let start = self.start_of(Origin::Fault(fault.id));
            let removal = self.run_without(wording.fault(self, fault), start, case);
            removals.push(Removal { fault: Some(index), ..removal });
        }

        // A setting applies from the start, so a run without it shares no prefix with the failing
        // run, and is not worth comparing.
        for (what, case) in self.runner.simulator.unusual_settings(&self.case) {
            let removal = self.run_without(what, Some(0), case);
            removals.push(Removal { passing: None, ..removal });
        }
        removals
    }

    fn remove_call(&self, index: usize, wording: &dyn Wording) -> Removal {
        let scenario = self.runner.scenario();
        let call = &self.case.calls[index];
        let start = self.start_of(Origin::Call(call.id));

        let first_event = start.map(|index| &self.events[index]);
        let text = wording.operation(scenario.op_text(&call.op), first_event);
        let client = self.name(self.case.client_node(call.client));
        let what = format!("{client}: {}", operation(&self.events, &text));

        if !scenario.can_drop_call(&self.case, index) {
            let part = Part { what, without: Without::Impossible };
            return Removal { part, start, passing: None, fault: None };
        }

        let mut case = self.case.clone();
        drop_call(&mut case, index..index + 1);
        self.run_without(what, start, case)
    }

    /// Runs `case`, which lacks the part that `what` describes.
    fn run_without(&self, what: String, start: Option<usize>, case: AnyCase) -> Removal {
        let without = self.classify(&case);
        let keeps_calls = case.calls.len() == self.case.calls.len();
        let variant = Variant { change: format!("without {what}"), case, keeps_calls };

        let passing = (without == Without::Passes).then_some(variant);
        Removal { part: Part { what, without }, start, passing, fault: None }
    }

    /// Runs another case, and compares its verdict with the failure.
    pub(super) fn classify(&self, case: &AnyCase) -> Without {
        if !self.runner.scenario().can_run(case) {
            return Without::Impossible;
        }
        match self.runner.with(Purpose::Shrinking).judge(case).verdict {
            verdict if self.recurs_in(&verdict) => Without::Same,
            Verdict::Holds => Without::Passes,
            Verdict::Unknown(why) => Without::Otherwise(why),
            Verdict::Violated(anomaly) => Without::Otherwise(anomaly.signature()),
        }
    }

    /// Records a variant's run, and finds the first event in which it differs.
    pub fn compare(&self, variant: &Variant) -> Nearest {
        let (_, events) = record(self.runner.for_contrast(), &variant.case);
        let is_same = |(one, other): &(&TraceEvent, &TraceEvent)| {
            (one.at, one.node, one.what, &one.text)
                == (other.at, other.node, other.what, &other.text)
        };

        let first = self.events.iter().zip(&events).take_while(is_same).count();
        Nearest { change: variant.change.clone(), first, events }
    }

    fn start_of(&self, origin: Origin) -> Option<usize> {
        self.events.iter().position(|event| event.origin == Some(origin))
    }

    /// Returns the index of the event that injects a fault.
    pub fn injection_of(&self, fault: &Fault) -> Option<usize> {
        injection_event(&self.events, fault)
    }

    /// Returns the name of a machine.
    pub fn name(&self, node: NodeId) -> &str {
        self.names.get(node.index()).map_or("", String::as_str)
    }

    /// Describes a kind of fault, with the names of its machines.
    pub fn describe(&self, kind: &Kind) -> String {
        describe_with(kind, |node| self.name(node).to_owned())
    }

    /// Puts a fault's client, or its time and machine, before its description `what`.
    pub fn locate(&self, fault: &Fault, what: &str) -> String {
        if let Place::Call(id) = fault.place {
            let call = self.case.calls.iter().find(|call| call.id == id);
            let client = call.map_or("", |call| self.name(self.case.client_node(call.client)));
            return format!("{client}: {what}");
        }

        let Some(event) = self.injection_of(fault).map(|index| &self.events[index]) else {
            return format!("{}: {what}", place(fault));
        };
        let at = time(event.at);
        let node = self.name(event.node);
        if what.contains(node) { format!("{at}: {what}") } else { format!("{at}, {node}: {what}") }
    }
}
