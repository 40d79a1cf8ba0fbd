//! Prepares disks in the first run of a test's body, so that every later run can start from them.
//!
//! A *step* is a setup command, a host directory or a container's first start. Each gives an
//! *image*, a snapshot of the machine's whole disk. The first run performs the step and keeps the
//! image. A later run skips the step and restores the image. `disk_transfer` passes the images to
//! other processes.

use super::jobs::{JobOutput, show};
use crate::execution::state::input::Input;
use crate::execution::state::{SharedRun, State};
use checkers::Verdict;
use explorer::output::describe_output;
use kernel::{Image, control};
use node::NodeId;
use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;
use std::sync::OnceLock;
use std::time::Duration;

/// The images of this process's trial, by the names of their steps.
pub(in crate::execution) static PREPARED: OnceLock<BTreeMap<String, Image>> = OnceLock::new();

/// Why a case cannot run if it has no image for a step.
const UNPREPARED: &str =
    "a disk was not prepared: call `setup` and `load_disk` in every run, before the clients start";

/// A step's limit in real time, as a multiple of a case's. It runs only once, so it may be slow.
const DEADLINES_PER_STEP: u32 = 15;

/// A guard that restores the first run's usual deadline when a step ends or is cancelled.
pub(super) struct RunningStep<'a> {
    shared: &'a SharedRun,
    node: NodeId,
}

impl Drop for RunningStep<'_> {
    fn drop(&mut self) {
        self.shared.state().startup.setups.running.remove(&self.node);
        kernel::offer_snapshot();
    }
}

/// Returns the first run's real-time limit: `deadline`, or a multiple of it while a step runs.
pub(in crate::execution) fn time_limit(run: Option<&SharedRun>, deadline: Duration) -> Duration {
    let Some(state) = run.and_then(SharedRun::try_state) else { return deadline };

    // An adaptive deadline already extends itself while the step makes progress.
    if state.startup.setups.running.is_empty() || state.input.test.times.adapts_deadline {
        return deadline;
    }
    deadline.saturating_mul(DEADLINES_PER_STEP)
}

/// Describes why the first run has halted, and names the steps that it has left unfinished.
pub(in crate::execution) fn explain_halt(run: Option<&SharedRun>, halt: &kernel::Halt) -> String {
    let Some(state) = run.and_then(SharedRun::try_state) else { return halt.to_string() };

    let mut parts = Vec::new();
    for (node, step) in &state.startup.setups.running {
        parts.push(format!("{}: {step} has not ended", state.topology.name(*node)));
    }
    parts.push(halt.to_string());
    parts.join("\n  ")
}

/// Keeps the images that a run has made for all later runs.
pub(in crate::execution) fn keep(state: &mut State) {
    PREPARED.get_or_init(|| std::mem::take(&mut state.startup.setups.images));
}

impl SharedRun {
    /// Runs a setup command as a step. If it fails, the test has a mistake, and the run ends.
    pub(crate) async fn set_up(&self, node: NodeId, command: &Command) {
        let Some(step) = self.state().begin_step(node) else { return };
        let _running = self.time_step(node, &format!("the setup {}", show(command)));
        let began = kernel::now();
        let output = self.exec_on(node, command, JobOutput::Quiet).await;
        let (machine, name) = {
            let state = self.state();
            (state.topology[node].id, state.topology.name(node))
        };

        let output = match output {
            Ok(output) => output,
            Err(error) => return self.refuse(format!("the setup cannot run: {error}")).await,
        };
        if !output.status.success() {
            let command = show(command);
            let how = describe_output(&output);
            return self.refuse(format!("{name}: the setup {command} ends with {how}")).await;
        }
        self.end_step(machine, step, began);
    }

    /// Gives a step its [`time_limit`] in place of the deadline, until the guard is dropped.
    pub(super) fn time_step(&self, node: NodeId, description: &str) -> RunningStep<'_> {
        self.state().startup.setups.running.insert(node, description.to_owned());

        // The first run takes no snapshots, but renews its deadline whenever one is offered.
        kernel::offer_snapshot();
        RunningStep { shared: self, node }
    }

    /// Keeps a machine's disk as the image of a step, which has begun at the virtual time `began`.
    pub(in crate::execution) fn end_step(&self, machine: kernel::Id, step: String, began: u64) {
        // The command may have left a server running.
        control::crash(machine);
        let state = &mut self.state();
        if let Some(path) = state.startup.setups.changed_volume(machine) {
            let node = state.topology.column(machine);
            let name = node.map_or_default(|node| state.topology.name(node));
            state.found(Verdict::Unknown(format!(
                "{name}: its `setup` or `prepare` writes to {path}, which cases would not see, \
                 because other machines share that volume. Remove the step, or make the volume \
                 read-only for the others"
            )));
        }

        let setups = &mut state.startup.setups;
        setups.add_time(began);
        setups.note_date();

        // Cases start from a synced image, and so must the rest of this run.
        let image = control::image(machine);
        control::restore(machine, &image);
        setups.images.insert(step, image);
    }

    /// Replaces a machine's disk with a directory of the host, as a step.
    pub(crate) fn load_disk(&self, node: NodeId, directory: &Path) {
        let mut state = self.state();
        let Some(step) = state.begin_step(node) else { return };
        match control::import(directory) {
            Ok(image) => {
                control::restore(state.topology[node].id, &image);
                state.startup.setups.images.insert(step, image);
            }
            Err(error) => {
                let why =
                    format!("{}: cannot load {directory:?}: {error}", state.topology.name(node));
                state.found(Verdict::Unknown(why));
            }
        }
    }
}

impl State {
    /// Begins a machine's next step. Returns the step's name if this run must perform it. Otherwise
    /// restores the step's image, or ends the run if that is missing, and returns `None`.
    pub(in crate::execution) fn begin_step(&mut self, node: NodeId) -> Option<String> {
        // A machine's display name depends on the size of its group, which differs between cases.
        let member = self.topology.members(node).partition_point(|other| *other <= node);
        let group = self.topology.group_name(node).to_owned();
        let machine = &mut self.topology[node];
        assert!(machine.code.is_none(), "{group}: prepare its disk before it runs");

        machine.setup_steps += 1;
        let name = format!("the disk of {group}-{member} after step {}", machine.setup_steps);
        let name = variant_of(&self.input, name);
        machine.last_step = Some(name.clone());
        match PREPARED.get().and_then(|images| images.get(&name)) {
            Some(image) => control::restore(machine.id, image),
            None if self.input.is_first_run() => {
                self.startup.setups.watch_volumes(machine.id);
                return Some(name);
            }
            None => self.found(Verdict::Unknown(UNPREPARED.into())),
        }
        None
    }

    /// Gives a machine the disk that its last step has left, or an empty one.
    pub(in crate::execution) fn restore_first_disk(&self, node: NodeId) {
        let machine = &self.topology[node];
        let images = PREPARED.get().unwrap_or(&self.startup.setups.images);
        let image = machine.last_step.as_ref().and_then(|step| images.get(step));
        control::restore(machine.id, image.unwrap_or(&Image::default()));
    }
}

/// Returns the name of the disk image that was prepared with this case's values of the varied
/// settings. A setting that does not affect the disk has no images of its own, and is skipped.
fn variant_of(input: &Input, mut disk: String) -> String {
    let (Some(case), Some(images)) = (input.case(), PREPARED.get()) else { return disk };

    for setting in input.varied() {
        let variant = setting.disk_name(&disk, setting.index_in(case));
        if images.contains_key(&variant) {
            disk = variant;
        }
    }
    disk
}
