//! Cluster setup and checks for atomic commitment, built on [`checkers::commit`], which defines the
//! properties AC1 to AC5, and on [`checkers::conservation`].
//!
//! During a run, [`Judge`] reads the logs, the volatile state and the client responses. From them
//! it checks AC1 to AC3, the effects of operations, and the balances. It checks every step, because
//! a later repair could hide a violation.
//!
//! At the end, [`agreed`] checks AC1 on volatile state, and [`settled`] checks AC5. [`verdicts`]
//! compares responses and balances with the logs, and checks AC4 in fault-free cases.

mod judge;
mod verdicts;

pub use judge::Judge;
pub use verdicts::{agreed, settled, verdicts};

use crate::built_in::NO_WALL_CLOCKS;
use explorer::{Pending, Shape};
use node::{Node, NodeId, Observe, RequestId, Rng};
use protocols::commit::{Config, Durable, Key, Op, Ret, Role, TxId, View};
use std::fmt;
use std::time::Duration;
use world::{Case, ClusterView, FaultKind, Faults};

/// A commit protocol, correct or naive.
pub trait Commit:
    Node<Op = Op, Ret = Ret, Config = Config> + Observe<Durable = Durable, View = View>
{
}

impl<N> Commit for N where
    N: Node<Op = Op, Ret = Ret, Config = Config> + Observe<Durable = Durable, View = View>
{
}

/// The faults injected into commit protocols: every kind except permanent failures and wall-clock
/// faults.
pub const FAULTS: Faults = NO_WALL_CLOCKS.without(Faults::of(&[FaultKind::Retire]));

/// Returns the settings of a correct two-phase commit, which exclude permanent node failures.
pub fn shape() -> Shape {
    let marks = &[
        "coordinator restarted with a commit to finish",
        "in-doubt participant inquired",
        "in-doubt participant restarted",
        "participant compacted its log",
        "peer ended a doubt",
        "retry found its operation applied",
    ];
    Shape { faults: FAULTS, marks, ..Shape::default() }
}

/// Draws each timeout independently, since fixed ratios between them can hide bugs.
pub fn timing(rng: &mut Rng) -> Config {
    let mut time = || Duration::from_millis(20 + rng.below(381));
    Config {
        vote_timeout: time(),
        work_timeout: time(),
        inquiry_interval: time(),
        resend_interval: time(),
        ask_peers: rng.below(4) != 0,
        compact_after: [1, 2, 5, 1000][rng.below(4) as usize],
        ..Config::default()
    }
}

/// Builds a cluster: first the coordinators, then the participants. Every participant starts with
/// the given balances.
pub fn cluster(
    coordinators: u16,
    participants: u16,
    balances: &[(Key, i64)],
    timing: &Config,
) -> Vec<Config> {
    let nodes = (coordinators..coordinators + participants).map(NodeId).collect();
    let coordinator = Role::Coordinator { participants: nodes, acceptors: Vec::new() };
    let participant = Role::Participant { balances: balances.to_vec() };
    let roles = std::iter::repeat_n(coordinator, coordinators.into())
        .chain(std::iter::repeat_n(participant, participants.into()));
    roles.map(|role| Config { role, ..timing.clone() }).collect()
}

/// Appends `count` acceptors to a cluster.
pub fn with_acceptors(mut nodes: Vec<Config>, count: u16) -> Vec<Config> {
    let first = nodes.len() as u16;
    let Some(timing) = nodes.first().cloned() else { return nodes };
    for config in &mut nodes {
        if let Role::Coordinator { acceptors, .. } = &mut config.role {
            *acceptors = (first..first + count).map(NodeId).collect();
        }
    }
    let acceptor = Config { role: Role::Acceptor, ..timing };
    nodes.extend(std::iter::repeat_n(acceptor, count.into()));
    nodes
}

