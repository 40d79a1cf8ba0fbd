//! Deserializes cases, operations and configurations from TOML values.
//!
//! This deserializer calls only the visitor method that a type asks for. The one in `toml` may call
//! any of them, and all that code would be compiled for each type of each protocol.

use serde::de::{
    DeserializeOwned, DeserializeSeed, Deserializer, EnumAccess, Error as _, Expected, MapAccess,
    SeqAccess, Unexpected, VariantAccess, Visitor,
};
use std::fmt::Display;
use toml::{Table, Value};

/// A deserialization error, with the path to the offending value.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub struct Error {
    /// What was found, and what was expected.
    pub message: String,
    /// The path to the value, innermost step first.
    pub place: Vec<Step>,
}

/// One component of a path into a value.
#[derive(Debug)]
pub enum Step {
    /// A key of a table.
    Key(String),
    /// An index into an array.
    Item(usize),
}

impl From<&str> for Step {
    fn from(key: &str) -> Self {
        Self::Key(key.to_owned())
    }
}

impl Error {
    /// Adds the parent key or index to the error's path.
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

/// Deserializes a value.
///
/// # Errors
/// If the value does not match `T`.
pub(crate) fn read<T: DeserializeOwned>(value: Value) -> Result<T, Error> {
    T::deserialize(ValueDeserializer(value))
}

struct ValueDeserializer(Value);

fn invalid_type(value: &Value, expected: &dyn Expected) -> Error {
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

/// Defines the methods for types that accept only one kind of value.
macro_rules! of_one_kind {
    ($($Kind:ident, $visit:ident: $($method:ident)*;)*) => {$($(
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
            match self.0 {
                Value::$Kind(value) => visitor.$visit(value),
                other => Err(invalid_type(&other, &visitor)),
            }
        }
    )*)*};
}

impl<'de> Deserializer<'de> for ValueDeserializer {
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
            other => return Err(invalid_type(&other, &visitor)),
        };
        let length = values.len();
        let mut rest = values.into_iter();
        let read = visitor.visit_seq(Items { rest: &mut rest, length })?;
        match rest.len() {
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
                visitor.visit_map(Entries { rest: table.into_iter(), entry: None })
            }
            other => Err(invalid_type(&other, &visitor)),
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
    rest: &'a mut std::vec::IntoIter<Value>,
    length: usize,
}

impl<'de> SeqAccess<'de> for Items<'_> {
    type Error = Error;

    fn next_element_seed<T: DeserializeSeed<'de>>(
        &mut self,
        seed: T,
    ) -> Result<Option<T::Value>, Error> {
        let Some(value) = self.rest.next() else { return Ok(None) };
        let nth = self.length - self.rest.len() - 1;
        seed.deserialize(ValueDeserializer(value))
            .map(Some)
            .map_err(|error| error.within(Step::Item(nth)))
    }

    fn size_hint(&self) -> Option<usize> {
        Some(self.rest.len())
    }
}

struct Entries {
    rest: <Table as IntoIterator>::IntoIter,
    /// The entry whose key was just read.
    entry: Option<(String, Value)>,
}

impl<'de> MapAccess<'de> for Entries {
    type Error = Error;

    fn next_key_seed<K: DeserializeSeed<'de>>(
        &mut self,
        seed: K,
    ) -> Result<Option<K::Value>, Error> {
        let Some((key, value)) = self.rest.next() else { return Ok(None) };
        let read = seed.deserialize(ValueDeserializer(Value::String(key.clone())));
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
        seed.deserialize(ValueDeserializer(value)).map_err(|error| error.within(Step::Key(key)))
    }
}

/// An enum variant, written as its name or as a table with that single key.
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
        other => Err(invalid_type(&other, &"a variant")),
    }
}

impl<'de> EnumAccess<'de> for Variant {
    type Error = Error;
    type Variant = VariantContent;

    fn variant_seed<V: DeserializeSeed<'de>>(
        self,
        seed: V,
    ) -> Result<(V::Value, VariantContent), Error> {
        let name = seed.deserialize(ValueDeserializer(Value::String(self.name)))?;
        Ok((name, VariantContent(self.content)))
    }
}

struct VariantContent(Option<Value>);

impl VariantContent {
    fn expect(self, what: &'static str) -> Result<ValueDeserializer, Error> {
        let missing = || Error::invalid_type(Unexpected::UnitVariant, &what);
        self.0.map(ValueDeserializer).ok_or_else(missing)
    }
}

impl<'de> VariantAccess<'de> for VariantContent {
    type Error = Error;

    fn unit_variant(self) -> Result<(), Error> {
        match self.0 {
            None => Ok(()),
            Some(Value::Table(table)) if table.is_empty() => Ok(()),
            Some(Value::Array(values)) if values.is_empty() => Ok(()),
            Some(other) => Err(invalid_type(&other, &"nothing but the variant's name")),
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
