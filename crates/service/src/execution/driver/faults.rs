//! The driver's controls for limiting, injecting and ending faults.

use super::Driver;
use crate::evidence::Fact;
use crate::execution::state::SharedRun;
use node::NodeId;
use world::parts::{AnyKind, ServiceKind};
use world::{EventKind, Faults, Kind, Origin};

/// A fault that the case has placed on a call.
#[derive(Clone)]
pub struct CallFault {
    index: usize,
    /// The fault.
    pub kind: Kind,
}

/// The controls for limiting, injecting and ending faults.
#[derive(Clone, Copy)]
pub struct FaultsHandle<'a> {
    shared: &'a SharedRun,
}

impl Driver {
    /// Returns the controls for limiting, injecting and ending faults.
    pub fn faults(&self) -> FaultsHandle<'_> {
        FaultsHandle { shared: &self.shared }
    }
}

impl FaultsHandle<'_> {
    /// Limits the generated faults on a machine's group.
    pub fn limit(self, node: NodeId, kinds: Faults) {
        self.shared.limit_faults(node, kinds);
    }

    /// Makes each generated crash of a machine wait until its latest restart is over.
    pub fn shelter(self, node: NodeId) {
        self.shared.state().machines[node.index()].is_sheltered = true;
    }

    /// Returns whether this run leaves out a kind of scripted faults.
    pub fn omits(self, kind: AnyKind) -> bool {
        self.shared.state().omitted().includes(kind)
    }

    /// Returns the faults on a call.
    pub fn on_call(self, call: u32) -> Vec<CallFault> {
        let plan = &self.shared.state().faults.plan;
        let fault = |index| CallFault { index, kind: plan.fault(index).kind.clone() };
        plan.of_call(call).into_iter().map(fault).collect()
    }

    /// Records that a fault hits a client now. Returns `false` instead if all faults have ended.
    pub fn inject(self, fault: &CallFault, client: u16, text: &str) -> bool {
        let mut state = self.shared.state();
        if state.faults.are_over() {
            return false;
        }
        state.faults.plan.strike(fault.index);
        state.faults.plan.effective(fault.index);
        state.note_injection(fault.kind.kind(), &[], false);
        let (node, id) = (state.client(client), state.faults.plan.fault(fault.index).id);
        state.note(EventKind::Fault, node, Some(Origin::Fault(id)), &id, || text.to_owned());
        true
    }

    /// Returns whether a fault has been injected.
    pub fn has_injected(self) -> bool {
        let mut state = self.shared.state();
        state.catch_up();
        !state.service.injected.is_empty()
    }

    /// Returns whether a fault has hit the first start of any machine.
    pub fn has_crashed_early(self) -> bool {
        self.shared.state().collector.facts.contains(&Fact::Hit(ServiceKind::EarlyCrash))
    }

    /// Undoes the scripted faults.
    pub fn end_scripted(self) {
        self.shared.end_scripted_faults();
    }

    /// Waits until no generated fault is in progress or to come, unless the system is starting.
    pub async fn ended(self) {
        self.shared
            .until(|state| state.case.is_none() || state.is_starting || state.faults.healed)
            .await;
    }

    /// Like `Trial::heal`, for a test that checks nothing afterwards but exits. After a shared
    /// start, it does not wait for delayed retries.
    pub async fn heal_briefly(self) {
        let has_loaded = self.shared.state().has_loaded();
        self.shared.await_recovery(!has_loaded).await;
    }
}
