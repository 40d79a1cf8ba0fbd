//! Infers the value of a table's cell from its text.

use super::number::number;
use super::operation::unexpected;
use super::syntax::{Syntax, is_elided, literal};
use super::values::only;
use crate::recorded::{Assumptions, Problem};
use crate::value::Value;

/// The marks that R, spreadsheets, databases and Go write for a missing value.
const MISSING: [&str; 6] = ["NA", "N/A", "#N/A", "\\N", "<nil>", "undefined"];

/// A parser for the cells of one table.
pub(crate) struct Cells {
    /// Whether the table writes strings in quotes. If it does not, the cell `1` may be a string, so
    /// it must equal the `"1"` in a list.
    pub(crate) quotes_strings: bool,
    /// Whether `1,5` is a number.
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
        let digits = text.strip_prefix('-').unwrap_or(text);
        if let Some((whole, rest)) = digits.split_once(',')
            && !whole.is_empty()
            && whole.bytes().all(|byte| byte.is_ascii_digit())
            && rest.bytes().all(|byte| byte.is_ascii_digit() || matches!(byte, b',' | b'.'))
        {
            if whole.len() <= 3 && whole != "0" && rest.find([',', '.']).unwrap_or(rest.len()) == 3
            {
                return Err(unexpected(&text, "a number without a comma, which is ambiguous here"));
            }
            if let Some(number) = number(&text.replace(',', ".")).filter(|_| self.decimal_comma) {
                self.assumptions.note("numbers have a decimal comma");
                return Ok(number);
            }
        }
        Ok(self.scalar(text).unwrap_or_else(|| Value::Text(text.to_owned().into())))
    }

    /// Parses a text that is not a string.
    fn scalar(&self, text: &str) -> Option<Value<'static>> {
        if MISSING.contains(&text) {
            self.assumptions.note(format!("`{text}` means nil"));
            return Some(Value::Nil);
        }
        if text.starts_with(':') {
            return only(text, Syntax::Loose).ok().map(Value::into_owned);
        }
        literal(text).or_else(|| super::number::unpadded(text))
    }

    /// Gives the strings in a collection the value that they would have in a cell of their own.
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
