//! Tests that a case is written just as the `toml` crate would write it, except that markers stand
//! in for values that TOML cannot represent.

use checkers::{Anomaly, Verdict};
use explorer::any::{CaseSource, Commands as _};
use explorer::{CaseOptions, ConfigOf, Repro, Run, Scenario, Shape, case_of_seed, repro};
use node::{Cx, Data, Node, NodeId, RequestId};
use proptest::prelude::{Just, Strategy, any};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::Path;
use world::{Direction, Edge, EffectPattern, Fault, Kind, Place, Seed};

/// A node that answers at once, with a configuration of type `C`.
struct Echo<C>(C);

#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
enum Ask {
    Last,
    Put { value: u16, list: Vec<u8> },
    Say(Option<String>),
}

impl<C: Data + Send + Sync> Node for Echo<C> {
    type Config = C;
    type Op = Ask;
    type Ret = ();
    type Msg = ();
    type Record = ();
    type Timer = ();

    fn new(_: NodeId, config: &C) -> Self {
        Self(config.clone())
    }

    fn on_start(&mut self, _: &[()], _: &mut Cx<Self>) {}

    fn on_request(&mut self, request: RequestId, _: Ask, cx: &mut Cx<Self>) {
        cx.reply(request, ());
    }

    fn on_message(&mut self, _: NodeId, (): (), _: &mut Cx<Self>) {}

    fn on_timer(&mut self, (): (), _: &mut Cx<Self>) {}
}

impl<C: Data + Send + Sync> Scenario for Echo<C> {
    type Node = Echo<C>;

    fn name(&self) -> String {
        "echoes".into()
    }

    fn op(&self) -> impl Strategy<Value = Ask> {
        let put = (any::<u16>(), any::<Vec<u8>>());
        proptest::prop_oneof![
            Just(Ask::Last),
            put.prop_map(|(value, list)| Ask::Put { value, list })
        ]
    }

    fn cluster(&self, shape: &Shape) -> impl Strategy<Value = Vec<ConfigOf<Self>>> {
        Just(vec![self.0.clone(); shape.nodes.into()])
    }

    fn check(&self, _: &Run<Echo<C>>) -> Verdict {
        Verdict::violated("echo", "always", "an exhibit")
    }
}

#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
struct Terms {
    patience: u32,
    also: Option<Vec<u8>>,
    named: (u8, String),
}

fn is_as_typed<C: Data + Send + Sync>(config: C) {
    let scenario = Echo(config);
    for seed in (0..50).map(Seed) {
        let case = case_of_seed(&scenario, seed, &CaseOptions::default());
        let text = toml::to_string(&case).expect("TOML can say it");
        assert_eq!(scenario.case_text(seed, &CaseOptions::default()), text);
        let counterexample = scenario
            .counterexample(CaseSource::Seed(seed), &CaseOptions::default(), None)
            .expect("it repeats")
            .expect("it always fails");
        let back =
            repro::parse(&scenario, Path::new("it"), &counterexample.repro).expect("it is a repro");
        assert_eq!(back.case, case);
    }
}

#[test]
fn a_case_has_the_text_of_its_types() {
    is_as_typed(());
    is_as_typed(7u8);
    is_as_typed(Terms { patience: 3, also: Some(vec![1, 2]), named: (1, "\"n\"".into()) });
    is_as_typed(Terms { patience: 0, also: None, named: (0, String::new()) });
}

#[test]
fn errors_name_their_line() {
    let scenario = Echo(7u8);
    let narrow = CaseOptions { max_calls: Some(1), ..CaseOptions::default() };
    let texts = (0..).map(|seed| {
        scenario
            .counterexample(CaseSource::Seed(Seed(seed)), &narrow, None)
            .expect("it repeats")
            .expect("it always fails")
            .repro
    });
    let text = texts.into_iter().find(|text| text.contains("op = \"Last\"")).expect("one asks so");
    for (from, to) in [("nodes = [7", "nodes = [700"), ("op = \"Last\"", "op = \"First\"")] {
        let line = text[..text.find(from).expect("it is there")].matches('\n').count() + 1;
        let wrong = text.replacen(from, to, 1);
        let error = repro::parse(&scenario, Path::new("it"), &wrong).map(|_| ()).expect_err(to);
        assert!(error.to_string().starts_with(&format!("it: line {line}: ")), "{error}");
    }
}

