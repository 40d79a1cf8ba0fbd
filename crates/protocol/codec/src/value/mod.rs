//! A lossless tree for serde's data model.
//!
//! The serde support of self-describing formats loses information: JSON, CBOR and MessagePack all
//! read `Some(None)` and `Some(())` back as `None`, and TOML has no `None` at all. So the codec and
//! case files both convert through [`Value`]. This also compiles one small serializer and
//! deserializer for each type, whatever the number of formats.
//!
//! Types see a human-readable format. Serde assumes one when it buffers the content of tagged,
//! untagged and flattened types, so a compact form of, say, `SocketAddr` would not be read back.

mod de;
mod ser;

use serde::{Serialize, de::DeserializeOwned};
use std::borrow::Cow;
use std::fmt::Display;

/// A serialized value. Structs are maps, newtypes are transparent, and an enum variant is its name
/// or a map with that single key.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Value {
    /// `None`.
    None,
    /// `()`, or a unit struct.
    Unit,
    /// `Some` around `None`, `Unit` or another `Some`. Around other values it is implicit.
    Some(Box<Value>),
    /// A boolean.
    Bool(bool),
    /// An integer below zero.
    Negative(i128),
    /// Any other integer.
    Unsigned(u128),
    /// The bits of an `f64`.
    Float(u64),
    /// A string or a character.
    Text(Cow<'static, str>),
    /// The argument of `serialize_bytes`. A `Vec<u8>` is a sequence.
    Bytes(Vec<u8>),
    /// A sequence or a tuple.
    Seq(Vec<Value>),
    /// A map or a struct.
    Map(Vec<(Value, Value)>),
}

impl Value {
    /// Creates an integer.
    pub fn signed(number: i128) -> Self {
        u128::try_from(number).map_or(Self::Negative(number), Self::Unsigned)
    }

    /// Creates a float. All NaNs give the same value.
    pub fn float(number: f64) -> Self {
        Self::Float(if number.is_nan() { f64::NAN } else { number }.to_bits())
    }

    /// Returns the bytes, if all items are integers from 0 to 255.
    pub fn bytes_of(items: &[Self]) -> Option<Vec<u8>> {
        let byte = |item: &Self| match item {
            Self::Unsigned(number) => u8::try_from(*number).ok(),
            _ => None,
        };
        items.iter().map(byte).collect()
    }
}

/// Which collections [`to_value`] sorts, so that equal values give equal trees.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Sort {
    /// None.
    Nothing,
    /// Types named `HashMap` or `HashSet`.
    Hashed,
    /// Also maps whose type serde hides, such as a `HashMap` under `#[serde(flatten)]`.
    HashedAndUnknown,
}

/// Serializes a value.
///
/// # Errors
/// If the type's `Serialize` fails.
pub fn to_value<T: Serialize + ?Sized>(value: &T, sort: Sort) -> Result<Value, Error> {
    value.serialize(ser::Serializer(sort))
}

/// Deserializes a value. A map's key may be the text of an integer or a boolean.
///
/// # Errors
/// If the value does not match `T`.
pub fn from_value<T: DeserializeOwned>(value: Value) -> Result<T, Error> {
    T::deserialize(de::Reader::new(value))
}

/// A conversion error, with the path to the offending value.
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
    /// A key of a map.
    Key(String),
    /// An index into a sequence.
    Item(usize),
}

impl From<&str> for Step {
    fn from(key: &str) -> Self {
        Self::Key(key.to_owned())
    }
}

impl Error {
    /// Creates an error without a path.
    pub fn new(message: impl Display) -> Self {
        Self { message: message.to_string(), place: Vec::new() }
    }

    /// Adds the parent key or index to the error's path.
    #[must_use]
    pub fn within(mut self, step: impl Into<Step>) -> Self {
        self.place.push(step.into());
        self
    }
}

impl serde::de::Error for Error {
    fn custom<T: Display>(message: T) -> Self {
        Self::new(message)
    }
}

impl serde::ser::Error for Error {
    fn custom<T: Display>(message: T) -> Self {
        Self::new(message)
    }
}
