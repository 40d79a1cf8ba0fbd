//! The README's test. `crates/cli/tests/documents.rs` checks that the README quotes it exactly.

use std::{io, net::SocketAddr};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tribunal::checkers::models::{FetchAndAdd, FetchAndAddOp, Fetched};
use tribunal::service::prelude::*;

// Your service. This one hands out 0, 1, 2, … and has a bug: a crash resets its counter.
async fn serve(address: SocketAddr) -> io::Result<()> {
    let listener = TcpListener::bind(address).await?;
    for ticket in 0.. {
        let (mut stream, _) = listener.accept().await?;
        let _ = stream.write_i64(ticket).await;
    }
    Ok(())
}

async fn request(client: Client, _: FetchAndAddOp) -> Result<Fetched, Failure> {
    Ok(Fetched(TcpStream::connect(client.server).await?.read_i64().await?))
}

// Remove `expected` to fail on the bug and save its smallest case.
#[tribunal::test(faults = "crash,partition,pause", expected = "violated")]
async fn tickets_count_up(trial: Trial) -> Verdict {
    trial.node("server").serve(serve);
    let history = trial.clients(3, || Just(FetchAndAddOp::FetchAndAdd(1)), request).await;
    linearizable(&FetchAndAdd(0), &history)
}

// Not in the README: shows that the test above finds the crash bug and not some other failure.
#[tribunal::test(seeds = 40, faults = "cut,pause")]
async fn tickets_count_up_without_crashes(trial: Trial) -> Verdict {
    trial.node("server").serve(serve);
    let history = trial.clients(3, || Just(FetchAndAddOp::FetchAndAdd(1)), request).await;
    linearizable(&FetchAndAdd(0), &history)
}
