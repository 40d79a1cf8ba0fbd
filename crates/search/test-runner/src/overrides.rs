//! The environment variables with which a nightly job extends every trial's search.

use explorer::{Budget, SeedToken};
use std::num::NonZero;
use std::time::Duration;

/// The number of cases that stands for "no limit", as on the command line.
pub const UNLIMITED: u64 = u64::MAX / 64;

/// Applies `TRIBUNAL_CAMPAIGN`, `TRIBUNAL_JOBS`, `TRIBUNAL_SEEDS`, `TRIBUNAL_BUDGET` and
/// `TRIBUNAL_STRATEGY`.
///
/// The last two apply only if the trial `expects_pass`: more time would only make a trial that
/// expects a failure find it again.
///
/// # Panics
/// If a variable has an invalid value.
#[expect(clippy::disallowed_methods, reason = "a test entry point may read the environment")]
pub fn apply(budget: Budget, expects_pass: bool) -> Budget {
    apply_from(budget, expects_pass, &|name| std::env::var(name).ok())
        .unwrap_or_else(|error| panic!("{error}"))
}

/// Checks the variables that [`apply`] reads.
///
/// # Errors
/// Names a variable with an invalid value.
#[expect(clippy::disallowed_methods, reason = "a test entry point may read the environment")]
pub fn check() -> Result<(), String> {
    apply_from(Budget::seeds(1), true, &|name| std::env::var(name).ok()).map(drop)
}

/// Returns whether `TRIBUNAL_BUDGET` is set.
pub fn has_time_budget() -> bool {
    std::env::var_os("TRIBUNAL_BUDGET").is_some()
}

/// Returns the machine that `TRIBUNAL_STRACE` names.
#[expect(clippy::disallowed_methods, reason = "a test entry point may read the environment")]
pub fn strace() -> Option<String> {
    std::env::var("TRIBUNAL_STRACE").ok().filter(|name| !name.is_empty())
}

type Lookup<'a> = &'a dyn Fn(&str) -> Option<String>;

fn apply_from(mut budget: Budget, expects_pass: bool, env: Lookup<'_>) -> Result<Budget, String> {
    if budget.only.is_some() {
        return Ok(budget);
    }
    let seeds = read(env, "TRIBUNAL_SEEDS", parse_number)?;
    let time = read(env, "TRIBUNAL_BUDGET", parse_time)?.filter(|_| expects_pass);
    let strategy = read(env, "TRIBUNAL_STRATEGY", str::parse)?.filter(|_| expects_pass);
    budget.campaign = budget.campaign.or(read(env, "TRIBUNAL_CAMPAIGN", parse_campaign)?);
    budget.seeds = seeds.or(time.map(|_| UNLIMITED)).unwrap_or(budget.seeds);
    budget.time = time.or(budget.time);
    budget.jobs = read(env, "TRIBUNAL_JOBS", parse_jobs)?.or(budget.jobs);
    budget.strategy = strategy.unwrap_or(budget.strategy);
    Ok(budget)
}

fn read<T>(
    env: Lookup<'_>,
    name: &str,
    parse: fn(&str) -> Result<T, String>,
) -> Result<Option<T>, String> {
    let parse = |value: String| parse(&value).map_err(|error| format!("{name}={value:?}: {error}"));
    env(name).map(parse).transpose()
}

fn parse_number(text: &str) -> Result<u64, String> {
    text.parse().map_err(|_| "expected a number".into())
}

/// Parses a number as `--campaign` does, so that a report's hexadecimal one can be pasted.
fn parse_campaign(text: &str) -> Result<u64, String> {
    match text.parse() {
        Ok(SeedToken::Seed(number)) => Ok(number.0),
        _ => Err("expected a number, decimal or 0x…".into()),
    }
}

fn parse_jobs(text: &str) -> Result<NonZero<usize>, String> {
    text.parse().map_err(|_| "expected a number from 1".into())
}

/// Like [`parse_duration`], for a time limit.
///
/// # Errors
/// Also for zero.
pub fn parse_time(text: &str) -> Result<Duration, String> {
    parse_duration(text).and_then(|time| match time.is_zero() {
        true => Err("expected a time above zero".into()),
        false => Ok(time),
    })
}

/// Parses a duration such as `30s` or `1h30m`. A plain number means seconds.
///
/// # Errors
/// Also for months and years: `1M` is almost certainly a typo for `1m`.
pub fn parse_duration(text: &str) -> Result<Duration, String> {
    let seconds = text.parse().ok().map(Duration::from_secs);
    seconds
        .or_else(|| humantime::parse_duration(text).ok().filter(|_| !text.contains(['M', 'y'])))
        .ok_or_else(|| "expected a time such as 30s, 5m or 1h30m".into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use explorer::Strategy;

    fn with(variables: &[(&str, &str)], expects_pass: bool) -> Result<Budget, String> {
        let env = |name: &str| {
            variables
                .iter()
                .find(|variable| variable.0 == name)
                .map(|variable| variable.1.to_owned())
        };
        apply_from(Budget::seeds(500), expects_pass, &env)
    }

    const NIGHTLY: [(&str, &str); 3] =
        [("TRIBUNAL_BUDGET", "2m"), ("TRIBUNAL_STRATEGY", "sweep"), ("TRIBUNAL_CAMPAIGN", "7")];

    #[test]
    fn a_time_budget_lifts_the_limit_on_cases() {
        let Budget { seeds, time, strategy, campaign, .. } = with(&NIGHTLY, true).expect("valid");
        assert_eq!((seeds, time), (UNLIMITED, Some(Duration::from_secs(120))));
        assert_eq!((strategy, campaign), (Strategy::Sweep, Some(7)));
        let both = with(&[("TRIBUNAL_BUDGET", "9"), ("TRIBUNAL_SEEDS", "70")], true);
        let Budget { seeds, time, .. } = both.expect("valid");
        assert_eq!((seeds, time), (70, Some(Duration::from_secs(9))));
    }

    #[test]
    fn an_expected_failure_keeps_its_own_budget() {
        let Budget { seeds, time, strategy, campaign, .. } = with(&NIGHTLY, false).expect("valid");
        assert_eq!((seeds, time, strategy, campaign), (500, None, Strategy::default(), Some(7)));
    }

    #[test]
    fn a_campaign_may_be_hexadecimal() {
        assert_eq!(with(&[("TRIBUNAL_CAMPAIGN", "0x29")], true).expect("valid").campaign, Some(41));
    }

    #[test]
    fn an_invalid_value_is_named() {
        for (name, value) in [
            ("TRIBUNAL_BUDGET", "1M"),
            ("TRIBUNAL_BUDGET", "0s"),
            ("TRIBUNAL_BUDGET", "soon"),
            ("TRIBUNAL_STRATEGY", "best"),
            ("TRIBUNAL_SEEDS", "many"),
            ("TRIBUNAL_JOBS", "0"),
            ("TRIBUNAL_CAMPAIGN", "sweep-4"),
        ] {
            let error = with(&[(name, value)], true).expect_err("invalid");
            assert!(error.starts_with(&format!("{name}={value:?}: ")), "{error}");
        }
    }
}
