//! Passes a case's preemptions to the kernel, and describes those that have happened.

use crate::execution::state::State;
use crate::execution::state::trace::RunEvent;
use crate::scenario::config::{Choices, Instruction, Preemption, Stops};
use crate::scenario::event::EventData;
use crate::scenario::solo_cases::USUAL_PREEMPTION;
use kernel::{Load, Schedule, control};
use node::NodeId;
use std::time::Duration;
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
        for (number, (index, (_, preemption))) in
            self.trace.preempted.iter().zip(&self.trace.preemptions).enumerate()
        {
            let kernel::Preemption { incarnation, thread, call, after, instruction, delay } =
                *preemption;
            let instruction = instruction.map(|kernel::Instruction { steps, atomic, address }| {
                Instruction { steps, atomic, address }
            });
            let (incarnation, delay_us) = (incarnation + 1, delay.as_micros() as u64);
            let event = &mut events[*index];
            let client = event.node.0.checked_sub(case.nodes.len() as u16);
            let full =
                Preemption { client, incarnation, thread, call, after, instruction, delay_us };
            let code = self.trace.preempted_places.get(&number).map(String::as_str);
            event.text = full.describe(self.trace.preempted_calls[number].as_deref(), code);
            let is_long = self.settings().solo && delay > USUAL_PREEMPTION;
            event.data = Some(EventData::Preempt(full));
            event.what = if listed || is_long { EventKind::Fault } else { EventKind::Mark };
        }
    }

    fn schedule_of(&self, choices: &Choices, client: Option<u16>) -> Schedule {
        // Preemptions are often all that goes wrong in a solo test, so `why` must remove them too.
        let are_cancelled = self.settings().solo && self.faults.has_branched;
        let own = choices.preempt.iter().filter(|own| own.client == client && !are_cancelled);
        let convert = |preemption: &Preemption| kernel::Preemption {
            incarnation: preemption.incarnation.saturating_sub(1),
            thread: preemption.thread,
            call: preemption.call,
            after: preemption.after,
            instruction: preemption.instruction.map(|Instruction { steps, atomic, address }| {
                kernel::Instruction { steps, atomic, address }
            }),
            delay: Duration::from_micros(preemption.delay_us),
        };
        let is_slow = choices.slow && client.is_none() && !self.faults.are_over();
        let one_in = if is_slow { SLOW_ONE_IN } else { choices.preempt_one_in.unwrap_or(0) };

        // A request's command is not under test, so preempting it would only clutter the case.
        let is_command = client.is_some() && self.options.requests.is_some();
        let one_in = if is_command && self.settings().revision >= 2 { 0 } else { one_in };

        let spikes = choices.long_preemption_rarity.map(|rarity| Load::Spikes { rarity });
        let steady = choices.long_preemption_period.map(|period| Load::Steady { period });
        let load = spikes.or(steady).filter(|_| !self.faults.are_over());

        let stepping = choices.stepping.filter(|_| client.is_none() && !self.faults.are_over());
        let stepping = stepping.map(|stepping| kernel::Stepping {
            seed: stepping.seed,
            budget: stepping.budget,
            only_workers: stepping.only_workers,
            spares_first: stepping.spares_first,
            stretch_one_in: stepping.stretch_one_in,
            stops: match stepping.stops {
                Stops::InStep(detours) => kernel::Stops::InStep(detours),
                Stops::Atomics(one_in) => kernel::Stops::Atomics(one_in),
                Stops::Once(last) => kernel::Stops::Once(last),
                Stops::Anywhere(one_in) => kernel::Stops::Anywhere(one_in),
                Stops::Only(number) => kernel::Stops::Only(number),
            },
            delay: Duration::from_micros(stepping.delay_us.into()),
        });

        let is_busy = choices.busy && client.is_none() && !self.faults.are_over();
        Schedule {
            one_in,
            is_slow,
            is_busy,
            load,
            stepping,
            preemptions: own.map(convert).collect(),
        }
    }
}
