//! Parses one timestamp without losing digits. It may be a number, a date or a time of day.

use super::number::number;
use crate::value::Value;
use jiff::Timestamp;
use jiff::civil::{Date, DateTime, Time, date};
use std::borrow::Cow;

/// The maximum length of a time, in bytes.
const MAX_LENGTH: usize = 128;

/// The maximum number of digits before the decimal point. The value must still fit in an `i128`
/// after scaling to nanoseconds, which adds nine digits.
const MAX_DIGITS: usize = 28;

/// An exact point on a file's time axis.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct Moment {
    /// The time rounded down. For a date, the seconds since 1970.
    pub(crate) whole: i128,
    /// The decimal digits of the remainder, without trailing zeros.
    pub(crate) fraction: String,
}

impl Moment {
    fn new(whole: i128, fraction: &str) -> Self {
        Self { whole, fraction: fraction.trim_end_matches('0').to_owned() }
    }

    fn negated(self) -> Self {
        let Some(last) = self.fraction.len().checked_sub(1) else {
            return Self { whole: -self.whole, ..self };
        };
        let complement =
            |(at, digit): (usize, u8)| char::from(b'9' - (digit - b'0') + u8::from(at == last));
        let fraction = self.fraction.bytes().enumerate().map(complement).collect();
        Self { whole: -self.whole - 1, fraction }
    }

    /// Multiplies by ten to the power of `places`, at most 9, and rounds down.
    pub(crate) fn scaled(&self, places: u32) -> i128 {
        let digits = self.fraction.bytes().chain(std::iter::repeat(b'0')).take(places as usize);
        digits.fold(self.whole, |sum, digit| 10 * sum + i128::from(digit - b'0'))
    }
}

/// A way to read ambiguous times: the decimal mark and the order of a date's parts.
#[derive(Clone, Copy)]
pub(crate) struct Convention {
    pub(crate) decimal_comma: bool,
    pub(crate) dates: DateOrder,
}

/// The order of day, month and year in a date such as `03/04/26`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum DateOrder {
    Dmy,
    Mdy,
    Ymd,
}

/// The kind of a time. Only times of the same kind can be compared.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Notation {
    Number,
    Date(Zone),
    TimeOfDay(Zone),
}

/// The way in which a time gives its zone.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Zone {
    Missing,
    /// An offset from UTC, which has been applied.
    Offset,
    /// An abbreviation such as `CST`, which does not determine an offset.
    Named(String),
}

impl Notation {
    /// Describes this notation for the "expected" part of an error. The error is for a time whose
    /// notation differs from that of the file's first time.
    pub(crate) fn like_the_first(&self) -> &'static str {
        match self {
            Self::Number => "a number, like the first time",
            Self::Date(Zone::Missing) => "a date without a zone, like the first time",
            Self::Date(Zone::Offset) => "a date with a zone offset, like the first time",
            Self::Date(Zone::Named(_)) => "a date in the same zone as the first time",
            Self::TimeOfDay(_) => "a time of day in the same zone as the first time",
        }
    }
}

/// Parses a time. Returns `None` if it is not valid under `convention`.
pub(crate) fn parse(value: &Value<'_>, convention: Convention) -> Option<(Notation, Moment)> {
    match value {
        Value::Int(whole) => Some((Notation::Number, Moment::new(i128::from(*whole), ""))),
        Value::Word(word) if word.contains('/') => Some((Notation::Number, ratio(word)?)),
        Value::Word(text) | Value::Text(text) if text.len() <= MAX_LENGTH => {
            let text = text.trim();
            // A word is an EDN or JSON number, which never uses a decimal comma.
            let comma = convention.decimal_comma && matches!(value, Value::Text(_));
            match decimal(text, comma) {
                Some(moment) => Some((Notation::Number, moment)),
                None => date_and_time(text, convention.dates),
            }
        }
        // Clojure prints `#object[java.time.Instant 0x1f "2026-03-04T10:00:00Z"]`.
        Value::List(object) => match &object[..] {
            [Value::Word(_), Value::Int(_), text @ Value::Text(_)] => parse(text, convention),
            _ => None,
        },
        _ => None,
    }
}

fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

/// Splits off the leading digits.
fn digits(text: &str) -> (&str, &str) {
    text.split_at(text.bytes().take_while(u8::is_ascii_digit).count())
}

