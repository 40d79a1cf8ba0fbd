//! The untyped values of a recorded history: a tree, as in EDN.

use serde::de::{Deserialize, Deserializer, MapAccess, SeqAccess, Visitor};
use std::borrow::Cow;
use std::fmt;
use std::sync::Arc;

/// A recorded value. Strings borrow from the input text.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Value<'a> {
    /// `nil`, `null`, or a missing value.
    Nil,
    /// `true` or `false`.
    Bool(bool),
    /// An integer.
    Int(i64),
    /// A keyword without its colon, a symbol, or a number that is not a [`Value::Int`].
    Word(Cow<'a, str>),
    /// A string.
    Text(Cow<'a, str>),
    /// A vector or a list.
    List(Vec<Value<'a>>),
    /// A set.
    Set(Vec<Value<'a>>),
    /// A map. JSON keys that look like integers are parsed as integers.
    Map(Vec<(Value<'a>, Value<'a>)>),
}

/// A value that is not a collection, such as a key or the content of a register.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub enum Scalar {
    /// `nil` or `null`.
    #[default]
    Nil,
    /// `true` or `false`.
    Bool(bool),
    /// An integer.
    Int(i64),
    /// A keyword, a symbol, or a number that is not a [`Scalar::Int`].
    Word(Arc<str>),
    /// A string.
    Text(Arc<str>),
}

impl<'a> Value<'a> {
    /// Looks up a map's entry by a keyword or string key.
    pub fn get(&self, key: &str) -> Option<&Self> {
        let Self::Map(entries) = self else { return None };
        entries
            .iter()
            .find(|(k, _)| k.word() == Some(key) || k.name() == Some(key))
            .map(|(_, value)| value)
    }

    /// Returns the text of a keyword, symbol or string. Formats use these interchangeably.
    pub fn word(&self) -> Option<&str> {
        match self {
            Self::Word(word) | Self::Text(word) => Some(word),
            _ => None,
        }
    }

    /// Like [`word`](Self::word), but without the colon that some tools keep when they write a
    /// keyword as a string.
    pub fn name(&self) -> Option<&str> {
        self.word().map(|word| word.trim_prefix(':'))
    }

    /// Returns whether the value is nil.
    pub(crate) fn is_nil(&self) -> bool {
        matches!(self, Self::Nil)
    }

    /// Returns the elements of a list.
    pub fn list(&self) -> Option<&[Self]> {
        if let Self::List(list) = self { Some(list) } else { None }
    }

    /// Returns the elements of a list or a set.
    pub fn elements(&self) -> Option<&[Self]> {
        if let Self::List(all) | Self::Set(all) = self { Some(all) } else { None }
    }

    /// Returns the elements of a list of length two.
    pub fn pair(&self) -> Option<(&Self, &Self)> {
        if let [first, second] = self.list()? { Some((first, second)) } else { None }
    }

    /// Returns the value of an integer.
    pub fn int(&self) -> Option<i64> {
        if let Self::Int(int) = self { Some(*int) } else { None }
    }

    /// Returns an owned copy that does not borrow the text.
    pub fn into_owned(self) -> Value<'static> {
        let all = |values: Vec<Self>| values.into_iter().map(Self::into_owned).collect();
        match self {
            Self::Nil => Value::Nil,
            Self::Bool(bool) => Value::Bool(bool),
            Self::Int(int) => Value::Int(int),
            Self::Word(word) => Value::Word(word.into_owned().into()),
            Self::Text(text) => Value::Text(text.into_owned().into()),
            Self::List(list) => Value::List(all(list)),
            Self::Set(set) => Value::Set(all(set)),
            Self::Map(map) => {
                Value::Map(map.into_iter().map(|(k, v)| (k.into_owned(), v.into_owned())).collect())
            }
        }
    }

    /// Converts the value to a scalar, unless it is a collection.
    pub fn scalar(&self) -> Option<Scalar> {
        Some(match self {
            Self::Nil => Scalar::Nil,
            Self::Bool(bool) => Scalar::Bool(*bool),
            Self::Int(int) => Scalar::Int(*int),
            Self::Word(word) => Scalar::Word(Arc::from(&**word)),
            Self::Text(text) => Scalar::Text(Arc::from(&**text)),
            Self::List(_) | Self::Set(_) | Self::Map(_) => return None,
        })
    }

    /// Converts any value to a scalar, so that it can be compared and ordered.
    ///
    /// A collection becomes a [`Scalar::Word`] of EDN. The order of a map's entries or a set's
    /// elements does not matter, nor whether a map's key is a keyword or a string.
    pub fn canonical(&self) -> Scalar {
        self.scalar().unwrap_or_else(|| Scalar::Word(self.canonical_edn().into()))
    }

    fn canonical_edn(&self) -> String {
        let sorted = |mut parts: Vec<String>, separator| {
            parts.sort_unstable();
            parts.dedup();
            parts.join(separator)
        };
        let each = |all: &[Self]| all.iter().map(Self::canonical_edn).collect::<Vec<_>>();
        match self {
            Self::List(list) => format!("[{}]", each(list).join(" ")),
            Self::Set(set) => format!("#{{{}}}", sorted(each(set), " ")),
            Self::Map(map) => {
                let entries = map.iter().map(|(key, value)| {
                    let key = match key.word() {
                        Some(name) if is_plain(name) => canonical_word(name),
                        Some(name) => Value::Text(name.into()).to_string(),
                        None => key.canonical_edn(),
                    };
                    format!("{key} {}", value.canonical_edn())
                });
                format!("{{{}}}", sorted(entries.collect(), ", "))
            }
            Self::Word(word) => canonical_word(word),
            scalar => scalar.to_string(),
        }
    }
}

/// Returns whether a word can be written without quotes.
fn is_plain(word: &str) -> bool {
    !word.is_empty() && !word.contains(|c: char| c.is_whitespace() || ",;\"{}[]()".contains(c))
}

/// Spells a word so that no other value has the same spelling.
fn canonical_word(word: &str) -> String {
    if !is_plain(word) {
        format!("#word {}", Value::Text(word.into()))
    } else if word.parse::<i64>().is_ok() {
        format!(":{word}")
    } else {
        Value::Word(word.into()).to_string()
    }
}

/// Formats the value as EDN. Words are not escaped.
impl fmt::Display for Value<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Nil => f.write_str("nil"),
            Self::Bool(bool) => write!(f, "{bool}"),
            Self::Int(int) => write!(f, "{int}"),
            Self::Word(word) => write_word(f, word),
            Self::Text(text) => write_text(f, text),
            Self::List(list) => write_all(f, "[", list, "]"),
            Self::Set(set) => write_all(f, "#{", set, "}"),
            Self::Map(map) => {
                f.write_str("{")?;
                for (index, (key, value)) in map.iter().enumerate() {
                    let comma = if index == 0 { "" } else { ", " };
                    write!(f, "{comma}{key} {value}")?;
                }
                f.write_str("}")
            }
        }
    }
}

