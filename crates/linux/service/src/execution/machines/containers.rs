//! Runs the machines that are containers, and waits until they are healthy.
//!
//! An image's first start is often slow, as when a database creates its files. So it can be a step
//! of `setup`: it runs once, and all cases start from the disk that it leaves.

use super::jobs::JobOutput;
use crate::container::Container;
use crate::evidence::Fact;
use crate::execution::state::SharedRun;
use crate::execution::state::contained::Contained;
use checkers::Verdict;
use explorer::output::describe_output;
use kernel::control;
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

impl SharedRun {
    /// Makes a machine a container. If its image cannot be used, the run ends.
    pub(crate) fn use_container(&self, node: NodeId, container: &Container) {
        let mut state = self.state();
        let is_first_run = state.input.is_first_run();
        let name = state.topology.name(node);
        let machine = &mut state.topology[node];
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

    /// Returns a copy of a machine's container, unless the run has failed to create it.
    fn container(&self, node: NodeId) -> Option<Contained> {
        let state = self.state();
        let container = state.topology[node].container.clone();

        let is_explained = container.is_some() || state.findings.has_verdict();
        assert!(is_explained, "{}: call `use_container` first", state.topology.name(node));
        container
    }

    /// Returns the entrypoint of a machine's container. If there is none, the run ends.
    pub(in crate::execution) fn entrypoint(&self, node: NodeId) -> Option<Command> {
        let entrypoint = self.container(node)?.entrypoint();
        if entrypoint.is_none() {
            let mut state = self.state();
            let name = state.topology.name(node);
            let why = format!("{name}: its image has no entrypoint and no command");
            state.found(Verdict::Unknown(why));
        }
        entrypoint
    }

    pub(crate) fn run_entrypoint(&self, node: NodeId) {
        if let Some(command) = self.entrypoint(node) {
            self.run(node, &command);
        }
    }

    pub(crate) async fn prepare_entrypoint(&self, node: NodeId) {
        if let Some(command) = self.entrypoint(node) {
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
        let Some(container) = self.container(node) else { return };
        let began = kernel::now();
        let machine = self.state().topology.kernel_id(node);
        let _running = self.time_step(node, "its first start");

        let program = container.program(command).as_init();
        let mut job = pin!(self.run_job(machine, &program, JobOutput::Logged));
        let mut ready = pin!(ready);
        let early_exit = poll_fn(|cx| match job.as_mut().poll(cx) {
            Poll::Ready(output) => Poll::Ready(Some(output)),
            Poll::Pending => ready.as_mut().poll(cx).map(|_| None),
        });

        match early_exit.await {
            Some(output) if !output.status.success() => {
                let name = self.state().topology.name(node);
                let how = describe_output(&output);
                return self.refuse(format!("{name}: its first start ends with {how}")).await;
            }
            Some(_) => {}
            None => {
                let passes_shell = !container.is_entrypoint(command);
                let (_, signal) = container.stop_signal;
                control::terminate(machine, signal, passes_shell);

                // If it does not stop in time, `end_step` kills it.
                _ = timeout(STOP_TIME, job).await;
            }
        }

        // Cases skip this start, so restore the container's earlier state. That discards what was
        // learned here, such as whether it listens.
        self.state().topology[node].container = Some(container);
        self.end_step(machine, step, began);
    }

    /// Waits until a container listens on a port that its Compose file declares, or on any port if
    /// none is declared. Returns whether it listens.
    ///
    /// `is_only_sign` means that the test sets no `ready`, so only a port can show readiness.
    pub(in crate::execution) async fn await_listener(
        &self,
        node: NodeId,
        is_only_sign: bool,
    ) -> bool {
        let Some(container) = self.container(node) else { return false };
        let (machine, ports, is_preparing) = {
            let machine = &self.state().topology[node];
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

        // A container with a declared port must listen. So must a first start that has no other
        // sign of readiness, because stopping it too early would leave its files half written.
        let must_listen =
            !ports.is_empty() || is_preparing && is_only_sign && container.health_check.is_empty();
        let listens = match container.listens.or(must_listen.then_some(true)) {
            // The container must listen, or did on an earlier start. A timeout ends the run.
            Some(true) => {
                self.await_ready(node, listening, explain).await;
                true
            }
            // Not known yet. The container may be a worker without a port, so a timeout is no
            // error.
            None => {
                let limit = self.test().times.startup_time.unwrap_or_default().max(LISTEN_TIME);
                let listens = timeout(limit, listening).await.is_ok();
                let mut state = self.state();
                if !listens && container.health_check.is_empty() {
                    let name = state.topology.name(node);
                    state.findings.add(Fact::Note(format!(
                        "{name} opened no port within {limit:?}, so its recovery is unchecked, \
                         apart from exits. If it is a server, set `ready` to its port"
                    )));
                }
                listens
            }
            Some(false) => false,
        };

        if let Some(container) = &mut self.state().topology[node].container {
            container.listens = Some(listens);
        }
        listens
    }

    /// Waits for a container's port and its health check. Returns whether it has either.
    pub(crate) async fn await_health(&self, node: NodeId) -> bool {
        let listens = self.await_listener(node, self.test().awaits_startup()).await;
        let check = self.state().topology[node].health_check();
        let times = self.state().topology[node].health_times();
        match check {
            // Messages do not quote the command, because Compose may have put secrets into it.
            Some(command) => self.await_success(node, &command, "its health check", times).await,
            None if listens => self.state().note_ready(node),
            None => return false,
        }
        true
    }
}
