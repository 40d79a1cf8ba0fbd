//! Recognizes the errors which say that a compare-and-set found a different value. Any other
//! failure only shows that the operation had no effect.

use crate::recorded::{Assumptions, Entry, Kind};
use crate::value::Value;

/// The names of errors that report a failed comparison, in lower case and without punctuation.
const COMPARISON_FAILED: [&str; 14] = [
    "precondition",
    "preconditionfailed",
    "preconditionfailure",
    "casfail",
    "casfailed",
    "casfailure",
    "casmismatch",
    "mismatch",
    "valuemismatch",
    "didnotsucceed",
    "comparefailed",
    "comparisonfailed",
    "conditionalcheckfailed",
    "conditionalcheckfailedexception",
];

/// Words in an error's details that suggest a cause other than a failed comparison, as in
/// `[:cas-failed :timeout]`.
const OTHER_CAUSES: [&str; 10] = [
    "timeout",
    "timed",
    "connection",
    "network",
    "unavailable",
    "leader",
    "quorum",
    "cluster",
    "version",
    "conflict",
];

/// Rewrites a compare-and-set that failed because it found an unexpected value, so that it becomes
/// an `:ok` with the result `false`.
pub(crate) fn observe_failed_cas(entry: &mut Entry<'_>, assumptions: &Assumptions) {
    let Entry { recorded, error, .. } = entry;
    if recorded.kind != Kind::Fail || !recorded.f.eq_ignore_ascii_case("cas") {
        return;
    }
    let Some(name) = comparison_error(error) else { return };
    let details = error.to_string().to_ascii_lowercase();
    if details.split(|c: char| !c.is_alphanumeric()).any(|word| OTHER_CAUSES.contains(&word)) {
        return;
    }
    assumptions.note(format!("a cas that failed with `{name}` found a different value"));
    recorded.kind = Kind::Ok;
    match &mut recorded.value {
        // The value is `[key [old new]]` rather than `[old new]`, so keep the key.
        Value::List(pair) if matches!(pair[..], [_, Value::List(_)]) => {
            pair[1] = Value::Bool(false);
        }
        value => *value = Value::Bool(false),
    }
}

/// Returns an error's name if it is a known name for a failed comparison. Depending on the error's
/// form, the name is a keyword, the start of a message, the head of a list, or a map entry such as
/// `:type`.
fn comparison_error<'e>(error: &'e Value<'_>) -> Option<&'e str> {
    match error {
        Value::Word(text) | Value::Text(text) => {
            let name = match text.trim().strip_prefix(':') {
                Some(keyword) => keyword.split_whitespace().next()?,
                None => text.split([':', '(', ',', ';']).next()?.trim(),
            };
            let letters = name.rsplit('/').next()?.chars().filter(|c| c.is_alphanumeric());
            let letters: String = letters.flat_map(char::to_lowercase).collect();
            (name.len() < 60 && COMPARISON_FAILED.contains(&&*letters)).then_some(name)
        }
        Value::List(list) => comparison_error(list.first()?),
        Value::Map(_) => ["type", "name", "code", "error"]
            .iter()
            .find_map(|field| comparison_error(error.get(field)?)),
        _ => None,
    }
}
