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

/// What [`Recording`] says of operations, without their type: what follows is compiled once.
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

/// Looks for the first line for which a history has to be settled.
#[derive(Default)]
pub(super) struct Oddity {
    pub(super) found: bool,
    /// Whether lines have times.
    pub(super) timed: bool,
    last: u64,
    /// Whether a client has done anything.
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

/// Whether a line's value says nothing, or nothing but the key of an object. A compare-and-set may
/// well leave nil.
fn is_blank(line: &Recorded<'_>) -> bool {
    let of_a_key = |(_, value): (_, &Value<'_>)| line.f != "cas" && *value == Value::Nil;
    line.value == Value::Nil || line.value.pair().is_some_and(of_a_key)
}

/// The lines of a history as they are meant. `note` is told what people should know of it.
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

/// Who runs a line, to be compared; `None` where nobody is named.
fn who<'r>(line: &'r Recorded<'_>) -> Option<&'r Process<'r>> {
    (line.process != Process::Unnamed).then_some(&line.process)
}

/// For each line the one that ends it, if it begins something that ends.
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

/// Whether each process does one thing after the other.
fn is_possible(lines: &[Recorded<'_>]) -> bool {
    let mut busy: BTreeMap<&Process<'_>, bool> = BTreeMap::new();
    lines.iter().filter(|line| line.process != Process::Unnamed).all(|line| {
        let begins = line.kind == Kind::Invoke;
        busy.insert(&line.process, begins).unwrap_or_default() != begins
    })
}

/// The lines in the order of their times, if that could have happened and theirs is another one.
fn in_time<'a>(lines: Vec<Recorded<'a>>, note: &mut Option<&'static str>) -> Vec<Recorded<'a>> {
    let ordered = lines.is_sorted_by_key(|line| line.time);
    if ordered || lines.iter().any(|line| line.time.is_none()) {
        return lines;
    }
    let mut sorted = lines.clone();
    sorted.sort_by_key(|line| line.time);
    if !is_possible(&sorted) {
        // What ends at the moment at which it begins may stand in the other order.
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

/// Of what happened at one time nobody knows the order across processes: invocations first, so that
/// nothing is taken for later than it may have been.
fn overlapping(mut lines: Vec<Recorded<'_>>) -> Vec<Recorded<'_>> {
    for moment in lines.chunk_by_mut(|a, b| a.time == b.time) {
        // An invocation may pass the end of another process's operation, not that of its own.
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

/// Whether `:key` is a field like any other, such as a request's id: no two operations share one.
fn are_ids(lines: &[Recorded<'_>]) -> bool {
    let mut seen = BTreeSet::new();
    let begun = lines.iter().filter(|line| line.kind == Kind::Invoke);
    begun.filter_map(|line| line.key.as_ref()).all(|key| seen.insert(key.to_string()))
}

/// Completions alone, as many examples of Elle's are written: each operation may have begun as soon
/// as its process was free.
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
            // Nobody asks for it again, so its value need not be copied.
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

/// How many values an operation may have had of which nothing is known.
const GUESSES: usize = 64;

/// Gives invocations the values that their clients chose only when they were answered. One that
/// failed did nothing. One whose outcome is unknown too may have had any value that was seen later,
/// and is as many operations of which none need have taken effect.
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

/// One invocation for each value that was seen later.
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

/// The same line with another value, of the same object.
fn of<'a>(line: &Recorded<'a>, key: Option<&Value<'a>>, value: Value<'a>) -> Recorded<'a> {
    let value = match key {
        Some(key) => Value::List(vec![key.clone(), value]),
        None => value,
    };
    Recorded { value, ..line.clone() }
}

/// Who runs one of the operations that a line stands for.
fn part(line: &Recorded<'_>, nth: usize) -> Process<'static> {
    Process::Other(format!("{} on line {}, {nth}", line.process, line.line).into())
}

/// Every value in another that is no collection.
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

/// Jepsen's `:drain` takes what there is until there is nothing: one dequeue after the other. Where
/// nothing else happens meanwhile they keep their order; else each may have been at any time of it.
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
