//! The preemptions that a case lists.

use super::is_default;
use serde::{Deserialize, Serialize};
use std::fmt;
use world::parts::Instruction;

/// A preemption of a thread: at one of its system calls, after an instruction that follows one, or
/// at an access to an atomic.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Preemption {
    /// The client that owns the thread, or `None` if the node does.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) client: Option<u16>,
    /// The incarnation of the thread's process, counted from 1.
    pub(crate) incarnation: u32,
    /// The thread, counted from 0 in the order in which the process started them.
    pub(crate) thread: u32,
    /// How many threads and processes the thread has started at the point from which `call` counts.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) children: u32,
    /// The thread's system call, counted from 1. Call 0 is the start of the thread.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) call: u32,
    /// Whether the thread is preempted after the system call or the access, rather than before it.
    pub(crate) after: bool,
    /// If set, the thread continues past the system call, and is preempted at this instruction.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) instruction: Option<Instruction>,
    /// If set, the thread is preempted at this access to an atomic, and `call` is ignored.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) atomic: Option<Place>,
    /// How long the thread is suspended. With zero, it only yields to the threads that are ready.
    pub(crate) delay_us: u64,
    /// The thread to run next, provided that it is ready.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) successor: Option<u32>,
}

/// See [`kernel::Place`].
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Place {
    pub(crate) function: String,
    pub(crate) access: Access,
    pub(crate) nth: u32,
}

/// See [`kernel::Access`].
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Access {
    Load,
    Store,
    Update,
}

impl fmt::Display for Access {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Load => "a load",
            Self::Store => "a store",
            Self::Update => "an update",
        })
    }
}

/// What a run knows about the place of a preemption.
#[derive(Clone, Copy, Default)]
pub(crate) struct Surroundings<'a> {
    /// The name of the thread's last system call, or `None` at the thread's start.
    pub(crate) call: Option<&'a str>,
    /// The file or the socket of that call.
    pub(crate) target: Option<&'a str>,
    /// The line and the function.
    pub(crate) code: Option<&'a str>,
}

impl Preemption {
    /// Returns whether it falls between two system calls.
    pub(crate) fn is_between_calls(&self) -> bool {
        self.instruction.is_some() || self.atomic.is_some()
    }

    /// Describes the preemption. The source location comes early, because a trace cuts long lines.
    pub(crate) fn describe(&self, surroundings: Surroundings<'_>) -> String {
        let length = match (self.delay_us, self.successor) {
            (0, Some(successor)) => format!("for thread {successor}"),
            (us @ 2000.., _) if us.is_multiple_of(1000) => format!("for {} ms", us / 1000),
            (us, _) => format!("for {us} µs"),
        };

        let start = format!("preempt thread {} {length}", self.thread);
        let side = if self.after { "after" } else { "before" };
        match (&self.atomic, surroundings.code) {
            (Some(Place { access, .. }), Some(code)) => format!("{start} {side} {access} {code}"),
            (Some(Place { access, function, .. }), None) => {
                format!("{start} {side} {access} in {function}")
            }
            (None, Some(code)) => format!("{start} {code}, {}", self.moment(side, surroundings)),
            (None, None) => format!("{start} {}", self.moment(side, surroundings)),
        }
    }

    /// Describes the preemption's system call and, if set, its instruction after that call.
    fn moment(&self, side: &str, Surroundings { call, target, .. }: Surroundings<'_>) -> String {
        let target = target.map_or_default(|target| format!(" of {target}"));
        let since = match self.children {
            0 => String::new(),
            children => format!(" since its child {children}"),
        };
        let event = call.map_or("its start".to_owned(), |name| {
            format!("{name}{target} (call {}{since})", self.call)
        });

        match self.instruction {
            Some(Instruction { steps, .. }) => format!("after instruction {steps} since {event}"),
            None if call.is_none() => format!("at {event}"),
            None => format!("{side} {event}"),
        }
    }
}
