//! Type erasure does not change how a case is serialized.

use checkers::Verdict;
use explorer::{AnyScenario, ConfigOf, Narrow, Run, Scenario, Shape, case_of_seed, repro};
use node::{Cx, Node, NodeId, RequestId};
use proptest::prelude::{Just, Strategy, any};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use std::fmt::Debug;
use std::hash::Hash;
use std::marker::PhantomData;
use std::path::Path;
use world::Seed;

/// A node that answers at once, with a configuration of type `C`.
struct Echo<C>(PhantomData<C>);

#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
enum Ask {
    Last,
    Put { value: u16, list: Vec<u8> },
}

impl<C> Node for Echo<C>
where
    C: Clone + Eq + Hash + Debug + Serialize + DeserializeOwned + Send + Sync + 'static,
{
    type Config = C;
    type Op = Ask;
    type Ret = ();
    type Msg = ();
    type Record = ();
    type Timer = ();

    fn new(_: NodeId, _: &C) -> Self {
        Self(PhantomData)
    }

    fn on_start(&mut self, _: &[()], _: &mut Cx<Self>) {}

    fn on_request(&mut self, request: RequestId, _: Ask, cx: &mut Cx<Self>) {
        cx.reply(request, ());
    }

    fn on_message(&mut self, _: NodeId, (): (), _: &mut Cx<Self>) {}

    fn on_timer(&mut self, (): (), _: &mut Cx<Self>) {}
}

struct Echoes<C>(C);

impl<C> Scenario for Echoes<C>
where
    C: Clone + Eq + Hash + Debug + Serialize + DeserializeOwned + Send + Sync + 'static,
{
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

fn is_as_typed<C>(config: C)
where
    C: Clone + Eq + Hash + Debug + Serialize + DeserializeOwned + Send + Sync + 'static,
{
    let scenario = Echoes(config);
    for seed in (0..50).map(Seed) {
        let case = case_of_seed(&scenario, seed, &Narrow::default());
        let text = toml::to_string(&case).expect("TOML can say it");
        assert_eq!(scenario.case_text(seed, &Narrow::default()), text);
        let exhibit = scenario.exhibit(seed, &Narrow::default(), false).expect("it always fails");
        let back = repro::parse(&scenario, Path::new("it"), &exhibit.repro).expect("it is a repro");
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
    let scenario = Echoes(7u8);
    let narrow = Narrow { max_calls: Some(1), ..Narrow::default() };
    let texts = (0..)
        .map(|seed| scenario.exhibit(Seed(seed), &narrow, false).expect("it always fails").repro);
    let text = texts.into_iter().find(|text| text.contains("op = \"Last\"")).expect("one asks so");
    for (from, to) in [("nodes = [7", "nodes = [700"), ("op = \"Last\"", "op = \"First\"")] {
        let line = text[..text.find(from).expect("it is there")].matches('\n').count() + 1;
        let wrong = text.replacen(from, to, 1);
        let error = repro::parse(&scenario, Path::new("it"), &wrong).map(|_| ()).expect_err(to);
        assert!(error.to_string().starts_with(&format!("it: line {line}: ")), "{error}");
    }
}
