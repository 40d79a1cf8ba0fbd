//! The machines of a run, with their groups, their numbers and their names.
//!
//! A *node* is a machine under test, and a *group* is the nodes that share a name. A [`NodeId`]
//! numbers the nodes first, then the clients, and then the test's body. That number is also a
//! machine's *column* in the trace. The kernel has ids of its own.
//!
//! A [solo test](crate::scenario::solo_cases) has no clients. Its body runs on a node: the
//! *tester*.

use super::input::Input;
use super::machine::{Code, Machine};
use super::membership::{Membership, Stage};
use crate::kinds::TESTER;
use crate::scenario::{Group, Name, names, role, roles};
use kernel::control;
use node::NodeId;
use std::net::{Ipv4Addr, SocketAddr};
use std::ops::{Index, IndexMut, Range, RangeInclusive};
use world::Faults;
use world::case::MAX_MACHINES;

/// The port that every node listens on.
const PORT: u16 = 7000;

/// Returns the first address of the machine with this number.
pub(in crate::execution) fn ip(machine: usize) -> Ipv4Addr {
    let [high, low] = (machine as u16).to_be_bytes();
    Ipv4Addr::new(10, 1, high, low)
}

/// The machines of a run. Indexing it with a node gives that node's [`Machine`].
///
/// Each node has one name and one machine, and no node is ever removed. A case lists all its nodes
/// up front, so only the first run adds nodes later. The clients are created once. Group names are
/// unique, and a case's node has no group until the body declares that group.
pub(in crate::execution) struct Topology {
    groups: Vec<Group>,
    /// The name of each node's group.
    names: Vec<Name>,
    machines: Vec<Machine>,
    /// The node that runs on each of the kernel's machines, by that machine's id.
    by_kernel_id: Vec<Option<NodeId>>,
    clients: Vec<kernel::Id>,
    tester: Option<NodeId>,
    /// Whether the body has a column, as it does once it has a script.
    has_script: bool,
    /// The names of the columns after the clients'.
    script_names: &'static [&'static str],
    pub(in crate::execution) membership: Membership,
}

impl Index<NodeId> for Topology {
    type Output = Machine;

    fn index(&self, node: NodeId) -> &Machine {
        &self.machines[node.index()]
    }
}

impl IndexMut<NodeId> for Topology {
    fn index_mut(&mut self, node: NodeId) -> &mut Machine {
        &mut self.machines[node.index()]
    }
}

// Creating machines.
impl Topology {
    /// Creates the nodes and the clients of the case, if there is one.
    pub(super) fn new(input: &Input) -> Self {
        let mut topology = Self {
            groups: Vec::new(),
            names: Vec::new(),
            machines: Vec::new(),
            by_kernel_id: Vec::new(),
            clients: Vec::new(),
            tester: None,
            has_script: false,
            script_names: input.test.script_names(),
            membership: Membership::default(),
        };
        if let Some(case) = input.case() {
            topology.add_nodes(names(&case.nodes), input);
            topology.add_clients(case.clients.count, input);
        }
        topology
    }

    /// Declares a group. The first run also creates as many machines as `count` allows.
    pub(super) fn add_group(&mut self, name: &str, count: RangeInclusive<u16>, input: &Input) {
        debug_assert!(!self.has_group(name), "{name} is declared twice");
        if input.is_first_run() {
            let added = usize::from(*count.end());
            let total = self.names.len() + added;
            assert!(total <= MAX_MACHINES, "{name}: expected at most {MAX_MACHINES} machines");
            self.add_nodes(vec![Name(name.to_owned()); added], input);
        }
        self.groups.push(Group::new(name, count));
    }

    fn add_nodes(&mut self, names: Vec<Name>, input: &Input) {
        // A node's display name depends on the size of its group, so all names come first.
        self.names.extend(names);
        for index in self.machines.len()..self.names.len() {
            let node = NodeId(index as u16);
            let machine = Machine::new(node, &role(&self.names, node), ip(index), input);
            self.by_kernel_id.resize(machine.id.0, None);
            self.by_kernel_id.push(Some(node));
            self.machines.push(machine);
        }
    }

    /// Creates the clients' machines.
    pub(in crate::execution) fn add_clients(&mut self, count: u16, input: &Input) {
        debug_assert!(self.clients.is_empty(), "the clients are created once");
        for client in 0..count {
            let address = ip(self.client(client).index());
            self.clients.push(control::client(address, &format!("client-{client}")));
        }

        // A serial run has only the first client, and a server may store its client's address.
        if input.test.requests().is_some()
            && let [first, others @ ..] = &self.clients[..]
        {
            others.iter().for_each(|other| control::masquerade(*other, *first));
        }
    }

    /// Gives the body a column, for its script.
    pub(in crate::execution) fn add_script(&mut self) {
        self.has_script = true;
    }

