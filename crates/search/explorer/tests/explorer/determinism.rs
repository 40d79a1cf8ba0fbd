//! Tests that searches report nondeterministic cases.

use checkers::Verdict;
use explorer::{Broken, Budget, CaseOptions, Progress, Run, Scenario, Shape};
use node::{Cx, Node, NodeId, RequestId};
use proptest::prelude::{Just, Strategy};
use std::num::NonZero;
use std::sync::atomic::{AtomicU64, Ordering};

/// The number of runs that have been checked.
static RUNS: AtomicU64 = AtomicU64::new(0);

/// Replies with a value that changes once, between the two runs of the search's third case.
pub(crate) struct Leaky;

impl Node for Leaky {
    type Config = ();
    type Op = ();
    type Ret = bool;
    type Msg = ();
    type Record = ();
    type Timer = ();

    fn new(_: NodeId, (): &()) -> Self {
        Self
    }

    fn on_start(&mut self, _: &[()], _: &mut Cx<Self>) {}

    fn on_request(&mut self, request: RequestId, (): (), cx: &mut Cx<Self>) {
        cx.reply(request, RUNS.load(Ordering::Relaxed) < 5);
    }

    fn on_message(&mut self, _: NodeId, (): (), _: &mut Cx<Self>) {}

    fn on_timer(&mut self, (): (), _: &mut Cx<Self>) {}
}

impl Scenario for Leaky {
    type Node = Self;

    fn name(&self) -> String {
        "leaky".into()
    }

    fn op(&self) -> impl Strategy<Value = ()> {
        Just(())
    }

    fn cluster(&self, shape: &Shape) -> impl Strategy<Value = Vec<()>> {
        Just(vec![(); shape.nodes.into()])
    }

    fn check(&self, _: &Run<Self>) -> Verdict {
        RUNS.fetch_add(1, Ordering::Relaxed);
        Verdict::Holds
    }
}

#[test]
fn a_short_campaign_notices_one_case_that_does_not_repeat() {
    let narrow = CaseOptions { max_faults: Some(0), ..CaseOptions::default() };
    let budget = Budget { jobs: NonZero::new(1), narrow, ..Budget::seeds(10) };
    let broken = explorer::explore(&Leaky, &budget, &Progress::default()).broken;
    assert!(matches!(broken, Some(Broken::Nondeterminism { .. })), "{broken:?}");
}
