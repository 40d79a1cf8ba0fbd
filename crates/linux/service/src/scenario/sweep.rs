//! Defines a service's interface to the *sweep*, the systematic search that places one fault or
//! hold at each step of a call.
//!
//! A *step* is a message or a write of a server, and a *hold* delays it while another call runs. An
//! *anchor* ties either to that event instead of a time, so that it survives edits of the code.
//!
//! The crate `system` plans the sweep. This module has the interface through which it does, and the
//! parts from which it builds its cases. Those are ordinary cases with anchors, so they run, shrink
//! and replay without the plan. Only their seeds set them apart.

pub use super::anchors::{Anchor, Effect, Event, Insight, Invocation, LONGEST_WAIT, Transmission};
pub use super::anchors::{SideFile, of as anchors_of, with as with_anchors};
pub use super::faults::OUTLASTING_REPEATS;
pub use super::programs::OPERATION;
pub use super::timing::{lasts as fault_length, setup_time};
pub use crate::evidence::CaseResult;

use super::config::{Config, Name};
use super::timing::{CALL_TIMEOUT, FINISH_TIMEOUT};
use super::{Service, ServiceCase, programs, races, sites, starts};
use crate::evidence::{Fact, Totals};
use crate::test::Test;
use explorer::Data;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;
use world::case::{CASE_VERSION, Clients, Settings};
use world::{Call, FaultKind, Network, Seed};

/// The seed of the plan's first case. The seeds of the others follow it.
const FIRST_SEED: u64 = 0x57e9 << 48;
/// How many seeds are reserved for the plan.
const MAX_CASES: u64 = 1 << 24;

/// A plan of cases, which a search mixes with its random ones.
pub trait Sweep: Send + Sync {
    /// Returns the size of the plan.
    fn size(&self, service: &Service) -> Size;

    /// Returns the requests that the plan leaves out, because their runs without faults did not
    /// pass. The list is empty if no plan has been needed yet.
    fn unswept(&self) -> &[String];

    /// Returns the seed of a search's case, if that case is from the plan.
    ///
    /// # Errors
    /// Otherwise returns the case's index among the random ones.
    fn seed(&self, service: &Service, index: u64) -> Result<Seed, u64>;

    /// Returns the case of a seed, if it is in the plan.
    fn case(&self, service: &Service, seed: Seed) -> Option<ServiceCase>;

    /// Returns the cases with the requests and the fault of a saved one, at each step that the code
    /// has now. An edit may only have moved the bug to another step.
    fn other_steps(&self, service: &Service, saved: &ServiceCase) -> Vec<ServiceCase>;

    /// Returns the number of cases to run if a budget has `seeds`. With 0, the sweep chooses.
    fn search_length(&self, _: &Service, seeds: u64) -> u64 {
        seeds
    }

    /// Extends the plan beyond its first `done` cases, and returns the new number of cases. Returns
    /// `None` if there are no more.
    fn plan_beyond(&self, _: &Service, _done: u64) -> Option<u64> {
        None
    }

    /// Changes a random case to suit the plan.
    fn adapt(&self, _: &Service, _: &mut ServiceCase) {}

    /// Reports on a search, if the usual line about the sweep is not enough.
    fn account(&self, _: &Service, _: &Tallies) -> Option<Account> {
        None
    }
}

/// A sweep's own report on a search.
pub struct Account {
    /// The lines to print.
    pub lines: Vec<explorer::Field>,
    /// The reasons why the search does not hold, even if every case does.
    pub problems: Vec<String>,
    /// The report as JSON.
    pub json: serde_json::Value,
}

/// The counts of a search's cases, by category.
pub struct Tallies {
    /// The total number of cases.
    pub cases: u64,
    /// The number of cases whose step did not occur.
    pub missed: u64,
    by_write: BTreeMap<String, BTreeMap<CaseResult, u64>>,
    by_scene: BTreeMap<String, u64>,
}

impl Tallies {
    pub(crate) fn new(cases: u64, totals: &Totals) -> Self {
        let mut by_write = BTreeMap::<_, BTreeMap<_, _>>::new();
        let mut by_scene = BTreeMap::new();
        for (fact, count) in &totals.facts {
            if let Fact::Sent { write, result } = fact {
                by_write.entry(write.clone()).or_default().insert(*result, count.cases);
            } else if let Fact::Scene(write) = fact {
                by_scene.insert(write.clone(), count.cases);
            }
        }
        Self { cases, missed: totals.cases(&Fact::Swept(false)), by_write, by_scene }
    }

    /// Returns the number of cases in the [scene](super::scenes) of a journey's write.
    pub fn in_scene(&self, write: &str) -> u64 {
        self.by_scene.get(write).copied().unwrap_or(0)
    }

    /// Iterates over the results of the cases that have sent a write, with their numbers.
    pub fn of(&self, write: &str) -> impl Iterator<Item = (CaseResult, u64)> {
        self.by_write.get(write).cloned().into_iter().flatten()
    }
}

/// The size of a sweep.
#[derive(Clone, Copy, Debug)]
pub struct Size {
    /// The number of its cases.
    pub cases: u64,
    /// The length of the shortest search that runs them all.
    pub seeds: u64,
}

/// Returns the seed of the case at this position in the plan.
pub fn seed_at(position: u64) -> Seed {
    Seed(FIRST_SEED + position)
}

