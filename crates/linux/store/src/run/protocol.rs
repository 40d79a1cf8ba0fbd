//! The messages between a test and the processes that run its store.
//! Their attachments are disk images.

use super::case::{End, Process};
use serde::{Deserialize, Serialize};
use world::parts::{DiskModel, Syscall};

/// The contents of a store: for each key or entry in order, its key's number and its batch.
pub(crate) type State = Vec<(u8, u32)>;

/// A process to run, on the image that comes with it.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Request {
    pub(crate) seed: u64,
    pub(crate) disk: DiskModel,
    /// The number of processes before it.
    pub(crate) depth: usize,
    pub(crate) process: Process,
    pub(crate) want: Want,
}

/// The ends for which to return images. The run itself is the same for all.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) enum Want {
    /// The process's own end.
    Own,
    /// The same, with [`Details`].
    Trace,
    /// A crash and a complete power loss after the last step.
    Last,
    /// Every end within this step, and right after it.
    Step(usize),
    /// Every end.
    All,
    /// A sample of the ends within the last steps that have [`Upkeep`], and then its own end.
    Upkeep,
    /// None.
    Nothing,
}

/// Something that a store does only once it has grown.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub(crate) enum Upkeep {
    /// It creates a file while it is open.
    Rotation,
    /// It removes, replaces or shortens a file.
    Compaction,
    /// It overwrites old data.
    Reuse,
}

impl Upkeep {
    pub(crate) const ALL: [Self; 3] = [Self::Rotation, Self::Compaction, Self::Reuse];
}

/// How a step has ended.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) enum StepResult {
    Ok,
    Read(State),
    /// The store returned bytes that were never written.
    Corrupt(String),
    Error(String),
    /// A panic, with its `file:line` and its message.
    Panic(String, String),
    Exit,
    Hang,
    /// The process was killed by this signal. The step is unknown.
    Killed(String),
    /// The simulation could not go on. The step is unknown.
    Unknown(String),
}

/// The result of a process.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Reply {
    pub(crate) steps: Vec<Step>,
    /// Whether the process's I/O error has hit a call.
    pub(crate) has_error: bool,
    pub(crate) ends: Vec<Ending>,
    /// The digest of each image that comes with the reply.
    pub(crate) digests: Vec<u64>,
    /// The number of disk states that were left out.
    pub(crate) skipped: usize,
    pub(crate) details: Details,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Step {
    pub(crate) outcome: StepResult,
    /// Its calls on the disk.
    pub(crate) calls: Vec<Syscall>,
    /// The number of its changes to the disk.
    pub(crate) changes: usize,
    pub(crate) upkeep: Vec<Upkeep>,
}

/// One way in which the process can end.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Ending {
    pub(crate) end: End,
    /// The index of the image that it leaves.
    pub(crate) image: usize,
}

/// The details of a process that only people read.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Details {
    /// For each step up to the end: when it returned, and what it did to the disk.
    pub(crate) steps: Vec<(u64, Vec<Change>)>,
    /// The unsynced writes at a power loss, and the evicted pages.
    pub(crate) writes: Vec<Write>,
    /// The threads' stacks, after a hang.
    pub(crate) stacks: String,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Change {
    pub(crate) at: u64,
    pub(crate) kind: ChangeKind,
    pub(crate) text: String,
    /// The store's frames, innermost first.
    pub(crate) site: Vec<String>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) enum ChangeKind {
    Write,
    Sync,
    Error,
}

/// An unsynced write at a power loss.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Write {
    /// Its fate, file, place and rule.
    pub(crate) text: String,
    /// The position of the file in `text`.
    pub(crate) path: world::parts::ChangedPath,
    /// The rules that allow its loss: the name of each, and an explanation with its evidence. Empty
    /// if it was kept.
    pub(crate) rules: Vec<(String, String)>,
    pub(crate) site: Vec<String>,
    /// What should have made it durable.
    pub(crate) sync: String,
}

impl Reply {
    /// Returns the reply for a process that could not report its steps.
    pub(crate) fn only(outcome: StepResult) -> Self {
        let step = Step { outcome, calls: Vec::new(), changes: 0, upkeep: Vec::new() };
        Self { steps: vec![step], ..Self::default() }
    }
}
