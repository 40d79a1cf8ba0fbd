//! Rewrites a history whose lines cannot be turned into events one at a time.
//!
//! The steps skip unknown functions, sort lines by time, decide what keys mean, add missing
//! invocations, expand `:drain` into dequeues, and copy missing arguments from completions. Any
//! guess that a step makes is reported as an assumption.

mod arguments;
mod drains;
mod times;

pub(super) use times::Origin;

use super::Recording;
use super::parse::{Doubts, Reading};
use super::source::{EventOrder, Occurrences, Pass};
use super::unnamed::Unnamed;
use history::recorded::{Assumptions, Kind, Misread, Problem, Process, Recorded};
use history::value::Value;
use rustc_hash::{FxHashMap, FxHashSet};
use std::collections::{BTreeMap, VecDeque};
use std::mem::replace;

/// Words that mark a function as state-changing if they occur in its name. If a checker does not
/// know such a function, it reports an error instead of skipping the function's lines.
const MUTATORS: [&str; 30] = [
    "add",
    "append",
    "cas",
    "clear",
    "dec",
    "decr",
    "decrement",
    "del",
    "delete",
    "deq",
    "dequeue",
    "deposit",
    "enq",
    "enqueue",
    "inc",
    "incr",
    "increment",
    "insert",
    "pop",
    "push",
    "put",
    "remove",
    "reset",
    "set",
    "sub",
    "transfer",
    "txn",
    "update",
    "withdraw",
    "write",
];

/// The type-erased items of [`Recording`] that this module needs, so that the module is compiled
/// only once.
pub(super) struct Grammar {
    reading: Reading,
    own_keys: bool,
    drains: bool,
    retold: bool,
    echoes: bool,
    takes_value: fn(&str) -> bool,
    is_keyed: fn(&Recorded<'_>) -> bool,
    /// Returns an error if the checker does not know the line's function.
    unknown_function: fn(&Recorded<'_>) -> Option<Problem>,
}

impl Grammar {
    pub(super) fn of<Op: Recording>(reading: Reading) -> Self {
        Self {
            reading,
            own_keys: Op::OWN_KEYS,
            drains: Op::DRAINS,
            retold: Op::RETOLD,
            echoes: Op::ECHOES,
            takes_value: Op::takes_value,
            is_keyed: Op::is_keyed,
            unknown_function: |line| {
                let problem = Op::asked(line, &Value::Nil).err();
                let drains = Op::DRAINS && line.f == "drain";
                problem.filter(|problem| matches!(problem, Problem::Function { .. }) && !drains)
            },
        }
    }

    /// Returns whether a line's value can be `[key value]`.
    pub(super) fn looks_keyed(&self, line: &Recorded<'_>) -> bool {
        let pair = line.value.pair().filter(|_| line.key.is_none());
        pair.is_some_and(|(key, _)| key.scalar().is_some()) && (self.is_keyed)(line)
            || self.is_surely_keyed(line)
    }

    /// Returns whether a line is an invocation with `[key nil]` whose function takes no argument.
    fn is_surely_keyed(&self, line: &Recorded<'_>) -> bool {
        line.kind == Kind::Invoke
            && matches!(line.value.pair(), Some((key, Value::Nil)) if *key != Value::Nil)
            && line.key.is_none()
            && !(self.takes_value)(&line.f)
            && (self.is_keyed)(line)
    }

    /// Returns whether an invocation lacks the argument that its function takes.
    fn is_blank(&self, line: &Recorded<'_>, keyed: bool) -> bool {
        let pairs = keyed || self.own_keys && line.key.is_none();
        (line.value == Value::Nil || pairs && matches!(line.value.pair(), Some((_, Value::Nil))))
            && (self.takes_value)(&line.f)
    }
}

/// Watches lines as they are streamed, to detect whether the history needs [`normalize`].
#[derive(Default)]
pub(super) struct Survey {
    pub(super) found: bool,
    /// Whether any line has a time.
    pub(super) timed: bool,
    /// Whether the first line looks like `[key value]`.
    keyed: bool,
    last: u64,
    begun: bool,
    functions: FxHashSet<String>,
}

impl Survey {
    pub(super) fn new(keyed: bool) -> Self {
        Self { keyed, ..Self::default() }
    }

    pub(super) fn sees(&mut self, grammar: &Grammar, line: &Recorded<'_>) -> bool {
        let invoked = line.kind == Kind::Invoke;
        if grammar.reading.skips_others && !self.functions.contains(&*line.f) {
            self.functions.insert(line.f.to_string());
            self.found |= (grammar.unknown_function)(line).is_some();
        }
        let other_shape = || match self.keyed {
            true => !grammar.looks_keyed(line),
            false => grammar.is_surely_keyed(line),
        };
        self.found |= line.time.is_some_and(|time| time < self.last)
            || !self.begun && !invoked && !grammar.reading.needs_invocations
            || line.key.is_some() && !grammar.own_keys
            || invoked
                && (grammar.is_blank(line, self.keyed)
                    || grammar.drains && line.f == "drain"
                    || other_shape());
        self.timed |= line.time.is_some();
        self.last = line.time.unwrap_or(self.last);
        self.begun = true;
        self.found
    }
}

/// A normalized history, whose lines can be turned into events one by one.
pub(super) struct Normal<'a> {
    pub(super) lines: Vec<Recorded<'a>>,
    /// Whether values are `[key value]` pairs.
    pub(super) keyed: bool,
    pub(super) unnamed: Vec<Unnamed>,
    pub(super) doubts: Doubts,
    /// The order that was not used, if the times contradict the order of the lines.
    pub(super) other_order: Option<EventOrder>,
}

/// Normalizes a history, given only the lines of its clients. See the module's docs for the steps.
pub(super) fn normalize<'a>(
    grammar: &Grammar,
    mut lines: Vec<Recorded<'a>>,
    origin: Origin,
    notes: &Assumptions,
    pass: &Pass,
) -> Result<Normal<'a>, Misread> {
    let mut doubts = Doubts::default();
    if grammar.reading.skips_others {
        doubts.omitted = skip_others(grammar, &mut lines, notes, pass)?;
    }
    let other_order;
    (doubts.ties, other_order) = times::sort(&mut lines, origin, notes)?;
    let invocations = lines.iter().any(|line| line.kind == Kind::Invoke);
    // Selects one line per operation: its invocation, or its completion if there are no
    // invocations.
    let leads = |line: &Recorded<'_>| line.kind == Kind::Invoke || !invocations;
    if !grammar.own_keys {
        resolve_keys(&mut lines, leads, notes, pass)?;
    }
    let keyed = are_keyed(grammar, lines.iter().filter(|line| leads(line)), notes);
    if !invocations && !grammar.reading.needs_invocations && !lines.is_empty() {
        notes.note("there are no invocations, so each operation began when its process was free");
        lines = with_invocations(grammar, keyed, lines);
    }
    if grammar.drains {
        lines = drains::expand(lines, keyed)?;
    }
    let incomplete = arguments::replace(grammar, keyed, &mut lines, notes, pass);
    doubts.omitted = doubts.omitted.or(incomplete);
    let (lines, unnamed) = arguments::fill(grammar, keyed, lines, notes)?;
    Ok(Normal { lines, keyed, unnamed, doubts, other_order })
}

