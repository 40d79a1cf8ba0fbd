//! Proposes simpler times, faults and values.

use std::time::Duration;
use world::Kind;

pub(super) fn shorter(time: Duration) -> Vec<Duration> {
    let millis = time.as_millis() as u64;
    let mut candidates: Vec<Duration> =
        [0, millis / 10, millis / 2, millis].map(Duration::from_millis).to_vec();
    candidates.retain(|candidate| *candidate < time);
    candidates.dedup();
    candidates
}

/// Returns simpler alternatives to a fault.
pub(crate) fn simpler(kind: &Kind) -> Vec<Kind> {
    let mut found = Vec::new();
    match kind {
        Kind::PowerLoss { nodes, down } if nodes.len() > 1 => {
            for node in nodes {
                found.push(Kind::PowerLoss { nodes: vec![*node], down: *down });
            }
        }
        Kind::PowerLoss { nodes, down } => {
            found.extend(nodes.iter().map(|node| Kind::Crash { node: *node, down: *down }));
        }
        Kind::Reboot { node, down } => {
            found.push(Kind::Crash { node: *node, down: *down });
            found.push(Kind::PowerLoss { nodes: vec![*node], down: *down });
        }
        Kind::TornWrite { node, down } => {
            found.push(Kind::Crash { node: *node, down: *down });
            found.push(Kind::PowerLoss { nodes: vec![*node], down: *down });
        }
        Kind::CrashLoop { node, every, .. } => {
            found.push(Kind::Crash { node: *node, down: *every });
        }
        Kind::BitRot { node, .. } | Kind::Crash { node, .. } => {
            found.push(Kind::Restart { node: *node });
        }
        Kind::FailedSync { node, down, .. } => {
            found.push(Kind::Crash { node: *node, down: *down });
        }
        Kind::Cut { nodes, direction, lasts } if nodes.len() > 1 => {
            for at in 0..nodes.len() {
                let mut nodes = nodes.clone();
                nodes.remove(at);
                found.push(Kind::Cut { nodes, direction: *direction, lasts: *lasts });
            }
        }
        Kind::Reorder { by } => found.push(Kind::Delay { by: *by }),
        Kind::Corrupt => found.push(Kind::Loss),
        _ => {}
    }
    found.extend(rounded(kind));
    found
}

/// Returns variants of a fault with its duration rounded down.
fn rounded(kind: &Kind) -> Vec<Kind> {
    let mut found = Vec::new();
    for unit in [1_000, 100, 10, 1] {
        let mut kind = kind.clone();
        let Some(time) = time_mut(&mut kind) else { break };
        let round = Duration::from_millis(time.as_millis() as u64 / unit * unit);
        if !round.is_zero() && std::mem::replace(time, round) != round {
            found.push(kind);
        }
    }
    found
}

/// Returns a fault's duration or delay, if it has one.
pub(super) fn time_mut(kind: &mut Kind) -> Option<&mut Duration> {
    match kind {
        Kind::Duplicate { takes: time }
        | Kind::Delay { by: time }
        | Kind::Reorder { by: time }
        | Kind::Cut { lasts: time, .. }
        | Kind::SlowLink { lasts: time, .. }
        | Kind::Crash { down: time, .. }
        | Kind::Pause { lasts: time, .. }
        | Kind::PowerLoss { down: time, .. }
        | Kind::TornWrite { down: time, .. }
        | Kind::Reboot { down: time, .. }
        | Kind::Retry { after: time }
        | Kind::DuplicateRequest { after: time }
        | Kind::ClientCrash { after: time } => Some(time),
        _ => None,
    }
}

/// Concatenates two values that each consist of only a list.
pub(super) fn joined(a: &toml::Value, b: &toml::Value) -> Option<toml::Value> {
    match (a, b) {
        (toml::Value::Array(a), toml::Value::Array(b)) => Some([&a[..], b].concat().into()),
        (toml::Value::Table(a), toml::Value::Table(b)) if a.len() == 1 && b.len() == 1 => {
            let (key, a) = a.iter().next()?;
            Some(toml::Table::from_iter([(key.clone(), joined(a, b.get(key)?)?)]).into())
        }
        _ => None,
    }
}

/// Adds to `found` the copies of `value` in which the integer or list number `wanted` is simpler.
/// `leaf` counts those visited so far.
pub(super) fn vary(
    value: &toml::Value,
    leaf: &mut usize,
    wanted: usize,
    found: &mut Vec<toml::Value>,
) {
    let mine = *leaf;
    match value {
        toml::Value::Integer(n) => {
            *leaf += 1;
            if mine == wanted && *n != 0 {
                found.extend([0, 1, n / 2, n - n.signum()].map(toml::Value::Integer));
                found.retain(|v| v.as_integer().is_some_and(|v| v.abs() < n.abs()));
            }
        }
        toml::Value::Array(items) => {
            *leaf += 1;
            if mine == wanted {
                for at in 0..items.len() {
                    let mut fewer = items.clone();
                    fewer.remove(at);
                    found.push(toml::Value::Array(fewer));
                }
            }
            for (at, item) in items.iter().enumerate() {
                nested(item, leaf, wanted, found, |value| {
                    let mut items = items.clone();
                    items[at] = value;
                    toml::Value::Array(items)
                });
            }
        }
        toml::Value::Table(table) => {
            for (key, item) in table {
                nested(item, leaf, wanted, found, |value| {
                    let mut table = table.clone();
                    table.insert(key.clone(), value);
                    toml::Value::Table(table)
                });
            }
        }
        _ => {}
    }
}

fn nested(
    item: &toml::Value,
    leaf: &mut usize,
    wanted: usize,
    found: &mut Vec<toml::Value>,
    wrap: impl Fn(toml::Value) -> toml::Value,
) {
    let mut inner = Vec::new();
    vary(item, leaf, wanted, &mut inner);
    found.extend(inner.into_iter().map(wrap));
}
