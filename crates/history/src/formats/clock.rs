//! Parses times into a comparable form: nanoseconds, fractional seconds and dates.

use crate::value::Value;

/// A parser for the times of one file, which all have the same unit.
#[derive(Default)]
pub(crate) struct Clock {
    /// Whether the first number had a fraction. If so, numbers are seconds, and otherwise
    /// nanoseconds.
    fractions: Option<bool>,
}

const NANOS: u64 = 1_000_000_000;

impl Clock {
    /// Returns a value's time in nanoseconds, if it is a time.
    pub(crate) fn read(&mut self, value: &Value<'_>) -> Option<u64> {
        match value {
            Value::Int(whole) => {
                let scale = if *self.fractions.get_or_insert(false) { NANOS } else { 1 };
                Some(u64::try_from(*whole).ok()?.saturating_mul(scale))
            }
            Value::Word(text) | Value::Text(text) => self.text(text.trim()),
            _ => None,
        }
    }

    fn text(&mut self, text: &str) -> Option<u64> {
        let Some((whole, fraction)) = text.split_once('.').filter(|(whole, _)| {
            !whole.is_empty() && whole.bytes().all(|byte| byte.is_ascii_digit())
        }) else {
            return match text.parse() {
                Ok(whole) => self.read(&Value::Int(whole)),
                // Logs have a comma before the milliseconds.
                Err(_) => {
                    let date = humantime::parse_rfc3339_weak(&text.replace(',', ".")).ok()?;
                    let since = date.duration_since(std::time::UNIX_EPOCH).ok()?;
                    u64::try_from(since.as_nanos()).ok()
                }
            };
        };
        let whole: u64 = whole.parse().ok()?;
        if !*self.fractions.get_or_insert(true) {
            return Some(whole);
        }
        let digits: String = fraction.chars().chain("000000000".chars()).take(9).collect();
        Some(whole.saturating_mul(NANOS).saturating_add(digits.parse().ok()?))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(times: &[&'static str]) -> Vec<Option<u64>> {
        let mut clock = Clock::default();
        times.iter().map(|time| clock.read(&Value::Text((*time).into()))).collect()
    }

    #[test]
    fn times_of_one_text_can_be_compared() {
        assert_eq!(read(&["12", "13.5", "14"]), [Some(12), Some(13), Some(14)]);
        assert_eq!(read(&["1.5", "2"]), [Some(1_500_000_000), Some(2_000_000_000)]);
        let dates = ["2026-01-02T03:04:05.678Z", "2026-01-02 03:04:05,679"];
        let [Some(first), Some(second)] = read(&dates)[..] else { panic!("no dates") };
        assert_eq!(second - first, 1_000_000);
        assert_eq!(read(&["", "noon", "1.x"]), [None; 3]);
    }
}
