//! Simulates concurrent clients of a correct system.

use crate::numbers::Numbers;
use serde_json::Value;

/// The number of concurrent clients.
pub const CLIENTS: usize = 5;

/// One in so many operations times out. Half of those take effect.
const TIMEOUTS: u64 = 100;

/// The moment at which an operation reaches the system.
pub struct Turn<'a> {
    numbers: &'a mut Numbers,
    pub client: usize,
    /// A positive number that no other operation has. It grows with each turn.
    pub unique: u64,
    /// Whether the operation takes effect. If not, it must leave the system unchanged.
    pub applies: bool,
    /// Whether the client gets a response.
    pub answered: bool,
    /// Whether this is the client's final operation, which follows all others.
    pub last: bool,
}

impl Turn<'_> {
    pub fn below(&mut self, bound: u64) -> u64 {
        self.numbers.below(bound)
    }
}

/// An operation. In its values, a string that starts with a colon is a keyword.
pub struct Operation {
    pub f: &'static str,
    pub argument: Value,
    /// `None` if it failed.
    pub result: Option<Value>,
}

impl Operation {
    pub fn ok(f: &'static str, argument: Value, result: Value) -> Self {
        Self { f, argument, result: Some(result) }
    }

    /// Returns an operation whose completion repeats its argument.
    pub fn update(f: &'static str, argument: Value) -> Self {
        Self::ok(f, argument.clone(), argument)
    }

    pub fn read(result: Value) -> Self {
        Self::ok("read", Value::Null, result)
    }
}

/// A sequential system, which chooses and executes one operation at each turn.
pub type Workload = Box<dyn FnMut(&mut Turn<'_>) -> Operation>;

/// A line of a history.
#[derive(Clone, Default)]
pub struct Line {
    pub process: usize,
    /// The operation's number, counted by invocations.
    pub op: usize,
    /// `invoke`, `ok`, `fail` or `info`.
    pub kind: &'static str,
    pub f: &'static str,
    pub value: Value,
    pub last: bool,
}

enum Phase {
    Idle,
    /// The index of the invocation, whose function and value are chosen when it takes effect.
    Invoked(usize),
    Executed(Line),
}

/// Returns a history in which clients take random turns to invoke, execute and complete operations.
pub fn lines(mut workload: Workload, operations: usize, timeouts: bool) -> Vec<Line> {
    let mut numbers = Numbers(1);
    let mut phases: [Phase; CLIENTS] = std::array::from_fn(|_| Phase::Idle);
    let mut processes: [usize; CLIENTS] = std::array::from_fn(|client| client);
    let mut lines: Vec<Line> = Vec::with_capacity(2 * operations);
    let (mut invoked, mut unique, mut completed) = (0, 0, 0);
    let ordinary = operations.saturating_sub(CLIENTS);
    while completed < operations {
        let last = completed >= ordinary;
        let client = if last { completed - ordinary } else { numbers.below(CLIENTS as u64) as _ };
        let process = processes[client];
        phases[client] = match std::mem::replace(&mut phases[client], Phase::Idle) {
            Phase::Idle if invoked == ordinary && !last => Phase::Idle,
            Phase::Idle => {
                lines.push(Line { process, op: invoked, kind: "invoke", last, ..Line::default() });
                invoked += 1;
                Phase::Invoked(lines.len() - 1)
            }
            Phase::Invoked(index) => {
                let answered = !timeouts || last || numbers.below(TIMEOUTS) != 0;
                let applies = answered || numbers.below(2) == 0;
                unique += 1;
                let numbers = &mut numbers;
                let mut turn = Turn { numbers, client, unique, applies, answered, last };
                let Operation { f, argument, result } = workload(&mut turn);
                let (kind, value) = match result {
                    _ if !answered => ("info", argument.clone()),
                    Some(result) => ("ok", result),
                    None => ("fail", argument.clone()),
                };
                (lines[index].f, lines[index].value) = (f, argument);
                Phase::Executed(Line { process, op: lines[index].op, kind, f, value, last })
            }
            Phase::Executed(line) => {
                processes[client] += if line.kind == "info" { CLIENTS } else { 0 };
                lines.push(line);
                completed += 1;
                Phase::Idle
            }
        };
    }
    lines
}
