//! A parser for values in EDN, JSON and Python's notation. It borrows strings from the text and,
//! unlike the available libraries, keeps every digit of a number. Values that are too deep or too
//! long are rejected before recursing.

use super::escape::{code, unescaped};
use super::number::{is_number, number, unpadded};
use crate::recorded::{Misread, Problem, start_of};
use crate::value::Value;
use std::borrow::Cow;

/// The maximum nesting depth of brackets and tags.
pub(crate) const MAX_DEPTH: usize = 64;

/// The maximum length of a value, in bytes.
pub(crate) const MAX_FORM: usize = 16 << 20;

/// Whether each byte ends a token.
const IS_DELIMITER: [bool; 256] = {
    let mut table = [false; 256];
    let mut rest: &[u8] = b" \t\n\r\x0c,;\"{}[]()";
    while let [byte, others @ ..] = rest {
        table[*byte as usize] = true;
        rest = others;
    }
    table
};

/// The syntax to parse.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Syntax {
    Edn,
    Json,
    /// EDN mixed with Python's literals, as in the cells of a table. A bare word is a string.
    Loose,
}

/// Parses a boolean or nil as common languages spell it.
pub(crate) fn literal<'a>(word: &str) -> Option<Value<'a>> {
    let is = |name: &str| word.eq_ignore_ascii_case(name);
    if is("nil") || is("null") || matches!(word, "None" | "NONE") {
        Some(Value::Nil)
    } else {
        (is("true") || is("false")).then(|| Value::Bool(is("true")))
    }
}

/// Returns whether a printer has replaced some elements of a collection with `...`.
pub(crate) fn is_elided(value: &Value<'_>) -> bool {
    let elided = |value: &Value<'_>| matches!(value, Value::Word(word) if word == "...");
    match value {
        Value::List(all) | Value::Set(all) => all.iter().any(|v| elided(v) || is_elided(v)),
        Value::Map(map) => map.iter().any(|(_, value)| is_elided(value)),
        _ => false,
    }
}

/// A position in a text.
pub(super) struct Reader<'a> {
    text: &'a str,
    pub(super) at: usize,
    pub(super) line: usize,
    pub(super) syntax: Syntax,
    /// The offset at which the current top-level value begins.
    pub(super) begin: usize,
    /// Whether a value was discarded with `#_`.
    pub(super) discarded: bool,
}

impl<'a> Reader<'a> {
    pub(super) fn new(text: &'a str, syntax: Syntax) -> Self {
        Self { text, at: 0, line: 1, syntax, begin: 0, discarded: false }
    }

    pub(super) fn peek(&self) -> Option<u8> {
        self.text.as_bytes().get(self.at).copied()
    }

    fn wrong(&self, found: &str, expected: &'static str) -> Misread {
        Misread { line: self.line, problem: Problem::Text { found: start_of(found), expected } }
    }

    fn failed(&self, problem: Problem) -> Misread {
        Misread { line: self.line, problem }
    }

    /// Skips whitespace and, in EDN, comments and values discarded with `#_`.
    pub(super) fn skip(&mut self, depth: usize) -> Result<(), Misread> {
        while let Some(byte) = self.peek() {
            match byte {
                b'\n' => self.line += 1,
                b' ' | b'\t' | b'\r' | b',' | 0x0b | 0x0c => {}
                b';' if self.syntax == Syntax::Edn => {
                    let rest = &self.text.as_bytes()[self.at..];
                    self.at += rest.iter().position(|byte| *byte == b'\n').unwrap_or(rest.len());
                    continue;
                }
                b'#' if self.syntax == Syntax::Edn && self.text[self.at..].starts_with("#_") => {
                    self.at += 2;
                    self.discarded = true;
                    self.value(depth + 1)?;
                    continue;
                }
                _ => return Ok(()),
            }
            self.at += 1;
        }
        Ok(())
    }

    /// Skips the remaining entries of a map, and its closing brace.
    pub(super) fn skip_rest_of_map(&mut self) -> Result<(), Misread> {
        loop {
            self.skip(0)?;
            self.begin = self.at;
            match self.peek() {
                Some(b'}') => {
                    self.at += 1;
                    return Ok(());
                }
                Some(b':') if self.syntax == Syntax::Json => self.at += 1,
                _ => drop(self.value(1)?),
            }
        }
    }

