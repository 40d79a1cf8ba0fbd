//! Deserializes any type from a [`Value`].
//!
//! This deserializer calls only the visitor method that a type asks for. Most others may call any
//! of them, and all that code would be compiled for each type of each protocol.

use super::{Error, Step, Value};
use serde::de::{
    DeserializeSeed, Deserializer, EnumAccess, Error as _, Expected, MapAccess, SeqAccess,
    Unexpected, VariantAccess, Visitor,
};
use std::borrow::Cow;
use std::str::FromStr;
use std::vec::IntoIter;

pub(super) struct Reader {
    value: Value,
    /// Whether the value is a map's key. TOML stores integer and boolean keys as text.
    is_key: bool,
}

fn unexpected(value: &Value) -> Unexpected<'_> {
    let wide = Unexpected::Other("a 128-bit integer");
    match value {
        Value::None | Value::Some(_) => Unexpected::Option,
        Value::Unit => Unexpected::Unit,
        Value::Bool(is) => Unexpected::Bool(*is),
        Value::Negative(number) => (*number).try_into().map_or(wide, Unexpected::Signed),
        Value::Unsigned(number) => (*number).try_into().map_or(wide, Unexpected::Unsigned),
        Value::Float(bits) => Unexpected::Float(f64::from_bits(*bits)),
        Value::Text(text) => Unexpected::Str(text),
        Value::Bytes(bytes) => Unexpected::Bytes(bytes),
        Value::Seq(_) => Unexpected::Seq,
        Value::Map(_) => Unexpected::Map,
    }
}

fn invalid_type(value: &Value, expected: &dyn Expected) -> Error {
    Error::invalid_type(unexpected(value), expected)
}

/// Conversions that do not depend on the visitor, and so are compiled once.
impl Reader {
    pub(super) fn new(value: Value) -> Self {
        Self { value, is_key: false }
    }

    fn integer<T>(self, expected: &dyn Expected) -> Result<T, Error>
    where
        T: TryFrom<i128> + TryFrom<u128> + FromStr,
    {
        let number = match &self.value {
            Value::Negative(number) => T::try_from(*number).ok(),
            Value::Unsigned(number) => T::try_from(*number).ok(),
            Value::Text(key) if self.is_key => key.parse().ok(),
            other => return Err(invalid_type(other, expected)),
        };
        number.ok_or_else(|| Error::invalid_value(unexpected(&self.value), expected))
    }

    fn boolean(self, expected: &dyn Expected) -> Result<bool, Error> {
        match &self.value {
            Value::Bool(is) => Ok(*is),
            Value::Text(key) if self.is_key && (key == "true" || key == "false") => {
                Ok(key == "true")
            }
            other => Err(invalid_type(other, expected)),
        }
    }

    fn double(self, expected: &dyn Expected) -> Result<f64, Error> {
        match self.value {
            Value::Float(bits) => Ok(f64::from_bits(bits)),
            Value::Negative(number) => Ok(number as f64),
            Value::Unsigned(number) => Ok(number as f64),
            other => Err(invalid_type(&other, expected)),
        }
    }

    fn single(self, expected: &dyn Expected) -> Result<f32, Error> {
        self.double(expected).map(|number| number as f32)
    }

    fn text(self, expected: &dyn Expected) -> Result<Cow<'static, str>, Error> {
        match self.value {
            Value::Text(text) => Ok(text),
            other => Err(invalid_type(&other, expected)),
        }
    }

    fn string(self, expected: &dyn Expected) -> Result<String, Error> {
        self.text(expected).map(Cow::into_owned)
    }

    fn character(self, expected: &dyn Expected) -> Result<char, Error> {
        let text = self.text(expected)?;
        text.parse().map_err(|_| Error::invalid_value(Unexpected::Str(&text), expected))
    }

    fn bytes(self, expected: &dyn Expected) -> Result<Vec<u8>, Error> {
        let bytes = match &self.value {
            Value::Bytes(bytes) => Some(bytes.clone()),
            Value::Text(text) => Some(text.as_bytes().to_vec()),
            Value::Seq(items) => Value::bytes_of(items),
            _ => None,
        };
        bytes.ok_or_else(|| invalid_type(&self.value, expected))
    }

    fn unit(self, expected: &dyn Expected) -> Result<(), Error> {
        match self.value {
            Value::Unit => Ok(()),
            other => Err(invalid_type(&other, expected)),
        }
    }

    fn option(self) -> Option<Self> {
        match self.value {
            Value::None => None,
            Value::Some(content) => Some(Self::new(*content)),
            _ => Some(self),
        }
    }

    fn items(self, expected: &dyn Expected) -> Result<Items, Error> {
        match self.value {
            Value::Seq(items) => Ok(Items { length: items.len(), rest: items.into_iter() }),
            other => Err(invalid_type(&other, expected)),
        }
    }

    fn entries(self, expected: &dyn Expected) -> Result<Entries, Error> {
        match self.value {
            Value::Map(entries) => {
                Ok(Entries { rest: entries.into_iter(), key: None, value: None })
            }
            other => Err(invalid_type(&other, expected)),
        }
    }

    fn variant(self, _: &dyn Expected) -> Result<Variant, Error> {
        match self.value {
            name @ Value::Text(_) => Ok(Variant { name, content: None }),
            Value::Map(mut entries) if entries.len() == 1 => {
                let (name, content) = entries.remove(0);
                Ok(Variant { name, content: Some(content) })
            }
            Value::Map(entries) => {
                let found = entries.len();
                Err(Error::new(format!("wanted exactly 1 element, found {found} elements")))
            }
            other => Err(invalid_type(&other, &"a variant")),
        }
    }
}

