//! Each variation finds a bug, stays in its shrunk case, and leaves the correct twin alone.

use crate::{ask, check, trial, unchecked};
use async_services::Version::{self, Buggy, Fixed};
use async_services::{lines, servers};
use std::time::Duration;
use tokio::time::sleep;
use tribunal::service::prelude::*;

async fn in_order(trial: Trial, version: Version) -> Verdict {
    let history = ask(&trial, move |address| servers::ordered(address, version), &["a b c"]).await;
    check(&history, |request, reply| request == reply)
}

trial!(
    the_flavor_varies,
    {},
    |trial| in_order(trial, Buggy),
    ["replies / wrong", "the nodes have tokio's multi-thread runtime"]
);

trial!(unless_the_test_sets_it, {multi_thread: Some(false)}, |trial| in_order(trial, Buggy), ["HOLDS"]);

trial!(
    a_pass_counts_the_variations,
    {},
    |trial| in_order(trial, Fixed),
    [
        "HOLDS",
        "the multi-thread runtime in ",
        "busy nodes in ",
        "hang-ups right after a request in "
    ]
);

async fn whole(trial: Trial, version: Version) -> Verdict {
    let history = ask(&trial, move |address| servers::download(address, version), &["20000"]).await;
    check(&history, |request, reply| request == reply.len().to_string())
}

trial!(
    small_buffers_make_a_write_short,
    {},
    |trial| whole(trial, Buggy),
    ["a send takes only 8192 of 20000 bytes", "(small_buffers)", "1 op, 1 fault"]
);

trial!(write_all_survives_them, {}, |trial| whole(trial, Fixed), ["HOLDS", "small_buffers "]);

async fn read_and_write(trial: Trial, version: Version) -> Verdict {
    unchecked(trial, move |address| servers::ledger(address, version), &["read", "write"]).await
}

trial!(a_busy_node_yields_at_a_ready_await, {multi_thread: Some(false)},
    |trial| read_and_write(trial, Buggy),
    ["VIOLATED", "the nodes are busy"]);

trial!(one_lock_survives_that, {}, |trial| read_and_write(trial, Fixed), ["HOLDS"]);

pub(crate) async fn idle_gauge(trial: Trial, version: Version) -> Verdict {
    ask(&trial, move |address| servers::gauge(address, version), &["count"]).await;
    trial.heal().await;
    sleep(Duration::from_secs(60)).await;

    match lines::ask(trial.node("server").address(), "count").await.as_deref() {
        Ok("0") => Verdict::Holds,
        other => Verdict::violated("gauge", "leak", format!("an idle server says {other:?}")),
    }
}

#[tribunal::test(faults = "client_crash", expected = "gauge / leak", shrink = false)]
async fn a_client_hangs_up_while_its_handler_runs(trial: Trial) -> Verdict {
    idle_gauge(trial, Buggy).await
}

trial!(a_spawned_handler_survives_that, {}, |trial| idle_gauge(trial, Fixed), ["HOLDS"]);
