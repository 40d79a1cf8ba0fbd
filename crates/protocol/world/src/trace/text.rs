//! The text of effects and results in a trace.

use super::event::EventKind;
use history::What;
use node::{Effect, EffectKind, Node, NodeId, Reason};
use std::fmt::Debug;

/// Returns the `Debug` text of a value. Not generic, so it is compiled only once.
pub(crate) fn debug(value: &dyn Debug) -> String {
    format!("{value:?}")
}

/// Returns the `Debug` text of each value.
pub fn texts<T: Debug>(values: &[T]) -> Vec<String> {
    values.iter().map(|value| debug(value)).collect()
}

/// Returns the event kind, peer and text with which an effect appears in a trace. Returns `None`
/// for `Invoke` and `Complete` effects, which are traced when they are added to the history.
pub fn told_of<N: Node>(effect: &Effect<N>) -> Option<(EventKind, Option<NodeId>, String)> {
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
        EffectKind::Persist => EventKind::Persist,
        EffectKind::Force => EventKind::Force,
        EffectKind::Snapshot => EventKind::Snapshot,
        EffectKind::Send => EventKind::Send,
        EffectKind::SetTimer => EventKind::SetTimer,
        EffectKind::CancelTimer => EventKind::CancelTimer,
        EffectKind::Reply => EventKind::Reply,
        EffectKind::Mark => EventKind::Mark,
        EffectKind::Invoke | EffectKind::Complete => return None,
    };
    Some((what, peer, text))
}

/// Describes an operation or its outcome.
pub fn describe_end<Op: Debug, Ret: Debug>(what: &What<Op, Ret>) -> String {
    match what {
        What::Invoke(op) => format!("{op:?}"),
        What::Ok(ret) => format!("{ret:?}"),
        What::Fail(reason) => Reason::to_string(reason),
        What::Info => "outcome unknown".to_owned(),
    }
}
