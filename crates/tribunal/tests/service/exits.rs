//! Tests nodes that may exit, and the time limit of a setup.

use super::{asks, count, counted, failure, named};
use std::io;
use std::net::SocketAddr;
use std::process::Command;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::time::sleep;
use tribunal::__private::Attribute;
use tribunal::prelude::Verdict;
use tribunal::{Machine, Trial};

/// A usual `main`, which gives up if its database is down.
async fn backend(address: SocketAddr, database: SocketAddr) -> io::Result<()> {
    TcpStream::connect(database).await?;
    count(address).await
}

fn shell(script: &str) -> Command {
    let mut command = Command::new("sh");
    command.args(["-c", script]);
    command
}

#[tribunal::test(seeds = 20, faults = "crash")]
async fn a_backend_outlasts_the_outages_of_its_database(trial: Trial) {
    let db = trial.node("db");
    let app = trial.node("app");
    let database = db.address();

    app.restart_on_exit();
    app.serve(move |address| backend(address, database));
    sleep(Duration::from_millis(250)).await;
    db.serve(count);
    app.wait_for_port(app.address().port()).await;

    trial.clients(1, asks, counted).await;
    trial.heal().await;

    // After this outage, the next restart is seconds away.
    db.crash();
    app.crash();
    app.restart();
    sleep(Duration::from_secs(20)).await;
    trial.heal().await;
    TcpStream::connect(app.address()).await.expect("`heal` has waited for the restart");
}

/// Asserts the failure of a test whose clients are served, while `start` runs another node.
fn assert_fails(name: &'static str, expected: &str, start: fn(&Machine)) {
    let test = Attribute { seeds: 2, faults: "none", ..named(name) };
    let text = failure(&test, move |trial: Trial| async move {
        trial.node("db").serve(count);
        start(&trial.node("app"));
        trial.clients(1, asks, counted).await;
        trial.heal().await;
        Verdict::Holds
    });
    assert!(text.contains("VIOLATED") && text.contains(expected), "{text}");
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn an_unexpected_exit_has_a_hint() {
    let name = "service::exits::an_unexpected_exit_has_a_hint";
    assert_fails(name, "`Machine::restart_on_exit`", |app| app.serve(async |_| ()));
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn a_slow_crash_loop_fails() {
    assert_fails("service::exits::a_slow_crash_loop_fails", "app keeps exiting", |app| {
        app.restart_on_exit();
        app.serve(|_| sleep(Duration::from_millis(1200)));
    });
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn a_panic_is_no_exit() {
    assert_fails("service::exits::a_panic_is_no_exit", "panics at exits.rs", |app| {
        app.restart_on_exit();
        app.serve(async |address: SocketAddr| assert_eq!(address.port(), 0));
    });
}

#[test]
#[cfg_attr(not(all(target_os = "linux", target_arch = "x86_64")), ignore = "needs x86-64 Linux")]
fn a_program_that_keeps_exiting_fails() {
    let name = "service::exits::a_program_that_keeps_exiting_fails";
    assert_fails(name, "app keeps exiting", |app| {
        app.restart_on_exit();
        app.run(shell("exit 0"));
    });
}

#[test]
#[ignore = "slow"]
fn a_setup_has_its_own_time_limit() {
    let test =
        Attribute { deadline_s: 1, ..named("service::exits::a_setup_has_its_own_time_limit") };
    let text = failure(&test, async |trial: Trial| {
        trial.node("db").setup(shell("while sleep 1; do :; done")).await;
        Verdict::Holds
    });
    assert!(text.contains("db: the setup `while sleep 1; do :; done` has not ended"), "{text}");
    assert!(text.contains("15s of real time"), "{text}");
}
