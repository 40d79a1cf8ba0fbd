//! Parses the numbers, times and dates of a `tribunal.toml`.
//!
//! Each kind of value has one error message, which says what is expected. So a value of the wrong
//! type gets the same advice as one that is out of range.

use check::Check;
use humantime_serde::re::humantime::parse_rfc3339_weak;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer};
use std::time::{Duration, UNIX_EPOCH};

/// A number from 1 to `MAX`.
#[derive(Clone, Copy)]
pub(crate) struct Count<const MAX: u16>(pub(crate) u16);

impl<const MAX: u16> Count<MAX> {
    pub(crate) fn new(number: u16) -> Result<Self, String> {
        if !(1..=MAX).contains(&number) {
            return Err(format!("expected a number from 1 to {MAX}"));
        }
        Ok(Self(number))
    }
}

impl<'de, const MAX: u16> Deserialize<'de> for Count<MAX> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        // A value that is not a `u16` becomes 0, so that it gets the same error as one out of
        // range.
        let number = toml::Value::deserialize(deserializer)?.try_into().unwrap_or(0);
        Self::new(number).map_err(D::Error::custom)
    }
}

/// A span of virtual time.
#[derive(Clone, Copy)]
pub(crate) struct Time(pub(crate) Duration);

impl<'de> Deserialize<'de> for Time {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let range = Duration::from_millis(1)..=Duration::from_secs(24 * 60 * 60);
        match humantime_serde::deserialize(deserializer) {
            Ok(time) if range.contains(&time) => Ok(Self(time)),
            _ => Err(D::Error::custom("expected a time from \"1ms\" to \"24h\"")),
        }
    }
}

/// Reads a day or a moment in UTC, with or without quotes, as seconds since 1970.
pub(super) fn date<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<u64>, D::Error> {
    let seconds = match toml::Value::deserialize(deserializer)? {
        toml::Value::String(text) => parse_date(&text),
        toml::Value::Datetime(date) => parse_date(&date.to_string()),
        _ => None,
    };

    let expected = "expected a date from 2000 to 2199, such as \"2027-03-01\"";
    seconds.map(Some).ok_or_else(|| D::Error::custom(expected))
}

fn parse_date(text: &str) -> Option<u64> {
    // A date begins with its year, so the texts compare as the years do.
    if !("2000".."2200").contains(&text) {
        return None;
    }

    let at_midnight = format!("{text}T00:00:00");
    let time = parse_rfc3339_weak(text).or(parse_rfc3339_weak(&at_midnight)).ok()?;
    Some(time.duration_since(UNIX_EPOCH).ok()?.as_secs())
}

/// Reads the flags of `tribunal check`.
pub(super) fn check<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Check>, D::Error> {
    Check::new(&String::deserialize(deserializer)?).map(Some).map_err(D::Error::custom)
}
