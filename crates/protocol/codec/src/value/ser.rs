//! Serializes any type to a [`Value`].

use super::{Error, Sort, Value};
use serde::ser::{self, Serialize};
use std::any::type_name;

#[derive(Clone, Copy)]
pub(super) struct Serializer(pub(super) Sort);

type Done = Result<Value, Error>;
type Name = &'static str;

impl Serializer {
    /// Returns whether to sort a collection. The type's name is the only way to tell a `HashSet`
    /// from a `Vec`, or a `HashMap` from a map that keeps its insertion order.
    fn sorts(self, collection: &str) -> bool {
        let outer = || collection.split('<').next().unwrap_or_default();
        self.0 != Sort::Nothing && matches!(outer().rsplit(':').next(), Some("HashMap" | "HashSet"))
    }

    fn items(self, variant: Option<Name>, sorted: bool) -> Items {
        Items { serializer: self, variant, sorted, items: Vec::new() }
    }

    fn entries(self, variant: Option<Name>, sorted: bool) -> Entries {
        Entries { serializer: self, variant, sorted, entries: Vec::new() }
    }
}

fn in_variant(variant: Option<Name>, content: Value) -> Value {
    match variant {
        Some(name) => Value::Map(vec![(Value::Text(name.into()), content)]),
        None => content,
    }
}

fn some(content: Value) -> Value {
    match content {
        Value::None | Value::Unit | Value::Some(_) => Value::Some(Box::new(content)),
        _ => content,
    }
}

macro_rules! scalars {
    ($($make:path: $($method:ident $Type:ty),*;)*) => {$($(
        fn $method(self, value: $Type) -> Done {
            Ok($make(value.into()))
        }
    )*)*};
}

impl ser::Serializer for Serializer {
    type Ok = Value;
    type Error = Error;
    type SerializeSeq = Items;
    type SerializeTuple = Items;
    type SerializeTupleStruct = Items;
    type SerializeTupleVariant = Items;
    type SerializeMap = Entries;
    type SerializeStruct = Entries;
    type SerializeStructVariant = Entries;

    scalars! {
        Value::Bool: serialize_bool bool;
        Value::signed: serialize_i8 i8, serialize_i16 i16, serialize_i32 i32, serialize_i64 i64,
            serialize_i128 i128;
        Value::Unsigned: serialize_u8 u8, serialize_u16 u16, serialize_u32 u32, serialize_u64 u64,
            serialize_u128 u128;
        Value::float: serialize_f32 f32, serialize_f64 f64;
        Value::Bytes: serialize_bytes &[u8];
    }

    fn serialize_char(self, value: char) -> Done {
        Ok(Value::Text(value.to_string().into()))
    }

    fn serialize_str(self, value: &str) -> Done {
        Ok(Value::Text(value.to_owned().into()))
    }

