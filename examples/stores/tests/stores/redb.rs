//! Tests redb, in which every commit is durable by default.

use redb::{Database, ReadableDatabase as _, TableDefinition, TableError};
use std::path::Path;
use tribunal::store::{Batch, KeyValue, Result, Sweep};

const KEYS: TableDefinition<'_, &[u8], &[u8]> = TableDefinition::new("keys");

struct Redb(Database);

impl KeyValue for Redb {
    fn open(directory: &Path) -> Result<Self> {
        Ok(Self(Database::create(directory.join("db"))?))
    }

    fn apply(&mut self, batch: &Batch) -> Result {
        let tx = self.0.begin_write()?;
        let mut table = tx.open_table(KEYS)?;
        for (key, value) in batch {
            match value {
                Some(value) => table.insert(&key[..], &value[..])?,
                None => table.remove(&key[..])?,
            };
        }
        drop(table);
        Ok(tx.commit()?)
    }

    fn sync(&mut self) -> Result {
        Ok(())
    }

    fn read(&mut self, key: &[u8]) -> Result<Option<Vec<u8>>> {
        match self.0.begin_read()?.open_table(KEYS) {
            Err(TableError::TableDoesNotExist(_)) => Ok(None),
            table => Ok(table?.get(key)?.map(|value| value.value().to_vec())),
        }
    }
}

#[tribunal::test]
fn a_crash_during_creation_prevents_opening() -> Sweep {
    Sweep::key_value::<Redb>().expect_failure("cannot create after a crash")
}

#[cfg(feature = "old")]
#[tribunal::test]
fn old_file_is_shorter_than_its_header_says() -> Sweep {
    Sweep::key_value::<Redb>()
        .io_errors(false)
        .ignore("cannot create")
        .expect_failure("cannot open after a power loss")
}

#[tribunal::test]
fn survives_once_created() -> Sweep {
    Sweep::key_value::<Redb>().ignore("cannot create")
}
