//! A streaming parser for both EDN and JSON. It yields values with their line numbers, and borrows
//! strings from the text. Unlike the available libraries, it keeps every digit of a number. Values
//! that are too deep or too long are rejected before recursing.

use super::number::{is_number, number};
use crate::recorded::{Misread, Problem, start_of};
use crate::value::Value;
use std::borrow::Cow;

/// The maximum nesting depth of brackets and tags.
pub(crate) const MAX_DEPTH: usize = 64;

/// The maximum length of a value, in bytes.
pub(crate) const MAX_FORM: usize = 16 << 20;

/// The syntax to parse.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Syntax {
    Edn,
    Json,
}

/// An iterator over a text's top-level values, or over the elements if it is a single list.
pub(crate) struct Values<'a> {
    reader: Reader<'a>,
    /// The closing bracket of the list, and the line of the opening one.
    list: Option<(u8, usize)>,
    /// Whether the list is the `:history` entry of a Jepsen test map.
    of_test: bool,
    begun: bool,
    done: bool,
}

impl<'a> Values<'a> {
    pub(crate) fn new(text: &'a str, syntax: Syntax) -> Self {
        let reader = Reader { text, at: 0, line: 1, syntax, begin: 0 };
        Self { reader, list: None, of_test: false, begun: false, done: false }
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
                if self.of_test {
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
            Some(b'(') if self.reader.syntax == Syntax::Edn => b')',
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

struct Reader<'a> {
    text: &'a str,
    at: usize,
    line: usize,
    syntax: Syntax,
    /// The offset at which the current value begins.
    begin: usize,
}

impl<'a> Reader<'a> {
    fn peek(&self) -> Option<u8> {
        self.text.as_bytes().get(self.at).copied()
    }

    fn wrong(&self, found: &str, expected: &'static str) -> Misread {
        Misread { line: self.line, problem: Problem::Text { found: start_of(found), expected } }
    }

    fn failed(&self, problem: Problem) -> Misread {
        Misread { line: self.line, problem }
    }

    /// Skips whitespace and, in EDN, comments and values discarded with `#_`.
    fn skip(&mut self, depth: usize) -> Result<(), Misread> {
        while let Some(byte) = self.peek() {
            match byte {
                b'\n' => self.line += 1,
                b' ' | b'\t' | b'\r' | b',' | 0x0b | 0x0c => {}
                // A byte order mark, left by concatenating files.
                0xef if self.text[self.at..].starts_with('\u{feff}') => self.at += 2,
                b';' if self.syntax == Syntax::Edn => {
                    let rest = &self.text.as_bytes()[self.at..];
                    self.at += rest.iter().position(|byte| *byte == b'\n').unwrap_or(rest.len());
                    continue;
                }
                b'#' if self.syntax == Syntax::Edn && self.text[self.at..].starts_with("#_") => {
                    self.at += 2;
                    self.value(depth + 1)?;
                    continue;
                }
                _ => return Ok(()),
            }
            self.at += 1;
        }
        Ok(())
    }

    fn value(&mut self, depth: usize) -> Result<Value<'a>, Misread> {
        if depth > MAX_DEPTH {
            return Err(self.failed(Problem::Deep));
        }
        if self.at - self.begin > MAX_FORM {
            return Err(self.failed(Problem::Long));
        }
        self.skip(depth)?;
        let edn = self.syntax == Syntax::Edn;
        match self.peek() {
            None => Err(self.failed(Problem::Truncated)),
            Some(b'{') => {
                self.at += 1;
                self.map(depth)
            }
            Some(b'[') => Ok(Value::List(self.all(b']', depth)?)),
            Some(b'(') if edn => Ok(Value::List(self.all(b')', depth)?)),
            Some(b'"') => Ok(Value::Text(self.string()?)),
            Some(b'\\') if edn => self.character(),
            Some(b'#') if edn => self.tagged(depth),
            Some(b'^') if edn => {
                self.at += 1;
                self.value(depth + 1)?;
                self.value(depth + 1)
            }
            Some(_) => self.word(),
        }
    }

    /// Parses values up to the closing bracket.
    fn all(&mut self, close: u8, depth: usize) -> Result<Vec<Value<'a>>, Misread> {
        self.at += 1;
        let mut all = Vec::new();
        loop {
            self.skip(depth)?;
            if self.peek() == Some(close) {
                self.at += 1;
                return Ok(all);
            }
            all.push(self.value(depth + 1)?);
        }
    }

