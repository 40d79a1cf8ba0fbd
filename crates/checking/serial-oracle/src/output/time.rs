//! Recognizes timestamps, and measures the distance between two.
//!
//! A time that varies between serial runs is still compared roughly, so that a lost "now plus 30
//! days" shows. That needs its value. A date in any other format, such as `Jan 31, 2026`, consists
//! of ordinary words on which the serial runs agree, so it is compared too.

use jiff::civil::Date;
use jiff::fmt::strtime::BrokenDownTime;

const HOUR: i64 = 3600;
/// The formats of ISO 8601, SQL and HTTP, and a time of day. Seconds may follow each.
const FORMATS: [&str; 4] = ["%Y-%m-%dT%H:%M", "%Y-%m-%d %H:%M", "%a, %d %b %Y %H:%M", "%H:%M"];
/// The furthest that the first colon is from the start of those.
const MAX_BEFORE_COLON: usize = 19;
/// The digits of a Unix timestamp in seconds, milliseconds, microseconds and nanoseconds.
const UNIX_DIGITS: [usize; 4] = [10, 13, 16, 19];

/// A timestamp. Its time zone is the same in every run, so it is left among the following words.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Time {
    /// The length of its text.
    pub(crate) len: usize,
    /// Seconds since 1970, or since midnight if it has no date.
    pub(crate) seconds: i64,
    has_date: bool,
    /// The seconds for which its text stays the same: 60, 1, or 0 if it has a fraction.
    pub(crate) resolution: i64,
}

impl Time {
    /// Reads the timestamp with which a text starts.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        // Otherwise the start of a hexadecimal token could pass for a timestamp.
        let ends_word = |time: &Self| !text[time.len..].starts_with(char::is_alphanumeric);
        parse_civil_time(text).or_else(|| parse_unix_time(text).filter(ends_word))
    }

    /// Returns how many seconds this is after another time.
    pub(crate) fn since(self, other: Self) -> i64 {
        let difference = self.seconds - other.seconds;
        if self.has_date {
            return difference;
        }

        // On a clock with twelve hours, 1:01 is two minutes after 12:59.
        (difference + 6 * HOUR).rem_euclid(12 * HOUR) - 6 * HOUR
    }

    /// Includes the fraction of a second, if one follows in the text.
    fn with_fraction(self, text: &str) -> Self {
        match text[self.len..].strip_prefix('.').map_or(0, count_digits) {
            0 => self,
            digits => Self { len: self.len + 1 + digits, resolution: 0, ..self },
        }
    }
}

fn parse_civil_time(text: &str) -> Option<Time> {
    // This skips most words quickly. jiff would also take `3:2` for a time.
    let colon = text.bytes().take(MAX_BEFORE_COLON + 1).position(|byte| byte == b':')?;
    if count_digits(&text[colon + 1..]) != 2 {
        return None;
    }

    let parse = |format: &&str| BrokenDownTime::parse_prefix(format, text).ok();
    let (mut fields, mut len) = FORMATS.iter().find_map(parse)?;
    let mut resolution = 60;
    if let Ok((seconds, more)) = BrokenDownTime::parse_prefix(":%S", &text[len..])
        && count_digits(&text[len + 1..]) == 2
    {
        fields.set_second(seconds.second()).ok()?;
        (len, resolution) = (len + more, 1);
    }

    let epoch = Date::constant(1970, 1, 1);
    let date = fields.year().map(|_| fields.to_date()).transpose().ok()?;
    let time = date.unwrap_or(epoch).to_datetime(fields.to_time().ok()?);
    let seconds = time.duration_since(epoch.into()).as_secs();
    Some(Time { len, seconds, has_date: date.is_some(), resolution }.with_fraction(text))
}

fn parse_unix_time(text: &str) -> Option<Time> {
    let len = count_digits(text);
    if !UNIX_DIGITS.contains(&len) || !text.starts_with(['1', '2']) {
        return None;
    }

    let seconds = text[..UNIX_DIGITS[0]].parse().ok()?;
    let resolution = if len == UNIX_DIGITS[0] { 1 } else { 0 };
    Some(Time { len, seconds, has_date: true, resolution }.with_fraction(text))
}

/// Returns the number of digits with which a text starts.
pub(super) fn count_digits(text: &str) -> usize {
    text.bytes().take_while(u8::is_ascii_digit).count()
}
