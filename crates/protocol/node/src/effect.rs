//! Effects: the outputs of a node's handlers, as data.

use crate::{Node, NodeId, RequestId, StepId};
use derive_where::derive_where;
use serde::{Deserialize, Serialize};
use std::borrow::Cow;
use std::fmt::{self, Write as _};
use std::time::Duration;

/// A short, human-readable reason for a failure.
pub type Reason = Cow<'static, str>;

/// A node's reply to a request. Without a reply, the outcome is unknown to the client.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Answer<Ret> {
    /// The operation took effect and returned this result.
    Ok(Ret),
    /// The operation failed and will never take effect. The harness records the failure only if no
    /// other copy of the request can still take effect.
    Fail(Reason),
    /// Redirects the client: it sends the same request to the given node, or else to the next one.
    /// The history records nothing.
    Retry(Option<NodeId>),
}

/// The outcome of a step: an operation that a node invoked itself.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Step<Ret> {
    /// The step took effect and returned this result.
    Ok(Ret),
    /// The step failed and will never take effect.
    Fail(Reason),
    /// The outcome is unknown.
    Info,
}

/// An action that a node requests. A handler's effects are applied one by one, in order, after the
/// handler has returned.
#[derive_where(Clone, PartialEq, Eq, Debug)]
pub enum Effect<N: Node> {
    /// Append to the log without a sync. A power loss may lose the record.
    Persist(N::Record),
    /// Append to the log and sync the whole log, before any later effect. A failed sync crashes the
    /// node.
    Force(N::Record),
    /// Replace the whole log atomically, and sync.
    Snapshot(Vec<N::Record>),
    /// Send a message.
    Send(NodeId, N::Msg),
    /// Wake this incarnation after a delay on its monotonic clock. Timers are keyed by value, so
    /// setting an equal timer resets it.
    SetTimer {
        /// The delay, measured on the node's own clock.
        after: Duration,
        /// The value that `on_timer` receives.
        timer: N::Timer,
        /// Whether the timer serves many operations, like a heartbeat or a retry loop. Its origin
        /// is then the node's start, not the operation whose handler set it.
        background: bool,
    },
    /// Cancel an equal timer, if one is set.
    CancelTimer(N::Timer),
    /// Reply to a client.
    Reply(RequestId, Answer<N::Ret>),
    /// Record in the history that the node begins an operation of its own.
    Invoke(StepId, N::Op),
    /// Record the outcome of such an operation.
    Complete(StepId, Step<N::Ret>),
    /// Count a situation for coverage, such as "in-doubt participant restarted".
    Mark(&'static str),
}

/// The kind of an effect, used to target faults and to name effects in traces.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
pub enum EffectKind {
    /// [`Effect::Persist`]
    Persist,
    /// [`Effect::Force`]
    Force,
    /// [`Effect::Snapshot`]
    Snapshot,
    /// [`Effect::Send`]
    Send,
    /// [`Effect::SetTimer`]
    SetTimer,
    /// [`Effect::CancelTimer`]
    CancelTimer,
    /// [`Effect::Reply`]
    Reply,
    /// [`Effect::Invoke`]
    Invoke,
    /// [`Effect::Complete`]
    Complete,
    /// [`Effect::Mark`]
    Mark,
}

impl<N: Node> Effect<N> {
    /// Returns the kind of this effect.
    pub fn kind(&self) -> EffectKind {
        match self {
            Self::Persist(_) => EffectKind::Persist,
            Self::Force(_) => EffectKind::Force,
            Self::Snapshot(_) => EffectKind::Snapshot,
            Self::Send(..) => EffectKind::Send,
            Self::SetTimer { .. } => EffectKind::SetTimer,
            Self::CancelTimer(_) => EffectKind::CancelTimer,
            Self::Reply(..) => EffectKind::Reply,
            Self::Invoke(..) => EffectKind::Invoke,
            Self::Complete(..) => EffectKind::Complete,
            Self::Mark(_) => EffectKind::Mark,
        }
    }

    /// Returns the protocol's value inside this effect, if any.
    pub fn carried(&self) -> Option<&dyn fmt::Debug> {
        match self {
            Self::Persist(record) | Self::Force(record) => Some(record),
            Self::Send(_, msg) => Some(msg),
            Self::SetTimer { timer, .. } | Self::CancelTimer(timer) => Some(timer),
            Self::Reply(_, answer) => Some(answer),
            Self::Invoke(_, op) => Some(op),
            Self::Complete(_, step) => Some(step),
            Self::Snapshot(_) | Self::Mark(_) => None,
        }
    }

    /// Returns the variant name of the carried value, such as "Prepare" for
    /// `Send(n1, Prepare { .. })`. The name is empty if the effect carries no protocol value.
    pub fn variant(&self) -> String {
        self.carried().map_or_else(String::new, name)
    }
}

/// Returns the variant or type name at the start of the `Debug` output of `value`.
pub fn variant(value: &impl fmt::Debug) -> String {
    name(value)
}

pub(crate) fn name(value: &dyn fmt::Debug) -> String {
    struct Name(String);
    impl fmt::Write for Name {
        fn write_str(&mut self, text: &str) -> fmt::Result {
            for c in text.chars() {
                if !c.is_alphanumeric() && c != '_' {
                    return Err(fmt::Error); // the name is complete: nothing more need be written
                }
                self.0.push(c);
            }
            Ok(())
        }
    }
    let mut name = Name(String::new());
    let _complete = write!(name, "{value:?}");
    name.0
}
