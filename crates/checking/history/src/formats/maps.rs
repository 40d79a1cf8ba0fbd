//! Reads operation maps in EDN or JSON, one after the other or in one list. JSON follows elle-cli's
//! conventions: keywords are written as strings, and keys that look like integers are parsed as
//! integers.

use super::operation::Source;
use super::syntax::Syntax;
use super::values::Values;
use crate::recorded::{Assumptions, Misread};
use crate::value::Value;

/// A text that contains operation maps, and the syntax to parse it with.
pub(crate) struct Maps<'a> {
    text: &'a str,
    syntax: Syntax,
}

impl<'a> Maps<'a> {
    pub(crate) fn edn(text: &'a str) -> Self {
        Self { text, syntax: Syntax::Edn }
    }

    /// Creates a reader for JSON, or for Python dictionaries as `print` writes them.
    pub(crate) fn json(text: &'a str) -> Self {
        let first_key = text.split_once('{').map_or("", |(_, rest)| rest.trim_start());
        Self {
            text,
            syntax: if first_key.starts_with('\'') { Syntax::Loose } else { Syntax::Json },
        }
    }
}

impl<'a> Source<'a> for Maps<'a> {
    fn maps(
        &self,
        assumptions: &Assumptions,
    ) -> impl Iterator<Item = Result<(usize, Value<'a>), Misread>> + use<'a> {
        let (mut values, assumptions) = (Values::new(self.text, self.syntax), assumptions.clone());
        std::iter::from_fn(move || {
            let next = values.next();
            if values.take_discarded() {
                assumptions.note("a form after `#_` is a comment");
            }
            next
        })
    }

    fn has_whole_numbers(&self, name: &str) -> bool {
        let bytes = self.text.as_bytes();
        let mut found = false;
        let whole = memchr::memmem::find_iter(bytes, name).all(|at| {
            let rest = &bytes[at + name.len()..];
            if rest.first().is_some_and(|byte| byte.is_ascii_alphabetic() || *byte == b'-') {
                // A longer word, such as `:timeout`.
                return true;
            }
            let before = at.checked_sub(1).map(|before| bytes[before]);
            if !matches!(before, Some(b':' | b'"' | b'\'')) {
                return true;
            }
            found = true;
            let rest = rest.trim_prefix(b"\":").trim_ascii_start();
            let digits = rest.iter().take_while(|byte| byte.is_ascii_digit()).count();
            let ends = |byte: &u8| byte.is_ascii_whitespace() || matches!(byte, b',' | b'}');
            let fits = digits < 19 || digits == 19 && rest[0] < b'9';
            digits > 0 && fits && rest.get(digits).is_some_and(ends)
        });
        whole && found
    }
}