/// Converts a Clojure ratio such as `22/7` to a decimal, with enough digits to keep any two ratios
/// in order.
fn ratio(word: &str) -> Option<Moment> {
    let (top, bottom) = word.split_once('/')?;
    let (top, bottom) = (i128::from(top.parse::<i64>().ok()?), bottom.parse::<u64>().ok()?);
    let bottom = i128::from(bottom);
    let mut rest = top.checked_rem_euclid(bottom)?;
    let digit = |_| {
        let digit = 10 * rest / bottom;
        rest = 10 * rest % bottom;
        char::from(b'0' + digit as u8)
    };
    Some(Moment::new(top.div_euclid(bottom), &(0..40).map(digit).collect::<String>()))
}

/// Parses a number with an optional exponent and optional thousands separators.
fn decimal(text: &str, decimal_comma: bool) -> Option<Moment> {
    let (point, separator) = if decimal_comma { (',', '.') } else { ('.', ',') };
    let is_separator = |c: char| c == separator || c.is_whitespace() || matches!(c, '\'' | '_');
    let (negative, text) = match text.strip_prefix(['-', '−']) {
        Some(rest) => (true, rest),
        None => (false, text.trim_prefix('+')),
    };
    let (whole, rest) = text.split_once(point).map_or((text, None), |(a, b)| (a, Some(b)));
    let mut groups = whole.split(is_separator);
    let head = groups.next()?;
    let whole = if head.len() == whole.len() {
        Cow::Borrowed(whole)
    } else if (1..=3).contains(&head.len())
        && !head.starts_with('0')
        && groups.all(|group| group.len() == 3 && is_digits(group))
    {
        Cow::Owned(whole.replace(is_separator, ""))
    } else {
        return None;
    };
    let plain = match rest {
        Some(rest) if !rest.is_empty() || !whole.is_empty() => format!("0{whole}.{rest}"),
        _ => whole.into_owned(),
    };
    // `number` applies the exponent.
    let moment = match number(&plain).filter(|_| !plain.starts_with(['-', '+']))? {
        Value::Int(whole) => Moment::new(whole.into(), ""),
        expanded => {
            let (whole, fraction) = digits(expanded.word()?);
            let fraction = fraction.strip_prefix('.').or(fraction.is_empty().then_some(""))?;
            if whole.len() > MAX_DIGITS {
                return None;
            }
            Moment::new(whole.parse().ok()?, fraction)
        }
    };
    Some(if negative { moment.negated() } else { moment })
}

/// Parses a date, a time of day, or both, with an optional zone.
fn date_and_time(text: &str, order: DateOrder) -> Option<(Notation, Moment)> {
    const EPOCH: DateTime = date(1970, 1, 1).at(0, 0, 0, 0);
    let seconds = |time: DateTime| i128::from(time.duration_since(EPOCH).as_secs());
    let Some(colon) = text.find(':') else {
        if let Some(day) = day(text, None, order) {
            return Some((Notation::Date(Zone::Missing), Moment::new(seconds(day.into()), "")));
        }
        // The basic format of ISO 8601: 20260304T100000Z.
        let (zone, time) = match text.parse::<Timestamp>() {
            Ok(time) => (Zone::Offset, jiff::tz::Offset::UTC.to_datetime(time)),
            Err(_) => (Zone::Missing, text.parse::<DateTime>().ok()?),
        };
        let whole = seconds(time.date().at(time.hour(), time.minute(), time.second(), 0));
        let fraction = format!("{:09}", time.subsec_nanosecond());
        return Some((Notation::Date(zone), Moment::new(whole, &fraction)));
    };
    let before = text[..colon].trim_end_matches(|c: char| c.is_ascii_digit());
    let hour: i8 = text[before.len()..colon].parse().ok()?;
    let (minute, rest) = digits(&text[colon + 1..]);
    let (second, fraction, rest) = match rest.strip_prefix(':').map(digits) {
        Some((second, rest)) => match rest.strip_prefix(['.', ',']).map(digits) {
            Some((fraction, rest)) => (second, fraction, rest),
            None => (second, "", rest),
        },
        None => ("0", "", rest),
    };
    let suffix = Suffix::parse(rest)?;
    let hour = match suffix.afternoon {
        Some(afternoon) if (1..=12).contains(&hour) => hour % 12 + 12 * i8::from(afternoon),
        Some(_) => return None,
        None => hour,
    };
    let time = Time::new(hour, minute.parse().ok()?, second.parse().ok()?, 0).ok()?;
    let before = before.trim_suffix(['T', 't']);
    let (notation, day) = match before {
        "" if suffix.year.is_none() => (Notation::TimeOfDay(suffix.zone), EPOCH.date()),
        _ => (Notation::Date(suffix.zone), day(before, suffix.year, order)?),
    };
    let whole = seconds(day.to_datetime(time)) - i128::from(suffix.offset);
    Some((notation, Moment::new(whole, fraction)))
}

