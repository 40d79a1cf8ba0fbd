//! Tests an index of persy, in which every commit is durable.

use persy::{ByteVec, Config, Persy, ValueMode};
use std::path::Path;
use tribunal::store::{Batch, KeyValue, Result, Sweep};

struct Index(Persy);

impl KeyValue for Index {
    fn open(directory: &Path) -> Result<Self> {
        let db = Persy::open_or_create_with(directory.join("db"), Config::new(), |_| Ok(()))?;
        if !db.exists_index("keys")? {
            let mut tx = db.begin()?;
            tx.create_index::<ByteVec, ByteVec>("keys", ValueMode::Replace)?;
            tx.prepare()?.commit()?;
        }
        Ok(Self(db))
    }

    fn apply(&mut self, batch: &Batch) -> Result {
        let mut tx = self.0.begin()?;
        for (key, value) in batch {
            let key = ByteVec::from(key.clone());
            match value {
                Some(value) => tx.put("keys", key, ByteVec::from(value.clone()))?,
                None => tx.remove::<_, ByteVec>("keys", key, None)?,
            }
        }
        Ok(tx.prepare()?.commit()?)
    }

    fn sync(&mut self) -> Result {
        Ok(())
    }

    fn read(&mut self, key: &[u8]) -> Result<Option<Vec<u8>>> {
        let value = self.0.one::<ByteVec, ByteVec>("keys", &key.to_vec().into())?;
        Ok(value.map(|value| value.to_vec()))
    }
}

#[tribunal::test]
fn a_crash_during_creation_prevents_opening() -> Sweep {
    Sweep::key_value::<Index>().expect_failure("cannot create after a crash")
}

#[tribunal::test]
fn a_crash_leaves_a_used_page_free() -> Sweep {
    Sweep::key_value::<Index>().expect_failure("cannot open after a crash / panic in allocator.rs")
}

#[tribunal::test]
fn a_power_loss_breaks_the_index() -> Sweep {
    Sweep::key_value::<Index>().expect_failure("cannot open after a power loss / panic in persy.rs")
}

/// Power losses are ignored, because a recovery that never ends would stop the sweep.
#[tribunal::test]
fn a_commit_hangs_after_an_io_error() -> Sweep {
    Sweep::key_value::<Index>()
        .ignore("after a power loss")
        .expect_failure("hang after an I/O error")
}
