//! The protocol used in the trace tests. A primary writes each amount and forces (syncs) it to
//! disk, sends it to a backup, and answers when the backup has it. The backup does not sync, so a
//! power loss can discard its writes.

use explorer::{Run, Scenario, Shape, Verdict};
use node::{Cx, Node, NodeId, RequestId};
use proptest::prelude::{Just, Strategy, prop_oneof};
use serde::{Deserialize, Serialize};
use std::time::Duration;

#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Op {
    Add { amount: u32 },
    Read,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Msg {
    Copy { of: RequestId, amount: u32 },
    Copied { of: RequestId },
}

/// An amount, and when it was added.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct Added {
    amount: u32,
    at_ms: u64,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct Again {
    of: RequestId,
    amount: u32,
}

#[derive(Debug)]
pub struct Pair {
    sum: u32,
}

pub const fn ms(n: u64) -> Duration {
    Duration::from_millis(n)
}

const BACKUP: NodeId = NodeId(1);

impl Pair {
    fn copy(of: RequestId, amount: u32, cx: &mut Cx<Self>) {
        cx.send(BACKUP, Msg::Copy { of, amount });
        cx.set_timer(ms(40), Again { of, amount });
    }
}

impl Node for Pair {
    type Config = ();
    type Op = Op;
    type Ret = u32;
    type Msg = Msg;
    type Record = Added;
    type Timer = Again;

    fn new(_: NodeId, (): &()) -> Self {
        Self { sum: 0 }
    }

    fn on_start(&mut self, log: &[Added], _: &mut Cx<Self>) {
        self.sum = log.iter().map(|added| added.amount).sum();
    }

    fn on_request(&mut self, request: RequestId, op: Op, cx: &mut Cx<Self>) {
        match op {
            Op::Read => cx.reply(request, self.sum),
            Op::Add { amount } => {
                self.sum += amount;
                let at_ms = cx.wall().as_millis() as u64;
                cx.force(Added { amount, at_ms });
                Self::copy(request, amount, cx);
            }
        }
    }

    fn on_message(&mut self, from: NodeId, msg: Msg, cx: &mut Cx<Self>) {
        match msg {
            Msg::Copy { of, amount } => {
                self.sum += amount;
                cx.persist(Added { amount, at_ms: 0 });
                cx.send(from, Msg::Copied { of });
            }
            Msg::Copied { of } => {
                for amount in [5, 7] {
                    cx.cancel_timer(Again { of, amount });
                }
                cx.reply(of, self.sum);
            }
        }
    }

    fn on_timer(&mut self, again: Again, cx: &mut Cx<Self>) {
        Self::copy(again.of, again.amount, cx);
    }
}

/// A scenario of [`Pair`].
pub struct Pairs<F> {
    pub name: &'static str,
    pub shape: Shape,
    pub check: F,
}

impl<F: Fn(&Run<'_, Pair>) -> Verdict + Send + Sync + 'static> Scenario for Pairs<F> {
    type Node = Pair;

    fn name(&self) -> String {
        self.name.into()
    }

    fn shape(&self) -> Shape {
        self.shape.clone()
    }

    fn op(&self) -> impl Strategy<Value = Op> {
        prop_oneof![Just(Op::Read), Just(Op::Add { amount: 1 })]
    }

    fn cluster(&self, _: &Shape) -> impl Strategy<Value = Vec<()>> {
        Just(vec![(); 2])
    }

    fn shown(&self, node: &Pair) -> Option<String> {
        Some(format!("{node:?}"))
    }

    fn check(&self, run: &Run<'_, Pair>) -> Verdict {
        (self.check)(run)
    }
}
