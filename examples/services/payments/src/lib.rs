//! A payment API with idempotency keys. API servers record charges in a shared ledger, over HTTP.
//! This code does not depend on Tribunal.

use axum::Router;
use axum::extract::{Path, State};
use axum::http::{HeaderMap, StatusCode};
use axum::routing::{get, post};
use std::fs::File;
use std::io::{self, Read as _, Write as _};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use tokio::net::TcpListener;
use tokio::sync::Mutex;

/// How an API server avoids charging a key twice.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Dedup {
    /// Looks the key up, then inserts the charge. Two attempts can both miss the key.
    CheckThenAct,
    /// The same under a mutex, which does not exclude the other servers.
    LocalLock,
    /// Lets the ledger check and insert in one step, like a unique index. This is correct.
    Atomic,
}

/// An append-only file with a `KEY CENTS` line for each charge. A charge's id is its line number.
struct Ledger {
    file: File,
    lines: String,
}

impl Ledger {
    fn open(path: PathBuf) -> io::Result<Self> {
        let mut file = File::options().create(true).read(true).append(true).open(path)?;
        let mut lines = String::new();
        file.read_to_string(&mut lines)?;
        // A power loss can tear the last line or fill it with zeros, and a crash can leave it
        // unsynced.
        lines.truncate(lines.find('\0').unwrap_or(lines.len()));
        lines.truncate(lines.rfind('\n').map_or(0, |end| end + 1));
        file.set_len(lines.len() as u64)?;
        file.sync_all()?;
        Ok(Self { file, lines })
    }

    fn find(&self, key: u64) -> Option<usize> {
        let prefix = format!("{key} ");
        self.lines.lines().position(|line| line.starts_with(&prefix))
    }

    fn insert(&mut self, key: u64, cents: u32) -> usize {
        let line = format!("{key} {cents}\n");
        if let Err(error) = self.file.write_all(line.as_bytes()).and_then(|()| self.file.sync_all())
        {
            // The file's state is unknown, so exit and let the supervisor restart the process.
            eprintln!("{error}");
            std::process::exit(1);
        }
        self.lines.push_str(&line);
        self.lines.lines().count() - 1
    }
}

/// Serves the ledger that is stored at `path`.
///
/// # Errors
/// If the file or the address cannot be used.
pub async fn ledger(address: SocketAddr, path: PathBuf) -> io::Result<()> {
    type Shared = State<Arc<Mutex<Ledger>>>;
    let list = async |State(ledger): Shared| ledger.lock().await.lines.clone();
    let find = async |State(ledger): Shared, Path(key): Path<u64>| {
        ledger.lock().await.find(key).map(|id| id.to_string()).ok_or(StatusCode::NOT_FOUND)
    };
    let insert = async |State(ledger): Shared, Path((key, cents)): Path<(u64, u32)>| {
        ledger.lock().await.insert(key, cents).to_string()
    };
    let insert_once = async |State(ledger): Shared, Path((key, cents)): Path<(u64, u32)>| {
        let mut ledger = ledger.lock().await;
        ledger.find(key).unwrap_or_else(|| ledger.insert(key, cents)).to_string()
    };
    let app = Router::new()
        .route("/charges", get(list))
        .route("/charges/{key}", get(find))
        .route("/charges/{key}/{cents}", post(insert).put(insert_once))
        .with_state(Arc::new(Mutex::new(Ledger::open(path)?)));
    axum::serve(TcpListener::bind(address).await?, app).await
}

/// The state of an API server.
struct Api {
    http: reqwest::Client,
    ledger: SocketAddr,
    dedup: Dedup,
    lock: Mutex<()>,
}

impl Api {
    /// Charges a key unless that has been done, and returns the id of its charge.
    async fn charge(&self, key: u64, cents: u32) -> reqwest::Result<String> {
        let url = format!("http://{}/charges/{key}", self.ledger);
        let response = match self.dedup {
            Dedup::CheckThenAct => self.check_then_act(&url, cents).await?,
            Dedup::LocalLock => {
                let _guard = self.lock.lock().await;
                self.check_then_act(&url, cents).await?
            }
            Dedup::Atomic => self.http.put(format!("{url}/{cents}")).send().await?,
        };
        response.error_for_status()?.text().await
    }

    async fn check_then_act(&self, url: &str, cents: u32) -> reqwest::Result<reqwest::Response> {
        let known = self.http.get(url).send().await?;
        if known.status() != StatusCode::NOT_FOUND {
            return Ok(known);
        }
        self.http.post(format!("{url}/{cents}")).send().await
    }
}

/// Serves `POST /pay/{cents}`, which needs a numeric `Idempotency-Key` header.
///
/// # Errors
/// If the address cannot be used.
pub async fn api(address: SocketAddr, ledger: SocketAddr, dedup: Dedup) -> io::Result<()> {
    let pay = async |State(api): State<Arc<Api>>, Path(cents): Path<u32>, headers: HeaderMap| {
        let key = headers.get("Idempotency-Key").and_then(|key| key.to_str().ok()?.parse().ok());
        let key = key.ok_or(StatusCode::BAD_REQUEST)?;
        api.charge(key, cents).await.map_err(|_| StatusCode::BAD_GATEWAY)
    };
    let api = Api { http: reqwest::Client::new(), ledger, dedup, lock: Mutex::new(()) };
    let app = Router::new().route("/pay/{cents}", post(pay)).with_state(Arc::new(api));
    axum::serve(TcpListener::bind(address).await?, app).await
}
