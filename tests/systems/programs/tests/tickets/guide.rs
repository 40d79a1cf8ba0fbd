//! The example of a program in `docs/guides/services.md`.

use std::process::Command;
use tokio::{io::AsyncReadExt, net::TcpStream};
use tribunal::checkers::models::{FetchAndAdd, FetchAndAddOp, Fetched};
use tribunal::service::prelude::*;

async fn request(client: Client, _: FetchAndAddOp) -> Result<Fetched, Failure> {
    Ok(Fetched(TcpStream::connect(client.server).await?.read_i64().await?))
}

#[tribunal::test(seeds = 20, faults = "crash,power_loss,pause,partition")]
#[ignore = "slow"]
async fn tickets_count_up(trial: Trial) -> Verdict {
    let server = trial.node("server");
    let mut command = Command::new(env!("CARGO_BIN_EXE_tickets")); // a binary of this package
    command.arg(server.address().to_string()).arg("durable"); // its own arguments
    server.run(command);

    let history = trial.clients(3, || Just(FetchAndAddOp::FetchAndAdd(1)), request).await;
    linearizable(&FetchAndAdd(0), &history)
}
