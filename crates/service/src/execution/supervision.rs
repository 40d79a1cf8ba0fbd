//! The controls with which a system starts its machines, and watches them.

use super::agenda::Due;
use super::containers::Contained;
use super::driver::Driver;
use super::script::Watcher;
use crate::container::Container;
use crate::evidence::Fact;
use crate::evidence::judge::{Event, Role};
use crate::scenario::faults::ROLLOUT_PAUSE;
use kernel::control;
use node::NodeId;
use std::path::PathBuf;
use std::process::{Command, Output};
use std::time::Duration;
use world::Faults;
use world::parts::{ServiceKind, nanos};

impl Driver {
    /// Polls a condition until it is true, less often the longer that takes.
    pub async fn poll(&self, is_done: impl Fn() -> bool) {
        self.0.poll(is_done).await;
    }

    /// Returns how often a machine has started.
    pub fn incarnation(&self, node: NodeId) -> u32 {
        self.0.state().machines.get(node.index()).map_or(0, |it| it.incarnation)
    }

    /// Returns whether a machine's program has failed soon after its start, and has not worked
    /// since.
    pub fn keeps_exiting(&self, node: NodeId) -> bool {
        self.0.state().keeps_exiting(node)
    }

    /// Restarts a machine's program when it exits: with any status, or with one of these.
    pub fn supervise(&self, node: NodeId, statuses: Option<Vec<i32>>) {
        self.0.state().driven.supervised.insert(node, statuses);
    }

    /// Restarts a machine's program whenever it fails. An exit with status 0 is unexpected.
    pub fn supervise_failures(&self, node: NodeId) {
        self.supervise(node, None);
        self.0.state().driven.never_succeed.insert(node);
    }

    /// Reports that a command on a machine has succeeded. Its evidence is what other machines have
    /// sent there since it began, on new connections.
    pub fn note_success(&self, role: Role, node: NodeId, began: Duration) {
        let mut state = self.0.state();
        state.catch_up();
        let all = &state.trace.transfers;
        let (old, new) = all.split_at(all.partition_point(|it| it.at < nanos(began)));
        let replies = new.iter().filter(|it| it.is_send && it.address.to == node);
        let mut replies = replies.filter(|it| it.address.from != node);
        let reply =
            replies.rfind(|it| old.iter().all(|old| old.message.stream != it.message.stream));
        if let Some(sent) = reply.map(|it| it.at) {
            state.collector.report(kernel::now(), Event::Reply { to: role, sent });
            state.collector.report(kernel::now(), Event::Exit(role));
        }
    }

    /// Limits the generated faults on a machine's group.
    pub fn limit_faults(&self, node: NodeId, kinds: Faults) {
        self.0.limit_faults(node, kinds);
    }

    /// Returns whether a scripted fault keeps a machine down.
    pub fn is_stopped(&self, node: NodeId) -> bool {
        self.0.state().machines[node.index()].scripted.is_stopped
    }

    /// Returns whether a machine's program has got `SIGTERM`, and is still there.
    pub fn is_stopping(&self, node: NodeId) -> bool {
        self.0.state().machines[node.index()].stopping.is_some()
    }

    /// Waits until a machine's current process has printed the text that means that it is ready.
    pub async fn await_ready_line(&self, node: NodeId, text: &str) {
        let limit = super::readiness::ready_timeout(self.0.options());
        self.0.await_line(node, text, Watcher::Readiness, limit).await;
    }

    /// Waits for a machine's next line with a text, on behalf of the script.
    pub async fn await_line(&self, node: NodeId, text: &str, limit: Duration) {
        self.0.await_line(node, text, Watcher::Script, limit).await;
    }

    /// Waits for a machine, with the time limit of `Machine::wait_for_port`. `lack` says what it
    /// has not done by then.
    pub async fn await_ready(&self, node: NodeId, ready: impl Future, lack: &str) {
        self.0.await_ready(node, ready, || lack.to_owned()).await;
    }

