//! Fills in the arguments that a client chose after the invocation was recorded.

use super::{Grammar, ends, refuse};
use crate::recorded::source::Occurrences;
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
    let observed = LazyCell::new(|| observed(&lines));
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

/// Returns the results of all successful operations, and their elements.
fn observed(lines: &[Recorded<'_>]) -> FxHashSet<Scalar> {
    fn collect(value: &Value<'_>, depth: usize, all: &mut FxHashSet<Scalar>) {
        all.insert(value.canonical());
        if let Some(elements) = value.elements().filter(|_| depth > 0) {
            elements.iter().for_each(|element| collect(element, depth - 1, all));
        }
    }
    let mut all = FxHashSet::default();
    for line in lines.iter().filter(|line| line.kind == Kind::Ok) {
        // Depth 2 reaches the element in `[key #{element}]`.
        collect(&line.value, 2, &mut all);
    }
    all
}
