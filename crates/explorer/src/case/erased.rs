//! Type erasure for scenarios and cases.
//!
//! The generator, campaigns, the shrinker and repros are written against [`Erased`], so they are
//! compiled once instead of once per protocol. Runs stay typed, because the engine is a third
//! slower without the types: a case is downcast on its way into the world.
//!
//! This is the only module that downcasts. An [`AnyCase`] belongs to the scenario that created it.
//!
//! With the feature `real`, [`Erased`] names one trait of that higher layer. The public functions
//! of `real` take an erased scenario, so this is their only way back to the node type.

use super::value;
#[cfg(all(feature = "real", unix))]
use crate::real::Deployable;
use crate::run::judge::watched;
use crate::run::outcome::{Outcome, Record};
use crate::run::scenario::{CaseFor, ConfigOf, OpOf, Scenario};
use crate::run::shape::{Expected, Shape};
use crate::run::watch::Watch;
use node::{Data, NodeId, mix};
use proptest::strategy::{Strategy as _, ValueTree as _};
use proptest::test_runner::{Config, Reason, RngAlgorithm, TestRng, TestRunner};
use std::any::Any;
use std::borrow::Cow;
use std::fmt::{self, Debug};
use std::rc::Rc;
use toml::Value;
use world::{Call, Case, CaseOf, Mutant, Profile};

/// A case of any scenario.
pub type AnyCase = Case<AnyOp, AnyConfig>;

/// An operation of any type.
#[derive(Clone)]
pub struct AnyOp(Rc<dyn Plain>);

/// What an operation can do without its type.
trait Plain {
    fn any(&self) -> &dyn Any;
    fn same(&self, other: &dyn Any) -> bool;
    fn debug(&self) -> &dyn Debug;
    fn data(&self) -> Result<Value, toml::ser::Error>;
}

impl<T: Data> Plain for T {
    fn any(&self) -> &dyn Any {
        self
    }

    fn same(&self, other: &dyn Any) -> bool {
        other.downcast_ref::<T>() == Some(self)
    }

    fn debug(&self) -> &dyn Debug {
        self
    }

    fn data(&self) -> Result<Value, toml::ser::Error> {
        Value::try_from(self)
    }
}

impl AnyOp {
    fn new<Op: Data>(op: Op) -> Self {
        Self(Rc::new(op))
    }

    fn get<Op: Data>(&self) -> &Op {
        self.0.any().downcast_ref().expect("an operation of this scenario")
    }

    /// As a file has it.
    pub(crate) fn data(&self) -> Result<Value, toml::ser::Error> {
        self.0.data()
    }
}

impl PartialEq for AnyOp {
    fn eq(&self, other: &Self) -> bool {
        self.0.same(other.0.any())
    }
}

impl Debug for AnyOp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.debug().fmt(f)
    }
}

/// A node's configuration of any type: an index into the cluster's shared list.
#[derive(Clone)]
pub struct AnyConfig {
    all: Rc<dyn Configs>,
    at: usize,
}

/// What a cluster's configurations can do without their type.
trait Configs {
    fn any(&self) -> &dyn Any;
    fn same(&self, at: usize, other: &AnyConfig) -> bool;
    fn debug(&self, at: usize) -> &dyn Debug;
    fn data(&self, at: usize) -> Result<Value, toml::ser::Error>;
    fn is_plain(&self) -> bool;
}

impl<C: Clone + PartialEq + Debug + serde::Serialize + 'static> Configs for Vec<C> {
    fn any(&self) -> &dyn Any {
        self
    }

    fn same(&self, at: usize, other: &AnyConfig) -> bool {
        *other.get::<C>() == self[at]
    }

    fn debug(&self, at: usize) -> &dyn Debug {
        &self[at]
    }

    fn data(&self, at: usize) -> Result<Value, toml::ser::Error> {
        Value::try_from(&self[at])
    }

    fn is_plain(&self) -> bool {
        size_of::<C>() == 0
    }
}

