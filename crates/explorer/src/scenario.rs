//! The scenario: what to try, and what must hold.

use crate::measure::Sample;
use crate::monitor::Pending;
use crate::planted::Planted;
use checkers::Verdict;
use history::{History, Outcome, What};
use node::{Node, NodeId};
use proptest::strategy::Strategy;
use std::collections::BTreeMap;
use std::ops::Deref;
use std::time::Duration;
use world::{CaseOf, FaultKind, Faults, Scene};

/// The operation type of a scenario.
pub type OpOf<S> = <<S as Scenario>::Node as Node>::Op;
/// The configuration type of a scenario.
pub type ConfigOf<S> = <<S as Scenario>::Node as Node>::Config;
/// The case type of a scenario.
pub type CaseFor<S> = CaseOf<<S as Scenario>::Node>;

/// What is expected of a scenario's campaign.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Expected {
    /// A protocol that keeps its promise.
    #[default]
    Holds,
    /// An exhibit: it must be found broken.
    Violated,
}

/// The size of cases, their faults and their deadlines. Set the fields that you need, and add
/// `..Shape::default()`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Shape {
    /// How many nodes, for the scenario's own [`Scenario::cluster`].
    pub nodes: u16,
    /// The maximum number of clients.
    pub clients: u16,
    /// The maximum number of calls; at least 1.
    pub calls: u16,
    /// The maximum number of faults placed at a time or an effect; at least 1. Clock faults, client
    /// faults and nodes lost at heal are not counted.
    pub plan: u16,
    /// The kinds of faults that the protocol must survive.
    pub faults: Faults,
    /// Whether random cases include [`FaultKind::Reboot`]. Other strategies always use it if
    /// `faults` allows it.
    pub reboots: bool,
    /// Links may be streams.
    pub streams: bool,
    /// Links are streams in every case, as TCP has them: messages come in order and once, and a
    /// connection that breaks loses the last of them. The shrinker keeps them so.
    pub ordered: bool,
    /// How many nodes may be lost for good, of those that [`Scenario::losable`] names.
    pub may_lose: u16,
    /// The most that a monotonic clock's rate is off, in parts per million.
    pub rate_ppm: u32,
    /// The longest fault phase.
    pub trouble: Duration,
    /// After heal, what is promised must come true within this time.
    pub deadline: Duration,
    /// How long a client waits for an answer.
    pub give_up: Duration,
    /// Servers deduplicate requests: a Fail is final for every copy.
    pub deduplicated: bool,
    /// The protocol needs a bound on message delays, including syncs and waiting. Only the heap
    /// engine guarantees one, so `explore` refuses the others.
    pub synchronous: bool,
    /// Marks that a campaign of 1,000 cases or more must reach. Otherwise its verdict is unknown.
    pub marks: &'static [&'static str],
    /// The first words of unimportant messages, such as heartbeats. Long stories leave them out
    /// first.
    pub noise: &'static [&'static str],
    /// What the campaign must show.
    pub expected: Expected,
}

impl Default for Shape {
    /// Three nodes, four clients, every kind of fault.
    fn default() -> Self {
        Self {
            nodes: 3,
            clients: 4,
            calls: 20,
            plan: 6,
            faults: Faults::ALL,
            reboots: false,
            streams: true,
            ordered: false,
            may_lose: 0,
            rate_ppm: 50_000,
            trouble: Duration::from_secs(2),
            deadline: Duration::from_secs(20),
            give_up: Duration::from_secs(1),
            deduplicated: false,
            synchronous: false,
            marks: &[],
            noise: &[],
            expected: Expected::Holds,
        }
    }
}

impl Shape {
    /// The kinds of faults that cases have: on a stream nothing comes twice, or out of order.
    pub(crate) fn kinds(&self) -> Faults {
        let never = Faults::of(&[FaultKind::Duplicate, FaultKind::Reorder]);
        if self.ordered { self.faults.without(never) } else { self.faults }
    }
}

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
