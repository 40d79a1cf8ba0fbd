//! Scenarios: what to try with a protocol, and what must hold.

pub use super::shape::{Expected, Shape};

use super::catalog_entry::CatalogEntry;
use super::measure::Sample;
use super::pending::Pending;
use super::planted::Planted;
use super::round_trip::RoundTrips;
use checkers::Verdict;
use history::{History, Outcome, What};
use node::{Node, NodeId};
use proptest::strategy::Strategy;
use std::collections::BTreeMap;
use std::ops::Deref;
use world::{CaseOf, ClusterView};

/// The operation type of a scenario.
pub type OpOf<S> = <<S as Scenario>::Node as Node>::Op;
/// The configuration type of a scenario.
pub type ConfigOf<S> = <<S as Scenario>::Node as Node>::Config;
/// The case type of a scenario.
pub type CaseFor<S> = CaseOf<<S as Scenario>::Node>;

/// A protocol, its workload, and the properties that must hold.
///
/// Only `Node`, `name`, `op`, `cluster` and `check` are required. [`shape`](Self::shape) chooses
/// the faults, and [`invariant`](Self::invariant) and [`progress`](Self::progress) are further
/// checks.
///
/// # Examples
///
/// A scenario for the `Total` server in the example of [`Node`], which adds each amount to a total
/// and replies with it:
///
/// ```
/// # use node::{Cx, Node, NodeId, RequestId};
/// # struct Total(u64);
/// # impl Node for Total {
/// #     type Config = (); type Op = u64; type Ret = u64;
/// #     type Msg = (); type Record = u64; type Timer = ();
/// #     fn new(_: NodeId, _: &()) -> Self { Self(0) }
/// #     fn on_start(&mut self, log: &[u64], _: &mut Cx<Self>) { self.0 = log.iter().sum() }
/// #     fn on_request(&mut self, request: RequestId, amount: u64, cx: &mut Cx<Self>) {
/// #         self.0 += amount; cx.force(amount); cx.reply(request, self.0);
/// #     }
/// #     fn on_message(&mut self, _: NodeId, _: (), _: &mut Cx<Self>) {}
/// #     fn on_timer(&mut self, _: (), _: &mut Cx<Self>) {}
/// # }
/// # mod tribunal { pub mod prelude {
/// #     pub use explorer::{Budget, Run, Scenario, Shape, Verdict};
/// #     pub use {history::Outcome, proptest::strategy::{Just, Strategy}};
/// #     pub fn explore(scenario: &impl Scenario, budget: Budget) -> explorer::Report {
/// #         explorer::explore(scenario, &budget, &Default::default())
/// #     }
/// # } }
/// use tribunal::prelude::*;
///
/// struct Additions;
///
/// impl Scenario for Additions {
///     type Node = Total;
///
///     fn name(&self) -> String {
///         "additions".into()
///     }
///     fn op(&self) -> impl Strategy<Value = u64> {
///         1..10u64
///     }
///     fn cluster(&self, _: &Shape) -> impl Strategy<Value = Vec<()>> {
///         Just(vec![()]) // one node, without configuration
///     }
///     fn check(&self, run: &Run<Total>) -> Verdict {
///         let total: u64 = run.durable(NodeId(0)).iter().sum();
///         let operations = run.history().operations();
///         if operations.iter().any(|op| matches!(op.outcome, Outcome::Ok(sum) if *sum > total)) {
///             return Verdict::violated("total", "lost write", "an acknowledged amount is gone");
///         }
///         Verdict::Holds
///     }
/// }
///
/// explore(&Additions, Budget::seeds(50)).assert_holds();
/// ```
pub trait Scenario: Send + Sync + 'static {
    /// The protocol under test.
    type Node: Node;

    /// Returns the name used in commands, files and reports.
    fn name(&self) -> String;

    /// Returns a one-line description.
    fn about(&self) -> String {
        String::new()
    }

    /// Returns the sizes, faults and deadlines of the cases.
    fn shape(&self) -> Shape {
        Shape::default()
    }

    /// Generates the clients' operations, as a proptest strategy.
    fn op(&self) -> impl Strategy<Value = OpOf<Self>>
    where
        Self: Sized;

    /// Generates the cluster, as a proptest strategy: one configuration per node.
    fn cluster(&self, shape: &Shape) -> impl Strategy<Value = Vec<ConfigOf<Self>>>
    where
        Self: Sized;

    /// Adapts an operation to a cluster. It is called for every generated operation, and again when
    /// the shrinker removes a node or simplifies the operation.
    fn fit(&self, _op: &mut OpOf<Self>, _nodes: &[ConfigOf<Self>]) {}

    /// Returns the nodes to which a client may send its first attempt. The default is all nodes.
    fn entries(&self, nodes: &[ConfigOf<Self>], _client: u16) -> Vec<NodeId> {
        (0..nodes.len() as u16).map(NodeId).collect()
    }

    /// Returns the nodes that may be lost permanently. [`Shape::may_lose`] limits how many are.
    fn losable(&self, nodes: &[ConfigOf<Self>]) -> Vec<NodeId> {
        (0..nodes.len() as u16).map(NodeId).collect()
    }

    /// Removes a node from a cluster, for shrinking. Higher node ids move down by one. Returns
    /// `None` if the rest is not a valid cluster.
    fn without_node(
        &self,
        _nodes: &[ConfigOf<Self>],
        _node: NodeId,
    ) -> Option<Vec<ConfigOf<Self>>> {
        None
    }

    /// Returns a node's name in traces, such as "coordinator" or "p1".
    fn role(&self, _nodes: &[ConfigOf<Self>], node: NodeId) -> String {
        node.to_string()
    }

    /// Formats a node's state as one line, for the HTML page of a failure. The page shows the
    /// node's log even without this method.
    fn shown(&self, _node: &Self::Node) -> Option<String> {
        None
    }

    /// Returns whether the scenario accepts this case. The shrinker skips candidates that are not
    /// accepted, and a saved case that is not accepted fails to load.
    fn valid(&self, _case: &CaseFor<Self>) -> bool {
        true
    }

    /// Returns the scenario's own mutants. One of them runs when a case names it. Generic mutants,
    /// such as a dropped `force`, need no entry here.
    fn mutants(&self) -> &[Planted<OpOf<Self>, ConfigOf<Self>>] {
        &[]
    }

    /// Returns the settings of a scenario in Tribunal's catalog. Other scenarios keep the default.
    fn catalog_entry(&self) -> CatalogEntry<Self::Node> {
        CatalogEntry { round_trips: Some(RoundTrips::install), ..CatalogEntry::new(Node::new) }
    }

    /// Creates a check that runs after every step. Each run gets a new one, so it may keep state.
    /// The first [`Verdict::Violated`] that it returns fails the case.
    #[doc(alias = "safety")]
    fn invariant(&self) -> impl FnMut(&dyn ClusterView<Self::Node>) -> Verdict
    where
        Self: Sized,
    {
        |_: &dyn ClusterView<Self::Node>| Verdict::Holds
    }

    /// Checks, after the run, that the cluster has recovered since the faults ended.
    #[doc(alias = "liveness")]
    fn progress(&self, _run: &Run<Self::Node>) -> Verdict {
        Verdict::Holds
    }

    /// Takes measurements from a run that holds. The search collects them in histograms.
    fn measure(&self, _run: &Run<Self::Node>) -> Vec<Sample> {
        Vec::new()
    }

    /// Returns the work in progress that should end soon, such as transactions in doubt or orphaned
    /// locks. A search polls this every few virtual milliseconds in some runs, and keeps a
    /// histogram of how long each item was pending.
    fn pending(&self, _scene: &dyn ClusterView<Self::Node>) -> Vec<Pending> {
        Vec::new()
    }

    /// Checks, after the run, the clients' history and the final state.
    fn check(&self, run: &Run<Self::Node>) -> Verdict;
}