/// Returns the in-doubt transactions, reading the log of any node that is down.
pub fn in_doubt<N: Commit>(scene: &dyn ClusterView<N>) -> Vec<Pending> {
    let at = |node| {
        let in_doubt: Vec<TxId> = match scene.state(node) {
            Some(state) => state.view().in_doubt,
            None => {
                N::durable(scene.durable(node)).prepared.iter().map(|record| record.tx).collect()
            }
        };
        in_doubt.into_iter().map(move |tx| Pending::new("in_doubt", (node, tx)))
    };
    scene.ids().flat_map(at).collect()
}

/// Returns the nodes that may fail permanently: all coordinators, all participants, and the first F
/// of the 2F+1 acceptors. Any number of these may fail in the same run.
pub fn losable(nodes: &[Config]) -> Vec<NodeId> {
    let acceptors = Roles::of(nodes).acceptors;
    let kept = acceptors.get(acceptors.len().saturating_sub(1) / 2..).unwrap_or_default();
    (0..nodes.len() as u16).map(NodeId).filter(|node| !kept.contains(node)).collect()
}

/// Returns whether a majority of the acceptors survives. Also true if there are no acceptors.
pub fn has_majority(case: &Case<Op, Config>) -> bool {
    let acceptors = Roles::of(&case.nodes).acceptors;
    let lost = acceptors.iter().filter(|acceptor| case.lost().any(|lost| lost == **acceptor));
    acceptors.is_empty() || lost.count() < acceptors.len().div_ceil(2)
}

/// The commit checker, with nodes identified by index.
type Rules = checkers::commit::Commit<TxId, Call, Part>;

/// A request id, formatted for violation messages.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Call(pub(crate) RequestId);

impl fmt::Debug for Call {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "call {}", self.0.call)
    }
}

/// An account: a participant's index and a key.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Account(u16, Key);

impl fmt::Debug for Account {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} of p{}", self.1, self.0 + 1)
    }
}

/// A node's role and number, formatted only when a violation is reported.
#[derive(Clone, Copy)]
enum Part {
    Coordinator,
    OneOfCoordinators(usize),
    Participant(usize),
    Acceptor(usize),
    None(NodeId),
}

impl fmt::Display for Part {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Coordinator => f.write_str("coordinator"),
            Self::OneOfCoordinators(place) => write!(f, "c{}", place + 1),
            Self::Participant(place) => write!(f, "p{}", place + 1),
            Self::Acceptor(place) => write!(f, "a{}", place + 1),
            Self::None(node) => write!(f, "{node}"),
        }
    }
}

/// The nodes of a cluster, grouped by role.
#[derive(Clone, Debug, Default)]
pub struct Roles {
    pub coordinators: Vec<NodeId>,
    /// The participants, in the order in which operations index them.
    pub participants: Vec<NodeId>,
    /// Empty except in Paxos Commit.
    pub acceptors: Vec<NodeId>,
}

impl Roles {
    /// Groups nodes by their configured roles.
    pub fn of<'a>(nodes: impl IntoIterator<Item = &'a Config>) -> Self {
        let mut cast = Self::default();
        for (id, config) in (0..).map(NodeId).zip(nodes) {
            if let Role::Coordinator { participants, acceptors } = &config.role {
                cast.coordinators.push(id);
                cast.participants.clone_from(participants);
                cast.acceptors.clone_from(acceptors);
            }
        }
        cast
    }

    /// Returns a node's display name.
    pub fn role(&self, node: NodeId) -> String {
        self.part(node).to_string()
    }

    fn part(&self, node: NodeId) -> Part {
        let place = |list: &[NodeId]| list.iter().position(|other| *other == node);
        let of_coordinators = place(&self.coordinators).map(|place| match self.coordinators[..] {
            [_] => Part::Coordinator,
            _ => Part::OneOfCoordinators(place),
        });
        of_coordinators
            .or_else(|| place(&self.participants).map(Part::Participant))
            .or_else(|| place(&self.acceptors).map(Part::Acceptor))
            .unwrap_or(Part::None(node))
    }

    /// Returns the role of each node.
    fn parts(&self, nodes: usize) -> Vec<Part> {
        (0..nodes as u16).map(|node| self.part(NodeId(node))).collect()
    }

    /// Returns every account with its initial balance.
    fn accounts<'a>(
        &self,
        nodes: impl IntoIterator<Item = &'a Config>,
    ) -> impl Iterator<Item = (Account, i64)> {
        let nodes = (0..).map(NodeId).zip(nodes);
        nodes.filter_map(|(node, config)| Some((self.number(node)?, config))).flat_map(
            |(at, config)| {
                match &config.role {
                    Role::Participant { balances } => balances.as_slice(),
                    Role::Coordinator { .. } | Role::Acceptor => &[],
                }
                .iter()
                .map(move |(key, sum)| (Account(at, *key), *sum))
            },
        )
    }

    /// Converts a position in the list of participants, `at`, to that participant's index among all
    /// nodes.
    fn party(&self, at: u16) -> usize {
        self.participants[usize::from(at)].index()
    }

    /// Returns a node's index among the participants.
    fn number(&self, node: NodeId) -> Option<u16> {
        self.participants.iter().position(|other| *other == node).map(|place| place as u16)
    }
}

