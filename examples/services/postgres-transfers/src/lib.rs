//! A service that moves money between two PostgreSQL servers, with two-phase commit.
//!
//! Each transfer's fate is one row of the table `decisions` on the first server. Whoever inserts
//! that row first decides: the transfer itself once both servers have prepared, or else recovery.
//! So the service has no state of its own.

use std::error::Error;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{sleep, timeout};
use tokio_postgres::{Client, NoTls};

pub type Result<T> = std::result::Result<T, Box<dyn Error + Send + Sync>>;

/// The tables of each server.
pub const SCHEMA: &str = "CREATE TABLE accounts (id int PRIMARY KEY, balance int NOT NULL); \
    CREATE TABLE decisions (id text PRIMARY KEY, commits bool NOT NULL)";

/// The time between two rounds of recovery, and the time limit of a round or a transfer.
const RECOVERY_INTERVAL: Duration = Duration::from_secs(2);
const TIME_LIMIT: Duration = Duration::from_secs(3);

pub struct Bank {
    /// The host names of the two servers.
    pub servers: [&'static str; 2],
    /// The isolation level of transfers, such as `REPEATABLE READ`.
    pub isolation: &'static str,
    pub recovers: bool,
}

/// Connects to a server. The server ends a transaction whose client has vanished.
pub async fn connect(host: &str) -> Result<Client> {
    let options = "-c lock_timeout=500 -c idle_in_transaction_session_timeout=3000";
    let mut config = tokio_postgres::Config::new();
    let (client, connection) =
        config.host(host).user("postgres").options(options).connect(NoTls).await?;
    tokio::spawn(connection);
    Ok(client)
}

impl Bank {
    /// Serves lines of the form `ID FROM TO AMOUNT`. `FROM` is an account on the first server, and
    /// `TO` one on the second.
    pub async fn serve(self, address: SocketAddr) -> Result<()> {
        let (bank, listener) = (Arc::new(self), TcpListener::bind(address).await?);
        if bank.recovers {
            tokio::spawn(bank.clone().keep_recovering());
        }
        loop {
            tokio::spawn(bank.clone().respond(listener.accept().await?.0));
        }
    }

    async fn respond(self: Arc<Self>, stream: TcpStream) -> Result<()> {
        let (mut stream, mut line) = (BufReader::new(stream), String::new());
        stream.read_line(&mut line).await?;
        let numbers: Vec<i32> = line.split_whitespace().flat_map(str::parse).collect();
        let [id, from, to, amount] = numbers[..] else { return Err("a malformed request".into()) };
        let transfer = self.transfer(id, [(from, -amount), (to, amount)]);
        let response = match timeout(TIME_LIMIT, transfer).await? {
            Ok(true) => "committed".to_owned(),
            Ok(false) => "aborted".to_owned(),
            Err(error) => error.to_string(),
        };
        Ok(stream.write_all(response.as_bytes()).await?)
    }

    /// Changes one account on each server, and returns whether that was committed.
    async fn transfer(&self, id: i32, changes: [(i32, i32); 2]) -> Result<bool> {
        let id = id.to_string();
        let servers = [connect(self.servers[0]).await?, connect(self.servers[1]).await?];
        // Nothing is prepared until both changes have succeeded, so a conflict needs no cleanup.
        for (server, (account, amount)) in servers.iter().zip(changes) {
            server.batch_execute(&format!("BEGIN ISOLATION LEVEL {}", self.isolation)).await?;
            let select = "SELECT balance FROM accounts WHERE id = $1";
            let balance = server.query_one(select, &[&account]).await?.get::<_, i32>(0) + amount;
            let update = "UPDATE accounts SET balance = $2 WHERE id = $1";
            server.execute(update, &[&account, &balance]).await?;
        }
        for server in &servers {
            server.batch_execute(&format!("PREPARE TRANSACTION '{id}'")).await?;
        }
        let commits = decide(&servers[0], &id, true).await?;
        for server in &servers {
            finish(server, &id, commits).await?;
        }
        Ok(commits)
    }

    async fn keep_recovering(self: Arc<Self>) {
        loop {
            sleep(RECOVERY_INTERVAL).await;
            // The next round retries whatever fails in this one.
            let _ = timeout(TIME_LIMIT, self.recover()).await;
        }
    }

    /// Finishes the transfers that have been prepared for a while. Undecided ones are aborted.
    async fn recover(&self) -> Result<()> {
        const STALE: &str =
            "SELECT gid FROM pg_prepared_xacts WHERE prepared < now() - '1s'::interval";
        let servers = [connect(self.servers[0]).await?, connect(self.servers[1]).await?];
        for server in &servers {
            for row in server.query(STALE, &[]).await? {
                let commits = decide(&servers[0], row.get(0), false).await?;
                finish(server, row.get(0), commits).await?;
            }
        }
        Ok(())
    }
}

/// Proposes a transfer's fate, and returns the proposal that came first.
async fn decide(first: &Client, id: &str, commits: bool) -> Result<bool> {
    let propose = "INSERT INTO decisions VALUES ($1, $2) \
        ON CONFLICT (id) DO UPDATE SET id = $1 RETURNING commits";
    Ok(first.query_one(propose, &[&id, &commits]).await?.get(0))
}

async fn finish(server: &Client, id: &str, commits: bool) -> Result<()> {
    let verb = if commits { "COMMIT" } else { "ROLLBACK" };
    Ok(server.batch_execute(&format!("{verb} PREPARED '{id}'")).await?)
}
