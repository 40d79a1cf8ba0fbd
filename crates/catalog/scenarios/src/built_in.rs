//! The type of every scenario in the catalog. A correct protocol, its planted bugs and its naive
//! versions differ only in their node type, so they share the same checks.

use explorer::{CatalogEntry, Expected, Focus, Planted, Shape};
use node::{Node, NodeId, Observe};
use std::collections::BTreeMap;
use world::{ClusterView, Faults, Make};

/// Every fault except wall-clock faults, for protocols that never read the wall clock.
pub(crate) const NO_WALL_CLOCKS: Faults = Faults::ALL.without(world::parts::WALL);

/// Returns the usual settings: no wall-clock faults, and at most one permanent failure.
pub(crate) fn usual_shape() -> Shape {
    Shape { faults: NO_WALL_CLOCKS, may_lose: 1, ..Shape::default() }
}

/// A scenario that runs the node type `N`. Each module of this crate defines a setup type `S`,
/// which holds its options, and implements [`explorer::Scenario`] for `BuiltIn<N, S>`.
pub struct BuiltIn<N: Node, S> {
    pub(crate) name: &'static str,
    pub(crate) about: &'static str,
    pub(crate) shape: Shape,
    pub(crate) setup: S,
    pub(crate) make: Make<N>,
    focus: Option<Focus>,
    /// The protocol's planted bugs. The registry fills this in.
    pub mutants: Vec<Planted<N::Op, N::Config>>,
}

impl<N: Node, S: Clone> BuiltIn<N, S> {
    /// Creates the scenario of a correct protocol.
    pub(crate) fn new(name: &'static str, about: &'static str, shape: Shape, setup: S) -> Self {
        let focus = crate::focus::of(name);
        Self { name, about, shape, setup, make: N::new, focus, mutants: Vec::new() }
    }

    /// Creates a scenario that is expected to fail. Its searches need not reach any coverage mark.
    pub(crate) fn naive(name: &'static str, about: &'static str, shape: Shape, setup: S) -> Self {
        Self::new(name, about, Shape { expected: Expected::Violated, marks: &[], ..shape }, setup)
    }

    /// Returns the scenario's entry in the catalog, without a legend.
    pub(crate) fn entry(&self) -> CatalogEntry<N> {
        CatalogEntry {
            focus: self.focus,
            // The decoders are a large part of the release build, and the tests run this check.
            #[cfg(debug_assertions)]
            round_trips: Some(explorer::engines::heap::RoundTrips::install),
            ..CatalogEntry::new(self.make)
        }
    }

    /// Returns the same scenario for another node type, such as a patched copy of `N`.
    pub fn with_node<M: Node>(&self, make: Make<M>) -> BuiltIn<M, S> {
        BuiltIn {
            make,
            ..BuiltIn::new(self.name, self.about, self.shape.clone(), self.setup.clone())
        }
    }

    /// Returns the same scenario with at most this many calls in a case. Unlike
    /// `CaseOptions::max_calls`, this keeps the scheduled cases.
    pub fn with_max_calls(self, calls: u16) -> Self {
        Self { shape: Shape { calls, ..self.shape }, ..self }
    }
}

/// Implements the methods of `Scenario` that are the same for every [`BuiltIn`]. `legend` names a
/// constant of the module `legend`.
macro_rules! common_methods {
    () => {
        common_methods!(entry: |scenario: &Self| scenario.entry());
    };
    (legend: $terms:ident $(, suits_focus: $suits:expr)?) => {
        common_methods!(entry: |scenario: &Self| explorer::CatalogEntry {
            terms: crate::legend::$terms,
            $(suits_focus: $suits,)?
            ..scenario.entry()
        });
    };
    (entry: $entry:expr) => {
        fn name(&self) -> String {
            self.name.to_owned()
        }

        fn about(&self) -> String {
            self.about.to_owned()
        }

        fn shape(&self) -> explorer::Shape {
            self.shape.clone()
        }

        fn catalog_entry(&self) -> explorer::CatalogEntry<Self::Node> {
            let entry = $entry;
            entry(self)
        }

        fn mutants(
            &self,
        ) -> &[explorer::Planted<
            explorer::scenario::OpOf<Self>,
            explorer::scenario::ConfigOf<Self>,
        >] {
            &self.mutants
        }

        fn shown(&self, node: &Self::Node) -> Option<String> {
            Some(format!("{:?}", node.view()))
        }
    };
}
pub(crate) use common_methods;

/// The number of log records already checked, per node.
#[derive(Default)]
pub(crate) struct LogCursor(BTreeMap<NodeId, usize>);

impl LogCursor {
    /// Returns the durable state built from only those records that `node` has logged since the
    /// last call.
    pub(crate) fn news<N: Observe>(
        &mut self,
        scene: &dyn ClusterView<N>,
        node: NodeId,
    ) -> N::Durable {
        let log = scene.durable(node);
        let looked = self.0.insert(node, log.len()).unwrap_or_default();
        N::durable(&log[looked.min(log.len())..])
    }
}