/// Returns the repro of a case with this configuration, and checks that it is read back.
fn repro_of<C: Data + Send + Sync>(config: C) -> String {
    let scenario = Echo(config);
    let text = scenario
        .counterexample(CaseSource::Seed(Seed(1)), &CaseOptions::default(), None)
        .expect("it repeats")
        .expect("it always fails")
        .repro;
    let back = repro::parse(&scenario, Path::new("it"), &text).expect("it is a repro");
    assert_eq!(back.case, case_of_seed(&scenario, Seed(1), &CaseOptions::default()));
    text
}

#[test]
fn a_case_has_version_2_and_a_newer_one_is_refused() {
    let version = |text: String| repro::header(Path::new("it"), &text).unwrap().case.version;
    let marked = [repro_of(None::<u8>), repro_of(u64::MAX), repro_of("$none".to_owned())];
    assert_eq!(marked.map(version), [2, 2, 2]);
    assert_eq!(version(repro_of(())), 2);

    let future = repro_of(None::<u8>).replace("version = 2", "version = 3");
    let error = repro::parse(&Echo(None::<u8>), Path::new("it"), &future).expect_err("too new");
    assert!(error.to_string().contains("version 3: expected 1 or 2; upgrade Tribunal"), "{error}");
}

#[test]
fn a_case_of_version_1_is_read_literally() {
    let keys = ["$some", "$int", "$map", "$bytes", "$str", "$none"];
    let maps = keys.map(|key| BTreeMap::from([(key.to_owned(), "$unit".to_owned())]));
    let scenario = Echo((Some("$none".to_owned()), maps));
    let mut case = case_of_seed(&scenario, Seed(1), &CaseOptions::default());
    case.calls[0].op = Ask::Say(Some("$none".into()));
    // Earlier releases wrote a case with `toml` alone.
    let old = Repro::open(&Anomaly::new("echo", "always", ""), 0, &case).to_text().unwrap();
    let old = old.replace("version = 2", "version = 1");
    assert_eq!(repro::parse(&scenario, Path::new("it"), &old).expect("it opens").case, case);
}

#[test]
fn a_case_can_name_machine_500_although_no_protocol_runs_it() {
    let scenario = Echo(());
    let mut case = case_of_seed(&scenario, Seed(1), &CaseOptions::default());
    let node = NodeId(500);
    case.nodes = vec![(); 501];
    case.calls[0].to = node;

    let lasts = std::time::Duration::from_secs(1);
    let kinds = [
        Kind::Cut { nodes: vec![node], direction: Direction::Both, lasts },
        Kind::PowerLoss { nodes: vec![node], down: lasts },
        Kind::Wipe { node },
    ];
    let effect = EffectPattern::default();
    let place = Place::Effect { edge: Edge::After, node, effect, origin: None, nth: 1 };
    case.faults =
        (0..).zip(kinds).map(|(id, kind)| Fault { id, place: place.clone(), kind }).collect();
    assert_eq!(repro::survives(&case), Ok(()));

    case.faults.clear();
    let text = Repro::open(&Anomaly::new("echo", "always", ""), 0, &case).to_text().unwrap();
    assert_eq!(toml::from_str::<Repro<_>>(&text).map(|repro| repro.case), Ok(case));
    let error = repro::parse(&scenario, Path::new("it"), &text).expect_err("it is too large");
    assert_eq!(error.to_string(), "it: case: nodes: found 501, expected 1 to 64");
}

#[test]
fn a_protocol_refuses_what_only_services_have() {
    let scenario = Echo(());
    let plain = case_of_seed(&scenario, Seed(1), &CaseOptions::default());

    let mut wiped = plain.clone();
    let kind = Kind::Wipe { node: NodeId(0) };
    wiped.faults = vec![Fault { id: 0, place: Place::At(Default::default()), kind }];
    let mut eager = plain;
    eager.settings.eager = true;

    for (case, field) in [(wiped, "faults: id 0 (wipe)"), (eager, "settings")] {
        let reason = format!("{field}: only the cases of services and programs can have this");
        assert_eq!(explorer::judge(&scenario, &case).verdict, Verdict::Unknown(reason.clone()));

        let text = Repro::open(&Anomaly::new("echo", "always", ""), 0, &case).to_text().unwrap();
        let error = repro::parse(&scenario, Path::new("it"), &text).expect_err(field);
        assert_eq!(error.to_string(), format!("it: case: {reason}"));
    }
}
