//! An axum service that counts visits in a moka cache. No two visits may get the same number.

use axum::{Router, routing::post};
use common::{check_replies, http};
use moka::{future::Cache, ops::compute::Op};
use std::sync::atomic::{AtomicU32, Ordering};
use std::{collections::BTreeSet, io, net::SocketAddr};
use tokio::net::TcpListener;
use tribunal::service::prelude::*;

/// The counts are lost in a crash, so each reply also says which `start` of the server made it.
async fn serve(address: SocketAddr, start: u32) -> io::Result<()> {
    let visits = Cache::<&str, u64>::new(100);
    let visit = async move || {
        let counted = visits.entry("home").and_compute_with(async |entry| {
            Op::Put(entry.map_or(1, |entry| entry.into_value() + 1))
        });
        format!("start {start}, visit {}", counted.await.unwrap().into_value())
    };
    axum::serve(TcpListener::bind(address).await?, Router::new().route("/", post(visit))).await
}

#[tribunal::test]
async fn visits_get_distinct_numbers(trial: Trial) -> Verdict {
    let starts = AtomicU32::new(0);
    let server = trial.node("server");
    server.serve(move |address| serve(address, starts.fetch_add(1, Ordering::Relaxed)));

    let visit = |client: Client, (): ()| http(client.server, "POST", "/");
    let history = trial.clients(4, || Just(()), visit).await;
    let mut seen = BTreeSet::new();
    check_replies(&history, |(), reply| seen.insert(reply.clone()))
}
