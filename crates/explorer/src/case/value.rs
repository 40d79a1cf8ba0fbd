//! Cases, operations and configurations out of TOML values.
//!
//! A type is only offered what it asks for. `toml` itself offers every kind of value to every type,
//! and that code would be compiled for each type of each protocol.

use serde::de::{
    DeserializeOwned, DeserializeSeed, Deserializer, EnumAccess, Error as _, Expected, MapAccess,
    SeqAccess, Unexpected, VariantAccess, Visitor,
};
use std::fmt::Display;
use toml::{Table, Value};

/// What does not fit, and where.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub struct Error {
    /// What was found, and what was expected.
    pub message: String,
    /// The path to the value, innermost step first.
    pub place: Vec<Step>,
}

/// A step into a value.
#[derive(Debug)]
pub enum Step {
    /// Of a table.
    Key(String),
    /// Of an array.
    Item(usize),
}

impl From<&str> for Step {
    fn from(key: &str) -> Self {
        Self::Key(key.to_owned())
    }
}

impl Error {
    /// The same of the value around it.
    pub(crate) fn within(mut self, step: impl Into<Step>) -> Self {
        self.place.push(step.into());
        self
    }
}

impl serde::de::Error for Error {
    fn custom<T: Display>(message: T) -> Self {
        Self { message: message.to_string(), place: Vec::new() }
    }
}

/// What a value says.
///
/// # Errors
/// Names what was expected.
pub(crate) fn read<T: DeserializeOwned>(value: Value) -> Result<T, Error> {
    T::deserialize(Plain(value))
}

struct Plain(Value);

fn unfit(value: &Value, expected: &dyn Expected) -> Error {
    let found = match value {
        Value::Boolean(is) => Unexpected::Bool(*is),
        Value::Integer(number) => Unexpected::Signed(*number),
        Value::Float(number) => Unexpected::Float(*number),
        Value::String(text) => Unexpected::Str(text),
        Value::Datetime(_) => Unexpected::Other("a date"),
        Value::Array(_) => Unexpected::Seq,
        Value::Table(_) => Unexpected::Map,
    };
    Error::invalid_type(found, expected)
}

/// For types that are read from one kind of value.
macro_rules! of_one_kind {
    ($($Kind:ident, $visit:ident: $($method:ident)*;)*) => {$($(
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
            match self.0 {
                Value::$Kind(value) => visitor.$visit(value),
                other => Err(unfit(&other, &visitor)),
            }
        }
    )*)*};
}

impl<'de> Deserializer<'de> for Plain {
    type Error = Error;

    of_one_kind! {
        Boolean, visit_bool: deserialize_bool;
        Integer, visit_i64: deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i64
            deserialize_u8 deserialize_u16 deserialize_u32 deserialize_u64;
        String, visit_string: deserialize_char deserialize_str deserialize_string
            deserialize_identifier;
    }

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.0 {
            Value::Boolean(is) => visitor.visit_bool(is),
            Value::Integer(number) => visitor.visit_i64(number),
            Value::Float(number) => visitor.visit_f64(number),
            Value::String(text) => visitor.visit_string(text),
            Value::Datetime(date) => visitor.visit_string(date.to_string()),
            Value::Array(_) => self.deserialize_seq(visitor),
            Value::Table(_) => self.deserialize_map(visitor),
        }
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_some(self)
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        visitor: V,
    ) -> Result<V::Value, Error> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        let values = match self.0 {
            Value::Array(values) => values,
            other => return Err(unfit(&other, &visitor)),
        };
        let length = values.len();
        let mut left = values.into_iter();
        let read = visitor.visit_seq(Items { left: &mut left, length })?;
        match left.len() {
            0 => Ok(read),
            _ => Err(Error::invalid_length(length, &"fewer elements in array")),
        }
    }

    fn deserialize_tuple<V: Visitor<'de>>(self, _: usize, visitor: V) -> Result<V::Value, Error> {
        self.deserialize_seq(visitor)
    }

    fn deserialize_tuple_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        _: usize,
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.deserialize_seq(visitor)
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.0 {
            Value::Table(table) => {
                visitor.visit_map(Entries { left: table.into_iter(), entry: None })
            }
            other => Err(unfit(&other, &visitor)),
        }
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        _: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.deserialize_map(visitor)
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &'static str,
        _: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        visitor.visit_enum(variant(self.0)?)
    }

    fn deserialize_ignored_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_unit()
    }

    serde::forward_to_deserialize_any! { f32 f64 bytes byte_buf unit unit_struct }
}

