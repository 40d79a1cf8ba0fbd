//! Repeats a power loss without Tribunal: one page written since the last sync is lost.
//!
//! Usage: `lost_page DIRECTORY`. Prints each lost page after which a committed key is unreadable.

use persy::{ByteVec, Config, Persy, ValueMode};
use std::{fs, panic::catch_unwind, path::Path};

type Result<T = ()> = std::result::Result<T, Box<dyn std::error::Error>>;
const PAGE: usize = 4096;

fn value(key: u8) -> Vec<u8> {
    vec![key + 1; [9000, 90, 6000][usize::from(key % 3)]]
}

/// Reverts each changed page of `source` to `old`, in a copy, and checks that `last` is readable.
fn each_page(source: &Path, old: &[u8], last: u8, check: fn(&Path, u8) -> Result<bool>) -> Result {
    let (name, new) = (source.file_name().unwrap_or_default().display(), &fs::read(source)?);
    let whole = source.with_extension(last.to_string());
    fs::write(&whole, new)?;
    assert!(check(&whole, last)?, "the key is missing although no page is lost");
    let pages = old.chunks_exact(PAGE).zip(new.chunks_exact(PAGE)).enumerate();
    for (page, (old, _)) in pages.filter(|(_, (old, new))| old != new) {
        let (mut image, path) = (new.to_vec(), source.with_extension(format!("{last}-{page}")));
        image[page * PAGE..][..PAGE].copy_from_slice(old);
        fs::write(&path, image)?;
        match catch_unwind(|| check(&path, last)) {
            Ok(Ok(true)) => {}
            Ok(other) => println!("{name}: key {last}, page {page} is lost: {other:?}"),
            Err(_) => println!("{name}: key {last}, page {page} is lost: a panic"),
        }
    }
    Ok(())
}

fn main() -> Result {
    let directory = std::env::args().nth(1).ok_or("usage: lost_page DIRECTORY")?;
    let path = Path::new(&directory).join("persy");
    let db = Persy::open_or_create_with(&path, Config::new(), |db| {
        let mut tx = db.begin()?;
        tx.create_index::<u8, ByteVec>("keys", ValueMode::Replace)?;
        Ok(tx.prepare()?.commit()?)
    })?;
    for key in 0..12 {
        let mut tx = db.begin()?;
        tx.put::<u8, ByteVec>("keys", key, value(key).into())?;
        let prepared = tx.prepare()?; // the only sync
        let old = fs::read(&path)?;
        prepared.commit()?;
        each_page(&path, &old, key, |path, last| {
            let found = Persy::open(path, Config::new())?.one::<u8, ByteVec>("keys", &last)?;
            Ok(found.is_some_and(|found| found.to_vec() == value(last)))
        })?;
    }

    let path = Path::new(&directory).join("jammdb");
    let db = jammdb::DB::open(&path)?;
    let mut old = Vec::new();
    for key in 0..2 {
        old = fs::read(&path)?;
        let tx = db.tx(true)?;
        tx.get_or_create_bucket("keys")?.put([key], value(key))?;
        tx.commit()?; // data, header, and then the only sync
    }
    each_page(&path, &old, 0, |path, last| {
        let db = jammdb::DB::open(path)?;
        let tx = db.tx(false)?;
        Ok(tx.get_bucket("keys")?.get_kv([last]).is_some_and(|pair| pair.value() == value(last)))
    })
}
