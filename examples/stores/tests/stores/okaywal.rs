//! Tests okaywal, with an entry for each batch. The log is the only copy, so checkpoints are off.

use okaywal::{Configuration, Entry, EntryId, LogManager, SegmentReader, WriteAheadLog};
use std::sync::mpsc::{Sender, channel};
use std::{io, path::Path};
use tribunal::store::{Log, Result, Sweep};

struct Okaywal(WriteAheadLog, Vec<Vec<u8>>);

#[derive(Debug)]
struct Recovered(Sender<Vec<Vec<u8>>>);

impl LogManager for Recovered {
    fn recover(&mut self, entry: &mut Entry<'_>) -> io::Result<()> {
        // As in the crate's example, `None` is an entry that was not completely written.
        self.0.send(entry.read_all_chunks()?.unwrap_or_default()).map_err(io::Error::other)
    }

    fn checkpoint_to(
        &mut self,
        _: EntryId,
        _: &mut SegmentReader,
        _: &WriteAheadLog,
    ) -> io::Result<()> {
        Err(io::Error::other("the log is the only copy"))
    }
}

impl Log for Okaywal {
    fn open(directory: &Path) -> Result<Self> {
        let (sender, entries) = channel();
        let configuration = Configuration::default_for(directory).checkpoint_after_bytes(u64::MAX);
        let log = configuration.open(Recovered(sender))?;
        Ok(Self(log, entries.try_iter().flatten().collect()))
    }

    fn append(&mut self, chunks: &[Vec<u8>]) -> Result {
        let mut entry = self.0.begin_entry()?;
        chunks.iter().try_for_each(|chunk| entry.write_chunk(chunk).map(drop))?;
        entry.commit()?;
        self.1.extend_from_slice(chunks);
        Ok(())
    }

    fn sync(&mut self) -> Result {
        Ok(())
    }

    fn read(&mut self) -> Result<Vec<Vec<u8>>> {
        Ok(self.1.clone())
    }

    fn close(self) -> Result {
        Ok(self.0.shutdown()?)
    }
}

#[tribunal::test]
fn a_crash_during_creation_prevents_opening() -> Sweep {
    Sweep::log::<Okaywal>().expect_failure("cannot create after a crash")
}

#[tribunal::test]
fn an_incomplete_entry_prevents_opening() -> Sweep {
    Sweep::log::<Okaywal>().expect_failure("cannot open after a power loss / crc check failed")
}

#[tribunal::test]
fn an_append_hangs_after_an_io_error() -> Sweep {
    Sweep::log::<Okaywal>().expect_failure("hang after an I/O error")
}

#[tribunal::test]
fn survives_otherwise() -> Sweep {
    Sweep::log::<Okaywal>()
        .workloads(1)
        .ignore("cannot create")
        .ignore("crc check failed")
        .ignore("hang after an I/O error")
}