    /// Makes a node the tester. In the first run, the body stays on the harness's machine.
    pub(in crate::execution) fn set_tester(&mut self, tester: NodeId, input: &Input) {
        debug_assert!(self.tester.is_none(), "a run has one tester");
        self.tester = Some(tester);

        let machine = &mut self.machines[tester.index()];
        machine.up = true;
        machine.incarnation = 1;
        if input.is_first_run() {
            self.by_kernel_id.swap(machine.id.0, kernel::Id::TEST.0);
            machine.id = kernel::Id::TEST;
            machine.ip = control::ip(kernel::Id::TEST);
        }
    }

    /// Declares the tester's group, on which no faults are allowed, after a first run without
    /// clients.
    ///
    /// # Errors
    /// If one of the test's own nodes has the tester's name, or if they leave no room for it.
    pub(in crate::execution) fn declare_tester(&mut self) -> Result<(), String> {
        if self.tester.is_none() {
            if !self.named(TESTER).is_empty() {
                return Err(format!("a test without clients runs on {TESTER:?}: rename that node"));
            }
            if self.names.len() == MAX_MACHINES {
                return Err(format!(
                    "a test without clients needs one of the {MAX_MACHINES} machines"
                ));
            }
            self.groups.push(Group::new(TESTER, 1..=1));
        }

        for group in self.groups.iter_mut().filter(|group| group.name == TESTER) {
            group.limit(Faults::NONE);
        }
        Ok(())
    }
}

// Numbers and names.
impl Topology {
    pub(in crate::execution) fn node_count(&self) -> usize {
        self.machines.len()
    }

    pub(in crate::execution) fn nodes(&self) -> impl Iterator<Item = NodeId> + use<> {
        (0..self.machines.len() as u16).map(NodeId)
    }

    /// Returns whether a number is a node's, and not a client's or the body's.
    pub(in crate::execution) fn is_node(&self, id: NodeId) -> bool {
        id.index() < self.machines.len()
    }

    /// Returns a machine, if the number is a node's.
    pub(in crate::execution) fn get(&self, id: NodeId) -> Option<&Machine> {
        self.machines.get(id.index())
    }

    /// Iterates over the nodes' machines.
    pub(in crate::execution) fn machines(&self) -> std::slice::Iter<'_, Machine> {
        self.machines.iter()
    }

    pub(in crate::execution) fn machines_mut(&mut self) -> std::slice::IterMut<'_, Machine> {
        self.machines.iter_mut()
    }

    pub(in crate::execution) fn client_count(&self) -> u16 {
        self.clients.len() as u16
    }

    /// Returns the kernel's machine of each client.
    pub(in crate::execution) fn clients(&self) -> &[kernel::Id] {
        &self.clients
    }

    /// Returns the number of a client.
    pub(in crate::execution) fn client(&self, client: u16) -> NodeId {
        NodeId(self.machines.len() as u16 + client)
    }

    /// Returns the numbers of all clients.
    pub(in crate::execution) fn client_range(&self) -> Range<NodeId> {
        self.client(0)..self.body()
    }

    /// Returns the number of the body, which follows the last client's.
    pub(in crate::execution) fn body(&self) -> NodeId {
        self.client(self.client_count())
    }

    pub(in crate::execution) fn tester(&self) -> Option<NodeId> {
        self.tester
    }

    /// Refuses clients or a script in a test that is its own client.
    pub(in crate::execution) fn assert_not_solo(&self) {
        assert!(
            self.tester.is_none(),
            "the test has called `trial.client()`, or its first run has ended without clients, so \
             it can have no `clients` or script"
        );
    }

    /// Returns the kernel's machine on which the body runs.
    pub(in crate::execution) fn body_machine(&self) -> kernel::Id {
        self.tester.map_or(kernel::Id::TEST, |tester| self.kernel_id(tester))
    }

    /// Iterates over the kernel's machines of the nodes, and then those of the clients.
    pub(in crate::execution) fn kernel_ids(&self) -> impl Iterator<Item = kernel::Id> {
        self.machines().map(|machine| machine.id).chain(self.clients.iter().copied())
    }

    /// Returns the kernel's machine of a node, a client or the script.
    pub(in crate::execution) fn kernel_id(&self, id: NodeId) -> kernel::Id {
        match id.index().checked_sub(self.machines.len()) {
            None => self[id].id,
            Some(client) => self.clients.get(client).copied().unwrap_or(kernel::Id::TEST),
        }
    }

    /// Returns the node that runs on a kernel machine, or `None` for a client's or the harness's.
    pub(in crate::execution) fn node_of(&self, machine: kernel::Id) -> Option<NodeId> {
        *self.by_kernel_id.get(machine.0)?
    }

    /// Returns the column of a node, a client or the script. A body without a script has none.
    pub(in crate::execution) fn column(&self, machine: kernel::Id) -> Option<NodeId> {
        self.node_of(machine).or_else(|| match self.clients.iter().position(|id| *id == machine) {
            Some(client) => Some(self.client(client as u16)),
            None => (self.has_script && machine == kernel::Id::TEST).then(|| self.body()),
        })
    }

    /// Returns the address at which a node's server listens.
    pub(in crate::execution) fn address(&self, node: NodeId) -> SocketAddr {
        let ip = self.get(node).map_or(ip(node.index()), |machine| machine.ip);
        SocketAddr::new(ip.into(), PORT)
    }

    /// Returns the display name of a node, a client or the script.
    pub(in crate::execution) fn name(&self, id: NodeId) -> String {
        let Some(client) = id.index().checked_sub(self.machines.len()) else {
            return role(&self.names, id);
        };
        match client.checked_sub(self.clients.len()) {
            None => format!("client {client}"),
            Some(script) => self.script_names.get(script).unwrap_or(&"").to_string(),
        }
    }

    /// Returns the display name of a connection's other end.
    pub(in crate::execution) fn peer_name(&self, peer: kernel::Id) -> String {
        let column = self.column(peer).filter(|_| peer != kernel::Id::TEST);
        column.map_or("the test".to_owned(), |id| self.name(id))
    }
}

