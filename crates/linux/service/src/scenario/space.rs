//! Tells `explorer` which cases a service can have.

use super::{
    Config, Group, Name, Service, ServiceCase, faults, names, role, roles, spared, starts, timing,
};
use crate::sequence;
use explorer::simulator::{
    AnyCase, AnyConfig, AnyOp, CaseSpace, DrawOp, Format, downcast_nodes, erase_nodes, typed,
};
use explorer::subject::SavedCase;
use explorer::{Repro, ReproError, Shape, repro};
use node::NodeId;
use proptest::strategy::{Strategy as _, ValueTree as _};
use proptest::test_runner::{Reason, TestRunner};
use world::{FaultKind, Faults};

/// Reads a saved case of any service, without running its test's body.
pub(crate) fn parse(saved: &SavedCase) -> Result<Repro<ServiceCase>, ReproError> {
    let format = Format::of_service::<Config>();
    repro::parse_as(format, &saved.path, &saved.text)?.map(|case| Ok(typed(&case)))
}

impl CaseSpace for Service {
    fn name(&self) -> String {
        self.name.clone()
    }

    fn shape(&self) -> Shape {
        let test = &self.test;
        Shape {
            nodes: self.groups.iter().map(|group| *group.count.end()).sum(),
            clients: self.workload.clients.max(1),
            calls: self.random_calls(),
            faults: if self.has_only_tester() {
                Faults::NONE
            } else {
                self.faults.without(Faults::SERVICE)
            },
            reboots: self.faults.has(FaultKind::Reboot),
            trouble: test.times.fault_period.unwrap_or(timing::FAULT_PERIOD),
            give_up: test.times.call_timeout.unwrap_or(timing::CALL_TIMEOUT),
            marks: test.rules.marks,
            expected: self.expected,
            ..Shape::default()
        }
    }

    fn op(&self) -> DrawOp<'_> {
        let strategy = (self.workload.ops)().prop_map(AnyOp::new);
        Box::new(move |runner| Ok(Box::new(strategy.new_tree(runner)?)))
    }

    fn cluster(&self, _: &Shape, runner: &mut TestRunner) -> Result<Vec<AnyConfig>, Reason> {
        let counts = Vec::from_iter(self.groups.iter().map(|group| group.count.clone()));
        let mut nodes = Vec::<Config>::new();
        for (group, count) in self.groups.iter().zip(counts.new_tree(runner)?.current()) {
            nodes.extend(vec![Name(group.name.clone()).into(); count.into()]);
        }
        Ok(erase_nodes(nodes))
    }

    fn entries(&self, nodes: &[AnyConfig], _: u16) -> Vec<NodeId> {
        match self.test.servers() {
            Some(group) => roles::members(names(&downcast_nodes(nodes)).iter(), group),
            None => (0..nodes.len() as u16).map(NodeId).collect(),
        }
    }

    fn without_node(&self, nodes: &[AnyConfig], node: NodeId) -> Option<Vec<AnyConfig>> {
        let mut rest = downcast_nodes::<Config>(nodes).into_owned();
        let removed = (node.index() < rest.len()).then(|| rest.remove(node.index()))?;
        let left = rest.iter().filter(|other| other.name == removed.name).count();
        (left >= usize::from(*self.group(&removed.name)?.count.start())).then(|| erase_nodes(rest))
    }

    fn role(&self, nodes: &[AnyConfig], node: NodeId) -> String {
        role(&names(&downcast_nodes(nodes)), node)
    }

    /// Checks that the case fits the test's groups and operations, and that nothing in it has to
    /// happen during a start that it shares.
    fn valid(&self, case: &AnyCase) -> bool {
        let case: &ServiceCase = &typed(case);
        let fits = |group: &Group| {
            let there = case.nodes.iter().filter(|node| node.name.0 == group.name).count();
            group.count.contains(&(there as u16))
        };
        // A client program starts with its first call, so a case without one tests nothing.
        let has_clients = !self.test.has_client_programs() || !case.calls.is_empty();

        self.groups.iter().all(fits)
            && has_clients
            && (starts::of(case).is_none() || !case.faults.iter().any(starts::is_wrong_rate))
            && (starts::of(case).is_none() || !faults::has_early_crash(case))
            && case.nodes.iter().all(|node| self.group(&node.name).is_some())
            && case.calls.iter().all(|call| (self.workload.show)(&call.op).is_ok())
    }

    fn format(&self) -> Format {
        Format::of_service::<Config>()
    }

    fn supports(&self, case: &AnyCase) -> Result<(), String> {
        match &case.mutant {
            Some(world::Mutant::Own(id)) => Err(format!("{} has no mutant {id:?}", self.name)),
            _ => Ok(()),
        }
    }

    /// Requires a call or a script, and faults that their machines allow.
    fn admits(&self, case: &AnyCase) -> bool {
        let nodes = downcast_nodes::<Config>(&case.nodes);
        let is_allowed = |fault: &world::Fault| {
            let allows = |node: NodeId| {
                Some(self.group(&nodes.get(node.index())?.name)?.allows(fault.kind.kind()))
            };
            spared::admits(&fault.kind, allows)
        };
        (!case.calls.is_empty() || self.script_length.is_some())
            && case.faults.iter().all(is_allowed)
    }

    /// A client that is told only how many calls to make can lose only its last one.
    fn can_drop_call(&self, case: &AnyCase, index: usize) -> bool {
        let client = case.calls[index].client;
        !self.has_counted_calls()
            || case.calls[index + 1..].iter().all(|call| call.client != client)
    }

    fn has_sequence(&self) -> bool {
        sequence::is_created_by(&*self.workload.ops)
    }

    fn op_text(&self, op: &AnyOp) -> String {
        (self.workload.show)(op.get()).unwrap_or_default()
    }

    fn script_names(&self) -> &'static [&'static str] {
        if self.script_length.is_some() { self.test.script_names() } else { &[] }
    }
}
