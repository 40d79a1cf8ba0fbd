//! Parses numbers without losing digits. An integer that fits in an `i64` becomes a `Value::Int`.
//! Any other number becomes a `Value::Word`, spelled so that equal numbers compare equal.

use crate::value::Value;
use std::borrow::Cow;

/// The maximum number of zeros to write out when expanding an exponent. A number that needs more
/// keeps its exponent.
const MOST_ZEROS: i64 = 64;

/// Returns whether a word looks like a number: a digit after an optional sign.
pub(crate) fn is_number(word: &str) -> bool {
    matches!(word.as_bytes(), [b'0'..=b'9', ..] | [b'+' | b'-', b'0'..=b'9', ..])
        && !matches!(word.as_bytes(), [_, b'+' | b'-', ..])
}

/// Parses an integer or a decimal with an optional exponent, or one of EDN's other forms: `12N`,
/// `1.5M`, `0x1F`, `2r101`, `22/7`. Returns `None` if the word is not a number.
pub(crate) fn number<'a>(word: &str) -> Option<Value<'a>> {
    let (negative, digits) = match word.as_bytes().first()? {
        b'-' => (true, &word[1..]),
        b'+' => (false, &word[1..]),
        _ => (false, word),
    };
    // Fast path for short, plain integers.
    if digits.len() < 19 && !digits.is_empty() && digits.bytes().all(|b| b.is_ascii_digit()) {
        let int: i64 = digits.parse().ok()?;
        return Some(Value::Int(if negative { -int } else { int }));
    }
    if let Some(hex) = digits.strip_prefix("0x").or_else(|| digits.strip_prefix("0X")) {
        return radix(negative, hex.trim_suffix('N'), 16);
    }
    if let Some((base, digits)) = digits.split_once(['r', 'R']) {
        let base = base.parse().ok().filter(|base| (2..=36).contains(base))?;
        return radix(negative, digits, base);
    }
    if let Some((top, bottom)) = digits.split_once('/') {
        let whole = |part: &str| !part.is_empty() && part.bytes().all(|b| b.is_ascii_digit());
        return (whole(top) && whole(bottom)).then(|| Value::Word(Cow::Owned(word.to_owned())));
    }
    decimal(negative, digits.trim_suffix(['N', 'M']))
}

/// Like [`number`], but returns `None` for a word with leading zeros, such as `007`, which is more
/// likely a string.
pub(crate) fn unpadded<'a>(word: &str) -> Option<Value<'a>> {
    if matches!(word.as_bytes(), [b'0', b'0'..=b'9', ..]) { None } else { number(word) }
}

fn radix<'a>(negative: bool, digits: &str, base: u32) -> Option<Value<'a>> {
    if digits.is_empty() || !digits.chars().all(|c| c.is_digit(base)) {
        return None;
    }
    match i128::from_str_radix(digits, base) {
        Ok(int) => Some(integer(if negative { -int } else { int }.to_string())),
        // Converting to decimal would need big integers, so keep the radix.
        Err(_) => {
            let sign = if negative { "-" } else { "" };
            let digits = digits.trim_start_matches('0').to_ascii_lowercase();
            Some(Value::Word(format!("{sign}{base}r{digits}").into()))
        }
    }
}

fn integer<'a>(text: String) -> Value<'a> {
    text.parse().map_or_else(|_| Value::Word(text.into()), Value::Int)
}

/// Parses digits with an optional point and exponent.
fn decimal<'a>(negative: bool, text: &str) -> Option<Value<'a>> {
    let (mantissa, exponent) = match text.split_once(['e', 'E']) {
        Some((mantissa, exponent)) => (mantissa, exponent.parse::<i64>().ok()?),
        None => (text, 0),
    };
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let digits = [whole, fraction].concat();
    if whole.is_empty() || !digits.bytes().all(|b| b.is_ascii_digit()) {
        return None;
    }
    // The number is 0.DIGITS times ten to the power of `point`.
    let significant = digits.trim_start_matches('0');
    let zeros = digits.len() - significant.len();
    let point = (whole.len() as i64 - zeros as i64).saturating_add(exponent);
    let significant = significant.trim_end_matches('0');
    let sign = if negative { "-" } else { "" };
    let length = significant.len() as i64;
    Some(if significant.is_empty() {
        Value::Int(0)
    } else if (length..=length + MOST_ZEROS).contains(&point) {
        integer(format!("{sign}{significant}{}", "0".repeat((point - length) as usize)))
    } else if (1..length).contains(&point) {
        let (whole, fraction) = significant.split_at(point as usize);
        Value::Word(format!("{sign}{whole}.{fraction}").into())
    } else if (-MOST_ZEROS..=0).contains(&point) {
        let zeros = "0".repeat(-point as usize);
        Value::Word(format!("{sign}0.{zeros}{significant}").into())
    } else {
        Value::Word(format!("{sign}{significant}e{}", point - length).into())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equal_numbers_are_spelled_alike() {
        for (spelled, is) in [
            ("0", "0 -0 +0 0.0 0e9 00 0N 0M -0.000"),
            ("12", "12 +12 12N 12M 12.0 1.2e1 120e-1 0xC 0x0c 2r1100 012 12.00M 0.12E+2"),
            ("-9223372036854775808", "-9223372036854775808 -9223372036854775808N"),
            (
                "100000000000000000001",
                "100000000000000000001 100000000000000000001.0 +1000000000000000000.01e2",
            ),
            ("18446744073709551615", "18446744073709551615 0xffffffffffffffff"),
            ("1.5", "1.5 1.50M 15e-1 0.15e1"),
            ("-0.0015", "-0.0015 -1.5e-3 -15E-4"),
            ("22/7", "22/7"),
            ("15e999999999", "15e999999999 1.5e1000000000"),
            ("1e-1000000000", "1e-1000000000 0.1e-999999999"),
        ] {
            for word in is.split(' ') {
                let number = number(word).map(|number| number.to_string());
                assert_eq!(number.as_deref(), Some(spelled), "{word}");
            }
        }
    }

    #[test]
    fn what_is_no_number() {
        for word in [
            "",
            "-",
            "1a",
            "1..2",
            "1.2.3",
            "0x",
            "0xg",
            "1r1",
            "37r1",
            "2r2",
            "1/",
            "/2",
            "1/2/3",
            "e5",
            "1e",
            "1e5.5",
            "1-2",
            ".5",
            "1N2",
            "1e99999999999999999999",
        ] {
            assert_eq!(number(word), None, "{word}");
        }
    }
}