/// Defines methods that convert the value, and pass it to one method of the visitor.
macro_rules! methods {
    ($($convert:ident: $($method:ident$(($($Argument:ty),*))? $visit:ident),*;)*) => {$($(
        fn $method<V: Visitor<'de>>(
            self,
            $($(_: $Argument,)*)?
            visitor: V,
        ) -> Result<V::Value, Error> {
            let value = self.$convert(&visitor)?;
            visitor.$visit(value)
        }
    )*)*};
}

type Name = &'static str;
type Names = &'static [Name];

impl<'de> Deserializer<'de> for Reader {
    type Error = Error;

    methods! {
        boolean: deserialize_bool visit_bool;
        integer: deserialize_i8 visit_i8, deserialize_i16 visit_i16, deserialize_i32 visit_i32,
            deserialize_i64 visit_i64, deserialize_i128 visit_i128, deserialize_u8 visit_u8,
            deserialize_u16 visit_u16, deserialize_u32 visit_u32, deserialize_u64 visit_u64,
            deserialize_u128 visit_u128;
        single: deserialize_f32 visit_f32;
        double: deserialize_f64 visit_f64;
        character: deserialize_char visit_char;
        string: deserialize_str visit_string, deserialize_string visit_string;
        bytes: deserialize_bytes visit_byte_buf, deserialize_byte_buf visit_byte_buf;
        entries: deserialize_map visit_map, deserialize_struct(Name, Names) visit_map;
        variant: deserialize_enum(Name, Names) visit_enum;
    }

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.value {
            Value::None | Value::Some(_) => self.deserialize_option(visitor),
            Value::Unit => visitor.visit_unit(),
            Value::Bool(is) => visitor.visit_bool(is),
            Value::Negative(number) => match number.try_into() {
                Ok(number) => visitor.visit_i64(number),
                Err(_) => visitor.visit_i128(number),
            },
            Value::Unsigned(number) => match number.try_into() {
                Ok(number) => visitor.visit_u64(number),
                Err(_) => visitor.visit_u128(number),
            },
            Value::Float(bits) => visitor.visit_f64(f64::from_bits(bits)),
            Value::Text(text) => visitor.visit_string(text.into_owned()),
            Value::Bytes(bytes) => visitor.visit_byte_buf(bytes),
            Value::Seq(_) => self.deserialize_seq(visitor),
            Value::Map(_) => self.deserialize_map(visitor),
        }
    }

    fn deserialize_identifier<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.value {
            // Serde reads the keys of a flattened map as identifiers.
            Value::Unsigned(_) if self.is_key => self.deserialize_u64(visitor),
            _ => {
                let name = self.text(&visitor)?;
                visitor.visit_str(&name)
            }
        }
    }

    fn deserialize_unit<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.unit(&visitor)?;
        visitor.visit_unit()
    }

    fn deserialize_unit_struct<V: Visitor<'de>>(
        self,
        _: Name,
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.deserialize_unit(visitor)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.option() {
            Some(content) => visitor.visit_some(content),
            None => visitor.visit_none(),
        }
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        _: Name,
        visitor: V,
    ) -> Result<V::Value, Error> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        let mut items = self.items(&visitor)?;
        let read = visitor.visit_seq(&mut items)?;
        items.finish()?;
        Ok(read)
    }

    fn deserialize_tuple<V: Visitor<'de>>(self, _: usize, visitor: V) -> Result<V::Value, Error> {
        self.deserialize_seq(visitor)
    }

    fn deserialize_tuple_struct<V: Visitor<'de>>(
        self,
        _: Name,
        _: usize,
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.deserialize_seq(visitor)
    }

    fn deserialize_ignored_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_unit()
    }
}

