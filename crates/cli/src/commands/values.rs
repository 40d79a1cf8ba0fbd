//! Parsers for argument values that several commands take.

use crate::terminal::suggest::suggestion;
use explorer::Strategy;
use std::time::Duration;
use world::{FaultKind, Faults};

/// Parses a duration such as `30s` or `1h30m`. A plain number means seconds.
pub(crate) fn duration(text: &str) -> Result<Duration, String> {
    let seconds = text.parse().ok().map(Duration::from_secs);
    // Reject months and years: `1M` is almost certainly a typo for `1m`.
    let time = seconds
        .or_else(|| humantime::parse_duration(text).ok().filter(|_| !text.contains(['M', 'y'])));
    time.ok_or_else(|| "expected a time such as 30s, 5m or 1h30m".into())
}

pub(crate) fn strategy(name: &str) -> Result<Strategy, String> {
    name.parse().map_err(|_: String| {
        let all = Strategy::ALL.map(Strategy::name);
        format!("no strategy {name:?}{}; expected one of {}", suggestion(all, name), all.join(", "))
    })
}

pub(crate) fn faults(text: &str) -> Result<Faults, String> {
    let mut kinds = Faults::NONE;
    if text != "none" {
        for name in text.split(',') {
            let name = name.trim();
            kinds.add(name.parse().map_err(|_: String| {
                let all: Vec<&str> = FaultKind::ALL.iter().map(|kind| kind.name()).collect();
                let nearest = suggestion(all.iter().copied(), name);
                format!("no kind of fault {name:?}{nearest}; expected one of {}", all.join(", "))
            })?);
        }
    }
    Ok(kinds)
}

/// Formats kinds of faults as `--faults` takes them.
pub(crate) fn fault_list(kinds: Faults) -> String {
    let names: Vec<_> = kinds.iter().map(|kind| kind.name()).collect();
    if names.is_empty() { "none".to_owned() } else { names.join(",") }
}
