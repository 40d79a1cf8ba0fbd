//! Tests sled, with its default configuration.

use std::path::Path;
use tribunal::store::{Batch, KeyValue, Result, Sweep};

struct Sled(sled::Db);

impl KeyValue for Sled {
    fn open(directory: &Path) -> Result<Self> {
        Ok(Self(sled::open(directory)?))
    }

    fn apply(&mut self, batch: &Batch) -> Result {
        let mut all = sled::Batch::default();
        for (key, value) in batch {
            match value {
                Some(value) => all.insert(&key[..], &value[..]),
                None => all.remove(&key[..]),
            }
        }
        Ok(self.0.apply_batch(all)?)
    }

    fn sync(&mut self) -> Result {
        Ok(self.0.flush().map(drop)?)
    }

    fn read(&mut self, key: &[u8]) -> Result<Option<Vec<u8>>> {
        Ok(self.0.get(key)?.map(|value| value.to_vec()))
    }
}

#[tribunal::test]
fn a_power_loss_discards_flushed_writes() -> Sweep {
    Sweep::key_value::<Sled>().batches(3).expect_failure("lost write after a power loss")
}

#[tribunal::test]
fn a_crash_during_recovery_prevents_opening() -> Sweep {
    Sweep::key_value::<Sled>().batches(3).expect_failure("cannot open after a crash")
}