    /// Records that a machine is ready. That lets a rolling upgrade go on.
    pub fn note_ready(&self, node: NodeId) {
        let mut state = self.0.state();
        state.note_ready(node);
        if state.deployed() == Some(node) {
            state.service.is_settling = true;
            state.agenda.add(kernel::now() + nanos(ROLLOUT_PAUSE), Due::Deployed);
            control::interrupt();
        }
    }

    /// Waits until a rolling upgrade has restarted a machine, and returns that machine.
    pub async fn deployment(&self) -> Option<NodeId> {
        self.0.until(|state| state.deployed().is_some()).await;
        self.0.state().deployed()
    }

    /// Returns the time since a machine's process has started.
    pub fn uptime(&self, node: NodeId) -> Duration {
        Duration::from_nanos(kernel::now() - self.0.state().machines[node.index()].started_at)
    }

    /// Returns whether a fault has hit the first start of any machine.
    pub fn has_crashed_early(&self) -> bool {
        self.0.state().collector.facts.contains(&Fact::Hit(ServiceKind::EarlyCrash))
    }

    /// Returns whether a machine's process is running.
    pub fn is_up(&self, node: NodeId) -> bool {
        self.0.state().machines[node.index()].up
    }

    /// Makes all commands of the workload run in one container. Returns its entrypoint, if any.
    pub async fn use_container(&self, container: &Container) -> Option<Command> {
        match Contained::new(None, "client".to_owned(), container, self.seed().is_none()) {
            Ok(container) => self.0.state().driven.container.insert(container).entrypoint(),
            Err(why) => self.refuse(format!("the workload: {why}")).await,
        }
    }

    /// Returns the path at which containers see the test's working directory.
    pub fn project(&self) -> PathBuf {
        control::project()
    }

    /// Returns the entrypoint of a machine's container. If there is none, the run ends.
    pub async fn entrypoint(&self, node: NodeId) -> Command {
        let entrypoint = self.0.state().entrypoint(node);
        let Some(command) = entrypoint else { return std::future::pending().await };
        command
    }

    /// Runs a command to its end as a machine's program. It starts again if a fault kills it.
    pub async fn run_once(&self, node: NodeId, command: &Command) -> Output {
        loop {
            let (machine, program) = {
                let mut state = self.0.state();
                state.machines[node.index()].note_start();
                if state.machines[node.index()].is_job_running.replace(true).is_none() {
                    state.plan_early_crashes(node);
                }
                (state.kernel_id(node), state.program(node, command).as_init())
            };
            let output = self.0.run_job(machine, &program, false).await;
            control::crash(machine);
            let machine = &mut self.0.state().machines[node.index()];
            if machine.is_job_running.replace(false) == Some(true) {
                machine.note_exit(output.status.success());
                return output;
            }
        }
    }

    /// Like `Machine::exec`, without a line in the story. Returns `None` if the machine is down.
    pub async fn exec_on(&self, node: NodeId, command: &Command) -> Option<Output> {
        self.0.exec_on(node, command, false).await.ok()
    }

    /// Makes each generated crash of a machine wait until its latest restart is over.
    pub fn shelter(&self, node: NodeId) {
        self.0.state().machines[node.index()].is_sheltered = true;
    }

    /// Records that any call of a client can be removed without changing its others.
    pub fn note_independent_calls(&self) {
        self.0.state().driven.reads_plan = true;
    }

    /// Like `Machine::prepare`, with another command and another test of readiness.
    pub async fn prepare(&self, node: NodeId, command: &Command, ready: impl Future) {
        self.0.prepare(node, command, ready).await;
    }

    /// Like `Machine::wait_until_healthy`. Returns whether there was anything to wait for.
    pub async fn await_health(&self, node: NodeId) -> bool {
        self.0.await_health(node).await
    }

    /// Like [`await_health`](Self::await_health), without the health check.
    pub async fn await_listener(&self, node: NodeId) {
        self.0.await_listener(node, false).await;
    }

    /// Makes all changes to a machine's disk durable.
    pub fn flush(&self, node: NodeId) {
        control::flush(self.0.state().kernel_id(node));
    }

    /// Returns whether programs resolve names through DNS.
    pub fn has_name_server(&self) -> bool {
        let state = self.0.state();
        state.settings().name_server || state.machines.iter().all(|it| it.container.is_some())
    }
}
