//! A stuck server fails a test that checks nothing itself, and one that rightly waits does not.

use crate::{trial, unchecked};
use async_services::Version::{Buggy, Fixed};
use async_services::{accounts, lines, servers};
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Mutex, Semaphore, watch};
use tokio::time::{sleep, timeout};
use tribunal::service::prelude::*;

const SIDES: &[&str] = &["left", "right"];

trial!(
    a_deadlock_fails,
    {},
    |trial| unchecked(trial, |address| accounts::serve(address, Buggy), SIDES),
    ["VIOLATED", "signature  progress / "]
);

trial!(
    its_twin_holds,
    {},
    |trial| unchecked(trial, |address| accounts::serve(address, Fixed), SIDES),
    ["HOLDS"]
);

trial!(a_deadlock_is_seen_without_its_connections, {allow_unchecked: &["abandoned"]},
    |trial| unchecked(trial, |address| accounts::serve(address, Buggy), SIDES),
    ["progress / no recovery", "the service has stopped answering: for 300 s at the end of the case"]);

trial!(a_deadlock_is_seen_by_its_connections, {allow_unchecked: &["recovery"]},
    |trial| unchecked(trial, |address| accounts::serve(address, Buggy), SIDES),
    ["progress / abandoned", "server keeps 2 connections open, 900 s after client"]);

trial!(both_checks_can_be_turned_off, {allow_unchecked: &["recovery", "abandoned"]},
    |trial| unchecked(trial, |address| accounts::serve(address, Buggy), SIDES),
    ["HOLDS"]);

trial!(
    a_leaked_connection_fails,
    {},
    |trial| unchecked(trial, |address| servers::feed(address, Buggy), &["subscribe"]),
    ["server keeps 1 connection open", "set `allow_unchecked = [\"abandoned\"]`"]
);

trial!(
    a_closed_connection_holds,
    {},
    |trial| unchecked(trial, |address| servers::feed(address, Fixed), &["subscribe"]),
    ["HOLDS"]
);

trial!(an_ignored_leak_leaves_the_cases_checked, {ignore: &[("progress / abandoned", "")]},
    |trial| unchecked(trial, |address| servers::feed(address, Buggy), &["subscribe"]),
    ["HOLDS"]);

trial!(
    a_pop_may_wait,
    {},
    |trial| unchecked(trial, |address| servers::queue(address, 0), &["push", "pop", "pop"]),
    ["HOLDS"]
);

trial!(
    a_wait_that_no_operation_can_end_fails,
    {},
    |trial| unchecked(trial, |address| servers::queue(address, 4), &["pop"]),
    ["VIOLATED   no recovery", "`allow_unchecked = [\"recovery\"]`"]
);

// `peek` is answered, so the server may be working as it should.
trial!(
    an_unexplained_wait_in_most_cases_is_unknown,
    {},
    |trial| unchecked(trial, leaks_every_permit, &["work", "work", "peek"]),
    ["UNKNOWN", "a server may be stuck: \"work\""]
);

/// Answers `work` twice, and everything else for good.
async fn leaks_every_permit(address: SocketAddr) -> io::Result<()> {
    let permits = Arc::new(Semaphore::new(2));
    let handle = move |request: String| {
        let permits = permits.clone();
        async move {
            if request == "work" {
                permits.acquire().await.into_iter().for_each(|permit| permit.forget());
            }
            request
        }
    };
    lines::serve(address, handle).await
}

// A case may have only a `lock` and a `read`, which never waits by itself.
trial!(
    a_lock_may_make_others_wait,
    {},
    |trial| unchecked(trial, servers::lock, &["lock", "read", "read", "lock", "unlock"]),
    ["HOLDS"]
);

trial!(
    an_operation_that_blocks_all_others_is_no_excuse,
    {},
    |trial| unchecked(trial, servers::reporter, &["quick", "slow"]),
    ["progress / no recovery"]
);

/// `work` has one permit, and loses it if two requests meet. `health` needs none.
async fn leaks_a_permit(address: SocketAddr) -> io::Result<()> {
    let permits = Arc::new(Semaphore::new(1));
    let handle = move |request: String| {
        let permits = permits.clone();
        async move {
            if request == "work" {
                let has_waited = permits.available_permits() == 0;
                let permit = permits.acquire().await;
                sleep(Duration::from_millis(20)).await;
                permit.into_iter().filter(|_| has_waited).for_each(|permit| permit.forget());
            }
            request
        }
    };
    lines::serve(address, handle).await
}

// hyper closes a connection that its client has left, so there only this check can fail.
trial!(a_healthy_operation_hides_no_hung_one, {allow_unchecked: &["abandoned"]},
    |trial| unchecked(trial, leaks_a_permit, &["work", "health"]),
    ["VIOLATED   no recovery", "300 s at the end of the case", "\"work\""]);

