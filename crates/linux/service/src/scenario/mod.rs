//! Presents a service as a [`Scenario`], so that campaigns, the shrinker and repros work with it.
//!
//! A [`Service`] is what a test's body has declared. `explorer` generates a generic case for it,
//! and the submodules then add what only services have, such as preemptions and faults on
//! connections.

pub(crate) mod anchors;
pub(crate) mod config;
pub(crate) mod event;
pub(crate) mod faults;
mod fit;
pub(crate) mod places;
pub(crate) mod programs;
pub(crate) mod races;
pub(crate) mod roles;
pub mod scenes;
mod shrink;
pub(crate) mod solo_cases;
mod spared;
pub(crate) mod starts;
pub mod sweep;
pub(crate) mod text;
pub(crate) mod timing;
pub(crate) mod tours;
pub(crate) mod variations;
pub(crate) mod vary;

pub use config::{Config, Name};
pub use spared::{SHARED_KINDS, machine_kinds};

use crate::evidence::{Fact, Ledger, Variation};
use crate::kinds::{AIMED_KINDS, NAME_FAULTS};
use crate::options::Options;
use crate::sequence;
use crate::workload::Workload;
use checkers::{Anomaly, Verdict};
use explorer::Data;
use explorer::engine::{Brief, Traced};
use explorer::scenario::{Candidates, Pass};
use explorer::{Expected, Run, Scenario, Shape};
use node::{Cx, Node, NodeId, RequestId};
use proptest::strategy::{Just, Strategy};
use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;
use world::{Case, FaultKind, Faults, Kind, Seed};

/// The default limit on the runs that shrink a failure in a test with programs.
const SHRINK_RUNS: u64 = 150;
/// The scheduler needs this many calls for one round of faults.
const MIN_SCHEDULED_CALLS: u16 = 4;

/// A placeholder [`Node`] that only supplies the type parameters of a service's cases. It never
/// runs.
pub struct Served;

// Users' pages of `Node` and `Scenario` would list these types, which no test needs.
#[doc(hidden)]
impl Node for Served {
    type Config = Config;
    type Op = Data;
    type Ret = Data;
    type Msg = ();
    type Record = ();
    type Timer = ();

    fn new(_: NodeId, _: &Config) -> Self {
        Self
    }
    fn on_start(&mut self, _: &[()], _: &mut Cx<Self>) {}
    fn on_request(&mut self, _: RequestId, _: Data, _: &mut Cx<Self>) {}
    fn on_message(&mut self, _: NodeId, (): (), _: &mut Cx<Self>) {}
    fn on_timer(&mut self, (): (), _: &mut Cx<Self>) {}
}

/// A case of a service.
pub type ServiceCase = Case<Data, Config>;

/// A group of machines that share a name.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Group {
    pub(crate) name: String,
    pub(crate) count: RangeInclusive<u16>,
    /// The only kinds of faults that may hit its machines, if they are limited.
    pub(crate) faults: Option<Faults>,
    /// Whether `io_errors` applies to its machines.
    pub(crate) has_io_errors: bool,
    /// How many of its machines may lose their data, or stay down after damage to their disks.
    pub(crate) may_lose: u16,
    /// Whether the test can make one of its machines leave the others.
    pub(crate) may_leave: bool,
    /// Whether its machines have a second version.
    pub(crate) has_upgrade: bool,
    /// How long a machine takes to become ready for the first time, and how many changes to its
    /// disk it makes meanwhile. `None` if the test does not wait for readiness.
    pub(crate) first_start: Option<(Duration, u32)>,
}

impl Group {
    pub(crate) fn new(name: &str, count: RangeInclusive<u16>) -> Self {
        Self {
            name: name.to_owned(),
            count,
            faults: None,
            has_io_errors: true,
            may_lose: 0,
            may_leave: false,
            has_upgrade: false,
            first_start: None,
        }
    }
}

