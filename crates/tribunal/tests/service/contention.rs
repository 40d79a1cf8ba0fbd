//! Besides random cases, a service's search runs workloads on one key.

use super::{failure, named, told};
use std::io;
use std::net::SocketAddr;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tribunal::__private::Attribute;
use tribunal::prelude::*;
use tribunal::{Client, Failure, Trial};

/// A case file lists the fields in alphabetical order, so it does not show which is the key.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(crate = "tribunal::serde")]
struct Add {
    key: u8,
    amount: u8,
}

/// Counts the requests for each key, in three bits.
async fn serve(address: SocketAddr) -> io::Result<()> {
    let (listener, mut counts) = (TcpListener::bind(address).await?, [0; 256]);
    loop {
        let (mut stream, _) = listener.accept().await?;
        let count = &mut counts[usize::from(stream.read_u8().await?)];
        *count = (*count + 1) % 8;
        stream.write_u8(*count).await?;
    }
}

async fn add(client: Client, op: Add) -> Result<u8, Failure> {
    let mut stream = TcpStream::connect(client.server).await?;
    stream.write_u8(op.key).await?;
    Ok(stream.read_u8().await?)
}

async fn no_count_wraps(trial: Trial) -> Verdict {
    for machine in trial.nodes("counter", 1..=1) {
        machine.serve(serve);
    }
    let ops = || (0..12_u8, 0..200_u8).prop_map(|(key, amount)| Add { key, amount });
    let history = trial.clients(2, ops, add).await;
    match history.operations().iter().any(|operation| matches!(operation.outcome, Outcome::Ok(0))) {
        true => Verdict::violated("counter", "wrapped", "a count is zero"),
        false => Verdict::Holds,
    }
}

#[test]
#[ignore = "slow"]
fn random_cases_miss_a_bug_on_a_hot_key() {
    const NAME: &str = "service::contention::random_cases_miss_a_bug_on_a_hot_key";
    if std::env::var_os("TRIBUNAL_STRATEGY").is_none() {
        let (_, text) = super::common::rerun(NAME, &[("TRIBUNAL_STRATEGY", "random")]);
        return assert!(text.contains("1 passed"), "{text}");
    }
    let text = told(&Attribute { seeds: 128, faults: "pause", ..named(NAME) }, no_count_wraps);
    assert!(text.contains("HOLDS"), "{text}");
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn the_default_number_of_cases_finds_it() {
    let test = named("service::contention::the_default_number_of_cases_finds_it");
    let text = failure(&Attribute { seeds: 200, faults: "pause", ..test }, no_count_wraps);
    assert!(text.contains("VIOLATED   wrapped") && text.contains("seed 0x5ced"), "{text}");
}