/// Returns a seed's position in the plan, unless it is a random seed.
pub fn position(Seed(seed): Seed) -> Option<u64> {
    seed.checked_sub(FIRST_SEED).filter(|position| *position < MAX_CASES)
}

/// Returns whether a case is from the sweep.
pub(crate) fn has(case: &ServiceCase) -> bool {
    position(case.seed).is_some()
}

/// Returns the seed with which a case runs. Every swept case runs with the seed of the runs that
/// it was planned from, because other random numbers could lead to other steps.
pub(crate) fn run_seed(case: &ServiceCase) -> Seed {
    if has(case) {
        return seed_at(0);
    }
    races::run_seed(case.seed).or(sites::run_seed(case.seed)).unwrap_or(case.seed)
}

/// Returns the event at which a swept case has its fault or hold.
pub fn step_of(case: &ServiceCase) -> Option<&Event> {
    anchors_of(case).flat_map(|anchor| &anchor.event).find(|event| event.step.is_some())
}

/// Returns the name of that step.
pub(crate) fn step_name(case: &ServiceCase) -> Option<&str> {
    step_of(case)?.step.as_deref()
}

impl Service {
    /// Returns the test's settings.
    pub fn test(&self) -> &Test {
        &self.test
    }

    /// Returns a live count of the cases that are running again to confirm an outage.
    pub fn reruns(&self) -> Arc<AtomicU64> {
        self.ledger.reruns.clone()
    }

    /// Returns the number of clients.
    pub fn client_count(&self) -> u16 {
        self.workload.clients
    }

    /// Returns how long the clients run without faults.
    pub fn calm_length(&self) -> Duration {
        self.calm_length
    }

    /// Overrides [`Self::calm_length`], for when the first run has done more than a case does.
    pub fn set_calm_length(&mut self, length: Duration) {
        self.calm_length = length;
    }

    /// Returns whether the test allows a kind of fault on a machine.
    pub fn allows_fault(&self, machine: &Config, kind: FaultKind) -> bool {
        self.can_hit(&machine.name, kind)
    }

    /// Returns whether the sweep plans cases for a machine's disk writes.
    pub fn sweeps_disk(&self, machine: &Config) -> bool {
        self.test
            .programs()
            .is_none_or(|programs| !programs.unswept_disks.contains(&machine.name.0))
    }

    /// Returns how long a machine first took to get ready, or zero if the test does not wait.
    pub fn start_time(&self, machine: &Config) -> Duration {
        let first_start = self.group(&machine.name).and_then(|group| group.first_start);
        first_start.map_or(Duration::ZERO, |(time, _changes)| time)
    }

    /// Returns the case without faults to which the sweep adds one. Nothing in it is drawn at
    /// random, so that every shard plans the same steps: latency and syncs take a constant time,
    /// and each group has its full size.
    pub fn calm_case(&self, calls: Vec<Call<Data>>, heal_at: Duration) -> ServiceCase {
        let mut nodes = Vec::new();
        for group in &self.groups {
            let mut machine = Config::from(Name(group.name.clone()));
            machine.choices.disk = self.test.machines.disk;
            nodes.extend(vec![machine; (*group.count.end()).into()]);
        }

        let network = Network::default();
        let mut case = ServiceCase {
            version: CASE_VERSION,
            scenario: self.name.clone(),
            mutant: None,
            seed: seed_at(0),
            heal_at,
            end_at: heal_at + FINISH_TIMEOUT,
            sync: Duration::from_micros(200),
            clients: Clients {
                count: self.client_count(),
                give_up: CALL_TIMEOUT,
                deduplicated: false,
            },
            network: Network { slowest: network.fastest, ..network },
            settings: Settings::default(),
            nodes,
            calls,
            faults: Vec::new(),
            anchors: Vec::new(),
        };

        self.set_common_settings(&mut case);
        programs::set_recovery(&mut case, self);
        case.settings.start = starts::usual(self);
        case
    }

    /// Returns a warning for each request of [`Sweep::unswept`].
    pub(crate) fn sweep_warnings(&self) -> impl Iterator<Item = String> {
        self.sweep.iter().flat_map(|sweep| sweep.unswept()).map(|name| {
            format!(
                "`{name}` was not swept, because a run without faults did not pass: check that \
                 `final` and the assertions hold before any request, and after this one"
            )
        })
    }

    /// Returns the cases of [`Sweep::other_steps`], each after its description.
    pub(super) fn other_steps(&self, saved: &ServiceCase) -> Vec<(String, ServiceCase)> {
        let cases = self.sweep.iter().flat_map(|sweep| sweep.other_steps(self, saved));
        let describe =
            |case| Some((format!("the fault moves to step {}", step_name(&case)?), case));
        cases.filter_map(describe).collect()
    }
}

impl Config {
    /// Preempts the machine's threads at many of their system calls. With `is_slow`, that lasts for
    /// milliseconds, in which another thread can serve a whole request.
    pub fn preempt_often(&mut self, is_slow: bool) {
        self.choices.slow = is_slow;
        self.choices.preempt_one_in = Some(4);
    }

    /// Makes each power loss discard all of the machine's unsynced writes.
    pub fn lose_all_unsynced_writes(&mut self) {
        self.choices.loses_all = true;
    }
}
