//! Passes a case's preemptions to the kernel, and collects what its breakpoints have seen.
//!
//! A case *lists* some preemptions, and draws others at random. The random ones are faults, so they
//! end with the other faults. The listed ones outlast the heal.

use crate::evidence::Fact;
use crate::execution::state::State;
use crate::execution::state::findings::Findings;
use crate::execution::state::input::Input;
use crate::execution::state::topology::Topology;
use crate::scenario::config::{Breakpoints, Choices, Preemption, Rule};
use crate::scenario::races::{self, Survey};
use kernel::{Load, Schedule, control};
use node::NodeId;

/// A slow machine is held up at one in this many system calls.
const SLOW_ONE_IN: u32 = 8;

impl State {
    /// Sets the preemption schedule of each node and client. The clients' schedules are stored in
    /// the first node's configuration.
    pub(in crate::execution) fn set_schedules(&self) {
        let Some(case) = self.input.case() else { return };
        self.topology.nodes().for_each(|node| self.set_schedule(node));
        let Some(first) = case.nodes.first() else { return };
        for (client, machine) in (0..).zip(self.topology.clients()) {
            control::set_schedule(*machine, self.schedule_of(&first.choices, Some(client)));
        }
    }

    /// Sets the schedule of one node.
    pub(in crate::execution) fn set_schedule(&self, node: NodeId) {
        if let Some(config) = self.input.configs().get(node.index()) {
            control::set_schedule(
                self.topology.kernel_id(node),
                self.schedule_of(&config.choices, None),
            );
        }
    }

    /// Sets the breakpoints that wait for a call, which has just begun.
    pub(in crate::execution) fn set_breakpoints(&mut self, call: u32) {
        let mut nodes = self.input.configs().iter();
        let waits = |own: Breakpoints| own.since_call == Some(call);
        if nodes.any(|node| node.choices.breakpoints.is_some_and(waits)) {
            self.faults.has_set_breakpoints = true;
            self.set_schedules();
        }
    }

    fn schedule_of(&self, choices: &Choices, client: Option<u16>) -> Schedule {
        // Preemptions are often all that goes wrong in a solo test, so `why` must remove them too.
        let are_cancelled = self.input.settings().solo && self.faults.has_branched();
        let own = choices.preempt.iter().filter(|own| own.client == client && !are_cancelled);
        let is_slow = choices.slow && client.is_none() && !self.faults.are_over();
        let one_in = if is_slow { SLOW_ONE_IN } else { choices.preempt_one_in.unwrap_or(0) };

        // A request's command is not under test, so preempting it would only clutter the case.
        let is_command = client.is_some() && self.input.options.requests.is_some();
        let one_in =
            if is_command && self.input.follows(Rule::UnpreemptedCommands) { 0 } else { one_in };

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

/// Records what the breakpoints have seen. Returns the places for further preemptions on the
/// first machine that has any, which in a plan is the only one.
pub(in crate::execution) fn survey(
    input: &Input,
    topology: &Topology,
    findings: &mut Findings,
) -> Survey {
    let nodes = input.configs().iter().zip(topology.machines());
    let surveys = Vec::from_iter(nodes.filter_map(|(node, machine)| {
        Some(control::survey(machine.id, node.choices.breakpoints?.budget))
    }));

    let places = surveys.iter().map(|seen| seen.paths).sum();
    let is_cut_short = surveys.iter().any(|seen| seen.is_cut_short && seen.paths > 0);
    let is_planned = input.case().is_some_and(|case| races::run_seed(case.seed).is_some());
    let facts = [
        (places > 0).then_some(Fact::Breakpoints { places }),
        is_planned.then_some(Fact::Planned),
        is_cut_short.then_some(Fact::BreakpointsRanOut),
        surveys.iter().any(|seen| seen.has_opaque_code).then_some(Fact::OpaqueCode),
    ];
    facts.into_iter().flatten().for_each(|fact| findings.add(fact));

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
