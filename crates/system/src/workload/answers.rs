//! Tells an answer that says no from a failure to answer. A history has both as `fail`.

use crate::history::Entry;
use crate::json;
use explorer::output::one_line;
use history::recorded::{Format, read};
use serde_json::Value;
use service::driver::FinalOperation;

/// The functions that a healthy system may refuse.
const CONDITIONAL: &str =
    "acquire cas claim compare delete dequeue lock poll pop release take transfer unlock withdraw";
/// The functions that may wait, and that a healthy system then ends with a timeout.
const BLOCKING: &str = "acquire claim dequeue lock poll pop take";
/// The functions that create or replace a value, and those that remove one.
const WRITES: &str = "add append enqueue insert put set write";
const DELETES: &str = "del delete expire remove";
/// The starts of words with which a healthy system refuses any operation.
const CONFLICTS: &str = "409 412 abort already conflict duplicate exists insufficient \
    mismatch precondition";
/// The starts of words with which it says that something does not exist.
const ABSENCES: &str = "404 absent empty exist found miss nil none notfound null such unknown";
/// Parts of the errors of a system that cannot serve.
const OUTAGES: [&str; 20] = [
    "500",
    "502",
    "503",
    "504",
    "connection",
    "corrupt",
    "database is locked",
    "disk",
    "gateway",
    "host",
    "internal",
    "leader",
    "loading",
    "quorum",
    "read only",
    "readonly",
    "table",
    "unavailable",
    "unknown error",
    "unreachable",
];

/// Splits a text into lower-case words, also at the capitals of `camelCase`.
fn words(text: &Value) -> Vec<String> {
    let (mut spaced, mut previous) = (String::new(), ' ');
    for c in json::word(text).chars().filter(|_| !text.is_null()) {
        spaced.extend((c.is_uppercase() && previous.is_lowercase()).then_some(' '));
        spaced.extend(if c.is_alphanumeric() { c } else { ' ' }.to_lowercase());
        previous = c;
    }
    spaced.split_whitespace().map(str::to_owned).collect()
}

fn is_function(fields: &Value, list: &str) -> bool {
    words(&fields["f"]).iter().any(|word| list.split(' ').any(|it| word.ends_with(it)))
}

/// Returns whether an entry's error has a word that starts with one of these. A number must match
/// whole.
fn mentions(fields: &Value, list: &str) -> bool {
    let matches =
        |word: &str, it: &str| word == it || word.starts_with(it) && it.parse::<u16>().is_err();
    words(&fields["error"]).iter().any(|word| list.split(' ').any(|it| matches(word, it)))
}

/// Returns the function and the key of an entry.
pub(super) fn operation(fields: &Value) -> FinalOperation {
    let text = json::text(fields);
    let key = read(Format::Json, &text).next().and_then(|line| line.ok()?.key);
    let function = one_line(&json::word(&fields["f"]).to_lowercase());
    FinalOperation { function, key: key.map(|key| one_line(&key.to_string())) }
}

/// Returns whether a machine's reply that the client has recorded as `fail` is an answer.
pub(super) fn is_refusal(fields: &Value) -> bool {
    let error = format!(" {} ", words(&fields["error"]).join(" "));
    let is_outage = OUTAGES.iter().any(|part| match part.parse::<u16>() {
        Ok(_) => error.contains(&format!(" {part} ")),
        Err(_) => error.contains(&format!(" {part}")),
    });
    let is_late = mentions(fields, "timed timeout deadline") && !is_function(fields, BLOCKING);
    let is_absent = mentions(fields, ABSENCES) && !is_function(fields, WRITES);
    (is_function(fields, CONDITIONAL) || mentions(fields, CONFLICTS) || is_absent)
        && !is_outage
        && !is_late
}

/// Returns whether a refused read says that its key is missing, although an earlier write of that
/// key has succeeded. The checker ignores a `fail`, so it would not see that loss.
pub(super) fn hides_loss(read: &Value, earlier: &[Entry]) -> bool {
    let of_key = || earlier.iter().map(|it| &it.fields).filter(|it| it["key"] == read["key"]);
    is_function(read, "get read")
        && mentions(read, ABSENCES)
        && of_key().any(|it| it["type"] == "ok" && is_function(it, WRITES))
        && !of_key().any(|it| is_function(it, DELETES))
}

#[test]
fn only_a_healthy_system_refuses() {
    for (f, error, expected) in [
        ("cas", "", true),
        ("tryLock", "busy", true),
        ("dequeue", "", true),
        ("read", "key-does-not-exist", true),
        ("read", "cache miss", true),
        ("read", "order-5001 not found", true),
        ("get", "NoSuchKey", true),
        ("poll", "timeout", true),
        ("write", "409 Conflict", true),
        ("write", "database is locked", false),
        ("read", "no such table: orders", false),
        ("write", "no such file or directory", false),
        ("cas", "wal is corrupt", false),
        ("cas", "timeout", false),
        ("read", "locked", false),
        ("read", "", false),
        ("cas", "503 Service Unavailable", false),
        ("write", "leader not found", false),
    ] {
        let fields = serde_json::json!({ "f": f, "error": error });
        assert_eq!(is_refusal(&fields), expected, "{fields}");
    }
    assert!(!is_refusal(&serde_json::json!({ "f": "read" })));
}
