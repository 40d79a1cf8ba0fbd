//! Scenarios: what to try with a protocol, and what must hold.

pub use super::shape::{Expected, Shape};

use super::measure::Sample;
use super::monitor::Pending;
use super::planted::Planted;
use checkers::Verdict;
use history::{History, Outcome, What};
use node::{Node, NodeId};
use proptest::strategy::Strategy;
use std::collections::BTreeMap;
use std::ops::Deref;
use world::{CaseOf, Scene};

/// The operation type of a scenario.
pub type OpOf<S> = <<S as Scenario>::Node as Node>::Op;
/// The configuration type of a scenario.
pub type ConfigOf<S> = <<S as Scenario>::Node as Node>::Config;
/// The case type of a scenario.
pub type CaseFor<S> = CaseOf<<S as Scenario>::Node>;

/// What to test and what must hold. Only `Node`, `name`, `op`, `cluster` and `check` are required.
pub trait Scenario: Send + Sync + 'static {
    /// The protocol under test.
    type Node: Node;

    /// The name in commands, files and tables.
    fn name(&self) -> String;

    /// One line for lists.
    fn about(&self) -> String {
        String::new()
    }

    /// Sizes, faults, promises.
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

    /// Makes an operation fit a cluster: called for every generated operation, and again when the
    /// shrinker takes a node away or makes the operation simpler.
    fn fit(&self, _op: &mut OpOf<Self>, _nodes: &[ConfigOf<Self>]) {}

    /// The nodes that this client may ask first.
    fn entries(&self, nodes: &[ConfigOf<Self>], _client: u16) -> Vec<NodeId> {
        (0..nodes.len() as u16).map(NodeId).collect()
    }

    /// The nodes of which [`Shape::may_lose`] may be lost for good.
    fn losable(&self, nodes: &[ConfigOf<Self>]) -> Vec<NodeId> {
        (0..nodes.len() as u16).map(NodeId).collect()
    }

    /// Removes a node, for shrinking; higher node numbers move down. `None` if the rest is not a
    /// valid cluster.
    fn without_node(
        &self,
        _nodes: &[ConfigOf<Self>],
        _node: NodeId,
    ) -> Option<Vec<ConfigOf<Self>>> {
        None
    }

    /// What a node is called in stories: "coordinator", "p1".
    fn role(&self, _nodes: &[ConfigOf<Self>], node: NodeId) -> String {
        node.to_string()
    }

    /// A node's state in one line, for the page of a failure. The page always shows its log.
    fn shown(&self, _node: &Self::Node) -> Option<String> {
        None
    }

    /// Whether the scenario accepts this case. The shrinker asks before every run, and a saved case
    /// that is not valid is refused.
    fn valid(&self, _case: &CaseFor<Self>) -> bool {
        true
    }

    /// Its own planted bugs: each is run when a case names it.
    fn mutants(&self) -> &[Planted<OpOf<Self>, ConfigOf<Self>>] {
        &[]
    }

    /// Creates a check that runs after every step. Each run gets a new one, so it may keep state.
    fn invariant(&self) -> impl FnMut(&dyn Scene<Self::Node>) -> Verdict
    where
        Self: Sized,
    {
        |_: &dyn Scene<Self::Node>| Verdict::Holds
    }

    /// The cluster's state in the abstract, as a number: how many nodes lead, say, and whether a
    /// change is under way. The search keeps cases that reach a new phase, or do something new in
    /// one, and goes on from there. It is asked after every step, so keep it cheap, and to some
    /// dozens of values. It changes no verdict and no random case.
    fn phase(&self, _scene: &dyn Scene<Self::Node>) -> u64 {
        0
    }

    /// Checks, after the run, that the cluster has recovered since the faults ended.
    fn progress(&self, _run: &Run<Self::Node>) -> Verdict {
        Verdict::Holds
    }

    /// Takes measurements from a run that holds. The campaign collects them in histograms.
    fn measure(&self, _run: &Run<Self::Node>) -> Vec<Sample> {
        Vec::new()
    }

    /// What an operator watches, because it should end soon: transactions in doubt, locks whose
    /// owner is gone. Some runs of a campaign are looked at every few milliseconds, and it keeps
    /// histograms of how long each thing was pending.
    fn pending(&self, _scene: &dyn Scene<Self::Node>) -> Vec<Pending> {
        Vec::new()
    }

    /// Checks, after the run, the clients' history and the final state.
    fn check(&self, run: &Run<Self::Node>) -> Verdict;
}

/// A finished run, as checks see it: its case, and the scene as it was left.
pub struct Run<'a, N: Node> {
    /// What was tried.
    pub case: &'a CaseOf<N>,
    /// The cluster's final state.
    pub scene: &'a dyn Scene<N>,
}

impl<'a, N: Node> Deref for Run<'a, N> {
    type Target = dyn Scene<N> + 'a;

    fn deref(&self) -> &Self::Target {
        self.scene
    }
}

impl<N: Node> Run<'_, N> {
    /// What clients and roles saw.
    pub fn history(&self) -> &History<N::Op, N::Ret> {
        self.scene.history()
    }

    /// How many operations there were, and how many of them took effect.
    pub fn counts(&self) -> (u32, u32) {
        let operations = self.history().operations();
        let ok = operations.iter().filter(|o| matches!(o.outcome, Outcome::Ok(_))).count();
        (operations.len() as u32, ok as u32)
    }

    /// Why operations did not take effect, each reason counted; nothing if any of them did.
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