impl AnyConfig {
    fn get<C: 'static>(&self) -> &C {
        &self.cluster::<C>()[self.at]
    }

    fn cluster<C: 'static>(&self) -> &Vec<C> {
        self.all.any().downcast_ref().expect("a configuration of this scenario")
    }

    /// As a file has it.
    pub(crate) fn data(&self) -> Result<Value, toml::ser::Error> {
        self.all.data(self.at)
    }

    /// Whether there is nothing to configure.
    pub(crate) fn is_plain(&self) -> bool {
        self.all.is_plain()
    }
}

impl PartialEq for AnyConfig {
    fn eq(&self, other: &Self) -> bool {
        self.all.same(self.at, other)
    }
}

impl Debug for AnyConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.all.debug(self.at).fmt(f)
    }
}

/// A cluster without its type.
fn erase_nodes<C>(nodes: Vec<C>) -> Vec<AnyConfig>
where
    C: Clone + PartialEq + Debug + serde::Serialize + 'static,
{
    let count = nodes.len();
    let all: Rc<dyn Configs> = Rc::new(nodes);
    (0..count).map(|at| AnyConfig { all: Rc::clone(&all), at }).collect()
}

/// A cluster as what it is: borrowed where nobody has edited it.
fn nodes_of<C: Clone + 'static>(nodes: &[AnyConfig]) -> Cow<'_, [C]> {
    let Some(first) = nodes.first() else { return Cow::Owned(Vec::new()) };
    let all = first.cluster::<C>();
    let whole = all.len() == nodes.len()
        && nodes.iter().enumerate().all(|(at, n)| n.at == at && Rc::ptr_eq(&n.all, &first.all));
    match whole {
        true => Cow::Borrowed(all),
        false => nodes.iter().map(|node| node.get::<C>().clone()).collect(),
    }
}

/// A case with other configurations and operations in the places of its own.
pub(crate) fn with<Op, C, ToOp, ToC>(
    case: &Case<Op, C>,
    nodes: Vec<ToC>,
    ops: Vec<ToOp>,
) -> Case<ToOp, ToC> {
    let call =
        |(c, op): (&Call<Op>, ToOp)| Call { id: c.id, at: c.at, client: c.client, to: c.to, op };
    Case {
        version: case.version,
        scenario: case.scenario.clone(),
        mutant: case.mutant.clone(),
        seed: case.seed,
        heal_at: case.heal_at,
        end_at: case.end_at,
        sync: case.sync,
        clients: case.clients.clone(),
        network: case.network.clone(),
        nodes,
        calls: case.calls.iter().zip(ops).map(call).collect(),
        faults: case.faults.clone(),
    }
}

/// A case as what it is.
pub(crate) fn typed<S: Scenario>(case: &AnyCase) -> CaseFor<S> {
    let ops = case.calls.iter().map(|call| call.op.get::<OpOf<S>>().clone());
    with(case, nodes_of::<ConfigOf<S>>(&case.nodes).into_owned(), ops.collect())
}

/// A case without its types.
pub(crate) fn erase<N: node::Node>(case: &CaseOf<N>) -> AnyCase {
    let ops = case.calls.iter().map(|call| AnyOp::new(call.op.clone()));
    with(case, erase_nodes(case.nodes.clone()), ops.collect())
}

/// Draws values of a strategy.
pub type Draw<'a, T> = Box<dyn Fn(&mut TestRunner) -> Result<T, Reason> + 'a>;

