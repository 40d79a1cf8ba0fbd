//! Tests jammdb, in which every commit is durable.

use std::path::Path;
use tribunal::store::{Batch, KeyValue, Result, Sweep};

struct Jammdb(jammdb::DB);

impl KeyValue for Jammdb {
    fn open(directory: &Path) -> Result<Self> {
        Ok(Self(jammdb::DB::open(directory.join("db"))?))
    }

    fn apply(&mut self, batch: &Batch) -> Result {
        let tx = self.0.tx(true)?;
        let bucket = tx.get_or_create_bucket("keys")?;
        for (key, value) in batch {
            match value {
                Some(value) => drop(bucket.put(key.clone(), value.clone())?),
                None if bucket.get(key).is_some() => drop(bucket.delete(key)?),
                None => {}
            }
        }
        Ok(tx.commit()?)
    }

    fn sync(&mut self) -> Result {
        Ok(())
    }

    fn read(&mut self, key: &[u8]) -> Result<Option<Vec<u8>>> {
        match self.0.tx(false)?.get_bucket("keys") {
            Err(jammdb::Error::BucketMissing) => Ok(None),
            bucket => Ok(bucket?.get_kv(key).map(|pair| pair.value().to_vec())),
        }
    }
}

#[tribunal::test]
fn a_crash_during_creation_prevents_opening() -> Sweep {
    Sweep::key_value::<Jammdb>().expect_failure("cannot create after a crash")
}

#[tribunal::test]
fn a_power_loss_damages_earlier_commits() -> Sweep {
    Sweep::key_value::<Jammdb>().expect_failure("cannot open after a power loss")
}

#[tribunal::test]
fn a_commit_after_a_failed_sync_damages_the_file() -> Sweep {
    Sweep::key_value::<Jammdb>().expect_failure("cannot open after an I/O error")
}

/// Returns a sweep without the failures above.
fn crashes_once_created() -> Sweep {
    Sweep::key_value::<Jammdb>()
        .io_errors(false)
        .ignore("cannot create")
        .ignore("after a power loss")
}

const DELETION: &str = "panic in bucket.rs: no entry found for key";

#[tribunal::test]
fn a_commit_of_deletions_panics() -> Sweep {
    crashes_once_created().expect_failure(DELETION)
}

#[tribunal::test]
fn survives_crashes_once_created() -> Sweep {
    crashes_once_created().ignore(DELETION)
}