/// A service, as its test declares it.
pub struct Service {
    pub(crate) name: String,
    pub(crate) options: Options,
    /// When the wall clocks of its new cases start.
    pub(crate) date: u64,
    pub(crate) groups: Vec<Group>,
    pub(crate) varied: Vec<vary::Varied>,
    pub(crate) workload: Workload,
    /// How long the body runs before it starts its clients, without faults.
    pub(crate) setup: Duration,
    /// Whether the test is [its own client](solo_cases).
    pub(crate) is_solo: bool,
    /// When the last scripted call, or a solo test, ends in a run without faults. `None` if the
    /// test is neither scripted nor solo.
    pub(crate) script_length: Option<Duration>,
    /// How long its clients run without faults, if they are programs.
    pub(crate) calm_length: Duration,
    /// How long its machines can idle at an acceptable cost, if its clients are programs.
    pub(crate) idle_limit: Duration,
    /// Whether those programs read their operations from the plan.
    pub(crate) reads_plan: bool,
    /// Whether the system's startup makes a random choice.
    pub(crate) varies_starts: bool,
    /// The kinds of faults to inject.
    pub faults: Faults,
    /// Descriptions of what the faults cannot reach, for the report.
    pub gaps: Vec<String>,
    /// The maximum number of calls in a case.
    pub calls: u16,
    /// The verdict that the campaign should reach.
    pub expected: Expected,
    /// Whether a node is started with `Machine::run`.
    pub runs_programs: bool,
    /// Whether that program is a Rust test, whose first thread only waits for the others.
    pub runs_libtest: bool,
    pub(crate) first_run: FirstRun,
    /// The evidence of the current campaign, which the engine adds to.
    pub(crate) ledger: Arc<Ledger>,
    /// The planned cases that a campaign mixes with its random ones.
    pub sweep: Option<Box<dyn sweep::Sweep>>,
    /// The planned schedules that a test without machines mixes with its random cases.
    pub(crate) plan: Option<races::Plan>,
}

/// The results of the run that precedes all cases. Only it runs the machines' setup commands.
#[derive(Default, serde::Serialize, serde::Deserialize)]
pub(crate) struct FirstRun {
    /// The host paths that the run has read, each with the kind of access. Recorded only by a run
    /// that just prepares disks.
    pub(crate) host_reads: Vec<(std::ffi::OsString, u8)>,
    /// The wall-clock date at which the run had prepared its disks, if it had any steps. Later
    /// runs resume from that date.
    pub(crate) date: Option<u64>,
    pub(crate) failures: Vec<Anomaly>,
    pub(crate) facts: BTreeSet<Fact>,
    pub(crate) marks: Vec<String>,
}

impl Service {
    /// Gives a new case the settings that all cases of the test have.
    fn set_common_settings(&self, case: &mut ServiceCase) {
        case.settings.date = Some(self.date);
        case.settings.name_server =
            self.options.name_server || !self.faults.only(NAME_FAULTS).is_empty();
        case.settings.pins_versions = self.faults.has(FaultKind::Upgrade);
    }

    /// Returns how long the body may run after the faults and the calls have ended.
    fn finish_timeout(&self) -> Duration {
        self.options.finish_timeout.unwrap_or(timing::FINISH_TIMEOUT)
    }

    fn group(&self, Name(name): &Name) -> Option<&Group> {
        self.groups.iter().find(|group| group.name == *name)
    }

    /// Returns whether the test allows a kind of fault on a group's machines.
    fn can_hit(&self, name: &Name, kind: FaultKind) -> bool {
        self.faults.has(kind) && self.group(name).is_some_and(|group| group.allows(kind))
    }
}

#[doc(hidden)]
impl Scenario for Service {
    type Node = Served;

    fn name(&self) -> String {
        self.name.clone()
    }

    fn shape(&self) -> Shape {
        let options = &self.options;
        Shape {
            nodes: self.groups.iter().map(|group| *group.count.end()).sum(),
            clients: self.workload.clients.max(1),
            calls: self.calls,
            faults: if self.has_only_tester() {
                Faults::NONE
            } else {
                self.faults.without(Faults::SERVICE)
            },
            reboots: self.faults.has(FaultKind::Reboot),
            trouble: options.fault_period.unwrap_or(timing::FAULT_PERIOD),
            give_up: options.call_timeout.unwrap_or(timing::CALL_TIMEOUT),
            marks: options.marks,
            expected: self.expected,
            ..Shape::default()
        }
    }

    fn op(&self) -> impl Strategy<Value = Data> {
        (self.workload.ops)()
    }

    fn cluster(&self, _: &Shape) -> impl Strategy<Value = Vec<Config>> {
        let counts: Vec<_> = self.groups.iter().map(|group| group.count.clone()).collect();
        let names: Vec<_> = self.groups.iter().map(|group| group.name.clone()).collect();
        counts.prop_map(move |counts| {
            let each = names.iter().zip(counts);
            each.flat_map(|(name, count)| vec![Name(name.clone()).into(); count.into()]).collect()
        })
    }

