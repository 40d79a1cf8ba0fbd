//! Makes text safe to print on a terminal.

use std::borrow::Cow;
use std::fmt::Write as _;

/// Escapes the characters that a terminal would act on: control characters other than newline and
/// tab, and those that reverse the direction of text. The escapes are JSON's, so JSON stays valid.
///
/// ```
/// assert_eq!(page::printable("\x1b[2Jcleared\n"), "\\u001b[2Jcleared\n");
/// ```
pub fn printable(text: &str) -> Cow<'_, str> {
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
