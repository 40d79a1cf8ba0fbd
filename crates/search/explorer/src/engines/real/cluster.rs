//! Manages the processes of a run, and injects the case's faults.

use super::clients::Moments;
use super::deployment::DeploymentOf;
use super::error::RunError;
use super::links::Links;
use super::process::{Process, StartError};
use super::reconstruct::Moment;
use node::{Node, NodeId};
use node_runtime::Clock as _;
use rustix::process::Signal;
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::net::SocketAddr;
use std::os::unix::process::ExitStatusExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::task::{JoinError, JoinSet};
use world::parts::nanos;
use world::{CaseOf, EventKind, Kind, Place};

/// How often to check whether a process has exited on its own.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// How long a process may take to stop gracefully.
pub(super) const STOP_TIMEOUT: Duration = Duration::from_secs(5);

/// A scheduled action.
#[derive(Clone, Copy, Debug)]
enum Act {
    Strike(usize),
    Lift(usize),
    /// Restarts a node. The number is the node's kill count when this was scheduled; if the node
    /// has been killed again since, the restart is skipped.
    Boot(NodeId, u32),
    /// Resumes a node, unless a longer pause is active.
    Resume(NodeId, Duration),
    CrashAgain(usize, u32),
}

#[derive(Default)]
struct NodeProcess {
    process: Option<Process>,
    /// Whether a process has been spawned but is not listening yet.
    starting: bool,
    /// The number of starts.
    starts: u32,
    /// The number of kills.
    downs: u32,
    stopped_until: Option<Duration>,
    retired: bool,
}

/// A process that is listening, and its address.
type Started = Result<(NodeId, Process, SocketAddr), StartError>;

/// A cluster of processes.
pub(crate) struct Cluster<'a, N: Node> {
    case: &'a CaseOf<N>,
    program: &'a Path,
    folder: &'a Path,
    links: &'a Links,
    moments: &'a Moments<N>,
    machines: Vec<NodeProcess>,
    acts: BTreeMap<(Duration, u32), Act>,
    planned: u32,
    /// The processes that are still starting. Fault injection does not wait for them.
    starting: JoinSet<Started>,
    /// The indices of the injected faults.
    pub(crate) injected: BTreeSet<usize>,
}

impl<'a, N: Node> Cluster<'a, N> {
    /// Writes each node's cluster file, and starts all processes.
    pub(crate) async fn start(
        case: &'a CaseOf<N>,
        deployments: &[DeploymentOf<N>],
        (program, folder): (&'a Path, &'a Path),
        links: &'a Links,
        moments: &'a Moments<N>,
    ) -> Result<Self, RunError> {
        let mut cluster = Self {
            case,
            program,
            folder,
            links,
            moments,
            machines: case.nodes.iter().map(|_| NodeProcess::default()).collect(),
            acts: BTreeMap::new(),
            planned: 0,
            starting: JoinSet::new(),
            injected: BTreeSet::new(),
        };
        for (node, deployment) in cluster.nodes().zip(deployments) {
            deployment.write(&cluster.file(node, "toml"))?;
        }
        for node in cluster.nodes() {
            cluster.boot(node)?;
        }
        cluster.all_started().await?;
        Ok(cluster)
    }

    fn nodes(&self) -> impl Iterator<Item = NodeId> + use<N> {
        (0..self.case.nodes.len() as u16).map(NodeId)
    }

    fn file(&self, node: NodeId, ending: &str) -> PathBuf {
        self.folder.join(format!("{node}.{ending}"))
    }

    /// Returns the journal of each of a node's incarnations, in order.
    pub(crate) fn journals(&self, node: NodeId) -> impl Iterator<Item = PathBuf> {
        let starts = 1..=self.machines[node.index()].starts;
        starts.map(move |start| self.file(node, &format!("journal.{start}")))
    }

    fn spawn(&mut self, node: NodeId) -> Result<Process, StartError> {
        self.machines[node.index()].starts += 1;
        let start = self.machines[node.index()].starts;
        let arguments: [OsString; 8] = [
            (&self.case.scenario).into(),
            "--node".into(),
            node.0.to_string().into(),
            "--config".into(),
            self.file(node, "toml").into(),
            "--journal".into(),
            self.file(node, &format!("journal.{start}")).into(),
            "--leashed".into(),
        ];
        Process::start(self.program, arguments, self.file(node, "errors"))
    }

