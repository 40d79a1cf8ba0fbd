//! The state of a run: its case, its machines and its events.
//!
//! [`State`] consists of plain parts, which know nothing of it or of the code that changes them.
//!
//! - `order`: the job that the run serves, and the scheduler's input and decisions
//! - `agenda`: the actions that are due
//! - `machine`: a node's machine and its process
//! - `contained`: a container
//! - `clients`: their calls and their history
//! - `liveness`: which servers have answered them
//! - `faults`: the planned and the injected faults
//! - `membership`: the replacement of a cluster's member
//! - `body`: the script, the setup steps, and a solo test's result
//! - `driven`: what a trial from a `tribunal.toml` has recorded
//! - `invariants`: the claims that later ones are compared with
//! - `trace`: the events and the digest
//! - `collector`: the facts from which the evidence is derived

pub(super) mod agenda;
pub(super) mod body;
pub(super) mod clients;
pub(super) mod collector;
pub(super) mod contained;
pub(super) mod driven;
pub(super) mod failovers;
pub(super) mod faults;
pub(super) mod invariants;
pub(super) mod liveness;
pub(super) mod machine;
pub(super) mod membership;
pub(super) mod order;
pub(super) mod trace;

use crate::evidence::Fact;
use crate::options::Options;
use crate::scenario::config::{REVISION, Rule, Settings};
use crate::scenario::starts::{self, is_wrong_clock};
use crate::scenario::timing::recovery_time;
use crate::scenario::vary::Varied;
use crate::scenario::{Group, Name, ServiceCase, names, role, roles};
use agenda::{Agenda, Anchored};
use body::{Script, Setups, Solo};
use checkers::Verdict;
use clients::Clients;
use collector::Collector;
use driven::{Driven, Recovery};
use explorer::engine::Disk;
use faults::{Adversary, ServiceFaults};
use invariants::Invariants;
use kernel::{Image, control};
use liveness::Answers;
use machine::Machine;
use membership::Membership;
use node::NodeId;
use order::{Binding, Decisions};
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::net::{Ipv4Addr, SocketAddr};
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker};
use std::time::Duration;
use trace::Trace;
use world::Faults;
use world::case::MAX_NODES;
use world::parts::nanos;

/// The port that every node listens on.
const PORT: u16 = 7000;

pub(super) const HEALS_FIRST: &str = "the test's body waits for `heal` before it starts its \
    clients, so no fault could hit a call: call `clients` first";

/// The state of one run.
pub(super) struct State {
    pub(super) options: Options,
    /// The case. `None` in the run that only collects the body's declarations.
    pub(super) case: Option<ServiceCase>,
    pub(super) binding: Binding,
    pub(super) groups: Vec<Group>,
    /// The settings that the body has asked for so far.
    pub(super) varied: Vec<Varied>,
    pub(super) names: Vec<Name>,
    pub(super) machines: Vec<Machine>,
    pub(super) clients: Clients,
    pub(super) answers: Answers,
    pub(super) script: Script,
    pub(super) solo: Solo,
    pub(super) agenda: Agenda,
    pub(super) faults: Adversary,
    pub(super) service: ServiceFaults,
    pub(super) membership: Membership,
    pub(super) anchored: Anchored,
    pub(super) decisions: Decisions,
    pub(super) trace: Trace,
    pub(super) collector: Collector,
    pub(super) invariants: Invariants,
    /// How often each mark was reached.
    pub(super) marks: BTreeMap<String, u32>,
    /// How many times the test's body has woken up since it exceeded the default time limit. `None`
    /// until it exceeds that limit.
    pub(super) overtime: Option<u32>,
    /// A violation that the engine itself has found.
    pub(super) wrong: Option<Verdict>,
    pub(super) setups: Setups,
    /// The number of unfinished waits for a machine to get ready.
    pub(super) awaits_readiness: u32,
    /// Whether a system or a shared start is still starting, so that faults have to wait.
    pub(super) is_starting: bool,
    /// Whether the run has ended because of a mistake in the test.
    pub(super) is_refused: bool,
    pub(super) driven: Driven,
    pub(super) recovery: Recovery,
    /// The disk to export, and its files once they are known.
    pub(super) export: Option<(Disk, Option<Image>)>,
    /// The tasks that wait for a change, each with its machine.
    waiting: Vec<(Option<kernel::Id>, Waker)>,
}

