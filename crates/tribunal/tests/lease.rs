//! A protocol, its scenario and its tests.

use tribunal::prelude::*;

/// A server that grants one lease. It logs each request, so a repeated request gets the same
/// answer and has no further effect.
#[derive(Default)]
struct Server {
    holder: Option<u8>,
    answered: Vec<(RequestId, bool)>,
}

#[tribunal::message]
enum Op {
    Acquire(u8),
    Release(u8),
}

impl Server {
    fn apply(&mut self, request: RequestId, op: &Op) -> bool {
        let (granted, holder) = match op {
            Op::Acquire(owner) => (self.holder.is_none(), Some(*owner)),
            Op::Release(owner) => (self.holder == Some(*owner), None),
        };
        if granted {
            self.holder = holder;
        }
        self.answered.push((request, granted));
        granted
    }
}

impl Node for Server {
    type Config = ();
    type Op = Op;
    type Ret = bool;
    type Msg = ();
    type Record = (RequestId, Op);
    type Timer = ();

    fn new(_: NodeId, _: &()) -> Self {
        Self::default()
    }
    fn on_start(&mut self, log: &[(RequestId, Op)], _: &mut Cx<Self>) {
        for (request, op) in log {
            self.apply(*request, op);
        }
    }
    fn on_request(&mut self, request: RequestId, op: Op, cx: &mut Cx<Self>) {
        let known = self.answered.iter().find(|(known, _)| *known == request);
        let granted = match known.map(|(_, granted)| *granted) {
            Some(granted) => granted,
            None => {
                let granted = self.apply(request, &op);
                cx.force((request, op)); // durable before the reply is sent
                granted
            }
        };
        cx.reply(request, granted);
    }
    fn on_message(&mut self, _: NodeId, (): (), _: &mut Cx<Self>) {}
    fn on_timer(&mut self, (): (), _: &mut Cx<Self>) {}
}

/// The model: how a lease behaves when it gets one request at a time.
struct Lease;

impl Model for Lease {
    type Op = Op;
    type Ret = bool;
    type State = Option<u8>;
    type Key = ();

    fn key(&self, _: &Op) {}
    fn initial(&self, (): &()) -> Option<u8> {
        None
    }
    fn step(&self, holder: &Option<u8>, op: &Op, ret: Option<&bool>) -> Option<Option<u8>> {
        let (granted, next) = match op {
            Op::Acquire(owner) => (holder.is_none(), Some(*owner)),
            Op::Release(owner) => (*holder == Some(*owner), None),
        };
        ret.is_none_or(|ret| *ret == granted).then_some(if granted { next } else { *holder })
    }
}

struct LeaseScenario;

impl Scenario for LeaseScenario {
    type Node = Server;

    fn name(&self) -> String {
        "lease".into()
    }
    fn shape(&self) -> Shape {
        Shape { nodes: 1, ..Shape::default() } // 4 clients and every kind of fault
    }
    fn op(&self) -> impl Strategy<Value = Op> {
        prop_oneof![(0..3u8).prop_map(Op::Acquire), (0..3u8).prop_map(Op::Release)]
    }
    fn cluster(&self, shape: &Shape) -> impl Strategy<Value = Vec<()>> {
        Just(vec![(); shape.nodes.into()])
    }
    fn check(&self, run: &Run<Server>) -> Verdict {
        linearizable(&Lease, run.history())
    }
}

#[test]
fn lease_is_linearizable() {
    explore(&LeaseScenario, Budget::seeds(500)).assert_holds();
}

/// Shows that the search can fail: this mutant drops every `cx.force`.
#[test]
fn the_search_finds_a_missing_sync() {
    let mutant = Some(MutationKind::DropForce.into());
    let narrow = CaseOptions { mutant, ..CaseOptions::default() };
    explore(&LeaseScenario, Budget { narrow, ..Budget::seeds(500) }).assert_violated();
}