/// A finished run, as checks see it. It dereferences to the final [`ClusterView`].
pub struct Run<'a, N: Node> {
    /// The case that was run.
    pub case: &'a CaseOf<N>,
    /// The cluster's final state.
    pub scene: &'a dyn ClusterView<N>,
}

impl<'a, N: Node> Deref for Run<'a, N> {
    type Target = dyn ClusterView<N> + 'a;

    fn deref(&self) -> &Self::Target {
        self.scene
    }
}

impl<N: Node> Run<'_, N> {
    /// Returns the history of operations: the clients' calls, and those that nodes invoked
    /// themselves.
    pub fn history(&self) -> &History<N::Op, N::Ret> {
        self.scene.history()
    }

    /// Returns the number of operations, and the number that succeeded.
    pub fn counts(&self) -> (u32, u32) {
        let operations = self.history().operations();
        let ok = operations.iter().filter(|op| matches!(op.outcome, Outcome::Ok(_))).count();
        (operations.len() as u32, ok as u32)
    }

    /// Returns the reasons why operations failed, with their counts. Empty if any operation
    /// succeeded.
    pub fn errors(&self) -> Vec<(String, u32)> {
        let mut errors = BTreeMap::new();
        for event in &self.history().events {
            let why = match &event.what {
                What::Ok(_) => return Vec::new(),
                What::Fail(reason) => reason.to_string(),
                What::Info => "no answer".to_owned(),
                What::Invoke(_) => continue,
            };
            *errors.entry(why).or_default() += 1;
        }
        errors.into_iter().collect()
    }
}
