//! Machines that are containers: their programs, their health and their first start.

use crate::container::Container;
use crate::evidence::Fact;
use crate::execution::state::contained::{Contained, command_of};
use crate::execution::state::{SharedRun, State};
use crate::lifecycle::HealthTimes;
use checkers::Verdict;
use explorer::output::describe_output;
use kernel::{Program, control};
use node::NodeId;
use std::future::poll_fn;
use std::net::SocketAddr;
use std::pin::pin;
use std::process::Command;
use std::task::Poll;
use std::time::Duration;
use tokio::time::timeout;

/// How long a container that exposes a port gets to listen, unless `startup_time` is longer.
const LISTEN_TIME: Duration = Duration::from_secs(10);
/// How long a prepared container gets to shut down.
const STOP_TIME: Duration = Duration::from_secs(60);

impl State {
    /// Returns a program that runs a command on a machine: in its container, or else in its folder.
    pub(in crate::execution) fn program(&self, node: NodeId, command: &Command) -> Program {
        let machine = &self.machines[node.index()];
        let plain = || Program::new(command, &machine.folder);
        machine.container.as_ref().map_or_else(plain, |container| container.program(command))
    }

    /// Returns a machine's container, unless the run has failed to create it.
    fn container(&mut self, node: NodeId) -> Option<&mut Contained> {
        let (name, machine) = (self.name(node), &mut self.machines[node.index()]);
        let has_failed = self.wrong.is_some();
        assert!(machine.container.is_some() || has_failed, "{name}: call `use_container` first");
        machine.container.as_mut()
    }

    pub(in crate::execution) fn health_check(&self, node: NodeId) -> Option<Command> {
        command_of(&self.machines[node.index()].container.as_ref()?.health_check)
    }

    /// Returns the times of a Compose service's health check.
    pub(in crate::execution) fn health_times(&self, node: NodeId) -> Option<HealthTimes> {
        self.health_check(node).and(Some(self.machines[node.index()].life.as_ref()?.rules.health))
    }

    /// Returns the entrypoint of a machine's container. If there is none, the run ends.
    pub(in crate::execution) fn entrypoint(&mut self, node: NodeId) -> Option<Command> {
        let entrypoint = self.container(node)?.entrypoint();
        if entrypoint.is_none() {
            let why = format!("{}: its image has no entrypoint and no command", self.name(node));
            self.found(Verdict::Unknown(why));
        }
        entrypoint
    }
}

impl SharedRun {
    pub(crate) fn use_container(&self, node: NodeId, container: &Container) {
        let mut state = self.state();
        let is_first_run = state.case.is_none();
        let (name, machine) = (state.name(node), &mut state.machines[node.index()]);
        let is_unused = machine.code.is_none() && machine.container.is_none();
        assert!(is_unused && machine.setup_steps == 0, "{name}: call `use_container` first, once");
        if let Some(address) = container.address {
            machine.ip = address;
            control::set_ip(machine.id, address);
        }
        match Contained::new(Some(machine.id), name.clone(), container, is_first_run) {
            Ok(container) => machine.container = Some(container),
            Err(why) => state.found(Verdict::Unknown(format!("{name}: {why}"))),
        }
    }

    pub(crate) fn run_entrypoint(&self, node: NodeId) {
        let entrypoint = self.state().entrypoint(node);
        entrypoint.iter().for_each(|command| self.run(node, command));
    }

    pub(crate) async fn prepare_entrypoint(&self, node: NodeId) {
        let entrypoint = self.state().entrypoint(node);
        if let Some(command) = entrypoint {
            self.prepare(node, &command, async { _ = self.await_health(node).await }).await;
        }
    }

