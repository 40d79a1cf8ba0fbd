//! The API for scripts: faults and calls that a test function makes itself.

use crate::evidence::Fact;
use crate::execution::{self, SharedRun};
use crate::trial::{Machine, Trial, typed};
use crate::workload::{
    Answered, Client, Failure, LinkAction, MachineAction, Request, Workload, to_data,
};
use history::History;
use proptest::strategy::Strategy;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fmt::Debug;
use std::marker::PhantomData;
use std::time::Duration;
use world::Kind;
use world::parts::{Breakage, LookupFault, Phase};

/// How many times [`Script::call_each`] tries one machine.
const TRIES: u32 = 20;
/// The time between two of those tries.
const RETRY_DELAY: Duration = Duration::from_millis(500);

/// A client that the test function directs, and the history of all calls. [`Trial::script`] creates
/// it, and has an example.
///
/// Its calls come from a machine that no partition affects, so they reach any node that is up.
pub struct Script<Op, Ret> {
    shared: SharedRun,
    workload: Workload,
    types: PhantomData<fn(Op) -> Ret>,
}

impl<Op, Ret> Script<Op, Ret>
where
    Op: Serialize + DeserializeOwned + Debug + 'static,
    Ret: Clone + Debug + Send + 'static,
{
    /// Sends one operation to a machine, records it in the history, and returns its result.
    ///
    /// # Errors
    /// If the client code fails, or the call times out.
    ///
    /// # Panics
    /// If the operation cannot be serialized.
    pub async fn call(&self, machine: &Machine, op: Op) -> Result<Ret, Failure> {
        self.shared.call(machine.id, to_data(&op), Self::result).await
    }

    /// Sends an operation to each machine in turn, and returns the results. Use it for final reads
    /// after [`Trial::heal`]. While a call's outcome is unknown, it is made again, up to 20 times.
    /// If it gives up in every case, the test's verdict is unknown.
    ///
    /// # Panics
    /// If the operation cannot be serialized.
    pub async fn call_each(
        &self,
        machines: impl IntoIterator<Item = &Machine>,
        op: Op,
    ) -> Vec<Result<Ret, Failure>> {
        let op = to_data(&op);
        let mut results = Vec::new();
        for machine in machines {
            let mut result = self.shared.call(machine.id, op.clone(), Self::result).await;
            for _ in 1..TRIES {
                let Err(Failure::Info(_)) = result else { break };
                execution::sleep(RETRY_DELAY).await;
                result = self.shared.call(machine.id, op.clone(), Self::result).await;
            }
            if let Err(Failure::Info(_)) = result {
                self.shared.add_fact(Fact::Unanswered);
            }
            results.push(result);
        }
        results
    }

    /// Runs the case's generated operations, as [`Trial::clients`] does, and adds them to this
    /// history. A test without this call has only scripted operations.
    ///
    /// # Panics
    /// As [`Trial::clients`] does.
    pub async fn clients<S>(&self, count: u16, ops: impl Fn() -> S + Send + Sync + 'static)
    where
        S: Strategy<Value = Op> + 'static,
    {
        self.shared.work(self.workload.clone().generating(count, ops)).await;
    }

    /// Returns the history of all calls, scripted and generated.
    #[must_use]
    pub fn history(self) -> History<Op, Ret> {
        typed(self.shared.take_history())
    }

    fn result(answered: &Answered) -> Result<Ret, Failure> {
        let (answer, _) = answered.as_ref().map_err(Failure::clone)?;
        Ok(answer.downcast_ref::<Ret>().expect("the client code returns this type").clone())
    }
}

/// # Scripts
///
/// A scripted fault lasts until the test ends it, or calls [`Trial::heal`].
impl Trial {
    /// Returns a client whose calls the test makes one by one. `ask` performs an operation, as for
    /// [`clients`](Self::clients).
    ///
    /// Generated faults are added to the scripted ones, unless the test has `faults = "none"`.
    ///
    /// # Panics
    /// If it was called before, or after `clients`.
    ///
    /// # Examples
    ///
    /// An acknowledged write must survive a power loss:
    ///
    /// ```no_run
    /// # use service::{Client, Failure, Trial};
    /// # #[derive(Debug, serde::Serialize, serde::Deserialize)]
    /// # enum Op { Add(u8), Read }
    /// # async fn ask(_: Client, _: Op) -> Result<u64, Failure> { Ok(0) }
    /// # async fn serve(_: std::net::SocketAddr) {}
    /// # async fn test(trial: Trial) {
    /// let server = trial.node("server");
    /// server.serve(serve);
    /// let script = trial.script(ask);
    /// assert_eq!(script.call(&server, Op::Add(5)).await, Ok(5));
    ///
    /// server.cut_power();
    /// trial.heal().await;
    /// assert_eq!(script.call_each([&server], Op::Read).await, [Ok(5)]);
    /// # }
    /// ```
    pub fn script<Op, Ret, F, Fut>(&self, ask: F) -> Script<Op, Ret>
    where
        Op: Serialize + DeserializeOwned + Debug + 'static,
        Ret: Clone + Debug + Send + 'static,
        F: Fn(Client, Op) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = Result<Ret, Failure>> + 'static,
    {
        self.script_of(Workload::without_keys(ask))
    }

    /// Like [`script`](Self::script), but `ask` also gets the request id, as for
    /// [`requests`](Self::requests).
    ///
    /// # Panics
    /// As [`script`](Self::script) does.
    pub fn script_requests<Op, Ret, F, Fut>(&self, ask: F) -> Script<Op, Ret>
    where
        Op: Serialize + DeserializeOwned + Debug + 'static,
        Ret: Clone + Debug + Send + 'static,
        F: Fn(Request, Op) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = Result<Ret, Failure>> + 'static,
    {
        self.script_of(Workload::new(ask))
    }

    fn script_of<Op, Ret>(&self, workload: Workload) -> Script<Op, Ret> {
        self.shared.declare_script(workload.clone());
        Script { shared: self.shared.clone(), workload, types: PhantomData }
    }

    /// Adds this latency to every packet between machines or clients, in each direction. It is no
    /// fault, so it outlasts the heal. Raise `call_timeout` to match.
    pub fn set_latency(&self, latency: Duration) {
        self.shared.set_latency(None, latency);
    }

    /// Like [`set_latency`](Self::set_latency), which it overrides, between two machines.
    pub fn set_link_latency(&self, a: &Machine, b: &Machine, latency: Duration) {
        self.shared.set_latency(Some((a.id, b.id)), latency);
        self.shared.set_latency(Some((b.id, a.id)), latency);
    }

    /// Drops all packets between two machines, until [`repair`](Self::repair).
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # use service::Trial;
    /// # use std::time::Duration;
    /// # async fn test(trial: Trial) {
    /// let replicas = trial.nodes("replica", 3..=3);
    /// trial.partition(&replicas[0], &replicas[1]);
    /// tokio::time::sleep(Duration::from_secs(10)).await; // takes no real time
    /// trial.repair(&replicas[0], &replicas[1]);
    /// # }
    /// ```
    pub fn partition(&self, a: &Machine, b: &Machine) {
        self.shared.act_on_links(a.id, Some(b.id), LinkAction::Cut);
    }

    /// Drops the packets from one machine to another, until [`repair`](Self::repair).
    #[doc(alias = "partition_oneway")]
    pub fn partition_one_way(&self, from: &Machine, to: &Machine) {
        self.shared.act_on_links(from.id, Some(to.id), LinkAction::CutOneWay);
    }

    /// Ends the scripted partition between two machines.
    pub fn repair(&self, a: &Machine, b: &Machine) {
        self.shared.act_on_links(a.id, Some(b.id), LinkAction::Repair);
    }

    /// Holds back all packets between two machines, until [`release`](Self::release).
    pub fn hold(&self, a: &Machine, b: &Machine) {
        self.shared.act_on_links(a.id, Some(b.id), LinkAction::Hold);
    }

    /// Delivers the held packets between two machines, in order.
    pub fn release(&self, a: &Machine, b: &Machine) {
        self.shared.act_on_links(a.id, Some(b.id), LinkAction::Release);
    }
}

/// # Scripted faults
///
/// Each lasts until the test ends it, or calls [`Trial::heal`].
impl Machine {
    /// Kills the machine's process, which stays down until [`restart`](Self::restart). Its file
    /// writes are kept.
    ///
    /// # Examples
    ///
    /// A crash at the line where the service calls `mark("snapshot written")`:
    ///
    /// ```no_run
    /// # use service::Trial;
    /// # async fn serve(_: std::net::SocketAddr) {}
    /// # async fn test(trial: Trial) {
    /// let server = trial.node("server");
    /// server.serve(serve);
    ///
    /// server.wait_for_mark("snapshot written").await;
    /// server.crash();
    /// server.restart();
    /// # }
    /// ```
    pub fn crash(&self) {
        self.shared.act_on_machine(self.id, MachineAction::Crash);
    }

    /// Cuts the machine's power until [`restart`](Self::restart). Each case decides which unsynced
    /// writes are lost.
    pub fn cut_power(&self) {
        self.shared.act_on_machine(self.id, MachineAction::CutPower);
    }

    /// Starts the machine's process, after killing it if it is running. This does not wait for it
    /// to listen.
    #[doc(alias = "bounce")]
    pub fn restart(&self) {
        self.shared.act_on_machine(self.id, MachineAction::Restart);
    }

    /// Stops the process's threads until [`resume`](Self::resume). Its clocks keep running.
    pub fn pause(&self) {
        self.shared.act_on_machine(self.id, MachineAction::Pause);
    }

    /// Blocks the machine's syncs until [`resume`](Self::resume). Its other threads keep running.
    #[doc(alias = "stalled_sync")]
    pub fn stall_syncs(&self) {
        self.disturb(None, Kind::StalledSync { node: self.id, lasts: Duration::MAX });
    }

    /// Ends a scripted pause, and a scripted stall of syncs.
    pub fn resume(&self) {
        self.shared.act_on_machine(self.id, MachineAction::Resume);
    }

    /// Partitions the machine from all other nodes, until [`rejoin`](Self::rejoin). Clients still
    /// reach it, and so does a test that is [its own client](Trial::client), unless there is no
    /// other node.
    pub fn isolate(&self) {
        self.shared.act_on_links(self.id, None, LinkAction::Cut);
    }

    /// Ends all scripted partitions of the machine.
    pub fn rejoin(&self) {
        self.shared.act_on_links(self.id, None, LinkAction::Repair);
    }

    /// Waits until the machine next reaches a mark, counting from this call and not from the first
    /// poll. Its thread then waits at the mark for 100 µs, so a fault that follows hits it there.
    pub fn wait_for_mark(&self, label: &str) -> impl Future<Output = ()> + use<> {
        self.shared.await_mark(self.id, label)
    }

    /// Waits until the machine's program has printed a line that contains `text`, and returns the
    /// line. This searches the output since the program started, or since the previous wait.
    ///
    /// # Panics
    /// If the machine runs an in-process node, whose output is not captured.
    pub async fn wait_for_output(&self, text: &str) -> String {
        self.shared.await_output(self.id, text).await
    }
}

/// # Scripted faults on connections, names, clocks and deployments
///
/// Those on connections hit the machine's connections with `peer`, or with any machine or client if
/// that is `None`.
impl Machine {
    /// Resets the open connections. Both ends keep running.
    pub fn reset_connections(&self, peer: Option<&Self>) {
        self.break_connections(peer, Phase::Open, 0, Breakage::Reset);
    }

    /// Resets the next connection on which a reply is sent, after this many of its bytes.
    pub fn reset_next_reply(&self, peer: Option<&Self>, bytes: u32) {
        self.break_connections(peer, Phase::Reply { bytes }, 1, Breakage::Reset);
    }

    /// Drops all further packets of the open connections, even after the heal. New ones work.
    #[doc(alias = "half_open")]
    pub fn silence_connections(&self, peer: Option<&Self>) {
        self.break_connections(peer, Phase::Open, 0, Breakage::Silence);
    }

    /// Injects a fault that a service must recover from, unless the run is a control without those.
    fn disturb(&self, peer: Option<&Self>, fault: Kind) {
        if !self.shared.skips_script() {
            self.shared.inject(peer.map(|peer| peer.id), fault);
        }
    }

    fn break_connections(&self, peer: Option<&Self>, phase: Phase, nth: u32, breakage: Breakage) {
        let kind = Kind::Break { node: self.id, phase, nth, breakage };
        self.disturb(peer, kind);
    }

    /// Makes lookups of the machine's names fail, until [`restore_lookups`](Self::restore_lookups).
    /// Programs are affected only if the test has the fault `dns` or the option `name_server`.
    #[doc(alias = "dns")]
    pub fn fail_lookups(&self) {
        self.disturb_lookups(LookupFault::Fail);
    }

    /// Like [`fail_lookups`](Self::fail_lookups), but they succeed after this time.
    pub fn slow_lookups(&self, by: Duration) {
        self.disturb_lookups(LookupFault::Slow(by));
    }

    /// Like [`fail_lookups`](Self::fail_lookups), but the names do not exist while the machine is
    /// down.
    pub fn hide_name_while_down(&self) {
        self.disturb_lookups(LookupFault::Vanish);
    }

    /// Ends the scripted faults on lookups of the machine's names.
    pub fn restore_lookups(&self) {
        self.shared.restore_name(self.id);
    }

    fn disturb_lookups(&self, lookups: LookupFault) {
        self.disturb(None, Kind::Dns { node: self.id, lookups, lasts: Duration::MAX });
    }

    /// Restarts the machine at another address. Its names follow, and the old address goes silent.
    pub fn restart_at_new_address(&self) {
        self.disturb(None, Kind::NewAddress { node: self.id, down: Duration::ZERO });
    }

    /// Restarts the machine with its new version. It keeps that version when it crashes.
    pub fn deploy(&self) {
        self.shared.inject(None, Kind::Deploy { node: self.id, is_new: true });
    }

    /// Restarts the machine with its old version.
    pub fn roll_back(&self) {
        self.shared.inject(None, Kind::Deploy { node: self.id, is_new: false });
    }

    /// Moves the machine's wall clock for good.
    pub fn step_clock(&self, seconds: i64) {
        self.shared.inject(None, Kind::ClockStep { node: self.id, seconds });
    }

    /// Restarts the machine with a flipped bit in one of the files that it has written, or with
    /// that file cut short. Each case decides which, among the files whose path contains `filter`.
    /// If there is none, the verdict is unknown.
    #[doc(alias = "bit_rot")]
    pub fn damage_file(&self, filter: &str) {
        self.shared.rot_file(self.id, filter);
    }

    /// Restarts the machine with the disk that [`setup`](Self::setup) or
    /// [`load_disk`](Self::load_disk) gave it, or else with an empty one.
    pub fn wipe(&self) {
        self.shared.act_on_machine(self.id, MachineAction::Wipe);
    }
}
