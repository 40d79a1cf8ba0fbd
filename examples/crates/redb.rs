//! Tests redb: committed documents must survive a power loss.

use redb::{Database, ReadableTableMetadata as _, TableDefinition};
use std::fs::{self, File};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::sleep;
use tribunal::checkers::Verdict;
use tribunal::prelude::Outcome;
use tribunal::{Failure, Trial};

/// Documents, keyed by number.
const DOCUMENTS: TableDefinition<'_, u64, &[u8]> = TableDefinition::new("documents");

#[tribunal::test(seeds = 400, faults = "power_loss")]
async fn what_is_committed_is_there(trial: Trial) -> Verdict {
    let machine = trial.node("server");
    let (server, folder) = (machine.address(), machine.folder());
    machine.serve(move |address| serve(address, folder.clone()));
    let history = trial.clients(2, || 1..200u32, move |_, more| ask(server, more)).await;
    trial.heal().await;

    let acknowledged = history.operations().into_iter();
    let acknowledged = acknowledged.filter(|one| matches!(one.outcome, Outcome::Ok(_)));
    let acknowledged: u64 = acknowledged.map(|one| u64::from(*one.op)).sum();
    // Retry, because a restarted server needs time to open its database.
    for _ in 0..10 {
        match ask(server, 0).await {
            Ok(kept) if kept >= acknowledged => return Verdict::Holds,
            Ok(kept) => {
                let what = format!("{acknowledged} documents were acknowledged, {kept} are there");
                return Verdict::violated("documents", "lost", what);
            }
            Err(_) => sleep(Duration::from_secs(1)).await,
        }
    }
    Verdict::violated("documents", "silent", "long after all faults there is no answer")
}

/// Creates a database under a temporary name, because redb cannot open a half-created file.
fn make(file: &Path) -> Result<(), redb::Error> {
    let new = file.with_extension("new");
    _ = fs::remove_file(&new);
    let database = Database::create(&new)?;
    let write = database.begin_write()?;
    write.open_table(DOCUMENTS)?;
    write.commit()?;
    drop(database);
    fs::rename(&new, file)?;
    Ok(File::open(file.with_file_name(""))?.sync_all()?)
}

/// Adds `more` documents, and returns the total. The database is reopened for each request, so the
/// file grows every time and shrinks again when it is closed.
fn answer(file: &Path, more: u32) -> Result<u64, redb::Error> {
    let database = Database::open(file)?;
    let write = database.begin_write()?;
    let count = {
        let mut documents = write.open_table(DOCUMENTS)?;
        for _ in 0..more {
            documents.insert(documents.len()?, [1; 2000].as_slice())?;
        }
        documents.len()?
    };
    write.commit()?;
    Ok(count)
}

async fn serve(address: SocketAddr, folder: PathBuf) -> Result<(), redb::Error> {
    let file = folder.join("documents.redb");
    if !file.exists() {
        make(&file)?;
    }
    let listener = TcpListener::bind(address).await?;
    loop {
        let (mut stream, _) = listener.accept().await?;
        if let Ok(more) = stream.read_u32().await {
            let count = answer(&file, more)?;
            _ = stream.write_u64(count).await; // the client may have gone
        }
    }
}

async fn ask(server: SocketAddr, more: u32) -> Result<u64, Failure> {
    let mut stream = TcpStream::connect(server).await?;
    stream.write_u32(more).await?;
    Ok(stream.read_u64().await?)
}
