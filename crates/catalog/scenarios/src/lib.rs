//! The workload, faults and checks for each protocol. Modules mirror those of `protocols`.

pub mod bank;
pub mod built_in;
mod commit;
pub mod conditional_requests;
pub mod coordination;
pub mod data_sync;
mod focus;
pub mod idempotency;
pub mod lease_lock;
mod legend;
pub mod login;
pub mod orders;
pub mod orders_2pc;
pub mod paxos_commit;
pub mod pipeline;
pub mod product_page;
pub mod queue;
pub mod raft;
pub mod redlock;
pub mod register;
pub mod sharded_kv;
pub mod stock;
pub mod three_phase_commit;
pub mod transactions;
pub mod two_phase_commit;
mod updates;

use checkers::{Anomaly, Judged, Verdict};
use node::{NodeId, Observe, RequestId};
use world::ClusterView;

/// Returns whether a case could have been generated. Each node's configuration must equal the one
/// that `told` derives from the first node's, and every call must go to a node in `entries`.
fn is_well_formed<Op, C: Clone + PartialEq>(
    case: &world::Case<Op, C>,
    entries: &[NodeId],
    told: impl Fn(NodeId, C) -> C,
) -> bool {
    let Some(first) = case.nodes.first() else { return false };
    let mut nodes = (0..).map(NodeId).zip(&case.nodes);
    nodes.all(|(node, config)| *config == told(node, first.clone()))
        && case.calls.iter().all(|call| entries.contains(&call.to))
}

/// Returns the result of a failed check.
fn violated(checker: &'static str, class: &'static str, message: String) -> Judged {
    Err(Box::new(Anomaly::new(checker, class, message)))
}

/// Returns the volatile state of every running node.
fn views<N: Observe>(scene: &dyn ClusterView<N>) -> impl Iterator<Item = (NodeId, N::View)> {
    scene.ids().filter_map(|node| Some((node, scene.state(node)?.view())))
}

/// Reports the first node that still has an unfinished request at the end of the run.
fn none_running<N: Observe>(
    scene: &dyn ClusterView<N>,
    running: impl Fn(N::View) -> Option<RequestId>,
) -> Verdict {
    for (node, view) in views(scene) {
        if let Some(request) = running(view) {
            let message = format!("{node} still runs {request:?} at the end");
            return Verdict::violated("progress", "operation never ends", message);
        }
    }
    Verdict::Holds
}

/// Returns the configurations of all nodes but `node`.
fn without<C: Clone>(nodes: &[C], node: NodeId) -> Vec<C> {
    let mut rest = nodes.to_vec();
    rest.remove(node.index());
    rest
}
