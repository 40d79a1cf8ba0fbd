//! Starts a node's process: a closure on a thread of this process, or a program.
//!
//! Each start is a new *incarnation*. Before it, any changes that faults have requested are
//! applied, such as a new address, another version or a damaged disk.

use super::exits::Exit;
use super::runtimes;
use crate::evidence::{Fact, Variation};
use crate::execution::findings::invariants::SDK_VARIABLES;
use crate::execution::state::agenda::{CountFrom, Due, Moment};
use crate::execution::state::machine::Code;
use crate::execution::state::membership::Stage;
use crate::execution::state::topology::Topology;
use crate::execution::state::{SharedRun, State};
use crate::workload::Life;
use kernel::{Program, control};
use node::NodeId;
use std::future::poll_fn;
use world::parts::Tag;
use world::{EventKind, Origin};

/// The variable with the names of the current members of a program's group.
pub const MEMBERS: &str = "TRIBUNAL_MEMBERS";
/// The variable that is 1 for a member that has left, and has joined again.
const JOINED: &str = "TRIBUNAL_JOINED";

impl SharedRun {
    pub(crate) fn serve(&self, id: NodeId, life: Life) {
        self.state().topology[id].code = Some(Code::Closure(life));
        self.boot(id);
    }

    pub(crate) fn serve_versions(&self, id: NodeId, old: Life, new: Life) {
        let is_pinned = self.state().input.settings().pins_versions;
        self.state().topology.set_upgrade(id, Code::Closure(new), is_pinned);
        self.serve(id, old);
    }

    /// Starts or restarts a node's process.
    pub(in crate::execution) fn boot(&self, id: NodeId) {
        if self.state().input.settings().solo {
            // The body of a test without clients can be preempted, but its servers must still start
            // together.
            kernel::uninterrupted(|| self.start_process(id));
        } else {
            self.start_process(id);
        }
    }

    fn start_process(&self, id: NodeId) {
        let Some(code) = self.state().begin_incarnation(id) else { return };
        let machine = self.state().topology[id].id;

        match code {
            Code::Closure(life) => {
                let shared = self.clone();
                kernel::start_process(machine, move || shared.live(id, &life));
            }
            Code::Program(program) => {
                let mut program = with_membership(&self.state().topology, id, program);
                if !self.test().policy().sets_sdk_variables {
                    for (name, value) in SDK_VARIABLES {
                        program = program.with_variable(name, value);
                    }
                }
                self.start_program(id, machine, &program);
            }
        }
        self.shelter_start(id);
    }

    /// Runs one incarnation of a node.
    fn live(&self, id: NodeId, life: &Life) {
        self.state().topology[id].lives += 1;
        let address = self.address(id);
        let is_varied = self.state().input.settings().multi_thread && !self.test().has_flavor();
        if is_varied {
            self.add_fact(Fact::Variation(Variation::MultiThread));
        }

        // On a single-threaded runtime, a node runs to its first await without a preemption. A test
        // that calls the node right after `serve` relies on that. So if the case, and not the test,
        // chose multiple threads, turn preemptions off for the first poll.
        let mut is_spared = is_varied && self.state().topology[id].stop_preemptions();
        let mut main = Box::pin(async { life(address).await });
        let mut errands = Vec::new();
        let main = poll_fn(move |cx| {
            let poll = main.as_mut().poll(cx);
            self.poll_errands(id, &mut errands, cx);
            if std::mem::take(&mut is_spared) {
                self.state().set_schedule(id);
            }
            poll
        });

        let runtime = &mut runtimes::builder(is_varied || self.test().multi_thread());
        if let Some(why) = self.run_main(id, runtime, main) {
            kernel::uninterrupted(|| self.ended(id, Exit::of_closure(why)));
        }
    }
}

