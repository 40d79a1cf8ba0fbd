//! A planted bug that needs a fuzz target's feedback: a safe that ten exact requests open.

use super::{folder, panic_of};
use tribunal::explorer::campaign::fuzz::run_input;
use tribunal::explorer::repro;
use tribunal::prelude::*;
use tribunal::{FuzzOptions, fuzz_with};

/// The number of right digits so far, or `None` after a wrong one.
struct Safe(Option<u8>);

impl Node for Safe {
    type Config = ();
    type Op = u8;
    type Ret = ();
    type Msg = ();
    type Record = ();
    type Timer = ();

    fn new(_: NodeId, (): &()) -> Self {
        Self(Some(0))
    }

    fn on_start(&mut self, _: &[()], _: &mut Cx<Self>) {}

    fn on_request(&mut self, request: RequestId, digit: u8, cx: &mut Cx<Self>) {
        cx.reply(request, ());
        let Some(right) = self.0.take() else { return };
        // Feedback tells the states apart by the source lines of their effects.
        match (right, digit) {
            (0, 2) => cx.persist(()),
            (1, 0) => cx.persist(()),
            (2, 3) => cx.persist(()),
            (3, 1) => cx.persist(()),
            (4, 0) => cx.persist(()),
            (5, 2) => cx.persist(()),
            (6, 1) => cx.persist(()),
            (7, 3) => cx.persist(()),
            (8, 2) => cx.persist(()),
            (9, 1) => panic!("the safe is open"),
            _ => return,
        }
        self.0 = Some(right + 1);
    }

    fn on_message(&mut self, _: NodeId, (): (), _: &mut Cx<Self>) {}

    fn on_timer(&mut self, (): (), _: &mut Cx<Self>) {}
}

struct Guesses;

impl Scenario for Guesses {
    type Node = Safe;

    fn name(&self) -> String {
        "safe".into()
    }
    fn shape(&self) -> Shape {
        Shape { nodes: 1, calls: 30, faults: Faults::NONE, ..Shape::default() }
    }
    fn op(&self) -> impl Strategy<Value = u8> {
        0..4_u8
    }
    fn cluster(&self, _: &Shape) -> impl Strategy<Value = Vec<()>> {
        Just(vec![()])
    }
    fn check(&self, _: &Run<Safe>) -> Verdict {
        Verdict::Holds
    }
}

#[test]
#[ignore = "slow"]
fn feedback_finds_a_bug_that_fresh_cases_miss_and_saves_an_ordinary_case() {
    let (root, mut options) = (folder("fuzz-feedback"), FuzzOptions::default());
    options.repros = Some(root.clone());
    let inputs = |count: u16| (0..count).map(u16::to_le_bytes);
    for bytes in inputs(600) {
        let found = run_input(&Guesses, &options.narrow, &bytes, None, &mut |_| true);
        assert!(matches!(found, Ok(None)), "{found:?}");
    }

    let report = panic_of(|| {
        for bytes in inputs(300) {
            fuzz_with(&[&Guesses], &bytes, &options);
        }
    });
    assert!(report.contains("the safe is open"), "{report}");
    let [path] = &repro::below(&root)[..] else { panic!("{report}") };
    replay(&Guesses, path);
    assert_eq!(repro::origin(&repro::read(path).expect("a repro")), None, "no seed gives it");
}