/// The state that a run's tasks share.
#[derive(Clone)]
pub(crate) struct SharedRun(Arc<(Options, Mutex<State>)>);

/// A test's body, which takes its run.
pub(crate) type Body<'a> =
    &'a (dyn Fn(SharedRun) -> Pin<Box<dyn Future<Output = Verdict> + 'a>> + Sync);

/// The run in progress, for the panic hook, `mark` and `buggify`.
static CURRENT: Mutex<Option<SharedRun>> = Mutex::new(None);

/// Returns a machine's address. Nodes are numbered first, then clients.
pub(super) fn ip(machine: usize) -> Ipv4Addr {
    let [high, low] = (machine as u16).to_be_bytes();
    Ipv4Addr::new(10, 1, high, low)
}

impl SharedRun {
    /// Creates the initial state of a run.
    pub(super) fn new(case: Option<&ServiceCase>, options: Options) -> Self {
        let clients = case.map_or(0, |case| case.clients.count);
        let mut state = State {
            options,
            case: case.cloned(),
            binding: Binding::default(),
            groups: Vec::new(),
            varied: Vec::new(),
            names: case.map_or_else(Vec::new, |case| names(&case.nodes)),
            machines: Vec::new(),
            clients: Clients::new(clients),
            answers: Answers::default(),
            script: Script::new(case),
            solo: Solo::default(),
            agenda: Agenda::default(),
            faults: Adversary::new(case),
            service: ServiceFaults::default(),
            membership: Membership::default(),
            anchored: Anchored::default(),
            decisions: Decisions::default(),
            trace: Trace::new(),
            collector: Collector::new(options.client_kind),
            invariants: Invariants::default(),
            marks: BTreeMap::new(),
            overtime: None,
            wrong: None,
            setups: Setups::default(),
            awaits_readiness: 0,
            is_starting: case.and_then(starts::of).is_some() || options.client_kind.is_system(),
            is_refused: false,
            driven: Driven::default(),
            recovery: Recovery::default(),
            export: None,
            waiting: Vec::new(),
        };
        for node in 0..state.names.len() {
            state.build(node);
        }
        state.build_clients(clients);
        state.set_disks();
        if state.settings().name_server {
            control::start_name_server();
        }
        match state.is_starting {
            true => state.plan_faults(is_wrong_clock),
            false => state.plan_all(|_| true),
        }
        state.plan_calls();
        Self(Arc::new((options, Mutex::new(state))))
    }

    /// Returns the options without locking the state, which the panic hook must not do.
    pub(super) fn options(&self) -> &Options {
        &self.0.0
    }

    /// Returns the run in progress.
    pub(super) fn current() -> Option<Self> {
        kernel::end_stepping();
        CURRENT.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Locks the state, unless a thread holds it. After a halt, that thread never runs again.
    pub(super) fn try_state(&self) -> Option<MutexGuard<'_, State>> {
        self.0.1.try_lock().ok()
    }

    pub(super) fn set_current(shared: Option<Self>) {
        *CURRENT.lock().unwrap_or_else(PoisonError::into_inner) = shared;
    }

    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        kernel::end_stepping();
        self.0.1.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn machines(&self, name: &str, count: RangeInclusive<u16>) -> Vec<NodeId> {
        self.state().named(name, count)
    }

    /// Declares a setting, and returns the index of its value in this run.
    pub(crate) fn vary(&self, setting: Varied) -> usize {
        let mut state = self.state();
        let index = match &state.case {
            Some(case) => setting.index_in(&case.nodes),
            None => state.options.prepared_values.get(state.varied.len()).copied().unwrap_or(0),
        };
        let (name, value) = (setting.name.clone(), setting.values[index].clone());

        match state.varied.iter().find(|known| known.name == name) {
            Some(known) => assert!(*known == setting, "vary: {name:?} has two lists of values"),
            None => state.varied.push(setting),
        }
        state.collector.add(Fact::Varied { name, value });
        index
    }

    pub(crate) fn limit_faults(&self, node: NodeId, kinds: Faults) {
        let State { groups, names, .. } = &mut *self.state();
        let group = groups.iter_mut().find(|group| group.name == names[node.index()].0);
        group.into_iter().for_each(|group| group.limit(kinds));
    }

