//! A reboot resets the monotonic clock, which exposes a node that stores its readings on disk.

use crate::{folder, panic_of};
use std::time::Duration;
use tribunal::prelude::*;
use tribunal::{FuzzOptions, fuzz_with};

const FOR: Duration = Duration::from_millis(100);

/// Grants one lease, and logs its expiry as a monotonic time.
#[derive(Default)]
struct Lender {
    until: Option<Duration>,
}

impl Lender {
    fn lend(&mut self, until: Duration, cx: &mut Cx<Self>) {
        self.until = Some(until);
        let left = until.saturating_sub(cx.now());
        cx.set_timer(left, ());
    }
}

impl Node for Lender {
    type Config = ();
    type Op = u8;
    type Ret = bool;
    type Msg = ();
    type Record = Duration;
    type Timer = ();

    fn new(_: NodeId, _: &()) -> Self {
        Self::default()
    }

    fn on_start(&mut self, log: &[Duration], cx: &mut Cx<Self>) {
        if let Some(until) = log.last() {
            self.lend(*until, cx);
        }
    }

    fn on_request(&mut self, request: RequestId, _: u8, cx: &mut Cx<Self>) {
        let is_free = self.until.is_none();
        if is_free {
            let until = cx.now() + FOR;
            cx.force(until);
            self.lend(until, cx);
        }
        cx.reply(request, is_free);
    }

    fn on_message(&mut self, _: NodeId, (): (), _: &mut Cx<Self>) {}

    fn on_timer(&mut self, (): (), _: &mut Cx<Self>) {
        self.until = None;
    }
}

struct Lending;

impl Scenario for Lending {
    type Node = Lender;

    fn name(&self) -> String {
        "lending".into()
    }

    fn shape(&self) -> Shape {
        let deadline = Duration::from_secs(1);
        Shape { nodes: 1, deadline, give_up: FOR, ..Shape::default() }
    }

    fn op(&self) -> impl Strategy<Value = u8> {
        any::<u8>()
    }

    fn cluster(&self, _: &Shape) -> impl Strategy<Value = Vec<()>> {
        Just(vec![()])
    }

    fn progress(&self, run: &Run<Lender>) -> Verdict {
        match run.state(NodeId(0)).and_then(|lender| lender.until) {
            Some(until) => Verdict::violated("lending", "lent for too long", format!("{until:?}")),
            None => Verdict::Holds,
        }
    }

    fn check(&self, _: &Run<Lender>) -> Verdict {
        Verdict::Holds
    }
}

fn with(kinds: &[FaultKind]) -> Explored {
    let narrow = CaseOptions { faults: Some(Faults::of(kinds)), ..CaseOptions::default() };
    explore(&Lending, Budget { narrow, ..Budget::seeds(1_000) })
}

#[test]
#[ignore = "slow"]
fn a_time_on_disk_outlives_its_clock() {
    let crashes = [FaultKind::Crash, FaultKind::Restart, FaultKind::PowerLoss];
    with(&crashes).assert_holds();
    let all = [&crashes[..], &[FaultKind::Reboot]].concat();
    let trace = with(&all).assert_violated().story.join("\n");
    assert!(trace.contains("the monotonic clock resets"), "{trace}");
}

#[test]
fn the_default_search_finds_the_bug() {
    let explored = explore(&Lending, Budget { first: true, ..Budget::seeds(1_000) });

    let trace = explored.assert_violated().story.join("\n");
    assert!(trace.contains("the monotonic clock resets"), "{trace}");
}

#[test]
fn a_fuzz_target_finds_the_bug() {
    let mut options = FuzzOptions::default();
    options.repros = Some(folder("fuzz-reboot"));

    let report = panic_of(|| (0..255).for_each(|input| fuzz_with(&[&Lending], &[input], &options)));
    assert!(report.contains("the monotonic clock resets"), "{report}");
}
