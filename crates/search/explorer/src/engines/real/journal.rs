//! The journal of a process, from which the engine replays its node.
//!
//! A node's state is a function of its events. So the journal needs only each event, with the clock
//! readings that its handler saw, and each completed effect. From these, `reconstruct` rebuilds the
//! node's state and log at every moment. Each entry reaches the operating system before the next
//! effect begins, so SIGKILL loses no entry whose consequences were visible.

use super::clock::RunClock;
use node::{Context, Effect, EffectKind, Incarnation, Node, NodeId, RequestId};
use node_runtime::{Clock, Edge, Event, Observer};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::fs::File;
use std::io::{self, Write as _};
use std::ops::ControlFlow;
use std::panic::Location;
use std::path::Path;
use world::parts::nanos;

/// An input to one of a node's handlers.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) enum Input<Op, Msg, Timer, Record> {
    /// The node starts with this log.
    Start(Incarnation, Vec<Record>),
    /// A client's request.
    Request(RequestId, Op),
    /// A message from a node.
    Message(NodeId, Msg),
    /// A timer fires.
    Timer(Timer),
}

/// The input type of node `N`.
pub(crate) type InputOf<N> =
    Input<<N as Node>::Op, <N as Node>::Msg, <N as Node>::Timer, <N as Node>::Record>;

/// An entry of a journal. Times are nanoseconds since the start of the run.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) enum Entry<T> {
    /// A handler has run.
    Input {
        /// The monotonic time that it saw.
        at: u64,
        /// The wall time that it saw.
        wall: u64,
        /// Its input.
        input: T,
    },
    /// The handler's next effect has completed.
    Done {
        /// The completion time.
        at: u64,
        /// The kind of effect, which the replay must reproduce.
        kind: EffectKind,
    },
}

impl<T> Entry<T> {
    pub(crate) fn at(&self) -> u64 {
        match self {
            Self::Input { at, .. } | Self::Done { at, .. } => *at,
        }
    }
}

/// Writes the journal of one incarnation. Without a file, it does nothing.
pub(crate) struct Journal<N: Node> {
    file: Option<File>,
    clock: RunClock,
    input: Option<InputOf<N>>,
    buffer: Vec<u8>,
}

impl<N: Node> Journal<N> {
    /// Creates the journal's file, if there is a path.
    pub(crate) fn create(path: Option<&Path>, clock: RunClock) -> io::Result<Self> {
        let file = path.map(File::create_new).transpose()?;
        Ok(Self { file, clock, input: None, buffer: Vec::new() })
    }

    /// Appends an entry. A failure stops the process, because the engine would otherwise check an
    /// incomplete run.
    fn write(&mut self, entry: &Entry<&InputOf<N>>) -> ControlFlow<()> {
        let Some(file) = &mut self.file else { return ControlFlow::Continue(()) };
        self.buffer.clear();
        self.buffer.extend_from_slice(&[0; 4]);
        codec::encode_into(entry, &mut self.buffer);
        let length = (self.buffer.len() - 4) as u32;
        self.buffer[..4].copy_from_slice(&length.to_le_bytes());
        match file.write_all(&self.buffer) {
            Ok(()) => ControlFlow::Continue(()),
            Err(_) => ControlFlow::Break(()),
        }
    }
}

impl<N: Node> Observer<N> for Journal<N> {
    fn booted(&mut self, incarnation: Incarnation, log: &[N::Record]) {
        if self.file.is_some() {
            self.input = Some(Input::Start(incarnation, log.to_vec()));
        }
    }

    fn event(&mut self, event: &Event<N>) {
        if self.file.is_some() {
            self.input = Some(match event.clone() {
                Event::Request(request, op) => Input::Request(request, op),
                Event::Message(from, msg) => Input::Message(from, msg),
                Event::Timer(timer) => Input::Timer(timer),
            });
        }
    }

    fn handled(&mut self, _: &N, context: &Context) {
        if let Some(input) = self.input.take() {
            let (at, wall) = (context.now_nanos, context.wall_nanos);
            // A failed write is detected at the next effect. A handler without effects is invisible
            // to other nodes.
            let _ = self.write(&Entry::Input { at, wall, input: &input });
        }
    }

    async fn effect(
        &mut self,
        edge: Edge,
        effect: &Effect<N>,
        _: &'static Location<'static>,
    ) -> ControlFlow<()> {
        if edge != Edge::After || self.file.is_none() {
            return ControlFlow::Continue(());
        }
        let at = nanos(self.clock.now());
        self.write(&Entry::Done { at, kind: effect.kind() })
    }
}

/// Decodes a journal. An incomplete last entry, left by a kill, is ignored.
///
/// # Errors
/// If an entry cannot be decoded, which is a bug in Tribunal.
pub(crate) fn read<T: DeserializeOwned>(bytes: &[u8]) -> Result<Vec<Entry<T>>, codec::Error> {
    let mut entries = Vec::new();
    let mut rest = bytes;
    while let Some((length, behind)) = rest.split_first_chunk::<4>() {
        let Some(entry) = behind.get(..u32::from_le_bytes(*length) as usize) else { break };
        entries.push(codec::decode(entry)?);
        rest = &behind[entry.len()..];
    }
    Ok(entries)
}