/// A scenario without its types, for code that works on cases. Every [`Scenario`] implements it.
pub trait Erased: Send + Sync {
    /// [`Scenario::name`]
    fn name(&self) -> String;
    /// [`Scenario::about`]
    fn about(&self) -> String;
    /// [`Scenario::shape`]
    fn shape(&self) -> Shape;
    /// [`Scenario::op`]
    fn op(&self) -> Draw<'_, AnyOp>;
    /// An operation of [`Scenario::op`], and then simpler ones, at most so many.
    fn simple_ops(&self, runner: &mut TestRunner, most: usize, tell: &mut dyn FnMut(AnyOp));
    /// [`Scenario::cluster`]
    fn cluster(&self, shape: &Shape, runner: &mut TestRunner) -> Result<Vec<AnyConfig>, Reason>;
    /// [`Scenario::fit`]
    fn fit(&self, op: &mut AnyOp, nodes: &[AnyConfig]);
    /// [`Scenario::entries`]
    fn entries(&self, nodes: &[AnyConfig], client: u16) -> Vec<NodeId>;
    /// [`Scenario::losable`]
    fn losable(&self, nodes: &[AnyConfig]) -> Vec<NodeId>;
    /// [`Scenario::without_node`]
    fn without_node(&self, nodes: &[AnyConfig], node: NodeId) -> Option<Vec<AnyConfig>>;
    /// [`Scenario::role`]
    fn role(&self, nodes: &[AnyConfig], node: NodeId) -> String;
    /// [`Scenario::valid`]
    fn valid(&self, case: &AnyCase) -> bool;
    /// [`Scenario::mutants`]
    fn mutants(&self) -> Vec<AnyPlanted<'_>>;
    /// Runs a case on the heap engine and judges it.
    fn run(&self, case: &AnyCase, watch: Watch<'_>) -> (Outcome, Record);
    /// An operation out of a file.
    ///
    /// # Errors
    /// If it is not an operation of this scenario.
    fn read_op(&self, op: Value) -> Result<AnyOp, value::Error>;
    /// A cluster out of a file.
    ///
    /// # Errors
    /// The index of a configuration that does not fit this scenario, and the reason.
    fn read_nodes(&self, nodes: Vec<Value>) -> Result<Vec<AnyConfig>, (usize, value::Error)>;
    /// A cluster of nodes without configuration. `None` if the nodes need one.
    fn plain_nodes(&self, count: usize) -> Option<Vec<AnyConfig>>;
    /// Returns the scenario's interface for running as real processes.
    #[cfg(all(feature = "real", unix))]
    fn deployable(&self) -> &dyn Deployable;
}

/// A planted bug, without the types of its scenario.
pub struct AnyPlanted<'a> {
    pub(crate) id: &'static str,
    pub(crate) about: &'a str,
    pub(crate) expected: Expected,
    pub(crate) is_built: bool,
}

impl dyn Erased + '_ {
    /// Looks up one of the scenario's own planted bugs.
    pub(crate) fn mutant(&self, id: &str) -> Option<AnyPlanted<'_>> {
        self.mutants().into_iter().find(|planted| planted.id == id)
    }

    /// Returns the verdict that a campaign should reach, with or without a planted bug.
    pub(crate) fn expected(&self, mutant: Option<&Mutant>) -> Expected {
        match mutant {
            None => self.shape().expected,
            Some(Mutant::Own(id)) => self.mutant(id).map_or(Expected::Violated, |m| m.expected),
            Some(Mutant::Generic(_)) => Expected::Violated,
        }
    }

    /// Returns the display name of each node and client in a case.
    pub(crate) fn machine_names(&self, case: &AnyCase) -> Vec<String> {
        let servers = (0..case.nodes.len() as u16).map(|node| self.role(&case.nodes, NodeId(node)));
        servers.chain((0..case.clients.count).map(|client| format!("client {client}"))).collect()
    }
}

/// Returns a proptest runner that depends only on `seed`.
pub(crate) fn test_runner(seed: u64) -> TestRunner {
    let mut bytes = [0; 32];
    for (i, chunk) in bytes.chunks_exact_mut(8).enumerate() {
        chunk.copy_from_slice(&mix(seed, i as u64).to_le_bytes());
    }
    // Every field that the environment could set is set here.
    let config = Config { failure_persistence: None, cases: 1, ..Config::with_cases(1) };
    TestRunner::new_with_rng(config, TestRng::from_seed(RngAlgorithm::ChaCha, &bytes))
}