struct Items<'a> {
    left: &'a mut std::vec::IntoIter<Value>,
    length: usize,
}

impl<'de> SeqAccess<'de> for Items<'_> {
    type Error = Error;

    fn next_element_seed<T: DeserializeSeed<'de>>(
        &mut self,
        seed: T,
    ) -> Result<Option<T::Value>, Error> {
        let Some(value) = self.left.next() else { return Ok(None) };
        let nth = self.length - self.left.len() - 1;
        seed.deserialize(Plain(value)).map(Some).map_err(|error| error.within(Step::Item(nth)))
    }

    fn size_hint(&self) -> Option<usize> {
        Some(self.left.len())
    }
}

struct Entries {
    left: <Table as IntoIterator>::IntoIter,
    /// The one whose key was read.
    entry: Option<(String, Value)>,
}

impl<'de> MapAccess<'de> for Entries {
    type Error = Error;

    fn next_key_seed<K: DeserializeSeed<'de>>(
        &mut self,
        seed: K,
    ) -> Result<Option<K::Value>, Error> {
        let Some((key, value)) = self.left.next() else { return Ok(None) };
        let read = seed.deserialize(Plain(Value::String(key.clone())));
        match read {
            Ok(read) => {
                self.entry = Some((key, value));
                Ok(Some(read))
            }
            Err(error) => Err(error.within(Step::Key(key))),
        }
    }

    fn next_value_seed<T: DeserializeSeed<'de>>(&mut self, seed: T) -> Result<T::Value, Error> {
        let entry = self.entry.take();
        let (key, value) = entry.ok_or_else(|| Error::custom("a value without a key"))?;
        seed.deserialize(Plain(value)).map_err(|error| error.within(Step::Key(key)))
    }
}

/// A variant of an enum: its name alone, or a table with it as the only key.
struct Variant {
    name: String,
    content: Option<Value>,
}

fn variant(value: Value) -> Result<Variant, Error> {
    match value {
        Value::String(name) => Ok(Variant { name, content: None }),
        Value::Table(table) if table.len() == 1 => {
            let only = table.into_iter().next();
            let (name, content) = only.ok_or_else(|| Error::custom("an empty table"))?;
            Ok(Variant { name, content: Some(content) })
        }
        Value::Table(table) => {
            let found = table.len();
            Err(Error::custom(format!("wanted exactly 1 element, found {found} elements")))
        }
        other => Err(unfit(&other, &"a variant")),
    }
}

impl<'de> EnumAccess<'de> for Variant {
    type Error = Error;
    type Variant = Content;

    fn variant_seed<V: DeserializeSeed<'de>>(self, seed: V) -> Result<(V::Value, Content), Error> {
        let name = seed.deserialize(Plain(Value::String(self.name)))?;
        Ok((name, Content(self.content)))
    }
}

struct Content(Option<Value>);

impl Content {
    fn expect(self, what: &'static str) -> Result<Plain, Error> {
        let missing = || Error::invalid_type(Unexpected::UnitVariant, &what);
        self.0.map(Plain).ok_or_else(missing)
    }
}

impl<'de> VariantAccess<'de> for Content {
    type Error = Error;

    fn unit_variant(self) -> Result<(), Error> {
        match self.0 {
            None => Ok(()),
            Some(Value::Table(table)) if table.is_empty() => Ok(()),
            Some(Value::Array(values)) if values.is_empty() => Ok(()),
            Some(other) => Err(unfit(&other, &"nothing but the variant's name")),
        }
    }

    fn newtype_variant_seed<T: DeserializeSeed<'de>>(self, seed: T) -> Result<T::Value, Error> {
        seed.deserialize(self.expect("newtype variant")?)
    }

    fn tuple_variant<V: Visitor<'de>>(self, _: usize, visitor: V) -> Result<V::Value, Error> {
        self.expect("tuple variant")?.deserialize_seq(visitor)
    }

    fn struct_variant<V: Visitor<'de>>(
        self,
        _: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.expect("struct variant")?.deserialize_map(visitor)
    }
}

#[cfg(test)]
mod tests;
