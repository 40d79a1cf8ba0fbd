//! Repeats jammdb's panic after a deletion, without Tribunal and without a fault.
//!
//! Usage: `deletion DIRECTORY`.

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let directory = std::env::args().nth(1).ok_or("usage: deletion DIRECTORY")?;
    let db = jammdb::DB::open(std::path::Path::new(&directory).join("db"))?;
    // Each key has the length of its new value, or `None` to delete it.
    let commits: [&[(&str, Option<usize>)]; 5] = [
        &[("f", Some(16)), ("e", Some(16))],
        &[("d", Some(16))],
        &[("a", Some(9547)), ("c", Some(10_964))],
        &[("d", Some(10_291)), ("e", None)],
        &[("f", None), ("d", None)],
    ];
    for (number, entries) in commits.into_iter().enumerate() {
        let tx = db.tx(true)?;
        let bucket = tx.get_or_create_bucket("keys")?;
        for &(key, length) in entries {
            match length {
                Some(length) => drop(bucket.put(key, vec![1; length])?),
                None => drop(bucket.delete(key)?),
            }
        }
        println!("commit {number}");
        tx.commit()?;
    }
    Ok(())
}
