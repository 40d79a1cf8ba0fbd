//! A failure's report names the fault and the call that decide it, and shows the messages between
//! machines.

use crate::{Ask, asks, count, counted, failure, named, repeated};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;
use std::{fs, io};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::Instant;
use tribunal::__private::{Attribute, run_trial};
use tribunal::prelude::Verdict;
use tribunal::{Client, Trial};

#[track_caller]
fn assert_has(report: &str, expected: &[&str]) {
    for text in expected {
        assert!(report.contains(text), "expected {text:?} in:\n{report}");
    }
}

/// Returns the line of a report that contains `label`.
fn line<'a>(report: &'a str, label: &str) -> &'a str {
    report.lines().find(|line| line.contains(label)).unwrap_or(report)
}

async fn no_number_twice(trial: &Trial, server: SocketAddr) -> Verdict {
    let ask = move |client, op| counted(Client { server, ..client }, op);
    let history = trial.clients(2, asks, ask).await;
    repeated(&history).map_or(Verdict::Holds, |_| Verdict::violated("counter", "given twice", ""))
}

/// Saves its counter with `fs::write`, which first empties the file.
async fn truncating(address: SocketAddr, folder: PathBuf) -> io::Result<()> {
    let (listener, path) = (TcpListener::bind(address).await?, folder.join("last"));
    let saved = fs::read_to_string(&path).unwrap_or_default();
    for number in saved.parse().unwrap_or(0) + 1.. {
        let (mut stream, _) = listener.accept().await?;
        fs::write(&path, format!("{number}"))?;
        let _gone = (stream.read_u8().await, stream.write_u32(number).await);
    }
    Ok(())
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn a_crash_between_two_writes_is_named() {
    let name = "service::why::a_crash_between_two_writes_is_named";
    let test = Attribute { faults: "crash", seeds: 200, shrink: true, ..named(name) };
    let report = failure(&test, async |trial: Trial| {
        let machine = trial.node("server");
        let folder = machine.folder();
        machine.serve(move |address| truncating(address, folder.clone()));
        no_number_twice(&trial, machine.address()).await
    });
    assert_has(line(&report, ", after writing"), &["server: crash", "the length of last"]);
    assert_has(line(&report, "after the fault"), &["server: crash"]);
    assert_has(
        &report,
        &["  certain  at ", "8 of 8", "during the call", "  why      tribunal why "],
    );
}

/// Asks a backend for each number.
async fn proxy(address: SocketAddr, backend: SocketAddr) -> io::Result<()> {
    let listener = TcpListener::bind(address).await?;
    loop {
        let (mut client, _) = listener.accept().await?;
        tokio::spawn(async move {
            client.read_u8().await?;
            let mut server = TcpStream::connect(backend).await?;
            server.write_all(b"?").await?;
            client.write_u32(server.read_u32().await?).await
        });
    }
}

fn proxy_and_backend(trial: &Trial) -> SocketAddr {
    let (front, back) = (trial.node("proxy"), trial.node("backend"));
    let backend = back.address();
    back.serve(count);
    front.serve(move |address| proxy(address, backend));
    front.address()
}

#[test]
#[ignore = "slow"]
fn the_right_machine_is_blamed_and_messages_are_shown() {
    let name = "service::why::the_right_machine_is_blamed_and_messages_are_shown";
    let report = failure(&Attribute { shrink: true, ..named(name) }, async |trial: Trial| {
        no_number_twice(&trial, proxy_and_backend(&trial)).await
    });
    assert_has(line(&report, "after the fault"), &["backend: crash"]);
    assert_has(&report, &["2 ops, 1 fault", r#""?" ─▶ backend"#, "4 bytes ─▶ proxy"]);
    assert_has(line(&report, "invoke"), &["─▶ proxy"]);
}

/// Only a long pause can make a call so slow, because a random delay lasts a second at most.
#[test]
#[ignore = "slow"]
fn a_pause_that_only_delays_shrinks_to_one_late_message() {
    let name = "service::why::a_pause_that_only_delays_shrinks_to_one_late_message";
    let mut test = Attribute { faults: "pause,delay", seeds: 400, shrink: true, ..named(name) };
    (test.call_timeout, test.fault_period) =
        (Some(Duration::from_secs(100)), Some(Duration::from_secs(60)));
    crate::forget(&test);
    let report = run_trial(&test, async |trial: Trial| {
        let server = proxy_and_backend(&trial);
        let timed = move |client: Client, op: Ask| async move {
            let began = Instant::now();
            counted(Client { server, ..client }, op).await?;
            assert!(began.elapsed() < Duration::from_secs(20), "too slow");
            Ok(())
        };
        trial.clients(1, asks, timed).await;
    });
    let report = report.expect_err("a call is too slow");
    assert_has(&report, &["1 op, 1 fault", "FAULT delayed by "]);
    assert!(!report.contains("pause for"), "{report}");
}
