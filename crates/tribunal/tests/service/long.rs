//! Long workloads: sequences of operations, on connections that stay open.

use crate::named;
use std::io;
use std::net::SocketAddr;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tribunal::__private::{Attribute, run_trial};
use tribunal::history::History;
use tribunal::prelude::{Just, Outcome, Verdict};
use tribunal::service::{keep_connection, sequence};
use tribunal::{Client, Failure, Trial};

/// Answers each number with the number of its connection. It hangs up on multiples of 100.
async fn serve(address: SocketAddr) -> io::Result<()> {
    let listener = TcpListener::bind(address).await?;
    for connection in 0.. {
        let (mut stream, _) = listener.accept().await?;
        tokio::spawn(async move {
            while stream.read_u32().await? % 100 != 0 {
                stream.write_u32(connection).await?;
            }
            io::Result::Ok(())
        });
    }
    Ok(())
}

async fn run(trial: &Trial, clients: u16) -> History<u32, u32> {
    trial.node("server").serve(serve);
    let connect = async |client: Client| Ok(TcpStream::connect(client.server).await?);
    let ask = async |stream: &mut TcpStream, number: u32| -> Result<u32, Failure> {
        stream.write_u32(number).await?;
        Ok(stream.read_u32().await?)
    };
    trial.clients(clients, || sequence(Just), keep_connection(connect, ask)).await
}

#[tribunal::test(seeds = 8, calls = 300, faults = "none")]
#[ignore = "slow"]
async fn a_connection_lasts_until_an_outcome_is_unknown(trial: Trial) {
    for (position, operation) in (0..).zip(run(&trial, 1).await.operations()) {
        assert_eq!(*operation.op, position);
        match operation.outcome {
            Outcome::Ok(connection) => assert_eq!(*connection, position / 100 + 1),
            _ => assert_eq!(position % 100, 0),
        }
    }
}

#[test]
#[ignore = "slow"]
fn hundreds_of_operations_shrink_to_those_that_matter() {
    let name = concat!(module_path!(), "::hundreds_of_operations_shrink_to_those_that_matter");
    let test =
        Attribute { calls: Some(300), faults: "none", violated: true, shrink: true, ..named(name) };
    let report = run_trial(&test, async |trial| {
        let history = run(&trial, 4).await;
        let has = |number| history.operations().iter().any(|operation| *operation.op == number);
        match has(123) && has(140) && has(257) {
            true => Verdict::violated("long", "three", "all three ran"),
            false => Verdict::Holds,
        }
    });
    let report = report.expect("it is violated");
    for part in ["shrunk to 1 node, 3 ops", "invoke 123", "invoke 140", "invoke 257"] {
        assert!(report.contains(part), "no {part:?} in:\n{report}");
    }
}
