//! Writes the history as it happens, so that it survives however the run ends.

use crate::{Failure, Fault, Operation, Value};
use history::jsonl::{WriteError, Writer};
use history::{Actor, Event, What};
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::path::Path;
use tokio::time::Instant;

/// The statistics of a run.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Tally {
    /// The number of operations that succeeded.
    pub ok: u32,
    /// The number of operations that definitely failed.
    pub failed: u32,
    /// The number of operations with an unknown outcome.
    pub unknown: u32,
    /// For each kind of fault, how many were injected, and how many overlapped an operation.
    pub faults: BTreeMap<Fault, (u32, u32)>,
    /// A message for each unexpected server exit, with the last lines of the server's output.
    pub ended: Vec<String>,
}

impl Tally {
    /// Returns the total number of completed operations.
    pub fn operations(&self) -> u32 {
        self.ok + self.failed + self.unknown
    }
}

/// Records operations and faults in the history file.
pub(crate) struct Recorder {
    file: File,
    /// `None` until [`begin`](Self::begin) is called.
    writer: RefCell<Option<Writer<File>>>,
    begin: Instant,
    begun: Cell<u32>,
    /// For each client, the number of invoked and of completed operations.
    clients: Vec<(Cell<u32>, Cell<u32>)>,
    pub(crate) tally: RefCell<Tally>,
    /// The write error that left the history incomplete, if any.
    pub(crate) broken: RefCell<Option<WriteError>>,
}

/// A pending operation.
pub(crate) struct Open {
    op: u32,
    client: u16,
    process: u32,
    call: u32,
}

impl Recorder {
    /// Opens the history file. Its contents are kept until [`begin`](Self::begin) is called.
    pub(crate) fn new(out: &Path, clients: u16) -> io::Result<Self> {
        Ok(Self {
            file: File::options().write(true).create(true).truncate(false).open(out)?,
            writer: RefCell::default(),
            begin: Instant::now(),
            begun: Cell::new(0),
            clients: (0..clients).map(|_| Default::default()).collect(),
            tally: RefCell::default(),
            broken: RefCell::default(),
        })
    }

    /// Truncates the file and starts the history. Call this once the servers are ready.
    pub(crate) fn begin(&self) -> io::Result<()> {
        if self.file.metadata()?.is_file() {
            self.file.set_len(0)?;
        }
        *self.writer.borrow_mut() = Some(Writer::new(self.file.try_clone()?)?);
        Ok(())
    }

    fn now(&self) -> u64 {
        u64::try_from(self.begin.elapsed().as_nanos()).unwrap_or(u64::MAX)
    }

    fn put(&self, write: impl FnOnce(&mut Writer<File>) -> Result<(), WriteError>) {
        let mut broken = self.broken.borrow_mut();
        // Stop after the first error: a history with a gap could get a wrong verdict.
        if let (None, Some(writer)) = (&*broken, &mut *self.writer.borrow_mut()) {
            *broken = write(writer).err();
        }
    }

    fn event<Op: Operation>(&self, open: &Open, what: What<&Op, Value>) {
        let Open { op, client, process, call } = *open;
        let event = Event { at: self.now(), op, actor: Actor::Client(client), process, call, what };
        self.put(|file| file.event(&event));
    }

    /// Records an invocation. Call this before the client sends anything.
    pub(crate) fn invoke<Op: Operation>(&self, client: u16, process: u32, op: &Op) -> Open {
        let begun = &self.clients[usize::from(client)].0;
        let open = Open { op: self.begun.get(), client, process, call: begun.get() };
        self.begun.set(open.op + 1);
        begun.set(open.call + 1);
        self.event(&open, What::Invoke(op));
        open
    }

    /// Records the completion of an operation.
    pub(crate) fn complete<Op: Operation>(&self, open: &Open, told: Result<Value, Failure>) {
        let ended = &self.clients[usize::from(open.client)].1;
        ended.set(ended.get() + 1);
        let tally = &mut *self.tally.borrow_mut();
        let (count, what) = match told {
            Ok(value) => (&mut tally.ok, What::Ok(value)),
            Err(Failure::Fail(why) | Failure::Lost(why)) => {
                (&mut tally.failed, What::Fail(why.into()))
            }
            Err(Failure::Info(_)) => (&mut tally.unknown, What::Info),
        };
        *count += 1;
        self.event::<Op>(open, what);
    }

    /// Records the start or the end of a fault.
    pub(crate) fn fault(&self, told: &str) {
        let now = self.now();
        self.put(|file| file.fault(now, told));
    }

    /// Records that a server exited unexpectedly.
    pub(crate) fn ended(&self, told: String) {
        self.fault(&told);
        self.tally.borrow_mut().ended.push(told);
    }

    /// Returns the number of operations that these clients have completed.
    pub(crate) fn mark(&self, clients: &[u16]) -> u32 {
        clients.iter().map(|client| self.clients[usize::from(*client)].1.get()).sum()
    }

    /// Counts a finished fault that affected `clients` since `mark`. It was effective if it
    /// overlapped one of their operations.
    pub(crate) fn struck(&self, fault: Fault, clients: &[u16], mark: u32) {
        let begun: u32 =
            clients.iter().map(|client| self.clients[usize::from(*client)].0.get()).sum();
        let tally = &mut *self.tally.borrow_mut();
        let (struck, felt) = tally.faults.entry(fault).or_default();
        *struck += 1;
        *felt += u32::from(begun > mark);
    }
}
