//! Tests that a sweep tries cases with fewer deviations (injected faults) first, and reports only
//! the coverage that it reached.

use checkers::Verdict;
use explorer::simulator::Protocol;
use explorer::{
    AnyScenario as _, Budget, Progress, Report, Run, Scenario, Shape, Shard, Strategy as Search,
    Swept, explore_shard, merge,
};
use node::{Cx, Node, NodeId, RequestId, Step};
use proptest::prelude::{Just, Strategy};
use std::num::NonZero;
use std::time::Duration;
use world::{FaultKind, Faults};

/// A node that logs the start and end of a job, and reruns an unfinished job after a restart.
struct Job;

const BEGUN: bool = true;

impl Node for Job {
    type Config = ();
    type Op = u8;
    type Ret = ();
    type Msg = ();
    type Record = bool;
    type Timer = ();

    fn new(_: NodeId, (): &()) -> Self {
        Self
    }

    fn on_start(&mut self, log: &[bool], cx: &mut Cx<Self>) {
        if log.last() == Some(&BEGUN) {
            cx.force(BEGUN);
            cx.force(!BEGUN);
        }
    }

    fn on_request(&mut self, request: RequestId, _: u8, cx: &mut Cx<Self>) {
        cx.force(BEGUN);
        cx.force(!BEGUN);
        cx.reply(request, ());
    }

    fn on_message(&mut self, _: NodeId, (): (), _: &mut Cx<Self>) {}

    fn on_timer(&mut self, (): (), _: &mut Cx<Self>) {}
}

/// A scenario that fails if a job is interrupted this many times.
struct Interrupted(usize);

impl Scenario for Interrupted {
    type Node = Job;

    fn name(&self) -> String {
        "job".into()
    }

    fn shape(&self) -> Shape {
        Shape {
            calls: 1,
            faults: Faults::of(&[FaultKind::Crash, FaultKind::Loss]),
            ..Shape::default()
        }
    }

    fn op(&self) -> impl Strategy<Value = u8> {
        Just(0)
    }

    fn cluster(&self, _: &Shape) -> impl Strategy<Value = Vec<()>> {
        Just(vec![()])
    }

    fn check(&self, run: &Run<'_, Job>) -> Verdict {
        match run.durable(NodeId(0)).starts_with(&vec![BEGUN; self.0 + 1]) {
            true => Verdict::violated("job", "begun again", "too often"),
            false => Verdict::Holds,
        }
    }
}

/// A node that sends three numbered updates, far apart in time, when it gets a request. The node
/// that receives them logs them without checking their order.
struct Updates;

impl Node for Updates {
    type Config = ();
    type Op = u8;
    type Ret = ();
    type Msg = u8;
    type Record = u8;
    type Timer = u8;

    fn new(_: NodeId, (): &()) -> Self {
        Self
    }

    fn on_start(&mut self, _: &[u8], _: &mut Cx<Self>) {}

    fn on_request(&mut self, request: RequestId, _: u8, cx: &mut Cx<Self>) {
        (1..=3).for_each(|nth| cx.set_timer(Duration::from_millis(100) * nth.into(), nth));
        cx.reply(request, ());
    }

    fn on_message(&mut self, _: NodeId, nth: u8, cx: &mut Cx<Self>) {
        cx.force(nth);
    }

    fn on_timer(&mut self, nth: u8, cx: &mut Cx<Self>) {
        cx.send(NodeId(1), nth);
    }
}

/// A scenario that allows the fault kinds in the first field, and fails if the updates arrive in
/// the order given by the second.
struct Arrival(&'static [FaultKind], &'static [u8]);

impl Scenario for Arrival {
    type Node = Updates;

    fn name(&self) -> String {
        "updates".into()
    }

    fn shape(&self) -> Shape {
        Shape { calls: 1, faults: Faults::of(self.0), ..Shape::default() }
    }

    fn op(&self) -> impl Strategy<Value = u8> {
        Just(0)
    }

    fn cluster(&self, _: &Shape) -> impl Strategy<Value = Vec<()>> {
        Just(vec![(); 2])
    }

    fn entries(&self, _: &[()], _: u16) -> Vec<NodeId> {
        vec![NodeId(0)]
    }

    fn check(&self, run: &Run<'_, Updates>) -> Verdict {
        match run.durable(NodeId(1)) == self.1 {
            true => Verdict::violated("updates", "out of order", "the planted order"),
            false => Verdict::Holds,
        }
    }
}

