//! The scenario that all protocols share: the configuration, the workload and the check.

use crate::store::{Op, Specification};
use std::fmt::Debug;
use std::time::Duration;
use tribunal::explorer::AnyScenario;
use tribunal::prelude::*;

/// The settings of a node. All nodes of a cluster have the same ones.
#[derive(Clone, Copy, PartialEq, Debug, Serialize, Deserialize)]
#[serde(crate = "tribunal::serde")]
pub struct Config<Bug> {
    pub nodes: u16,
    pub heartbeat_ms: u64,
    pub bug: Option<Bug>,
}

impl<Bug: PartialEq> Config<Bug> {
    /// Returns whether this bug is planted.
    pub fn has(&self, bug: Bug) -> bool {
        self.bug == Some(bug)
    }

    /// Returns the interval between heartbeats.
    pub fn heartbeat(&self) -> Duration {
        Duration::from_millis(self.heartbeat_ms)
    }

    /// Returns how long a peer may be silent before it is suspected.
    pub fn timeout(&self) -> Duration {
        self.heartbeat() * 3
    }

    /// Returns the timeout plus a random part, so that nodes rarely time out together.
    pub fn jittered_timeout<N: Node>(&self, cx: &mut Cx<N>) -> Duration {
        self.timeout() + Duration::from_millis(cx.rng().below(2 * self.heartbeat_ms))
    }

    /// Returns the size of a majority of the nodes.
    pub fn majority(&self) -> usize {
        usize::from(self.nodes) / 2 + 1
    }

    /// Sends a message to all other nodes.
    #[track_caller]
    pub fn broadcast<N: Node>(&self, msg: N::Msg, cx: &mut Cx<N>) {
        for node in (0..self.nodes).map(NodeId) {
            if node != cx.me() {
                cx.send(node, msg.clone());
            }
        }
    }
}

/// A protocol that replicates the store.
pub trait Protocol: Node<Config = Config<Self::Bug>, Op = Op, Ret = u64> {
    /// The bugs that can be planted in the protocol.
    type Bug: Copy + Debug + Send + Sync + 'static;

    /// The name of the correct scenario.
    const NAME: &str;
    /// Each bug and its name.
    const BUGS: &[(Self::Bug, &str)];

    /// Returns the size and the faults of the protocol's cases.
    fn shape() -> Shape {
        Shape::default()
    }
}

/// The scenario of a protocol with at most one planted bug.
pub struct Subject<P: Protocol> {
    name: String,
    bug: Option<P::Bug>,
}

impl<P: Protocol> Subject<P> {
    /// Returns the scenario without a bug.
    pub fn correct() -> Box<dyn AnyScenario> {
        Box::new(Self { name: P::NAME.into(), bug: None })
    }

    /// Returns a scenario for each bug.
    pub fn bugs() -> impl Iterator<Item = Box<dyn AnyScenario>> {
        P::BUGS.iter().map(|&(bug, name)| -> Box<dyn AnyScenario> {
            Box::new(Self { name: format!("{}::{name}", P::NAME), bug: Some(bug) })
        })
    }
}

impl<P: Protocol> Scenario for Subject<P> {
    type Node = P;

    fn name(&self) -> String {
        self.name.clone()
    }

    fn shape(&self) -> Shape {
        Shape {
            // Idle heartbeats would take most of a longer run, and there is no progress check.
            deadline: Duration::from_millis(1500),
            expected: if self.bug.is_some() { Expected::Violated } else { Expected::Holds },
            ..P::shape()
        }
    }

    fn op(&self) -> impl Strategy<Value = Op> {
        Op::strategy()
    }

    fn cluster(&self, shape: &Shape) -> impl Strategy<Value = Vec<Config<P::Bug>>> {
        let (nodes, bug) = (shape.nodes, self.bug);
        (75..=125u64)
            .prop_map(move |heartbeat_ms| vec![Config { nodes, heartbeat_ms, bug }; nodes.into()])
    }

    fn check(&self, run: &Run<P>) -> Verdict {
        linearizable(&Specification, run.history())
    }
}
