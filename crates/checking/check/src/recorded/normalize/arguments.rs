//! Fills in the arguments that a client chose after the invocation was recorded.

use super::{Grammar, ends, refuse};
use crate::recorded::source::{Occurrences, Pass};
use crate::recorded::unnamed::Unnamed;
use history::recorded::{Assumptions, Kind, Misread, Recorded};
use history::value::{Scalar, Value};
use rustc_hash::FxHashSet;
use std::cell::LazyCell;

/// Copies each argument that an invocation lacks from the operation's completion. If the completion
/// lacks it too, a failed operation is dropped, and one with an unknown outcome is moved to the
/// returned `Unnamed` list.
pub(super) fn fill<'a>(
    grammar: &Grammar,
    keyed: bool,
    mut lines: Vec<Recorded<'a>>,
    notes: &Assumptions,
) -> Result<(Vec<Recorded<'a>>, Vec<Unnamed>), Misread> {
    let (mut late, mut gone, mut open) = (Vec::new(), FxHashSet::default(), FxHashSet::default());
    let observed = LazyCell::new(|| observed(lines.iter()));
    for (begin, (line, end)) in lines.iter().zip(ends(&lines)).enumerate() {
        if line.kind != Kind::Invoke || !grammar.is_blank(line, keyed) {
            continue;
        }
        let completion = end.map(|end| &lines[end]);
        // In place of the argument, `:info` may have an error such as `:timed-out`.
        let is_argument = |end: &Recorded<'_>| {
            let pair = end.value.pair().filter(|_| keyed || grammar.own_keys && end.key.is_none());
            match pair.map_or(&end.value, |(_, value)| value) {
                _ if keyed && pair.is_none() => false,
                Value::Int(_) => true,
                Value::List(_) if grammar.retold || end.f == "cas" => true,
                Value::Nil => false,
                value => observed.contains(&value.canonical()),
            }
        };
        match completion.map(|completion| (completion.kind, completion)) {
            Some((Kind::Ok, _)) if !grammar.echoes => {
                return Err(refuse(line, "the argument, because :ok has only the result"));
            }
            Some((Kind::Ok, done)) if done.value == Value::Nil => {}
            Some((Kind::Ok, done)) => late.push((begin, done.value.clone())),
            Some((Kind::Info, lost)) if is_argument(lost) => late.push((begin, lost.value.clone())),
            outcome => {
                gone.extend([begin].into_iter().chain(end));
                if !matches!(outcome, Some((Kind::Fail, _))) {
                    open.insert(begin);
                }
            }
        }
    }
    drop(observed);
    for (begin, value) in late {
        lines[begin].value = value;
    }
    let (mut unnamed, mut occurrences) = (Vec::new(), Occurrences::default());
    let (mut index, mut kept) = (0, 0);
    lines.retain(|line| {
        if open.contains(&index) {
            unnamed.push(Unnamed::new(line, kept, keyed, grammar.own_keys));
            occurrences.add(line.line);
        }
        let keep = !gone.contains(&index);
        (index, kept) = (index + 1, kept + usize::from(keep));
        keep
    });
    occurrences.note(notes, "operation", |some| {
        format!("without argument and outcome, each may have made any one change: {some}")
    });
    Ok((lines, unnamed))
}

/// The functions whose `:ok` line may have the value that was really stored.
const STORES: [&str; 5] = ["write", "put", "add", "enqueue", "push"];

/// Replaces the arguments of writes with the other values on their `:ok` lines, as Knossos does, if
/// those are the stored values and not results such as revisions. The evidence is that one fills in
/// a nil of its argument, or that one was read although no invocation has it.
///
/// Returns a description of a write whose stored value then remains unknown.
pub(super) fn replace(
    grammar: &Grammar,
    keyed: bool,
    lines: &mut [Recorded<'_>],
    notes: &Assumptions,
    pass: &Pass,
) -> Option<String> {
    let stores = |line: &Recorded<'_>| {
        line.kind == Kind::Invoke && STORES.contains(&&*line.f) && !grammar.is_blank(line, keyed)
    };
    if grammar.retold || !grammar.echoes || !lines.iter().any(stores) {
        return None;
    }
    let stored = |line: &Recorded<'_>| {
        let pair = line.value.pair().filter(|_| keyed || grammar.own_keys && line.key.is_none());
        pair.map_or(&line.value, |(_, value)| value).canonical()
    };
    let (mut different, mut open) = (Vec::new(), None);
    for (begin, end) in ends(lines).into_iter().enumerate().filter(|(at, _)| stores(&lines[*at])) {
        match end.map(|end| (end, &lines[end])) {
            Some((end, done)) if done.kind == Kind::Ok => {
                let is_value = !matches!(stored(done), Scalar::Nil | Scalar::Bool(_));
                if is_value && done.value != lines[begin].value {
                    different.push((begin, end));
                }
            }
            Some((_, done)) if done.kind == Kind::Fail => {}
            _ => open = open.or(Some(lines[begin].line)),
        }
    }
    let takes_value = |line: &&Recorded<'_>| (grammar.takes_value)(&line.f);
    let unexplained = LazyCell::new(|| {
        let mut read = observed(lines.iter().filter(|line| !takes_value(line)));
        for line in lines.iter().filter(takes_value).filter(|line| line.kind == Kind::Invoke) {
            collect(&line.value, &mut |value| _ = read.remove(&value));
        }
        read
    });
    let is_stored = |&(begin, end): &(usize, usize)| {
        // A counter's `add` may return the total.
        fills_in(&lines[begin].value, &lines[end].value)
            || lines[end].f != "add" && unexplained.contains(&stored(&lines[end]))
    };
    let found = different.iter().any(is_stored);
    drop(unexplained);
    if !found {
        return None;
    }
    pass.guess.set(Some("values from completions"));
    let mut occurrences = Occurrences::default();
    for (begin, end) in different {
        lines[begin].value = lines[end].value.clone();
        occurrences.add(lines[end].line);
    }
    occurrences.note(notes, "completion", |some| {
        format!("the value on :ok was written, not the invocation's, as in Knossos: {some}")
    });
    open.map(|line| format!("the write on line {line}, which has no :ok to give its value,"))
}

/// Returns whether `result` is `argument` with values in place of any nils.
fn fills_in(argument: &Value<'_>, result: &Value<'_>) -> bool {
    match (argument, result) {
        (Value::List(a), Value::List(b)) => {
            a.len() == b.len() && a.iter().zip(b).all(|(a, b)| fills_in(a, b))
        }
        (Value::Map(a), Value::Map(b)) => {
            let fills = |(a, b): (&(_, _), &(_, _))| a.0 == b.0 && fills_in(&a.1, &b.1);
            a.len() == b.len() && a.iter().zip(b).all(fills)
        }
        _ => *argument == Value::Nil || argument == result,
    }
}

/// Returns the results of all successful operations, and their elements.
fn observed<'r>(lines: impl Iterator<Item = &'r Recorded<'r>>) -> FxHashSet<Scalar> {
    let mut all = FxHashSet::default();
    for line in lines.filter(|line| line.kind == Kind::Ok) {
        collect(&line.value, &mut |value| _ = all.insert(value));
    }
    all
}

/// Passes a value and its elements to `found`, down to the element in `[key #{element}]`.
fn collect(value: &Value<'_>, found: &mut dyn FnMut(Scalar)) {
    found(value.canonical());
    for element in value.elements().unwrap_or_default() {
        found(element.canonical());
        element.elements().unwrap_or_default().iter().for_each(|item| found(item.canonical()));
    }
}
