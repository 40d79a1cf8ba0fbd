//! Faults and effects in words.

use crate::fault::{Direction, Kind, SyncFailure};
use crate::trace::Happening;
use node::{Effect, EffectKind, Node, NodeId};
use std::fmt::Debug;

/// The `Debug` text of a value. It is made once for all protocols.
pub(crate) fn debug(value: &dyn Debug) -> String {
    format!("{value:?}")
}

/// The `Debug` text of each value.
pub fn texts<T: Debug>(values: &[T]) -> Vec<String> {
    values.iter().map(|value| debug(value)).collect()
}

/// An effect's kind, peer and text for a trace. `None` for a role's own steps, which are traced
/// when they enter the history.
pub fn told_of<N: Node>(effect: &Effect<N>) -> Option<(Happening, Option<NodeId>, String)> {
    let carried = effect.carried().map_or_else(String::new, debug);
    let text = match effect {
        Effect::Snapshot(records) => debug(records),
        Effect::SetTimer { after, .. } => format!("{carried} after {after:?}"),
        Effect::Mark(label) => (*label).to_owned(),
        _ => carried,
    };
    let peer = match effect {
        Effect::Send(to, _) => Some(*to),
        Effect::Reply(request, _) => Some(request.client),
        _ => None,
    };
    let what = match effect.kind() {
        EffectKind::Persist => Happening::Persist,
        EffectKind::Force => Happening::Force,
        EffectKind::Snapshot => Happening::Snapshot,
        EffectKind::Send => Happening::Send,
        EffectKind::SetTimer => Happening::SetTimer,
        EffectKind::CancelTimer => Happening::CancelTimer,
        EffectKind::Reply => Happening::Reply,
        EffectKind::Mark => Happening::Mark,
        EffectKind::Invoke | EffectKind::Complete => return None,
    };
    Some((what, peer, text))
}

/// A fault in words, for traces.
pub fn describe(kind: &Kind) -> String {
    describe_with(kind, |node| node.to_string())
}

/// A fault in words, with what the reader calls each machine.
pub fn describe_with(kind: &Kind, name: impl Fn(NodeId) -> String) -> String {
    let all = |nodes: &[NodeId]| nodes.iter().map(|n| name(*n)).collect::<Vec<_>>().join(", ");
    let way = |by: i64, ahead: &'static str, behind: &'static str| {
        if by < 0 { behind } else { ahead }
    };
    match kind {
        Kind::Loss => "lost".into(),
        Kind::Corrupt => "corrupt".into(),
        Kind::Duplicate { .. } => "once more".into(),
        Kind::Delay { by } => format!("late by {by:?}"),
        Kind::Reorder { by } => format!("overtaken, late by {by:?}"),
        Kind::Cut { nodes, direction, lasts } => match direction {
            Direction::Both => format!("{} cut off for {lasts:?}", all(nodes)),
            Direction::Into => format!("nothing reaches {} for {lasts:?}", all(nodes)),
            Direction::OutOf => format!("nothing leaves {} for {lasts:?}", all(nodes)),
        },
        Kind::SlowLink { from, to, by, lasts } => {
            let (from, to) = (name(*from), name(*to));
            format!("what {from} sends to {to} takes {by:?} longer, for {lasts:?}")
        }
        Kind::Crash { down, .. } => format!("crash, down for {down:?}"),
        Kind::Restart { .. } => "crash, and restart at once".into(),
        Kind::CrashLoop { times, every, .. } => {
            format!("crash {times} times, down for {every:?} each time")
        }
        Kind::Pause { lasts, .. } => format!("pause for {lasts:?}"),
        Kind::Retire { .. } => "gone for good".into(),
        Kind::PowerLoss { nodes, down } => {
            format!("power loss of {}, down for {down:?}", all(nodes))
        }
        Kind::Reboot { down, .. } => {
            format!("power loss, down for {down:?}; then the clock begins at 0")
        }
        Kind::TornWrite { down, .. } => format!("power loss amid a write, down for {down:?}"),
        Kind::BitRot { permanent: true, .. } => "crash, and its log is rotten for good".into(),
        Kind::BitRot { permanent: false, .. } => "crash, and one read of its log fails".into(),
        Kind::FailedSync { leaves, .. } => match leaves {
            SyncFailure::Lost => "the next sync will fail, and lose what it was to sync".into(),
            SyncFailure::Kept => "the next sync will fail, though all is written".into(),
            SyncFailure::Vanishing => {
                "the next sync will fail, and the next power loss take what it wrote".into()
            }
        },
        Kind::FullDisk { .. } => "the disk is full".into(),
        Kind::SlowSync { by, lasts, .. } => format!("syncs take {by:?} longer, for {lasts:?}"),
        Kind::WallOffset { millis, .. } => {
            let way = way(*millis, "ahead", "behind");
            format!("the wall clock is {} ms {way}", millis.unsigned_abs())
        }
        Kind::WallDrift { ppm, .. } => {
            format!("the wall clock runs {} ppm {}", ppm.unsigned_abs(), way(*ppm, "fast", "slow"))
        }
        Kind::WallJump { millis, .. } => {
            let way = way(*millis, "forward", "back");
            format!("the wall clock jumps {way} by {} ms", millis.unsigned_abs())
        }
        Kind::Rate { ppm, .. } => {
            format!("the clock runs {} ppm {}", ppm.unsigned_abs(), way(*ppm, "fast", "slow"))
        }
        Kind::Retry { after } => format!("no answer in {after:?}: the client asks again"),
        Kind::DuplicateRequest { .. } => "the client sends its request twice".into(),
        Kind::ClientCrash { .. } => "the client crashes".into(),
    }
}
