//! Parsers for argument values that several commands take.

use crate::terminal::suggest::suggestion;
use explorer::Strategy;
use world::{FaultKind, Faults};

pub(crate) use runner::overrides::parse_duration as duration;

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
