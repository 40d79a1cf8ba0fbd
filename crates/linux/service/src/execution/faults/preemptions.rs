//! Passes a case's preemptions to the kernel, and describes those that have happened.

use crate::evidence::Fact;
use crate::execution::state::State;
use crate::execution::state::trace::RunEvent;
use crate::scenario::config::{Breakpoints, Choices, Preemption, Rule, Surroundings};
use crate::scenario::event::EventData;
use crate::scenario::races::{self, Survey};
use crate::scenario::solo_cases::USUAL_PREEMPTION;
use kernel::control::{self, Preempted};
use kernel::{Load, Schedule};
use node::NodeId;
use world::EventKind;

/// A slow machine is held up at one in this many system calls.
const SLOW_ONE_IN: u32 = 8;

impl State {
    /// Sets the preemption schedule of each node and client. The clients' schedules are stored in
    /// the first node's configuration.
    pub(in crate::execution) fn set_schedules(&self) {
        let Some(case) = &self.case else { return };
        (0..self.machines.len() as u16).for_each(|node| self.set_schedule(NodeId(node)));
        let Some(first) = case.nodes.first() else { return };
        for (client, machine) in (0..).zip(&self.clients.machines) {
            control::set_schedule(*machine, self.schedule_of(&first.choices, Some(client)));
        }
    }

    /// Sets the schedule of one node.
    pub(in crate::execution) fn set_schedule(&self, node: NodeId) {
        if let Some(config) = self.case.as_ref().and_then(|case| case.nodes.get(node.index())) {
            control::set_schedule(self.kernel_id(node), self.schedule_of(&config.choices, None));
        }
    }

    /// Sets the breakpoints that wait for a call, which has just begun.
    pub(in crate::execution) fn set_breakpoints(&mut self, call: u32) {
        let mut nodes = self.case.iter().flat_map(|case| &case.nodes);
        let waits = |own: Breakpoints| own.since_call == Some(call);
        if nodes.any(|node| node.choices.breakpoints.is_some_and(waits)) {
            self.faults.has_set_breakpoints = true;
            self.set_schedules();
        }
    }

    /// Records what the breakpoints have seen. Returns the places for further preemptions on the
    /// first machine that has any, which in a plan is the only one.
    pub(in crate::execution) fn survey(&mut self) -> Survey {
        let nodes = self.case.iter().flat_map(|case| &case.nodes).zip(&self.machines);
        let surveys = Vec::from_iter(nodes.filter_map(|(node, machine)| {
            Some(control::survey(machine.id, node.choices.breakpoints?.budget))
        }));

        let places = surveys.iter().map(|seen| seen.paths).sum();
        let is_cut_short = surveys.iter().any(|seen| seen.is_cut_short && seen.paths > 0);
        let is_planned = self.case.iter().any(|case| races::run_seed(case.seed).is_some());
        let facts = [
            (places > 0).then_some(Fact::Breakpoints { places }),
            is_planned.then_some(Fact::Planned),
            is_cut_short.then_some(Fact::BreakpointsRanOut),
            surveys.iter().any(|seen| seen.has_opaque_code).then_some(Fact::OpaqueCode),
        ];
        facts.into_iter().flatten().for_each(|fact| self.collector.add(fact));

        let Some(seen) = surveys.into_iter().next() else { return Survey::default() };
        let preemption = |kernel::Meeting { thread, place, after }| Preemption {
            incarnation: 1,
            thread,
            after,
            atomic: Some(place.into()),
            ..Preemption::default()
        };
        Survey {
            meetings: seen.meetings.into_iter().map(preemption).collect(),
            skips_rounds: seen.skips_rounds,
            is_cut_short: seen.is_cut_short,
        }
    }

    /// Ends a node's preemptions, and returns whether it had any left. They can
    /// make a server with many threads take a hundred times as long to start.
    pub(in crate::execution) fn stop_preemptions(&self, node: NodeId) -> bool {
        control::clear_schedule(self.machines[node.index()].id)
    }

    /// Fills in the details of the trace events for preemptions. Call this after the run.
    pub(in crate::execution) fn describe_preemptions(&self, events: &mut [RunEvent]) {
        let Some(case) = &self.case else { return };
        // A failure's printed story shows every `Fault` event. To keep it short, use `Fault` only
        // if the case lists its preemptions explicitly.
        let listed = case.nodes.iter().all(|node| !node.choices.preempts_at_random());
        for (index, preempted) in self.trace.preempted.iter().zip(&self.trace.preemptions) {
            let Preempted { preemption, call, target, code, .. } = preempted;
            let event = &mut events[*index];
            let client = event.node.0.checked_sub(case.nodes.len() as u16);
            let full = Preemption { client, ..preemption.into() };

            let [call, target, code] = [call, target, code].map(Option::as_deref);
            event.text = full.describe(Surroundings { call, target, code });
            let is_long = self.settings().solo && preemption.delay > USUAL_PREEMPTION;
            event.data = Some(EventData::Preempt(full));
            event.what = if listed || is_long { EventKind::Fault } else { EventKind::Mark };
        }
    }

    fn schedule_of(&self, choices: &Choices, client: Option<u16>) -> Schedule {
        // Preemptions are often all that goes wrong in a solo test, so `why` must remove them too.
        let are_cancelled = self.settings().solo && self.faults.has_branched;
        let own = choices.preempt.iter().filter(|own| own.client == client && !are_cancelled);
        let is_slow = choices.slow && client.is_none() && !self.faults.are_over();
        let one_in = if is_slow { SLOW_ONE_IN } else { choices.preempt_one_in.unwrap_or(0) };

        // A request's command is not under test, so preempting it would only clutter the case.
        let is_command = client.is_some() && self.options.requests.is_some();
        let one_in = if is_command && self.settings().follows(Rule::UnpreemptedCommands) {
            0
        } else {
            one_in
        };

        let spikes = choices.long_preemption_rarity.map(|rarity| Load::Spikes { rarity });
        let steady = choices.long_preemption_period.map(|period| Load::Steady { period });
        let load = spikes.or(steady).filter(|_| !self.faults.are_over());

        let stepping = choices.stepping.filter(|_| client.is_none() && !self.faults.are_over());

        // Those of a listed preemption must outlast the heal, as that does.
        let is_due =
            |own: &Breakpoints| own.since_call.is_none() || self.faults.has_set_breakpoints;
        let breakpoints = choices.breakpoints.filter(|own| client.is_none() && is_due(own));
        let is_random = !self.faults.are_over();
        let breakpoints = breakpoints.map(|own| kernel::Breakpoints {
            budget: own.budget,
            spares_first: own.spares_first,
            picker: own.picker.filter(|_| is_random).map(Into::into),
        });

        Schedule {
            one_in,
            is_slow,
            is_busy: choices.busy && client.is_none() && !self.faults.are_over(),
            load,
            stepping,
            breakpoints,
            preemptions: own.map(Into::into).collect(),
        }
    }
}
