//! A Redis transaction that omits EXEC when the key has no value yet.
//!
//! # The bug
//!
//! After MULTI, commands are only queued. Without EXEC they never run, and are dropped with the
//! connection, although the client is told that they succeeded. No fault is needed.
//!
//! # Rules
//!
//! - On a request: `Watch` the row's key and `Get` it.
//! - On `Nil`: compute, then `Multi` and `Set`.
//! - On `Queued`: reply.

use super::stock::{Config, Durable, Op, Ret, Role, Row, View};
use node::{Cx, Node, NodeId, Observe, RequestId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Msg {
    WatchAndGet { request: RequestId, op: Op },
    Nil { request: RequestId, op: Op },
    MultiAndSet { request: RequestId, row: Row, ret: Ret },
    Queued { request: RequestId, ret: Ret },
}

/// A node of an inventory service.
#[derive(Debug)]
pub struct WatchWithoutExec {
    config: Config,
    /// Store: the queued write of each connection. Each request has its own connection.
    queued: BTreeMap<RequestId, Row>,
}

impl Node for WatchWithoutExec {
    type Config = Config;
    type Op = Op;
    type Ret = Ret;
    type Msg = Msg;
    type Record = ();
    type Timer = (RequestId, Op);

    fn new(_: NodeId, config: &Config) -> Self {
        Self { config: config.clone(), queued: BTreeMap::new() }
    }

    fn on_start(&mut self, _: &[()], _: &mut Cx<Self>) {}

    fn on_request(&mut self, request: RequestId, op: Op, cx: &mut Cx<Self>) {
        match self.config.role {
            Role::Worker => cx.send(self.config.store, Msg::WatchAndGet { request, op }),
            Role::Store => cx.retry(request, None),
        }
    }

    fn on_message(&mut self, from: NodeId, msg: Msg, cx: &mut Cx<Self>) {
        match msg {
            // The key never has a value, because EXEC is never sent.
            Msg::WatchAndGet { request, op } => cx.send(from, Msg::Nil { request, op }),
            Msg::Nil { request, op } if op.only_reads() => {
                cx.reply(request, Ret::Row(Row::OPENING));
            }
            Msg::Nil { request, op } => cx.set_timer(self.config.think, (request, op)),
            Msg::MultiAndSet { request, row, ret } => {
                self.queued.insert(request, row);
                cx.send(from, Msg::Queued { request, ret });
            }
            Msg::Queued { request, ret } => cx.reply(request, ret),
        }
    }

    fn on_timer(&mut self, (request, op): (RequestId, Op), cx: &mut Cx<Self>) {
        match Row::OPENING.after(op) {
            Some((row, ret)) => {
                cx.send(self.config.store, Msg::MultiAndSet { request, row, ret });
            }
            None => cx.fail(request, "sold out"),
        }
    }
}

impl Observe for WatchWithoutExec {
    type Durable = Durable;
    type View = View;

    fn durable(_: &[()]) -> Durable {
        Durable::default()
    }

    fn view(&self) -> View {
        View::default()
    }
}
