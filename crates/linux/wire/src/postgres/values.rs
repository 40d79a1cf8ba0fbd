//! Formats PostgreSQL's parameters and rows as SQL literals.
//!
//! A driver chooses between text and a binary encoding for each value. Binary values of common
//! types are decoded, so that a report is readable with any driver. All others are shown as text if
//! they are text, or else by their length.

use super::frames::{Value, read_value};
use crate::{Reader, signed, sql};
use std::time::{Duration, UNIX_EPOCH};

/// The format code of a binary value. That of text is 0.
const BINARY_FORMAT: u64 = 1;
/// The start of the year 2000, from which times count.
const EPOCH: Duration = Duration::from_secs(946_684_800);
const MICROS_PER_DAY: u64 = 86_400_000_000;
/// About 4,500 years. The limit excludes `infinity`, negative times and years with five digits.
const MAX_MICROS: u64 = 1 << 57;

// The signs of a decimal. Other values mean NaN or infinity.
const POSITIVE: i16 = 0;
const NEGATIVE: i16 = 0x4000;

/// The ids of built-in types, from `pg_type`.
mod oid {
    pub(super) const BOOL: u64 = 16;
    pub(super) const INT8: u64 = 20;
    pub(super) const INT2: u64 = 21;
    pub(super) const INT4: u64 = 23;
    pub(super) const OID: u64 = 26;
    pub(super) const FLOAT4: u64 = 700;
    pub(super) const FLOAT8: u64 = 701;
    pub(super) const DATE: u64 = 1082;
    pub(super) const TIMESTAMP: u64 = 1114;
    pub(super) const TIMESTAMPTZ: u64 = 1184;
    pub(super) const NUMERIC: u64 = 1700;
    pub(super) const UUID: u64 = 2950;
    pub(super) const JSONB: u64 = 3802;
}

/// Reads the parameters of a statement, or a row. A single format code applies to all values.
pub(super) fn read(body: &mut Reader<'_>, types: &[u64], formats: &[u64]) -> Option<Vec<String>> {
    let count = body.big_endian(2)? as usize;

    let mut values = Vec::new();
    for index in 0..count {
        let Value::Bytes(bytes) = read_value(body)? else {
            values.push("NULL".to_owned());
            continue;
        };

        let is_binary = formats.get(index).or(formats.first()) == Some(&BINARY_FORMAT);
        let decoded = match types.get(index) {
            Some(&type_id) if is_binary => format_binary(type_id, bytes),
            _ => None,
        };
        values.push(decoded.unwrap_or_else(|| sql::literal(bytes)));
    }
    Some(values)
}

/// Formats a binary value, if it has a common type and a length that fits it.
fn format_binary(type_id: u64, bytes: &[u8]) -> Option<String> {
    let number = Reader::new(bytes).big_endian(bytes.len().min(8))?;

    Some(match (type_id, bytes.len()) {
        (oid::BOOL, 1) => (number != 0).to_string(),
        (oid::OID, 4) => number.to_string(),
        (oid::INT2 | oid::INT4 | oid::INT8, len @ 1..=8) => signed(number, len).to_string(),
        (oid::FLOAT4, 4) => f32::from_bits(number as u32).to_string(),
        (oid::FLOAT8, 8) => f64::from_bits(number).to_string(),
        // The first ten characters of a time are its date.
        (oid::DATE, 4) => format!("'{:.10}'", format_time(number.checked_mul(MICROS_PER_DAY)?)?),
        (oid::TIMESTAMP | oid::TIMESTAMPTZ, 8) => format!("'{}'", format_time(number)?),
        (oid::NUMERIC, _) => format_decimal(bytes)?,
        (oid::UUID, 16) => {
            let hex = format!("{:032x}", u128::from_be_bytes(bytes.try_into().ok()?));
            let groups = [0..8, 8..12, 12..16, 16..20, 20..32].map(|range| &hex[range]);
            format!("'{}'", groups.join("-"))
        }
        // A version byte precedes the text.
        (oid::JSONB, 1..) => sql::literal(&bytes[1..]),
        _ => return None,
    })
}

fn format_time(micros: u64) -> Option<String> {
    if micros >= MAX_MICROS {
        return None;
    }

    let time = UNIX_EPOCH + EPOCH + Duration::from_micros(micros);
    Some(humantime::format_rfc3339_micros(time).to_string())
}

/// Formats a decimal, which has digits in base 10,000. Its *weight* is the exponent of the first
/// digit, and its *scale* the number of decimal places. 12.50 has the digits 12 and 5000, the
/// weight 0 and the scale 2.
fn format_decimal(bytes: &[u8]) -> Option<String> {
    let (pairs, _) = bytes.as_chunks();
    let words: Vec<_> = pairs.iter().copied().map(i16::from_be_bytes).collect();
    let [_count, weight @ -99..99, sign, scale @ 0..99, ref digits @ ..] = words[..] else {
        return None;
    };
    let sign = match sign {
        POSITIVE => "",
        NEGATIVE => "-",
        _ => return None,
    };

    // Zeros before and after the digits are not sent.
    let digit_at = |index: i16| {
        let digit = usize::try_from(index).ok().and_then(|index| digits.get(index));
        format!("{:04}", digit.unwrap_or(&0))
    };
    let whole: String = (0..=weight).map(digit_at).collect();
    let whole = whole.trim_start_matches('0');
    let fraction: String = (weight + 1..=weight + scale).map(digit_at).collect();

    let text = format!("{sign}{whole:0>1}.{fraction:.*}", scale as usize);
    Some(text.trim_end_matches('.').to_owned())
}