    pub(super) fn value(&mut self, depth: usize) -> Result<Value<'a>, Misread> {
        if depth > MAX_DEPTH {
            return Err(self.failed(Problem::Deep));
        }
        if self.at - self.begin > MAX_FORM {
            return Err(self.failed(Problem::Long));
        }
        self.skip(depth)?;
        let edn = self.syntax != Syntax::Json;
        let loose = self.syntax == Syntax::Loose;
        match self.peek() {
            None => Err(self.failed(Problem::Truncated)),
            Some(b'{') => {
                self.at += 1;
                if loose { self.loose_braces(depth) } else { self.map(depth) }
            }
            Some(b'[') => Ok(Value::List(self.all(b']', depth)?)),
            Some(b'(') if edn => Ok(Value::List(self.all(b')', depth)?)),
            Some(b'"') => Ok(Value::Text(self.string()?)),
            Some(b'\'') if loose => Ok(Value::Text(self.string()?)),
            Some(b'\\') if edn && !loose => self.character(),
            Some(b'#') if edn => self.tagged(depth),
            Some(b'^') if edn => {
                self.at += 1;
                self.value(depth + 1)?;
                self.value(depth + 1)
            }
            Some(_) if loose => self.loose_word(self.token()),
            Some(_) => self.word(),
        }
    }

    /// Parses values up to the closing bracket.
    fn all(&mut self, close: u8, depth: usize) -> Result<Vec<Value<'a>>, Misread> {
        self.at += 1;
        if self.syntax == Syntax::Loose {
            return self.loose_all(Vec::new(), close, depth);
        }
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
        // An operation usually has five to eight fields.
        let mut map = Vec::with_capacity(if depth == 0 { 8 } else { 0 });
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
                key = json_key(key);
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

    /// Parses values up to the closing bracket, and appends them to `all`. Rejects `[a b, c]`,
    /// because `a b` could be one unquoted string or two.
    fn loose_all(
        &mut self,
        mut all: Vec<Value<'a>>,
        close: u8,
        depth: usize,
    ) -> Result<Vec<Value<'a>>, Misread> {
        let (mut commas, mut spaced_words, mut after_word) = (false, false, false);
        loop {
            let gap = self.at;
            self.skip(depth)?;
            if self.peek() == Some(close) {
                self.at += 1;
                return Ok(all);
            }
            let comma = self.text[gap..self.at].contains(',');
            let quoted = matches!(self.peek(), Some(b'"' | b'\''));
            let value = self.value(depth + 1)?;
            let is_word = !quoted && matches!(value, Value::Text(_));
            commas |= comma;
            spaced_words |= !comma && !all.is_empty() && (is_word || after_word);
            if commas && spaced_words {
                return Err(self.wrong(&value.to_string(), "quotes around strings with spaces"));
            }
            after_word = is_word;
            all.push(value);
        }
    }

    /// Parses the rest of `{:a 1}`, `{'a': 1}`, `{a: 1}` or the set `{1, 2}`.
    fn loose_braces(&mut self, depth: usize) -> Result<Value<'a>, Misread> {
        let mut map = Vec::new();
        loop {
            self.skip(depth)?;
            let key = match self.peek() {
                Some(b'}') => {
                    self.at += 1;
                    return Ok(Value::Map(map));
                }
                Some(byte) if byte.is_ascii_alphanumeric() || byte == b'-' => {
                    self.loose_word(self.token_until(b':'))?
                }
                _ => self.value(depth + 1)?,
            };
            let after = self.text[self.at..].trim_start_matches(' ');
            let key = if self.peek() == Some(b':') || after.starts_with(": ") {
                self.at = self.text.len() - after.len() + 1;
                json_key(key)
            } else if map.is_empty() && after.starts_with([',', '}']) {
                return Ok(Value::Set(self.loose_all(vec![key], b'}', depth)?));
            } else {
                key
            };
            map.push((key, self.value(depth + 1)?));
        }
    }

    /// Parses `word`, which is at the current position, as a literal, a keyword or a string.
    fn loose_word(&mut self, word: &'a str) -> Result<Value<'a>, Misread> {
        if word.is_empty() || word.starts_with(':') || word == "..." {
            return self.word();
        }
        self.at += word.len();
        if word == "set" && self.text[self.at..].starts_with("()") {
            self.at += 2;
            return Ok(Value::Set(Vec::new()));
        }
        if matches!(self.peek(), Some(b'(' | b'[' | b'{' | b'"')) {
            return Err(self.wrong(word, "a literal, not a constructor"));
        }
        Ok(literal(word).or_else(|| unpadded(word)).unwrap_or(Value::Text(Cow::Borrowed(word))))
    }

    /// Parses a map such as `#:bank{:id 1}`, which means `{:bank/id 1}`.
    fn namespaced(&mut self, depth: usize) -> Result<Value<'a>, Misread> {
        /// The maximum length of a namespace, which is copied to every key.
        const MAX_NAMESPACE: usize = 128;
        let token = self.token();
        self.at += token.len();
        let namespace = token.trim_start_matches(':');
        let mut map = match self.value(depth + 1)? {
            Value::Map(map) if namespace.len() <= MAX_NAMESPACE => map,
            _ => return Err(self.wrong(token, "a short namespace and a map")),
        };
        for (key, _) in &mut map {
            if let Value::Word(name) = key
                && !namespace.is_empty()
                && !is_number(name)
            {
                match name.strip_prefix("_/") {
                    Some(plain) => *name = Cow::Owned(plain.to_owned()),
                    None if name.contains('/') => {}
                    None => *name = Cow::Owned(format!("{namespace}/{name}")),
                }
            }
        }
        Ok(Value::Map(map))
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
            Some(b':') => self.namespaced(depth),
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
        self.token_until(b',')
    }

    /// Returns the token at the current position, up to a delimiter or `stop`.
    #[inline]
    fn token_until(&self, stop: u8) -> &'a str {
        let rest = &self.text[self.at..];
        let ends = |byte: u8| byte == stop || IS_DELIMITER[usize::from(byte)];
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
        let edn = self.syntax != Syntax::Json;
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
            word if !edn => literal(word).ok_or_else(|| self.wrong(word, "JSON"))?,
            word if !word.starts_with(':') => literal(word).unwrap_or(Value::Word(word.into())),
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
        let quote = self.peek();
        self.at += 1;
        let mut escapes = false;
        let bytes = self.text.as_bytes();
        loop {
            match bytes.get(self.at) {
                None => return Err(self.failed(Problem::Truncated)),
                Some(&byte) if Some(byte) == quote => {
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

/// Converts a key such as `"1"` to an integer, because JSON keys can only be strings.
fn json_key(key: Value<'_>) -> Value<'_> {
    let Value::Text(text) = &key else { return key };
    let is_plain = text == "0" || !text.starts_with(['0', '+']) && !text.starts_with("-0");
    text.parse().ok().filter(|_| is_plain).map_or(key, Value::Int)
}
