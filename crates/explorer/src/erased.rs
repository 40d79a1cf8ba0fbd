//! A scenario without its types: all that works on cases (the generator, campaigns, the shrinker,
//! repros, other engines) is written over [`Erased`], and compiled once. Runs stay typed: a case
//! becomes one of its node's types on its way into the world.
//!
//! This is the only place that casts. An [`AnyCase`] belongs to the scenario that made it.

use crate::AnyScenario;
#[cfg(feature = "real")]
use crate::generate::runner;
use crate::judge::{Outcome, Record, Watch, watched};
#[cfg(feature = "real")]
use crate::real::{self, Real, deployment};
use crate::scenario::{CaseFor, ConfigOf, Expected, OpOf, Scenario, Shape};
use crate::value;
use node::{Data, NodeId};
use proptest::strategy::{Strategy as _, ValueTree as _};
use proptest::test_runner::{Reason, TestRunner};
use std::any::Any;
use std::borrow::Cow;
use std::fmt::{self, Debug};
use std::rc::Rc;
#[cfg(feature = "real")]
use std::{io, net::SocketAddr, path::Path};
use toml::Value;
#[cfg(feature = "real")]
use world::Seed;
use world::{Call, Case, CaseOf, Profile};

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
    /// What a campaign with this planted bug of its own must show, if it has that one.
    fn own_mutant(&self, id: &str) -> Option<Expected>;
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
    /// The scenario, as others see it.
    fn named(&self) -> &dyn AnyScenario;
    /// Runs a case with processes and judges it.
    #[cfg(feature = "real")]
    fn run_real(&self, engine: &Real, case: &AnyCase, recording: bool) -> (Outcome, Record);
    /// [`crate::real::deploy`]
    #[cfg(feature = "real")]
    fn deploy(&self, file: &Path, seed: Seed) -> Result<Vec<String>, real::Error>;
    /// [`crate::real::serve()`]
    #[cfg(feature = "real")]
    fn serve(
        &self,
        file: &Path,
        node: NodeId,
        terms: real::Terms<'_>,
        ready: &mut dyn FnMut(SocketAddr, &Path) -> io::Result<()>,
    ) -> Result<(), real::Error>;
    /// [`crate::real::ask()`]
    #[cfg(feature = "real")]
    fn ask(
        &self,
        file: &Path,
        first: Option<NodeId>,
        operation: Value,
    ) -> Result<real::Answered, real::AskError>;
    /// [`crate::real::example`]
    #[cfg(feature = "real")]
    fn example(&self, file: &Path) -> Result<String, real::Error>;
}

impl<S: Scenario> Erased for S {
    fn name(&self) -> String {
        Scenario::name(self)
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

    fn own_mutant(&self, id: &str) -> Option<Expected> {
        self.mutants().iter().find(|planted| planted.id == id).map(|planted| planted.expected)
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

    fn named(&self) -> &dyn AnyScenario {
        self
    }

    #[cfg(feature = "real")]
    fn run_real(&self, engine: &Real, case: &AnyCase, recording: bool) -> (Outcome, Record) {
        engine.run(self, &typed::<S>(case), recording)
    }

    #[cfg(feature = "real")]
    fn deploy(&self, file: &Path, seed: Seed) -> Result<Vec<String>, real::Error> {
        deployment::whole(file)?;
        if !deployment::is_written(file) {
            deployment::invent(self, seed)?.write(file)?;
        }
        let nodes = deployment::of(self, file)?.nodes;
        let roles = (0..nodes.len() as u16).map(|node| Scenario::role(self, &nodes, NodeId(node)));
        Ok(roles.collect())
    }

    #[cfg(feature = "real")]
    fn serve(
        &self,
        file: &Path,
        node: NodeId,
        terms: real::Terms<'_>,
        ready: &mut dyn FnMut(SocketAddr, &Path) -> io::Result<()>,
    ) -> Result<(), real::Error> {
        real::serve::serve::<S::Node>(&deployment::of(self, file)?, node, terms, ready)
    }

    #[cfg(feature = "real")]
    fn ask(
        &self,
        file: &Path,
        first: Option<NodeId>,
        operation: Value,
    ) -> Result<real::Answered, real::AskError> {
        let deployment = deployment::of(self, file)?;
        let op = match value::read::<OpOf<S>>(operation) {
            Ok(op) => op,
            Err(error) => {
                let (reason, example) = (error.message, Erased::example(self, file)?);
                return Err(real::AskError::Operation { reason, example });
            }
        };
        let entry = Scenario::entries(self, &deployment.nodes, 0).first().copied();
        let first = first.or(entry).unwrap_or(NodeId(0));
        let deduplicated = Scenario::shape(self).deduplicated;
        Ok(real::ask::ask::<S::Node>(&deployment, first, &op, deduplicated)?)
    }

    #[cfg(feature = "real")]
    fn example(&self, file: &Path) -> Result<String, real::Error> {
        let nodes = deployment::of(self, file)?.nodes;
        let (mut runner, mut texts) = (runner(0), Vec::new());
        for _ in 0..32 {
            self.simple_ops(&mut runner, 0, &mut |op| {
                let mut op = op.get::<OpOf<S>>().clone();
                Scenario::fit(self, &mut op, &nodes);
                texts.extend(Value::try_from(&op).map(|op| op.to_string()));
            });
        }
        Ok(texts.into_iter().min_by_key(String::len).unwrap_or_default())
    }
}