    fn map(&mut self, depth: usize) -> Result<Value<'a>, Misread> {
        let json = self.syntax == Syntax::Json;
        let mut map = Vec::new();
        loop {
            self.skip(depth)?;
            match self.peek() {
                Some(b'}') => {
                    self.at += 1;
                    return Ok(Value::Map(map));
                }
                Some(b'"') | None => {}
                Some(_) if json => {
                    return Err(self.wrong(self.here(), "a key in quotes, as JSON requires"));
                }
                Some(_) => {}
            }
            let mut key = self.value(depth + 1)?;
            if json {
                if let Value::Text(text) = &key
                    && let Ok(int) = text.parse()
                {
                    key = Value::Int(int);
                }
                self.skip(depth)?;
                match self.peek() {
                    Some(b':') => self.at += 1,
                    None => return Err(self.failed(Problem::Truncated)),
                    Some(_) => return Err(self.wrong(self.here(), "a colon, as JSON requires")),
                }
            }
            map.push((key, self.value(depth + 1)?));
        }
    }

    /// Parses a form that starts with `#`.
    fn tagged(&mut self, depth: usize) -> Result<Value<'a>, Misread> {
        self.at += 1;
        match self.peek() {
            None => Err(self.failed(Problem::Truncated)),
            Some(b'{') => Ok(Value::Set(self.all(b'}', depth)?)),
            // A regular expression, whose backslashes are not string escapes.
            Some(b'"') => {
                let begin = self.at + 1;
                self.quoted()?;
                Ok(Value::Text(Cow::Borrowed(&self.text[begin..self.at - 1])))
            }
            // ##NaN, ##Inf, ##-Inf
            Some(b'#') => {
                self.at += 1;
                let word = self.token();
                self.at += word.len();
                Ok(Value::Word(Cow::Borrowed(word)))
            }
            Some(b'<') => self.object(),
            // Ignore the tag, and parse its value.
            Some(_) => {
                let tag = self.token().len();
                if tag == 0 {
                    return Err(self.wrong(&self.text[self.at - 1..], "a tag after #"));
                }
                self.at += tag;
                self.value(depth + 1)
            }
        }
    }

    /// Parses an object that Clojure prints but cannot read: `#<Object java.lang.Object@1f>`.
    fn object(&mut self) -> Result<Value<'a>, Misread> {
        let rest = &self.text[self.at..];
        let mut open = 0_usize;
        for (index, byte) in rest.bytes().enumerate() {
            match byte {
                b'<' => open += 1,
                b'>' => open -= 1,
                b'\n' => break,
                _ => {}
            }
            if open == 0 {
                self.at += index + 1;
                return Ok(Value::Text(Cow::Borrowed(&rest[..=index])));
            }
        }
        Err(self.wrong(rest, "the end of this object, >"))
    }

    /// Returns the token at the current position.
    fn token(&self) -> &'a str {
        let rest = &self.text[self.at..];
        let ends = |byte: u8| {
            byte.is_ascii_whitespace()
                || matches!(byte, b',' | b';' | b'"' | b'{' | b'}' | b'[' | b']' | b'(' | b')')
        };
        &rest[..rest.bytes().position(ends).unwrap_or(rest.len())]
    }

    /// Returns the token or bracket at the current position.
    fn here(&self) -> &'a str {
        match self.token() {
            "" => self.text[self.at..].get(..1).unwrap_or_default(),
            token => token,
        }
    }

    fn word(&mut self) -> Result<Value<'a>, Misread> {
        let word = self.token();
        let edn = self.syntax == Syntax::Edn;
        let value = match word {
            // An unmatched closing bracket, or another stray character.
            "" => return Err(self.wrong(self.here(), "a value")),
            "nil" if edn => Value::Nil,
            "null" if !edn => Value::Nil,
            "true" => Value::Bool(true),
            "false" => Value::Bool(false),
            word if is_number(word) => number(word).ok_or_else(|| self.wrong(word, "a number"))?,
            // Python writes these, although JSON does not allow them.
            "NaN" | "Infinity" | "-Infinity" => Value::Word(Cow::Borrowed(word)),
            _ if !edn => return Err(self.wrong(word, "JSON")),
            word => {
                let name = word.trim_start_matches(':');
                if name.is_empty() {
                    return Err(self.wrong(word, "EDN"));
                }
                Value::Word(Cow::Borrowed(name))
            }
        };
        self.at += word.len();
        Ok(value)
    }

    /// Skips a string, and returns whether it has escapes.
    fn quoted(&mut self) -> Result<bool, Misread> {
        self.at += 1;
        let mut escapes = false;
        let bytes = self.text.as_bytes();
        loop {
            match bytes.get(self.at) {
                None => return Err(self.failed(Problem::Truncated)),
                Some(b'"') => {
                    self.at += 1;
                    return Ok(escapes);
                }
                Some(b'\\') => {
                    escapes = true;
                    // The escaped character may have several bytes, but none of the later ones is a
                    // quote.
                    self.at += 1;
                    self.line += usize::from(bytes.get(self.at) == Some(&b'\n'));
                }
                Some(b'\n') => self.line += 1,
                Some(_) => {}
            }
            self.at += 1;
        }
    }

    fn string(&mut self) -> Result<Cow<'a, str>, Misread> {
        let (begin, line) = (self.at + 1, self.line);
        let escapes = self.quoted()?;
        let raw = &self.text[begin..self.at - 1];
        if !escapes {
            return Ok(Cow::Borrowed(raw));
        }
        unescaped(raw).map(Cow::Owned).map_err(|found| {
            let expected = "a string escape, such as \\n or \\u00e9";
            Misread { line, problem: Problem::Text { found: start_of(&found), expected } }
        })
    }

    /// Parses a character literal: `\a`, `\newline`, `\u00e9`, `\o101`, `\(`.
    fn character(&mut self) -> Result<Value<'a>, Misread> {
        self.at += 1;
        let begin = self.at;
        let Some(first) = self.text[begin..].chars().next() else {
            return Err(self.failed(Problem::Truncated));
        };
        self.at += first.len_utf8();
        self.at += self.token().len();
        let name = &self.text[begin..self.at];
        let one = match name {
            "newline" => "\n",
            "space" => " ",
            "tab" => "\t",
            "return" => "\r",
            "formfeed" => "\u{c}",
            "backspace" => "\u{8}",
            name if name.len() == first.len_utf8() => name,
            name => {
                let code = match first {
                    'u' => code(&name[1..], 16),
                    'o' => code(&name[1..], 8),
                    _ => None,
                };
                let one = code.and_then(char::from_u32);
                let one = one.ok_or_else(|| self.wrong(name, "a character of EDN"))?;
                return Ok(Value::Text(one.to_string().into()));
            }
        };
        Ok(Value::Text(Cow::Borrowed(one)))
    }
}

