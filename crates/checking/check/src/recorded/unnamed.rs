//! Handles *unnamed* operations: those whose argument and outcome are both unknown. Each may
//! account for one state change that no other operation explains.

use super::Recording;
use super::parse::Of;
use history::recorded::{Process, Recorded};
use history::value::{Scalar, Value};
use history::{Actor, Event, History, Outcome, ParsedHistory, What};
use rustc_hash::FxHashMap;
use std::collections::VecDeque;

/// An invocation that has no recorded argument, and that timed out or never completed.
#[derive(Clone)]
pub(super) struct Unnamed {
    pub(super) line: Recorded<'static>,
    /// The number of events that precede this invocation in the history.
    at: usize,
    /// The key of the operation's object, or `None` if the file has several objects and the line
    /// does not say which.
    pub(super) object: Option<Scalar>,
}

impl Unnamed {
    pub(super) fn new(line: &Recorded<'_>, at: usize, keyed: bool, own_keys: bool) -> Self {
        let key = line.key.as_ref().or(line.value.pair().map(|(key, _)| key));
        let object = match key {
            Some(_) if own_keys => Some(Scalar::Nil),
            Some(key) => Some(key.canonical()),
            None => (!keyed && !own_keys).then_some(Scalar::Nil),
        };
        Self { line: line.clone().into_owned(), at, object }
    }

    /// Parses the operation as if `argument` had been recorded.
    pub(super) fn with<Op: Recording>(&self, argument: &Scalar) -> Option<Op> {
        let value = match argument {
            Scalar::Nil => Value::Nil,
            Scalar::Bool(bool) => Value::Bool(*bool),
            Scalar::Int(int) => Value::Int(*int),
            Scalar::Word(word) => Value::Word((**word).into()),
            Scalar::Text(text) => Value::Text((**text).into()),
        };
        let mut line = self.line.clone();
        if Op::OWN_KEYS {
            line.key = line.key.or_else(|| Some(self.line.value.pair()?.0.clone()));
        }
        // A compare-and-set of any value to any other is a write.
        if line.f == "cas" {
            line.f = "write".into();
        }
        Op::asked(&line, &value).ok()
    }

    pub(super) fn describe(&self) -> String {
        format!("the :{} without an argument on line {}", self.line.f, self.line.line)
    }
}

/// Arguments for unnamed operations, chosen to explain the values that nothing else wrote.
pub(super) struct Assignment<Op> {
    /// For each unnamed operation, the operation with its chosen argument, or `None` if not needed.
    pub(super) operations: Vec<Option<Op>>,
    /// Whether some observed value is still unexplained. If so, no other choice of arguments could
    /// explain all values.
    pub(super) insufficient: bool,
}

/// Chooses arguments for unnamed writes. Each value that was observed before any known write of it
/// began is assigned to the earliest unused unnamed write, in order of observation.
pub(super) fn assign<Op: Recording>(
    history: &History<Of<Op>, Op::Ret>,
    unnamed: &[Unnamed],
    initial: Option<&Scalar>,
) -> Assignment<Op> {
    let operations = history.operations();
    let mut written: FxHashMap<(&Scalar, &Scalar), usize> = FxHashMap::default();
    let mut observed: FxHashMap<(&Scalar, &Scalar), usize> = FxHashMap::default();
    for operation in &operations {
        let Of { object, op } = operation.op;
        if let Some(value) = op.puts().filter(|_| !matches!(operation.outcome, Outcome::Fail)) {
            written.entry((object, value)).or_insert(operation.invoked);
        }
        let Outcome::Ok(ret) = operation.outcome else { continue };
        for value in op.saw(ret).into_iter().filter(|value| Some(*value) != initial) {
            let deadline = observed.entry((object, value)).or_insert(usize::MAX);
            *deadline = operation.completed.min(*deadline);
        }
    }
    let mut orphans: Vec<_> = observed
        .into_iter()
        .filter(|(value, deadline)| written.get(value).is_none_or(|begun| begun > deadline))
        .map(|(value, deadline)| (deadline, value))
        .collect();
    orphans.sort();
    let mut free: FxHashMap<&Scalar, VecDeque<usize>> = FxHashMap::default();
    for (nth, one) in unnamed.iter().enumerate() {
        let writes = one.with::<Op>(&Scalar::Int(0)).is_some_and(|op| op.puts().is_some());
        if let Some(object) = one.object.as_ref().filter(|_| writes) {
            free.entry(object).or_default().push_back(nth);
        }
    }
    let operations = unnamed.iter().map(|_| None).collect();
    let mut assignment = Assignment { operations, insufficient: false };
    for (deadline, (object, value)) in orphans {
        let free = free.get_mut(object);
        let early =
            free.filter(|free| free.front().is_some_and(|nth| unnamed[*nth].at <= deadline));
        match early.and_then(VecDeque::pop_front) {
            Some(nth) => assignment.operations[nth] = unnamed[nth].with(value),
            None => assignment.insufficient = true,
        }
    }
    assignment
}

/// Inserts unnamed operations into a history, as invocations that never complete. `operations` is
/// parallel to `unnamed`; a `None` entry is skipped.
pub(super) fn insert<Op, Ret>(
    told: ParsedHistory<Of<Op>, Ret>,
    unnamed: &[Unnamed],
    operations: Vec<Option<Op>>,
) -> ParsedHistory<Of<Op>, Ret> {
    let added = unnamed.iter().zip(operations).zip(0..).filter_map(|((one, op), nth)| {
        let Recorded { line, process, time, .. } = &one.line;
        let actor = Actor::Client(if let Process::Number(own) = process { *own as u16 } else { 0 });
        let what = What::Invoke(Of { object: one.object.clone()?, op: op? });
        let (at, call) = (time.unwrap_or_default(), *line as u32);
        Some((one.at, (Event { at, op: 0, actor, process: u32::MAX - nth, call, what }, call)))
    });
    let mut added = added.peekable();
    if added.peek().is_none() {
        return told;
    }
    let mut merged = ParsedHistory { history: History::new(), lines: Vec::new() };
    let (mut numbers, mut count) = (Vec::new(), 0);
    let mut push = |(mut event, line): (Event<Of<Op>, Ret>, u32), original: bool| {
        if let What::Invoke(_) = event.what {
            numbers.extend(original.then_some(count));
            (event.op, count) = (count, count + 1);
        } else {
            event.op = numbers[event.op as usize];
        }
        merged.history.events.push(event);
        merged.lines.push(line);
    };
    for (index, event) in told.history.events.into_iter().zip(told.lines).enumerate() {
        while let Some((_, new)) = added.next_if(|(at, _)| *at <= index) {
            push(new, false);
        }
        push(event, true);
    }
    added.for_each(|(_, new)| push(new, false));
    merged
}

/// Describes the first operation that has an unknown outcome and satisfies `lacks_value`.
pub(super) fn any_unknown<Op, Ret>(
    history: &History<Of<Op>, Ret>,
    lacks_value: impl Fn(&Op) -> bool,
) -> Option<String> {
    let lacks = |event: &&Event<Of<Op>, Ret>| match &event.what {
        What::Invoke(of) => lacks_value(&of.op),
        _ => false,
    };
    // Scan the events first: listing the operations is expensive, and most histories have no match.
    history.events.iter().find(lacks)?;
    let mut operations = history.operations().into_iter();
    let found = operations.find(|operation| {
        matches!(operation.outcome, Outcome::Info) && lacks_value(&operation.op.op)
    });
    Some(format!("the write without a value on line {}", found?.call))
}