    pub(crate) fn allow_losses(&self, node: NodeId, count: u16) {
        let State { groups, names, .. } = &mut *self.state();
        let group = groups.iter_mut().find(|group| group.name == names[node.index()].0);
        group.into_iter().for_each(|group| group.may_lose = count);
    }

    pub(crate) fn is_lost(&self, node: NodeId) -> bool {
        self.state().is_gone(node)
    }

    pub(crate) fn add_alias(&self, node: NodeId, name: &str) {
        control::add_alias(self.state().kernel_id(node), name);
    }

    pub(crate) fn address(&self, id: NodeId) -> SocketAddr {
        let ip = self.state().machines.get(id.index()).map_or(ip(id.index()), |machine| machine.ip);
        SocketAddr::new(ip.into(), PORT)
    }

    pub(crate) fn folder(&self, id: NodeId) -> PathBuf {
        self.state().machines[id.index()].folder.clone()
    }

    pub(crate) fn add_fact(&self, fact: Fact) {
        self.state().collector.add(fact);
    }

    pub(crate) async fn healed(&self) {
        self.await_recovery(true).await;
    }

    /// Waits until the faults have ended and the machines have started. With `awaits_backoff`, also
    /// waits for the retries that long faults have delayed.
    pub(super) async fn await_recovery(&self, awaits_backoff: bool) {
        self.end_scripted_faults();
        if self.state().case.is_none() && self.state().script.workload.is_some() {
            self.state().faults.healed = true;
        } else if self.state().case.is_none() {
            self.heal_without_clients().await;
        }
        self.until(|state| {
            let is_changing = state.service.is_rolling_out() || state.membership.is_changing();
            // `await_stable` waits for the nodes that have exited.
            let is_started = |(node, machine): (_, &Machine)| {
                machine.is_started() || machine.stable_time.is_some() || state.is_gone(node)
            };
            let mut machines = (0..).map(NodeId).zip(&state.machines);
            state.faults.healed && !is_changing && machines.all(is_started)
        })
        .await;
        let recovered = self
            .state()
            .case_as_run()
            .map(|case| case.heal_at + recovery_time(&case, self.options()));
        let recovered = recovered.filter(|_| awaits_backoff);
        let ready = self.state().machines.iter().map(|machine| machine.ready_at).max();
        self.recover_until(recovered.map(nanos).max(ready).unwrap_or(0)).await;
        while let Some(at) = control::network_backlog() {
            self.recover_until(at.max(kernel::now() + 1)).await;
        }
        self.await_stable().await;
    }

    pub(super) async fn recover_until(&self, at: u64) {
        let left = at.saturating_sub(kernel::now());
        if left > 0 {
            self.state().faults.recovered_at = at;
            tokio::time::sleep(Duration::from_nanos(left)).await;
        }
    }

    /// Registers the task to be woken when the state changes.
    pub(super) fn wait<T>(&self, cx: &Context<'_>) -> Poll<T> {
        let (here, state) = (kernel::here(), &mut *self.state());
        // A preempted thread runs on for a moment after its crash.
        let is_down = state.machines.iter().any(|machine| Some(machine.id) == here && !machine.up);
        let waiting = &mut state.waiting;
        if !is_down && !waiting.iter().any(|(_, waker)| waker.will_wake(cx.waker())) {
            waiting.push((here, cx.waker().clone()));
        }
        Poll::Pending
    }

    /// Waits until `done` returns true.
    pub(super) async fn until(&self, done: impl Fn(&State) -> bool) {
        poll_fn(|cx| {
            let done = done(&self.state());
            if done { Poll::Ready(()) } else { self.wait(cx) }
        })
        .await;
    }
}

impl State {
    /// Returns the machines with this name. In the run that only collects declarations, first
    /// creates as many as `count` allows.
    pub(super) fn named(&mut self, name: &str, count: RangeInclusive<u16>) -> Vec<NodeId> {
        let known = self.groups.iter().any(|group| group.name == name);
        if !known {
            assert!(
                self.clients.workload.is_none(),
                "{name}: create every machine before starting the clients"
            );
            if self.case.is_none() {
                let before = self.names.len();
                self.names.resize(before + usize::from(*count.end()), Name(name.to_owned()));
                for node in before..self.names.len() {
                    self.build(node);
                }
            }
            assert!(self.names.len() <= MAX_NODES, "{name}: expected at most {MAX_NODES} machines");
            self.groups.push(Group::new(name, count));
        }
        let ids = (0..).map(NodeId).zip(&self.names).filter(|(_, there)| there.0 == name);
        let ids: Vec<NodeId> = ids.map(|(id, _)| id).collect();
        assert!(!ids.is_empty(), "the case has no machine {name:?}");
        ids
    }