/// Parses a date. `year` is set if the year was written separately, after the time of day.
fn day(text: &str, year: Option<&str>, order: DateOrder) -> Option<Date> {
    const WEEKDAYS: &str = "monday tuesday wednesday thursday friday saturday sunday";
    const MONTHS: &str =
        "january february march april may june july august september october november december";
    let find = |names: &str, word: &str| {
        let starts =
            |name: &str| name.get(..word.len()).is_some_and(|s| s.eq_ignore_ascii_case(word));
        names.split(' ').position(starts).filter(|_| word.len() >= 3)
    };
    let words = text.split(|c: char| c.is_whitespace() || matches!(c, '-' | '/' | '.' | ','));
    let words = words.filter(|word| !word.is_empty() && find(WEEKDAYS, word).is_none());
    let [a, b, c] = words.chain(year).collect::<Vec<_>>()[..] else { return None };
    let (year, month, day) = match order {
        _ if a.len() == 4 && is_digits(a) => (a, b, c),
        _ if !is_digits(a) => (c, a, b),
        // With a month's name or with points, the day comes first.
        _ if !is_digits(b) || text.contains('.') => (c, b, a),
        DateOrder::Dmy => (c, b, a),
        DateOrder::Mdy => (c, a, b),
        // A year of two digits comes first only in the style of ISO 8601.
        DateOrder::Ymd if text.contains('-') && c.len() <= 2 => (a, b, c),
        DateOrder::Ymd => return None,
    };
    let year = match (year.len(), year.parse::<i16>().ok()?) {
        (4, year) => year,
        (2, year @ ..69) => 2000 + year,
        (2, year) => 1900 + year,
        _ => return None,
    };
    let month = find(MONTHS, month).map(|index| index as i8 + 1).or_else(|| month.parse().ok())?;
    Date::new(year, month, day.parse().ok()?).ok()
}

/// The text that follows a time of day.
struct Suffix<'a> {
    /// Whether the time is PM, or `None` on a 24-hour clock.
    afternoon: Option<bool>,
    zone: Zone,
    /// Seconds east of UTC.
    offset: i32,
    year: Option<&'a str>,
}

impl<'a> Suffix<'a> {
    fn parse(text: &'a str) -> Option<Self> {
        let mut suffix = Self { afternoon: None, zone: Zone::Missing, offset: 0, year: None };
        // Java and JavaScript add the zone's name in brackets, and Go a monotonic clock reading.
        let end = text.find(['[', '(']).or_else(|| text.find(" m=")).unwrap_or(text.len());
        let (text, remark) = text.split_at(end);
        for word in text.split(|c: char| c.is_whitespace() || matches!(c, '{' | '}')) {
            let upper = word.to_ascii_uppercase();
            let offset = upper.strip_prefix("UTC").or(upper.strip_prefix("GMT")).unwrap_or(&upper);
            match &*upper {
                "" => {}
                "AM" | "A.M." => suffix.afternoon = Some(false),
                "PM" | "P.M." => suffix.afternoon = Some(true),
                "Z" | "UTC" | "GMT" => suffix.zone = Zone::Offset,
                _ if offset.starts_with(['+', '-']) => {
                    (suffix.zone, suffix.offset) = (Zone::Offset, offset_seconds(offset)?);
                }
                _ if word.len() == 4 && is_digits(word) => suffix.year = Some(word),
                _ if !word.starts_with(|c: char| c.is_ascii_alphabetic()) => return None,
                _ if suffix.zone == Zone::Missing => suffix.zone = Zone::Named(upper),
                _ if suffix.zone == Zone::Offset => {}
                _ => return None,
            }
        }
        if suffix.zone == Zone::Missing && !remark.is_empty() {
            suffix.zone = Zone::Named(remark.to_owned());
        }
        Some(suffix)
    }
}

/// Parses `+02:00`, `+0200`, `+02` or `-2`.
fn offset_seconds(text: &str) -> Option<i32> {
    let (sign, text) = text.split_at(1);
    let (hours, minutes) = match text.split_once(':') {
        Some(parts) => parts,
        None if text.len() == 4 => text.split_at_checked(2)?,
        None => (text, "0"),
    };
    if !is_digits(hours) || !is_digits(minutes) {
        return None;
    }
    let (hours, minutes): (i32, i32) = (hours.parse().ok()?, minutes.parse().ok()?);
    let seconds = (hours < 24 && minutes < 60).then(|| 3600 * hours + 60 * minutes)?;
    Some(if sign == "-" { -seconds } else { seconds })
}
