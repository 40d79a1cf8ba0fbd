//! Tests fjall, with two keyspaces and a memtable so small that it is flushed and compacted.

use fjall::{Database, Keyspace, KeyspaceCreateOptions, PersistMode};
use std::path::Path;
use tribunal::store::{Batch, KeyValue, Result, Sweep};

struct Fjall([Keyspace; 2], Database);

impl Fjall {
    fn keyspace(&self, key: &[u8]) -> &Keyspace {
        &self.0[usize::from(key.last().unwrap_or(&0) % 2)]
    }
}

impl KeyValue for Fjall {
    fn open(directory: &Path) -> Result<Self> {
        let db = Database::builder(directory).worker_threads(1).open()?;
        let options = || KeyspaceCreateOptions::default().max_memtable_size(8000);
        Ok(Self([db.keyspace("even", options)?, db.keyspace("odd", options)?], db))
    }

    fn apply(&mut self, batch: &Batch) -> Result {
        let mut all = self.1.batch();
        for (key, value) in batch {
            match value {
                Some(value) => all.insert(self.keyspace(key), &key[..], &value[..]),
                None => all.remove(self.keyspace(key), &key[..]),
            }
        }
        Ok(all.commit()?)
    }

    fn sync(&mut self) -> Result {
        Ok(self.1.persist(PersistMode::SyncAll)?)
    }

    fn read(&mut self, key: &[u8]) -> Result<Option<Vec<u8>>> {
        Ok(self.keyspace(key).get(key)?.map(|value| value.to_vec()))
    }
}

#[tribunal::test]
fn a_crash_during_creation_prevents_opening() -> Sweep {
    Sweep::key_value::<Fjall>().expect_failure("cannot create after a crash")
}

#[tribunal::test]
fn a_failed_sync_splits_a_batch() -> Sweep {
    Sweep::key_value::<Fjall>()
        .ignore("cannot create")
        .expect_failure("inconsistent state after an I/O error")
}

#[tribunal::test]
fn a_lost_page_of_the_journal_prevents_opening() -> Sweep {
    Sweep::key_value::<Fjall>()
        .io_errors(false)
        .ignore("cannot create")
        .expect_failure("cannot open after a power loss / FjallError: JournalRecovery")
}

/// Finds fjall-rs/fjall#308.
#[cfg(feature = "old")]
#[tribunal::test]
fn old_failed_write_hides_later_batches() -> Sweep {
    Sweep::key_value::<Fjall>()
        .ignore("cannot create")
        .expect_failure("lost write after an I/O error")
}

#[tribunal::test]
fn survives_otherwise() -> Sweep {
    Sweep::key_value::<Fjall>()
        .ignore("cannot create")
        .ignore("inconsistent state after an I/O error")
        .ignore("after a power loss / FjallError: JournalRecovery")
}
