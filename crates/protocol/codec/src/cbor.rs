//! Converts between a [`Value`] and CBOR (RFC 8949).
//!
//! `None` is `null`, `()` is `undefined`, and integers beyond 64 bits are bignums. A sequence of
//! bytes is a typed array (RFC 8746), so a `Vec<u8>` takes one byte for each element.

use crate::value::Value;
use cbor4ii::core::dec::{self, Decode as _, Read as _};
use cbor4ii::core::enc::Encode as _;
use cbor4ii::core::types::{Array, Bytes, Map, Nothing, Null, Tag, Undefined};
use cbor4ii::core::utils::{BufWriter, SliceReader};
use cbor4ii::core::{major, marker};

/// The deepest nesting. It keeps bad input from overflowing the stack.
const MAX_DEPTH: usize = 512;

const BIGNUM: u64 = 2;
const NEGATIVE_BIGNUM: u64 = 3;
const BYTE_ARRAY: u64 = 64;
/// Our own tag for [`Value::Some`]: "Some" in ASCII.
const SOME: u64 = 0x536f_6d65;

type Failure = Box<dyn std::error::Error>;

fn deeper(depth: usize) -> Result<usize, Failure> {
    match depth < MAX_DEPTH {
        true => Ok(depth + 1),
        false => Err(format!("nested more than {MAX_DEPTH} levels deep").into()),
    }
}

/// Appends a value to `out`.
pub(crate) fn write(value: &Value, out: Vec<u8>) -> Result<Vec<u8>, Failure> {
    let mut writer = BufWriter::new(out);
    write_at(0, value, &mut writer)?;
    Ok(writer.into_inner())
}

fn write_at(depth: usize, value: &Value, out: &mut BufWriter) -> Result<(), Failure> {
    let depth = deeper(depth)?;
    match value {
        Value::None => Null.encode(out)?,
        Value::Unit => Undefined.encode(out)?,
        Value::Some(content) => {
            Tag(SOME, Nothing).encode(out)?;
            write_at(depth, content, out)?;
        }
        Value::Bool(is) => is.encode(out)?,
        Value::Negative(number) => number.encode(out)?,
        Value::Unsigned(number) => number.encode(out)?,
        Value::Float(bits) => f64::from_bits(*bits).encode(out)?,
        Value::Text(text) => (&**text).encode(out)?,
        Value::Bytes(bytes) => Bytes(&bytes[..]).encode(out)?,
        Value::Seq(items) => match Value::bytes_of(items).filter(|bytes| !bytes.is_empty()) {
            Some(bytes) => Tag(BYTE_ARRAY, Bytes(&bytes[..])).encode(out)?,
            None => {
                Array::bounded(items.len(), out)?;
                items.iter().try_for_each(|item| write_at(depth, item, out))?;
            }
        },
        Value::Map(entries) => {
            Map::bounded(entries.len(), out)?;
            for (key, value) in entries {
                write_at(depth, key, out)?;
                write_at(depth, value, out)?;
            }
        }
    }
    Ok(())
}

/// Reads a value, and returns it with the number of bytes that follow it.
pub(crate) fn read(bytes: &[u8]) -> Result<(Value, usize), Failure> {
    let mut reader = SliceReader::new(bytes);
    let value = read_at(0, &mut reader)?;
    Ok((value, reader.fill(bytes.len())?.as_ref().len()))
}

fn read_at(depth: usize, input: &mut SliceReader<'_>) -> Result<Value, Failure> {
    const INDEFINITE: &str = "a collection of indefinite length";
    let depth = deeper(depth)?;
    let first = *input.fill(1)?.as_ref().first().ok_or("the value ends early")?;
    Ok(match dec::if_major(first) {
        major::UNSIGNED => Value::Unsigned(u128::decode(input)?),
        major::NEGATIVE => Value::signed(i128::decode(input)?),
        major::BYTES => Value::Bytes(Bytes::<&[u8]>::decode(input)?.0.to_vec()),
        major::STRING => Value::Text(<&str>::decode(input)?.to_owned().into()),
        // Collecting results does not reserve memory, so a false length cannot exhaust it.
        major::ARRAY => {
            let length = Array::len(input)?.ok_or(INDEFINITE)?;
            Value::Seq((0..length).map(|_| read_at(depth, input)).collect::<Result<_, _>>()?)
        }
        major::MAP => {
            let length = Map::len(input)?.ok_or(INDEFINITE)?;
            let entry = |_| Ok((read_at(depth, input)?, read_at(depth, input)?));
            Value::Map((0..length).map(entry).collect::<Result<_, Failure>>()?)
        }
        major::TAG => match Tag::tag(input)? {
            SOME => Value::Some(Box::new(read_at(depth, input)?)),
            tag => tagged(tag, Bytes::<&[u8]>::decode(input)?.0)?,
        },
        _ if first == marker::F64 => Value::float(f64::decode(input)?),
        _ => {
            input.advance(1);
            simple(first)?
        }
    })
}

fn tagged(tag: u64, bytes: &[u8]) -> Result<Value, Failure> {
    let magnitude = || bytes.iter().fold(0, |high, byte| high << 8 | u128::from(*byte));
    Ok(match tag {
        BIGNUM if bytes.len() <= 16 => Value::Unsigned(magnitude()),
        NEGATIVE_BIGNUM if bytes.len() <= 16 => Value::Negative(!i128::try_from(magnitude())?),
        BYTE_ARRAY => {
            Value::Seq(bytes.iter().map(|byte| Value::Unsigned((*byte).into())).collect())
        }
        _ => return Err(format!("unsupported tag {tag} on {} bytes", bytes.len()).into()),
    })
}

fn simple(byte: u8) -> Result<Value, Failure> {
    match byte {
        marker::FALSE | marker::TRUE => Ok(Value::Bool(byte == marker::TRUE)),
        marker::NULL => Ok(Value::None),
        marker::UNDEFINED => Ok(Value::Unit),
        _ => Err(format!("unsupported simple value {byte:#04x}").into()),
    }
}
