//! Starts and stops the nodes that are unmodified programs.
//!
//! A planned stop sends a signal, and gives the program a *grace period* in which to exit. Each
//! start of a program is a new *incarnation*.

use crate::execution::state::SharedRun;
use crate::execution::state::machine::{Code, Stopping};
use checkers::Verdict;
use kernel::{Program, control};
use node::NodeId;
use std::process::Command;
use std::time::Duration;
use world::EventKind;
use world::parts::nanos;

impl SharedRun {
    /// Makes a command a node's program, and starts it.
    pub(crate) fn run(&self, id: NodeId, command: &Command) {
        {
            let mut state = self.state();
            let program = state.topology[id].program(command);
            let machine = &mut state.topology[id];
            machine.code = Some(Code::Program(program));
            machine.runs_entrypoint =
                machine.container.iter().any(|container| container.is_entrypoint(command));
        }
        self.boot(id);
    }

    /// Like [`run`](Self::run), but starts `old` and registers `new` for an upgrade to deploy.
    pub(crate) fn run_versions(&self, id: NodeId, old: &Command, new: &Command) {
        let new = Code::Program(self.state().topology[id].program(new));
        let is_pinned = true;
        self.state().topology.set_upgrade(id, new, is_pinned);
        self.run(id, old);
    }

    pub(crate) fn set_grace(&self, id: NodeId, grace: Duration) {
        self.state().topology[id].grace = Some(grace);
    }

    /// Starts one incarnation of a program.
    pub(in crate::execution) fn start_program(
        &self,
        id: NodeId,
        machine: kernel::Id,
        program: &Program,
    ) {
        if let Err(why) = control::run(machine, program) {
            let mut state = self.state();
            let why = format!("{}: {why}", state.topology.name(id));
            state.found(Verdict::Unknown(why));
        }
    }

    /// Sends a program its stop signal, and kills it if it is still there after `grace`.
    pub(in crate::execution) fn terminate(&self, id: NodeId, grace: Duration) {
        let (machine, incarnation, signal, passes_shell) = {
            let mut state = self.state();
            let container = state.topology[id].container.as_ref();
            let (name, signal) =
                container.map_or(("TERM", libc::SIGTERM), |container| container.stop_signal);
            state.note(EventKind::Mark, id, None, &(), || format!("SIG{name}"));
            let machine = &mut state.topology[id];
            machine.stopping = Some(Stopping { restart: false });
            (machine.id, machine.incarnation, signal, !machine.runs_entrypoint)
        };
        control::terminate(machine, signal, passes_shell);

        let shared = self.clone();
        let deadline = kernel::now().saturating_add(nanos(grace));
        kernel::start(kernel::Id::TEST, move || {
            kernel::sleep_until(deadline);

            // Leave the machine alone if it has restarted since the signal.
            if shared.state().topology[id].incarnation == incarnation {
                shared.stopped(id, "is killed at the end of its grace period");
            }
        });
    }

    /// Handles the exit of a program that was asked to stop. Returns `false` if it was not asked,
    /// or if it crashed while shutting down.
    pub(in crate::execution) fn exits_on_request(&self, id: NodeId, status: Option<i32>) -> bool {
        /// The statuses of a Rust panic, `SIGILL`, `SIGABRT`, `SIGBUS`, `SIGFPE` and `SIGSEGV`.
        const CRASHES: [i32; 6] = [101, 132, 134, 135, 136, 139];

        let (machine, was_asked) = {
            let machine = &self.state().topology[id];
            (machine.id, (machine.grace.is_some() || machine.stopping.is_some()) && !machine.up)
        };

        // Any status outside `CRASHES` is an orderly stop. After an injected disk error, a crash is
        // acceptable too.
        let status = status.unwrap_or_default();
        let is_orderly = was_asked && (!CRASHES.contains(&status) || control::was_refused(machine));
        if is_orderly {
            self.stopped(id, &format!("exits with status {status}"));
        }
        is_orderly
    }

    /// Ends a stopping program's process, and starts it again if a restart is pending. `how` is the
    /// text for the trace. Does nothing if the grace period has already ended.
    fn stopped(&self, id: NodeId, how: &str) {
        let mut state = self.state();
        let machine = &mut state.topology[id];
        let Some(stopping) = machine.stopping.take() else { return };
        let machine = machine.id;

        state.note(EventKind::Mark, id, None, &how, || how.to_owned());
        drop(state);
        control::crash(machine);
        if stopping.restart {
            self.boot(id);
            self.state().notify();
        }
    }
}
