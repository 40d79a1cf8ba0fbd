//! The protocol as a Tribunal node. A request makes it propose.

use crate::paxos::{self, Msg, NODES, Outbox, Paxos};
use tribunal::prelude::*;

#[derive(Debug)]
pub struct Server(Paxos);

impl Server {
    fn step(&mut self, cx: &mut Cx<Self>, step: impl FnOnce(&mut Paxos, &mut Outbox)) {
        let mut out = Outbox::new();
        step(&mut self.0, &mut out);
        out.into_iter().for_each(|(to, msg)| cx.send(NodeId(to), msg));
    }
}

impl Node for Server {
    /// Whether it has the bug.
    type Config = bool;
    type Op = u8;
    type Ret = ();
    type Msg = Msg;
    type Record = ();
    type Timer = ();

    fn new(me: NodeId, has_bug: &bool) -> Self {
        Self(Paxos::new(me.0, *has_bug))
    }

    fn on_start(&mut self, _: &[()], _: &mut Cx<Self>) {}

    fn on_request(&mut self, request: RequestId, _: u8, cx: &mut Cx<Self>) {
        self.step(cx, Paxos::propose);
        cx.reply(request, ());
    }

    fn on_message(&mut self, from: NodeId, msg: Msg, cx: &mut Cx<Self>) {
        self.step(cx, |paxos, out| paxos.receive(from.0, msg, out));
    }

    fn on_timer(&mut self, (): (), _: &mut Cx<Self>) {}
}

/// The scenario, with or without the bug.
pub struct Agreement(pub bool);

impl Scenario for Agreement {
    type Node = Server;

    fn name(&self) -> String {
        "paxos".into()
    }

    /// Allows only what the actor model's network can do.
    fn shape(&self) -> Shape {
        use FaultKind::{Cut, Delay, Loss, Reorder, SlowLink};
        Shape { faults: Faults::of(&[Cut, Delay, Loss, Reorder, SlowLink]), ..Shape::default() }
    }

    fn op(&self) -> impl Strategy<Value = u8> {
        Just(0)
    }

    fn cluster(&self, _: &Shape) -> impl Strategy<Value = Vec<bool>> {
        Just(vec![self.0; NODES.into()])
    }

    fn check(&self, run: &Run<Server>) -> Verdict {
        match paxos::agree(run.ids().filter_map(|id| Some(&run.state(id)?.0))) {
            true => Verdict::Holds,
            false => Verdict::violated("paxos", "agreement", "two nodes decided differently"),
        }
    }
}