    /// Injects the case's faults, counting time from `zero`, and then heals the cluster.
    pub(crate) async fn inject_faults(&mut self, zero: Duration) -> Result<(), RunError> {
        for (index, fault) in self.case.faults.iter().enumerate() {
            if let Place::At(at) = fault.place
                && at < self.case.heal_at
            {
                self.plan(zero + at, Act::Strike(index));
            }
        }
        let end = zero + self.case.heal_at;
        loop {
            let next = self.acts.first_key_value().map_or(end, |((at, _), _)| *at).min(end);
            while self.links.clock.now() < next {
                self.check_alive()?;
                let soon = next.min(self.links.clock.now() + POLL_INTERVAL);
                tokio::select! {
                    () = self.links.clock.sleep_until(soon) => {}
                    Some(started) = self.starting.join_next() => self.register_started(started)?,
                }
            }
            if next == end {
                return self.heal().await;
            }
            if let Some((_, act)) = self.acts.pop_first() {
                self.act(act)?;
            }
        }
    }

    fn plan(&mut self, at: Duration, act: Act) {
        self.planned += 1;
        self.acts.insert((at, self.planned), act);
    }

    fn plan_in(&mut self, after: Duration, act: Act) {
        self.plan(self.links.clock.now().saturating_add(after), act);
    }

    fn act(&mut self, act: Act) -> Result<(), RunError> {
        match act {
            Act::Strike(fault) => self.strike(fault),
            Act::Lift(fault) => {
                self.links.lift(fault);
                self.note_fault(EventKind::Lifted, fault);
            }
            Act::Boot(node, downs) => {
                if self.machines[node.index()].downs == downs {
                    self.boot(node)?;
                }
            }
            Act::Resume(node, until) => {
                if self.machines[node.index()].stopped_until == Some(until) {
                    self.resume(node);
                }
            }
            Act::CrashAgain(fault, left) => self.crash_again(fault, left),
        }
        Ok(())
    }

    fn strike(&mut self, fault: usize) {
        self.injected.insert(fault);
        self.note_fault(EventKind::Fault, fault);
        match self.case.faults[fault].kind.clone() {
            Kind::Cut { nodes, direction, lasts } => {
                self.links.cut(fault, &nodes, direction);
                self.plan_in(lasts, Act::Lift(fault));
            }
            Kind::SlowLink { from, to, by, lasts } => {
                self.links.slow(fault, from, to, by);
                self.plan_in(lasts, Act::Lift(fault));
            }
            Kind::Crash { node, down } => self.crash(node, fault, down),
            Kind::Restart { node } => self.crash(node, fault, Duration::ZERO),
            Kind::CrashLoop { times, .. } => self.crash_again(fault, times),
            Kind::Pause { node, lasts } => self.stop(node, fault, lasts),
            Kind::Retire { node } => self.retire(node, fault),
            // This engine does not support the other kinds.
            _ => {}
        }
    }

    fn crash_again(&mut self, fault: usize, left: u32) {
        let Kind::CrashLoop { node, every, .. } = self.case.faults[fault].kind else { return };
        if left > 0 {
            self.crash(node, fault, every);
            let pause = every.max(Duration::from_millis(1)) * 2;
            self.plan_in(pause, Act::CrashAgain(fault, left - 1));
        }
    }

    /// Kills a running process, and schedules its restart.
    fn crash(&mut self, node: NodeId, fault: usize, down: Duration) {
        if self.kill(node, fault) {
            let downs = self.machines[node.index()].downs;
            self.plan_in(down, Act::Boot(node, downs));
        }
    }

    /// Sends SIGKILL. Returns whether the node was running.
    fn kill(&mut self, node: NodeId, fault: usize) -> bool {
        let machine = &mut self.machines[node.index()];
        let Some(mut process) = machine.process.take() else { return false };
        process.kill();
        machine.downs += 1;
        machine.stopped_until = None;
        self.links.place(node, None);
        self.links.stopped(node, None);
        self.note(Moment::Ended(node, Some(fault)));
        true
    }

    /// Kills a process permanently.
    fn retire(&mut self, node: NodeId, fault: usize) {
        if self.kill(node, fault) {
            self.machines[node.index()].retired = true;
            self.note(Moment::Retired(node));
        }
    }

