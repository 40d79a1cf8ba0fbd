//! Suggests `restart` for a service that exits while a machine that it needs is unavailable.
//!
//! Many services exit if their database is down, and rely on a supervisor to restart them. Every
//! database driver words that error differently, so the hint is based on which machines connect to
//! which, and on where the faults have hit.
//!
//! A system (a `tribunal.toml`) gets no hint for any other exit, because a restart could hide a
//! bug. A Rust test gets the hint without that evidence, because its body can cause an outage
//! without a fault, for example by starting its database last.

use crate::execution::state::State;
use crate::execution::state::input::Input;
use crate::execution::state::topology::Topology;
use crate::execution::state::trace::Trace;
use crate::test::Source;
use node::NodeId;
use std::collections::BTreeSet;
use world::{EventKind, FaultKind};

/// How long a service may take to give up after an outage, in nanoseconds.
const GIVE_UP_TIME: u64 = 60_000_000_000;
/// How long a restarted database may still refuse its clients, in nanoseconds.
const WARM_UP_TIME: u64 = 2_000_000_000;

/// Returns the line to append to the report of an unexpected exit, or an empty string.
pub(super) fn restart_hint(state: &State, node: NodeId, status: Option<i32>) -> String {
    let State { input, topology, trace, .. } = state;
    if topology[node].supervisor.is_some() || status == Some(0) {
        return String::new();
    }

    let group = topology.group_name(node);
    if input.test.policy().source == Source::Code {
        return checkers::field!(
            "hint",
            "if {group} may exit, and production restarts it, call \
             `Machine::restart_on_exit`"
        )
        .below();
    }

    let mut needed = dependencies(topology, trace, node).into_iter();
    let Some(server) = needed.find(|server| was_unavailable(state, *server, node)) else {
        return String::new();
    };

    let setting = match topology[node].life {
        Some(_) => "`restart: on-failure` for it in the Compose file".to_owned(),
        None => format!("`restart = true` in [machines.{group}]"),
    };
    checkers::field!(
        "hint",
        "{} was unavailable: if production restarts {group}, set {setting}",
        topology.name(server)
    )
    .below()
}

/// Returns the machines to which a node has sent requests. If there are none, its first connection
/// may have been refused, so this returns every node of another group that is not its client.
fn dependencies(topology: &Topology, trace: &Trace, node: NodeId) -> BTreeSet<NodeId> {
    let is_other_service =
        |other: &NodeId| topology.group_name(*other) != topology.group_name(node);
    let mut possible = BTreeSet::from_iter(topology.nodes().filter(is_other_service));
    let mut used = BTreeSet::new();

    // Requests travel on odd-numbered streams, from the end that opened the connection.
    let sends = trace.transfers.iter().filter(|transfer| transfer.is_send);
    for request in sends.filter(|send| send.message.stream % 2 == 1).map(|send| send.address) {
        if request.to == node {
            possible.remove(&request.from);
        } else if request.from == node && topology.is_node(request.to) {
            used.insert(request.to);
        }
    }

    if used.is_empty() { possible } else { used }
}

/// Returns whether the current process of `client` may have failed to reach `server` lately.
fn was_unavailable(state: &State, server: NodeId, client: NodeId) -> bool {
    let State { input, topology, trace, startup, .. } = state;
    let started_at = topology[client].started_at;
    let since = started_at.max(kernel::now().saturating_sub(GIVE_UP_TIME));
    let machine = &topology[server];

    let has_restarted = machine.incarnation > 1 && machine.started_at + WARM_UP_TIME >= since;

    // An eager case starts a service without waiting until its dependencies are ready.
    let is_raced = input.settings().eager && startup.is_starting();
    let was_broken = trace.broken_at.get(&[client, server]).is_some_and(|at| *at >= since);

    !machine.is_started()
        || has_restarted
        || is_raced
        || was_broken
        || was_cut_off(input, trace, server, client, since)
}

/// Returns whether a pause, a partition or a failed lookup has separated two running machines
/// at any time from `since` on.
fn was_cut_off(input: &Input, trace: &Trace, server: NodeId, client: NodeId, since: u64) -> bool {
    // Collect the faults that separate the two, apart from those that have ended before `since`.
    let mut active = BTreeSet::new();
    for event in trace.events.iter().filter(|event| [server, client].contains(&event.node)) {
        let is_kind = |kind: FaultKind| input.fault_kind(event) == Some(kind);
        match event.what {
            EventKind::Fault => {
                let separates = is_kind(FaultKind::Cut)
                    || (is_kind(FaultKind::Pause) && event.node == server)
                    || (is_kind(FaultKind::Dns) && event.at >= since);
                if separates {
                    active.extend(event.origin);
                }
            }
            EventKind::Lifted if event.at < since => {
                active.retain(|origin| Some(*origin) != event.origin)
            }
            EventKind::Heal if event.at < since => active.clear(),
            _ => {}
        }
    }
    !active.is_empty()
}