/// Removes `node`, unless too few nodes would remain. `least` is the minimum number of
/// (coordinators, participants).
pub fn without_node(nodes: &[Config], node: NodeId, least: (usize, usize)) -> Option<Vec<Config>> {
    let cast = Roles::of(nodes);
    let coordinator = cast.coordinators.contains(&node);
    let (coordinators, participants) = (cast.coordinators.len(), cast.participants.len());
    let enough = match coordinator {
        true => coordinators > least.0,
        false if cast.acceptors.contains(&node) => cast.acceptors.len() > 1,
        false => participants > least.1 && cast.participants.contains(&node),
    };
    if !enough {
        return None;
    }
    let moved = |other: NodeId| if other > node { NodeId(other.0 - 1) } else { other };
    let rest = |list: &[NodeId]| -> Vec<NodeId> {
        list.iter().filter(|other| **other != node).map(|other| moved(*other)).collect()
    };
    let (left, agree) = (rest(&cast.participants), rest(&cast.acceptors));
    let mut nodes = nodes.to_vec();
    nodes.remove(node.index());
    for config in &mut nodes {
        if let Role::Coordinator { participants, acceptors } = &mut config.role {
            participants.clone_from(&left);
            acceptors.clone_from(&agree);
        }
    }
    Some(nodes)
}

/// Returns whether each coordinator lists the cluster's actual participants and acceptors, and
/// every call goes to a coordinator and names existing participants.
pub fn is_addressed(case: &Case<Op, Config>) -> bool {
    let cast = Roles::of(&case.nodes);
    let known = (0..).map(NodeId).zip(&case.nodes).all(|(node, config)| match &config.role {
        Role::Coordinator { participants, acceptors } => {
            (participants, acceptors) == (&cast.participants, &cast.acceptors)
                && !participants.contains(&node)
                && !acceptors.contains(&node)
        }
        Role::Participant { .. } => cast.participants.contains(&node),
        Role::Acceptor => cast.acceptors.contains(&node),
    });
    let nodes = cast.coordinators.len() + cast.participants.len() + cast.acceptors.len();
    if !known || nodes != case.nodes.len() {
        return false;
    }
    case.calls.iter().all(|call| {
        let exists = |at| usize::from(at) < cast.participants.len();
        cast.coordinators.contains(&call.to) && call.op.items.iter().all(|item| exists(item.at))
    })
}

/// Implements the methods of `Scenario` that are the same for every commit scenario.
macro_rules! commit_methods {
    () => {
        fn entries(&self, nodes: &[Config], _: u16) -> Vec<NodeId> {
            Roles::of(nodes).coordinators
        }

        fn invariant(&self) -> impl FnMut(&dyn world::ClusterView<Self::Node>) -> Verdict {
            let mut judge = commit::Judge::default();
            move |scene: &dyn world::ClusterView<Self::Node>| judge.step(scene)
        }

        fn pending(&self, scene: &dyn world::ClusterView<Self::Node>) -> Vec<explorer::Pending> {
            commit::in_doubt(scene)
        }
    };
}
pub(crate) use commit_methods;
