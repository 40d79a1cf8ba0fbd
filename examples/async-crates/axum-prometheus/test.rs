//! Tests `server.rs`: its replies are right, and when it is idle, it reports no pending requests.

use common::{ask_for_squares, http, start_program};
use tribunal::service::prelude::*;

#[tribunal::test]
async fn an_idle_server_has_no_pending_requests(trial: Trial) -> Verdict {
    let server = start_program(&trial, env!("CARGO_BIN_EXE_metered-server"));
    let verdict = ask_for_squares(&trial, server).await;
    if !verdict.holds() {
        return verdict;
    }

    trial.heal().await;
    let metrics = http(server, "GET", "/metrics").await.expect("the faults have ended");
    let mut gauges = metrics.lines().filter(|line| line.starts_with("axum_http_requests_pending"));
    match gauges.find(|gauge| !gauge.ends_with(" 0")) {
        Some(gauge) => Verdict::violated("metrics", "pending", gauge),
        None => Verdict::Holds,
    }
}
