//! The trial of nodes that speak Maelstrom's protocol: JSON lines on standard input and output.
//!
//! - `network`: messages as datagrams
//! - `relay`: connects one node's program to the network
//! - `topology`: the neighbors of each node
//! - `services`: the key-value stores that nodes may use
//! - `ops`: the operations of each workload
//! - `clients`, `kafka`: perform the operations, and record the history

mod clients;
mod kafka;
mod network;
mod ops;
mod relay;
mod services;
mod topology;

pub(crate) use ops::Kind;
pub(crate) use topology::Topology;

use crate::config::System;
use crate::config::file::{Maelstrom, Variables};
use crate::shell;
use check::Check;
use clients::Clients;
use explorer::Verdict;
use explorer::output::one_line;
use network::Network;
use node::NodeId;
use ops::Op;
use relay::Relay;
use service::driver::{Driver, Fact};
use service::{Failure, Machine, Script, Trial};
use std::fmt;
use std::process::Command;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::time::sleep;

/// How long a client waits for a reply, as in Maelstrom.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(5);
/// How long the nodes get to converge before the final reads, as in Maelstrom.
const RECOVERY_TIME: Duration = Duration::from_secs(10);

/// How long the nodes of `lin-kv` get before the first request, for an election.
const ELECTION_TIME: Duration = Duration::from_secs(5);

/// The lower bound on the default number of clients, which is one for each node.
const MIN_CLIENTS: u16 = 3;
/// The upper bound on the default number of clients.
const MAX_CLIENTS: u16 = 10;

/// A result that a trace shows without quotes.
#[derive(Clone)]
struct Text(String);

impl fmt::Debug for Text {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl Maelstrom {
    /// Returns the check of the workload's history.
    pub(crate) fn check(&self) -> Result<Check, String> {
        let level = self.isolation.as_ref().map(|level| shell_words::quote(level.get_ref()));
        let level = level.map_or_default(|level| format!(" --isolation {level}"));
        Check::new(&(self.workload.get_ref().flags().to_owned() + &level))
    }

    /// Returns the command that starts a node.
    fn command(&self, system: &System) -> Command {
        let none = &Variables::new();
        match (&self.bin, &self.run) {
            (Some(bin), _) => shell::program(system, none, &shell::in_project(bin.get_ref())),
            (None, run) => {
                shell::script(system, none, run.as_ref().map_or("", |run| run.get_ref()))
            }
        }
    }
}

/// Runs the body of the trial.
pub(crate) async fn run(
    system: &System,
    maelstrom: &Maelstrom,
    trial: &Trial,
    driver: &Driver,
) -> Verdict {
    let kind = *maelstrom.workload.get_ref();
    let count = maelstrom.nodes.0;
    let machines: Vec<_> = (0..count).map(|index| trial.node(&NodeId(index).to_string())).collect();
    let network = Arc::new(Network::new(driver, &machines));
    let clients = Arc::new(Clients::new(network.clone()));
    let asked = clients.clone();
    let script = trial.script_requests(move |request, op| asked.clone().ask(request, op));

    let recovery_time = maelstrom.recovery_time.map_or(RECOVERY_TIME, |time| time.0);
    tokio::spawn(services::serve(network.clone(), recovery_time.min(RECOVERY_TIME) / 2));

    let topology = (kind == Kind::Broadcast).then_some(maelstrom.topology);
    let relay = Arc::new(Relay::new(network, maelstrom.command(system), topology));
    for (id, machine) in (0..).map(NodeId).zip(&machines) {
        let relay = relay.clone();
        let own = machine.clone();
        machine.serve(move |_| relay.clone().run(id, own.clone()));
    }

    let await_nodes = async || {
        for id in (0..count).map(NodeId) {
            relay.await_ready(id).await;
        }
    };
    await_nodes().await;
    let election = if kind == Kind::LinKv { ELECTION_TIME } else { Duration::ZERO };
    sleep(system.file.startup_time.map_or(election, |time| time.0)).await;

    let usual_clients = count.clamp(MIN_CLIENTS, MAX_CLIENTS);
    let client_count = maelstrom.clients.map_or(usual_clients, |clients| clients.0);
    script.clients(client_count, move || kind.ops()).await;

    // Only the clients' operations must be available, so this precedes the final reads.
    let unavailable = if maelstrom.availability.is_some() { clients.unavailable() } else { None };
    trial.heal().await;
    await_nodes().await;
    if kind.converges() {
        sleep(recovery_time).await;
    }

    // A wrong history is worse than an operation that has failed, so it is reported first.
    let check = maelstrom.check().expect("the file is valid");
    match conclude(kind, &script, &machines, &clients, &check).await {
        verdict if verdict.is_violated() => verdict,
        verdict => unavailable.unwrap_or(verdict),
    }
}

/// Makes the final reads, and checks the history.
async fn conclude(
    kind: Kind,
    script: &Script<Op, Text>,
    machines: &[Machine],
    clients: &Clients,
    check: &Check,
) -> Verdict {
    let driver = &clients.network.driver;
    for (index, machine) in machines.iter().enumerate() {
        if let Some(op) = kind.final_op() {
            if !kind.converges() {
                // The history has the result. A failure is fine, because a follower may refuse.
                let _recorded = script.call(machine, op).await;
            } else if let [Err(Failure::Fail(why) | Failure::Info(why))] =
                &script.call_each([machine], op).await[..]
            {
                // Without this read, the checker would treat an earlier read as the final one, and
                // could report a value that was still being replicated as lost. So a loss does not
                // count here, but any other anomaly does.
                let verdict = clients.history().judge(driver, check).await;
                let why = format!("the final read of n{index} failed: {why}");
                driver.evidence().add_fact(Fact::Unchecked(one_line(&why)));
                let is_certain = verdict.anomaly().is_some_and(|anomaly| anomaly.class != "lost");
                return if is_certain { verdict } else { Verdict::Holds };
            }
        }

        // The checker of sets looks for losses only in the last read. Every node must have all
        // values, so the history is checked after each node's read.
        if matches!(kind, Kind::Broadcast | Kind::GSet)
            && let verdict @ Verdict::Violated(_) =
                clients.history().check(driver, check).await.verdict
        {
            return verdict;
        }
    }

    // The clients detect two violations that the checker misses: a transaction acknowledged with
    // different steps, and an acknowledged message missing from a final poll.
    match clients.history().judge(driver, check).await {
        verdict if verdict.is_violated() => verdict,
        verdict => clients.altered().or_else(|| clients.unpolled()).unwrap_or(verdict),
    }
}

/// Locks state that machines share. The lock is never held across a system call, where its holder
/// could be crashed.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