/// Parses a number that has only digits, without a sign.
fn code(digits: &str, radix: u32) -> Option<u32> {
    let plain = digits.chars().all(|c| c.is_digit(radix));
    plain.then(|| u32::from_str_radix(digits, radix).ok()).flatten()
}

/// Unescapes a string. The error is the first unknown escape.
fn unescaped(raw: &str) -> Result<String, String> {
    let mut text = String::with_capacity(raw.len());
    let mut rest = raw;
    while let Some(at) = rest.find('\\') {
        text.push_str(&rest[..at]);
        let escape = &rest[at + 1..];
        let wrong = || rest[at..].chars().take(8).collect::<String>();
        let first = escape.chars().next().ok_or_else(wrong)?;
        let (one, length) = match first {
            'n' => ('\n', 1),
            't' => ('\t', 1),
            'r' => ('\r', 1),
            'b' => ('\u{8}', 1),
            'f' => ('\u{c}', 1),
            '"' | '\\' | '/' | '\'' => (first, 1),
            'u' => {
                let unit = |from: usize| code(escape.get(from..from + 4)?, 16);
                let high = unit(1).ok_or_else(wrong)?;
                let pair = (0xd800..0xdc00).contains(&high) && escape.get(5..7) == Some("\\u");
                match unit(7).filter(|low| pair && (0xdc00..0xe000).contains(low)) {
                    Some(low) => {
                        let code = 0x10000 + ((high - 0xd800) << 10) + (low - 0xdc00);
                        (char::from_u32(code).ok_or_else(wrong)?, 11)
                    }
                    None => (char::from_u32(high).ok_or_else(wrong)?, 5),
                }
            }
            '0'..='7' => {
                let digits =
                    escape.bytes().take(3).take_while(|b| (b'0'..b'8').contains(b)).count();
                let one = code(&escape[..digits], 8).and_then(char::from_u32);
                (one.ok_or_else(wrong)?, digits)
            }
            _ => return Err(wrong()),
        };
        text.push(one);
        rest = &escape[length..];
    }
    text.push_str(rest);
    Ok(text)
}
