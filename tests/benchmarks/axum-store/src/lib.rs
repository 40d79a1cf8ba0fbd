//! A map over HTTP. It logs each request, and syncs each write to a journal before it answers.

use axum::extract::{Path, State};
use axum::routing::get;
use axum::{Json, Router};
use serde::{Deserialize, Serialize};
use std::collections::HashMap;
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use tokio::fs::{self, File};
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpListener;
use tokio::sync::Mutex;

/// A line of the journal.
#[derive(Serialize, Deserialize)]
struct Entry {
    key: u8,
    value: u32,
}

struct Store {
    values: HashMap<u8, u32>,
    journal: File,
}

type Shared = Arc<Mutex<Store>>;

impl Store {
    /// Reads the journal up to its first torn line, and rewrites it without that line.
    async fn open(folder: PathBuf) -> io::Result<Self> {
        let (path, draft) = (folder.join("journal"), folder.join("draft"));
        let bytes = match fs::read(&path).await {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
            bytes => bytes?,
        };
        let entries = serde_json::Deserializer::from_slice(&bytes).into_iter::<Entry>();
        let entries = Vec::from_iter(entries.map_while(Result::ok));
        tracing::info!(entries = entries.len(), "recovering");

        let mut store = Self { values: HashMap::new(), journal: File::create(&draft).await? };
        store.append(&entries).await?;
        fs::rename(draft, path).await?;
        File::open(folder).await?.sync_all().await?;
        Ok(store)
    }

    async fn append(&mut self, entries: &[Entry]) -> io::Result<()> {
        let mut lines = Vec::new();
        for entry in entries {
            serde_json::to_writer(&mut lines, entry)?;
            lines.push(b'\n');
        }
        self.journal.write_all(&lines).await?;
        // `sync_data` alone would not return the error of that write.
        self.journal.flush().await?;
        self.journal.sync_data().await?;

        self.values.extend(entries.iter().map(|entry| (entry.key, entry.value)));
        Ok(())
    }
}

async fn read(State(store): State<Shared>, Path(key): Path<u8>) -> Json<Option<u32>> {
    let value = store.lock().await.values.get(&key).copied();
    tracing::info!(key, value, "read");
    Json(value)
}

async fn write(State(store): State<Shared>, Path(key): Path<u8>, Json(value): Json<u32>) {
    // The task finishes the write even if the client leaves, which cancels this handler.
    let task = tokio::spawn(async move {
        if let Err(error) = store.lock().await.append(&[Entry { key, value }]).await {
            tracing::error!(%error, "cannot write the journal");
            std::process::exit(1);
        }
        tracing::info!(key, value, "written");
    });
    task.await.expect("the task does not panic");
}

/// Serves the map whose journal is in `folder`.
///
/// # Errors
/// If the journal or the address cannot be used.
pub async fn serve(address: SocketAddr, folder: PathBuf) -> io::Result<()> {
    let store = Arc::new(Mutex::new(Store::open(folder).await?));
    let app = Router::new().route("/values/{key}", get(read).put(write)).with_state(store);
    axum::serve(TcpListener::bind(address).await?, app).await
}
