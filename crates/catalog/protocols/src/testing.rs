//! Fixtures that the unit tests of several protocols share.

use node::testing::{Machine, answers};
use node::{Answer, EffectKind, Node, NodeId, RequestId};
use std::time::Duration;

pub(crate) const CLIENT: NodeId = NodeId(9);

pub(crate) fn request(call: u32) -> RequestId {
    RequestId { client: CLIENT, call }
}

pub(crate) fn request_of(client: u16, call: u32) -> RequestId {
    RequestId { client: NodeId(client), call }
}

/// Creates a test node that leaves coverage marks out of the effects that it returns.
pub(crate) fn unmarked<N: Node>(id: NodeId, config: N::Config) -> Machine<N> {
    let mut machine = Machine::new(id, config);
    machine.ignore = &[EffectKind::Mark];
    machine
}

/// Returns the responses that a node has sent to clients, each with its call number.
pub(crate) fn answered<N: Node>(node: &Machine<N>) -> Vec<(u32, N::Ret)> {
    let ret = |(request, answer): (RequestId, _)| match answer {
        Answer::Ok(ret) => (request.call, ret),
        other => panic!("{other:?}"),
    };
    answers(&node.done).into_iter().map(ret).collect()
}

pub(crate) fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

/// An order and the three services that process it.
pub(crate) mod orders {
    use super::{NodeId, ms};
    use crate::orders::{Config, Order, Role};

    pub(crate) const STOCK: NodeId = NodeId(1);
    pub(crate) const PAYMENT: NodeId = NodeId(2);
    pub(crate) const SHIPPING: NodeId = NodeId(3);
    pub(crate) const ORDER: Order = Order { number: 7, customer: 1, item: 0, quantity: 2 };
    pub(crate) const NUMBER: u32 = ORDER.number;

    pub(crate) fn config(role: Role) -> Config {
        Config {
            role,
            stock: STOCK,
            payment: PAYMENT,
            shipping: SHIPPING,
            opening: 3,
            resend: ms(10),
            patience: ms(100),
            locks: None,
        }
    }
}

/// A store, a worker and the sale of one item.
pub(crate) mod stock {
    use crate::stock::{Config, Item, Op, Ret, Role};
    use node::{Effect, Node, NodeId};
    use std::time::Duration;

    pub(crate) const STORE: NodeId = NodeId(0);
    pub(crate) const WORKER: NodeId = NodeId(1);
    pub(crate) const ASKER: NodeId = NodeId(5);
    pub(crate) const ITEM: Item = Item(0);
    pub(crate) const SELL: Op = Op::Sell { item: ITEM };
    pub(crate) const THINK: Duration = Duration::from_millis(2);
    pub(crate) const PATIENCE: Duration = Duration::from_millis(50);
    pub(crate) const SOLD: Ret = Ret::Sold { number: 1 };

    pub(crate) fn config(role: Role) -> Config {
        let backoff = Duration::from_millis(5);
        Config { role, store: STORE, think: THINK, patience: PATIENCE, backoff, attempts: 2 }
    }

    pub(crate) fn told<N: Node>(msg: N::Msg) -> Effect<N> {
        Effect::Send(ASKER, msg)
    }
}
