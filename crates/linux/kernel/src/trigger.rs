//! Faults that are placed at system calls or on packets. `syscall::faults` and `net::link` inject
//! them.
//!
//! A [`Trigger`] counts a machine's calls of some kinds, and acts at the `nth`. A [`Cue`] counts
//! only the machine's [`Effect`]s that have one label, such as `sync wal/#`. Either can *stop* the
//! thread, so that the harness can inject a fault, such as a crash, at that exact point.

use crate::errno::SysResult;
use crate::excerpts::Excerpt;
use crate::id::Id;
use crate::log::PacketFault;
use std::collections::{BTreeMap, VecDeque};
use world::Edge;
use world::parts::{Breakage, IoError, Phase, Syscall};

/// A fault that fires at one of a machine's future system calls.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Trigger {
    /// The kinds of calls to count.
    pub calls: Vec<Syscall>,
    /// The call to act at, counted from 1.
    pub nth: u32,
    /// The action to take at that call.
    pub action: Action,
}

/// The effect of a [`Trigger`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Action {
    /// The thread stops at the given edge of the call, and [`next_stop`](crate::next_stop) returns
    /// the given number. If it stops during a write, only the first pages have been written. If it
    /// stops during a sync, the sync has made nothing durable yet.
    Stop(Edge, usize),
    /// The call gets an error.
    Fail(IoError),
}

/// A system call that changes a disk, sends or listens, described so that it can be recognized
/// after the program has changed.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Effect<L = Label> {
    /// When the call began.
    pub at: u64,
    /// The caller's machine.
    pub machine: Id,
    /// The caller's number among the threads of that machine.
    pub thread: u32,
    /// What the call does.
    pub label: L,
    /// The number of an [`Action::Stop`] that it has triggered.
    pub stop: Option<usize>,
    /// For a send over TCP, its receiver and its [stream](crate::Message::stream).
    pub sent: Option<(Id, u64)>,
    /// Whether it is a send that begins an HTTP/1 message, so that a fault can forge an error
    /// reply.
    pub is_answerable: bool,
    /// The number of times that its machine has released a file lock, or emptied a file by opening
    /// it. Effects with different epochs lie on different sides of such an event: an unlock ends a
    /// transaction of SQLite, and a crash after a truncation would leave the file empty.
    pub epoch: u64,
}

/// What an [`Effect`] does.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Label {
    /// The kind of call, or `None` for `listen`.
    pub call: Option<Syscall>,
    /// The file's path without its numbers, or the name of a send's destination.
    pub object: String,
    /// The form that saved cases contain, such as `send "GET users" to db` or `sync wal/#`.
    pub text: String,
}

/// The label of an effect, or the parts from which a send's label is formatted later.
pub(crate) enum LazyLabel {
    /// This is boxed, because each logged effect has room for the largest kind.
    Written(Box<Label>),
    Send(Excerpt, Destination),
}

/// Where a send goes.
#[derive(Clone, Copy)]
pub(crate) enum Destination {
    Machine(Id),
    Localhost,
    Elsewhere,
}

/// A response to one of a machine's future [`Effect`]s, which is selected by its label.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Cue {
    /// The machine's name.
    pub machine: String,
    /// The [text](Label::text) of the label of the effects to count.
    pub label: String,
    /// The effect to act at, counted from 1.
    pub nth: u32,
    /// The action to take at that effect.
    pub response: Response,
    /// Whether [`disarm`](crate::control::disarm) removes it.
    pub is_fault: bool,
}

/// The result of a [`Cue`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Response {
    /// See [`Action::Stop`].
    Stop(Edge, usize),
    /// After this many nanoseconds, [`next_stop`](crate::next_stop) returns the given number.
    Signal(u64, usize),
    /// The thread is preempted before the call, for this many nanoseconds.
    Hold(u64),
    /// The effect is a send over TCP, which arrives after this many nanoseconds.
    Delay(u64),
    /// The effect is a send, and its connection breaks. The fault's `ends` and `nth` are ignored.
    Break(ConnectionFault),
    /// Like `Break`, but the send succeeds, and the break comes this many nanoseconds later.
    BreakLater(u64, ConnectionFault),
    /// The effect is a send over TCP, which arrives only after its sender has given up.
    Stall(Stall),
}