    fn serialize_none(self) -> Done {
        Ok(Value::None)
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Done {
        Ok(some(value.serialize(self)?))
    }

    fn serialize_unit(self) -> Done {
        Ok(Value::Unit)
    }

    fn serialize_unit_struct(self, _: Name) -> Done {
        Ok(Value::Unit)
    }

    fn serialize_unit_variant(self, _: Name, _: u32, variant: Name) -> Done {
        Ok(Value::Text(variant.into()))
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, _: Name, value: &T) -> Done {
        value.serialize(self)
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        _: Name,
        _: u32,
        variant: Name,
        value: &T,
    ) -> Done {
        Ok(in_variant(Some(variant), value.serialize(self)?))
    }

    fn serialize_seq(self, _: Option<usize>) -> Result<Items, Error> {
        Ok(self.items(None, false))
    }

    fn serialize_tuple(self, _: usize) -> Result<Items, Error> {
        Ok(self.items(None, false))
    }

    fn serialize_tuple_struct(self, _: Name, _: usize) -> Result<Items, Error> {
        Ok(self.items(None, false))
    }

    fn serialize_tuple_variant(
        self,
        _: Name,
        _: u32,
        variant: Name,
        _: usize,
    ) -> Result<Items, Error> {
        Ok(self.items(Some(variant), false))
    }

    fn serialize_map(self, _: Option<usize>) -> Result<Entries, Error> {
        Ok(self.entries(None, self.0 == Sort::HashedAndUnknown))
    }

    fn serialize_struct(self, _: Name, _: usize) -> Result<Entries, Error> {
        Ok(self.entries(None, false))
    }

    fn serialize_struct_variant(
        self,
        _: Name,
        _: u32,
        variant: Name,
        _: usize,
    ) -> Result<Entries, Error> {
        Ok(self.entries(Some(variant), false))
    }

    fn collect_seq<I: IntoIterator<Item: Serialize>>(self, collection: I) -> Done {
        let mut items = self.items(None, self.sorts(type_name::<I>()));
        for item in collection {
            items.push(item.serialize(self))?;
        }
        items.finish()
    }

    fn collect_map<K, V, I>(self, collection: I) -> Done
    where
        K: Serialize,
        V: Serialize,
        I: IntoIterator<Item = (K, V)>,
    {
        let mut entries = self.entries(None, self.sorts(type_name::<I>()));
        for (key, value) in collection {
            entries.push(key.serialize(self)?, value.serialize(self))?;
        }
        entries.finish()
    }
}

/// A sequence or a tuple in progress.
pub(super) struct Items {
    serializer: Serializer,
    variant: Option<Name>,
    sorted: bool,
    items: Vec<Value>,
}

impl Items {
    fn push(&mut self, item: Done) -> Result<(), Error> {
        self.items.push(item?);
        Ok(())
    }

    fn finish(mut self) -> Done {
        if self.sorted {
            self.items.sort_unstable();
        }
        Ok(in_variant(self.variant, Value::Seq(self.items)))
    }
}

macro_rules! sequences {
    ($($Trait:ident $method:ident),*) => {$(
        impl ser::$Trait for Items {
            type Ok = Value;
            type Error = Error;

            fn $method<T: Serialize + ?Sized>(&mut self, item: &T) -> Result<(), Error> {
                self.push(item.serialize(self.serializer))
            }

            fn end(self) -> Done {
                self.finish()
            }
        }
    )*};
}

sequences! {
    SerializeSeq serialize_element, SerializeTuple serialize_element,
    SerializeTupleStruct serialize_field, SerializeTupleVariant serialize_field
}

/// A map or a struct in progress.
pub(super) struct Entries {
    serializer: Serializer,
    variant: Option<Name>,
    sorted: bool,
    entries: Vec<(Value, Value)>,
}

impl Entries {
    fn push(&mut self, key: Value, value: Done) -> Result<(), Error> {
        self.entries.push((key, value?));
        Ok(())
    }

    fn push_field(&mut self, name: Name, value: Done) -> Result<(), Error> {
        self.push(Value::Text(name.into()), value)
    }

    fn finish(mut self) -> Done {
        if self.sorted {
            self.entries.sort_unstable();
        }
        Ok(in_variant(self.variant, Value::Map(self.entries)))
    }
}

impl ser::SerializeMap for Entries {
    type Ok = Value;
    type Error = Error;

    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Result<(), Error> {
        self.push(key.serialize(self.serializer)?, Ok(Value::Unit))
    }

    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Error> {
        let (key, _) = self.entries.pop().ok_or_else(|| Error::new("a value without a key"))?;
        self.push(key, value.serialize(self.serializer))
    }

    fn end(self) -> Done {
        self.finish()
    }
}

macro_rules! structs {
    ($($Trait:ident),*) => {$(
        impl ser::$Trait for Entries {
            type Ok = Value;
            type Error = Error;

            fn serialize_field<T>(&mut self, name: Name, value: &T) -> Result<(), Error>
            where
                T: Serialize + ?Sized,
            {
                self.push_field(name, value.serialize(self.serializer))
            }

            fn end(self) -> Done {
                self.finish()
            }
        }
    )*};
}

structs!(SerializeStruct, SerializeStructVariant);
