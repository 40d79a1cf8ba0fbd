//! Generates the histories of the speed benchmark, valid or with one error.
//!
//! At each step a random client invokes, applies or completes its operation, so an operation lasts
//! about two steps per client.

#[path = "numbers.rs"]
mod numbers;

use checkers::models::{MutexOp, MutexRet, QueueOp, QueueRet, RegisterOp, RegisterRet};
use history::{Actor, Event, History, What};
pub use numbers::Numbers;
use std::collections::VecDeque;

/// The parameters of a generated history.
#[derive(Clone, Debug)]
pub struct Shape {
    pub operations: usize,
    pub clients: usize,
    pub keys: u64,
    /// The number of distinct values, or 0 for unique ones.
    pub values: u64,
    /// The operations per thousand that time out before taking effect. As many time out afterwards.
    pub lost: u64,
    /// The position, in percent, of a stale read or a double acquisition.
    pub wrong_at: Option<usize>,
    /// The percentages of reads, writes and compare-and-sets.
    pub mix: [u64; 3],
    pub seed: u64,
}

impl Shape {
    pub fn new(operations: usize, clients: usize) -> Self {
        let (keys, values, lost, wrong_at) = (1, 0, 0, None);
        Self { operations, clients, keys, values, lost, wrong_at, mix: [50, 35, 15], seed: 1 }
    }
}

/// A history under construction.
struct Recorder<Op, Ret> {
    events: Vec<Event<Op, Ret>>,
    begun: u32,
    /// Each client's process, and the next unused one.
    processes: Vec<u32>,
    next: u32,
}

impl<Op, Ret> Recorder<Op, Ret> {
    fn new(shape: &Shape) -> Self {
        let events = Vec::with_capacity(2 * shape.operations);
        let processes = (0..shape.clients as u32).collect();
        Self { events, begun: 0, processes, next: shape.clients as u32 }
    }

    fn line(&mut self, client: usize, op: u32, what: What<Op, Ret>) {
        let (at, process) = (self.events.len() as u64, self.processes[client]);
        if matches!(what, What::Info) {
            self.processes[client] = self.next;
            self.next += 1;
        }
        let actor = Actor::Client(client as u16);
        self.events.push(Event { at, op, actor, process, call: op, what });
    }

    fn invoke(&mut self, client: usize, op: Op) -> u32 {
        self.begun += 1;
        self.line(client, self.begun - 1, What::Invoke(op));
        self.begun - 1
    }
}

#[derive(Clone)]
enum Phase<Op, Ret> {
    Idle,
    Invoked(u32, Op),
    Done(u32, Ret),
}

/// Runs clients against `state`. An operation that times out may still take effect later.
fn simulate<State, Op: Clone, Ret: Clone>(
    shape: &Shape,
    mut state: State,
    mut draw: impl FnMut(&mut Numbers, &State) -> Op,
    apply: impl Fn(&mut State, &Op) -> Ret,
) -> History<Op, Ret> {
    let mut numbers = Numbers(shape.seed);
    let mut recorder = Recorder::new(shape);
    let mut clients = vec![Phase::Idle; shape.clients];
    let mut ghosts = Vec::new();
    let lost = |numbers: &mut Numbers| shape.lost > 0 && numbers.below(1000) < shape.lost;
    // Each operation has two events.
    while recorder.events.len() < 2 * shape.operations {
        let who = numbers.below(shape.clients as u64) as usize;
        clients[who] = match std::mem::replace(&mut clients[who], Phase::Idle) {
            Phase::Idle if recorder.begun as usize >= shape.operations => Phase::Idle,
            Phase::Idle => {
                let op = draw(&mut numbers, &state);
                Phase::Invoked(recorder.invoke(who, op.clone()), op)
            }
            Phase::Invoked(number, op) if lost(&mut numbers) => {
                recorder.line(who, number, What::Info);
                ghosts.extend((numbers.below(2) == 0).then_some(op));
                Phase::Idle
            }
            Phase::Invoked(number, op) => {
                let ret = apply(&mut state, &op);
                if lost(&mut numbers) {
                    recorder.line(who, number, What::Info);
                    Phase::Idle
                } else {
                    Phase::Done(number, ret)
                }
            }
            Phase::Done(number, ret) => {
                recorder.line(who, number, What::Ok(ret));
                Phase::Idle
            }
        };
        if !ghosts.is_empty() && numbers.below(200) == 0 {
            let which = numbers.below(ghosts.len() as u64) as usize;
            apply(&mut state, &ghosts.swap_remove(which));
        }
    }
    History { events: recorder.events }
}

/// Returns a function that draws the values to write.
fn values(shape: &Shape) -> impl FnMut(&mut Numbers) -> u64 {
    let mut unique = 0;
    move |numbers| {
        unique += 1;
        if shape.values > 0 { 1 + numbers.below(shape.values) } else { unique }
    }
}

pub type Registers = History<(u64, RegisterOp), RegisterRet>;

