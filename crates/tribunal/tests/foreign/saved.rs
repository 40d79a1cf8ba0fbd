//! A case keeps its bug while it is shrunk, and replays when the crate or the adapter has changed.

use explorer::any::{Commands as _, ReplayOptions, counterexample};
use explorer::{Counterexample, Replayed, case_of_seed};
use std::path::Path;
use std::time::Duration;
use tribunal::checkers::models::{Register, RegisterOp, RegisterRet};
use tribunal::prelude::*;
use world::{Call, Case, Fault, Kind, Network, Place, Seed};

/// A register whose operations are those of the model. Version 1 has three bugs with one signature:
/// it ignores a write of 7, and one at 100 ms or later, and forgets its value in a crash.
#[derive(Default)]
struct Cell<const VERSION: u8> {
    value: u8,
    tired: bool,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(crate = "tribunal::serde")]
struct Config {
    batch: u8,
    cache: bool,
}

impl<const VERSION: u8> Node for Cell<VERSION> {
    type Config = Config;
    type Op = RegisterOp<u8>;
    type Ret = RegisterRet<u8>;
    type Msg = ();
    type Record = u8;
    type Timer = ();

    fn new(_: NodeId, _: &Config) -> Self {
        Self::default()
    }

    fn on_start(&mut self, log: &[u8], cx: &mut Cx<Self>) {
        self.value = log.last().copied().filter(|_| VERSION > 1).unwrap_or(0);
        cx.set_timer(Duration::from_millis(100), ());
    }

    fn on_request(&mut self, request: RequestId, op: Self::Op, cx: &mut Cx<Self>) {
        let RegisterOp::Write(value) = op else {
            return cx.reply(request, RegisterRet::Value(self.value));
        };
        if VERSION > 1 || value != 7 && !self.tired {
            self.value = value;
            cx.force(value);
        }
        cx.reply(request, RegisterRet::Done);
    }

    fn on_message(&mut self, _: NodeId, (): (), _: &mut Cx<Self>) {}

    fn on_timer(&mut self, (): (), _: &mut Cx<Self>) {
        self.tired = true;
    }
}

impl<const VERSION: u8> Scenario for Cell<VERSION> {
    type Node = Self;

    fn name(&self) -> String {
        "cell".into()
    }

    fn op(&self) -> impl Strategy<Value = RegisterOp<u8>> {
        prop_oneof![Just(RegisterOp::Read), (1..8u8).prop_map(RegisterOp::Write)]
    }

    fn cluster(&self, _: &Shape) -> impl Strategy<Value = Vec<Config>> {
        (2..5u8, any::<bool>()).prop_map(|(batch, cache)| vec![Config { batch, cache }])
    }

    fn check(&self, run: &Run<Self>) -> Verdict {
        linearizable(&Register(0), run.history())
    }
}

/// A write, a restart and a read, shrunk. The other two bugs need no fault.
fn forgotten() -> Counterexample {
    let (scenario, ms) = (Cell::<1>::default(), Duration::from_millis);
    let call = |id, at, op| Call { id, at: ms(at), client: 0, to: NodeId(0), op };
    let kind = Kind::Restart { node: NodeId(0) };
    let case = Case {
        calls: vec![call(0, 0, RegisterOp::Write(3)), call(1, 60, RegisterOp::Read)],
        faults: vec![Fault { id: 0, place: Place::At(ms(30)), kind }],
        network: Network::default(),
        nodes: vec![Config { batch: 4, cache: true }],
        ..case_of_seed(&scenario, Seed(0), &CaseOptions::default())
    };
    counterexample(&scenario, case, true).expect("it fails")
}

#[test]
fn shrinking_does_not_slip_into_a_smaller_bug_of_the_same_signature() {
    let small = forgotten();
    assert!(small.after == (2, 1) && small.repro.contains("restart"), "{}", small.repro);
}

#[test]
fn a_case_replays_on_the_next_version() {
    let replay =
        Cell::<2>::default().replay(Path::new("old"), &forgotten().repro, ReplayOptions::default());
    assert_eq!(replay.expect("it is read").replayed, Replayed::Passes);
}

#[test]
fn a_case_replays_after_the_configuration_has_grown() {
    let (text, nodes) = (forgotten().repro, "[[case.nodes]]\nbatch = 4\ncache = true\n");
    let replay = |text: String| {
        Cell::<1>::default().replay(Path::new("old"), &text, ReplayOptions::default())
    };
    for (old, note) in [
        (text.replace("cache = true\n", ""), "set to: cache = false"),
        (
            text.replace(nodes, "").replace("[case]\n", "[case]\nnodes = 1\n"),
            "batch = 2, cache = false",
        ),
    ] {
        let replay = replay(old).expect("it is read");
        assert_eq!(replay.replayed, Replayed::Reproduces);
        assert!(replay.story.concat().ends_with(note), "{:?}", replay.story);
    }
    for damaged in ["op = \"Read\"\n", "client = 0\n"] {
        let error = replay(text.replace(damaged, "")).expect_err("it is damaged").to_string();
        assert!(error.contains("missing field"), "{error}");
    }
}
