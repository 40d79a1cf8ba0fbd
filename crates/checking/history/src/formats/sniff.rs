//! Detects the format of a history, in time linear in its length.

use super::syntax::Syntax;
use super::table::Table;
use super::values::{Values, only};
use super::{calls, jepsen_log, sessions};
use crate::recorded::Format;
use crate::value::Value;
use std::borrow::Cow;

/// See [`Format::sniff`].
pub(crate) fn sniff(text: &str) -> Option<Format> {
    let mut rest = text.trim_start();
    while rest.starts_with(';') {
        rest = rest.split_once('\n').map_or("", |(_, rest)| rest).trim_start();
    }
    let first = rest.lines().next()?.trim_end();
    let log = || text.lines().any(jepsen_log::is_operation).then_some(Format::JepsenLog);
    let table = || Table::find(text).map(|_| Format::Csv);
    let open = |c: char| c.is_whitespace() || matches!(c, '[' | '(' | ',');
    let inside = rest.trim_start_matches(open);
    let operation = &inside[..inside.find('}').unwrap_or(inside.len())];
    let first_key = operation.strip_prefix('{').map_or("", str::trim_start);
    if first_key.starts_with(['"', '\'']) {
        return if operation.contains("\"tribunal-history\"") {
            Some(Format::Jsonl)
        } else if is_log_record(first) {
            log().or(Some(Format::Json))
        } else {
            Some(Format::Json)
        };
    }
    if first_key.starts_with(':') {
        let has =
            |keyword| operation.split([' ', '\t', '\n', ',', '{']).any(|word| word == keyword);
        let is_kv = has(":key") && [":get", ":put", ":append"].into_iter().any(has);
        return Some(if is_kv { Format::PorcupineKv } else { Format::Edn });
    }
    if calls::is_call(first) {
        return Some(Format::Calls);
    }
    if first.starts_with("# ") {
        return table().or_else(log).or(Some(Format::Calls));
    }
    if sessions::is_access(first, false) {
        return Some(Format::Sessions);
    }
    if sessions::is_access(first, true) {
        return Some(Format::Plume);
    }
    // A tagged or namespaced map, or one after a comment.
    if let Some(Ok((_, Value::Map(_)))) = Values::new(rest, Syntax::Edn).next() {
        return Some(Format::Edn);
    }
    table().or_else(log).or(inside.starts_with(['{', '#']).then_some(Format::Edn))
}

/// Returns whether a line is a JSON object with a log message, and not an operation.
fn is_log_record(line: &str) -> bool {
    let is_operation = |map: Value<'_>| map.get("f").is_some() || map.get("value").is_some();
    matches!(jepsen_log::message(line), Cow::Owned(_))
        && !only(line, Syntax::Json).is_ok_and(is_operation)
}
