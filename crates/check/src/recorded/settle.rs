//! Normalises recorded lines: their time order, missing invocations, values that appear only in the
//! answer, and drains.

use super::Recording;
use history::recorded::{Kind, Misread, Problem, Process, Recorded};
use history::value::{Scalar, Value};
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::mem::replace;

/// Returns whether a line's value includes the key of an object.
pub(super) fn is_keyed<Op: Recording>(recorded: &Recorded<'_>) -> bool {
    let pair = recorded.value.pair();
    pair.is_some_and(|(key, _)| key.scalar().is_some()) && Op::is_keyed(recorded)
}

/// The type-erased items of [`Recording`] that this module needs, so that it is compiled only once.
pub(super) struct Manner {
    own_keys: bool,
    drains: bool,
    retold: bool,
    takes_value: fn(&str) -> bool,
    is_keyed: fn(&Recorded<'_>) -> bool,
    may_ask: fn(&Recorded<'_>, &Value<'_>) -> bool,
}

impl Manner {
    pub(super) fn of<Op: Recording>() -> Self {
        Self {
            own_keys: Op::OWN_KEYS,
            drains: Op::DRAINS,
            retold: Op::RETOLD,
            takes_value: Op::takes_value,
            is_keyed: is_keyed::<Op>,
            may_ask: |line, value| Op::asked(line, value).is_ok(),
        }
    }
}

/// Detects the first line that makes a history need [`settle`].
#[derive(Default)]
pub(super) struct Oddity {
    pub(super) found: bool,
    /// Whether any line has a time.
    pub(super) timed: bool,
    last: u64,
    /// Whether a client's line has been seen.
    pub(super) begun: bool,
}

impl Oddity {
    pub(super) fn sees(&mut self, manner: &Manner, line: &Recorded<'_>, real_time: bool) -> bool {
        if !line.process.is_client() {
            return false;
        }
        let invoked = line.kind == Kind::Invoke;
        self.found |= line.time.is_some_and(|time| time < self.last)
            || !self.begun && !invoked && !real_time
            || line.key.is_some() && !manner.own_keys
            || invoked
                && ((manner.takes_value)(&line.f) && is_blank(line)
                    || manner.drains && line.f == "drain");
        self.timed |= line.time.is_some();
        self.last = line.time.unwrap_or(self.last);
        self.begun = true;
        self.found
    }
}

/// Returns whether a line's value is nil, apart from an object's key. A compare-and-set's pair is
/// not blank, because its new value may be nil.
fn is_blank(line: &Recorded<'_>) -> bool {
    let of_a_key = |(_, value): (_, &Value<'_>)| line.f != "cas" && *value == Value::Nil;
    line.value == Value::Nil || line.value.pair().is_some_and(of_a_key)
}

/// Normalises the lines of a history. Sets `note` if users should know how they were reordered.
pub(super) fn settle<'a>(
    manner: &Manner,
    mut lines: Vec<Recorded<'a>>,
    real_time: bool,
    note: &mut Option<&'static str>,
) -> Result<Vec<Recorded<'a>>, Misread> {
    lines.retain(|line| line.process.is_client());
    lines = in_time(lines, note);
    if !manner.own_keys && are_ids(&lines) {
        lines.iter_mut().for_each(|line| line.key = None);
    }
    if !real_time && lines.iter().all(|line| line.kind != Kind::Invoke) {
        lines = with_invocations(manner, lines);
    }
    lines = with_values(manner, lines);
    if manner.drains { with_drains(lines) } else { Ok(lines) }
}

/// Returns a line's process, or `None` if it is unnamed.
fn who<'r>(line: &'r Recorded<'_>) -> Option<&'r Process<'r>> {
    (line.process != Process::Unnamed).then_some(&line.process)
}