    fn entries(&self, nodes: &[Config], _: u16) -> Vec<NodeId> {
        match self.options.servers {
            Some(group) => roles::members(nodes.iter().map(|node| &node.name), group),
            None => (0..nodes.len() as u16).map(NodeId).collect(),
        }
    }

    fn without_node(&self, nodes: &[Config], node: NodeId) -> Option<Vec<Config>> {
        let name = &nodes.get(node.index())?.name;
        let left = nodes.iter().filter(|other| other.name == *name).count() - 1;
        if left < usize::from(*self.group(name)?.count.start()) {
            return None;
        }
        let mut rest = nodes.to_vec();
        rest.remove(node.index());
        Some(rest)
    }

    fn role(&self, nodes: &[Config], node: NodeId) -> String {
        role(&names(nodes), node)
    }

    fn admits(&self, fault: &Kind, nodes: usize, role: &dyn Fn(NodeId) -> String) -> bool {
        let allows = |node: NodeId| {
            let name = (node.index() < nodes).then(|| role(node))?;

            // A machine is named after its group, with or without a number: `db` or `db-2`.
            let group = name.rsplit_once('-').map_or(&*name, |(group, _)| group);
            let group = self.group(&Name(name.clone())).or(self.group(&Name(group.to_owned())));
            Some(group?.allows(fault.kind()))
        };
        spared::admits(fault, allows)
    }

    /// Adapts a generated case to the service. Each step builds on the earlier ones.
    fn vary_case(&self, case: &mut ServiceCase) {
        self.set_common_settings(case);
        case.settings.eager = starts::is_eager(case.seed, self);

        // The kinds of faults decide whether the case can share a start, which affects its times.
        let kinds = faults::choose(case, self);
        spared::retarget(case, self);
        if self.shares_starts() && !kinds.contains(&FaultKind::EarlyCrash) {
            starts::draw(case, self);
        }

        // Settle the times of the calls, and the places of the generic faults.
        if self.options.client_kind.is_program() {
            programs::vary(case, self);
        } else {
            timing::vary(case, self);
            if self.workload.clients == 0
                && let Some(length) = self.script_length
            {
                timing::fit_to_script(case, length);
            }
            places::draw(case, self.runs_programs);
        }

        // I/O errors and service faults count from those calls.
        config::draw_choices(&mut case.nodes, case.seed.0);
        config::draw_disks(case, self);
        faults::draw(case, &kinds, self);

        // These may override the choices above.
        if self.is_solo {
            solo_cases::vary(case, self);
        }
        variations::draw(case, self);
        races::draw(case, self);
        if let Some(sweep) = &self.sweep {
            sweep.adapt(self, case);
        }
        vary::draw(case, self);
    }

    fn planned_seed(&self, index: u64) -> Result<Seed, u64> {
        match (&self.sweep, &self.plan) {
            (Some(sweep), _) => sweep.seed(self, index),
            (_, Some(plan)) => plan.seed(self, index),
            _ => Err(index),
        }
    }

    fn planned_case(&self, seed: Seed) -> Option<ServiceCase> {
        let planned = self.plan.as_ref().and_then(|plan| plan.case(self, seed));
        planned.or_else(|| self.sweep.as_ref()?.case(self, seed))
    }

    fn is_service(&self) -> bool {
        true
    }

    fn unusual_settings(&self, case: &ServiceCase) -> Vec<(String, ServiceCase)> {
        let describe = |(name, value): (&String, &String)| {
            (format!("the setting {name} = {value}"), vary::reset(case, name))
        };
        let without = |variation: Variation| {
            let mut case = case.clone();
            variation.remove(&mut case);
            (variation.name().to_owned(), case)
        };

        let variations = Variation::ALL.into_iter().filter(|variation| variation.is_in(case));
        case.settings.vary.iter().map(describe).chain(variations.map(without)).collect()
    }

    fn favors_scheduler(&self) -> bool {
        self.options.servers.is_some()
    }

    fn has_script(&self) -> bool {
        self.script_length.is_some()
    }

