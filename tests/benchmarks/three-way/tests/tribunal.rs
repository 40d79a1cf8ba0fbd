//! The service on Tribunal, with plain tokio and generated clients.
//!
//! With `RECORD` set, each case also writes its requests to descriptor 9. See `src/plan.rs`.

#[path = "../src/service.rs"]
mod service;

use ::tokio;
use service::{Link, MESSAGES, OUTAGES, serve};
use std::fs::File;
use std::io::Write as _;
use std::mem::ManuallyDrop;
use std::os::fd::FromRawFd as _;
use std::sync::Mutex;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, SystemTime};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{Instant, sleep_until};
use tribunal::service::keep_connection;
use tribunal::service::prelude::*;

/// Each request's client, start and duration.
static REQUESTS: Mutex<Vec<(u16, Duration, Duration)>> = Mutex::new(Vec::new());

async fn run(trial: Trial, at_least: Duration, outages: &[(Duration, Duration)]) {
    let began = Instant::now();
    let recording = std::env::var_os("RECORD").map(|_| SystemTime::now());
    let now = move || recording.map(|began| began.elapsed().unwrap_or_default());

    let nodes = trial.nodes("node", 3..=3);
    let followers = vec![nodes[1].address(), nodes[2].address()];
    nodes[0].serve(move |_| serve(followers.clone()));
    nodes[1..].iter().for_each(|node| node.serve(|_| serve(Vec::new())));

    let ask = keep_connection(
        async |client: Client| Ok((client.id, Link::connect(client.server).await?)),
        async move |(id, link): &mut (u16, Link), (key, value): (u8, u32)| {
            let start = now();
            let index = link.put(key, value).await?;
            let end = now();
            if let Some((start, end)) = start.zip(end) {
                REQUESTS.lock().unwrap().push((*id, start, end.saturating_sub(start)));
            }
            Ok(index)
        },
    );
    let to_leader =
        move |client: Client, op| ask(Client { server: client.servers[0], ..client }, op);
    let faults = async {
        for (crash, restart) in outages {
            sleep_until(began + *crash).await;
            nodes[2].crash();
            sleep_until(began + *restart).await;
            nodes[2].restart();
        }
    };
    tokio::join!(trial.clients(3, || (0..=255_u8, 0..1000_u32), to_leader), faults);
    sleep_until(began + at_least).await;

    if let Some(length) = now() {
        let requests = REQUESTS.lock().unwrap();
        let waited: Duration = requests.iter().map(|request| request.2).sum();
        let latency = waited / (4 * requests.len().max(1) as u32);
        let messages = MESSAGES.load(Relaxed);
        let mut line = format!("{messages} {} {}", length.as_micros(), latency.as_micros());
        line.extend(requests.iter().map(|(id, start, _)| format!(" {id} {}", start.as_micros())));
        // SAFETY: `compare.py` has opened this descriptor, and nothing closes it.
        let mut file = ManuallyDrop::new(unsafe { File::from_raw_fd(9) });
        file.write_all((line + "\n").as_bytes()).unwrap();
    }
}

// A quarter of the cases have fewer than `calls` requests. The means are 30 and 1,000.
#[tribunal::test(faults = "none", calls = 34, shared_statics = ["MESSAGES"])]
async fn small(trial: Trial) {
    run(trial, Duration::ZERO, &[]).await;
}

#[tribunal::test(faults = "none", calls = 1142, shared_statics = ["MESSAGES"])]
async fn busy(trial: Trial) {
    run(trial, Duration::ZERO, &[]).await;
}

#[tribunal::test(faults = "none", calls = 34, shared_statics = ["MESSAGES"])]
async fn idle(trial: Trial) {
    run(trial, Duration::from_secs(600), &[]).await;
}

// The faults are scripted, because the peers must have the same ones.
#[tribunal::test(faults = "none", calls = 34, shared_statics = ["MESSAGES"])]
async fn crashes(trial: Trial) {
    run(trial, Duration::from_secs(3), &OUTAGES).await;
}
