//! PostgreSQL trials: isolation levels, row locks, advisory locks and prepared transactions.

mod prepared;

use super::Ask;
use crate::trials::{Server, Trial};
use crate::verb::on;
use crate::workload::Access;
use crate::{Counter, Failure, Guarded, LEASE, Lists, Place, Plan, Service, Value, json};
use rustix::process::getuid;
use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;
use std::time::Duration;
use tokio_postgres::error::SqlState;
use tokio_postgres::{Client, Error, NoTls, SimpleQueryMessage};

/// The owner of the database, and the OS user that the server runs as.
const USER: &str = "postgres";

pub(crate) fn run(trial: &Trial, plan: &Plan) -> Option<u8> {
    let level = |name, held_to, beyond| Transactions { name, held_to, beyond };
    Some(match trial.name {
        "postgres_read_committed" => {
            let asks = level("READ COMMITTED", "read-committed", Some("snapshot-isolation"));
            on(trial, &Postgres(asks), plan)
        }
        "postgres_repeatable_read" => {
            let asks = level("REPEATABLE READ", "snapshot-isolation", Some("serializable"));
            on(trial, &Postgres(asks), plan)
        }
        "postgres_serializable" => {
            on(trial, &Postgres(level("SERIALIZABLE", "serializable", None)), plan)
        }
        "postgres_row_lock" => on(trial, &Postgres(RowLock), plan),
        "postgres_advisory_lock" => {
            // The critical section must outlast a server restart.
            on(trial, &Postgres(AdvisoryLock(Guarded::taking(Duration::from_secs(3)))), plan)
        }
        "postgres_prepared" => on(trial, &prepared::Bank::default(), plan),
        _ => return None,
    })
}

/// A PostgreSQL server with the workload `A`.
struct Postgres<A>(A);

/// Runs `initdb` in `data`, as the user that will own the database.
fn initialize(data: &Path) -> io::Result<()> {
    let program = Server::Postgres.program().with_file_name("initdb");
    let mut command = Command::new("setpriv");
    if getuid().is_root() {
        command.args(["--reuid", USER, "--regid", USER, "--init-groups"]);
    }
    command.arg(program).args(["--username", USER, "--auth", "trust", "--no-sync"]);
    command.args(["--encoding", "UTF8", "--locale", "C", "--pgdata"]).arg(data);
    let output = command.current_dir(data.parent().unwrap_or(data)).output()?;
    if output.status.success() {
        return Ok(());
    }
    let said = String::from_utf8_lossy(&output.stderr);
    Err(io::Error::other(format!("initdb: {}", said.lines().last().unwrap_or_default())))
}

/// Returns the command that starts a server. The first call creates the database.
fn server(place: &Place) -> io::Result<Command> {
    let data = place.folder.join("data");
    if !data.exists() {
        initialize(&data)?;
    }
    let mut command = Command::new(Server::Postgres.program());
    command.arg("-D").arg(data).args(["-p", &place.port.to_string()]);
    command.args(["-c", "listen_addresses=127.0.0.1", "-c", "unix_socket_directories="]);
    // By default, crash recovery syncs a thousand files one by one; `syncfs` is a single call.
    command.args(["-c", "recovery_init_sync_method=syncfs", "-c", "max_prepared_transactions=64"]);
    command.current_dir(&place.folder);
    Ok(command)
}

/// PostgreSQL refuses to run as root.
fn user() -> Option<&'static str> {
    getuid().is_root().then_some(USER)
}

fn version() -> Command {
    let mut command = Command::new(Server::Postgres.program());
    command.arg("--version");
    command
}

async fn connect(server: SocketAddr) -> Result<Client, Error> {
    let (host, port) = (server.ip(), server.port());
    let address = format!("host={host} port={port} user={USER} dbname={USER}");
    let (client, connection) = tokio_postgres::connect(&address, NoTls).await?;
    tokio::task::spawn_local(async move {
        // The client sees connection errors in its next request.
        let _ended = connection.await;
    });
    Ok(client)
}

impl<A: Ask<Client>> Service for Postgres<A> {
    type Op = A::Op;
    type Client = Client;

    fn command(&self, place: &Place) -> io::Result<Command> {
        server(place)
    }

    async fn connect(&self, server: SocketAddr) -> Result<Client, Failure> {
        Ok(connect(server).await?)
    }

    async fn call(&self, client: &mut Client, op: &A::Op) -> Result<Value, Failure> {
        self.0.ask(client, op).await
    }

    fn user(&self) -> Option<&str> {
        user()
    }

    fn version(&self) -> Option<Command> {
        Some(version())
    }

    fn patience(&self) -> Duration {
        self.0.patience()
    }

    fn judge(&self) -> String {
        self.0.judge()
    }

    fn beyond(&self) -> Option<String> {
        self.0.beyond()
    }

    async fn prepare(&self, server: SocketAddr) -> Result<(), Failure> {
        let tables = "CREATE TABLE lists (key bigint PRIMARY KEY, elements bigint[] NOT NULL);
                      CREATE TABLE total (total bigint NOT NULL);
                      INSERT INTO total VALUES (0);";
        Ok(connect(server).await?.batch_execute(tables).await?)
    }
}