    fn boot(&mut self, node: NodeId) -> Result<(), RunError> {
        let machine = &self.machines[node.index()];
        if machine.process.is_some() || machine.starting || machine.retired {
            return Ok(());
        }
        let mut process = self.spawn(node)?;
        self.machines[node.index()].starting = true;
        let ready = move || process.ready(node).map(|address| (node, process, address));
        self.starting.spawn_blocking(ready);
        Ok(())
    }

    /// Registers a process that has started listening.
    fn register_started(&mut self, started: Result<Started, JoinError>) -> Result<(), RunError> {
        let started = started.map_err(|error| RunError::Broken(error.to_string()))?;
        let (node, process, address) = started?;
        self.links.place(node, Some(address));
        let machine = &mut self.machines[node.index()];
        machine.starting = false;
        machine.process = Some(process);
        Ok(())
    }

    async fn all_started(&mut self) -> Result<(), RunError> {
        while let Some(started) = self.starting.join_next().await {
            self.register_started(started)?;
        }
        Ok(())
    }

    /// Sends SIGSTOP, unless a longer pause is active.
    fn stop(&mut self, node: NodeId, fault: usize, lasts: Duration) {
        let until = self.links.clock.now().saturating_add(lasts);
        let machine = &mut self.machines[node.index()];
        let Some(process) = &mut machine.process else { return };
        if machine.stopped_until.is_some_and(|before| before >= until) || !process.stop() {
            return;
        }
        machine.stopped_until = Some(until);
        self.links.stopped(node, Some(fault));
        self.plan(until, Act::Resume(node, until));
    }

    /// Sends SIGCONT.
    fn resume(&mut self, node: NodeId) {
        let machine = &mut self.machines[node.index()];
        machine.stopped_until = None;
        if let Some(process) = &mut machine.process {
            process.go_on();
        }
        self.links.stopped(node, None);
    }

    /// Ends all faults: repairs links, starts crashed processes and resumes paused ones.
    async fn heal(&mut self) -> Result<(), RunError> {
        self.acts.clear();
        self.links.heal();
        self.note(Moment::Heal);
        for node in self.nodes() {
            if self.machines[node.index()].stopped_until.is_some() {
                self.resume(node);
            }
            self.boot(node)?;
        }
        self.all_started().await
    }

    /// Fails if a process has exited on its own.
    pub(crate) fn check_alive(&mut self) -> Result<(), RunError> {
        for (node, machine) in (0..).map(NodeId).zip(&mut self.machines) {
            let Some(process) = &mut machine.process else { continue };
            if let Some(status) = process.ended() {
                let said = process.last_words();
                let what = format!("{node} exited unexpectedly ({status}): {said}");
                // The out-of-memory killer, or an operator, says nothing about the protocol.
                let is_killed = status.signal() == Some(Signal::KILL.as_raw());
                return Err(if is_killed {
                    RunError::Broken(what)
                } else {
                    RunError::Violation(what)
                });
            }
        }
        Ok(())
    }

    /// Asks every process to stop, and waits until all have.
    pub(crate) async fn stop_all(&mut self) -> Result<(), RunError> {
        self.check_alive()?;
        for machine in &mut self.machines {
            if let Some(process) = &mut machine.process {
                process.terminate();
            }
        }
        let end = self.links.clock.now() + STOP_TIMEOUT;
        for (node, machine) in (0..).map(NodeId).zip(&mut self.machines) {
            let Some(process) = &mut machine.process else { continue };
            let status = loop {
                match process.ended() {
                    Some(status) => break status,
                    None if self.links.clock.now() >= end => {
                        return Err(RunError::StopTimeout(node));
                    }
                    None => tokio::time::sleep(Duration::from_millis(5)).await,
                }
            };
            if !status.success() {
                let said = process.last_words();
                return Err(RunError::Violation(format!(
                    "{node} did not stop cleanly ({status}): {said}"
                )));
            }
        }
        Ok(())
    }

    fn note_fault(&self, what: EventKind, fault: usize) {
        let fault = &self.case.faults[fault];
        let node = fault.kind.clone().nodes_mut().first().map_or(NodeId(0), |node| **node);
        let text = world::describe(&fault.kind);
        self.note(Moment::Fault(what, node, fault.id, text));
    }

    fn note(&self, moment: Moment<N>) {
        self.moments.borrow_mut().push((nanos(self.links.clock.now()), moment));
    }
}
