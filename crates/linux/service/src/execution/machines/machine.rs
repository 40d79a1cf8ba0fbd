//! Creates a node's machine, and starts its process.

use super::exits::Exit;
use super::runtimes;
use crate::evidence::{Fact, Variation};
use crate::execution::state::agenda::Due;
use crate::execution::state::machine::{Code, Damage, Machine, Scripted};
use crate::execution::state::membership::Stage;
use crate::execution::state::{SharedRun, State, ip};
use crate::scenario::role;
use crate::workload::Life;
use kernel::{Program, control};
use node::NodeId;
use std::collections::BTreeMap;
use std::future::poll_fn;
use world::parts::{Host, OriginId, Tag, nanos};
use world::{EventKind, Origin};

/// The variable with the names of the current members of a program's group.
pub const MEMBERS: &str = "TRIBUNAL_MEMBERS";
/// The variable that is 1 for a member that has left, and has joined again.
const JOINED: &str = "TRIBUNAL_JOINED";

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
            let has_left = state.membership.is_stopped(id);
            let (events, machine) = (state.trace.events.len(), &mut state.machines[id.index()]);
            let can_start = !machine.up && !machine.scripted.is_stopped && !has_left;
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
            (Code::Program(program), _) => {
                let program = self.state().with_membership(id, program);
                self.start_program(id, machine, &program);
            }
        }
        self.shelter_start(id);
    }

    /// Runs one incarnation of a node.
    fn live(&self, id: NodeId, life: &Life) {
        self.state().machines[id.index()].lives += 1;
        let address = self.address(id);
        let is_varied = self.state().settings().multi_thread && !self.options().has_flavor;
        if is_varied {
            self.add_fact(Fact::Variation(Variation::MultiThread));
        }

        // On one thread, a node runs up to its first await without a preemption. A test that calls
        // it right after `serve` relies on that, and has not asked for more threads.
        let mut is_spared = is_varied && self.state().stop_preemptions(id);
        let mut main = Box::pin(async { life(address).await });
        let main = poll_fn(move |cx| {
            let poll = main.as_mut().poll(cx);
            if std::mem::take(&mut is_spared) {
                self.state().set_schedule(id);
            }
            poll
        });

        let runtime = &mut runtimes::builder(is_varied || self.options().multi_thread);
        if let Some(why) = self.run_main(id, runtime, main) {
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
            runtime: Default::default(),
            was_ready: false,
            damage: Damage::default(),
            stalls: BTreeMap::new(),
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

    /// Tells a program who is in its cluster now, if that can change.
    fn with_membership(&self, node: NodeId, program: Program) -> Program {
        if !self.group(node).is_some_and(|group| group.may_leave) {
            return program;
        }

        let program = program.with_variable(MEMBERS, &self.current_members(node));
        match self.membership.stage(node) {
            Some(Stage::Joined) => program.with_variable(JOINED, "1"),
            _ => program,
        }
    }

    /// Returns the value of [`MEMBERS`] for a node's group.
    pub(in crate::execution) fn current_members(&self, node: NodeId) -> String {
        let members = self.members(node).into_iter();
        let members = members.filter(|member| !self.membership.is_stopped(*member));
        Vec::from_iter(members.map(|member| self.name(member))).join(" ")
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
        if std::mem::take(&mut machine.damage.needs_wipe) {
            self.restore_first_disk(node);
            self.forget_highest(node);
        }
        self.apply_rot(node);
        if is_first {
            self.plan_early_crashes(node);
        }
        text
    }
}
