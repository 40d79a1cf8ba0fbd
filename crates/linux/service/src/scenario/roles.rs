//! Tells client programs what to do and where, in a test that names its `servers`.
//!
//! A call's *role* says whether it changes the system's data or reads it. The program still chooses
//! the key and the value. A case stores the role as the call's operation, and the server as its
//! target, so both shrink and replay like those of a Rust test.

use super::{Name, ServiceCase};
use explorer::Data;
use node::{NodeId, Rng, mix};
use world::Call;

/// The salt that makes this module's random choices independent of other uses of a number.
const KEY: u64 = u64::from_be_bytes(*b"callrole");

/// What a call does to the system's data.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum CallRole {
    /// It changes the data.
    Update,
    /// It only reads.
    Read,
}

impl CallRole {
    pub(crate) const ALL: [Self; 2] = [Self::Update, Self::Read];

    /// Returns its word in a case and in the plan.
    pub fn name(self) -> &'static str {
        match self {
            Self::Update => "update",
            Self::Read => "read",
        }
    }

    /// Returns the role that an operation of a case stands for, if any.
    pub(crate) fn of(op: &Data) -> Option<Self> {
        let Data::Text(text) = op else { return None };
        Self::ALL.into_iter().find(|role| role.name() == text)
    }
}

/// What a client program is to do for one call.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Assignment {
    /// The kind of its operation.
    pub role: CallRole,
    /// The machine to call.
    pub server: NodeId,
}

/// Returns the machines of a group.
pub(crate) fn members<'a>(names: impl Iterator<Item = &'a Name>, group: &str) -> Vec<NodeId> {
    let nodes = (0..).map(NodeId).zip(names);
    nodes.filter(|(_, name)| name.0 == group).map(|(node, _)| node).collect()
}

/// Returns the assignment of the call with an id. `servers` must not be empty.
///
/// The first run has no calls, and those of the sweep have no role. Their assignments follow from
/// the id alone, so that they are the same in every run.
pub(crate) fn assignment(id: u32, call: Option<&Call<Data>>, servers: &[NodeId]) -> Assignment {
    let rng = &mut Rng::new(mix(KEY, id.into()));
    let drawn = Assignment {
        role: crate::kinds::pick(rng, &CallRole::ALL),
        server: crate::kinds::pick(rng, servers),
    };

    let Some((call, role)) = call.and_then(|call| Some((call, CallRole::of(&call.op)?))) else {
        return drawn;
    };
    // The test may have had other machines when its case was saved.
    let server = if servers.contains(&call.to) { call.to } else { drawn.server };
    Assignment { role, server }
}

/// Gives each call of a random case a role and a server.
pub(super) fn draw(case: &mut ServiceCase, group: &str) {
    let rng = &mut Rng::new(mix(case.seed.0, KEY));
    let servers = members(case.nodes.iter().map(|node| &node.name), group);

    for call in &mut case.calls {
        call.op = Data::Text(crate::kinds::pick(rng, &CallRole::ALL).name().to_owned());
        call.to = crate::kinds::pick(rng, &servers);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    const SERVERS: [NodeId; 2] = [NodeId(3), NodeId(4)];

    fn call(op: &str, to: u16) -> Call<Data> {
        Call { id: 7, at: Duration::ZERO, client: 0, to: NodeId(to), op: Data::Text(op.into()) }
    }

    #[test]
    fn a_call_keeps_its_role_and_its_server() {
        let assigned = assignment(7, Some(&call("read", 4)), &SERVERS);
        assert_eq!(assigned, Assignment { role: CallRole::Read, server: NodeId(4) });
    }

    #[test]
    fn a_call_never_goes_to_another_group() {
        let assigned = assignment(7, Some(&call("update", 0)), &SERVERS);
        assert!(assigned.role == CallRole::Update && SERVERS.contains(&assigned.server));
    }

    #[test]
    fn calls_without_a_role_get_every_role_on_every_server() {
        let assigned = Vec::from_iter((0..30).map(|id| assignment(id, None, &SERVERS)));
        for role in CallRole::ALL {
            assert!(SERVERS.iter().all(|&server| assigned.contains(&Assignment { role, server })));
        }
    }
}
