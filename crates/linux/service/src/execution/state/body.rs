//! What the test's body has done itself: its script, its setup steps, and a solo test's result.

use crate::scenario::{ServiceCase, starts};
use crate::workload::Workload;
use checkers::Verdict;
use kernel::Image;
use node::NodeId;
use std::collections::{BTreeMap, BTreeSet};

/// The ids of scripted calls and faults start at a multiple of this, above those of the case.
const ID_BLOCK: u32 = 1000;

/// The faults and calls that the body has made itself.
#[derive(Default)]
pub(in crate::execution) struct Script {
    /// The client code for scripted calls, once the body has declared it.
    pub(in crate::execution) workload: Option<Workload>,
    next_id: u32,
    /// The history's processes that have no call in progress.
    pub(in crate::execution) idle: Vec<u32>,
    pub(in crate::execution) cuts: BTreeSet<(NodeId, NodeId)>,
    pub(in crate::execution) held: BTreeSet<(NodeId, NodeId)>,
    /// The marks that the body has waited for. Each becomes `None` when it is reached.
    pub(in crate::execution) marks: Vec<Option<(NodeId, String)>>,
    pub(in crate::execution) awaits_output: bool,
    /// Whether one of its faults was in progress at the heal, or has begun later.
    pub(in crate::execution) outlasts_heal: bool,
}

impl Script {
    pub(in crate::execution) fn new(case: Option<&ServiceCase>) -> Self {
        let calls = case.iter().flat_map(|case| &case.calls).map(|call| call.id);
        let faults = case.iter().flat_map(|case| &case.faults).map(|fault| fault.id);
        // A shared start cannot depend on the case's calls and faults.
        let least = if case.and_then(starts::of).is_some() { u16::MAX.into() } else { 0 };
        let highest = calls.chain(faults).fold(least, u32::max);
        Self { next_id: (highest / ID_BLOCK + 1).saturating_mul(ID_BLOCK), ..Self::default() }
    }

    pub(in crate::execution) fn take_id(&mut self) -> u32 {
        self.next_id = self.next_id.wrapping_add(1);
        self.next_id
    }
}

/// What the first run has done to prepare the disks.
#[derive(Default)]
pub(in crate::execution) struct Setups {
    pub(in crate::execution) images: BTreeMap<String, Image>,
    /// The time during which a setup command ran. Cases do not spend it.
    pub(in crate::execution) time: u64,
    /// See [`FirstRun`](crate::scenario::FirstRun).
    pub(in crate::execution) host_reads: Vec<(std::ffi::OsString, u8)>,
    pub(in crate::execution) date: Option<u64>,
    /// When the latest such command ended.
    pub(in crate::execution) until: u64,
    /// The state of the volumes that each running step must not change.
    pub(in crate::execution) omitted: BTreeMap<kernel::Id, Vec<(String, u64)>>,
    /// A description of each step that is running.
    pub(in crate::execution) running: BTreeMap<NodeId, String>,
}

/// The state of a test that is, or may turn out to be, solo.
#[derive(Default)]
pub(in crate::execution) struct Solo {
    /// The path and the text of each file that the test has left, if its run is to be shown.
    pub(in crate::execution) files: Vec<(String, String)>,
    pub(in crate::execution) tester: Option<NodeId>,
    /// The result of the test's thread.
    pub(in crate::execution) verdict: Option<Verdict>,
    /// When the first run's body has asked for the heal, or has ended well.
    pub(in crate::execution) ended_at: Option<u64>,
}
