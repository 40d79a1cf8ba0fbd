//! A scenario's name, shape and planted bugs. Its checks are shared by the correct protocol, its
//! mutants and the article's version.

use explorer::{Expected, Planted, Shape};
use node::{Map, Node, NodeId, Observe};
use world::{FaultKind, Faults, Scene};

/// Every fault but those of wall clocks: nobody reads one.
pub(crate) const NO_WALL_CLOCKS: Faults = Faults::ALL.without(Faults::of(&[
    FaultKind::WallOffset,
    FaultKind::WallDrift,
    FaultKind::WallJump,
]));

/// A protocol on trial: what it is called, under which shape, and with which planted bugs.
pub struct Trial<N: Node> {
    /// The name in commands, files and tables.
    pub name: &'static str,
    /// One line for lists.
    pub about: &'static str,
    /// Sizes, faults, promises.
    pub shape: Shape,
    /// Planted bugs of the protocol, none unless somebody plants them.
    pub mutants: Vec<Planted<N::Op, N::Config>>,
}

impl<N: Node> Trial<N> {
    /// One that keeps its promise, unless the shape says otherwise.
    pub(crate) fn new(name: &'static str, about: &'static str, shape: Shape) -> Self {
        Self { name, about, shape, mutants: Vec::new() }
    }

    /// One that is here to be found broken, and reaches what it may.
    pub(crate) fn exhibit(name: &'static str, about: &'static str, shape: Shape) -> Self {
        Self::new(name, about, Shape { expected: Expected::Violated, marks: &[], ..shape })
    }
}

/// What a scenario says of itself stands in its trial.
macro_rules! told_by_trial {
    () => {
        fn name(&self) -> String {
            self.trial.name.to_owned()
        }

        fn about(&self) -> String {
            self.trial.about.to_owned()
        }

        fn shape(&self) -> explorer::Shape {
            self.trial.shape.clone()
        }

        fn mutants(
            &self,
        ) -> &[explorer::Planted<
            explorer::scenario::OpOf<Self>,
            explorer::scenario::ConfigOf<Self>,
        >] {
            &self.trial.mutants
        }
    };
}
pub(crate) use told_by_trial;

/// How much of each node's log a judge has looked at.
#[derive(Default)]
pub(crate) struct Looked(Map<NodeId, usize>);

impl Looked {
    /// What a node has on record that it had not the last time.
    pub(crate) fn news<N: Observe>(&mut self, scene: &dyn Scene<N>, node: NodeId) -> N::Durable {
        let log = scene.durable(node);
        let looked = self.0.insert(node, log.len()).unwrap_or_default();
        N::durable(&log[looked.min(log.len())..])
    }
}
