//! A node's machine, and the start of its process.

use super::containers::Contained;
use super::executables::Stopping;
use super::exits::Exit;
use crate::evidence::Fact;
use crate::execution::block_on;
use crate::execution::planning::script::Scripted;
use crate::execution::state::agenda::Due;
use crate::execution::state::{SharedRun, State, ip};
use crate::lifecycle::{Lifecycle, Status};
use crate::scenario::role;
use crate::workload::Life;
use kernel::{Loss, Program, control};
use node::NodeId;
use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::time::Duration;
use tokio::runtime::Builder;
use world::parts::{Host, OriginId, Tag, nanos};
use world::{EventKind, Origin};

/// The code that a node runs: a closure or a program.
#[derive(Clone)]
pub(in crate::execution) enum Code {
    Closure(Life),
    Program(Program),
}

/// A node's machine, and the state of its process.
pub(in crate::execution) struct Machine {
    pub(in crate::execution) id: kernel::Id,
    pub(in crate::execution) ip: Ipv4Addr,
    /// The address at which it starts next, if that is another.
    pub(in crate::execution) next_ip: Option<Ipv4Addr>,
    pub(in crate::execution) folder: PathBuf,
    pub(in crate::execution) container: Option<Contained>,
    pub(in crate::execution) life: Option<Lifecycle>,
    /// Whether a stop begins with its signal, if the fault decides that.
    pub(in crate::execution) is_stop_planned: Option<bool>,
    pub(in crate::execution) code: Option<Code>,
    /// Whether that is its container's entrypoint, so that only PID 1 is asked to stop.
    pub(in crate::execution) runs_entrypoint: bool,
    /// The new version of its code, if it has two.
    pub(in crate::execution) upgrade: Option<Code>,
    /// Whether it starts with the new version. If `None`, the versions alternate.
    pub(in crate::execution) is_upgraded: Option<bool>,
    /// The number of its closures that have begun to run.
    lives: u32,
    /// Whether its first start is over.
    pub(in crate::execution) was_ready: bool,
    /// Whether it gets its first disk back when it starts next.
    pub(in crate::execution) is_wiped: bool,
    /// How long its program has to exit after `SIGTERM`. If `None`, the program is killed at once.
    pub(in crate::execution) grace: Option<Duration>,
    pub(in crate::execution) stopping: Option<Stopping>,
    /// Whether a generated crash waits until its latest restart is over.
    pub(in crate::execution) is_sheltered: bool,
    /// Whether its job is running, once one has started.
    pub(in crate::execution) is_job_running: Option<bool>,
    pub(in crate::execution) up: bool,
    pub(in crate::execution) incarnation: u32,
    /// When its latest process has started.
    pub(in crate::execution) started_at: u64,
    /// Whether its program, which may exit, last did so with an error soon after its start.
    pub(in crate::execution) has_failed: bool,
    /// The number of its latest processes that have all failed soon after their start.
    pub(in crate::execution) quick_failures: u32,
    /// The number of its processes that have failed since all faults ended.
    pub(in crate::execution) late_failures: u32,
    /// The number of its exits during the recovery phase's watch.
    pub(in crate::execution) watched_exits: u32,
    /// When its processes began to fail soon after each start, without a fault, and how many have.
    pub(in crate::execution) crash_loop: Option<(u64, u32)>,
    /// How long its process must run to count as recovered, once `restart_on_exit` has applied.
    pub(in crate::execution) stable_time: Option<u64>,
    /// When its process should have recovered from its last restart, pause or disk fault.
    pub(in crate::execution) ready_at: u64,
    /// The time that it gets for that.
    startup_time: u64,
    /// The extra time that its syncs take.
    pub(in crate::execution) sync_delay: u64,
    pub(in crate::execution) host: Host,
    /// The data that its disk will lose, if the process is about to end in a power loss.
    pub(in crate::execution) power: Option<Loss>,
    /// The number of calls of each `buggify` site, over all incarnations.
    pub(in crate::execution) sites: BTreeMap<String, u32>,
    pub(in crate::execution) scripted: Scripted,
    /// The number of steps that have prepared its disk.
    pub(in crate::execution) setup_steps: u32,
    /// The name of the last of them.
    pub(in crate::execution) last_step: Option<String>,
}

