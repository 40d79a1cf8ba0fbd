//! Cases whose operations and configurations have any type.
//!
//! The generator, searches, the shrinker and saved cases work on these, so they are compiled once
//! instead of once per protocol. Runs stay typed, because the engine is a third slower without the
//! types. So a case is downcast just before it runs, by the subject that created it.

use super::value::{self, Lossy};
use node::{Data, mix};
use proptest::strategy::ValueTree;
use proptest::test_runner::{Config, RngAlgorithm, TestRng, TestRunner};
use serde::{Serialize, de::DeserializeOwned};
use std::any::Any;
use std::borrow::Cow;
use std::fmt::{self, Debug};
use std::rc::Rc;
use toml::Value;
use world::{Call, Case};

/// A case of any scenario.
pub type AnyCase = Case<AnyOp, AnyConfig>;

/// An operation of any type.
#[derive(Clone)]
pub struct AnyOp(Rc<dyn DynOp>);

/// The object-safe interface of an operation.
trait DynOp {
    fn any(&self) -> &dyn Any;
    fn equals(&self, other: &dyn Any) -> bool;
    fn debug(&self) -> &dyn Debug;
    fn encode(&self) -> Result<Value, Lossy>;
}

impl<T: Data> DynOp for T {
    fn any(&self) -> &dyn Any {
        self
    }

    fn equals(&self, other: &dyn Any) -> bool {
        other.downcast_ref::<T>() == Some(self)
    }

    fn debug(&self) -> &dyn Debug {
        self
    }

    fn encode(&self) -> Result<Value, Lossy> {
        // Operations of a service test are stored as `Data`, which is already encoded.
        let encoded = self.any().downcast_ref::<value::Data>();
        encoded.map_or_else(|| value::encode(self), |op| Ok(op.value()))
    }
}

impl AnyOp {
    /// Erases the type of an operation.
    pub fn new<Op: Data>(op: Op) -> Self {
        Self(Rc::new(op))
    }

    /// Downcasts the operation.
    pub fn get<Op: Data>(&self) -> &Op {
        self.0.any().downcast_ref().expect("an operation of this scenario")
    }

    /// Converts the operation to a TOML value. Fails unless it would be read back unchanged.
    pub(crate) fn encode(&self) -> Result<Value, Lossy> {
        self.0.encode()
    }

    /// Converts the operation to a TOML value, which lacks any fields that its `Serialize` skips.
    pub(crate) fn to_value(&self) -> Result<Value, String> {
        self.encode().or_else(Lossy::into_partial)
    }
}

impl PartialEq for AnyOp {
    fn eq(&self, other: &Self) -> bool {
        self.0.equals(other.0.any())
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
    all: Rc<dyn DynConfigs>,
    at: usize,
}

/// The object-safe interface of a cluster's configurations.
trait DynConfigs {
    fn any(&self) -> &dyn Any;
    fn equals(&self, at: usize, other: &AnyConfig) -> bool;
    fn debug(&self, at: usize) -> &dyn Debug;
    fn encode(&self, at: usize) -> Result<Value, Lossy>;
    fn is_unit(&self) -> bool;
}

impl<C: Clone + PartialEq + Debug + Serialize + DeserializeOwned + 'static> DynConfigs for Vec<C> {
    fn any(&self) -> &dyn Any {
        self
    }

    fn equals(&self, at: usize, other: &AnyConfig) -> bool {
        value::same(&self[at], other.get::<C>())
    }

    fn debug(&self, at: usize) -> &dyn Debug {
        &self[at]
    }

    fn encode(&self, at: usize) -> Result<Value, Lossy> {
        value::encode(&self[at])
    }

    fn is_unit(&self) -> bool {
        world::case::plain::<C>().is_some()
    }
}

