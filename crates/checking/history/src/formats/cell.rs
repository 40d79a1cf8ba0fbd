//! Infers the value of a table's cell from its text.

use super::number::{number, unpadded};
use super::operation::unexpected;
use super::syntax::{Syntax, is_elided, literal};
use super::values::only;
use crate::recorded::{Assumptions, Problem};
use crate::value::Value;

/// The marks that R, spreadsheets, databases and Go write for a missing value.
const MISSING: [&str; 6] = ["NA", "N/A", "#N/A", "\\N", "<nil>", "undefined"];

/// A parser for the cells of one table.
pub(crate) struct Cells {
    /// Whether the table writes strings in quotes. If it does not, a cell `1` may stand for the
    /// string `"1"`, so the two are treated as equal, also inside collections.
    pub(crate) quotes_strings: bool,
    /// Whether the comma is a decimal mark, so that `1,5` means 1.5.
    pub(crate) decimal_comma: bool,
    pub(crate) assumptions: Assumptions,
}

impl Cells {
    /// Parses a trimmed cell as a scalar, or as a collection in JSON, EDN or Python's notation.
    pub(crate) fn value(&self, text: &str) -> Result<Value<'static>, Problem> {
        let is_collection =
            text.starts_with(['[', '{', '(']) || text.starts_with("#{") || text == "set()";
        if !is_collection && !text.starts_with(['"', '\'', '#']) {
            return self.bare(text);
        }
        // In a map, `"a" :1` is valid in both JSON and EDN, and JSON is more likely.
        let json = text.contains('{').then(|| only(text, Syntax::Json).ok()).flatten();
        match json.map_or_else(|| only(text, Syntax::Loose), Ok) {
            Ok(value) if is_elided(&value) => Err(unexpected(&text, "a value without `...`")),
            Ok(value) if self.quotes_strings || !is_collection => Ok(value.into_owned()),
            Ok(value) => {
                let mut value = value.into_owned();
                self.unquote(&mut value);
                Ok(value)
            }
            Err(_) if is_collection => {
                Err(unexpected(&text, "one value in JSON, EDN or Python's notation"))
            }
            Err(_) => self.bare(text),
        }
    }

    fn bare(&self, text: &str) -> Result<Value<'static>, Problem> {
        if text.is_empty() {
            return Ok(Value::Nil);
        }
        if text.starts_with(|c: char| c.is_ascii_digit() || c == '-') {
            if self.may_be_grouped(text) {
                return Err(unexpected(&text, "a number without a possible thousands separator"));
            }
            if self.decimal_comma
                && text.contains(',')
                && let Some(number) = number(&text.replace(',', "."))
            {
                self.assumptions.note("numbers have a decimal comma");
                return Ok(number);
            }
        }
        Ok(self.scalar(text).unwrap_or_else(|| Value::Text(text.to_owned().into())))
    }

    /// Returns whether a text may be a number with a thousands separator, such as `1,500`.
    fn may_be_grouped(&self, text: &str) -> bool {
        let is_mark = |c: char| matches!(c, ',' | '.' | '\u{a0}' | '\u{202f}');
        let text = text.trim_start_matches('-');
        let mut groups = text.split(is_mark);
        let head = groups.next().unwrap_or_default();
        groups.next().is_some_and(|group| group.len() == 3)
            && (1..=3).contains(&head.len())
            && head != "0"
            && text.chars().all(|c| c.is_ascii_digit() || is_mark(c))
            && (!text[head.len()..].starts_with('.')
                || self.decimal_comma && text.split('.').skip(1).all(|group| group.len() >= 3))
    }

    /// Parses a cell as nil, a boolean, a number or a keyword. Returns `None` for a plain string.
    fn scalar(&self, text: &str) -> Option<Value<'static>> {
        if MISSING.contains(&text) {
            self.assumptions.note(format!("`{text}` means nil"));
            return Some(Value::Nil);
        }
        if text.starts_with(':') {
            return only(text, Syntax::Loose).ok().map(Value::into_owned);
        }
        literal(text).or_else(|| unpadded(text))
    }

    /// Reparses each string in a collection as if it were an unquoted cell, so that `"1"` becomes
    /// `1`.
    fn unquote(&self, value: &mut Value<'static>) {
        match value {
            Value::List(all) | Value::Set(all) => all.iter_mut().for_each(|v| self.unquote(v)),
            Value::Map(map) => map.iter_mut().for_each(|(_, value)| self.unquote(value)),
            Value::Text(text) => {
                if let Some(scalar) = self.scalar(text) {
                    self.assumptions.note("quotes in a cell do not matter: \"1\" equals 1");
                    *value = scalar;
                }
            }
            _ => {}
        }
    }
}