/// Runs a statement and returns the first column of its first row.
async fn first(client: &Client, statement: &str) -> Result<Option<String>, Error> {
    let rows = client.simple_query(statement).await?;
    Ok(rows.iter().find_map(|row| match row {
        SimpleQueryMessage::Row(row) => row.get(0).map(str::to_owned),
        _ => None,
    }))
}

/// Runs `work` between BEGIN and COMMIT.
async fn transaction<T>(
    client: &Client,
    level: &str,
    work: impl AsyncFnOnce() -> Result<T, Error>,
) -> Result<T, Failure> {
    let before = async {
        client.batch_execute(&format!("BEGIN ISOLATION LEVEL {level}")).await?;
        work().await
    };
    // An error before COMMIT is a definite failure.
    let told = match before.await {
        Ok(told) => told,
        Err(error) if is_conflict(&error) => {
            client
                .batch_execute("ROLLBACK")
                .await
                .map_err(|error| Failure::from(error).before())?;
            return Err(Failure::Fail(error.to_string()));
        }
        Err(error) => return Err(Failure::from(error).before()),
    };
    match client.batch_execute("COMMIT").await {
        Err(error) if is_conflict(&error) => Err(Failure::Fail(error.to_string())),
        committed => Ok(committed.map(|()| told)?),
    }
}

/// Returns `true` if the server aborted the transaction because of a conflict.
fn is_conflict(error: &Error) -> bool {
    let conflicts = [SqlState::T_R_SERIALIZATION_FAILURE, SqlState::T_R_DEADLOCK_DETECTED];
    error.code().is_some_and(|code| conflicts.contains(code))
}

/// Transactions on lists, at one isolation level.
struct Transactions {
    name: &'static str,
    /// Elle's name for the level that the manual guarantees.
    held_to: &'static str,
    /// The next stronger level, which it does not guarantee.
    beyond: Option<&'static str>,
}

impl Transactions {
    async fn access(client: &Client, access: &Access) -> Result<Value, Error> {
        let (what, key, value) = access;
        if let Some(value) = value {
            let append = format!(
                "INSERT INTO lists VALUES ({key}, ARRAY[{value}]) ON CONFLICT (key) \
                 DO UPDATE SET elements = lists.elements || EXCLUDED.elements"
            );
            client.batch_execute(&append).await?;
            return Ok(json!([what, key, value]));
        }
        let read = format!("SELECT elements FROM lists WHERE key = {key}");
        // `{1,2,3}`
        let list = first(client, &read).await?.unwrap_or_default();
        let elements = list.trim_matches(['{', '}']).split(',');
        let elements: Vec<i64> = elements.filter_map(|element| element.parse().ok()).collect();
        Ok(json!([what, key, elements]))
    }
}

impl Ask<Client> for Transactions {
    type Op = Lists;

    async fn ask(&self, client: &mut Client, op: &Lists) -> Result<Value, Failure> {
        let Lists::Txn(accesses) = op;
        let work = async || {
            let mut told = Vec::with_capacity(accesses.len());
            for access in accesses {
                told.push(Self::access(client, access).await?);
            }
            Ok(told)
        };
        transaction(client, self.name, work).await.map(Value::Array)
    }

    fn judge(&self) -> String {
        format!("--txn list-append --isolation {}", self.held_to)
    }

    fn beyond(&self) -> Option<String> {
        self.beyond.map(|level| format!("--txn list-append --isolation {level}"))
    }
}

/// A counter that is read and written in one transaction, which locks its row.
struct RowLock;

impl Ask<Client> for RowLock {
    type Op = Counter;

    async fn ask(&self, client: &mut Client, op: &Counter) -> Result<Value, Failure> {
        let Counter::FetchAndAdd(amount) = op;
        let work = async || {
            let total = first(client, "SELECT total FROM total FOR UPDATE").await?;
            let total: i64 = total.and_then(|total| total.parse().ok()).unwrap_or_default();
            let update = format!("UPDATE total SET total = {}", total + amount);
            client.batch_execute(&update).await?;
            Ok(total)
        };
        transaction(client, "READ COMMITTED", work).await.map(|total| json!(total))
    }
}

/// An external counter protected by a session-level advisory lock.
struct AdvisoryLock(Guarded);

impl Ask<Client> for AdvisoryLock {
    type Op = Counter;

    async fn ask(&self, client: &mut Client, op: &Counter) -> Result<Value, Failure> {
        let Counter::FetchAndAdd(amount) = op;
        let lock = client.batch_execute("SELECT pg_advisory_lock(1)").await;
        lock.map_err(|error| Failure::from(error).before())?;
        let told = self.0.add(*amount, 0).await;
        // If this fails, the session has ended, which also releases the lock.
        let _released = client.batch_execute("SELECT pg_advisory_unlock(1)").await;
        told
    }

    fn patience(&self) -> Duration {
        LEASE * 3
    }
}