impl<S: Scenario> Erased for S {
    fn name(&self) -> String {
        Scenario::name(self)
    }

    fn about(&self) -> String {
        Scenario::about(self)
    }

    fn shape(&self) -> Shape {
        Scenario::shape(self)
    }

    fn op(&self) -> Draw<'_, AnyOp> {
        let strategy = Scenario::op(self);
        Box::new(move |runner| Ok(AnyOp::new(strategy.new_tree(runner)?.current())))
    }

    fn simple_ops(&self, runner: &mut TestRunner, most: usize, tell: &mut dyn FnMut(AnyOp)) {
        let Ok(mut tree) = Scenario::op(self).new_tree(runner) else { return };
        tell(AnyOp::new(tree.current()));
        for _ in 0..most {
            if !tree.simplify() {
                return;
            }
            tell(AnyOp::new(tree.current()));
        }
    }

    fn cluster(&self, shape: &Shape, runner: &mut TestRunner) -> Result<Vec<AnyConfig>, Reason> {
        Ok(erase_nodes(Scenario::cluster(self, shape).new_tree(runner)?.current()))
    }

    fn fit(&self, op: &mut AnyOp, nodes: &[AnyConfig]) {
        let mut fitted = op.get::<OpOf<S>>().clone();
        Scenario::fit(self, &mut fitted, &nodes_of(nodes));
        *op = AnyOp::new(fitted);
    }

    fn entries(&self, nodes: &[AnyConfig], client: u16) -> Vec<NodeId> {
        Scenario::entries(self, &nodes_of(nodes), client)
    }

    fn losable(&self, nodes: &[AnyConfig]) -> Vec<NodeId> {
        Scenario::losable(self, &nodes_of(nodes))
    }

    fn without_node(&self, nodes: &[AnyConfig], node: NodeId) -> Option<Vec<AnyConfig>> {
        Scenario::without_node(self, &nodes_of(nodes), node).map(erase_nodes)
    }

    fn role(&self, nodes: &[AnyConfig], node: NodeId) -> String {
        Scenario::role(self, &nodes_of(nodes), node)
    }

    fn valid(&self, case: &AnyCase) -> bool {
        let links = case.network.profile == Profile::Stream || !Scenario::shape(self).ordered;
        links && Scenario::valid(self, &typed::<S>(case))
    }

    fn mutants(&self) -> Vec<AnyPlanted<'_>> {
        let mut mutants = Vec::new();
        for planted in Scenario::mutants(self) {
            let (id, expected, is_built) = (planted.id, planted.expected, planted.is_built());
            mutants.push(AnyPlanted { id, about: &planted.about, expected, is_built });
        }
        mutants
    }

    fn run(&self, case: &AnyCase, watch: Watch<'_>) -> (Outcome, Record) {
        watched(self, &typed::<S>(case), watch)
    }

    fn read_op(&self, op: Value) -> Result<AnyOp, value::Error> {
        value::read::<OpOf<S>>(op).map(AnyOp::new)
    }

    fn read_nodes(&self, nodes: Vec<Value>) -> Result<Vec<AnyConfig>, (usize, value::Error)> {
        let read = |(at, node)| value::read(node).map_err(|error| (at, error));
        let nodes: Result<Vec<ConfigOf<S>>, _> = nodes.into_iter().enumerate().map(read).collect();
        nodes.map(erase_nodes)
    }

    fn plain_nodes(&self, count: usize) -> Option<Vec<AnyConfig>> {
        world::case::plain::<ConfigOf<S>>().map(|plain| erase_nodes(vec![plain; count]))
    }

    #[cfg(all(feature = "real", unix))]
    fn deployable(&self) -> &dyn Deployable {
        self
    }
}
