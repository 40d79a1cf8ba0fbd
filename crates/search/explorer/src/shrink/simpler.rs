//! Proposes simpler times and faults.

use std::time::Duration;
use world::Kind;
use world::parts::Sides;

/// The number of machines above which a side of a partition is first halved.
const LARGE_SIDE: usize = 16;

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
        Kind::Reboot { node, down } | Kind::TornWrite { node, down } => {
            found.push(Kind::Crash { node: *node, down: *down });
            found.push(Kind::PowerLoss { nodes: vec![*node], down: *down });
        }
        Kind::BitRot { node, .. } | Kind::Crash { node, .. } => {
            found.push(Kind::Restart { node: *node });
        }
        Kind::CrashLoop { node, every: down, .. } | Kind::FailedSync { node, down, .. } => {
            found.push(Kind::Crash { node: *node, down: *down });
        }
        Kind::Cut { nodes, direction, lasts } if nodes.len() > 1 => {
            // A bridge is listed twice, and joins the other side when both entries go.
            let Sides { cut_off, bridges } = Sides::of(nodes);
            // A large side would take too long to shrink one machine at a time.
            let large = if cut_off.len() > LARGE_SIDE { &cut_off[..] } else { &[] };
            let halves = large.chunks(large.len().div_ceil(2).max(1));
            for gone in halves.chain(cut_off.chunks(1)).chain(bridges.chunks(1)) {
                if cut_off.iter().any(|node| !gone.contains(node)) {
                    let nodes = nodes.iter().copied().filter(|node| !gone.contains(node)).collect();
                    found.push(Kind::Cut { nodes, direction: *direction, lasts: *lasts });
                }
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

#[cfg(test)]
mod tests {
    use super::*;
    use node::NodeId;
    use world::fault::Direction;

    #[test]
    fn a_large_side_is_halved_and_can_still_lose_single_machines() {
        let cut = |machines: std::ops::Range<u16>| Kind::Cut {
            nodes: machines.map(NodeId).collect(),
            direction: Direction::Both,
            lasts: Duration::from_secs(1),
        };
        assert_eq!(simpler(&cut(0..40))[..3], [cut(20..40), cut(0..20), cut(1..40)]);
        assert_eq!(simpler(&cut(0..4))[0], cut(1..4));
    }
}