impl Machine {
    fn starts_new_version(&self) -> bool {
        self.upgrade.is_some() && self.is_upgraded.unwrap_or(self.lives % 2 == 1)
    }

    fn next_code(&self) -> Option<Code> {
        if self.starts_new_version() { self.upgrade.clone() } else { self.code.clone() }
    }

    /// Gives the process time to start or recover before the trial counts as healed.
    pub(in crate::execution) fn allow_startup(&mut self) {
        self.ready_at = self.ready_at.max(kernel::now() + self.startup_time);
    }

    /// Returns the time until which no generated crash may hit it, if that lies ahead.
    pub(in crate::execution) fn sheltered_until(&self) -> Option<u64> {
        let end = self.started_at + self.startup_time;
        (self.is_sheltered && self.up && self.incarnation > 1 && kernel::now() < end).then_some(end)
    }

    pub(in crate::execution) fn note_start(&mut self) {
        self.started_at = kernel::now();
        if let Some(life) = &mut self.life {
            life.start();
            control::hide_name_while_down(self.id);
        }
    }

    /// Tells its life cycle of an exit, and returns what follows.
    pub(in crate::execution) fn note_exit(&mut self, is_success: bool) -> Option<Status> {
        self.life.as_mut()?.exit(Duration::from_nanos(kernel::now() - self.started_at), is_success)
    }

    pub(in crate::execution) fn is_finished(&self) -> bool {
        self.code.is_none()
            && self.life.as_ref().is_some_and(|life| life.status == Status::Finished)
    }

    /// Returns whether the process is running, or the machine has no code to run.
    pub(in crate::execution) fn is_started(&self) -> bool {
        self.up || self.code.is_none()
    }
}

impl SharedRun {
    pub(crate) fn serve(&self, id: NodeId, life: Life) {
        self.state().machines[id.index()].code = Some(Code::Closure(life));
        self.boot(id);
    }

    pub(crate) fn serve_versions(&self, id: NodeId, old: Life, new: Life) {
        let is_pinned = self.state().settings().pins_versions;
        self.state().set_upgrade(id, Code::Closure(new), is_pinned);
        self.serve(id, old);
    }

    /// Starts or restarts a node's process.
    pub(in crate::execution) fn boot(&self, id: NodeId) {
        if self.state().settings().solo {
            // A solo body can be preempted, but its servers are meant to start together.
            kernel::uninterrupted(|| self.start_process(id));
        } else {
            self.start_process(id);
        }
    }

    fn start_process(&self, id: NodeId) {
        let (machine, code) = {
            let mut state = self.state();
            let is_taken = state.is_tester(id) && state.machines[id.index()].code.is_some();
            assert!(!is_taken, "the test runs on `trial.client()`: serve on a `trial.node(…)`");
            let busy = state.is_busy();
            let (events, machine) = (state.trace.events.len(), &mut state.machines[id.index()]);
            let can_start = !machine.up && !machine.scripted.is_stopped;
            let Some(code) = machine.next_code().filter(|_| can_start) else { return };
            machine.scripted.output_from = [events; 2];
            if let Some(stopping) = &mut machine.stopping {
                stopping.restart = true;
                return;
            }
            state.keep_disk(Some(id));
            let changes = state.prepare_boot(id);
            let machine = &mut state.machines[id.index()];
            machine.up = true;
            machine.host.start();
            machine.host.busy = busy;
            machine.incarnation += 1;
            machine.note_start();
            if machine.incarnation > 1 || self.options().startup_time.is_some() {
                machine.allow_startup();
            }
            let (machine, incarnation, boot) = (machine.id, machine.incarnation, machine.host.boot);
            // `origins` has the first boots only in runs that have a case.
            let known = state.case.is_some() || incarnation > 1;
            let origin = if known { state.faults.origins.get(boot) } else { Origin::Boot(id.0) };
            if incarnation == 1 {
                state.reach(Origin::Boot(id.0), false);
            }
            if let Origin::Fault(_) = origin {
                state.arm(Some(origin), Some(id));
            }
            let is_program =
                matches!(code, Code::Program(_)) || self.options().client_kind.is_system();
            let suffix = if is_program { " (program)" } else { "" };
            let text = format!("incarnation {incarnation}{suffix}{changes}");
            state.note(EventKind::Boot, id, Some(origin), &incarnation, || text);
            if let Some(event) = state.trace.events.last_mut().filter(|_| is_program) {
                event.set_tag(Tag::Program);
            }
            state.collector.add(if is_program { Fact::Program } else { Fact::Closure });
            state.collector.closures += u32::from(!is_program);
            (machine, code)
        };
        match (code, self.clone()) {
            (Code::Closure(life), shared) => kernel::start(machine, move || shared.live(id, &life)),
            (Code::Program(program), _) => self.start_program(id, machine, &program),
        }
        self.shelter_start(id);
    }

