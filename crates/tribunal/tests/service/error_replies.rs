//! Tests the fault `error_reply`, which answers an HTTP request with an error status.
//!
//! A 429 or a 500 must mean that the request had no effect, while a gateway error may follow the
//! effect. The fault must find clients that misread a status, and spare correct ones.

use crate::{Ask, asks};
use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::sleep;
use tribunal::prelude::Verdict;
use tribunal::service::Request;
use tribunal::{Failure, Trial};

/// More than a socket's buffers hold, so a client is still sending when the fault strikes.
const BODY_LEN: usize = 400_000;

#[derive(Clone, Copy, PartialEq)]
enum Bug {
    None,
    /// The client assumes that a write has had no effect after any error.
    TrustsGatewayErrors,
    /// The client reports a write as done once its retries are used up.
    SwallowsLastError,
}

/// How often the server has stored each path.
type Stored = Arc<Mutex<BTreeMap<String, u32>>>;

/// Reads the head of an HTTP message. Returns a request's path or a response's status, and whether
/// the head asks for `100 Continue`.
async fn read_head(stream: &mut BufReader<TcpStream>) -> io::Result<(String, bool)> {
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        if stream.read_line(&mut head).await? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
    }

    let word = head.split(' ').nth(1).unwrap_or_default();
    Ok((word.to_owned(), head.contains("Expect")))
}

async fn answer(stream: TcpStream, stored: Stored) -> io::Result<()> {
    let mut stream = BufReader::new(stream);
    loop {
        let (path, expects_continue) = read_head(&mut stream).await?;
        if expects_continue {
            stream.write_all(b"HTTP/1.1 100 Continue\r\n\r\n").await?;
        }
        stream.read_exact(&mut vec![0; BODY_LEN]).await?;

        *stored.lock().unwrap().entry(path).or_default() += 1;
        stream.write_all(b"HTTP/1.1 200 OK\r\n").await?;
        stream.write_all(b"Content-Length: 0\r\n\r\n").await?;
    }
}

async fn serve(address: SocketAddr, stored: Stored) -> io::Result<()> {
    let listener = TcpListener::bind(address).await?;
    loop {
        tokio::spawn(answer(listener.accept().await?.0, stored.clone()));
    }
}

/// Sends a request in pieces, and returns its status. Panics on an I/O error, because the fault
/// must deliver its status even to a client that is still sending.
async fn put(stream: &mut BufReader<TcpStream>, path: &str, awaits_continue: bool) -> String {
    let expect = if awaits_continue { "Expect: 100-continue\r\n" } else { "" };
    let head = format!(" HTTP/1.1\r\n{expect}Content-Length: {BODY_LEN}\r\n\r\n");
    for piece in ["PUT ", path, &head] {
        stream.write_all(piece.as_bytes()).await.expect("the head is taken");
    }

    if awaits_continue {
        let (status, _) = read_head(stream).await.expect("an interim reply, or an error");
        if status != "100" {
            return status;
        }
    }

    sleep(Duration::from_millis(20)).await;
    stream.write_all(&vec![b'x'; BODY_LEN]).await.expect("the body is taken");
    read_head(stream).await.expect("a status").0
}

/// Writes two paths on one connection, and compares each outcome with what the server has stored.
async fn write(id: u32, stored: Stored, bug: Bug) -> Result<u32, Failure> {
    let connect =
        async || BufReader::new(TcpStream::connect("store:7000").await.expect("a server"));
    let mut stream = connect().await;

    for path in [format!("/{id}/a"), format!("/{id}/b")] {
        let count = || stored.lock().unwrap().get(&path).copied().unwrap_or(0);
        for attempt in 0..5 {
            let before = count();
            let status = put(&mut stream, &path, id.is_multiple_of(2)).await;
            if status == "200" {
                assert_eq!(count(), before + 1);
                break;
            }

            let mut reason = String::new();
            stream.read_to_string(&mut reason).await.expect("the connection ends");
            assert!(!reason.is_empty(), "{status} has no body");
            sleep(Duration::from_millis(500 << attempt)).await;
            if ["429", "500"].contains(&&*status) || bug == Bug::TrustsGatewayErrors {
                assert_eq!(count(), before, "{status} after the effect");
            }
            assert!(bug != Bug::SwallowsLastError || attempt < 4 || count() > 0, "a lost write");
            stream = connect().await;
        }
    }
    Ok(id)
}

async fn writes(trial: Trial, bug: Bug) -> Verdict {
    let stored = Stored::default();
    let of_server = stored.clone();
    trial.node("store").serve(move |address| serve(address, of_server.clone()));

    sleep(Duration::from_secs(1)).await;
    let ask = move |request: Request, _: Ask| write(request.id, stored.clone(), bug);
    trial.requests(2, asks, ask).await;

    trial.heal().await;
    let mut stream = BufReader::new(TcpStream::connect("store:7000").await.expect("a server"));
    assert_eq!(put(&mut stream, "/last", false).await, "200");
    Verdict::Holds
}

#[tribunal::test(faults = "error_reply", calls = 4, call_timeout = "2m", seeds = 60)]
async fn each_status_arrives_whole_and_keeps_its_promise(trial: Trial) -> Verdict {
    writes(trial, Bug::None).await
}

#[tribunal::test(
    faults = "error_reply",
    calls = 4,
    call_timeout = "2m",
    shrink = false,
    expected = "violated"
)]
async fn a_gateway_error_can_follow_the_effect(trial: Trial) -> Verdict {
    writes(trial, Bug::TrustsGatewayErrors).await
}

#[tribunal::test(
    faults = "error_reply",
    calls = 4,
    call_timeout = "2m",
    shrink = false,
    expected = "violated"
)]
async fn an_error_can_outlast_all_retries(trial: Trial) -> Verdict {
    writes(trial, Bug::SwallowsLastError).await
}
