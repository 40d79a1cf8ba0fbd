//! A service, as its test declares it, and the cases that it can have.
//!
//! `explorer` draws a generic case for a [`Service`]. The submodules then add what only services
//! have, such as preemptions and faults on connections.

pub(crate) mod anchors;
pub(crate) mod config;
pub(crate) mod event;
pub(crate) mod failover_runs;
pub(crate) mod faults;
mod fit;
pub(crate) mod places;
pub(crate) mod programs;
pub(crate) mod races;
pub(crate) mod roles;
pub mod scenes;
pub(crate) mod shrink;
pub(crate) mod sites;
pub(crate) mod solo_cases;
mod space;
mod spared;
pub(crate) mod starts;
pub mod sweep;
pub(crate) mod timing;
pub(crate) mod variations;
pub(crate) mod vary;

pub use config::{Config, Name};
pub(crate) use space::parse;
pub use spared::{SHARED_KINDS, machine_kinds};

use crate::evidence::{Fact, Ledger, Variation};
use crate::kinds::{AIMED_KINDS, NAME_FAULTS};
use crate::test::Test;
use crate::workload::Workload;
use checkers::Anomaly;
use explorer::simulator::{Brief, RunResult};
use explorer::{Data, Expected};
use node::NodeId;
use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;
use world::{Case, FaultKind, Faults, Seed};