    fn script_names(&self) -> &'static [&'static str] {
        self.options.client_kind.script_names()
    }

    fn has_counted_calls(&self) -> bool {
        self.options.client_kind.is_program() && !self.reads_plan
    }

    /// Returns whether the scheduler can take over a case: the case has enough calls, and a fault
    /// whose time and victim the scheduler can choose.
    fn suits_scheduler(&self, case: &ServiceCase, brief: Brief) -> bool {
        let is_program = self.options.client_kind.is_program();
        let has_aim = !brief.kinds.only(AIMED_KINDS).is_empty()
            || is_program && timing::races_idle_timers(case);
        // Unpaced clients would not wait for the scheduler's calls.
        let is_unpaced = is_program && case.settings.unpaced;

        let aims_own = tours::is_tour(case, &self.options)
            && (brief.kinds.has(FaultKind::BitRot) || case.faults.iter().any(tours::aims));

        brief.calls >= MIN_SCHEDULED_CALLS
            && !is_unpaced
            // The scheduler would replace the hang-ups by its own faults.
            && !Variation::EarlyHangUp.is_in(case)
            && (aims_own || (has_aim && !faults::are_alone(case)))
    }

    fn text_for_engine(&self, case: &ServiceCase) -> Option<String> {
        // The engine of `[requests]` writes variants of a system's case, and compares their texts.
        let is_system = self.options.client_kind.is_system();
        let json = if is_system { None } else { text::to_json(case) };
        json.or_else(|| toml::to_string(case).ok())
    }

    fn has_sequence(&self) -> bool {
        sequence::is_created_by(&*self.workload.ops)
    }

    fn op_text(&self, op: &Data) -> String {
        (self.workload.show)(op).unwrap_or_default()
    }

    fn has_slow_runs(&self) -> bool {
        self.runs_programs
    }

    fn shrink_runs(&self) -> Option<u64> {
        self.options.shrink_runs.or(self.runs_programs.then_some(SHRINK_RUNS))
    }

    fn shrink_pass(&self, pass: Pass, case: ServiceCase, with: Candidates<'_, ServiceCase>) {
        shrink::run(self, pass, case, with);
    }

    fn neighbors(&self, case: &ServiceCase, run: &Traced) -> Vec<(String, ServiceCase)> {
        let mut steps = self.other_steps(case);
        steps.truncate(anchors::MAX_WITHOUT_PREEMPTIONS);
        if !steps.is_empty() {
            return steps;
        }
        anchors::neighbors(case, &anchors::Timeline::new(case, run), self)
    }

    /// Checks that the case fits the test's groups and operations, and that nothing in it has to
    /// happen during a start that it shares.
    fn valid(&self, case: &ServiceCase) -> bool {
        let fits = |group: &Group| {
            let there = case.nodes.iter().filter(|node| node.name.0 == group.name).count();
            group.count.contains(&(there as u16))
        };
        self.groups.iter().all(fits)
            && (!self.options.client_kind.is_program() || !case.calls.is_empty())
            && (starts::of(case).is_none() || !case.faults.iter().any(starts::is_wrong_rate))
            && (starts::of(case).is_none() || !faults::has_early_crash(case))
            && case.nodes.iter().all(|node| self.group(&node.name).is_some())
            && case.calls.iter().all(|call| (self.workload.show)(&call.op).is_ok())
    }

    fn check(&self, _: &Run<Served>) -> Verdict {
        Verdict::Unknown("a service runs only on the service engine".into())
    }
}

/// A scenario that accepts the saved cases of any service, so that a case can be read without
/// running its test's body.
pub(crate) struct AnyService;

impl Scenario for AnyService {
    type Node = Served;

    fn name(&self) -> String {
        crate::kinds::NAME.to_owned()
    }

    fn is_service(&self) -> bool {
        true
    }

    fn op(&self) -> impl Strategy<Value = Data> {
        Just(Data::Bool(false))
    }

    fn cluster(&self, _: &Shape) -> impl Strategy<Value = Vec<Config>> {
        Just(Vec::new())
    }

    fn check(&self, _: &Run<Served>) -> Verdict {
        Verdict::Unknown("a service runs only on the service engine".into())
    }
}

/// Returns the group of each machine.
pub(crate) fn names(nodes: &[Config]) -> Vec<Name> {
    nodes.iter().map(|node| node.name.clone()).collect()
}

/// Returns a node's display name: its group's name, plus a number if the group has several
/// machines.
pub(crate) fn role(nodes: &[Name], node: NodeId) -> String {
    let Some(name) = nodes.get(node.index()) else { return node.to_string() };
    let same = |nodes: &[Name]| nodes.iter().filter(|other| *other == name).count();
    match same(nodes) {
        1 => name.0.clone(),
        _ => format!("{}-{}", name.0, same(&nodes[..=node.index()])),
    }
}
