//! Describes faults in traces and stories.

use super::kind::{Direction, Kind, SyncFailure};
use node::NodeId;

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
