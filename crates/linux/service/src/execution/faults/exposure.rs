//! Decides whether the faults so far excuse a failed call or an unexpected reply.
//!
//! `available_during` requires calls to be answered only while every fault so far is of a kind that
//! it lists. For example, if it lists only pauses, a failed call after a pause is a violation, but
//! one after a pause and a crash is not.
//!
//! The checker of `[requests]` excuses an unexpected reply only if a fault can have caused it.
//! Preemptions and *holds*, which delay one step so that another request overtakes it, do not count
//! as faults, because a healthy system sees such schedules too.

use crate::evidence::Fact;
use crate::evidence::recovery::{Asked, RequiredCall};
use crate::execution::state::State;
use crate::narration::Meaning;
use crate::scenario::anchors::Anchor;
use crate::scenario::event::EventData;
use crate::scenario::faults::outlasts_caller;
use crate::scenario::roles;
use checkers::Verdict;
use explorer::Data;
use kernel::control;
use node::NodeId;
use std::time::Duration;
use world::parts::fault_words;
use world::{Call, Faults};

/// The longest hold that is not a fault. A longer one is a *stall*, which the systematic search
/// uses in place of a pause to make timeouts and leases expire, if the test allows pauses.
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

    /// Returns whether a fault whose kind is not in `kinds` has taken effect.
    pub(in crate::execution) fn has_had_fault_besides(&mut self, kinds: Faults) -> bool {
        // The kernel records some faults itself, so read its pending records first.
        self.catch_up();

        !self.faults.injected().without(kinds).is_empty()
            || !self.faults.packet_fault_at.is_empty()
            || self.findings.has(&Fact::IoError)
            || self.has_stalled()
    }

    /// Returns whether the case has a stall, and the trace shows that a hold has begun.
    pub(in crate::execution) fn has_stalled(&self) -> bool {
        let mut anchors = self.input.anchors();
        let mut payloads = self.trace.events.iter().flat_map(|event| &event.data);

        anchors.any(is_stall)
            && payloads.any(|data| matches!(data, EventData::Meaning(Meaning::Preemption)))
    }

    /// Checks a finished call against `available_during`. `failure` is the reason why the call
    /// failed, or `None` if it succeeded.
    pub(in crate::execution) fn check_availability(
        &mut self,
        client: NodeId,
        call: u32,
        failure: Option<&str>,
    ) {
        let required = self.input.test.available_kinds();
        let asked = self.driven.recovery.ending.take();

        // An error that is an answer, such as a failed compare-and-set, shows an available server.
        let failure = failure.filter(|_| asked.iter().all(|exchange| !exchange.is_answered()));

        // With `available_during = "none"`, requests must be answered until the first fault.
        let has_requests = self.input.test.requests().is_some();
        let is_set = !self.input.test.rules.available_during.is_empty();
        let is_checked = !required.is_empty() || has_requests && is_set;
        let Some(case) = self.input.case().filter(|_| is_checked) else { return };

        // A healthy server, such as a follower, may reject an `admin` command.
        let is_admin = |own: &Call<Data>| own.id == call && roles::admin_name(&own.op).is_some();
        if self.input.test.servers().is_some() && case.calls.iter().any(is_admin) {
            return;
        }

        // An answer is required only if every disturbance so far is of a kind that the test lists.
        // A slow or busy node, an I/O error and a stall have no kind that it could list.
        let kinds = self.faults.kinds_so_far().and(case.network.fates());
        let is_disturbed =
            case.nodes.iter().any(|config| config.choices.slow || config.choices.busy)
                || self.findings.has(&Fact::IoError)
                || has_requests && self.has_stalled();

        // Until a call has succeeded, the servers may still be starting, because a test need not
        // wait for them. `[requests]` does wait, so it gets no such excuse.
        let is_starting =
            !has_requests && kinds.is_empty() && self.clients.operations().succeeded == 0;

        // The server is not to blame for an error reply that a fault sent to the client.
        let is_answered_by_fault =
            failure.is_some() && self.faults.service.answered.contains(&client);

        // No server can answer while it gets errors until it gives up.
        let has_hit =
            |id| self.faults.service.started().get(&id).is_some_and(|fault| fault.has_hit);
        let is_outlasted =
            case.faults.iter().any(|fault| outlasts_caller(&fault.kind) && has_hit(fault.id));

        if is_disturbed
            || is_outlasted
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

        // A system may reject this request even without faults, so `evidence::recovery` judges a
        // rejection after the run. Any other failure is a violation now.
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
