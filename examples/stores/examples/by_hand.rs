//! Opens a store without Tribunal, lists its keys, and commits new ones.
//!
//! Usage: `by_hand STORE DIRECTORY [KEY]...`. `ci/check stores` runs it under strace, which kills
//! it at a system call or makes the call fail.

use std::sync::mpsc::{Sender, channel};
use std::{io, path::Path};

type Result<T = ()> = std::result::Result<T, Box<dyn std::error::Error>>;

/// Returns a value that does not compress, and is larger than the stores' write buffers.
fn value(key: u8, length: usize) -> Vec<u8> {
    let next = |x: &u64| Some(x.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1));
    let words = std::iter::successors(Some(u64::from(key) << 56), next);
    words.map(|word| (word >> 56) as u8).take(length).collect()
}

/// Prints the keys that the store holds, then commits each new key and prints the result.
fn run(new: &[u8], holds: impl Fn(u8) -> Result<bool>, commit: impl Fn(u8) -> Result) -> Result {
    let mut found = Vec::new();
    for key in 0..10 {
        found.extend(holds(key)?.then_some(key));
    }
    println!("holds {found:?}");
    new.iter().for_each(|&key| println!("commit {key}: {:?}", commit(key)));
    Ok(())
}

fn fjall(path: &Path, new: &[u8]) -> Result {
    let db = fjall::Database::builder(path).worker_threads(1).open()?;
    let keys = db.keyspace("keys", Default::default)?;
    let commit = |key| {
        let mut batch = db.batch().durability(Some(fjall::PersistMode::SyncAll));
        batch.insert(&keys, [key], value(key, 20_000));
        Ok(batch.commit()?)
    };
    run(new, |key| Ok(keys.contains_key([key])?), commit)
}

/// Sends the first byte of each complete entry.
#[derive(Debug)]
struct Recovered(Sender<u8>);

impl okaywal::LogManager for Recovered {
    fn recover(&mut self, entry: &mut okaywal::Entry<'_>) -> io::Result<()> {
        let mut chunks = entry.read_all_chunks()?.into_iter().flatten();
        chunks.try_for_each(|chunk| self.0.send(chunk[0]).map_err(io::Error::other))
    }

    fn checkpoint_to(
        &mut self,
        _: okaywal::EntryId,
        _: &mut okaywal::SegmentReader,
        _: &okaywal::WriteAheadLog,
    ) -> io::Result<()> {
        Err(io::Error::other("the log is the only copy"))
    }
}

fn okaywal(path: &Path, new: &[u8]) -> Result {
    let (sender, keys) = channel();
    let log = okaywal::WriteAheadLog::recover(path, Recovered(sender))?;
    let keys: Vec<u8> = keys.try_iter().collect();
    let commit = |key| {
        let mut entry = log.begin_entry()?;
        entry.write_chunk(&value(key, 20_000))?;
        Ok(entry.commit().map(drop)?)
    };
    run(new, |key| Ok(keys.contains(&key)), commit)
}

fn persy(path: &Path, new: &[u8]) -> Result {
    let db = persy::Persy::open_or_create_with(path, persy::Config::new(), |db| {
        let mut tx = db.begin()?;
        tx.create_index::<u8, u8>("keys", persy::ValueMode::Replace)?;
        Ok(tx.prepare()?.commit()?)
    })?;
    let commit = |key| {
        let mut tx = db.begin()?;
        tx.put("keys", key, key)?;
        Ok(tx.prepare()?.commit()?)
    };
    run(new, |key| Ok(db.one::<u8, u8>("keys", &key)?.is_some()), commit)
}

fn jammdb(path: &Path, new: &[u8]) -> Result {
    let db = jammdb::DB::open(path)?;
    let holds = |key| match db.tx(false)?.get_bucket("keys") {
        Err(jammdb::Error::BucketMissing) => Ok(false),
        bucket => Ok(bucket?.get([key]).is_some()),
    };
    let commit = |key| {
        let tx = db.tx(true)?;
        let bucket = tx.get_or_create_bucket("keys")?;
        if bucket.get([key]).is_none() {
            bucket.put([key], value(key, 16))?;
        }
        Ok(tx.commit()?)
    };
    run(new, holds, commit)
}

fn redb(path: &Path, new: &[u8]) -> Result {
    use redb::ReadableDatabase as _;
    let keys = redb::TableDefinition::<u8, &[u8]>::new("keys");
    let db = redb::Database::create(path)?;
    let holds = |key| match db.begin_read()?.open_table(keys) {
        Err(redb::TableError::TableDoesNotExist(_)) => Ok(false),
        table => Ok(table?.get(key)?.is_some()),
    };
    let commit = |key| {
        let tx = db.begin_write()?;
        tx.open_table(keys)?.insert(key, &value(key, 200_000)[..])?;
        Ok(tx.commit()?)
    };
    run(new, holds, commit)
}

fn sled(path: &Path, new: &[u8]) -> Result {
    let db = sled::Config::new().path(path).flush_every_ms(None).open()?;
    let commit = |key| {
        db.insert([key], value(key, 20_000))?;
        Ok(db.flush().map(drop)?)
    };
    run(new, |key| Ok(db.contains_key([key])?), commit)
}

fn sqlite(path: &Path, new: &[u8]) -> Result {
    let db = rusqlite::Connection::open(path)?;
    db.execute_batch("PRAGMA synchronous = EXTRA; CREATE TABLE IF NOT EXISTS keys (key)")?;
    let holds = |key| Ok(db.prepare("SELECT * FROM keys WHERE key = ?")?.exists([key])?);
    run(new, holds, |key| Ok(db.execute("INSERT INTO keys VALUES (?)", [key]).map(drop)?))
}

fn main() -> Result {
    let [_, store, directory, new @ ..] = &std::env::args().collect::<Vec<_>>()[..] else {
        return Err("usage: by_hand STORE DIRECTORY [KEY]...".into());
    };
    let new = new.iter().map(|key| Ok(key.parse()?)).collect::<Result<Vec<u8>>>()?;
    let path = Path::new(directory).join("db");
    match store.as_str() {
        "fjall" => fjall(&path, &new),
        "jammdb" => jammdb(&path, &new),
        "okaywal" => okaywal(&path, &new),
        "persy" => persy(&path, &new),
        "redb" => redb(&path, &new),
        "sled" => sled(&path, &new),
        "sqlite" => sqlite(&path, &new),
        _ => Err("expected fjall, jammdb, okaywal, persy, redb, sled or sqlite".into()),
    }
}
