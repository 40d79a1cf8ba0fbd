//! Parses a Jepsen operation map, from EDN, JSON or a table's row.

use super::clock::Clock;
use crate::recorded::{Kind, Misread, Problem, Process, Recorded, start_of};
use crate::value::Value;
use std::borrow::Cow;
use std::fmt::Display;

/// Substrings of an `:error` that mean that a compare-and-set found a different value. Any other
/// failure only shows that the operation had no effect.
const REFUSALS: [&str; 4] = ["precondition", "mismatch", "cas-fail", "did-not-succeed"];

/// Parses an operation map, ignoring unknown keys.
pub(crate) fn operation<'a>(
    line: usize,
    map: Value<'a>,
    clock: &mut Clock,
) -> Result<Recorded<'a>, Misread> {
    let wrong = |found: &dyn Display, expected| {
        let found = start_of(&found.to_string());
        Misread { line, problem: Problem::Text { found, expected } }
    };
    let Value::Map(entries) = map else {
        return Err(wrong(&map, "an operation map"));
    };
    let [mut kind, mut f, mut process, mut value, mut key, mut time, mut error] =
        [const { Value::Nil }; 7];
    for (name, entry) in entries {
        match name.word() {
            Some("type") => kind = entry,
            Some("f") => f = entry,
            Some("process") => process = entry,
            Some("value") => value = entry,
            Some("key") => key = entry,
            Some("time") => time = entry,
            Some("error") => error = entry,
            _ => {}
        }
    }
    let process = match process {
        Value::List(_) | Value::Set(_) | Value::Map(_) | Value::Bool(_) => {
            return Err(wrong(&process, "a :process by its number or its name"));
        }
        process => Process::of(process).unwrap_or(Process::Unnamed),
    };
    let time = clock.read(&time);
    if !process.is_client() {
        let f = Cow::Owned(f.to_string().trim_start_matches(':').to_owned());
        return Ok(Recorded { line, kind: Kind::Info, process, f, key: None, value, time });
    }
    if kind == Value::Nil {
        return Err(wrong(&"an operation map without :type", ":invoke, :ok, :fail or :info"));
    }
    let kind = kind
        .word()
        .and_then(Kind::spelled)
        .ok_or_else(|| wrong(&kind, "a :type of :invoke, :ok, :fail or :info"))?;
    let f = match f {
        Value::Nil => Cow::Borrowed("txn"),
        Value::Word(name) | Value::Text(name) => function(name),
        f => return Err(wrong(&f, "an :f by its name")),
    };
    let key = Some(key).filter(|key| *key != Value::Nil);
    let (kind, value) = answered(kind, &f, value, &error);
    Ok(Recorded { line, kind, process, f, key, value, time })
}

/// Strips whitespace and a keyword's colon from a function's name.
pub(crate) fn function(name: Cow<'_, str>) -> Cow<'_, str> {
    match name {
        Cow::Borrowed(name) => Cow::Borrowed(name.trim().trim_start_matches(':')),
        Cow::Owned(name) => Cow::Owned(name.trim().trim_start_matches(':').to_owned()),
    }
}

/// Converts a compare-and-set that failed on a different value into a success that returned
/// `false`.
pub(crate) fn answered<'a>(
    kind: Kind,
    f: &str,
    value: Value<'a>,
    error: &Value<'_>,
) -> (Kind, Value<'a>) {
    let because = || error.to_string().to_ascii_lowercase();
    if kind != Kind::Fail || f != "cas" || !REFUSALS.iter().any(|why| because().contains(why)) {
        return (kind, value);
    }
    match value {
        // [key [old new]], and not [old new].
        Value::List(pair) if matches!(pair[..], [_, Value::List(_)]) => {
            let key = pair.into_iter().next().unwrap_or(Value::Nil);
            (Kind::Ok, Value::List(vec![key, Value::Bool(false)]))
        }
        _ => (Kind::Ok, Value::Bool(false)),
    }
}