/// A node with a bug that a single fault shows, at one particular place. It logs 2 if it has done
/// all that it has reported.
struct Fragile {
    bug: Bug,
    has_update: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, serde::Serialize, serde::Deserialize)]
enum Bug {
    /// Reports success with `complete` between two writes.
    EarlyComplete,
    /// Keeps an update in memory until a second message arrives, which then finds it gone.
    SilentUpdate,
    /// Writes two records that only work together, and syncs neither.
    UnsyncedPair,
}

impl Node for Fragile {
    type Config = Bug;
    type Op = u8;
    type Ret = ();
    type Msg = bool;
    type Record = u8;
    type Timer = ();

    fn new(_: NodeId, bug: &Bug) -> Self {
        Self { bug: *bug, has_update: false }
    }

    fn on_start(&mut self, _: &[u8], _: &mut Cx<Self>) {}

    fn on_request(&mut self, request: RequestId, op: u8, cx: &mut Cx<Self>) {
        match self.bug {
            Bug::EarlyComplete => {
                let step = cx.invoke(op);
                cx.force(1);
                cx.complete(step, Step::Ok(()));
                cx.force(2);
            }
            Bug::SilentUpdate => {
                cx.send(NodeId(1), false);
                cx.set_timer(Duration::from_millis(100), ());
            }
            Bug::UnsyncedPair => [0, 0, 1, 2, 0, 0].into_iter().for_each(|value| cx.persist(value)),
        }
        cx.reply(request, ());
    }

    fn on_message(&mut self, _: NodeId, is_commit: bool, cx: &mut Cx<Self>) {
        if is_commit {
            cx.force(if self.has_update { 2 } else { 1 });
        }
        self.has_update = true;
    }

    fn on_timer(&mut self, (): (), cx: &mut Cx<Self>) {
        cx.send(NodeId(1), true);
    }
}

impl Scenario for Bug {
    type Node = Fragile;

    fn name(&self) -> String {
        "fragile".into()
    }

    fn shape(&self) -> Shape {
        let kind =
            if *self == Self::UnsyncedPair { FaultKind::PowerLoss } else { FaultKind::Restart };
        Shape { calls: 1, faults: Faults::of(&[kind]), ..Shape::default() }
    }

    fn op(&self) -> impl Strategy<Value = u8> {
        Just(0)
    }

    fn cluster(&self, _: &Shape) -> impl Strategy<Value = Vec<Self>> {
        Just(vec![*self; 2])
    }

    fn entries(&self, _: &[Self], _: u16) -> Vec<NodeId> {
        vec![NodeId(0)]
    }

    fn check(&self, run: &Run<'_, Fragile>) -> Verdict {
        let succeeded =
            run.history().events.iter().any(|event| matches!(event.what, history::What::Ok(())));
        let is_half_done = run.ids().any(|id| run.durable(id).last() == Some(&1));
        match succeeded && is_half_done {
            true => Verdict::violated("fragile", "half done", "success without the last record"),
            false => Verdict::Holds,
        }
    }
}

#[test]
fn one_deviation_includes_every_crash_point_and_every_loss() {
    for bug in [Bug::EarlyComplete, Bug::SilentUpdate, Bug::UnsyncedPair] {
        let report = bug.explore(&budget(20_000), &Progress::default());
        assert_eq!(deviations(&report), Some(1), "{bug:?}");
    }
}

fn budget(seeds: u64) -> Budget {
    Budget { strategy: Search::Sweep, first: true, ..Budget::seeds(seeds) }
}

fn sweep(crashes: usize, seeds: u64) -> Report {
    Interrupted(crashes).explore(&budget(seeds), &Progress::default())
}

/// Returns the number of deviations in the first case that fails.
fn deviations(report: &Report) -> Option<usize> {
    let case: toml::Table = report.findings.first()?.case.parse().expect("a case");
    Some(case["faults"].as_array().expect("faults").len())
}

/// The number of cases with fewer than two deviations. Each of 18 workloads runs once without
/// faults, once for each of four crash points (around three effects), and once for each of two
/// messages that can be lost.
const BEFORE_PAIRS: u64 = 18 + 18 * (4 + 2);