    /// Prepares a container's disk: runs a command as its PID 1 until `ready`, and stops it.
    pub(in crate::execution) async fn prepare(
        &self,
        node: NodeId,
        command: &Command,
        ready: impl Future,
    ) {
        let Some(step) = self.state().begin_step(node) else { return };
        let Some(container) = self.state().container(node).cloned() else { return };
        let (began, machine) = (kernel::now(), self.state().kernel_id(node));
        let _running = self.time_step(node, "its first start");
        let program = container.program(command).as_init();
        let (mut job, mut ready) = (pin!(self.run_job(machine, &program, false)), pin!(ready));
        let early_exit = poll_fn(|cx| match job.as_mut().poll(cx) {
            Poll::Ready(output) => Poll::Ready(Some(output)),
            Poll::Pending => ready.as_mut().poll(cx).map(|_| None),
        });
        match early_exit.await {
            Some(output) if !output.status.success() => {
                let (name, how) = (self.state().name(node), describe_output(&output));
                return self.refuse(format!("{name}: its first start ends with {how}")).await;
            }
            Some(_) => {}
            None => {
                let passes_shell = !container.is_entrypoint(command);
                control::terminate(machine, container.stop_signal.1, passes_shell);
                timeout(STOP_TIME, job).await.ok();
            }
        }
        // Cases do not know what this start has shown.
        self.state().machines[node.index()].container = Some(container);
        self.end_step(machine, step, began);
    }

    /// Waits until a container listens: on a port of its Compose file, or else on any if its image
    /// exposes one. Returns whether it does. `is_only_sign` says that the test has no `ready`.
    pub(in crate::execution) async fn await_listener(
        &self,
        node: NodeId,
        is_only_sign: bool,
    ) -> bool {
        let Some(container) = self.state().container(node).cloned() else { return false };
        let (machine, ports, is_preparing) = {
            let machine = &self.state().machines[node.index()];
            let ports = machine.life.as_ref().map(|life| life.rules.ports.clone());
            (machine.id, ports.unwrap_or_default(), machine.code.is_none())
        };
        let counts = |address: &SocketAddr| {
            !address.ip().is_loopback()
                && (ports.is_empty() || ports.iter().any(|range| range.contains(&address.port())))
        };
        let listening = self.poll(|| control::listeners(machine).iter().any(counts));
        let explain = || {
            let ports: Vec<_> = ports.iter().map(|range| range.start().to_string()).collect();
            let port = if ports.is_empty() {
                "any port".to_owned()
            } else {
                format!("port {}", ports.join(" or "))
            };
            let open = control::listeners(machine)
                .into_iter()
                .map(|address| format!(", only on {address}"));
            format!("it does not listen on {port}{}", open.take(1).collect::<String>())
        };
        // A first start that is stopped too early leaves half of its files.
        let must_listen =
            !ports.is_empty() || is_preparing && is_only_sign && container.health_check.is_empty();
        let listens = match container.listens.or(must_listen.then_some(true)) {
            Some(true) => {
                self.await_ready(node, listening, explain).await;
                true
            }
            None => {
                let limit = self.options().startup_time.unwrap_or_default().max(LISTEN_TIME);
                let (listens, mut state) = (timeout(limit, listening).await.is_ok(), self.state());
                if !listens && container.health_check.is_empty() {
                    let name = state.name(node);
                    state.collector.add(Fact::Note(format!(
                        "{name} opened no port within {limit:?}, so its recovery is unchecked, \
                         apart from exits. If it is a server, set `ready` to its port"
                    )));
                }
                listens
            }
            Some(false) => false,
        };
        if let Some(container) = self.state().container(node) {
            container.listens = Some(listens);
        }
        listens
    }

    /// Waits for a container's port and its health check. Returns whether it has either.
    pub(crate) async fn await_health(&self, node: NodeId) -> bool {
        let listens = self.await_listener(node, self.options().client_kind.is_system()).await;
        let check = self.state().health_check(node);
        let times = self.state().health_times(node);
        match check {
            // Compose has filled in its variables, which may be secrets.
            Some(command) => self.await_success(node, &command, "its health check", times).await,
            None if listens => self.state().note_ready(node),
            None => return false,
        }
        true
    }
}
