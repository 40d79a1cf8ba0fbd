//! Records violations, and the evidence that a case has checked something.
//!
//! A *violation* is a failed check. Its absence proves little: a client that never reaches a server
//! fails no check either. So a run also collects *evidence*, which is judged afterwards: timed
//! *events*, such as a reply, and untimed *facts*, such as that a kind of fault has hit. A *role*
//! identifies a command: a client, the setup, the script or the final command.
//!
//! The *first run* tries the test before any case is generated. *Added* requests follow a case's
//! own, and decide only whether the system has recovered.

use super::Driver;
use crate::evidence::Fact;
use crate::evidence::judge::{Actor, Event, Role};
use crate::execution::state::{SharedRun, State};
use checkers::Verdict;
use node::NodeId;
use std::time::Duration;
use world::parts::nanos;

/// The controls for violations, and the evidence that a case has checked something.
#[derive(Clone, Copy)]
pub struct EvidenceHandle<'a> {
    driver: &'a Driver,
    shared: &'a SharedRun,
}

impl Driver {
    /// Returns the controls for violations, and the evidence that a case has checked something.
    pub fn evidence(&self) -> EvidenceHandle<'_> {
        EvidenceHandle { driver: self, shared: &self.shared }
    }
}

impl EvidenceHandle<'_> {
    /// Reports a failed check, such as a lost write. This ends the run with `verdict`, except:
    ///
    /// - The first run records the failure for [`has_failures`](Self::has_failures), and continues.
    /// - Added requests decide only recovery, so a failure just keeps them from being evidence.
    /// - A run that omits faults ignores it: "the leader has changed" may fail without the crash.
    pub fn violate(self, verdict: Verdict) {
        let mut state = self.shared.state();

        // A script may check that its faults have an effect. That check is bound to fail in a run
        // that omits them, so such a run ignores violations.
        let lacks_faults = !state.binding.omitted().is_empty();
        match state.input.case() {
            // During added requests, a failure only keeps their results from being evidence.
            Some(_) if state.driven.recovery.has_added_requests() => {
                state.driven.recovery.observed.has_objection = true
            }
            Some(_) if lacks_faults => {}
            Some(_) => state.found(verdict),
            None => state.driven.failures.extend(verdict.anomaly().cloned()),
        }
    }

    /// Compares a program's claim with the earlier ones. `source` is its file and line, or empty.
    pub fn claim(self, node: NodeId, name: &str, shape: probe::Shape<'_>, source: String) {
        let violation = {
            let State { findings, topology, .. } = &mut *self.shared.state();
            findings.claim(topology, node, name, shape, source)
        };
        if let Some(violation) = violation {
            self.violate(violation);
        }
    }

    /// Returns whether anything has failed in the first run.
    pub fn has_failures(self) -> bool {
        !self.shared.state().driven.failures.is_empty()
    }

    /// Adds to the case's evidence, unless added requests have begun.
    pub fn add_fact(self, fact: Fact) {
        if !self.driver.recovery().is_added() {
            self.shared.add_fact(fact);
        }
    }

    /// Reports something that has happened at a time.
    pub fn report_at(self, at: Duration, event: Event) {
        self.shared.state().findings.collector.report(nanos(at), event);
    }

    /// Reports something that happens now, after all that the commands have done so far.
    pub fn report(self, event: Event) {
        self.observe_commands();
        self.report_at(self.driver.now(), event);
    }

    /// Collects the traffic so far of each client, and of the latest command on the body's machine.
    pub(super) fn observe_commands(self) {
        let mut state = self.shared.state();
        let clients = (0..state.topology.client_count()).map(Role::Client);
        let own = state.findings.collector.command_at(kernel::now());
        for command in clients.chain(own) {
            state.observe(command);
        }
    }

    /// Returns the program that is running on a machine.
    pub fn actor(self, node: NodeId) -> Actor {
        self.shared.state().actor(node, kernel::now())
    }

    /// Returns whether a command has used the network since this time.
    pub fn has_contact(self, command: Role, since: Duration) -> bool {
        self.observe_commands();
        self.shared.state().findings.collector.has_contact(command, nanos(since))
    }

    /// Reports that a command on a machine under test has succeeded. This counts as evidence only
    /// if another machine has sent data there since `began`, on a connection that is new since
    /// then.
    pub fn note_success(self, role: Role, node: NodeId, began: Duration) {
        let mut state = self.shared.state();
        state.catch_up();
        let all = &state.trace.transfers;
        let first_new = all.partition_point(|transfer| transfer.at < nanos(began));
        let earlier = &all[..first_new];

        // The command shares its machine with a server. A connection that was in use before the
        // command began, such as one for replication, cannot be the command's.
        let last_reply = all[first_new..].iter().rfind(|transfer| {
            let is_incoming = transfer.address.to == node && transfer.address.from != node;
            transfer.is_send
                && is_incoming
                && earlier.iter().all(|old| old.message.stream != transfer.message.stream)
        });

        if let Some(sent) = last_reply.map(|transfer| transfer.at) {
            state.findings.collector.report(kernel::now(), Event::Reply { to: role, sent });
            state.findings.collector.report(kernel::now(), Event::Exit(role));
        }
    }
}
