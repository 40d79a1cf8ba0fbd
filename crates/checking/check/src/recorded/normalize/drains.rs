//! Expands Jepsen's `:drain` into dequeues.

use super::{ends, refuse};
use history::recorded::{Kind, Misread, Process, Recorded};
use history::value::Value;
use std::borrow::Cow;

/// Replaces each drain with one dequeue per drained element, plus one that finds the queue empty.
/// The dequeues are sequential if the drain returned a list and no other line falls between its
/// invocation and completion. Otherwise they are concurrent.
pub(super) fn expand(lines: Vec<Recorded<'_>>, keyed: bool) -> Result<Vec<Recorded<'_>>, Misread> {
    let ends = ends(&lines);
    // The lines to insert, each with the index of the drain's line that it replaces.
    let mut dequeues = Vec::new();
    for (begin, line) in lines.iter().enumerate() {
        if line.f != "drain" || line.kind != Kind::Invoke {
            continue;
        }
        let Some(end) = ends[begin] else {
            return Err(refuse(line, "its completion, which says what it took"));
        };
        let ended = &lines[end];
        let (key, taken) = match ended.value.pair().filter(|_| keyed) {
            Some((key, taken)) => (Some(key), taken),
            None => (line.value.pair().filter(|_| keyed).map(|(key, _)| key), &ended.value),
        };
        let (taken, ordered) = match (ended.kind, taken) {
            (Kind::Fail, _) => continue,
            (Kind::Ok, Value::List(taken)) => (&taken[..], true),
            (Kind::Ok, Value::Set(taken)) => (&taken[..], false),
            (Kind::Ok, Value::Nil) => (&[][..], true),
            (Kind::Ok, _) => return Err(refuse(ended, "the list or set of what it took")),
            _ => return Err(refuse(ended, "its :ok, which says what it took")),
        };
        let sequential = ordered && end == begin + 1 && line.process != Process::Unnamed;
        let with_key = |value| match key {
            Some(key) => Value::List(vec![key.clone(), value]),
            None => value,
        };
        for (nth, value) in taken.iter().chain([&Value::Word("empty".into())]).enumerate() {
            let process = match sequential {
                true => line.process.clone(),
                false => Process::Other(format!("drain {begin}, dequeue {nth}").into()),
            };
            let dequeue = Recorded {
                line: line.line,
                kind: Kind::Invoke,
                process,
                f: Cow::Borrowed("dequeue"),
                key: line.key.clone(),
                value: with_key(Value::Nil),
                time: line.time,
            };
            let (line, time, value) = (ended.line, ended.time, with_key(value.clone()));
            let answer = Recorded { kind: Kind::Ok, line, time, value, ..dequeue.clone() };
            dequeues.extend([(begin, dequeue), (if sequential { begin } else { end }, answer)]);
        }
    }
    let others = lines.into_iter().enumerate().filter(|(_, line)| line.f != "drain");
    dequeues.extend(others);
    dequeues.sort_by_key(|(index, _)| *index);
    Ok(dequeues.into_iter().map(|(_, line)| line).collect())
}
