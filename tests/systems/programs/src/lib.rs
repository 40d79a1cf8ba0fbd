//! A server that answers each connection with the next ticket number.

#![cfg(all(feature = "server", target_os = "linux"))]

use rayon::prelude::*;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::sync::{Arc, Mutex};
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpListener;

/// The next ticket, in the modes that keep it in memory.
pub static NEXT: AtomicU64 = AtomicU64::new(0);

/// Returns the next ticket in some way.
pub type Issue = Arc<dyn Fn(&Path) -> io::Result<u64> + Send + Sync>;

/// Serves tickets, each on a task of its own.
///
/// # Errors
/// If the address cannot be bound.
pub async fn serve(address: SocketAddr, folder: PathBuf, issue: Issue) -> io::Result<()> {
    let listener = TcpListener::bind(address).await?;
    loop {
        let (mut stream, _) = listener.accept().await?;
        let (folder, issue) = (folder.clone(), issue.clone());
        tokio::spawn(async move { stream.write_u64(issue(&folder)?).await });
    }
}

/// Counts in a static, which a crash resets and no other machine sees.
pub fn in_memory() -> Issue {
    Arc::new(|_| Ok(NEXT.fetch_add(1, SeqCst)))
}

/// Counts on the disk.
pub fn durable() -> Issue {
    let lock = Mutex::new(());
    Arc::new(move |folder| increment(&lock, folder))
}

/// Counts on the disk, under a static lock and after some work on rayon's global pool.
pub fn with_statics() -> Issue {
    static LOCK: Mutex<()> = Mutex::new(());
    Arc::new(|folder| {
        assert_eq!((1..=4).into_par_iter().sum::<u32>(), 10);
        increment(&LOCK, folder)
    })
}

fn increment(lock: &Mutex<()>, folder: &Path) -> io::Result<u64> {
    let _held = lock.lock().expect("no holder panics");
    let ticket = load(folder)?;
    store(folder, ticket + 1).map(|()| ticket)
}

/// Reads the saved counter.
///
/// # Errors
/// If the file is damaged.
pub fn load(folder: &Path) -> io::Result<u64> {
    match fs::read_to_string(folder.join("next")) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(0),
        text => text?.parse().map_err(io::Error::other),
    }
}

/// Saves the counter, durably and atomically.
///
/// # Errors
/// If the disk fails.
pub fn store(folder: &Path, next: u64) -> io::Result<()> {
    let mut file = File::create(folder.join("new"))?;
    file.write_all(next.to_string().as_bytes())?;
    file.sync_all()?;
    fs::rename(folder.join("new"), folder.join("next"))?;
    File::open(folder)?.sync_all()
}
