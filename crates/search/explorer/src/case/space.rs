//! The cases that a subject can have: how their parts are drawn, named and read.

use super::erased::{AnyCase, AnyConfig, AnyOp, OpTree, erase_nodes};
use super::upgrade;
use super::value::{self, Data};
use crate::run::shape::{Expected, Shape};
use node::NodeId;
use proptest::test_runner::{Reason, TestRunner};
use serde::{Serialize, de::DeserializeOwned};
use std::fmt::Debug;
use toml::Value;
use world::Mutant;

/// A function that draws operations from a proptest strategy.
pub type DrawOp<'a> = Box<dyn Fn(&mut TestRunner) -> Result<OpTree<'a>, Reason> + 'a>;

/// The cases of a protocol or a service. A method with the name of one of
/// [`Scenario`](crate::Scenario)'s does the same, for any type of operation and configuration.
#[expect(missing_docs, reason = "`Scenario` documents those methods")]
pub trait CaseSpace: Send + Sync {
    fn name(&self) -> String;
    fn shape(&self) -> Shape;
    fn op(&self) -> DrawOp<'_>;
    fn cluster(&self, shape: &Shape, runner: &mut TestRunner) -> Result<Vec<AnyConfig>, Reason>;
    fn fit(&self, _op: &mut AnyOp, _nodes: &[AnyConfig]) {}
    fn entries(&self, nodes: &[AnyConfig], client: u16) -> Vec<NodeId>;
    fn without_node(&self, nodes: &[AnyConfig], node: NodeId) -> Option<Vec<AnyConfig>>;
    fn role(&self, nodes: &[AnyConfig], node: NodeId) -> String;
    fn valid(&self, case: &AnyCase) -> bool;

    fn losable(&self, nodes: &[AnyConfig]) -> Vec<NodeId> {
        (0..nodes.len() as u16).map(NodeId).collect()
    }

    /// Returns how a saved case is read.
    fn format(&self) -> Format;

    /// Checks that a saved case has nothing that only another subject could run.
    ///
    /// # Errors
    /// Names that part.
    fn supports(&self, _case: &AnyCase) -> Result<(), String> {
        Ok(())
    }

    /// Returns whether a search or the shrinker may propose a valid case. A saved case replays
    /// even if not.
    fn admits(&self, case: &AnyCase) -> bool {
        !case.calls.is_empty()
    }

    /// Returns whether the call at `index` can be removed without changing a later one.
    fn can_drop_call(&self, _case: &AnyCase, _index: usize) -> bool {
        true
    }

    /// Returns whether an operation depends on how many the strategy has generated before it. The
    /// search then keeps the operations in order, and the shrinker only removes them.
    fn has_sequence(&self) -> bool {
        false
    }

    /// Returns an operation as its user would print it.
    fn op_text(&self, op: &AnyOp) -> String {
        format!("{op:?}")
    }

    /// Returns the names of the machines that make calls besides those of a case.
    fn script_names(&self) -> &'static [&'static str] {
        &[]
    }

    /// Returns the verdict that a search should reach, with or without a planted bug.
    fn expected(&self, _mutant: Option<&Mutant>) -> Expected {
        self.shape().expected
    }
}

impl dyn CaseSpace + '_ {
    /// Returns the display name of each node and client in a case.
    pub fn machine_names(&self, case: &AnyCase) -> Vec<String> {
        let servers = (0..case.nodes.len() as u16).map(|node| self.role(&case.nodes, NodeId(node)));
        let clients = (0..case.clients.count).map(|client| format!("client {client}"));
        let script = self.script_names().iter().map(|name| (*name).to_owned());
        servers.chain(clients).chain(script).collect()
    }

    /// Returns whether a derived case, such as one with a part removed, is worth running.
    pub(crate) fn can_run(&self, case: &AnyCase) -> bool {
        case.check().is_ok() && self.admits(case) && self.valid(case)
    }
}

/// Reads configurations, or returns the index of an invalid one, and the reason.
type ReadNodes = fn(Vec<Value>) -> Result<Vec<AnyConfig>, (usize, value::Error)>;

/// The functions that read a saved case with certain types of operation and configuration.
#[derive(Clone, Copy)]
pub struct Format {
    /// Converts a case that an earlier release has written.
    pub(crate) upgrade: upgrade::Upgrade,
    pub(crate) read_op: fn(Value) -> Result<AnyOp, value::Error>,
    pub(crate) read_nodes: ReadNodes,
    /// Creates this many nodes, if their configuration holds no data, like `()`.
    pub(crate) unit_nodes: fn(usize) -> Option<Vec<AnyConfig>>,
    /// Whether serialization may change an operation, so that a search must check for that.
    pub(crate) may_be_lossy: bool,
}

impl Format {
    /// Returns the format of a protocol's cases.
    pub(crate) fn of_protocol<Op: node::Data, C>() -> Self
    where
        C: Clone + PartialEq + Debug + Serialize + DeserializeOwned + 'static,
    {
        Self {
            upgrade: upgrade::protocol_case,
            read_op: |op| value::decode(op).map(AnyOp::new::<Op>),
            may_be_lossy: true,
            ..Self::of_service::<C>()
        }
    }

    /// Returns the format of a service's cases, whose operations are [`Data`].
    pub fn of_service<C>() -> Self
    where
        C: Clone + PartialEq + Debug + Serialize + DeserializeOwned + 'static,
    {
        Self {
            upgrade: upgrade::service_case,
            read_op: read_data,
            read_nodes: |nodes| {
                let read = |(at, node)| value::decode(node).map_err(|error| (at, error));
                let nodes: Result<Vec<C>, _> = nodes.into_iter().enumerate().map(read).collect();
                nodes.map(erase_nodes)
            },
            unit_nodes: |count| {
                world::case::plain::<C>().map(|unit| erase_nodes(vec![unit; count]))
            },
            may_be_lossy: false,
        }
    }
}

fn read_data(op: Value) -> Result<AnyOp, value::Error> {
    value::read::<Data>(op).map(AnyOp::new)
}
