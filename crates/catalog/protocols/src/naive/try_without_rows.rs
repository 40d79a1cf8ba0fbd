//! Try-confirm-cancel without a per-order row at each service.
//!
//! # The bug
//!
//! A service with no record of an order cannot recognize a duplicate. A repeated try reserves twice
//! and leaks one reservation; a repeated confirm sells twice. A cancel that overtakes its try, or
//! reaches a service that refused, releases what was never reserved. The overtaken try is then
//! never undone. A coordinator crash forgets which services were called.
//!
//! # Rules
//!
//! - On an order: try at every service. If all succeed, confirm at each and reply.
//! - If one refuses: cancel at the others and reply.
//! - Services execute every call they receive.

use crate::orders::{Cause, Config, Durable, Move, Op, Order, Ret, Role, Step, View};
use crate::orders_tcc::{BRANCHES, Call, step};
use node::{Cx, Node, NodeId, Observe, RequestId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Msg {
    Call { call: Call, order: Order },
    Tried { branch: Role, order: Order, done: bool },
}

#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Record {
    Called { call: Call, branch: Role, order: Order },
}

/// The state of a running or finished order.
#[derive(Debug, Default)]
struct Progress {
    asked: Vec<RequestId>,
    tried: Vec<Role>,
    ended: Option<Ret>,
}

/// One node of an order service.
#[derive(Debug)]
pub struct TryWithoutRows {
    config: Config,
    orders: BTreeMap<u32, Progress>,
    /// Service: the amount taken from each account.
    taken: BTreeMap<u16, i64>,
}

impl TryWithoutRows {
    fn tell(&self, branches: &[Role], call: Call, order: Order, cx: &mut Cx<Self>) {
        for branch in branches {
            let to = match branch {
                Role::Stock => Step::Reserve,
                Role::Payment => Step::Charge,
                _ => Step::Ship,
            };
            cx.send(to.at(&self.config), Msg::Call { call, order });
        }
    }

    fn apply(&mut self, record: &Record) {
        let Record::Called { call, branch, order } = record;
        if let Some((account, amount)) = step(*call, *branch).and_then(|step| step.takes(order)) {
            let amount = if *call == Call::Cancel { -amount } else { amount };
            *self.taken.entry(account).or_default() += amount;
        }
    }
}

impl Node for TryWithoutRows {
    type Config = Config;
    type Op = Op;
    type Ret = Ret;
    type Msg = Msg;
    type Record = Record;
    type Timer = ();

    fn new(_: NodeId, config: &Config) -> Self {
        Self { config: config.clone(), orders: BTreeMap::new(), taken: BTreeMap::new() }
    }

    fn on_start(&mut self, log: &[Record], _: &mut Cx<Self>) {
        log.iter().for_each(|record| self.apply(record));
    }

    fn on_request(&mut self, request: RequestId, op: Op, cx: &mut Cx<Self>) {
        if self.config.role != Role::Orchestrator {
            return cx.retry(request, None);
        }
        match (op, self.orders.get_mut(&op.number())) {
            (_, Some(Progress { ended: Some(ret), .. })) => cx.reply(request, *ret),
            (_, Some(progress)) => progress.asked.push(request),
            (Op::Place { order }, None) => {
                let progress = Progress { asked: vec![request], ..Progress::default() };
                self.orders.insert(order.number, progress);
                self.tell(&BRANCHES, Call::Try, order, cx);
            }
            (Op::Cancel { .. }, None) => cx.reply(request, Ret::Unknown),
        }
    }

    fn on_message(&mut self, from: NodeId, msg: Msg, cx: &mut Cx<Self>) {
        match msg {
            Msg::Call { call, order } => {
                let branch = self.config.role;
                let needs = step(Call::Try, branch).and_then(|step| step.takes(&order));
                let done = super::has_enough(&self.config, &self.taken, needs);
                if call != Call::Try || done {
                    let record = Record::Called { call, branch, order };
                    self.apply(&record);
                    cx.force(record);
                }
                if call == Call::Try {
                    cx.send(from, Msg::Tried { branch, order, done });
                }
            }
            Msg::Tried { branch, order, done } => {
                let Some(progress) = self.orders.get_mut(&order.number) else { return };
                if progress.ended.is_some() {
                    return;
                }
                progress.tried.push(branch);
                let (ret, call) = match branch {
                    _ if done && progress.tried.len() < BRANCHES.len() => return,
                    _ if done => (Ret::Completed, Call::Confirm),
                    Role::Stock => (Ret::Compensated { cause: Cause::SoldOut }, Call::Cancel),
                    _ => (Ret::Compensated { cause: Cause::Declined }, Call::Cancel),
                };
                progress.ended = Some(ret);
                progress.asked.drain(..).for_each(|request| cx.reply(request, ret));
                let others = BRANCHES.into_iter().filter(|other| done || *other != branch);
                self.tell(&others.collect::<Vec<_>>(), call, order, cx);
            }
        }
    }

    fn on_timer(&mut self, (): (), _: &mut Cx<Self>) {}
}

impl Observe for TryWithoutRows {
    type Durable = Durable;
    type View = View;

    fn durable(log: &[Record]) -> Durable {
        let moved = |record: &Record| {
            let Record::Called { call, branch, order } = *record;
            let step = step(call, branch)?;
            Some(Move { step, back: call == Call::Cancel, order })
        };
        Durable { moves: log.iter().filter_map(moved).collect(), ..Durable::default() }
    }

    fn view(&self) -> View {
        let open = self.orders.iter().filter(|(_, progress)| progress.ended.is_none());
        View { open: open.map(|(number, _)| *number).collect(), taken: self.taken.clone() }
    }
}
