//! Old and new version of a protocol in one cluster, upgraded and rolled back one by one.

use tribunal::node;
use tribunal::prelude::*;
use tribunal::rolling::Rolling;

/// A version's encoding of a value.
trait Format: 'static {
    type Record: node::Data;
    fn write(value: u32) -> Self::Record;
    fn read(record: &Self::Record) -> u32;
}

/// The value alone.
struct Plain;

impl Format for Plain {
    type Record = u32;
    fn write(value: u32) -> u32 {
        value
    }
    fn read(record: &u32) -> u32 {
        *record
    }
}

/// Adds a prefix that the old version cannot read.
struct Numbered;

impl Format for Numbered {
    type Record = (u8, u32);
    fn write(value: u32) -> (u8, u32) {
        (2, value)
    }
    fn read((_, value): &(u8, u32)) -> u32 {
        *value
    }
}

/// Keeps the largest value that it was given, and tells the others.
struct Highest<F> {
    value: u32,
    format: std::marker::PhantomData<F>,
}

impl<F: Format> Highest<F> {
    fn raise(&mut self, value: u32, cx: &mut Cx<Self>) {
        if value > self.value {
            self.value = value;
            cx.force(F::write(value));
        }
    }
}

impl<F: Format> Node for Highest<F> {
    type Config = ();
    type Op = u32;
    type Ret = u32;
    type Msg = u32;
    type Record = F::Record;
    type Timer = ();

    fn new(_: NodeId, _: &()) -> Self {
        Self { value: 0, format: std::marker::PhantomData }
    }

    fn on_start(&mut self, log: &[F::Record], _: &mut Cx<Self>) {
        self.value = log.last().map_or(0, F::read);
    }

    fn on_request(&mut self, request: RequestId, op: u32, cx: &mut Cx<Self>) {
        self.raise(op, cx);
        (0..2).map(NodeId).for_each(|other| cx.send(other, op));
        cx.reply(request, self.value);
    }

    fn on_message(&mut self, _: NodeId, value: u32, cx: &mut Cx<Self>) {
        self.raise(value, cx);
    }

    fn on_timer(&mut self, (): (), _: &mut Cx<Self>) {}
}

/// Checks that no response is below the value that its client sent.
struct Keeps<N>(std::marker::PhantomData<fn() -> N>);

impl<N: Node<Op = u32, Ret = u32, Config = ()>> Scenario for Keeps<N> {
    type Node = N;

    fn name(&self) -> String {
        "highest".into()
    }

    fn shape(&self) -> Shape {
        Shape { nodes: 2, marks: &["upgraded", "rolled back"], ..Shape::default() }
    }

    fn op(&self) -> impl Strategy<Value = u32> {
        any::<u32>()
    }

    fn cluster(&self, _: &Shape) -> impl Strategy<Value = Vec<()>> {
        Just(vec![(); 2])
    }

    fn check(&self, run: &Run<N>) -> Verdict {
        for operation in run.history().operations() {
            if matches!(operation.outcome, Outcome::Ok(told) if told < operation.op) {
                return Verdict::violated("highest", "told less", format!("{:?}", operation.op));
            }
        }
        Verdict::Holds
    }
}

fn trial<New: Node<Op = u32, Ret = u32, Config = ()>>() -> Explored {
    let scenario = Keeps::<Rolling<Highest<Plain>, New>>(std::marker::PhantomData);
    explore(&scenario, Budget::seeds(2_000))
}

#[test]
#[ignore = "slow"]
fn a_version_that_the_other_can_read_holds() {
    trial::<Highest<Plain>>().assert_holds();
}

#[test]
#[ignore = "slow"]
fn a_version_that_cannot_be_rolled_back_is_found() {
    let trial = trial::<Highest<Numbered>>();
    let found = &trial.assert_violated().anomaly;
    assert!(found.message.contains("cannot read what the other version wrote"), "{found}");
}
