//! Passes a case's preemptions to the kernel, and collects what the breakpoints have observed.
//!
//! A *preemption* suspends a thread, so that others overtake it. It happens at a system call, or at
//! a *breakpoint* on an atomic access. A machine's *schedule* says which preemptions it gets.
//!
//! A case *lists* some preemptions, and draws others at random. The random ones are faults, so they
//! end with the other faults. The listed ones outlast the heal.

use crate::evidence::Fact;
use crate::execution::state::State;
use crate::execution::state::findings::Findings;
use crate::execution::state::input::Input;
use crate::execution::state::topology::Topology;
use crate::scenario::config::{Breakpoints, Choices, Preemption};
use crate::scenario::races::{self, Survey};
use kernel::{Load, Schedule, control};
use node::NodeId;

/// A slow machine is preempted at one in this many system calls.
const SLOW_ONE_IN: u32 = 8;
/// The `one_in` of a machine without random preemptions at system calls.
const NEVER: u32 = 0;

impl State {
    /// Sets the preemption schedule of each node and client. The clients' schedules are stored in
    /// the first node's configuration.
    pub(in crate::execution) fn set_schedules(&self) {
        let Some(case) = self.input.case() else { return };
        for node in self.topology.nodes() {
            self.set_schedule(node);
        }

        let Some(first) = case.nodes.first() else { return };
        for (client, machine) in (0..).zip(self.topology.clients()) {
            control::set_schedule(*machine, self.schedule_of(&first.choices, Some(client)));
        }
    }

    /// Sets the schedule of one node.
    pub(in crate::execution) fn set_schedule(&self, node: NodeId) {
        if let Some(config) = self.input.configs().get(node.index()) {
            let client = None;
            control::set_schedule(
                self.topology.kernel_id(node),
                self.schedule_of(&config.choices, client),
            );
        }
    }

    /// Sets the breakpoints that wait for a call, which has just begun.
    pub(in crate::execution) fn set_breakpoints(&mut self, call: u32) {
        let mut nodes = self.input.configs().iter();
        let waits = |breakpoints: Breakpoints| breakpoints.since_call == Some(call);
        if nodes.any(|node| node.choices.breakpoints.is_some_and(waits)) {
            self.faults.has_set_breakpoints = true;
            self.set_schedules();
        }
    }

    /// Builds the schedule of `client`, or of the node that has these choices if `client` is
    /// `None`.
    fn schedule_of(&self, choices: &Choices, client: Option<u16>) -> Schedule {
        let is_node = client.is_none();
        let has_faults = !self.faults.are_over();

        // In a solo test (one without clients), preemptions are often the only disturbance. So when
        // `tribunal why` continues such a run without faults, it drops the listed ones too.
        let are_cancelled = self.input.settings().solo && self.faults.has_branched();
        let listed =
            choices.preempt.iter().filter(|listed| listed.client == client && !are_cancelled);

        // A request's command is not under test, so preempting it would only clutter the case.
        let is_command = !is_node && self.input.test.requests().is_some();
        let is_slow = choices.slow && is_node && has_faults;
        let one_in = if is_command {
            NEVER
        } else if is_slow {
            SLOW_ONE_IN
        } else {
            choices.preempt_one_in.unwrap_or(NEVER)
        };

        let spikes = choices.long_preemption_rarity.map(|rarity| Load::Spikes { rarity });
        let steady = choices.long_preemption_period.map(|period| Load::Steady { period });

        Schedule {
            one_in,
            is_slow,
            is_busy: choices.busy && is_node && has_faults,
            load: if has_faults { spikes.or(steady) } else { None },
            stepping: if is_node && has_faults { choices.stepping } else { None },
            breakpoints: if is_node { self.breakpoints_of(choices) } else { None },
            preemptions: listed.map(Into::into).collect(),
        }
    }

    /// Returns a node's breakpoints, unless they are waiting for a call.
    fn breakpoints_of(&self, choices: &Choices) -> Option<kernel::Breakpoints> {
        let Breakpoints { since_call, budget, spares_first, picker, .. } = choices.breakpoints?;
        if since_call.is_some() && !self.faults.has_set_breakpoints {
            return None;
        }

        // A listed preemption needs the breakpoints after the heal too. Only the picker, which
        // preempts at random, ends with the faults.
        let picker = if self.faults.are_over() { None } else { picker.map(Into::into) };
        Some(kernel::Breakpoints { budget, spares_first, picker })
    }
}

/// Records what the breakpoints have observed, and returns candidate places for more preemptions.
///
/// The places come from the first machine that has breakpoints. Their user, the systematic search
/// for races, sets breakpoints on only one machine.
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
    for fact in facts.into_iter().flatten() {
        findings.add(fact);
    }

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
        possible_meetings: seen.possible_meetings.into_iter().map(preemption).collect(),
        has_unseen_accesses: seen.has_unseen_accesses,
        skips_rounds: seen.skips_rounds,
        is_cut_short: seen.is_cut_short,
    }
}
