//! Tests that searches accept ordinary Rust types, and report values that change when they are
//! serialized and read back.

#![expect(clippy::disallowed_types, reason = "users' types hold hash maps")]

use checkers::Verdict;
use explorer::Effort;
use explorer::any::{CaseSource, Commands as _, ReplayOptions};
use explorer::{Broken, Budget, CaseOptions, Progress, Replayed, Run, Scenario, Shape};
use explorer::{case_of_seed, repro};
use node::{Cx, Node, NodeId, RequestId};
use proptest::prelude::{Just, Strategy};
use serde::{Deserialize, Serialize};
use std::collections::HashMap;
use std::hash::{Hash, Hasher};
use std::path::Path;
use world::Seed;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
struct Votes(HashMap<NodeId, Option<()>>);

impl Hash for Votes {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.0.len().hash(state);
    }
}

#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
enum Payload {
    Plain(u64, Option<u8>, Votes),
    Skipped(#[serde(skip)] u8, u8),
}

fn plain() -> Payload {
    Payload::Plain(u64::MAX, None, Votes((0..8).map(|id| (NodeId(id), Some(()))).collect()))
}

/// The kind of value in which a `Probe` loses a field when it is serialized.
#[derive(Clone, Copy, PartialEq, Debug, Serialize, Deserialize)]
enum Lossy {
    Nowhere,
    Operation,
    Message,
    Record,
    Snapshot,
    Reply,
}

#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
struct Probe {
    lossy: Lossy,
    fails: bool,
    ratio: f64,
    peers: HashMap<NodeId, u128>,
}

impl Probe {
    fn new(lossy: Lossy, fails: bool) -> Self {
        let peers = (0..8).map(|id| (NodeId(id), u128::MAX)).collect();
        Self { lossy, fails, ratio: f64::NAN, peers }
    }

    fn payload(&self, place: Lossy) -> Payload {
        if self.lossy == place { Payload::Skipped(3, 7) } else { plain() }
    }
}

impl Node for Probe {
    type Config = Self;
    type Op = Payload;
    type Ret = Payload;
    type Msg = Payload;
    type Record = Payload;
    type Timer = ();

    fn new(_: NodeId, config: &Self) -> Self {
        config.clone()
    }

    fn on_start(&mut self, _: &[Payload], _: &mut Cx<Self>) {}

    fn on_request(&mut self, request: RequestId, _: Payload, cx: &mut Cx<Self>) {
        cx.snapshot(vec![plain(), self.payload(Lossy::Snapshot)]);
        cx.force(self.payload(Lossy::Record));
        cx.send(NodeId(0), self.payload(Lossy::Message));
        cx.reply(request, self.payload(Lossy::Reply));
    }

    fn on_message(&mut self, _: NodeId, _: Payload, _: &mut Cx<Self>) {}

    fn on_timer(&mut self, (): (), _: &mut Cx<Self>) {}
}

impl Scenario for Probe {
    type Node = Self;

    fn name(&self) -> String {
        "probe".into()
    }

    fn op(&self) -> impl Strategy<Value = Payload> {
        Just(self.payload(Lossy::Operation))
    }

    fn cluster(&self, shape: &Shape) -> impl Strategy<Value = Vec<Self>> {
        Just(vec![self.clone(); shape.nodes.into()])
    }

    fn check(&self, run: &Run<Self>) -> Verdict {
        match self.fails && run.case.calls.iter().any(|call| call.op == plain()) {
            true => Verdict::violated("probe", "arrived", "the operation is unchanged"),
            false => Verdict::Holds,
        }
    }
}

fn broken(lossy: Lossy) -> Option<Broken> {
    explorer::explore(&Probe::new(lossy, false), &Budget::seeds(60), &Progress::default()).broken
}

#[test]
fn ordinary_types_are_not_reported() {
    assert_eq!(broken(Lossy::Nowhere), None);
    let case = case_of_seed(&Probe::new(Lossy::Nowhere, false), Seed(1), &CaseOptions::default());
    assert_eq!(repro::survives(&case), Ok(()));
}

#[test]
fn a_skipped_field_is_reported_with_its_type() {
    for (lossy, what) in [
        (Lossy::Operation, "calls: id "),
        (Lossy::Message, "a message of type "),
        (Lossy::Record, "a record of type "),
        (Lossy::Snapshot, "a record of type "),
        (Lossy::Reply, "a reply of type "),
    ] {
        let Some(Broken::File { reason, .. }) = broken(lossy) else { panic!("{lossy:?}") };
        let change = "round_trip::Payload` does not survive serialization: Skipped(3, 7) is read \
                      back as Skipped(0, 7)";
        assert!(reason.starts_with(what) && reason.ends_with(change), "{reason}");
    }
}

/// Each probe has its own hash maps, in their own order.
#[test]
fn a_repro_reproduces_and_does_not_depend_on_hash_order() {
    let probe = || Probe::new(Lossy::Nowhere, true);
    let shrunk = || {
        probe()
            .counterexample(
                CaseSource::Seed(Seed(1)),
                &CaseOptions::default(),
                Some(&Effort::default()),
            )
            .expect("it repeats")
            .expect("it fails")
            .repro
    };
    let text = shrunk();
    assert_eq!(shrunk(), text);
    let replay =
        probe().replay(Path::new("it"), &text, ReplayOptions::default()).expect("it is a repro");
    assert_eq!(replay.replayed, Replayed::Reproduces);
}