/// The default limit on the runs that shrink a failure in a test with programs.
const SHRINK_RUNS: u64 = 150;
/// The most calls in a random case, unless the test sets `calls`.
const CALLS: u16 = 20;
/// The same for the other cases of in-process nodes. A bug that needs several faults in order also
/// needs calls between them, so twice the calls find more than twice the bugs.
const LONG_CALLS: u16 = 40;
/// The scheduler needs this many calls for one round of faults.
const MIN_SCHEDULED_CALLS: u16 = 4;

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
    pub(crate) test: Arc<Test>,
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
    /// The maximum number of calls in a case, if the test sets one.
    pub calls: Option<u16>,
    /// The verdict that the search should reach.
    pub expected: Expected,
    /// Whether a node is started with `Machine::run`.
    pub runs_programs: bool,
    /// Whether that program is a Rust test, whose first thread only waits for the others.
    pub runs_libtest: bool,
    pub(crate) first_run: FirstRun,
    /// The evidence of the current search, which the engine adds to.
    pub(crate) ledger: Arc<Ledger>,
    /// The planned cases that a search mixes with its random ones.
    pub sweep: Option<Box<dyn sweep::Sweep>>,
    /// The planned schedules that a test without machines mixes with its random cases.
    pub(crate) plan: Option<races::Plan>,
    /// The planned faults that a Rust test with clients mixes with its random cases.
    pub(crate) sites: Option<sites::SiteSweep>,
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
            self.test.machines.name_server || !self.faults.only(NAME_FAULTS).is_empty();
        case.settings.pins_versions = self.faults.has(FaultKind::Upgrade);
    }

    /// Returns how long the body may run after the faults and the calls have ended.
    fn finish_timeout(&self) -> Duration {
        self.test.times.finish_timeout.unwrap_or(timing::FINISH_TIMEOUT)
    }

    /// Returns the maximum number of calls in a random case.
    fn random_calls(&self) -> u16 {
        self.calls.unwrap_or(CALLS)
    }

    /// Returns the maximum number of calls in any case. A program's calls cost too much for more.
    pub(crate) fn most_calls(&self) -> u16 {
        self.calls.unwrap_or(if self.runs_programs { CALLS } else { LONG_CALLS })
    }

    /// Returns whether most cases should be scheduled. The bugs of replicas need several faults in
    /// order, which a random case seldom has.
    pub(crate) fn favors_scheduler(&self) -> bool {
        self.test.servers().is_some() || self.can_take_out_replicas()
    }

    /// Returns whether some in-process nodes are replicas, and allow one of the scheduler's faults.
    fn can_take_out_replicas(&self) -> bool {
        let allows_outage =
            |group: &Group| !self.faults_on(&group.name).only(AIMED_KINDS).is_empty();
        let mut replicated = self.groups.iter().filter(|group| *group.count.end() > 1);
        !self.runs_programs && replicated.any(allows_outage)
    }

    /// Returns whether a new case must get nothing that would keep the scheduler from taking it.
    fn reserves_for_scheduler(&self, case: &ServiceCase) -> bool {
        explorer::is_scheduled(case.seed) && self.can_take_out_replicas()
    }

    fn group(&self, Name(name): &Name) -> Option<&Group> {
        self.groups.iter().find(|group| group.name == *name)
    }

    /// Returns whether the test allows a kind of fault on a group's machines.
    fn can_hit(&self, name: &Name, kind: FaultKind) -> bool {
        self.faults.has(kind) && self.group(name).is_some_and(|group| group.allows(kind))
    }

    /// Adapts a generated case to the service. Each step builds on the earlier ones.
    pub(crate) fn vary(&self, case: &mut ServiceCase) {
        self.set_common_settings(case);
        case.settings.eager = starts::is_eager(case.seed, self);

        // The kinds of faults decide whether the case can share a start, which affects its times.
        let kinds = faults::choose(case, self);
        spared::retarget(case, self);
        if self.shares_starts() && !kinds.contains(&FaultKind::EarlyCrash) {
            starts::draw(case, self);
        }

        // Settle the times of the calls, and the places of the generic faults.
        if self.test.has_client_programs() {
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

    /// Returns the seed of the planned case at this index of a campaign, or else its index among
    /// the random ones.
    pub(crate) fn planned_seed(&self, campaign: u64, index: u64) -> Result<Seed, u64> {
        match (&self.sweep, &self.plan) {
            (Some(sweep), _) => sweep.seed(self, index),
            (_, Some(plan)) => plan.seed(self, index),
            _ => self.site_seed(campaign, index),
        }
    }

    /// Returns the case of a planned seed.
    pub(crate) fn planned_case(&self, seed: Seed) -> Option<ServiceCase> {
        match (&self.sweep, &self.plan) {
            (Some(sweep), _) => sweep.case(self, seed),
            (_, Some(plan)) => plan.case(self, seed),
            _ => self.site_case(seed),
        }
    }

    /// Returns each setting that differs from its default, with the case in which it is reset.
    pub(crate) fn unusual_settings(&self, case: &ServiceCase) -> Vec<(String, ServiceCase)> {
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

    /// Returns whether each client is told only how many calls to make, and chooses the operations
    /// itself. Removing any of a client's calls then removes its last operation.
    pub(crate) fn has_counted_calls(&self) -> bool {
        self.test.has_client_programs() && !self.reads_plan
    }

    /// Returns whether the scheduler can take over a case: the case has enough calls, and a fault
    /// whose time and victim the scheduler can choose.
    pub(crate) fn suits_scheduler(&self, case: &ServiceCase, brief: Brief) -> bool {
        let is_program = self.test.has_client_programs();
        let has_aim = !brief.kinds.only(AIMED_KINDS).is_empty()
            || is_program && timing::races_idle_timers(case)
            || timing::has_quiet_gaps(case, &self.test);
        // Unpaced clients would not wait for the scheduler's calls.
        let is_unpaced = is_program && case.settings.unpaced;

        let aims_own = failover_runs::is_failover_run(case, &self.test)
            && (brief.kinds.has(FaultKind::BitRot) || case.faults.iter().any(failover_runs::aims));

        brief.calls >= MIN_SCHEDULED_CALLS
            && !is_unpaced
            // The scheduler would replace the hang-ups by its own faults.
            && !Variation::EarlyHangUp.is_in(case)
            // It would also spread out the calls that a busy node needs to get together.
            && (!Variation::BusyNode.is_in(case) || self.reserves_for_scheduler(case))
            && (aims_own || (has_aim && !faults::are_alone(case)))
    }

    /// Returns the most runs with which a search's failure is shrunk, if they are limited.
    pub(crate) fn shrink_runs(&self) -> Option<u64> {
        self.test.rules.shrink_runs.or(self.runs_programs.then_some(SHRINK_RUNS))
    }

    /// Returns variants of a saved case that may still reach its bug, although its `run` passes.
    pub(crate) fn neighbors(
        &self,
        case: &ServiceCase,
        run: &RunResult,
    ) -> Vec<(String, ServiceCase)> {
        let mut steps = self.other_steps(case);
        steps.truncate(anchors::MAX_WITHOUT_PREEMPTIONS);
        if !steps.is_empty() {
            return steps;
        }
        anchors::neighbors(case, &anchors::Timeline::new(case, run), self)
    }
}

/// Returns the group of each machine.
pub fn names(nodes: &[Config]) -> Vec<Name> {
    nodes.iter().map(|node| node.name.clone()).collect()
}

/// Returns a node's display name: its group's name, plus a number if the group has several
/// machines.
pub fn role(nodes: &[Name], node: NodeId) -> String {
    let Some(name) = nodes.get(node.index()) else { return node.to_string() };
    let same = |nodes: &[Name]| nodes.iter().filter(|other| *other == name).count();
    match same(nodes) {
        1 => name.0.clone(),
        _ => format!("{}-{}", name.0, same(&nodes[..=node.index()])),
    }
}
