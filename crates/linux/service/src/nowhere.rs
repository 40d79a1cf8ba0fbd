//! Stubs for systems other than Linux with the GNU C library. Trials compile there, but cannot run.

use crate::container::Container;
use crate::job::{Job, Server};
use crate::protocol::ImageName;
use crate::protocol::{Ran, Shown};
use crate::scenario::Service;
use crate::scenario::vary::Varied;
use crate::test::Test;
use crate::workload::{Answered, Change, ChangeKind, Life, Lines, Workload};
use crate::workload::{Errand, Failure, LinkAction, MachineAction};
use checkers::Verdict;
use explorer::Data;
use explorer::Outcome;
use node::NodeId;
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::process::{Command, ExitStatus, Output};
use std::time::Duration;

/// A test's body, which takes its run.
pub(crate) type Body<'a> =
    &'a (dyn Fn(SharedRun) -> Pin<Box<dyn Future<Output = Verdict> + 'a>> + Sync);

const WHY: &str = "service tests need Linux with glibc: use a container";

pub use std::process::exit;

/// Does nothing.
pub fn hide_secrets(_: &Test) {}

/// Does nothing.
pub fn prepare_process(_: &Test, _: &Path, _: &[*const ()]) -> Result<(), String> {
    Ok(())
}

pub(crate) fn capture_logs() {}

pub(crate) fn set_stops(_: Vec<process_pool::test_program::Stop>) {}

pub(crate) fn hide_outputs(_: Vec<PathBuf>) {}

pub(crate) fn mask_saved_case(_: &Test, text: &str) -> String {
    text.to_owned()
}

pub(crate) fn masked(text: &str) -> String {
    text.to_owned()
}

pub(crate) fn project_root() -> Option<&'static Path> {
    None
}

pub(crate) fn mask_credentials(_: &BTreeSet<String>, _: [&mut String; 1]) {}

pub(crate) async fn sleep(_: Duration) {}

pub(crate) fn export_disks() -> (Vec<String>, Vec<u8>) {
    Default::default()
}

pub(crate) fn join_disks(_: &[u8], _: &[u8]) -> Vec<u8> {
    Vec::new()
}

pub(crate) fn import_disks(_: Vec<String>, _: &[u8]) -> Result<(), String> {
    Ok(())
}

pub(crate) struct StoredDisks {
    pub(crate) names: Vec<String>,
    pub(crate) path: PathBuf,
}

pub(crate) fn store_disks() -> std::io::Result<Option<StoredDisks>> {
    Ok(None)
}

pub(crate) fn map_disks(_: Option<(Vec<String>, PathBuf)>) -> std::io::Result<()> {
    Ok(())
}

pub(crate) fn disk_hashes() -> Vec<(String, u64)> {
    Vec::new()
}

pub(crate) fn export_images() -> Vec<(ImageName, String)> {
    Vec::new()
}

pub(crate) fn import_images(_: Vec<(ImageName, String)>) -> Result<(), String> {
    Ok(())
}

pub(crate) fn image_inputs() -> Vec<(String, String)> {
    Vec::new()
}

pub(crate) async fn exec_here(_: &Command) -> std::io::Result<Output> {
    Err(std::io::Error::other(WHY))
}

pub(crate) fn gaps() -> Vec<&'static str> {
    Vec::new()
}

pub(crate) fn stepping_gap() -> Option<&'static str> {
    None
}

pub(crate) fn snapshot_stall(_: ExitStatus) -> Option<&'static str> {
    None
}

pub(crate) const IS_OPTIMIZED: bool = true;

pub(crate) fn disable_aslr(_: &mut Command) {}

pub(crate) fn fork_each(_: impl Fn() -> bool) -> std::io::Result<ExitStatus> {
    Err(std::io::Error::other(WHY))
}

pub(crate) fn declare(
    _: Body<'_>,
    _: Test,
    _: Option<Duration>,
    _: Option<&str>,
) -> Result<Service, String> {
    Err(WHY.to_owned())
}

pub(crate) fn run(_: Body<'_>, _: Job, _: Shown, _: Option<&Server>) -> Ran {
    Outcome::unknown(WHY.to_owned()).into()
}

/// A run, which cannot exist on this platform. So its methods are unreachable.
#[derive(Clone)]
pub(crate) struct SharedRun {
    nothing: Box<Nothing>,
}

/// A type without values.
#[derive(Clone, Copy)]
enum Nothing {}

impl SharedRun {
    pub(crate) fn vary(&self, _: Varied) -> usize {
        match *self.nothing {}
    }

    pub(crate) fn machines(&self, _: &str, _: RangeInclusive<u16>) -> Vec<NodeId> {
        match *self.nothing {}
    }

    pub(crate) fn limit_faults(&self, _: NodeId, _: world::Faults) {
        match *self.nothing {}
    }

    pub(crate) fn allow_losses(&self, _: NodeId, _: u16) {
        match *self.nothing {}
    }

