//! Makes text safe to print on a terminal.

use std::borrow::Cow;
use std::fmt::Write as _;

/// Escapes the characters that a terminal would act on: control characters other than newline and
/// tab, and those that reverse the direction of text. The escapes are JSON's, so JSON stays valid.
///
/// Also escapes what GitHub's runner would take for a command: `##[` anywhere, and `::name::` at
/// the start of a line, even an indented one.
///
/// ```
/// assert_eq!(html_report::printable("\x1b[2Jcleared\n"), "\\u001b[2Jcleared\n");
/// ```
pub fn printable(text: &str) -> Cow<'_, str> {
    let text = escape_controls(text);
    if !text.contains("##[") && !text.lines().any(is_command) {
        return text;
    }

    let escape = |line: &str| {
        let line = line.replace("##[", r"##\u005b");
        if is_command(&line) { line.replacen(':', r"\u003a", 1) } else { line }
    };
    text.split_inclusive('\n').map(escape).collect()
}

fn is_command(line: &str) -> bool {
    line.trim_start().strip_prefix("::").is_some_and(|rest| rest.contains("::"))
}

fn escape_controls(text: &str) -> Cow<'_, str> {
    if !text.contains(is_active) {
        return Cow::Borrowed(text);
    }
    let mut escaped = String::with_capacity(text.len() + 8);
    for c in text.chars() {
        if is_active(c) {
            write!(escaped, "\\u{:04x}", u32::from(c)).unwrap_or(());
        } else {
            escaped.push(c);
        }
    }
    Cow::Owned(escaped)
}

fn is_active(c: char) -> bool {
    c.is_control() && !matches!(c, '\n' | '\t')
        || matches!(c, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

#[test]
fn no_line_is_a_command_to_githubs_runner() {
    assert_eq!(printable("a ##[error]b\n  ::error::c"), "a ##\\u005berror]b\n  \\u003a:error::c");
    assert_eq!(printable("::1\nstd::io::Error"), "::1\nstd::io::Error");
}
