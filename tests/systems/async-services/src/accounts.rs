//! Two accounts, each with a lock. The guide to services shows the report of their deadlock.

use crate::{Version, lines};
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::time::sleep;

/// Moves one unit out of the account `left` or `right`, and into the other.
pub async fn serve(address: SocketAddr, version: Version) -> io::Result<()> {
    let accounts = Arc::new([Mutex::new(0), Mutex::new(0)]);
    lines::serve(address, move |from| transfer(accounts.clone(), from, version)).await
}

async fn transfer(accounts: Arc<[Mutex<i32>; 2]>, from: String, version: Version) -> String {
    let from = usize::from(from == "right");
    let first = if version == Version::Fixed { 0 } else { from };
    let change = if first == from { -1 } else { 1 };

    let mut one = accounts[first].lock().await;
    sleep(Duration::from_millis(20)).await;
    let mut other = accounts[1 - first].lock().await;

    *one += change;
    *other -= change;
    "done".to_owned()
}