/// Removes the lines of functions that the checker does not know. Returns a description of the
/// first removed operation that had an argument and may have taken effect.
fn skip_others(
    grammar: &Grammar,
    lines: &mut Vec<Recorded<'_>>,
    notes: &Assumptions,
    pass: &Pass,
) -> Result<Option<String>, Misread> {
    let mut known = FxHashSet::default();
    let mut skipped: BTreeMap<String, Occurrences> = BTreeMap::new();
    let (mut first, mut omitted) = (None, None);
    for (line, end) in lines.iter().zip(ends(lines)) {
        if known.contains(&*line.f) {
            continue;
        }
        let Some(problem) = (grammar.unknown_function)(line) else {
            known.insert(line.f.to_string());
            continue;
        };
        let misread = Misread { line: line.line, problem };
        let name = line.f.to_ascii_lowercase();
        if name.split(|c: char| !c.is_alphabetic()).any(|word| MUTATORS.contains(&word)) {
            return Err(misread);
        }
        first.get_or_insert(misread);
        skipped.entry(line.f.to_string()).or_default().add(line.line);
        let failed = end.is_some_and(|end| lines[end].kind == Kind::Fail);
        let argument = line.value.pair().map_or(&line.value, |(_, value)| value);
        if line.kind == Kind::Invoke && *argument != Value::Nil && !failed && omitted.is_none() {
            omitted = Some(format!("the skipped :{} on line {}", line.f, line.line));
        }
    }
    lines.retain(|line| known.contains(&*line.f));
    // If no reads remain, there is nothing to check: the history is meant for another checker.
    if let Some(first) = first.filter(|_| known.iter().all(|f| (grammar.takes_value)(f))) {
        return Err(first);
    }
    for (f, occurrences) in skipped {
        occurrences.note(notes, "line", |some| format!(":{f} changes nothing: skipped {some}"));
        pass.skipped.borrow_mut().insert(f);
    }
    Ok(omitted)
}

