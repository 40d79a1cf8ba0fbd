//! Tells client programs what to do and where, in a test that names its `servers`.
//!
//! A call's *role* says whether it changes the system's data or reads it. The program still chooses
//! the key and the value. A case stores the role as the call's operation, and the server as its
//! target, so both shrink and replay like those of a Rust test. A call may also stand for one of
//! the test's `admin` commands, which no client sees.

use super::{Name, ServiceCase};
use crate::kinds::pick;
use crate::test::Test;
use explorer::Data;
use node::{NodeId, Rng, mix};
use std::time::Duration;
use world::Call;

/// The salt that makes this module's random choices independent of other uses of a number.
const KEY: u64 = u64::from_be_bytes(*b"callrole");

/// How long an operator's command may take.
pub const ADMIN_TIMEOUT: Duration = Duration::from_secs(30);
/// One in this many calls of a random case is an `admin` command, if the test has any.
const ADMIN_ONE_IN: u64 = 10;
/// The start of such a call's operation, before the command's name.
const ADMIN_PREFIX: &str = "admin ";

/// What a call does to the system's data.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum CallRole {
    /// It changes the data.
    Update,
    /// It only reads.
    Read,
    /// It runs the `admin` command with this index, which must leave the data as it is.
    Admin(usize),
}

impl CallRole {
    /// The roles that a client's own operations have.
    const OF_CLIENTS: [Self; 2] = [Self::Update, Self::Read];
    /// The mix of roles for transactions. It favors updates, because an updating transaction may
    /// also read, and an anomaly needs several updates.
    pub(crate) const OF_TRANSACTIONS: &[Self] =
        &[Self::Update, Self::Update, Self::Update, Self::Read];

    /// Returns the roles of a test with these `admin` commands.
    pub(crate) fn all(admin: &[String]) -> Vec<Self> {
        Self::OF_CLIENTS.into_iter().chain((0..admin.len()).map(Self::Admin)).collect()
    }

    /// Returns the role's word in the client's plan, or the name of its `admin` command.
    pub fn name(self, admin: &[String]) -> &str {
        match self {
            Self::Update => "update",
            Self::Read => "read",
            Self::Admin(index) => &admin[index],
        }
    }

    /// Returns the operation under which a case stores the role.
    pub(crate) fn text(self, admin: &[String]) -> String {
        match self {
            Self::Admin(index) => format!("{ADMIN_PREFIX}{}", admin[index]),
            _ => self.name(admin).to_owned(),
        }
    }

    /// Returns the role that an operation of a case stands for, if any.
    pub(crate) fn of(op: &Data, admin: &[String]) -> Option<Self> {
        let Data::Text(text) = op else { return None };
        match admin_name(op) {
            Some(name) => admin.iter().position(|known| known == name).map(Self::Admin),
            None => Self::OF_CLIENTS.into_iter().find(|role| role.name(admin) == text),
        }
    }
}

/// Returns the name of the `admin` command that an operation stands for, if any.
pub(crate) fn admin_name(op: &Data) -> Option<&str> {
    let Data::Text(text) = op else { return None };
    text.strip_prefix(ADMIN_PREFIX)
}

/// Describes the `admin` commands that a saved case runs, and that its test no longer has.
pub(crate) fn drift(case: &ServiceCase, test: &Test) -> Vec<String> {
    let names = case.calls.iter().filter_map(|call| admin_name(&call.op));
    let gone = names
        .filter(|name| test.servers().is_some() && test.admin().iter().all(|known| known != name));
    let gone = std::collections::BTreeSet::from_iter(gone);
    gone.into_iter().map(|name| format!("[workload.admin] no longer has {name:?}")).collect()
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
pub(crate) fn assignment(
    id: u32,
    call: Option<&Call<Data>>,
    servers: &[NodeId],
    admin: &[String],
) -> Assignment {
    let rng = &mut Rng::new(mix(KEY, id.into()));
    let drawn = Assignment { role: pick(rng, &CallRole::OF_CLIENTS), server: pick(rng, servers) };

    let Some((call, role)) = call.and_then(|call| Some((call, CallRole::of(&call.op, admin)?)))
    else {
        return drawn;
    };
    // The test may have had other machines when its case was saved.
    let server = if servers.contains(&call.to) { call.to } else { drawn.server };
    Assignment { role, server }
}

/// Gives each call of a random case a role and a server.
pub(super) fn draw(case: &mut ServiceCase, group: &str, test: &Test) {
    let roles =
        if test.has_transactions() { CallRole::OF_TRANSACTIONS } else { &CallRole::OF_CLIENTS };
    let rng = &mut Rng::new(mix(case.seed.0, KEY));
    let servers = members(case.nodes.iter().map(|node| &node.name), group);

    let admin_roles = Vec::from_iter((0..test.admin().len()).map(CallRole::Admin));
    for call in &mut case.calls {
        let is_admin = !test.admin().is_empty() && rng.below(ADMIN_ONE_IN) == 0;
        let role = if is_admin { pick(rng, &admin_roles) } else { pick(rng, roles) };
        call.op = Data::Text(role.text(test.admin()));
        call.to = pick(rng, &servers);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SERVERS: [NodeId; 2] = [NodeId(3), NodeId(4)];

    fn call(op: &str, to: u16) -> Call<Data> {
        Call { id: 7, at: Duration::ZERO, client: 0, to: NodeId(to), op: Data::Text(op.into()) }
    }

    #[test]
    fn a_call_keeps_its_role_and_its_server() {
        let assigned = assignment(7, Some(&call("read", 4)), &SERVERS, &[]);
        assert_eq!(assigned, Assignment { role: CallRole::Read, server: NodeId(4) });
    }

    #[test]
    fn an_admin_command_is_found_by_its_name() {
        let assigned = assignment(
            7,
            Some(&call("admin read", 4)),
            &SERVERS,
            &["defrag".into(), "read".into()],
        );
        assert_eq!(assigned.role, CallRole::Admin(1));
    }

    #[test]
    fn a_call_never_goes_to_another_group() {
        let assigned = assignment(7, Some(&call("update", 0)), &SERVERS, &[]);
        assert!(assigned.role == CallRole::Update && SERVERS.contains(&assigned.server));
    }

    #[test]
    fn calls_without_a_role_get_every_role_on_every_server() {
        let assigned = Vec::from_iter((0..30).map(|id| assignment(id, None, &SERVERS, &[])));
        for role in CallRole::OF_CLIENTS {
            assert!(SERVERS.iter().all(|&server| assigned.contains(&Assignment { role, server })));
        }
    }
}