/// Returns, for each invocation, the index of its completion.
fn ends(lines: &[Recorded<'_>]) -> Vec<Option<usize>> {
    let mut ends = vec![None; lines.len()];
    let mut open: BTreeMap<(Option<&Process<'_>>, &str), VecDeque<usize>> = BTreeMap::new();
    for (index, line) in lines.iter().enumerate() {
        let begun = open.entry((who(line), &line.f)).or_default();
        if line.kind == Kind::Invoke {
            begun.push_back(index);
        } else if let Some(begin) = begun.pop_front() {
            ends[begin] = Some(index);
        }
    }
    ends
}

/// Returns whether each process alternates between invocations and completions.
fn is_possible(lines: &[Recorded<'_>]) -> bool {
    let mut busy: BTreeMap<&Process<'_>, bool> = BTreeMap::new();
    lines.iter().filter(|line| line.process != Process::Unnamed).all(|line| {
        let begins = line.kind == Kind::Invoke;
        busy.insert(&line.process, begins).unwrap_or_default() != begins
    })
}

/// Sorts the lines by time, unless that order is impossible and the order of the lines is not.
fn in_time<'a>(lines: Vec<Recorded<'a>>, note: &mut Option<&'static str>) -> Vec<Recorded<'a>> {
    let ordered = lines.is_sorted_by_key(|line| line.time);
    if ordered || lines.iter().any(|line| line.time.is_none()) {
        return lines;
    }
    let mut sorted = lines.clone();
    sorted.sort_by_key(|line| line.time);
    if !is_possible(&sorted) {
        // An invocation and its completion may have the same time, and be listed in reverse.
        sorted = lines.clone();
        sorted.sort_by_key(|line| (line.time, line.kind != Kind::Invoke));
    }
    if is_possible(&sorted) || !is_possible(&lines) {
        *note = Some("in the order of :time, which differs from the order of the lines");
        return overlapping(sorted);
    }
    *note = Some("in the order of the lines, because the order of :time is impossible");
    lines
}

/// Moves invocations before completions with the same time. Their true order is unknown, so the
/// operations must count as concurrent.
fn overlapping(mut lines: Vec<Recorded<'_>>) -> Vec<Recorded<'_>> {
    for moment in lines.chunk_by_mut(|a, b| a.time == b.time) {
        // An invocation may move past another process's completion, but not past its own process's.
        for begin in 1..moment.len() {
            let mut at = begin;
            while at > 0
                && moment[at].kind == Kind::Invoke
                && moment[at - 1].kind != Kind::Invoke
                && moment[at].process != moment[at - 1].process
            {
                moment.swap(at, at - 1);
                at -= 1;
            }
        }
    }
    lines
}

/// Returns whether no two operations share a `:key`. It is then an id, not the name of an object.
fn are_ids(lines: &[Recorded<'_>]) -> bool {
    let mut seen = BTreeSet::new();
    let begun = lines.iter().filter(|line| line.kind == Kind::Invoke);
    begun.filter_map(|line| line.key.as_ref()).all(|key| seen.insert(key.to_string()))
}

/// Adds invocations to a history that has only completions, like many of Elle's examples. Each
/// operation is invoked as soon as its process is free.
fn with_invocations<'a>(manner: &Manner, mut lines: Vec<Recorded<'a>>) -> Vec<Recorded<'a>> {
    let mut free: BTreeMap<&Process<'_>, usize> = BTreeMap::new();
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
        if !manner.retold || line.kind != Kind::Ok || (manner.is_keyed)(line) {
            return Recorded { kind: Kind::Invoke, ..line.clone() };
        }
        let value = replace(&mut line.value, Value::List(Vec::new()));
        let begun = Recorded { kind: Kind::Invoke, ..line.clone() };
        line.value = value;
        begun
    };
    places.into_iter().map(line).collect()
}

/// The maximum number of values to try for an operation whose argument and outcome are unknown.
const GUESSES: usize = 64;

/// Fills in the arguments that appear only in completions. A failed operation without an argument
/// is dropped. One with an unknown outcome may have written any value that is seen later, so it
/// becomes one pending operation for each such value.
fn with_values<'a>(manner: &Manner, mut lines: Vec<Recorded<'a>>) -> Vec<Recorded<'a>> {
    let ends = ends(&lines);
    let mut gone = BTreeSet::new();
    let mut guessed: BTreeMap<usize, Vec<Recorded<'a>>> = BTreeMap::new();
    for begin in 0..lines.len() {
        let line = &lines[begin];
        if line.kind != Kind::Invoke || !(manner.takes_value)(&line.f) || !is_blank(line) {
            continue;
        }
        match ends[begin] {
            Some(end) if lines[end].kind == Kind::Ok => {
                lines[begin].value = lines[end].value.clone();
            }
            end => {
                gone.extend([begin].into_iter().chain(end));
                if end.is_none_or(|end| lines[end].kind == Kind::Info) {
                    guessed.insert(begin, guesses(manner, &lines[begin], &lines[begin..]));
                }
            }
        }
    }
    let mut settled = Vec::with_capacity(lines.len());
    for (index, line) in lines.into_iter().enumerate() {
        settled.extend(guessed.remove(&index).into_iter().flatten());
        if !gone.contains(&index) {
            settled.push(line);
        }
    }
    settled
}