fn write_all(
    f: &mut fmt::Formatter<'_>,
    open: &str,
    all: &[Value<'_>],
    close: &str,
) -> fmt::Result {
    f.write_str(open)?;
    for (index, value) in all.iter().enumerate() {
        let space = if index == 0 { "" } else { " " };
        write!(f, "{space}{value}")?;
    }
    f.write_str(close)
}

/// Writes a word as a keyword, with a leading colon. The colon is omitted if the word is a number,
/// or a collection that `Value::canonical` turned into a word.
fn write_word(f: &mut fmt::Formatter<'_>, word: &str) -> fmt::Result {
    if word.starts_with(['[', '{']) || word.starts_with("#{") {
        return f.write_str(word);
    }
    let digits = word.trim_prefix(['-', '+']);
    let colon = if digits.starts_with(|c: char| c.is_ascii_digit()) { "" } else { ":" };
    write!(f, "{colon}{word}")
}

/// Writes a string, using only the escapes that EDN has.
fn write_text(f: &mut fmt::Formatter<'_>, text: &str) -> fmt::Result {
    use fmt::Write;
    f.write_char('"')?;
    for c in text.chars() {
        match c {
            '"' => f.write_str("\\\"")?,
            '\\' => f.write_str("\\\\")?,
            '\n' => f.write_str("\\n")?,
            '\r' => f.write_str("\\r")?,
            '\t' => f.write_str("\\t")?,
            c => f.write_char(c)?,
        }
    }
    f.write_char('"')
}

impl From<i64> for Scalar {
    fn from(int: i64) -> Self {
        Self::Int(int)
    }
}

impl fmt::Display for Scalar {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Nil => f.write_str("nil"),
            Self::Bool(bool) => write!(f, "{bool}"),
            Self::Int(int) => write!(f, "{int}"),
            Self::Word(word) => write_word(f, word),
            Self::Text(text) => write_text(f, text),
        }
    }
}

/// Formats the value as `Display` does, because checkers' messages print values with `Debug`.
impl fmt::Debug for Scalar {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// Deserializes a value from JSON.
impl<'de> Deserialize<'de> for Value<'_> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(Json)
    }
}

struct Json;

impl<'de> Visitor<'de> for Json {
    type Value = Value<'static>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a value")
    }

    fn visit_unit<E>(self) -> Result<Self::Value, E> {
        Ok(Value::Nil)
    }

    fn visit_bool<E>(self, bool: bool) -> Result<Self::Value, E> {
        Ok(Value::Bool(bool))
    }

    fn visit_i64<E>(self, int: i64) -> Result<Self::Value, E> {
        Ok(Value::Int(int))
    }

    fn visit_u64<E>(self, int: u64) -> Result<Self::Value, E> {
        Ok(i64::try_from(int).map_or_else(|_| Value::Word(int.to_string().into()), Value::Int))
    }

    fn visit_f64<E>(self, number: f64) -> Result<Self::Value, E> {
        Ok(Value::Word(number.to_string().into()))
    }

    fn visit_str<E>(self, text: &str) -> Result<Self::Value, E> {
        Ok(Value::Text(text.to_owned().into()))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut all: A) -> Result<Self::Value, A::Error> {
        let mut list = Vec::new();
        while let Some(value) = all.next_element()? {
            list.push(value);
        }
        Ok(Value::List(list))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut all: A) -> Result<Self::Value, A::Error> {
        let mut map = Vec::new();
        while let Some((key, value)) = all.next_entry::<Cow<'_, str>, Value<'static>>()? {
            let key = key.parse().map_or_else(|_| Value::Text(key.into_owned().into()), Value::Int);
            map.push((key, value));
        }
        Ok(Value::Map(map))
    }
}
