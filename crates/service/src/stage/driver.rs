//! The controls that a trial from a `tribunal.toml` needs besides [`Trial`]. With them, the body
//! runs programs as its clients, and tells the run what they report.

pub use super::jobs::describe_output;
pub use kernel::DEFAULT_PATH;

use super::state::SharedRun;
use crate::data::Data;
use crate::options;
use crate::report::INTERNAL;
use crate::sequence;
use crate::trial::{Failure, Machine, Trial, Workload};
use checkers::Verdict;
use explorer::Sample;
use kernel::{Program, control};
use node::NodeId;
use proptest::strategy::Just;
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::net::SocketAddr;
use std::os::fd::{AsRawFd as _, OwnedFd};
use std::process::{Command, Output};
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;
use world::parts::nanos;
use world::{Call, EventKind, Kind};

/// What a [`Driver`] has told its run.
#[derive(Default)]
pub(super) struct Driven {
    /// The machines whose programs may exit.
    pub(super) supervised: Vec<NodeId>,
    /// Whether a scheduler adds the calls during the run.
    pub(super) is_scheduled: bool,
    /// How long the clients have taken in the first run.
    pub(super) calm_length: Duration,
    /// The clients whose commands have not ended.
    pub(super) running: Vec<Option<u16>>,
    /// For each machine, when a packet to or from it was last lost or delayed.
    pub(super) packet_fault_at: BTreeMap<NodeId, u64>,
    pub(super) messages: Option<u64>,
    pub(super) samples: Vec<Sample>,
}

/// A handle to one run. Clients are numbered from 0, and `None` stands for the body's machine,
/// which no fault affects.
#[derive(Clone)]
pub struct Driver(SharedRun);

/// The lines of one write to a report file. The writer waits until this is dropped.
pub struct Written {
    /// The lines.
    pub text: String,
    /// The writer's machine.
    pub node: NodeId,
    report: kernel::Report,
}

impl Drop for Written {
    fn drop(&mut self) {
        control::acknowledge(&self.report);
    }
}

/// One of the case's calls, whose time has come.
pub struct Turn(u32);

/// An operation in progress.
pub struct Operation {
    call: Call<Data>,
    number: u32,
    turn: Option<Turn>,
}

/// Returns the workload of clients that choose their own operations.
fn workload() -> Workload {
    let unused = async |_, _: String| Ok(());
    Workload { show: Arc::new(|op| op.to::<String>()), ..Workload::new(unused) }
}

/// Returns the label of a mark that reports count, but do not list.
pub fn internal_mark(label: &str) -> String {
    format!("{INTERNAL}{label}")
}

