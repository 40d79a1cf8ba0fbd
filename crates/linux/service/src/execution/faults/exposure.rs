//! What the faults of a run can have done to its results so far.
//!
//! The judge of `[requests]` excuses an odd reply only if a fault can have caused it. A preemption
//! or a *hold*, which delays one step so that another request overtakes it, is no such fault: a
//! healthy system meets those schedules too.

use crate::evidence::Fact;
use crate::execution::state::State;
use crate::execution::state::faults::ClockErrors;
use crate::scenario::anchors::{self, Anchor};
use crate::scenario::event::EventData;
use explorer::engine::Meaning;
use kernel::control;
use node::NodeId;
use std::time::Duration;
use world::Faults;

/// A longer hold is a *stall*. The sweep uses one in place of a pause, to make timeouts and leases
/// expire, and only if the test allows pauses. So a stall is a fault.
const LONGEST_HOLD: Duration = Duration::from_secs(1);

pub(in crate::execution) fn is_stall(anchor: &Anchor) -> bool {
    anchor.places.is_none() && anchor.delay > LONGEST_HOLD
}

impl State {
    /// Returns whether a fault has taken effect.
    pub(in crate::execution) fn has_had_fault(&mut self) -> bool {
        self.has_had_fault_besides(Faults::NONE)
    }

    /// Returns whether a fault of another kind than these has taken effect.
    pub(in crate::execution) fn has_had_fault_besides(&mut self, kinds: Faults) -> bool {
        // The kernel records some faults itself, so read its pending records first.
        self.catch_up();

        !self.service.injected.without(kinds).is_empty()
            || !self.driven.packet_fault_at.is_empty()
            || self.collector.facts.contains(&Fact::IoError)
            || self.has_stalled()
    }

    /// Returns whether the case has a stall, and that has begun.
    pub(in crate::execution) fn has_stalled(&self) -> bool {
        let mut anchors = self.case.iter().flat_map(anchors::of);
        let mut payloads = self.trace.events.iter().flat_map(|event| &event.data);

        anchors.any(is_stall)
            && payloads.any(|data| matches!(data, EventData::Story(Meaning::Preemption)))
    }

    /// Passes a node's changed clocks to the kernel, and records how wrong they are.
    pub(in crate::execution) fn set_clock(&mut self, node: NodeId) {
        let machine = &self.machines[node.index()];
        let clock = &machine.host.clock;
        control::set_clock(machine.id, clock.clone());

        let errors = &mut self.service.clock_errors;
        errors.offset_nanos = errors.offset_nanos.max(clock.wall_offset_nanos.unsigned_abs());
        errors.drift_ppm = errors.drift_ppm.max(clock.wall_ppm.unsigned_abs());
    }

    /// Returns an upper bound on how far any wall clock has been from the true time.
    pub(in crate::execution) fn clock_error(&self) -> Duration {
        let ClockErrors { offset_nanos, drift_ppm } = self.service.clock_errors;
        let drift_nanos = kernel::now().div_ceil(1_000_000).saturating_mul(drift_ppm);
        Duration::from_nanos(offset_nanos.saturating_add(drift_nanos))
    }
}