impl AnyConfig {
    fn get<C: 'static>(&self) -> &C {
        &self.cluster::<C>()[self.at]
    }

    fn cluster<C: 'static>(&self) -> &Vec<C> {
        self.all.any().downcast_ref().expect("a configuration of this scenario")
    }

    /// Like [`AnyOp::encode`].
    pub(crate) fn encode(&self) -> Result<Value, Lossy> {
        self.all.encode(self.at)
    }

    /// Like [`AnyOp::to_value`].
    pub(crate) fn to_value(&self) -> Result<Value, String> {
        self.encode().or_else(Lossy::into_partial)
    }

    /// Returns whether the configuration type holds no data, like `()`.
    pub(crate) fn is_unit(&self) -> bool {
        self.all.is_unit()
    }
}

impl PartialEq for AnyConfig {
    fn eq(&self, other: &Self) -> bool {
        self.all.equals(self.at, other)
    }
}

impl Debug for AnyConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.all.debug(self.at).fmt(f)
    }
}

/// Erases the type of a cluster's configurations.
pub fn erase_nodes<C>(nodes: Vec<C>) -> Vec<AnyConfig>
where
    C: Clone + PartialEq + Debug + Serialize + DeserializeOwned + 'static,
{
    let count = nodes.len();
    let all: Rc<dyn DynConfigs> = Rc::new(nodes);
    (0..count).map(|at| AnyConfig { all: Rc::clone(&all), at }).collect()
}

/// Downcasts a cluster's configurations. Borrows the cluster's shared list if `nodes` is exactly
/// that list, and clones the configurations otherwise.
pub fn downcast_nodes<C: Clone + 'static>(nodes: &[AnyConfig]) -> Cow<'_, [C]> {
    let Some(first) = nodes.first() else { return Cow::Owned(Vec::new()) };
    let all = first.cluster::<C>();
    let whole = all.len() == nodes.len()
        && nodes.iter().enumerate().all(|(at, n)| n.at == at && Rc::ptr_eq(&n.all, &first.all));
    match whole {
        true => Cow::Borrowed(all),
        false => nodes.iter().map(|node| node.get::<C>().clone()).collect(),
    }
}

/// Copies a case, replacing its configurations and operations.
pub(crate) fn with_values<Op, C, ToOp, ToC>(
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
        settings: case.settings.clone(),
        nodes,
        calls: case.calls.iter().zip(ops).map(call).collect(),
        faults: case.faults.clone(),
        anchors: case.anchors.clone(),
    }
}

/// Downcasts a case.
pub fn typed<Op: Data, C: Clone + 'static>(case: &AnyCase) -> Case<Op, C> {
    let ops = case.calls.iter().map(|call| call.op.get::<Op>().clone());
    with_values(case, downcast_nodes::<C>(&case.nodes).into_owned(), ops.collect())
}

/// Erases the types of a case.
pub fn erase<Op: Data, C>(case: &Case<Op, C>) -> AnyCase
where
    C: Clone + PartialEq + Debug + Serialize + DeserializeOwned + 'static,
{
    let ops = case.calls.iter().map(|call| AnyOp::new(call.op.clone()));
    with_values(case, erase_nodes(case.nodes.clone()), ops.collect())
}

/// A drawn operation, and the simpler ones that its strategy offers.
pub type OpTree<'a> = Box<dyn ValueTree<Value = AnyOp> + 'a>;

/// Returns a proptest runner that depends only on `seed`.
pub(crate) fn test_runner(seed: u64) -> TestRunner {
    let mut bytes = [0; 32];
    for (i, chunk) in bytes.as_chunks_mut::<8>().0.iter_mut().enumerate() {
        chunk.copy_from_slice(&mix(seed, i as u64).to_le_bytes());
    }
    // Override the fields that proptest would otherwise read from the environment.
    let config = Config { failure_persistence: None, cases: 1, ..Config::with_cases(1) };
    TestRunner::new_with_rng(config, TestRng::from_seed(RngAlgorithm::ChaCha, &bytes))
}
