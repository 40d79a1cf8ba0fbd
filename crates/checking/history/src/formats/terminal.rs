//! Undoes what a terminal does to a history that is copied from it.

use super::table::Table;

/// Turns lone carriage returns into newlines, and removes ANSI color codes outside of strings and
/// tables.
pub fn plain(mut text: String) -> String {
    if text.contains('\r') && !text.contains('\n') {
        text = text.replace('\r', "\n");
    }
    // Keep escape sequences in a table, where even unquoted cells are data.
    if text.contains("\u{1b}[") && Table::find(&text).is_none() {
        text = colorless(&text);
    }
    text
}

/// Removes ANSI escape sequences such as `ESC [ 3 2 m`, except in quoted strings, which are data.
fn colorless(text: &str) -> String {
    let mut plain = String::with_capacity(text.len());
    for mut rest in text.split_inclusive('\n') {
        // After an unclosed quote, no later quote on the line can start a closed string.
        let mut strings = true;
        while let Some(at) = rest.find(['"', '\u{1b}']) {
            let (before, from) = rest.split_at(at);
            plain.push_str(before);
            let (length, keep) = if from.starts_with('"') {
                let length = strings.then(|| string_length(from)).flatten();
                strings = length.is_some();
                (length.unwrap_or(1), true)
            } else {
                sequence_length(from).map_or((1, true), |length| (length, false))
            };
            if keep {
                plain.push_str(&from[..length]);
            }
            rest = &from[length..];
        }
        plain.push_str(rest);
    }
    plain
}

/// Returns the length of the quoted string at the start of a text, if it is closed.
fn string_length(text: &str) -> Option<usize> {
    let mut escaped = false;
    let closes = |byte| {
        let closes = byte == b'"' && !escaped;
        escaped = byte == b'\\' && !escaped;
        closes
    };
    Some(text.bytes().skip(1).position(closes)? + 2)
}

/// Returns the length of the control sequence at the start of a text, if there is one.
fn sequence_length(text: &str) -> Option<usize> {
    // `tput sgr0` also resets the character set.
    if text.starts_with("\u{1b}(B") {
        return Some(3);
    }
    let rest = text.strip_prefix("\u{1b}[")?.as_bytes();
    let parameters = rest.iter().take_while(|byte| (b'0'..=b'?').contains(byte)).count();
    rest.get(parameters)?.is_ascii_alphabetic().then_some(parameters + 3)
}