    /// Returns a node's group, once the body has declared it.
    pub(super) fn group(&self, node: NodeId) -> Option<&Group> {
        self.groups.iter().find(|group| group.name == self.names[node.index()].0)
    }

    /// Returns the machines of a node's group, including itself.
    pub(super) fn members(&self, node: NodeId) -> Vec<NodeId> {
        roles::members(self.names.iter(), &self.names[node.index()].0)
    }

    /// Returns whether nothing is expected of a node, because it is lost or may have left.
    pub(super) fn is_gone(&self, node: NodeId) -> bool {
        self.machines[node.index()].damage.is_lost || self.membership.is_absent(node)
    }

    /// Creates the clients' machines.
    pub(super) fn build_clients(&mut self, count: u16) {
        for client in 0..count {
            let address = ip(self.client(client).index());
            self.clients.machines.push(control::machine(address, &format!("client-{client}")));
        }

        // A serial run has only the first client, and a server may store its client's address.
        if self.options.requests.is_some()
            && self.settings().follows(Rule::SharedClientAddress)
            && let [first, others @ ..] = &self.clients.machines[..]
        {
            others.iter().for_each(|other| control::masquerade(*other, *first));
        }
    }

    /// Wakes every task that waits for the state to change.
    pub(super) fn notify(&mut self) {
        // Prevent preemption: a preempted thread could be killed before it has woken every task.
        kernel::uninterrupted(|| self.waiting.drain(..).for_each(|(_, waker)| waker.wake()));
    }

    /// Records that a node's process ends. Waking one of its tasks would use a closed descriptor.
    pub(super) fn set_down(&mut self, node: NodeId) {
        let machine = &mut self.machines[node.index()];
        machine.up = false;
        machine.runtime.waker = None;
        self.waiting.retain(|(owner, _)| *owner != Some(machine.id));
    }

    /// Records a violation that the engine has found, unless there already is one.
    pub(super) fn found(&mut self, verdict: Verdict) {
        self.wrong.get_or_insert(verdict);
        self.notify();
    }

    /// Returns the kernel's machines of the nodes, and then those of the clients.
    pub(super) fn kernel_ids(&self) -> impl Iterator<Item = kernel::Id> {
        self.machines.iter().map(|machine| machine.id).chain(self.clients.machines.iter().copied())
    }

    /// Returns the kernel's machine of a node, a client or the script.
    pub(super) fn kernel_id(&self, node: NodeId) -> kernel::Id {
        self.kernel_ids().nth(node.index()).unwrap_or(kernel::Id::TEST)
    }

    /// Returns the display name of a node, a client or the script.
    pub(super) fn name(&self, node: NodeId) -> String {
        match node.index().checked_sub(self.names.len()) {
            None => role(&self.names, node),
            Some(client) if client < self.clients.machines.len() => format!("client {client}"),
            Some(client) => {
                let names = self.options.client_kind.script_names();
                names.get(client - self.clients.machines.len()).unwrap_or(&"").to_string()
            }
        }
    }

    /// Returns the display name of a connection's other end.
    pub(super) fn peer_name(&self, peer: kernel::Id) -> String {
        let node = self.column(peer).filter(|_| peer != kernel::Id::TEST);
        node.map_or("the test".to_owned(), |node| self.name(node))
    }

    /// Returns the case's settings. The first run has those of the options.
    pub(super) fn settings(&self) -> Settings {
        let (revision, name_server) = (REVISION, self.options.name_server);
        let own = Settings { revision, name_server, ..Settings::default() };
        self.case.as_ref().map_or(own, |case| Settings::of(&case.nodes))
    }

    /// Returns a client's machine id.
    pub(super) fn client(&self, client: u16) -> NodeId {
        NodeId(self.names.len() as u16 + client)
    }
}
