//! Decides whether the faults so far excuse a failed call or an odd reply.
//!
//! `available_during` requires answers only as long as all faults have been of its kinds.
//!
//! The judge of `[requests]` excuses an odd reply only if a fault can have caused it. A preemption
//! or a *hold*, which delays one step so that another request overtakes it, is no such fault: a
//! healthy system meets those schedules too.

use crate::evidence::Fact;
use crate::evidence::recovery::{Asked, RequiredCall, Response};
use crate::execution::state::State;
use crate::scenario::anchors::Anchor;
use crate::scenario::config::Rule;
use crate::scenario::event::EventData;
use crate::scenario::roles;
use checkers::Verdict;
use explorer::Data;
use explorer::engine::Meaning;
use kernel::control;
use node::NodeId;
use std::time::Duration;
use world::parts::fault_words;
use world::{Call, Faults};

/// A longer hold is a *stall*. The sweep uses one in place of a pause, to make timeouts and leases
/// expire, and only if the test allows pauses. So a stall is a fault.
const LONGEST_HOLD: Duration = Duration::from_secs(1);

/// Returns whether an anchor delays a step for so long that it counts as a fault.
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

        !self.faults.injected().without(kinds).is_empty()
            || !self.faults.packet_fault_at.is_empty()
            || self.findings.has(&Fact::IoError)
            || self.has_stalled()
    }

    /// Returns whether the case has a stall, and that has begun.
    pub(in crate::execution) fn has_stalled(&self) -> bool {
        let mut anchors = self.input.anchors();
        let mut payloads = self.trace.events.iter().flat_map(|event| &event.data);

        anchors.any(is_stall)
            && payloads.any(|data| matches!(data, EventData::Story(Meaning::Preemption)))
    }

    /// Judges the end of an operation, if the test requires answers under all the faults so far.
    pub(in crate::execution) fn check_availability(
        &mut self,
        client: NodeId,
        call: u32,
        failure: Option<&str>,
    ) {
        let required = self.input.options.available_kinds();
        let asked = self.driven.recovery.ending.take();

        // An error that is an answer, such as a failed compare-and-set, shows an available server.
        let failure = failure
            .filter(|_| asked.iter().all(|exchange| exchange.response != Response::Answered));

        // With `available_during = "none"`, requests must be answered until the first fault.
        let has_requests =
            self.input.options.requests.is_some() && self.input.follows(Rule::AvailableRequests);
        let is_set = !self.input.options.available_during.is_empty();
        let is_checked = !required.is_empty() || has_requests && is_set;
        let Some(case) = self.input.case().filter(|_| is_checked) else { return };

        // An operator's command may be refused by a healthy server, such as by a follower.
        let is_admin = |own: &Call<Data>| own.id == call && roles::admin_name(&own.op).is_some();
        if self.input.options.servers.is_some() && case.calls.iter().any(is_admin) {
            return;
        }

        // An answer is required only if every disturbance so far is of a kind that the test lists.
        // A slow or busy node, an I/O error and a stall have no kind that it could list.
        let kinds = self.faults.kinds_so_far().and(case.network.fates());
        let is_disturbed =
            case.nodes.iter().any(|config| config.choices.slow || config.choices.busy)
                || self.findings.has(&Fact::IoError)
                || has_requests && self.has_stalled();

        // A test need not wait for its servers' first start. Requests begin only after that.
        let is_starting =
            !has_requests && kinds.is_empty() && self.clients.operations().succeeded == 0;

        // No server can prevent an error that a fault gives the client itself.
        let is_answered_by_fault =
            failure.is_some() && self.faults.service.answered.contains(&client);

        if is_disturbed
            || is_starting
            || is_answered_by_fault
            || self.driven.recovery.has_added_requests()
            || !kinds.without(required).is_empty()
        {
            return;
        }

        // An answer is evidence of availability only if there has been a fault.
        let Some(why) = failure else {
            if !kinds.is_empty() {
                self.findings.add(Fact::Available);
            }
            return;
        };

        let kinds = fault_words(kinds, ", ");
        let required = fault_words(required, ",");
        let text = format!(
            "{} got no answer to call {call}, although `available_during` is {required:?} and \
             the faults so far are: {kinds}\n  {why}",
            self.topology.name(client)
        );

        // A system may reject such a request without any fault too. So `evidence::recovery` judges
        // it after the run.
        match asked.filter(Asked::is_fail) {
            Some(asked) => {
                self.driven.recovery.observed.required.push(RequiredCall { asked, text })
            }
            None => self.found(Verdict::violated("availability", "failed operation", text)),
        }
    }

    /// Passes a node's changed clocks to the kernel, and records how wrong they are.
    pub(in crate::execution) fn set_clock(&mut self, node: NodeId) {
        let machine = &self.topology[node];
        let clock = &machine.host.clock;
        control::set_clock(machine.id, clock.clone());

        self.faults.note_clock(clock);
    }
}