/// No operation waits by itself, but `pass` does between `close` and `open`.
async fn gate(address: SocketAddr) -> io::Result<()> {
    let is_open = watch::Sender::new(true);
    let handle = move |request: String| {
        let is_open = is_open.clone();
        async move {
            match request.as_str() {
                "pass" => drop(is_open.subscribe().wait_for(|is_open| *is_open).await),
                other => _ = is_open.send_replace(other == "open"),
            }
            request
        }
    };
    lines::serve(address, handle).await
}

trial!(
    an_operation_may_wait_because_of_another,
    {},
    |trial| unchecked(trial, gate, &["pass", "close", "pass", "open"]),
    ["HOLDS"]
);

/// Each client keeps its connection, which holds the lock from its first request on.
async fn session_locks(trial: Trial) -> Verdict {
    trial.node("server").serve(async |address| -> io::Result<()> {
        let listener = TcpListener::bind(address).await?;
        let lock = Arc::new(Mutex::new(()));
        loop {
            let mut stream = listener.accept().await?.0;
            let lock = lock.clone();
            tokio::spawn(async move {
                let _guard = lock.lock().await;
                while stream.read_u8().await.is_ok() && stream.write_u8(0).await.is_ok() {}
            });
        }
    });

    let send = keep_connection(
        async |client: Client| Ok(TcpStream::connect(client.server).await?),
        async |stream: &mut TcpStream, ()| {
            stream.write_u8(0).await?;
            Ok(stream.read_u8().await?)
        },
    );
    trial.clients(3, || Just(()), send).await;
    Verdict::Holds
}

trial!(the_checks_own_requests_do_not_block_each_other, {}, session_locks, ["HOLDS"]);

/// A standby listens only for ten seconds after each of its restarts.
async fn with_a_standby(trial: Trial) -> Verdict {
    let has_started = Arc::new(AtomicBool::new(false));
    trial.node("standby").serve(move |address| {
        let time =
            Duration::from_secs(if has_started.swap(true, Ordering::Relaxed) { 10 } else { 0 });
        async move {
            _ = timeout(time, lines::serve(address, async |request| request)).await;
            std::future::pending::<()>().await;
        }
    });
    unchecked(trial, |address| lines::serve(address, async |request| request), &["get"]).await
}

trial!(a_standby_may_stop_answering, {}, with_a_standby, ["HOLDS"]);

/// Answers at once, unless another request is in progress. Then it takes ten minutes.
async fn slow_under_load(address: SocketAddr) -> io::Result<()> {
    let turn = Arc::new(Mutex::new(()));
    let handle = move |request| {
        let turn = turn.clone();
        async move {
            let guard = turn.try_lock();
            sleep(Duration::from_millis(if guard.is_ok() { 20 } else { 600_000 })).await;
            request
        }
    };
    lines::serve(address, handle).await
}

trial!(
    a_handler_may_work_for_minutes,
    {},
    |trial| unchecked(trial, slow_under_load, &["work"]),
    ["HOLDS"]
);

trial!(but_not_beyond_the_finish_timeout, {finish_timeout: Some(Duration::from_secs(60))},
    |trial| unchecked(trial, slow_under_load, &["work"]),
    ["progress / abandoned", "60 s after"]);

/// A client takes every reply after a restart for an error, as if its session had been lost.
async fn lost_sessions(trial: Trial) -> Verdict {
    let has_started = Arc::new(AtomicBool::new(false));
    trial.node("server").serve(move |address| {
        let is_restart = has_started.swap(true, Ordering::Relaxed);
        lines::serve(address, move |_| async move { is_restart.to_string() })
    });

    let send = async |client: Client, ()| match lines::ask(client.server, "get").await?.as_str() {
        "false" => Ok(()),
        _ => Err(Failure::Info("no such session".into())),
    };
    trial.clients(3, || Just(()), send).await;
    Verdict::Holds
}

trial!(errors_after_every_restart_are_no_recovery, {allow_unchecked: &["crash", "restart", "crash_loop", "power_loss", "failed_sync"]},
    lost_sessions,
    ["VIOLATED   no recovery", "only errors, such as `no such session`"]);

/// The server answers only while a variable of the body lives.
async fn owned_by_the_body(trial: Trial) -> Verdict {
    let owner = Arc::new(());
    let weak = Arc::downgrade(&owner);
    let server = move |address| {
        let weak = weak.clone();
        lines::serve(address, move |request| {
            let is_gone = weak.strong_count() == 0;
            async move { if is_gone { std::future::pending().await } else { request } }
        })
    };
    unchecked(trial, server, &["get"]).await
}

trial!(a_server_may_end_with_the_body, {}, owned_by_the_body, ["HOLDS"]);
