//! Tests LMDB through heed. Every commit is durable.

use heed::types::Bytes;
use heed::{CommitOrAbort, Database, Env, EnvOpenOptions};
use std::fs::{self, File};
use std::path::Path;
use tribunal::store::{Batch, KeyValue, Result, Sweep};

/// LMDB does not sync the header of a new file. With `STAGED`, the adapter creates the database
/// under another name, syncs it, and renames it.
struct Lmdb<const STAGED: bool>(Env);

fn open(directory: &Path) -> Result<Env> {
    fs::create_dir_all(directory)?;
    // SAFETY: the mapped file must not be changed by others, and only this process uses it.
    Ok(unsafe { EnvOpenOptions::new().map_size(1 << 22).open(directory)? })
}

fn keys(env: &Env) -> Result<Database<'_, Bytes, Bytes>> {
    let db = env.open_databases_and_commit(env.read_txn()?, |opener, tx| {
        opener.open_database(tx, None).map(CommitOrAbort::<_, ()>::Commit)
    })?;
    Ok(db.unwrap_commit().ok_or("the unnamed database is missing")?)
}

impl<const STAGED: bool> KeyValue for Lmdb<STAGED> {
    fn open(directory: &Path) -> Result<Self> {
        let (path, new) = (directory.join("db"), directory.join("new"));
        if STAGED && !path.try_exists()? {
            if new.try_exists()? {
                fs::remove_dir_all(&new)?;
            }
            open(&new)?.force_sync()?;
            fs::rename(&new, &path)?;
            File::open(directory)?.sync_all()?;
        }
        Ok(Self(open(&path)?))
    }

    fn apply(&mut self, batch: &Batch) -> Result {
        let db = keys(&self.0)?;
        let mut tx = self.0.write_txn()?;
        for (key, value) in batch {
            match value {
                Some(value) => db.put(&mut tx, key, value)?,
                None => drop(db.delete(&mut tx, key)?),
            }
        }
        Ok(tx.commit()?)
    }

    fn sync(&mut self) -> Result {
        Ok(())
    }

    fn read(&mut self, key: &[u8]) -> Result<Option<Vec<u8>>> {
        let db = keys(&self.0)?;
        let tx = self.0.read_txn()?;
        Ok(db.get(&tx, key)?.map(<[u8]>::to_vec))
    }
}

#[tribunal::test]
fn a_torn_header_prevents_opening() -> Sweep {
    Sweep::key_value::<Lmdb<false>>().expect_failure("cannot create after a power loss")
}

#[tribunal::test]
fn survives_if_created_atomically() -> Sweep {
    Sweep::key_value::<Lmdb<true>>()
}