    /// Runs one incarnation of a node.
    fn live(&self, id: NodeId, life: &Life) {
        self.state().machines[id.index()].lives += 1;
        let address = self.address(id);
        let runtime = &mut match self.options().multi_thread {
            true => Builder::new_multi_thread(),
            false => Builder::new_current_thread(),
        };
        if let Some(why) = block_on(runtime.worker_threads(2), async { life(address).await }) {
            kernel::uninterrupted(|| self.ended(id, Exit::of_closure(why)));
        }
    }
}

impl State {
    /// Creates a node's machine, with an empty disk.
    pub(in crate::execution) fn build(&mut self, node: usize) {
        let name = role(&self.names, NodeId(node as u16));
        let id = control::machine(ip(node), &name);
        self.machines.push(Machine {
            id,
            folder: control::disk(id),
            ip: ip(node),
            next_ip: None,
            container: None,
            life: None,
            is_stop_planned: None,
            code: None,
            runs_entrypoint: false,
            upgrade: None,
            is_upgraded: None,
            lives: 0,
            was_ready: false,
            is_wiped: false,
            grace: None,
            stopping: None,
            is_sheltered: false,
            is_job_running: None,
            up: false,
            incarnation: 0,
            started_at: 0,
            has_failed: false,
            quick_failures: 0,
            late_failures: 0,
            watched_exits: 0,
            crash_loop: None,
            stable_time: None,
            ready_at: 0,
            startup_time: nanos(self.options.time_to_start()),
            sync_delay: 0,
            host: Host::new(OriginId(if self.case.is_some() { node as u32 } else { 0 })),
            power: None,
            sites: BTreeMap::new(),
            scripted: Scripted::default(),
            setup_steps: 0,
            last_step: None,
        });
    }

    /// Gives a machine a second version. Unless `is_pinned`, each start switches between the two.
    pub(in crate::execution) fn set_upgrade(&mut self, node: NodeId, code: Code, is_pinned: bool) {
        let (machine, name) = (&mut self.machines[node.index()], &self.names[node.index()].0);
        (machine.upgrade, machine.is_upgraded) = (Some(code), is_pinned.then_some(false));
        self.groups.iter_mut().for_each(|group| group.has_upgrade |= group.name == *name);
    }

    /// Applies what faults have changed for a machine's next start, and describes that start.
    fn prepare_boot(&mut self, node: NodeId) -> String {
        let (machine, mut text) = (&mut self.machines[node.index()], String::new());
        if machine.upgrade.is_some() {
            text += if machine.starts_new_version() { ", new version" } else { ", old version" };
        }
        if let Some(ip) = machine.next_ip.take() {
            control::set_ip(machine.id, ip);
            text += &format!(", at {ip} instead of {}", std::mem::replace(&mut machine.ip, ip));
        }
        // A system says when its machine is ready.
        if self.service.deploying == Some((node, machine.incarnation))
            && !self.options.client_kind.is_system()
        {
            self.agenda.add(kernel::now() + machine.startup_time, Due::Deployed);
        }
        let is_first = machine.incarnation == 0;
        if std::mem::take(&mut machine.is_wiped) {
            self.restore_first_disk(node);
        }
        if is_first {
            self.plan_early_crashes(node);
        }
        text
    }
}
