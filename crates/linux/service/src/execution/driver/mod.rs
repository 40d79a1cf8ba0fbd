//! The controls that a trial from a `tribunal.toml` needs besides `Trial`. With them, the body
//! runs programs as its clients, and tells the run what they report.
//!
//! [`Driver`] itself has only the methods that every job needs. The others are on one handle for
//! each job, as in `driver.machines().is_up(node)`. A handle only borrows the run.
//!
//! - `machines`: the state of the machines, and their restart policies
//! - `members`: replacing the members of a cluster
//! - `readiness`: waiting until a machine is ready
//! - `services`: the life cycle of Compose services
//! - `preparation`: the disks that are prepared once for all cases
//! - `commands`: running commands on the simulated machines
//! - `clients`: starting the clients of the workload
//! - `calls`: handing the case's calls to clients, and recording their operations
//! - `reports`: the files below `/dev` through which programs report
//! - `requests`: the commands of `[requests]`, and their log
//! - `network`: addresses, and the links between clients and machines
//! - `faults`: limiting, injecting and ending faults
//! - `recovery_phase`: checking that a system recovers after the heal
//! - `assertions`: the records of Antithesis's SDKs and of `probe`
//! - `evidence`: violations, and the evidence that a case has checked something
//! - `trace`: a run's trace, and the search's statistics
//! - `inspection`: stopping a case for `tribunal exec`
//!
//! The *first run* has no case: it measures the test, so that cases can be generated.
//!
//! The *body* is the test's main task. Its machine, which no fault affects, runs the setup, the
//! script and the final command.

mod assertions;
mod calls;
mod clients;
mod commands;
mod evidence;
mod faults;
pub(super) mod inspection;
mod machines;
mod members;
mod network;
mod preparation;
mod readiness;
pub(super) mod recovery_phase;
mod reports;
mod requests;
mod services;
mod trace;

pub use crate::evidence::Fact;
pub use crate::evidence::judge::{Actor, Event, Parts, Role};
pub use crate::evidence::recovery::{Asked, LIMIT, Probe, Response, WELL, fingerprint};
pub use crate::evidence::uncounted::UncountedOutput;
pub use crate::execution::faults::operator::{Operator, Step};
pub use crate::execution::findings::invariants::{SDK_FILE, SDK_VARIABLES};
pub use crate::execution::images::{Image, find_image, load_image};
pub use crate::execution::machines::machine::MEMBERS;
pub use crate::execution::secrets::{mask_credentials, masked};
pub use crate::kinds::LATENCY;
pub use crate::scenario::roles::{ADMIN_TIMEOUT, Assignment, CallRole};
pub use crate::workload::ChangeKind;
pub use assertions::Assertions;
pub use calls::{CallsHandle, Operation, PLAN, Turn};
pub use clients::ClientsHandle;
pub use commands::{CommandsHandle, Recorded, Transcript};
pub use evidence::EvidenceHandle;
pub use faults::{CallFault, FaultsHandle};
pub use inspection::InspectionHandle;
pub use kernel::{
    DEFAULT_PATH, check_error_name, host_fingerprint, set_project_root, use_host_paths,
};
pub use machines::MachinesHandle;
pub use members::MembersHandle;
pub use network::{NetworkHandle, Sent};
pub use preparation::PreparationHandle;
pub use probe::Shape;
pub use readiness::ReadinessHandle;
pub use recovery_phase::RecoveryHandle;
pub use reports::{ReportsHandle, Written};
pub use requests::RequestsHandle;
pub use services::ServicesHandle;
pub use trace::TraceHandle;

use crate::execution::state::SharedRun;
use crate::scenario::programs::OPERATION;
use crate::sequence::sequence;
use crate::test::{Test, WorkloadKind};
use crate::workload::Workload;
use checkers::Verdict;
use kernel::control;
use node::NodeId;
use proptest::strategy::Just;
use std::sync::Arc;
use std::time::Duration;

/// A handle to one run. Clients are numbered from 0, and `None` stands for the body's machine,
/// which no fault affects.
#[derive(Clone)]
pub struct Driver {
    shared: SharedRun,
}

/// Returns the workload of clients that choose their own operations.
fn workload() -> Workload {
    // Programs perform the operations, so the workload only has to display them.
    let unused = async |_, _: String| Ok(());
    Workload { show: Arc::new(|op| op.to::<String>()), ..Workload::new(unused) }
}

/// Returns that workload with the calls of this many clients.
fn generated(clients: u16, test: &Test) -> Workload {
    let admin = test.admin();
    let operations: Arc<[String]> = match test.servers() {
        Some(_) => CallRole::all(admin).into_iter().map(|role| role.text(admin)).collect(),
        None => [OPERATION.to_owned()].into(),
    };
    workload().generating(clients, move || {
        let operations = operations.clone();
        sequence(move |nth| Just(operations[nth as usize % operations.len()].clone()))
    })
}

impl SharedRun {
    /// Runs a Rust test's body, and fails the run if any machine reports a false assertion.
    pub(crate) async fn watch_assertions(&self, body: impl Future<Output = Verdict>) -> Verdict {
        Assertions::beside(&Driver::of(self, &[SDK_FILE]), body).await
    }
}

impl Driver {
    /// Returns a role's word in a client's plan, or the name of its `admin` command.
    pub fn role_name(&self, role: CallRole) -> &str {
        role.name(self.shared.test().admin())
    }

    /// Takes control of a run, and creates the files below `/dev` through which programs report.
    pub(crate) fn of(shared: &SharedRun, files: &[&'static str]) -> Self {
        files.iter().copied().for_each(control::add_report_file);
        if let WorkloadKind::Programs(_) = shared.test().workload {
            shared.declare_script(workload());

            // Everything counts as setup until the clients start, which sets the actual end.
            shared.state().driven.setup_end = Some(u64::MAX);
            control::add_feed(PLAN);
        }
        Self { shared: shared.clone() }
    }

    /// Returns the case's seed, or `None` in the first run, which has no case.
    pub fn seed(&self) -> Option<u64> {
        self.shared.state().input.case().map(|case| case.seed.0)
    }

    /// Returns the time since the run started.
    pub fn now(&self) -> Duration {
        Duration::from_nanos(kernel::now())
    }

    /// Returns a machine's name.
    pub fn name(&self, node: NodeId) -> String {
        self.shared.state().topology.name(node)
    }

    /// Ends the run without a verdict, because the test has a mistake.
    pub async fn refuse<T>(&self, why: String) -> T {
        self.shared.refuse(why).await
    }

    /// Returns the kernel's id of a client's machine, or of the body's for `None`.
    fn machine(&self, client: Option<u16>) -> kernel::Id {
        client.map_or(kernel::Id::TEST, |client| {
            self.shared.state().topology.clients()[usize::from(client)]
        })
    }

    /// Polls a condition until it is true, less often the longer that takes.
    pub async fn poll(&self, is_done: impl Fn() -> bool) {
        self.shared.poll(is_done).await;
    }
}
