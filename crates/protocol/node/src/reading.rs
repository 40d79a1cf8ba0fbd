//! Runtime support for `#[derive(macros::Deserialize)]`. It behaves like serde's own derive, but
//! the code is written once instead of being generated for each type.

use serde::de::{
    Deserialize, DeserializeSeed, Deserializer, EnumAccess, Error, Expected, IgnoredAny, MapAccess,
    SeqAccess, Unexpected, VariantAccess, Visitor,
};
use serde::forward_to_deserialize_any;
use std::fmt;
use std::marker::PhantomData;

/// Names of fields or variants.
pub type Names = &'static [&'static str];

/// Reads a struct's fields as nested pairs: `(first, (second, ()))`.
///
/// # Errors
/// If the input is not such a struct.
pub fn record<'de, D: Deserializer<'de>, F: Fields<'de>>(
    from: D,
    name: &'static str,
    names: Names,
) -> Result<F, D::Error> {
    from.deserialize_struct(name, names, Whole::new("struct", name, Some(names)))
}

/// Reads a tuple struct.
///
/// # Errors
/// If the input is not such a struct.
pub fn tuple<'de, D: Deserializer<'de>, F: Fields<'de>>(
    from: D,
    name: &'static str,
) -> Result<F, D::Error> {
    from.deserialize_tuple_struct(name, F::COUNT, Whole::new("tuple struct", name, None))
}

/// Reads a newtype struct and returns its field.
///
/// # Errors
/// If the input does not fit the field.
pub fn newtype<'de, D: Deserializer<'de>, T: Deserialize<'de>>(
    from: D,
    name: &'static str,
) -> Result<T, D::Error> {
    from.deserialize_newtype_struct(name, Newtype(name, PhantomData))
}

/// Reads a unit struct.
///
/// # Errors
/// If the input is not such a struct.
pub fn unit<'de, D: Deserializer<'de>>(from: D, name: &'static str) -> Result<(), D::Error> {
    from.deserialize_unit_struct(name, Unit(name))
}

/// Reads an enum.
///
/// # Errors
/// If the input is not such an enum.
pub fn choice<'de, D: Deserializer<'de>, T: Choice<'de>>(from: D) -> Result<T, D::Error> {
    from.deserialize_enum(T::NAME, T::VARIANTS, Chosen(PhantomData))
}

/// An enum that can be deserialized by variant index.
pub trait Choice<'de>: Sized {
    /// The name of the enum.
    const NAME: &'static str;
    /// The names of its variants.
    const VARIANTS: Names;

    /// Reads the fields of the variant with index `number`.
    ///
    /// # Errors
    /// If the input does not fit the variant.
    fn read<A: VariantAccess<'de>>(number: usize, variant: A) -> Result<Self, A::Error>;
}

/// Reads the fields of a struct variant.
///
/// # Errors
/// If the input does not fit the variant.
pub fn record_variant<'de, A: VariantAccess<'de>, F: Fields<'de>>(
    variant: A,
    name: &'static str,
    names: Names,
) -> Result<F, A::Error> {
    variant.struct_variant(names, Whole::new("struct variant", name, Some(names)))
}

/// Reads the fields of a tuple variant.
///
/// # Errors
/// If the input does not fit the variant.
pub fn tuple_variant<'de, A: VariantAccess<'de>, F: Fields<'de>>(
    variant: A,
    name: &'static str,
) -> Result<F, A::Error> {
    variant.tuple_variant(F::COUNT, Whole::new("tuple variant", name, None))
}

/// Fields as nested pairs: `(first, (second, ()))`.
pub trait Fields<'de>: Sized {
    /// The number of fields.
    const COUNT: usize;
    /// The fields that have been read so far.
    type Read: Default;

    /// Reads the fields from a sequence. `at` is the index of the first one, for error messages.
    ///
    /// # Errors
    /// If a value does not fit its field, or the input ends early.
    fn in_order<A: SeqAccess<'de>>(
        from: &mut A,
        at: usize,
        whole: &dyn Expected,
    ) -> Result<Self, A::Error>;

    /// Reads the field with index `number`, or skips the value of an unknown field.
    ///
    /// # Errors
    /// If the value does not fit the field, or the field is repeated.
    fn by_name<A: MapAccess<'de>>(
        read: &mut Self::Read,
        number: usize,
        names: Names,
        from: &mut A,
    ) -> Result<(), A::Error>;

    /// Assembles the fields that were read.
    ///
    /// # Errors
    /// If a field that is not an `Option` is missing.
    fn all<E: Error>(read: Self::Read, names: Names) -> Result<Self, E>;
}

impl<'de> Fields<'de> for () {
    const COUNT: usize = 0;
    type Read = ();

    fn in_order<A: SeqAccess<'de>>(
        _: &mut A,
        _: usize,
        _: &dyn Expected,
    ) -> Result<Self, A::Error> {
        Ok(())
    }

    fn by_name<A: MapAccess<'de>>(
        (): &mut (),
        _: usize,
        _: Names,
        from: &mut A,
    ) -> Result<(), A::Error> {
        from.next_value::<IgnoredAny>().map(|_| ())
    }

    fn all<E: Error>((): (), _: Names) -> Result<Self, E> {
        Ok(())
    }
}

impl<'de, T: Deserialize<'de>, Rest: Fields<'de>> Fields<'de> for (T, Rest) {
    const COUNT: usize = 1 + Rest::COUNT;
    type Read = (Option<T>, Rest::Read);

