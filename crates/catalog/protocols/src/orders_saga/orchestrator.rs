//! The orchestrator, which keeps the saga log and drives each order.

use super::{Cause, Config, Context, Msg, Op, Order, PIVOT, Record, Ret, Step, Timer, View};
use node::RequestId;
use std::collections::{BTreeMap, BTreeSet};

/// An order's phase.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Phase {
    /// Running this step. All earlier steps are done.
    Forward(Step),
    /// Compensating this step. No later step is still in effect.
    Back(Step, Cause),
    Ended(Ret),
}

#[derive(Debug)]
struct Saga {
    order: Order,
    phase: Phase,
    /// The requests waiting for the outcome.
    asked: BTreeSet<RequestId>,
}

/// Takes orders and drives them to completion.
#[derive(Debug)]
pub struct Orchestrator {
    config: Config,
    sagas: BTreeMap<u32, Saga>,
}

impl Orchestrator {
    pub(super) fn new(config: &Config) -> Self {
        Self { config: config.clone(), sagas: BTreeMap::new() }
    }

    /// Replays the log and resumes every unfinished saga.
    pub(super) fn on_start(&mut self, log: &[Record], cx: &mut Context) {
        log.iter().for_each(|record| self.apply(record));
        for number in self.open().collect::<Vec<_>>() {
            if let Some(Phase::Back(..)) = self.phase(number) {
                cx.mark("a restarted orchestrator found an order to unwind");
            } else {
                cx.mark("a restarted orchestrator found an order under way");
                cx.set_timer(self.config.patience, Timer::Patience(number));
            }
            self.call(number, cx);
        }
    }

    /// Applies a record, both when it is first written and during recovery.
    fn apply(&mut self, record: &Record) {
        let (number, phase) = match *record {
            Record::Started { order } => {
                let phase = Phase::Forward(Step::Reserve);
                self.sagas.insert(order.number, Saga { order, phase, asked: BTreeSet::new() });
                return;
            }
            Record::Done { number, step } => {
                (number, step.next().map_or(Phase::Ended(Ret::Completed), Phase::Forward))
            }
            Record::Aborted { number, cause, unwind } => (number, back(unwind, cause)),
            Record::Ended { number } => match self.sagas.get(&number).map(|saga| saga.phase) {
                Some(Phase::Back(_, cause)) => (number, back(None, cause)),
                _ => return,
            },
            Record::Did { .. } | Record::Undid { .. } => return, // a service's
        };
        if let Some(saga) = self.sagas.get_mut(&number) {
            saga.phase = phase;
        }
    }

    fn force(&mut self, record: Record, cx: &mut Context) {
        self.apply(&record);
        cx.force(record);
    }

    pub(super) fn on_request(&mut self, request: RequestId, op: Op, cx: &mut Context) {
        match op {
            Op::Place { order } if !self.sagas.contains_key(&order.number) => {
                self.force(Record::Started { order }, cx);
                cx.set_timer(self.config.patience, Timer::Patience(order.number));
                self.call(order.number, cx);
            }
            Op::Place { .. } => {}
            Op::Cancel { number } => self.abort(number, Cause::Cancelled, cx),
        }
        match self.sagas.get_mut(&op.number()) {
            None => cx.reply(request, Ret::Unknown),
            Some(Saga { phase: Phase::Ended(ret), .. }) => cx.reply(request, *ret),
            Some(saga) => {
                saga.asked.insert(request);
            }
        }
    }

    /// Sends an order's next call and sets the resend timer, or replies if the order has ended.
    pub(super) fn call(&mut self, number: u32, cx: &mut Context) {
        let Some(saga) = self.sagas.get_mut(&number) else { return };
        let order = saga.order;
        let (step, msg) = match saga.phase {
            Phase::Forward(step) => (step, Msg::Do { step, order }),
            Phase::Back(step, _) => (step, Msg::Compensate { step, order }),
            Phase::Ended(ret) => {
                cx.cancel_timer(Timer::Call(number));
                cx.cancel_timer(Timer::Patience(number));
                let asked = std::mem::take(&mut saga.asked);
                return asked.into_iter().for_each(|request| cx.reply(request, ret));
            }
        };
        cx.send(step.at(&self.config), msg);
        cx.set_timer(self.config.resend, Timer::Call(number));
    }

    /// Handles the response to the current step, and ignores any other.
    pub(super) fn on_did(&mut self, step: Step, number: u32, done: bool, cx: &mut Context) {
        if self.phase(number) != Some(Phase::Forward(step)) {
            return;
        }
        match step {
            _ if done => {
                self.force(Record::Done { number, step }, cx);
                self.call(number, cx);
            }
            Step::Reserve => self.abort(number, Cause::SoldOut, cx),
            _ => self.abort(number, Cause::Declined, cx),
        }
    }

    /// Aborts an order, unless its pivot step (the charge) is known to be done.
    pub(super) fn abort(&mut self, number: u32, cause: Cause, cx: &mut Context) {
        let step = match self.phase(number) {
            Some(Phase::Forward(step)) if step <= PIVOT => step,
            Some(Phase::Forward(_)) => return cx.mark("it was too late to give an order up"),
            _ => return,
        };
        // A refused step needs no compensation, but an unanswered one may have run.
        let unwind = match cause {
            Cause::SoldOut | Cause::Declined => step.before(),
            Cause::Cancelled | Cause::Late => Some(step),
        };
        match cause {
            Cause::SoldOut => cx.mark("an order was sold out"),
            Cause::Declined => cx.mark("the pivot was refused"),
            Cause::Cancelled => cx.mark("an order was called off"),
            Cause::Late => cx.mark("an order was given up for lack of answers"),
        }
        self.force(Record::Aborted { number, cause, unwind }, cx);
        self.call(number, cx);
    }

    /// Moves on to compensating the previous step.
    pub(super) fn on_compensated(&mut self, step: Step, number: u32, cx: &mut Context) {
        let Some(saga) = self.sagas.get_mut(&number) else { return };
        let Phase::Back(last, cause) = saga.phase else { return };
        if last != step {
            return;
        }
        saga.phase = back(step.before(), cause);
        if let Phase::Ended(_) = saga.phase {
            cx.persist(Record::Ended { number });
        }
        self.call(number, cx);
    }

    fn phase(&self, number: u32) -> Option<Phase> {
        self.sagas.get(&number).map(|saga| saga.phase)
    }

    fn open(&self) -> impl Iterator<Item = u32> {
        let open = |saga: &Saga| !matches!(saga.phase, Phase::Ended(_));
        self.sagas.iter().filter(move |(_, saga)| open(saga)).map(|(number, _)| *number)
    }

    pub(super) fn view(&self) -> View {
        View { open: self.open().collect(), ..View::default() }
    }
}

/// Returns the phase that starts compensating at the step `unwind`, or the final phase if there is
/// nothing to undo.
fn back(unwind: Option<Step>, cause: Cause) -> Phase {
    match unwind {
        Some(step) => Phase::Back(step, cause),
        None => Phase::Ended(Ret::Compensated { cause }),
    }
}
