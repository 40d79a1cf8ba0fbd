//! Turns the values in messages into text that fits on one line of a report.
//!
//! Reports end up in CI logs, so this also hides values that look like passwords. A request may be
//! a form, JSON or SQL, so they are recognized by the key before them, without parsing any format.

use super::names::is_credential;
use std::collections::BTreeSet;
use std::ops::Range;

pub(super) use history::clip::clip;

/// The most characters that a report shows of a request.
pub(super) const MAX_REQUEST: usize = 200;
/// The most characters that a report shows of a reply.
pub(super) const MAX_REPLY: usize = 90;
/// The most characters that a report shows of one value.
pub(super) const MAX_VALUE: usize = 48;

/// MySQL's keywords before a password.
const IDENTIFIED_BY: &str = "identified by";

/// Returns bytes as text, or their length if they are binary.
pub(super) fn of(bytes: &[u8]) -> String {
    match str::from_utf8(bytes) {
        Ok(text) if !text.contains('\0') => text.to_owned(),
        _ => format!("<{} bytes>", bytes.len()),
    }
}

/// Puts a text in single quotes, and doubles those within it, as SQL does.
pub(super) fn quote(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}

/// Replaces each run of whitespace and control characters by one space.
pub(super) fn one_line(text: &str) -> String {
    let words = text.split(|c: char| c.is_whitespace() || c.is_control());
    Vec::from_iter(words.filter(|word| !word.is_empty())).join(" ")
}

/// Returns the length of the quoted string at the start of `text`, including its quotes. A doubled
/// quote does not end it. With `has_escapes`, neither does a quote after a backslash.
pub(super) fn quoted_len(text: &str, has_escapes: bool) -> usize {
    let bytes = text.as_bytes();
    let mut at = 1;
    while let Some(byte) = bytes.get(at) {
        let is_quote = *byte == bytes[0];
        let is_doubled_quote = is_quote && bytes.get(at + 1) == Some(byte);
        let is_escape = has_escapes && *byte == b'\\';
        if is_escape || is_doubled_quote {
            at += 2;
        } else if is_quote {
            return at + 1;
        } else {
            at += 1;
        }
    }
    text.len()
}

/// Hides the values of keys such as `password`, in forms, JSON and SQL.
pub(super) fn without_passwords(text: &str) -> String {
    let mut shown = String::new();
    let mut copied = 0;
    for value in passwords(text) {
        shown.push_str(&text[copied..value.start]);
        shown.push_str("***");
        copied = value.end;
    }
    shown + &text[copied..]
}

/// Locates the values that [`without_passwords`] hides, in order.
pub(super) fn passwords(text: &str) -> Vec<Range<usize>> {
    let lowercase = text.to_ascii_lowercase();
    let is_multipart = lowercase.contains("form-data;");
    let mut key_ends = BTreeSet::new();
    for (start, _) in lowercase.match_indices(IDENTIFIED_BY) {
        key_ends.insert(start + IDENTIFIED_BY.len());
    }

    let is_separator = |c: char| !c.is_alphanumeric() && !"_-".contains(c);
    let mut name_start = 0;
    for (name_end, separator) in text.match_indices(is_separator) {
        if is_credential(&text[name_start..name_end]) {
            key_ends.insert(name_end);
        }
        name_start = name_end + separator.len();
    }

    let mut values: Vec<Range<usize>> = Vec::new();
    for key_end in key_ends {
        // This match lies within a value that is already hidden.
        if values.last().is_some_and(|value| key_end < value.end) {
            continue;
        }
        values.extend(value_after_key(text, key_end, is_multipart));
    }
    values
}

/// Locates the value for the secret name that ends at `key_end`. Returns `None` if the key is
/// only mentioned, as in `SELECT password FROM users`.
fn value_after_key(text: &str, key_end: usize, is_multipart: bool) -> Option<Range<usize>> {
    // The name may go on, as in `"password"` or `user%5Bpassword%5D`.
    let after_name =
        text[key_end..].trim_start_matches(|c: char| c.is_alphanumeric() || "_%]\"`".contains(c));
    let name_end = text.len() - after_name.len();

    // A field of a multipart form follows its quoted name, and SQL has `PASSWORD 'a'`.
    let is_field = is_multipart && text[..name_end].ends_with('"');
    let is_assigned =
        after_name.trim_start().starts_with(['=', ':']) || after_name.starts_with(" '");
    if !is_field && !is_assigned {
        return None;
    }

    let value = after_name.trim_start_matches([' ', '=', ':']);
    let len = if value.starts_with(['"', '\'']) {
        Some(quoted_len(value, true))
    } else if is_field {
        value.find(" --")
    } else if after_name.starts_with('=') {
        // A space ends a URL, but may be part of a value in a form's body.
        let is_in_url = text[..key_end].rsplit(' ').next().is_some_and(|word| word.contains('?'));
        value.find(|c| c == '&' || (c == ' ' && is_in_url))
    } else {
        value.find([' ', ',', '}', ')'])
    };
    let len = len.unwrap_or(value.len());

    let start = text.len() - value.len();
    (len > 0).then_some(start..start + len)
}
