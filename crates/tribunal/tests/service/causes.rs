//! Tests that a report names the first cause of a failure, and shows the messages before it.

use super::green::reports;
use super::{Ask, asks, counted};
use std::io;
use std::net::SocketAddr;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tribunal::prelude::Verdict;
use tribunal::{Client, Failure, Trial};

/// Runs its core in a task, and stops if that task does.
async fn supervise(address: SocketAddr) -> io::Result<()> {
    let listener = TcpListener::bind(address).await?;
    let core = tokio::spawn(async move {
        for ticket in 0.. {
            let Ok((mut stream, _)) = listener.accept().await else { return };
            assert!(ticket < 2, "the log has a hole");
            _ = stream.read_u8().await;
            _ = stream.write_u32(ticket).await;
        }
    });
    core.await.map_err(|_| io::Error::other("the core has stopped"))
}

async fn panics_and_exits(trial: Trial) -> Verdict {
    trial.node("server").serve(supervise);
    trial.clients(1, asks, counted).await;
    Verdict::Holds
}

/// Parts of the report of `panics_and_exits`. Line 18 of this file is the assertion in `supervise`.
const PANIC: [&str; 4] = [
    "VIOLATED   panic: server panics at causes.rs:18: the log has a hole\n",
    "  then     server exited unexpectedly: Custom",
    "│ server: panicked at causes.rs:18: the log has a hole",
    "  signature  panic / panic / causes.rs: the log has a hole",
];

reports!(a_panic_outranks_the_exit_after_it, {faults: "none"}, {multi_thread: Some(false)},
    panics_and_exits, [PANIC[0], PANIC[1], PANIC[2], PANIC[3]]);

reports!(an_allowed_panic_does_so_too, {faults: "none"}, {allow_caught_panics: true},
    panics_and_exits, [PANIC[0], PANIC[1], PANIC[2], PANIC[3]]);

/// The panic gives the failure its signature, but `expected` also matches the exit that follows it.
#[tribunal::test(
    faults = "none",
    seeds = 4,
    shrink = false,
    expected = "service / ended / server, Custom"
)]
async fn the_signature_of_that_exit_still_matches(trial: Trial) -> Verdict {
    panics_and_exits(trial).await
}

#[tribunal::test(
    faults = "none",
    seeds = 1,
    shrink = false,
    expected = "test / error / no leader in term _"
)]
async fn a_signature_has_the_words_of_an_error(trial: Trial) -> Result<(), String> {
    trial.node("server").serve(super::count);
    trial.clients(1, asks, counted).await;
    Err("no leader in term 3".to_owned())
}

/// Logs and sends lines of JSON that differ only at their end.
async fn speak_json(address: SocketAddr, log: std::path::PathBuf) -> io::Result<()> {
    let listener = TcpListener::bind(address).await?;
    let padding = String::from_iter((0..20).map(|key| format!(r#""option_{key}":{key},"#)));

    for ticket in 0.. {
        let (mut stream, _) = listener.accept().await?;
        let line = format!(r#"{{"Granted":{{{padding}"token":{{"ticket":{ticket}}}}}}}"#) + "\n";
        std::fs::write(&log, &line)?;
        stream.write_all(line.as_bytes()).await?;
    }
    Ok(())
}

async fn read_all(client: Client, _: Ask) -> Result<usize, Failure> {
    Ok(TcpStream::connect(client.server).await?.read_to_end(&mut Vec::new()).await?)
}

reports!(a_trace_has_the_fields_of_json_that_differ, {faults: "none", shrink: true}, {},
    async |trial: Trial| {
        let machine = trial.node("server");
        let log = machine.folder().join("log");
        machine.serve(move |address| speak_json(address, log.clone()));

        let history = trial.clients(1, asks, read_all).await;
        // Fail on purpose once there are two replies, so that the trace shows how they differ.
        assert!(history.operations().len() < 2);
        Verdict::Holds
    },
    ["write Granted option_0 0", "ticket 0 to log", "ticket 0 ─▶", "ticket 1 ─▶"]);