/// Drops the `:key` fields if no two operations have the same key. Such keys are request ids, not
/// names of objects.
fn resolve_keys(
    lines: &mut [Recorded<'_>],
    leads: impl Fn(&Recorded<'_>) -> bool,
    notes: &Assumptions,
    pass: &Pass,
) -> Result<(), Misread> {
    if lines.iter().all(|line| line.key.is_none()) {
        return Ok(());
    }
    // A client may learn an operation's key only from its result.
    for (invocation, end) in ends(lines).into_iter().enumerate() {
        if let (None, Some(end)) = (&lines[invocation].key, end) {
            lines[invocation].key = lines[end].key.clone();
        }
    }
    let mut seen = FxHashSet::default();
    let mut keys = lines.iter().filter(|line| leads(line)).filter_map(|line| line.key.as_ref());
    if !pass.keys_are_objects && keys.all(|key| seen.insert(key.canonical())) {
        pass.dropped_keys.set(seen.len() > 1);
        notes.note(":key is a request id, because no two operations share one");
        lines.iter_mut().for_each(|line| line.key = None);
        return Ok(());
    }
    notes.note(":key names one of several independent objects");
    match lines.iter().find(|line| leads(line) && line.key.is_none()) {
        Some(line) => Err(refuse(line, "a :key, as in the other operations")),
        None => Ok(()),
    }
}

/// Decides whether pairs are `[key value]`, or values that happen to have two elements.
fn are_keyed<'r>(
    grammar: &Grammar,
    leads: impl Iterator<Item = &'r Recorded<'r>> + Clone,
    notes: &Assumptions,
) -> bool {
    if leads.clone().any(|line| grammar.is_surely_keyed(line)) {
        return true;
    }
    let is_informative = |line: &&Recorded<'_>| match line.kind {
        Kind::Invoke | Kind::Ok => !grammar.is_blank(line, false),
        Kind::Fail | Kind::Info => false,
    };
    let mut informative = leads.filter(is_informative);
    if !informative.clone().any(|line| grammar.looks_keyed(line)) {
        return false;
    }
    let Some(bare) = informative.find(|line| !grammar.looks_keyed(line)) else { return true };
    notes.note(format!("pairs are values, not [key value], because line {} has no key", bare.line));
    false
}

/// Creates the error for a line whose value has the wrong shape.
fn refuse(line: &Recorded<'_>, expected: &'static str) -> Misread {
    Misread { line: line.line, problem: Problem::shape(line, expected) }
}

/// Returns, for each invocation, the index of its completion.
fn ends(lines: &[Recorded<'_>]) -> Vec<Option<usize>> {
    let mut ends = vec![None; lines.len()];
    let mut open: FxHashMap<(&Process<'_>, &str), VecDeque<usize>> = FxHashMap::default();
    for (index, line) in lines.iter().enumerate() {
        let begun = open.entry((&line.process, &line.f)).or_default();
        if line.kind == Kind::Invoke {
            begun.push_back(index);
        } else if let Some(begin) = begun.pop_front() {
            ends[begin] = Some(index);
        }
    }
    ends
}

/// Adds invocations to a history that has only completions, like many of Elle's examples. Each
/// operation is invoked as soon as the previous operation of its process has completed.
fn with_invocations<'a>(
    grammar: &Grammar,
    keyed: bool,
    mut lines: Vec<Recorded<'a>>,
) -> Vec<Recorded<'a>> {
    let mut free: FxHashMap<&Process<'_>, usize> = FxHashMap::default();
    let mut places = Vec::with_capacity(2 * lines.len());
    for (index, line) in lines.iter().enumerate() {
        let end = 2 * index + 1;
        let begin = match &line.process {
            Process::Unnamed => 0,
            process => free.insert(process, end + 1).unwrap_or_default(),
        };
        places.extend([(begin, index), (end, index)]);
    }
    places.sort_unstable();
    let line = |(at, index): (usize, usize)| {
        let line = &mut lines[index];
        if at == 2 * index + 1 {
            // This is the last use of the line, so move its value.
            let value = replace(&mut line.value, Value::Nil);
            return Recorded { value, ..line.clone() };
        }
        if !grammar.retold || line.kind != Kind::Ok || keyed {
            return Recorded { kind: Kind::Invoke, ..line.clone() };
        }
        let value = replace(&mut line.value, Value::List(Vec::new()));
        let begun = Recorded { kind: Kind::Invoke, ..line.clone() };
        line.value = value;
        begun
    };
    places.into_iter().map(line).collect()
}
