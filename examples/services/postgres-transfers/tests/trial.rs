//! Runs the bank beside two PostgreSQL servers.

use postgres_transfers::{Bank, SCHEMA, connect};
use std::process::Command;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::sleep;
use tribunal::prelude::{Just, Outcome, Verdict};
use tribunal::service::sequence;
use tribunal::{Client, Failure, Machine, Trial};

const SERVERS: [&str; 2] = ["east", "west"];
const CORRECT: Bank = Bank { servers: SERVERS, isolation: "REPEATABLE READ", recovers: true };

#[tribunal::test(seeds = 50, calls = 10, faults = "crash,power_loss,pause,cut", deadline_s = 60)]
async fn transfers_are_atomic(trial: Trial) -> Verdict {
    transfers(trial, || CORRECT).await
}

#[tribunal::test(calls = 10, faults = "crash", deadline_s = 60, expected = "violated")]
async fn without_recovery(trial: Trial) -> Verdict {
    transfers(trial, || Bank { recovers: false, ..CORRECT }).await
}

#[tribunal::test(calls = 10, faults = "none", deadline_s = 60, expected = "violated")]
async fn under_read_committed(trial: Trial) -> Verdict {
    transfers(trial, || Bank { isolation: "READ COMMITTED", ..CORRECT }).await
}

async fn transfers(trial: Trial, bank: fn() -> Bank) -> Verdict {
    let service = trial.node("bank");
    let servers = [postgres(&trial, SERVERS[0]).await, postgres(&trial, SERVERS[1]).await];
    service.serve(move |address| bank().serve(address));

    // Each transfer has its own id. Its accounts are random, and its amount is too.
    let ops = || sequence(|id| (Just(id), 0..2_u8, 0..2_u8, 1..20_u8));
    let history = trial.clients(3, ops, transfer).await;
    trial.heal().await;
    for server in &servers {
        server.wait_for_command(shell("pg_isready -h localhost -U postgres")).await;
    }
    // Recovery needs a few rounds.
    sleep(Duration::from_secs(10)).await;

    let mut total = 0;
    for host in SERVERS {
        if let [id, ..] = &column(host, "SELECT gid FROM pg_prepared_xacts").await[..] {
            return Verdict::violated("bank", "stuck", format!("{host} still holds transfer {id}"));
        }
        let sum = column(host, "SELECT sum(balance)::text FROM accounts").await;
        total += sum[0].parse::<i32>().unwrap();
    }
    let committed = column(SERVERS[0], "SELECT id FROM decisions WHERE commits").await;
    for operation in history.operations() {
        let id = operation.op.0.to_string();
        if matches!(operation.outcome, Outcome::Ok(())) && !committed.contains(&id) {
            return Verdict::violated("bank", "lost", format!("transfer {id} was acknowledged"));
        }
    }
    match total {
        400 => Verdict::Holds,
        _ => Verdict::violated("bank", "lost update", format!("the total is {total}, not 400")),
    }
}

async fn transfer(
    client: Client,
    (id, from, to, amount): (u32, u8, u8, u8),
) -> Result<(), Failure> {
    let (mut stream, mut response) = (TcpStream::connect(client.servers[0]).await?, String::new());
    stream.write_all(format!("{id} {from} {to} {amount}\n").as_bytes()).await?;
    stream.read_to_string(&mut response).await?;
    match &*response {
        "committed" => Ok(()),
        "aborted" => Err(Failure::Fail(response)),
        _ => Err(Failure::Info(response)),
    }
}

async fn column(host: &str, query: &str) -> Vec<String> {
    let rows = connect(host).await.unwrap().query(query, &[]).await.unwrap();
    rows.iter().map(|row| row.get(0)).collect()
}

/// Starts a server with two accounts of 100. Its setup runs once, not for each case.
async fn postgres(trial: &Trial, name: &str) -> Machine {
    let machine = trial.node(name);
    machine
        .setup(shell(&format!(
            "set -e
            initdb -D data -U postgres -A trust --no-locale --no-sync
            echo 'host all all all trust' >>data/pg_hba.conf
            fast=recovery_init_sync_method=syncfs # most builds since release 14 have this
            if postgres -D data -c $fast -C port; then echo $fast >>data/postgresql.conf; fi
            echo '{SCHEMA}; INSERT INTO accounts VALUES (0, 100), (1, 100)' |
                postgres --single -D data -c exit_on_error=on postgres"
        )))
        .await;
    // A power loss can damage the lock file, and the server then refuses to start.
    machine.run(shell(
        "rm -f data/postmaster.pid
        exec postgres -D data -h '*' -k '' -c max_prepared_transactions=20 \
            -c shared_buffers=1MB -c max_files_per_process=100",
    ));
    machine.wait_for_output("ready to accept connections").await;
    machine
}

/// Returns a command that runs a script with PostgreSQL's programs on its `PATH`.
fn shell(script: &str) -> Command {
    let installed = || {
        let releases = std::fs::read_dir("/usr/lib/postgresql").into_iter().flatten().flatten();
        releases
            .map(|release| release.path().join("bin").display().to_string())
            .max()
            .unwrap_or_default()
    };
    let bin = std::env::var("POSTGRES_BIN").unwrap_or_else(|_| installed());
    let mut command = Command::new("sh");
    command.args(["-c", script]).env("PATH", format!("{bin}:/usr/bin:/bin"));
    command
}