// Groups.
impl Topology {
    pub(in crate::execution) fn groups(&self) -> &[Group] {
        &self.groups
    }

    pub(super) fn has_group(&self, name: &str) -> bool {
        self.groups.iter().any(|group| group.name == name)
    }

    pub(in crate::execution) fn group_name(&self, node: NodeId) -> &str {
        &self.names[node.index()].0
    }

    /// Returns a node's group, once the body has declared it.
    pub(in crate::execution) fn group(&self, node: NodeId) -> Option<&Group> {
        self.groups.iter().find(|group| group.name == self.group_name(node))
    }

    /// Changes a node's group, if the body has declared it.
    pub(in crate::execution) fn update_group(
        &mut self,
        node: NodeId,
        change: impl FnOnce(&mut Group),
    ) {
        let name = &self.names[node.index()].0;
        if let Some(group) = self.groups.iter_mut().find(|group| group.name == *name) {
            change(group);
        }
    }

    /// Returns the nodes of the group with this name.
    pub(in crate::execution) fn named(&self, name: &str) -> Vec<NodeId> {
        roles::members(self.names.iter(), name)
    }

    /// Returns the nodes of a node's group, including itself.
    pub(in crate::execution) fn members(&self, node: NodeId) -> Vec<NodeId> {
        self.named(self.group_name(node))
    }

    /// Joins the display names of those members that have not left the cluster.
    pub(in crate::execution) fn current_members(&self, node: NodeId) -> String {
        let mut members = self.members(node);
        members.retain(|member| !self.membership.is_stopped(*member));
        Vec::from_iter(members.into_iter().map(|member| self.name(member))).join(" ")
    }

    /// Returns whether the test declares more than one machine besides the tester.
    pub(in crate::execution) fn has_peers(&self) -> bool {
        let servers = self.groups.iter().filter(|group| group.name != TESTER);
        servers.map(|group| *group.count.end()).sum::<u16>() > 1
    }

    /// Gives a machine a second version. Unless `is_pinned`, each start switches between the two.
    pub(in crate::execution) fn set_upgrade(&mut self, node: NodeId, code: Code, is_pinned: bool) {
        self[node].upgrade = Some(code);
        self[node].is_upgraded = is_pinned.then_some(false);
        self.update_group(node, |group| group.has_upgrade = true);
    }

    /// Returns how many machines a node's group may lose. See `machines::losses`.
    pub(in crate::execution) fn allowance(&self, node: NodeId) -> usize {
        self.group(node).map_or(0, |group| group.may_lose.into())
    }

    /// Returns whether the other machines of a node's group have used up `may_lose`, so that faults
    /// must spare the node's disk.
    pub(in crate::execution) fn is_protected(&self, node: NodeId) -> bool {
        let is_forfeit = |other: &NodeId| {
            let damage = &self[*other].damage;
            let is_replaced = self.membership.stage(*other) > Some(Stage::Due);
            *other != node && (damage.is_lost || damage.is_destroyed || is_replaced)
        };
        let allowance = self.allowance(node);
        allowance > 0 && self.members(node).into_iter().filter(is_forfeit).count() >= allowance
    }

    /// Returns whether a node may stay down if it cannot start.
    pub(in crate::execution) fn may_be_lost(&self, node: NodeId) -> bool {
        self[node].is_damaged() && self.allowance(node) > 0 && !self.is_protected(node)
    }

    /// Returns whether nothing is expected of a node, because it is lost or may have left.
    pub(in crate::execution) fn is_gone(&self, node: NodeId) -> bool {
        self[node].damage.is_lost || self.membership.is_absent(node)
    }
}

// Processes.
impl Topology {
    /// Returns whether a node's program has failed and not recovered, unless the node is lost or
    /// has left.
    pub(in crate::execution) fn keeps_exiting(&self, node: NodeId) -> bool {
        !self.is_gone(node) && self[node].is_failing()
    }

    /// Returns whether any node is an unmodified program.
    pub(in crate::execution) fn runs_programs(&self) -> bool {
        self.machines().any(Machine::runs_program)
    }

    /// Pauses or resumes every machine but the body's.
    pub(in crate::execution) fn pause_others(&self, is_paused: bool) {
        for machine in self.kernel_ids().filter(|machine| *machine != self.body_machine()) {
            control::pause(machine, is_paused);
        }
    }
}