impl Driver {
    /// Takes control of a run, and creates the files below `/dev` through which programs report.
    pub fn new(trial: &Trial, files: &[&'static str]) -> Self {
        files.iter().copied().for_each(control::add_report_file);
        if options::current().quota().is_some() {
            trial.stage.declare_script(workload());
        }
        Self(trial.stage.clone())
    }

    /// Returns the case's seed, or `None` in the first run, which has no case.
    pub fn seed(&self) -> Option<u64> {
        self.0.state().case.as_ref().map(|case| case.seed.0)
    }

    /// Returns the time since the run started.
    pub fn now(&self) -> Duration {
        Duration::from_nanos(kernel::now())
    }

    /// Returns an address on the body's machine.
    pub fn address(&self) -> SocketAddr {
        SocketAddr::new(control::ip(kernel::Id::TEST).into(), self.0.address(NodeId(0)).port())
    }

    /// Returns a machine's name.
    pub fn name(&self, node: NodeId) -> String {
        self.0.state().name(node)
    }

    /// Returns how often a machine has started.
    pub fn incarnation(&self, node: NodeId) -> u32 {
        self.0.state().machines.get(node.index()).map_or(0, |it| it.incarnation)
    }

    /// Makes every UDP socket queue any number of datagrams, so that only faults drop them.
    pub fn lift_udp_buffer_limit(&self) {
        control::lift_udp_buffer_limit();
    }

    /// Returns whether a machine is down or paused, or has a slow or full disk, or whether such a
    /// fault has begun since this time.
    pub fn is_impaired(&self, node: NodeId, since: Duration) -> bool {
        let state = self.0.state();
        let (up, host) = (state.machines[node.index()].up, &state.machines[node.index()].host);
        let impairs = |kind: &Kind| match *kind {
            Kind::Pause { node: it, .. } | Kind::SlowSync { node: it, .. } => it == node,
            Kind::FullDisk { node: it, .. } | Kind::FailedSync { node: it, .. } => it == node,
            _ => false,
        };
        let mut recent = state.injected_at.iter().filter(|(_, at)| **at >= nanos(since));
        !up || host.paused.is_some()
            || host.full.is_some()
            || host.slow > 0
            || recent.any(|(fault, _)| impairs(&state.plan.fault(*fault).kind))
    }

    /// Returns whether a client's link with a machine is slow, or whether a fault has slowed, lost
    /// or delayed the client's packets since this time.
    pub fn is_link_impaired(&self, client: u16, node: NodeId, since: Duration) -> bool {
        let mut state = self.0.state();
        state.catch_up();
        let client = state.client(client);
        let slows = |kind: &Kind| match *kind {
            Kind::SlowLink { from, to, .. } => {
                [(client, node), (node, client)].contains(&(from, to))
            }
            _ => false,
        };
        let mut recent = state.injected_at.iter().filter(|(_, at)| **at >= nanos(since));
        state.links.slowness(client, node).max(state.links.slowness(node, client)) > 0
            || state.driven.packet_fault_at.get(&client).is_some_and(|at| *at >= nanos(since))
            || recent.any(|(fault, _)| slows(&state.plan.fault(*fault).kind))
    }

    /// Restarts a machine's program whenever it exits.
    pub fn supervise(&self, machine: &Machine) {
        self.0.state().driven.supervised.push(machine.id);
    }

    /// Waits for a machine, with the time limit of [`Machine::wait_for_port`]. `lack` says what it
    /// has not done by then.
    pub async fn await_ready(&self, node: NodeId, ready: impl Future, lack: &str) {
        self.0.await_ready(node, ready, || lack.to_owned()).await;
    }

    /// Ends the run with a violation. The first run leaves that to the cases, and goes on.
    pub fn violate(&self, verdict: Verdict) {
        if self.seed().is_some() {
            self.0.state().found(verdict);
        }
    }

    /// Ends the run without a verdict, because the test has a mistake.
    pub async fn refuse<T>(&self, why: String) -> T {
        self.0.refuse(why).await
    }

    /// Counts a mark.
    pub fn mark(&self, label: String) {
        *self.0.state().marks.entry(label).or_default() += 1;
    }

    /// Adds a line to the story.
    pub fn note(&self, node: NodeId, text: &str) {
        let mut state = self.0.state();
        let cause = state.cause();
        state.note(EventKind::Mark, node, cause, &text, || text.to_owned());
    }

    /// Adds to the campaign's metrics.
    pub fn sample(&self, sample: Sample) {
        self.0.state().driven.samples.push(sample);
    }

    /// Counts messages. The report then has this count instead of the nodes' sends.
    pub fn count_messages(&self, count: u64) {
        *self.0.state().driven.messages.get_or_insert(0) += count;
    }

    /// Returns whether a node has sent anything to a client or the body since this time.
    pub fn has_reply_since(&self, time: Duration) -> bool {
        let mut state = self.0.state();
        state.catch_up();
        let is_node = |id: NodeId| id.index() < state.machines.len();
        let sends =
            state.transfers.iter().filter(|it| it.is_send && Duration::from_nanos(it.at) >= time);
        sends.map(|it| it.address).any(|it| is_node(it.from) && !is_node(it.to))
    }

    fn machine(&self, client: Option<u16>) -> kernel::Id {
        client.map_or(kernel::Id::TEST, |client| self.0.state().clients[usize::from(client)])
    }

    /// Waits for the next lines in a report file, from any machine.
    pub async fn read(&self, file: &str) -> Written {
        self.read_report(file, None).await
    }

    /// Waits for a client's next lines in a report file.
    pub async fn read_from(&self, client: Option<u16>, file: &str) -> Written {
        self.read_report(file, Some(self.machine(client))).await
    }

    async fn read_report(&self, file: &str, from: Option<kernel::Id>) -> Written {
        let take = || control::take_report(file, from);
        let report = poll_fn(|cx| take().map_or_else(|| self.0.wait(cx), Poll::Ready)).await;
        let node = self.0.state().column(report.machine).unwrap_or(NodeId(0));
        Written { text: String::from_utf8_lossy(&report.bytes).into_owned(), node, report }
    }

    /// Runs a command to its end on a client's machine.
    pub async fn exec(&self, client: Option<u16>, command: &Command) -> Output {
        self.0.state().driven.running.push(client);
        let program = Program::new(command, "/tmp".as_ref());
        let output = self.0.run_job(self.machine(client), &program, false).await;
        self.0.state().driven.running.retain(|other| *other != client);
        output
    }

    /// Runs a command to its end beside a machine's closure, with this standard input and output.
    pub async fn exec_piped(
        &self,
        on: &Machine,
        command: &Command,
        streams: [OwnedFd; 2],
    ) -> Output {
        let [stdin, stdout] = streams.each_ref().map(OwnedFd::as_raw_fd);
        let program = Program::new(command, &on.folder()).with_streams(stdin, stdout);
        let machine = self.0.state().kernel_id(on.id);
        self.0.run_job(machine, &program, false).await
    }

    /// Lets the faults begin, and calls `run` with the number of operations of each client.
    /// Returns that list. The first run measures `run` with `most` clients, and ends here.
    pub async fn clients(&self, most: u16, run: impl AsyncFnOnce(&[u16])) -> Vec<u16> {
        let workload =
            workload().generating(most, || sequence(|_| Just("another operation".to_owned())));
        let (quota, began) = (options::current().quota().unwrap_or(0), kernel::now());
        if self.seed().is_none() {
            self.0.state().build_clients(most);
            self.0.state().allow_faults();
            run(&vec![quota; most.into()]).await;
            {
                let mut state = self.0.state();
                state.start_workload(workload);
                state.driven.calm_length = Duration::from_nanos(state.last_call - began);
                state.last_call = began;
            }
            return std::future::pending().await;
        }
        let quotas: Vec<u16> = {
            let mut state = self.0.state();
            state.start_workload(workload);
            let of =
                |it| if state.driven.is_scheduled { quota } else { state.calls_of(it).min(quota) };
            (0..state.clients.len() as u16).map(of).collect()
        };
        run(&quotas).await;
        quotas
    }

    /// Waits until a machine has failed, such as by an exit.
    pub async fn failure(&self) {
        self.0.until(|state| state.wrong.is_some()).await;
    }

    /// Returns whether each operation waits for the time of its call.
    pub fn is_paced(&self) -> bool {
        let state = self.0.state();
        state.case.as_ref().is_some_and(|case| !case.nodes.iter().any(|it| it.choices.unpaced))
    }

    /// Takes a client's next call. With `waits`, first waits for its time.
    pub async fn turn(&self, client: u16, waits: bool) -> Option<Turn> {
        let call =
            if waits { self.0.next_call(client).await } else { self.0.state().queues.pop(client) };
        call.map(|call| Turn(call.id))
    }

    /// Gives up a call for which the client has no operation.
    pub fn skip(&self, Turn(call): Turn) {
        self.0.state().queues.finish(call, false);
    }

    /// Records the start of an operation. Without a turn, no fault is aimed at it.
    pub fn begin(&self, client: Option<u16>, turn: Option<Turn>, text: String) -> Operation {
        let id = turn.as_ref().map_or_else(|| self.0.state().script.take_id(), |turn| turn.0);
        let client = client.unwrap_or_else(|| self.0.state().clients.len() as u16);
        let call = Call { id, at: Duration::ZERO, client, to: NodeId(0), op: Data::Text(text) };
        Operation { number: self.0.begin(&call, client.into(), &workload()), call, turn }
    }

    /// Records the end of an operation.
    pub fn end(
        &self,
        Operation { call, number, turn }: Operation,
        result: Result<String, Failure>,
    ) {
        if let Some(Turn(id)) = turn {
            self.0.state().queues.finish(id, result.is_ok());
        }
        self.0.end(&call, call.client.into(), number, result.map(|text| (Box::new(()) as _, text)));
    }
}