    fn in_order<A: SeqAccess<'de>>(
        from: &mut A,
        at: usize,
        whole: &dyn Expected,
    ) -> Result<Self, A::Error> {
        let Some(first) = from.next_element()? else {
            return Err(Error::invalid_length(at, whole));
        };
        Ok((first, Rest::in_order(from, at + 1, whole)?))
    }

    fn by_name<A: MapAccess<'de>>(
        (first, rest): &mut Self::Read,
        number: usize,
        names: Names,
        from: &mut A,
    ) -> Result<(), A::Error> {
        if number > 0 {
            return Rest::by_name(rest, number - 1, &names[1..], from);
        }
        if first.is_some() {
            return Err(Error::duplicate_field(names[0]));
        }
        *first = Some(from.next_value()?);
        Ok(())
    }

    fn all<E: Error>((first, rest): Self::Read, names: Names) -> Result<Self, E> {
        let first = match first {
            Some(first) => first,
            None => T::deserialize(Missing(names[0], PhantomData))?,
        };
        Ok((first, Rest::all(rest, &names[1..])?))
    }
}

/// The deserializer for a missing field: `None` for an `Option`, and an error otherwise.
struct Missing<E>(&'static str, PhantomData<E>);

impl<'de, E: Error> Deserializer<'de> for Missing<E> {
    type Error = E;

    fn deserialize_any<V: Visitor<'de>>(self, _: V) -> Result<V::Value, E> {
        Err(Error::missing_field(self.0))
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, E> {
        visitor.visit_none()
    }

    forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf unit
        unit_struct newtype_struct seq tuple tuple_struct map struct enum identifier ignored_any
    }
}

/// The expected type and its field count, for error messages: "struct variant Op::Put with …".
struct Count(&'static str, &'static str, usize);

impl Expected for Count {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self(kind, name, count) = self;
        write!(f, "{kind} {name} with {count} element{}", if *count == 1 { "" } else { "s" })
    }
}

/// The visitor for a list of fields, given by name or in order.
struct Whole<F> {
    kind: &'static str,
    name: &'static str,
    names: Option<Names>,
    fields: PhantomData<F>,
}

impl<F> Whole<F> {
    fn new(kind: &'static str, name: &'static str, names: Option<Names>) -> Self {
        Self { kind, name, names, fields: PhantomData }
    }
}

impl<'de, F: Fields<'de>> Visitor<'de> for Whole<F> {
    type Value = F;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.kind, self.name)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut from: A) -> Result<F, A::Error> {
        F::in_order(&mut from, 0, &Count(self.kind, self.name, F::COUNT))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut from: A) -> Result<F, A::Error> {
        let Some(names) = self.names else {
            return Err(Error::invalid_type(Unexpected::Map, &self));
        };
        let mut read = F::Read::default();
        while let Some(number) = from.next_key_seed(Name { names, variant: false })? {
            F::by_name(&mut read, number, names, &mut from)?;
        }
        F::all(read, names)
    }
}

/// The visitor for a unit struct.
struct Unit(&'static str);

impl Visitor<'_> for Unit {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "unit struct {}", self.0)
    }

    fn visit_unit<E: Error>(self) -> Result<(), E> {
        Ok(())
    }
}

/// The visitor for a newtype struct.
struct Newtype<T>(&'static str, PhantomData<T>);

impl<'de, T: Deserialize<'de>> Visitor<'de> for Newtype<T> {
    type Value = T;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "tuple struct {}", self.0)
    }

    fn visit_newtype_struct<D: Deserializer<'de>>(self, from: D) -> Result<T, D::Error> {
        T::deserialize(from)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut from: A) -> Result<T, A::Error> {
        let (field, ()) = Fields::in_order(&mut from, 0, &Count("tuple struct", self.0, 1))?;
        Ok(field)
    }
}

/// The visitor for an enum.
struct Chosen<T>(PhantomData<T>);

impl<'de, T: Choice<'de>> Visitor<'de> for Chosen<T> {
    type Value = T;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "enum {}", T::NAME)
    }

    fn visit_enum<A: EnumAccess<'de>>(self, from: A) -> Result<T, A::Error> {
        let (number, variant) = from.variant_seed(Name { names: T::VARIANTS, variant: true })?;
        T::read(number, variant)
    }
}

/// Reads a field or variant name as its index in `names`. An unknown field gets `names.len()`.
#[derive(Clone, Copy)]
struct Name {
    names: Names,
    variant: bool,
}

impl Name {
    fn find(self, fits: impl Fn(&str) -> bool) -> Option<usize> {
        self.names
            .iter()
            .position(|name| fits(name))
            .or((!self.variant).then_some(self.names.len()))
    }
}

impl<'de> DeserializeSeed<'de> for Name {
    type Value = usize;

    fn deserialize<D: Deserializer<'de>>(self, from: D) -> Result<usize, D::Error> {
        from.deserialize_identifier(self)
    }
}

impl Visitor<'_> for Name {
    type Value = usize;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.variant { "variant identifier" } else { "field identifier" })
    }

    fn visit_u64<E: Error>(self, number: u64) -> Result<usize, E> {
        let count = self.names.len();
        match usize::try_from(number).ok().filter(|number| *number < count) {
            Some(number) => Ok(number),
            None if !self.variant => Ok(count),
            None => {
                let expected = format!("variant index 0 <= i < {count}");
                Err(E::invalid_value(Unexpected::Unsigned(number), &expected.as_str()))
            }
        }
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<usize, E> {
        self.find(|name| name == text).ok_or_else(|| E::unknown_variant(text, self.names))
    }

    fn visit_bytes<E: Error>(self, text: &[u8]) -> Result<usize, E> {
        let found = self.find(|name| name.as_bytes() == text);
        found.ok_or_else(|| E::unknown_variant(&String::from_utf8_lossy(text), self.names))
    }
}
