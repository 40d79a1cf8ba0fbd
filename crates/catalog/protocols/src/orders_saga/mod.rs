//! A saga: services run an order's steps one after another, and compensate them if it aborts.
//!
//! This follows Garcia-Molina and Salem, *Sagas* (SIGMOD 1987), with backward recovery (undoing)
//! until the customer is charged and forward recovery (retrying) afterwards. Clients call the
//! *orchestrator*, which keeps the saga log. The *services* (stock, payment, shipping) are
//! independent. The steps are reserve, charge, sell and ship.
//!
//! # Orchestrator
//!
//! - **11.1** Force (log and sync) `Started` before calling the first step, and `Done` before
//!   calling each later one. So the log covers every step that may have been called.
//! - **11.4** `Charge` is the *pivot*. Steps up to it can be refused and compensated. Later ones
//!   are retried until they succeed.
//! - **11.2** Until the pivot is known to be done, a refusal, a cancellation or a timeout aborts:
//!   force `Aborted`, then compensate in reverse order, **including the step in flight**.
//! - **11.3** A call is identified by (order, step, direction), and resent until it is answered.
//! - After a restart, each saga resumes from its log.
//! - Every request is answered with the order's final outcome.
//!
//! # Service
//!
//! - **11.3** Each step has a *row* that stores its outcome. The row is logged in the same record
//!   as the step's effect. A duplicate gets the same answer, even if that was a refusal.
//! - A compensation undoes the step if it was done, and updates the step's row in the same record.
//! - **11.10** A compensation for an unseen step leaves a tombstone, which makes the late step a
//!   no-op.
//!
//! # Costs
//!
//! A completed order takes 2 messages and 1 force per step, plus 5 forces at the orchestrator. A
//! refused charge takes 6 messages, 3 forces at services and 3 at the orchestrator.
//!
//! # Deviations
//!
//! - One `Done` record ends a step and starts the next.
//! - Compensations are idempotent, so they are not logged individually and `Ended` is not forced.
//!   After a restart, compensation starts over.
//! - The pivot has a compensation, for when its outcome is unknown.
//! - An order whose number has been seen before counts as a duplicate, whatever its contents.
//! - Rows are kept forever, since a duplicate can arrive at any time.
//!
//! # Guarantees
//!
//! Under any loss, duplication, reordering, pause, crash and power loss: every client sees the same
//! outcome. A completed order is paid, sold and shipped once, and a compensated one holds no stock
//! or coins. No account is overdrawn, and nothing is paid without a reservation. Once faults heal,
//! every order ends.
//!
//! A saga provides no isolation: an order can be refused because of another that is
//! later undone. A saga also cannot undo a step that has no compensation, or finish while a service
//! is down.

mod orchestrator;
mod service;
#[cfg(test)]
mod tests;

use super::orders::{Cause, Config, Durable, End, Move, Op, Order, Ret, Role, Step, View};
use node::{Cx, Node, NodeId, Observe, RequestId};
use orchestrator::Orchestrator;
use serde::{Deserialize, Serialize};
use service::Service;

/// The last step that may be refused. Once it succeeds, the order always completes.
const PIVOT: Step = Step::Charge;

/// A message between nodes.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Msg {
    /// Orchestrator to service: run this step.
    Do { step: Step, order: Order },
    /// Service to orchestrator: the step is done, or permanently refused.
    Did { step: Step, number: u32, done: bool },
    /// Orchestrator to service: undo this step, or prevent it.
    Compensate { step: Step, order: Order },
    /// Service to orchestrator: the step is undone or never ran, and will not run later.
    Compensated { step: Step, number: u32 },
}

/// A log record.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Record {
    /// Orchestrator: an order was placed, so its first step may be called.
    Started { order: Order },
    /// Orchestrator: the step is done, and the next one may be called.
    Done { number: u32, step: Step },
    /// Orchestrator: the order is aborted. `unwind` and all earlier steps need compensation.
    Aborted { number: u32, cause: Cause, unwind: Option<Step> },
    /// Orchestrator: every compensation has been answered.
    Ended { number: u32 },
    /// Service: a step ran, or was refused if `done` is false.
    Did { step: Step, order: Order, done: bool },
    /// Service: a step was compensated. `undone` is false if there was nothing to undo.
    Undid { step: Step, order: Order, undone: bool },
}

/// A timer.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Timer {
    /// Orchestrator: the current call is unanswered.
    Call(u32),
    /// Orchestrator: the order has not been paid in time.
    Patience(u32),
}

/// One node of an order service.
#[derive(Debug)]
pub enum Saga {
    Orchestrator(Orchestrator),
    Service(Service),
}

type Context = Cx<Saga>;

impl Node for Saga {
    type Config = Config;
    type Op = Op;
    type Ret = Ret;
    type Msg = Msg;
    type Record = Record;
    type Timer = Timer;

    fn new(_: NodeId, config: &Config) -> Self {
        match config.role {
            Role::Orchestrator => Self::Orchestrator(Orchestrator::new(config)),
            _ => Self::Service(Service::new(config)),
        }
    }

    fn on_start(&mut self, log: &[Record], cx: &mut Context) {
        match self {
            Self::Orchestrator(orchestrator) => orchestrator.on_start(log, cx),
            Self::Service(service) => service.on_start(log),
        }
    }

    fn on_request(&mut self, request: RequestId, op: Op, cx: &mut Context) {
        match self {
            Self::Orchestrator(orchestrator) => orchestrator.on_request(request, op, cx),
            Self::Service(_) => cx.retry(request, None),
        }
    }

    fn on_message(&mut self, from: NodeId, msg: Msg, cx: &mut Context) {
        match (self, msg) {
            (Self::Service(service), Msg::Do { step, order }) => {
                service.on_do(from, step, order, cx);
            }
            (Self::Service(service), Msg::Compensate { step, order }) => {
                service.on_compensate(from, step, order, cx);
            }
            (Self::Orchestrator(orchestrator), Msg::Did { step, number, done }) => {
                orchestrator.on_did(step, number, done, cx);
            }
            (Self::Orchestrator(orchestrator), Msg::Compensated { step, number }) => {
                orchestrator.on_compensated(step, number, cx);
            }
            (_, _) => {} // for another role: the cluster is misconfigured
        }
    }

    fn on_timer(&mut self, timer: Timer, cx: &mut Context) {
        match (self, timer) {
            (Self::Orchestrator(orchestrator), Timer::Call(number)) => {
                orchestrator.call(number, cx);
            }
            (Self::Orchestrator(orchestrator), Timer::Patience(number)) => {
                orchestrator.abort(number, Cause::Late, cx);
            }
            (Self::Service(_), _) => {} // it sets none
        }
    }
}

impl Observe for Saga {
    type Durable = Durable;
    type View = View;

    fn durable(log: &[Record]) -> Durable {
        let mut durable = Durable::default();
        for record in log {
            match *record {
                Record::Did { step, order, done: true } => {
                    durable.moves.push(Move { step, back: false, order });
                }
                Record::Undid { step, order, undone: true } => {
                    durable.moves.push(Move { step, back: true, order });
                }
                Record::Done { number, step } if step.next().is_none() => {
                    durable.ends.push((number, End::Completed));
                }
                Record::Aborted { number, .. } => durable.ends.push((number, End::Compensated)),
                _ => {}
            }
        }
        durable
    }

    fn view(&self) -> View {
        match self {
            Self::Orchestrator(orchestrator) => orchestrator.view(),
            Self::Service(service) => service.view(),
        }
    }
}