/// Returns a history of registers that start at 0, a value that is never written.
pub fn registers(shape: &Shape) -> Registers {
    let mut new = values(shape);
    let draw = |numbers: &mut Numbers, values: &Vec<u64>| {
        let key = numbers.below(shape.keys);
        let op = match numbers.below(100) {
            draw if draw < shape.mix[0] => RegisterOp::Read,
            draw if draw < shape.mix[0] + shape.mix[1] => RegisterOp::Write(new(numbers)),
            _ if shape.values == 0 => RegisterOp::CompareAndSet(values[key as usize], new(numbers)),
            _ => RegisterOp::CompareAndSet(new(numbers), new(numbers)),
        };
        (key, op)
    };
    let mut history = simulate(shape, vec![0; shape.keys as usize], draw, |values, (key, op)| {
        let value = &mut values[*key as usize];
        match op {
            RegisterOp::Read => RegisterRet::Value(*value),
            RegisterOp::CompareAndSet(old, _) if value != old => RegisterRet::Refused,
            RegisterOp::Write(new) | RegisterOp::CompareAndSet(_, new) => {
                *value = *new;
                RegisterRet::Done
            }
        }
    });
    if let Some(percent) = shape.wrong_at {
        make_stale(&mut history, percent);
    }
    history
}

/// Makes the first suitable read after `percent` of the history return a value that was overwritten
/// before it began.
fn make_stale(history: &mut Registers, percent: usize) {
    let operations = history.operations();
    let from = history.events.len() * percent / 100;
    let written =
        |operation: &history::Operation<'_, (u64, RegisterOp), RegisterRet>| match operation.op.1 {
            RegisterOp::Write(value) if operation.completed != usize::MAX => Some(value),
            _ => None,
        };
    for (nth, read) in operations.iter().enumerate() {
        let is_read = read.op.1 == RegisterOp::Read && read.completed != usize::MAX;
        if read.invoked < from || !is_read {
            continue;
        }
        let before =
            || operations[..nth].iter().rev().take(400).filter(|earlier| earlier.op.0 == read.op.0);
        let last =
            before().find(|earlier| written(earlier).is_some() && earlier.completed < read.invoked);
        let stale = last.and_then(|last| {
            before().filter(|earlier| earlier.completed < last.invoked).find_map(written)
        });
        if let Some(stale) = stale {
            let completed = read.completed;
            history.events[completed].what = What::Ok(RegisterRet::Value(stale));
            return;
        }
    }
    panic!("no read can be stale");
}

/// Returns a history of one register.
pub fn register(shape: &Shape) -> History<RegisterOp, RegisterRet> {
    registers(shape).project(|(_, op)| Some(op.clone()), |_, ret| Some(ret.clone()))
}

/// Returns a history of a blocking lock. Some clients may still be waiting at the end.
pub fn lock(shape: &Shape) -> History<MutexOp, MutexRet> {
    let mut numbers = Numbers(shape.seed);
    let mut recorder = Recorder::new(shape);
    let mut clients = vec![Phase::Idle; shape.clients];
    let mut holds = vec![false; shape.clients];
    let mut holder: Option<usize> = None;
    let mut wrong_after = shape.wrong_at.map(|percent| shape.operations * percent / 100);
    loop {
        let over = recorder.begun as usize >= shape.operations;
        let stuck = |(who, phase): (usize, &Phase<MutexOp, MutexRet>)| match phase {
            Phase::Idle => true,
            Phase::Invoked(_, MutexOp::Acquire(_)) => holder.is_some_and(|other| other != who),
            _ => false,
        };
        if over && clients.iter().enumerate().all(stuck) {
            return History { events: recorder.events };
        }
        let who = numbers.below(shape.clients as u64) as usize;
        let owner = who as u64;
        clients[who] = match std::mem::replace(&mut clients[who], Phase::Idle) {
            Phase::Idle if over => Phase::Idle,
            Phase::Idle => {
                let op = if holds[who] { MutexOp::Release(owner) } else { MutexOp::Acquire(owner) };
                Phase::Invoked(recorder.invoke(who, op), op)
            }
            Phase::Invoked(number, op @ MutexOp::Acquire(_)) if holder.is_some() => {
                // The lock is certainly held until this call returns.
                let certain = holder
                    .is_some_and(|other| holds[other] && matches!(clients[other], Phase::Idle));
                if certain && wrong_after.is_some_and(|after| recorder.begun as usize >= after) {
                    wrong_after = None;
                    recorder.line(who, number, What::Ok(MutexRet::Done));
                    holds[who] = true;
                    Phase::Idle
                } else {
                    Phase::Invoked(number, op)
                }
            }
            Phase::Invoked(number, op) => {
                holder = matches!(op, MutexOp::Acquire(_)).then_some(who);
                Phase::Done(number, MutexRet::Done)
            }
            Phase::Done(number, ret) => {
                recorder.line(who, number, What::Ok(ret));
                holds[who] = holder == Some(who);
                Phase::Idle
            }
        };
    }
}

/// Returns a queue history in which half of the operations are enqueues.
pub fn queue(shape: &Shape) -> History<QueueOp, QueueRet> {
    let mut new = values(shape);
    let draw = |numbers: &mut Numbers, _: &VecDeque<u64>| match numbers.below(2) {
        0 => QueueOp::Enqueue(new(numbers)),
        _ => QueueOp::Dequeue,
    };
    simulate(shape, VecDeque::new(), draw, |queue, op| match op {
        QueueOp::Enqueue(value) => {
            queue.push_back(*value);
            QueueRet::Done
        }
        QueueOp::Dequeue => queue.pop_front().map_or(QueueRet::Empty, QueueRet::Value),
    })
}
