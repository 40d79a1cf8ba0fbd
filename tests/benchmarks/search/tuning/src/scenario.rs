//! The configuration, workload and check that all protocols share.

use crate::store::{Op, Registers, Value};
use std::fmt::Debug;
use std::time::Duration;
use tribunal::explorer::AnyScenario;
use tribunal::prelude::*;

/// A node's settings. `B` lists the protocol's planted bugs.
#[derive(Clone, Copy, PartialEq, Debug, Serialize, Deserialize)]
#[serde(crate = "tribunal::serde")]
pub struct Config<B> {
    pub nodes: u16,
    pub bug: Option<B>,
}

impl<B: PartialEq> Config<B> {
    pub fn has(&self, bug: B) -> bool {
        self.bug == Some(bug)
    }

    pub fn majority(&self) -> usize {
        usize::from(self.nodes) / 2 + 1
    }

    pub fn all(&self) -> impl Iterator<Item = NodeId> + use<B> {
        (0..self.nodes).map(NodeId)
    }

    pub fn peers(&self, me: NodeId) -> impl Iterator<Item = NodeId> + use<B> {
        self.all().filter(move |node| *node != me)
    }
}

/// Returns a random duration between `base` and twice `base`.
pub fn jittered<N: Node>(base: Duration, cx: &mut Cx<N>) -> Duration {
    base + base * cx.rng().below(1000) as u32 / 1000
}

/// A replicated key-value store with planted bugs.
pub trait Protocol: Node<Op = Op, Ret = Value, Config = Config<Self::Bug>> {
    type Bug: Copy + Debug + Send + Sync + 'static;

    const NAME: &str;
    const BUGS: &[(&str, Self::Bug)];

    fn shape() -> Shape {
        Shape::default()
    }
}

/// A protocol with at most one of its bugs.
struct Subject<P: Protocol> {
    name: String,
    bug: Option<P::Bug>,
}

/// Returns the scenario of the correct protocol.
pub fn correct<P: Protocol>() -> Box<dyn AnyScenario> {
    Box::new(Subject::<P> { name: P::NAME.into(), bug: None })
}

/// Returns one scenario for each of the protocol's bugs.
pub fn bugs<P: Protocol>() -> impl Iterator<Item = Box<dyn AnyScenario>> {
    P::BUGS.iter().map(|&(name, bug)| -> Box<dyn AnyScenario> {
        Box::new(Subject::<P> { name: format!("{}::{name}", P::NAME), bug: Some(bug) })
    })
}

impl<P: Protocol> Scenario for Subject<P> {
    type Node = P;

    fn name(&self) -> String {
        self.name.clone()
    }

    fn shape(&self) -> Shape {
        let expected = if self.bug.is_some() { Expected::Violated } else { Expected::Holds };
        // There is no progress check, so a run only needs time for its last calls.
        Shape { deadline: Duration::from_secs(2), expected, ..P::shape() }
    }

    fn op(&self) -> impl Strategy<Value = Op> {
        prop_oneof![
            (0..2u8).prop_map(Op::Get),
            (0..2u8, 0..100u16).prop_map(|(key, value)| Op::Put(key, value)),
        ]
    }

    fn cluster(&self, shape: &Shape) -> impl Strategy<Value = Vec<P::Config>> {
        Just(vec![Config { nodes: shape.nodes, bug: self.bug }; shape.nodes.into()])
    }

    fn check(&self, run: &Run<P>) -> Verdict {
        linearizable(&Registers, run.history())
    }
}