/// The length of a [`Response::Stall`], in nanoseconds.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Stall {
    /// The longest wait for the sender to close its socket.
    pub limit: u64,
    /// How long the stall lasts after that wait.
    pub extra: u64,
}

/// A fault on one of a link's future packets.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct PacketTrigger {
    /// The sender and the receiver.
    pub link: (Id, Id),
    /// The packet, counted from 1. Bare acknowledgements do not count.
    pub nth: u32,
    /// The fault to apply to that packet.
    pub fault: PacketFault,
    /// The number that identifies this trigger in the log.
    pub number: usize,
}

/// A fault on one of a machine's connections with other machines.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ConnectionFault {
    /// The number that identifies this fault in the log.
    pub id: u32,
    /// One end of the connection, and the other end, or `None` for any peer.
    pub ends: (Id, Option<Id>),
    /// Whether it may hit the connections of the test's own machine.
    pub hits_test: bool,
    /// The phase of the connection in which the fault strikes.
    pub phase: Phase,
    /// The connection or the send to hit, counted from 1. Zero selects all open connections.
    pub nth: u32,
    /// The way in which the connection breaks.
    pub breakage: Breakage,
}

/// The faults that wait for their moment, and the events that wake the harness.
#[derive(Default)]
pub(crate) struct Triggers {
    /// The triggers that have not fired, each with its machine.
    pub(crate) armed: Vec<(Id, Trigger)>,
    pub(crate) cues: Vec<Cue>,
    /// The effects so far, if [`Config::logs_effects`](crate::Config::logs_effects) is set.
    pub(crate) effects: Vec<Effect<LazyLabel>>,
    /// See [`Effect::epoch`].
    pub(crate) epochs: BTreeMap<Id, u64>,
    pub(crate) packets: Vec<PacketTrigger>,
    pub(crate) connections: Vec<ConnectionFault>,
    /// The fault that a cue has placed on the send in progress.
    pub(crate) at_send: Option<ConnectionFault>,
    /// The delay, the stall or the later break that a cue has placed on the send in progress.
    pub(crate) after_send: Option<Response>,
    /// Whether [`next_stop`](crate::next_stop) is to return early.
    pub(crate) is_interrupted: bool,
    /// When `next_stop` returns at the latest.
    pub(crate) deadline: Option<u64>,
    /// Whether each line of a program's output interrupts `next_stop`.
    pub(crate) watches_output: bool,
    /// Whether each closing of a connection interrupts `next_stop`.
    pub(crate) watches_closings: bool,
    /// The numbers of the stops that the harness has not handled yet.
    pub(crate) stops: VecDeque<usize>,
}

/// The faults of one call.
#[derive(Default)]
pub(crate) struct Faulting {
    /// The kind of call that this one was last counted as. A synchronous write is counted as a
    /// write, and then as a sync.
    pub(crate) entered: Option<Syscall>,
    /// The stops that are still to come in this call, as in [`Action::Stop`].
    pub(crate) stops: Vec<(Edge, usize)>,
    pub(crate) error: Option<IoError>,
    /// The number of bytes that an interrupted write has stored.
    pub(crate) stored: usize,
    /// The call's result, saved while its thread is stopped after the call.
    pub(crate) result: Option<SysResult>,
}

impl Faulting {
    /// Returns whether a write is to be interrupted or cut short.
    pub(crate) fn splits_write(&self) -> bool {
        let stops_midway = self.stops.iter().any(|(edge, _)| *edge == Edge::During);
        self.error == Some(IoError::Short) || stops_midway
    }

    /// Returns the `errno` of the injected error.
    pub(crate) fn errno(&self) -> Option<i32> {
        match self.error? {
            IoError::Eio | IoError::LastingEio => Some(libc::EIO),
            IoError::Enospc | IoError::LastingEnospc => Some(libc::ENOSPC),
            IoError::Short => None,
        }
    }
}
