//! Crashes the log at each of its system calls, and checks what it recovers.

use own_store::{TornTail, Wal};
use std::path::Path;
use tribunal::store::{Log, Result, Sweep};

/// The adapter. `BUGGY` selects the version that ignores a torn tail.
struct Tested<const BUGGY: bool>(Wal);

impl<const BUGGY: bool> Log for Tested<BUGGY> {
    fn open(directory: &Path) -> Result<Self> {
        let tail = if BUGGY { TornTail::Ignore } else { TornTail::Truncate };
        Ok(Self(Wal::open(directory, tail)?))
    }

    fn append(&mut self, entries: &[Vec<u8>]) -> Result {
        Ok(entries.iter().try_for_each(|entry| self.0.append(entry))?)
    }

    fn sync(&mut self) -> Result {
        Ok(self.0.sync()?)
    }

    fn read(&mut self) -> Result<Vec<Vec<u8>>> {
        Ok(self.0.records().to_vec())
    }
}

#[tribunal::test]
fn synced_records_survive() -> Sweep {
    // Only a single record is atomic.
    Sweep::log::<Tested<false>>().max_batch(1)
}

#[tribunal::test]
fn a_torn_tail_hides_later_records() -> Sweep {
    Sweep::log::<Tested<true>>().max_batch(1).expect_failure("lost write")
}
