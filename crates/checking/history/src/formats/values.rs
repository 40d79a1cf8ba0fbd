//! Streams the top-level values of a text in EDN or JSON, with their line numbers.

use super::syntax::{Reader, Syntax};
use crate::recorded::{Misread, Problem, start_of};
use crate::value::Value;

/// An iterator over a text's top-level values. If the text is a single list, it iterates over that
/// list's elements instead.
pub(crate) struct Values<'a> {
    reader: Reader<'a>,
    /// If the values are inside a list: its closing bracket, and the line of its opening bracket.
    list: Option<(u8, usize)>,
    /// Whether the list is the `:history` entry of a Jepsen test map.
    of_test: bool,
    begun: bool,
    done: bool,
}

impl<'a> Values<'a> {
    pub(crate) fn new(text: &'a str, syntax: Syntax) -> Self {
        let reader = Reader::new(text, syntax);
        Self { reader, list: None, of_test: false, begun: false, done: false }
    }

    /// Returns whether a value was discarded with `#_` since the last call.
    pub(crate) fn take_discarded(&mut self) -> bool {
        std::mem::take(&mut self.reader.discarded)
    }

    /// Parses the next value and its line, without entering a leading list.
    fn following(&mut self) -> Result<Option<(usize, Value<'a>)>, Misread> {
        let reader = &mut self.reader;
        reader.skip(0)?;
        let line = reader.line;
        match (reader.peek(), self.list) {
            (None, None) => return Ok(None),
            (None, Some((_, opened))) => {
                return Err(Misread { line, problem: Problem::Unclosed { line: opened } });
            }
            (Some(byte), Some((close, _))) if byte == close => {
                reader.at += 1;
                // The history is complete even if the rest of the test map cannot be parsed.
                if self.of_test && reader.skip_rest_of_map().is_err() {
                    return Ok(None);
                }
                reader.skip(0)?;
                return match reader.peek() {
                    None => Ok(None),
                    Some(_) => Err(Misread { line: reader.line, problem: Problem::AfterTheEnd }),
                };
            }
            (Some(_), _) => {}
        }
        reader.begin = reader.at;
        match reader.value(0) {
            Ok(value) => Ok(Some((line, value))),
            // Report a truncated value at the line where it begins.
            Err(Misread { problem: Problem::Truncated, .. }) => {
                Err(Misread { line, problem: Problem::Truncated })
            }
            Err(misread) => Err(misread),
        }
    }

    /// Enters the `:history` entry of a Jepsen test map. Returns `false` for any other map.
    fn enter_test(&mut self) -> Result<bool, Misread> {
        let reader = &mut self.reader;
        reader.at += 1;
        loop {
            reader.skip(0)?;
            if matches!(reader.peek(), None | Some(b'}')) {
                return Ok(false);
            }
            let key = reader.value(1)?;
            reader.skip(0)?;
            if reader.syntax == Syntax::Json && reader.peek() == Some(b':') {
                reader.at += 1;
                reader.skip(0)?;
            }
            match (key.word(), reader.peek()) {
                (Some("type"), _) => return Ok(false),
                (Some("history"), Some(b'[' | b'(')) => return Ok(true),
                _ => reader.value(1)?,
            };
        }
    }

    /// Enters the top-level list, if there is one.
    fn begin(&mut self) -> Result<(), Misread> {
        self.reader.skip(0)?;
        if self.reader.peek() == Some(b'{') {
            let (at, line) = (self.reader.at, self.reader.line);
            self.of_test = matches!(self.enter_test(), Ok(true));
            if !self.of_test {
                (self.reader.at, self.reader.line) = (at, line);
            }
        }
        let close = match self.reader.peek() {
            Some(b'[') => b']',
            Some(b'(') if self.reader.syntax != Syntax::Json => b')',
            _ => return Ok(()),
        };
        self.list = Some((close, self.reader.line));
        self.reader.at += 1;
        Ok(())
    }
}

impl<'a> Iterator for Values<'a> {
    type Item = Result<(usize, Value<'a>), Misread>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.done {
            return None;
        }
        let begun = if self.begun { Ok(()) } else { self.begin() };
        self.begun = true;
        let next = begun.and_then(|()| self.following()).transpose();
        self.done = !matches!(next, Some(Ok(_)));
        next
    }
}

/// Parses a text that has exactly one value.
pub(crate) fn only(text: &str, syntax: Syntax) -> Result<Value<'_>, Misread> {
    let mut values = Values::new(text, syntax);
    let expected = if syntax == Syntax::Edn { "one value in EDN" } else { "one value in JSON" };
    let wrong = |found| Misread { line: 1, problem: Problem::Text { found, expected } };
    let value = values.following()?.ok_or_else(|| wrong("nothing".to_owned()))?.1;
    match values.following()? {
        None => Ok(value),
        Some((_, more)) => Err(wrong(start_of(&more.to_string()))),
    }
}

/// Parses the first value of a text, and returns the rest too.
pub(crate) fn first(text: &str) -> Result<(Value<'_>, &str), Misread> {
    let mut values = Values::new(text, Syntax::Edn);
    let value = values.following()?.map_or(Value::Nil, |(_, value)| value);
    Ok((value, &text[values.reader.at..]))
}