impl State {
    /// Records the start of a node's next process, and returns its code. Returns `None` instead if
    /// the node is running, must stay down, or has yet to stop.
    fn begin_incarnation(&mut self, node: NodeId) -> Option<Code> {
        let is_taken = self.topology.tester() == Some(node) && self.topology[node].code.is_some();
        assert!(!is_taken, "the test runs on `trial.client()`: serve on a `trial.node(…)`");

        let has_left = self.topology.membership.is_stopped(node);
        let machine = &mut self.topology[node];
        let can_start = !machine.up && !machine.scripted.is_stopped && !has_left;
        let code = machine.next_code()?;
        if !can_start {
            return None;
        }

        // A wait for a line of output must not match one of the previous process.
        machine.scripted.output_from.fill(self.trace.events.len());

        // The previous process is still in its grace period. The node restarts when that ends.
        if let Some(stopping) = &mut machine.stopping {
            stopping.restart = true;
            return None;
        }

        if let Some(export) = &mut self.findings.export {
            export.keep_if_due(&self.topology, Some(node));
        }
        let is_busy = self.is_busy();
        let changes = self.prepare_boot(node);

        let machine = &mut self.topology[node];
        machine.up = true;
        machine.host.start();
        machine.host.busy = is_busy;
        machine.incarnation += 1;
        machine.note_start();
        if machine.incarnation > 1 || self.input.test.times.startup_time.is_some() {
            machine.allow_startup();
        }

        self.note_boot(node, &code, &changes);
        Some(code)
    }

    /// Traces the start of a process, and arms the faults that count from it.
    fn note_boot(&mut self, node: NodeId, code: &Code, changes: &str) {
        let machine = &self.topology[node];
        let incarnation = machine.incarnation;
        // `origins` has the first boots only in runs that have a case.
        let origin = match self.input.is_first_run() && incarnation == 1 {
            true => Origin::Boot(node.0),
            false => self.faults.origins.get(machine.host.boot),
        };

        if incarnation == 1 {
            self.reach(Origin::Boot(node.0), Moment::Start);
        }
        if let Origin::Fault(_) = origin {
            self.arm(CountFrom::Fault { origin, node });
        }

        let is_program =
            matches!(code, Code::Program(_)) || !self.input.test.policy().hosts_closures;
        let suffix = if is_program { " (program)" } else { "" };
        let text = format!("incarnation {incarnation}{suffix}{changes}");
        self.note(EventKind::Boot, node, Some(origin), &incarnation, || text);
        if is_program && let Some(event) = self.trace.just_pushed() {
            event.tag = Some(Tag::Program);
        }

        self.findings.add(if is_program { Fact::Program } else { Fact::Closure });
    }

    /// Applies what faults have changed for a machine's next start, and describes that start.
    fn prepare_boot(&mut self, node: NodeId) -> String {
        let machine = &mut self.topology[node];
        let mut text = String::new();
        if machine.upgrade.is_some() {
            text += if machine.starts_new_version() { ", new version" } else { ", old version" };
        }
        if let Some(ip) = machine.next_ip.take() {
            control::set_ip(machine.id, ip);
            text += &format!(", at {ip} instead of {}", std::mem::replace(&mut machine.ip, ip));
        }

        // A rolling upgrade continues once this machine is ready. A system reports readiness
        // itself. For a Rust test, assume it after `startup_time`.
        if self.faults.rollout.replaces(node, machine.incarnation)
            && !self.input.test.awaits_startup()
        {
            self.agenda.add(kernel::now() + machine.startup_time, Due::Deployed);
        }

        let is_first = machine.incarnation == 0;
        if std::mem::take(&mut machine.damage.needs_wipe) {
            self.restore_first_disk(node);
            self.findings.invariants.forget_highest(node);
        }
        self.apply_rot(node);
        if is_first {
            self.plan_early_crashes(node);
        }
        text
    }
}

/// Sets a program's [`MEMBERS`] and [`JOINED`] variables, if its group's members can change.
fn with_membership(topology: &Topology, node: NodeId, program: Program) -> Program {
    if !topology.group(node).is_some_and(|group| group.may_leave) {
        return program;
    }

    let program = program.with_variable(MEMBERS, &topology.current_members(node));
    match topology.membership.stage(node) {
        Some(Stage::Joined) => program.with_variable(JOINED, "1"),
        _ => program,
    }
}
