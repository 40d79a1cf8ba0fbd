//! Recognizes timestamps, and measures the distance between two.
//!
//! A time that varies between serial runs is still compared roughly, so that a lost "now plus 30
//! days" shows. That needs its value. A date in any other format, such as `Jan 31, 2026`, consists
//! of ordinary words on which the serial runs agree, so it is compared too.

use jiff::civil::Date;

const MINUTE: i64 = 60;
const HOUR: i64 = 60 * MINUTE;
const MONTHS: [&str; 12] =
    ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"];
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
        if let Some((date, len)) = parse_date(text) {
            let time = parse_time_of_day(&text[len..])?;
            let midnight = date.duration_since(Date::constant(1970, 1, 1)).as_secs();
            let seconds = midnight + time.seconds;
            return Some(Self { len: len + time.len, seconds, has_date: true, ..time });
        }

        // Otherwise the start of a hexadecimal token could pass for a timestamp.
        let ends_word = |time: &Self| !text[time.len..].starts_with(char::is_alphanumeric);
        parse_time_of_day(text).or_else(|| parse_unix_time(text).filter(ends_word))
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

/// Reads a date of ISO 8601 or HTTP. The length includes the separator before the time of day.
fn parse_date(text: &str) -> Option<(Date, usize)> {
    const ISO: [&str; 2] = ["0000-00-00T", "0000-00-00 "];
    const HTTP: &str = "aaa, 00 aaa 0000 ";

    if let Some(pattern) = ISO.iter().find(|pattern| starts_like(text, pattern)) {
        let year = text[..4].parse().ok()?;
        let date = Date::new(year, text[5..7].parse().ok()?, text[8..10].parse().ok()?);
        return Some((date.ok()?, pattern.len()));
    }
    if starts_like(text, HTTP) {
        let month = MONTHS.iter().position(|month| *month == &text[8..11])? + 1;
        let date = Date::new(text[12..16].parse().ok()?, month as i8, text[5..7].parse().ok()?);
        return Some((date.ok()?, HTTP.len()));
    }
    None
}

fn parse_time_of_day(text: &str) -> Option<Time> {
    let patterns = ["00:00:00", "0:00:00", "00:00", "0:00"];
    let len = patterns.iter().find(|pattern| starts_like(text, pattern))?.len();
    if count_digits(&text[len..]) > 0 {
        return None;
    }

    let mut time = Time { len, seconds: 0, has_date: false, resolution: HOUR };
    for (digits, unit) in text[..len].split(':').zip([HOUR, MINUTE, 1]) {
        time.seconds += digits.parse::<i64>().ok()? * unit;
        time.resolution = unit;
    }
    Some(time.with_fraction(text))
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

/// Matches the start of a text. In the pattern, `0` is a digit, `f` a hexadecimal one, and `a` a
/// letter.
pub(super) fn starts_like(text: &str, pattern: &str) -> bool {
    text.len() >= pattern.len()
        && pattern.bytes().zip(text.bytes()).all(|(wanted, byte)| match wanted {
            b'0' => byte.is_ascii_digit(),
            b'f' => byte.is_ascii_hexdigit(),
            b'a' => byte.is_ascii_alphabetic(),
            _ => wanted == byte,
        })
}