    pub(crate) fn is_lost(&self, _: NodeId) -> bool {
        match *self.nothing {}
    }

    pub(crate) fn on_change(&self, _: NodeId, _: ChangeKind, _: Change) {
        match *self.nothing {}
    }

    pub(crate) fn has_joined(&self, _: NodeId) -> bool {
        match *self.nothing {}
    }

    pub(crate) fn skips_script(&self) -> bool {
        false
    }

    pub(crate) fn rot_file(&self, _: NodeId, _: &str) {
        match *self.nothing {}
    }

    pub(crate) fn add_alias(&self, _: NodeId, _: &str) {
        match *self.nothing {}
    }

    pub(crate) fn address(&self, _: NodeId) -> SocketAddr {
        match *self.nothing {}
    }

    pub(crate) fn folder(&self, _: NodeId) -> PathBuf {
        match *self.nothing {}
    }

    pub(crate) async fn watch_assertions(&self, _: impl Future<Output = Verdict>) -> Verdict {
        match *self.nothing {}
    }

    pub(crate) async fn call_node<T>(&self, _: NodeId, _: Errand<T>) -> Result<T, Failure> {
        match *self.nothing {}
    }

    pub(crate) fn serve(&self, _: NodeId, _: Life) {
        match *self.nothing {}
    }

    pub(crate) fn run(&self, _: NodeId, _: &Command) {
        match *self.nothing {}
    }

    pub(crate) fn serve_versions(&self, _: NodeId, _: Life, _: Life) {
        match *self.nothing {}
    }

    pub(crate) fn run_versions(&self, _: NodeId, _: &Command, _: &Command) {
        match *self.nothing {}
    }

    pub(crate) fn inject(&self, _: Option<NodeId>, _: world::Kind) {
        match *self.nothing {}
    }

    pub(crate) fn restore_name(&self, _: NodeId) {
        match *self.nothing {}
    }

    pub(crate) fn restart_on_exit(&self, _: NodeId) {
        match *self.nothing {}
    }

    pub(crate) fn set_grace(&self, _: NodeId, _: Duration) {
        match *self.nothing {}
    }

    pub(crate) async fn work(&self, workload: Workload) {
        let _never = workload.ask;
        match *self.nothing {}
    }

    pub(crate) fn take_history(&self) -> Lines {
        match *self.nothing {}
    }

    pub(crate) fn declare_script(&self, _: Workload) {
        match *self.nothing {}
    }

    pub(crate) fn assert_no_script(&self) {
        match *self.nothing {}
    }

    pub(crate) async fn call<T>(&self, _: NodeId, _: Data, _: impl Fn(&Answered) -> T) -> T {
        match *self.nothing {}
    }

    pub(crate) fn add_fact(&self, _: crate::evidence::Fact) {
        match *self.nothing {}
    }

    pub(crate) fn act_on_machine(&self, _: NodeId, _: MachineAction) {
        match *self.nothing {}
    }

    pub(crate) fn set_latency(&self, _: Option<(NodeId, NodeId)>, _: Duration) {
        match *self.nothing {}
    }

    pub(crate) fn act_on_links(&self, _: NodeId, _: Option<NodeId>, _: LinkAction) {
        match *self.nothing {}
    }

    pub(crate) fn await_mark(&self, _: NodeId, _: &str) -> std::future::Pending<()> {
        match *self.nothing {}
    }

    pub(crate) async fn await_output(&self, _: NodeId, _: &str) -> String {
        match *self.nothing {}
    }

    pub(crate) async fn await_port(&self, _: NodeId, _: u16) {
        match *self.nothing {}
    }

    pub(crate) async fn await_command(&self, _: NodeId, _: &Command) {
        match *self.nothing {}
    }

    pub(crate) async fn set_up(&self, _: NodeId, _: &Command) {
        match *self.nothing {}
    }

    pub(crate) fn use_container(&self, _: NodeId, _: &Container) {
        match *self.nothing {}
    }

    pub(crate) fn run_entrypoint(&self, _: NodeId) {
        match *self.nothing {}
    }

    pub(crate) async fn prepare_entrypoint(&self, _: NodeId) {
        match *self.nothing {}
    }

    pub(crate) async fn await_health(&self, _: NodeId) -> bool {
        match *self.nothing {}
    }

    pub(crate) fn load_disk(&self, _: NodeId, _: &Path) {
        match *self.nothing {}
    }

    pub(crate) async fn exec(&self, _: NodeId, _: &Command) -> std::io::Result<Output> {
        match *self.nothing {}
    }

    pub(crate) fn tester(&self) -> NodeId {
        match *self.nothing {}
    }

    pub(crate) async fn run_alone(&self, _: impl Future<Output = Verdict>) -> Verdict {
        match *self.nothing {}
    }

    pub(crate) async fn run_function(&self, _: &str, _: impl FnOnce() -> Verdict) -> Verdict {
        match *self.nothing {}
    }

    pub(crate) async fn healed(&self) {
        match *self.nothing {}
    }
}