#[test]
fn fewer_deviations_come_first_and_later_ones_meet_the_recovery() {
    let reports = [1, 2, 3, 4].map(|crashes| sweep(crashes, u64::MAX));
    assert_eq!(reports.each_ref().map(deviations), [Some(1), Some(2), Some(3), None]);
    assert!(reports[0].cases <= BEFORE_PAIRS && reports[1].cases > BEFORE_PAIRS);
    assert_eq!(reports[1].shown_by_sweep(), None);
}

#[test]
fn a_reordered_delivery_is_one_deviation() {
    use FaultKind::{Crash, Delay, Duplicate, Loss};
    for (scenario, needed) in [
        (Arrival(&[Loss, Crash], &[2, 1, 3]), None),
        (Arrival(&[Loss, Delay], &[2, 1, 3]), Some(1)),
        (Arrival(&[Loss, Delay], &[3, 2, 1]), Some(2)),
        (Arrival(&[Loss, Delay], &[3, 1]), Some(2)),
        (Arrival(&[Duplicate], &[1, 2, 1, 3]), Some(1)),
    ] {
        let report = scenario.explore(&budget(20_000), &Progress::default());
        assert_eq!(deviations(&report), needed, "{:?} by {:?}", scenario.1, scenario.0);
    }
}

#[test]
fn it_ends_by_itself_and_states_its_bound() {
    let shown = |seeds| sweep(4, seeds).shown_by_sweep().expect("no three faults break it");
    let all = "exhausted: every schedule of 18 workloads (54 effects, 36 messages) with up to";
    let whole = sweep(4, u64::MAX);
    let pairs_end = whole.swept.expect("a sweep").cases();
    let calm = sweep(4, 5).verdict();
    assert!(matches!(&calm, Verdict::Unknown(why) if why.contains("no fault")), "{calm}");
    assert!(shown(25).starts_with("no bound was exhausted: the first 7 of 108 schedules"));
    for (seeds, rest) in [
        (BEFORE_PAIRS, "1 deviation passes; none with 2 was tried"),
        (BEFORE_PAIRS + 5, "1 deviation passes, as do the first 5 with 2"),
        (pairs_end, "2 deviations passes; none with 3 was tried"),
        (pairs_end + 5, "2 deviations passes, as do the first 5 with 3"),
        (whole.cases, "3 deviations passes"),
        (whole.cases + 5, "3 deviations passes"),
    ] {
        assert_eq!(shown(seeds), format!("{all} {rest}"));
    }
    assert!(shown(pairs_end - 1).contains("up to 1 deviation"));
    assert!(shown(whole.cases - 1).contains("up to 2 deviations"));
}

#[test]
#[ignore = "slow"]
fn threads_and_shards_do_not_change_the_report() {
    let scenario = Arrival(&[FaultKind::Loss, FaultKind::Delay, FaultKind::Crash], &[0]);
    let facts = |report: Report| (report.cases, report.digest, report.swept);
    for seeds in [5_000, 12_000] {
        let on = |jobs| Budget { jobs: NonZero::new(jobs), ..budget(seeds) };
        let whole = facts(scenario.explore(&on(1), &Progress::default()));
        assert!(whole.0 > 4_096, "too few blocks to divide: {}", whole.0);
        assert_eq!(facts(scenario.explore(&on(3), &Progress::default())), whole);
        let shards = Shard::new(1, 5).expect("a shard").all();
        let run = |shard| {
            explore_shard(&Protocol::new(&scenario, None), &on(2), shard, &Progress::default()).0
        };
        let shares: Vec<_> = shards.map(run).collect();
        assert_eq!(
            facts(merge(&Protocol::new(&scenario, None), &on(1), &shares).expect("all shards")),
            whole
        );
    }
}

#[test]
fn a_stored_result_of_an_earlier_release_claims_no_reordering() {
    let stored =
        r#"{"calm":3,"effects":9,"messages":6,"kinds":[],"singles":24,"pairs":80,"gap":null}"#;
    let swept: Swept = serde_json::from_str(stored).expect("the same fields");
    let shown = swept.shown(swept.cases());
    assert!(shown.contains("up to 2 deviations") && shown.contains("did not reorder"), "{shown}");
}

#[test]
fn marks_that_few_cases_reach_are_named() {
    let marks = [("never", 0), ("rare", 4), ("common", 5)].map(|(mark, n)| (mark.to_owned(), n));
    let mut report = sweep(4, 1);
    (report.cases, report.marks) = (5_000, marks.into());
    assert_eq!(report.rare(), ["rare"]);
}
