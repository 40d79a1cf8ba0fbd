//! The kit's side of an adapter in Rust: the job itself, and the app that enqueues it.

use std::fmt::Debug;
use std::hash::{BuildHasher, RandomState};
use std::io::{self, Write};
use std::time::Duration;
use std::{env, fs};

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpListener;

/// A job, whose fields `jobs.py` describes.
#[derive(Clone, Deserialize, Serialize)]
pub struct Job {
    pub id: u64,
    pub key: Option<String>,
    pub seconds: f64,
    pub delay: u64,
    pub fails_once: bool,
}

fn ledger() -> String {
    env::var("LEDGER").unwrap_or("/tmp/ledger".into())
}

fn log(event: &str, job: &Job, run: &str) -> io::Result<()> {
    let host = env::var("TRIBUNAL_MACHINE").unwrap_or_default();
    let entry = json!({"event": event, "job": job.id, "key": job.key, "host": host, "run": run});
    let mut file = fs::OpenOptions::new().create(true).append(true).open(ledger())?;
    file.write_all(format!("{entry}\n").as_bytes())?;
    println!("{event} job {}", job.id);
    Ok(())
}

/// Does a job's work.
pub async fn run(job: Job) -> io::Result<()> {
    let run = RandomState::new().hash_one(job.id).to_string();
    log("start", &job, &run)?;
    tokio::time::sleep(Duration::from_secs_f64(job.seconds)).await;
    let events = fs::read_to_string(ledger())?;
    let mut events = events.lines().flat_map(str::parse::<Value>);
    if job.fails_once && !events.any(|event| event["event"] == "fail" && event["job"] == job.id) {
        log("fail", &job, &run)?;
        return Err(io::Error::other(format!("the first attempt of job {} fails", job.id)));
    }
    log("finish", &job, &run)
}

/// Runs the app, which serves one request at a time, and reports no job as given up on.
pub async fn serve<E: Debug>(mut enqueue: impl AsyncFnMut(Job) -> Result<(), E>) -> io::Result<()> {
    let address = env::var("APP_ADDRESS").unwrap_or("0.0.0.0:7000".into());
    let listener = TcpListener::bind(address).await?;
    loop {
        let mut connection = BufReader::new(listener.accept().await?.0);
        let Ok(Some(line)) = (&mut connection).lines().next_line().await else { continue };
        let answer = match line.as_str() {
            "\"failed\"" => "[]".into(),
            job => match enqueue(serde_json::from_str(job)?).await {
                Ok(()) => "ok".into(),
                Err(error) => format!("{error:?}"),
            },
        };
        // The client may have timed out.
        _ = connection.write_all(format!("{answer}\n").as_bytes()).await;
    }
}
