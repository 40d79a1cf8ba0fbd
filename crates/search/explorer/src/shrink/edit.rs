//! Edits that remove a part of a case and keep the rest consistent.

use crate::case::erased::AnyCase;
use crate::case::space::CaseSpace;
use node::NodeId;
use world::{Case, Fault, Kind, Origin, Place};

/// Returns a copy of the case with a node removed, along with that node's calls and faults. Returns
/// `None` if the scenario does not allow the removal.
pub(super) fn without_node(
    scenario: &dyn CaseSpace,
    case: &AnyCase,
    node: NodeId,
) -> Option<AnyCase> {
    let mut case = AnyCase { nodes: scenario.without_node(&case.nodes, node)?, ..case.clone() };
    case.faults.retain(|fault| !depends_on(fault, node));
    case.faults.iter_mut().for_each(|fault| remove_from(fault, node));
    case.calls.retain(|call| call.to != node);
    for call in &mut case.calls {
        scenario.fit(&mut call.op, &case.nodes);
    }
    renumber(&mut case, |n| if n > node { NodeId(n.0 - 1) } else { n });
    Some(case)
}

/// Removes a range of calls, along with the faults placed on those calls or on the messages and
/// effects that they cause.
pub fn drop_call<Op, Config>(case: &mut Case<Op, Config>, range: std::ops::Range<usize>) {
    let gone: Vec<u32> = case.calls.drain(range).map(|call| call.id).collect();
    let is_gone = |origin| matches!(origin, Origin::Call(call) if gone.contains(&call));
    case.faults.retain(|fault| !fault.place.origin().is_some_and(is_gone));
}

/// Returns whether a fault must be removed together with this machine.
pub fn depends_on(fault: &Fault, machine: NodeId) -> bool {
    let mut kind = fault.kind.clone();
    let nodes = kind.nodes_mut();
    let about = !nodes.is_empty() && nodes.iter().all(|node| **node == machine);
    about
        || match &fault.place {
            Place::Effect { node, .. } => *node == machine,
            Place::Message(address) => address.from == machine || address.to == machine,
            _ => false,
        }
}

/// Removes a machine from a fault that affects several.
pub fn remove_from(fault: &mut Fault, machine: NodeId) {
    if let Kind::Cut { nodes, .. } | Kind::PowerLoss { nodes, .. } = &mut fault.kind {
        nodes.retain(|node| *node != machine);
    }
}

/// Maps every machine id in a case's calls and faults.
pub fn renumber<Op, Config>(case: &mut Case<Op, Config>, to: impl Fn(NodeId) -> NodeId) {
    for call in &mut case.calls {
        call.to = to(call.to);
    }
    for fault in &mut case.faults {
        for node in fault.kind.nodes_mut() {
            *node = to(*node);
        }
        match &mut fault.place {
            Place::Effect { node, origin, .. } => {
                *node = to(*node);
                renumber_origin(origin.as_mut(), &to);
            }
            Place::Message(address) => {
                address.from = to(address.from);
                address.to = to(address.to);
                renumber_origin(Some(&mut address.origin), &to);
            }
            _ => {}
        }
    }
}

fn renumber_origin(origin: Option<&mut Origin>, to: &impl Fn(NodeId) -> NodeId) {
    if let Some(Origin::Boot(node)) = origin {
        *node = to(NodeId(*node)).0;
    }
}
