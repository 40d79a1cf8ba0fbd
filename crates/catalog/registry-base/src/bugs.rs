//! Attaches planted bugs to a scenario. Each patch names its scenario in its header.

use explorer::{Expected, Planted, Scenario};
use mutants::{Bug, Class};
use node::Node;
use scenarios::built_in::BuiltIn;

/// Boxes a scenario, as the ending of its line in the registry says.
macro_rules! finish {
    ($scenario:ident) => {
        explorer::any::boxed($scenario)
    };
    ($scenario:ident, $protocol:ident) => {{
        #[cfg(feature = "copies")]
        let planted = $crate::bugs::with_copies($scenario, &mutants::$protocol::COPIES);
        #[cfg(not(feature = "copies"))]
        let planted = $crate::bugs::with_names($scenario, stringify!($protocol));
        explorer::any::boxed(planted)
    }};
}
pub(crate) use finish;

/// Adds runnable bugs to a scenario. Each one runs a patched copy of the protocol, whose node type
/// is `M`, under the scenario's own checks.
#[cfg(feature = "copies")]
pub(crate) fn with_copies<N, M, S>(
    mut scenario: BuiltIn<N, S>,
    copies: &[(Bug, world::Make<M>)],
) -> BuiltIn<N, S>
where
    N: Node,
    M: Node<Op = N::Op, Config = N::Config>,
    S: Clone,
    BuiltIn<N, S>: Scenario,
    BuiltIn<M, S>: Scenario<Node = M>,
{
    let name = Scenario::name(&scenario);
    for (bug, make) in copies.iter().filter(|(bug, _)| bug.scenario == name) {
        let checks = scenario.with_node(*make);
        scenario.mutants.push(Planted::new(bug.id, bug.about(), expected(bug), checks, *make));
    }
    scenario
}

/// Adds bugs that can be listed but not run.
#[cfg(not(feature = "copies"))]
pub(crate) fn with_names<N: Node, S>(mut scenario: BuiltIn<N, S>, protocol: &str) -> BuiltIn<N, S>
where
    BuiltIn<N, S>: Scenario,
{
    let name = Scenario::name(&scenario);
    for bug in mutants::ALL.iter().filter(|bug| bug.protocol == protocol && bug.scenario == name) {
        scenario.mutants.push(Planted::unbuilt(bug.id, bug.about(), expected(bug)));
    }
    scenario
}

fn expected(bug: &Bug) -> Expected {
    match bug.class {
        Class::Control => Expected::Holds,
        Class::E | Class::M | Class::H | Class::V => Expected::Violated,
    }
}