struct Items {
    rest: IntoIter<Value>,
    length: usize,
}

impl Items {
    /// Adds the index of the item that was just read to an error.
    fn locate(&self, error: Error) -> Error {
        error.within(Step::Item(self.length - self.rest.len() - 1))
    }

    fn finish(self) -> Result<(), Error> {
        match self.rest.len() {
            0 => Ok(()),
            _ => Err(Error::invalid_length(self.length, &"fewer elements in array")),
        }
    }
}

impl<'de> SeqAccess<'de> for Items {
    type Error = Error;

    fn next_element_seed<T: DeserializeSeed<'de>>(
        &mut self,
        seed: T,
    ) -> Result<Option<T::Value>, Error> {
        let Some(item) = self.rest.next() else { return Ok(None) };
        match seed.deserialize(Reader::new(item)) {
            Ok(item) => Ok(Some(item)),
            Err(error) => Err(self.locate(error)),
        }
    }

    fn size_hint(&self) -> Option<usize> {
        Some(self.rest.len())
    }
}

struct Entries {
    rest: IntoIter<(Value, Value)>,
    /// The key that was just read, if it is text.
    key: Option<Cow<'static, str>>,
    /// The value that belongs to that key.
    value: Option<Value>,
}

impl Entries {
    fn take_key(&mut self) -> Option<Reader> {
        let (key, value) = self.rest.next()?;
        self.key = if let Value::Text(text) = &key { Some(text.clone()) } else { None };
        self.value = Some(value);
        Some(Reader { value: key, is_key: true })
    }

    fn take_value(&mut self) -> Result<Reader, Error> {
        self.value.take().map(Reader::new).ok_or_else(|| Error::new("a value without a key"))
    }

    /// Adds the key that was just read to an error.
    fn locate(&self, error: Error) -> Error {
        match &self.key {
            Some(key) => error.within(&**key),
            None => error,
        }
    }
}

impl<'de> MapAccess<'de> for Entries {
    type Error = Error;

    fn next_key_seed<K: DeserializeSeed<'de>>(
        &mut self,
        seed: K,
    ) -> Result<Option<K::Value>, Error> {
        let Some(key) = self.take_key() else { return Ok(None) };
        match seed.deserialize(key) {
            Ok(key) => Ok(Some(key)),
            Err(error) => Err(self.locate(error)),
        }
    }

    fn next_value_seed<T: DeserializeSeed<'de>>(&mut self, seed: T) -> Result<T::Value, Error> {
        match seed.deserialize(self.take_value()?) {
            Ok(value) => Ok(value),
            Err(error) => Err(self.locate(error)),
        }
    }
}

/// An enum variant, written as its name or as a map with that single key.
struct Variant {
    name: Value,
    content: Option<Value>,
}

impl<'de> EnumAccess<'de> for Variant {
    type Error = Error;
    type Variant = VariantContent;

    fn variant_seed<V: DeserializeSeed<'de>>(
        self,
        seed: V,
    ) -> Result<(V::Value, VariantContent), Error> {
        let name = seed.deserialize(Reader::new(self.name))?;
        Ok((name, VariantContent(self.content)))
    }
}

struct VariantContent(Option<Value>);

impl VariantContent {
    fn expect(self, what: Name) -> Result<Reader, Error> {
        let missing = || Error::invalid_type(Unexpected::UnitVariant, &what);
        self.0.map(Reader::new).ok_or_else(missing)
    }
}

impl<'de> VariantAccess<'de> for VariantContent {
    type Error = Error;

    fn unit_variant(self) -> Result<(), Error> {
        match self.0 {
            None | Some(Value::Unit) => Ok(()),
            Some(Value::Map(entries)) if entries.is_empty() => Ok(()),
            Some(Value::Seq(items)) if items.is_empty() => Ok(()),
            Some(other) => Err(invalid_type(&other, &"nothing but the variant's name")),
        }
    }

    fn newtype_variant_seed<T: DeserializeSeed<'de>>(self, seed: T) -> Result<T::Value, Error> {
        seed.deserialize(self.expect("newtype variant")?)
    }

    fn tuple_variant<V: Visitor<'de>>(self, _: usize, visitor: V) -> Result<V::Value, Error> {
        self.expect("tuple variant")?.deserialize_seq(visitor)
    }

    fn struct_variant<V: Visitor<'de>>(self, _: Names, visitor: V) -> Result<V::Value, Error> {
        self.expect("struct variant")?.deserialize_map(visitor)
    }
}