/// Returns a copy of an invocation for each value that is seen later.
fn guesses<'a>(manner: &Manner, line: &Recorded<'a>, later: &[Recorded<'a>]) -> Vec<Recorded<'a>> {
    let mut seen: BTreeMap<Scalar, Value<'a>> = BTreeMap::new();
    for answer in later.iter().filter(|line| line.kind == Kind::Ok) {
        values(&answer.value, &mut seen);
    }
    let key = line.value.pair().map(|(key, _)| key);
    let mut guesses = Vec::new();
    for value in seen.into_values().take(GUESSES) {
        if (manner.may_ask)(line, &value) {
            let guess = of(line, key, value);
            guesses.push(Recorded { process: part(line, guesses.len()), ..guess });
        }
    }
    guesses
}

/// Returns a copy of a line with another value, for the same object.
fn of<'a>(line: &Recorded<'a>, key: Option<&Value<'a>>, value: Value<'a>) -> Recorded<'a> {
    let value = match key {
        Some(key) => Value::List(vec![key.clone(), value]),
        None => value,
    };
    Recorded { value, ..line.clone() }
}

/// Returns a new process for the `nth` operation that a line expands to.
fn part(line: &Recorded<'_>, nth: usize) -> Process<'static> {
    Process::Other(format!("{} on line {}, {nth}", line.process, line.line).into())
}

/// Collects the scalars in a value, recursively.
fn values<'a>(value: &Value<'a>, seen: &mut BTreeMap<Scalar, Value<'a>>) {
    match value {
        Value::List(all) | Value::Set(all) => all.iter().for_each(|value| values(value, seen)),
        Value::Map(all) => all.iter().for_each(|(_, value)| values(value, seen)),
        Value::Nil => {}
        value => {
            if let Some(scalar) = value.scalar() {
                seen.entry(scalar).or_insert_with(|| value.clone());
            }
        }
    }
}

/// Expands Jepsen's `:drain` into dequeues, the last of which finds the queue empty. They are
/// sequential if no other event overlaps the drain, and otherwise concurrent.
fn with_drains(lines: Vec<Recorded<'_>>) -> Result<Vec<Recorded<'_>>, Misread> {
    let ends = ends(&lines);
    let mut at: Vec<Vec<Recorded<'_>>> = vec![Vec::new(); lines.len()];
    for (begin, line) in lines.iter().enumerate() {
        if line.f != "drain" {
            at[begin].push(line.clone());
            continue;
        }
        if line.kind != Kind::Invoke {
            continue;
        }
        let wrong = |line: &Recorded<'_>, expected| Misread {
            line: line.line,
            problem: Problem::shape(line, expected),
        };
        let Some(end) = ends[begin] else {
            return Err(wrong(line, "its completion, which says what it took"));
        };
        let ended = &lines[end];
        let (key, taken) = match (ended.value.pair(), line.value.pair()) {
            (Some((key, taken)), Some(_)) => (Some(key), taken),
            _ => (None, &ended.value),
        };
        let taken = match (ended.kind, taken) {
            (Kind::Fail, _) => continue,
            (Kind::Ok, Value::List(taken)) => taken,
            (Kind::Ok, _) => return Err(wrong(ended, "the list of what it took")),
            _ => return Err(wrong(ended, "its :ok, which says what it took")),
        };
        let quiet = end == begin + 1;
        let f = Cow::Borrowed("dequeue");
        for (nth, value) in taken.iter().chain([&Value::Word("empty".into())]).enumerate() {
            let process = if quiet { line.process.clone() } else { part(line, nth) };
            let dequeue = Recorded { process, f: f.clone(), ..line.clone() };
            let answer = Recorded { kind: Kind::Ok, line: ended.line, ..dequeue.clone() };
            at[begin].push(of(&dequeue, key, Value::Nil));
            at[if quiet { begin } else { end }].push(of(&answer, key, value.clone()));
        }
    }
    Ok(at.into_iter().flatten().collect())
}
