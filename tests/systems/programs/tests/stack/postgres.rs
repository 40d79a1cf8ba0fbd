//! PostgreSQL: durability, isolation and indexes, alone and with a standby.

use crate::wire::{Connection, query_when_ready};
use crate::{keeps_inserts, shell};
use std::time::Duration;
use tokio::time::sleep;
use tribunal::checkers::isolation::{Level, ListOp, list_append};
use tribunal::prelude::{Just, Outcome, Strategy, Verdict, any};
use tribunal::proptest::collection::vec;
use tribunal::proptest::{option, prop_oneof};
use tribunal::service::{keep_connection, sequence};
use tribunal::{Client, Failure, Machine, Trial};

/// Recovery syncs every file, so this drops the template databases, and lets recent releases sync
/// the whole disk at once.
const INITDB: &str = "
    initdb -D data -U postgres -A trust --no-locale -E UTF8 --no-sync
    printf 'host %s all all trust\\n' all replication >>data/pg_hba.conf
    fast=recovery_init_sync_method=syncfs
    if postgres -D data -c $fast -C port; then echo $fast >>data/postgresql.conf; fi
    printf 'max_connections = 20\\nmax_files_per_process = 100\\n' >>data/postgresql.conf
    postgres --single -D data -c exit_on_error=on postgres <<END
UPDATE pg_database SET datistemplate = false
DROP DATABASE template0
DROP DATABASE template1
CREATE TABLE numbers (n int, pad char(500) DEFAULT '')
$(seq -f 'CREATE TABLE numbers%g () INHERITS (numbers) WITH (fillfactor = 10)' 0 9)
CREATE TABLE lists (k int PRIMARY KEY, v text)
CREATE TABLE counters (k int PRIMARY KEY, hits int, pad char(150)) WITH (fillfactor = 10)
INSERT INTO counters SELECT generate_series(1, 600), 0, ''
END";

/// The numbers that are in all ten tables.
const ALL_NUMBERS: &str = "SELECT n FROM numbers GROUP BY n HAVING count(*) = 10 ORDER BY n";

async fn set_up(trial: &Trial, name: &str) -> Machine {
    let machine = trial.node(name);
    machine.setup(shell(&format!("set -e; {INITDB}"))).await;
    machine
}

/// A power loss can damage the lock file, and the server then refuses to start. Small buffers make
/// it start sooner.
async fn run(machine: &Machine, settings: &str) {
    machine.run(shell(&format!(
        "rm -f data/postmaster.pid; exec postgres -D data -h '*' -p 7000 -k '' \
         -c shared_buffers=1MB -c log_error_verbosity=terse {settings}"
    )));
    machine.wait_for_output("ready to accept").await;
}

async fn start(trial: &Trial, settings: &str) -> Machine {
    let machine = set_up(trial, "db").await;
    run(&machine, settings).await;
    machine
}

async fn connect(client: Client) -> Result<Connection, Failure> {
    Connection::open(client.servers[0]).await
}

/// Inserts a number into ten tables, each time on a new page, or else makes a checkpoint.
async fn insert(connection: &mut Connection, number: Option<u32>) -> Result<(), Failure> {
    let insert = |number| {
        (0..10).map(|table| format!("INSERT INTO numbers{table} VALUES ({number});")).collect()
    };
    connection.query(&number.map_or("CHECKPOINT".to_owned(), insert)).await.map(drop)
}

/// Checks that `reader` ends up with every acknowledged row. This share of the operations insert.
async fn inserts(trial: &Trial, share: f64, reader: &Machine) -> Verdict {
    let ops = move || sequence(move |number| option::weighted(share, Just(number)));
    let history = trial.clients(3, ops, keep_connection(connect, insert)).await;
    trial.heal().await;
    keeps_inserts(
        &history,
        |number| *number,
        &query_when_ready(reader.address(), ALL_NUMBERS).await,
    )
}

#[tribunal::test(seeds = 6, faults = "crash,power_loss", deadline_s = 60)]
async fn commits_survive(trial: Trial) -> Verdict {
    inserts(&trial, 0.9, &start(&trial, "").await).await
}

#[tribunal::test(faults = "crash,power_loss", deadline_s = 60, expected = "inserts / lost")]
async fn asynchronous_commits_are_lost(trial: Trial) -> Verdict {
    inserts(&trial, 0.9, &start(&trial, "-c synchronous_commit=off").await).await
}

#[tribunal::test(seeds = 100, deadline_s = 60)]
async fn all_faults(trial: Trial) -> Verdict {
    inserts(&trial, 0.9, &start(&trial, "").await).await
}

/// The standby starts as a copy of the primary's disk, and applies each commit before its reply.
#[tribunal::test(seeds = 100, deadline_s = 60, call_timeout = "3s")]
async fn with_a_standby(trial: Trial) -> Verdict {
    let (primary, standby) = (set_up(&trial, "primary").await, trial.node("standby"));
    let data = primary.folder().join("data");
    standby.setup(shell(&format!("cp -a {} . && touch data/standby.signal", data.display()))).await;
    run(&primary, "-c synchronous_standby_names='*' -c synchronous_commit=remote_apply").await;
    let source = "-c primary_conninfo='host=primary port=7000 user=postgres'";
    run(&standby, &format!("{source} -c wal_retrieve_retry_interval=200ms")).await;
    let verdict = inserts(&trial, 0.9, &primary).await;
    // Once the standby has applied one more commit, it has applied all earlier ones.
    query_when_ready(primary.address(), "INSERT INTO numbers VALUES (-1)").await;
    let [ours, theirs] =
        [primary, standby].map(|server| query_when_ready(server.address(), ALL_NUMBERS));
    assert_eq!(ours.await, theirs.await, "the standby has the primary's rows");
    verdict
}

/// Before 10.7, a checkpoint that is retried after a failed sync loses rows. The server waits a
/// second before it retries, so the faults must last longer than usual.
#[tribunal::test(calls = 12, faults = "failed_sync", fault_period = "10s", deadline_s = 60)]
async fn failed_syncs(trial: Trial) -> Verdict {
    inserts(&trial, 0.5, &start(&trial, "").await).await
}

type Transaction = Vec<ListOp<u32, u32>>;

/// Returns a strategy for the nth transaction. Three lists are in use at a time.
fn transaction(nth: u32) -> impl Strategy<Value = Transaction> {
    const TRANSACTIONS_PER_LIST: u32 = 3;
    let first = nth / TRANSACTIONS_PER_LIST;
    vec((any::<bool>(), first..first + 3), 2..4).prop_map(move |steps| {
        let step = |(value, (appends, key))| match appends {
            true => ListOp::Append(key, value),
            false => ListOp::Read(key, None),
        };
        (nth * 10..).zip(steps).map(step).collect()
    })
}

async fn transact(
    connection: &mut Connection,
    mut steps: Transaction,
) -> Result<Transaction, Failure> {
    const UPSERT: &str = "ON CONFLICT (k) DO UPDATE SET v = lists.v || ' ' || excluded.v";
    let all = async {
        connection.query("BEGIN ISOLATION LEVEL SERIALIZABLE").await?;
        let is_slow =
            steps.iter().any(|step| matches!(step, ListOp::Append(_, n) if n / 10 % 2 == 0));
        for (index, step) in steps.iter_mut().enumerate() {
            // Some transactions outlast several others.
            if is_slow && index == 1 {
                sleep(Duration::from_millis(300)).await;
            }
            match step {
                ListOp::Append(key, value) => {
                    let sql = format!("INSERT INTO lists VALUES ({key}, '{value}') {UPSERT}");
                    connection.query(&sql).await?;
                }
                ListOp::Read(key, list) => {
                    let rows =
                        connection.query(&format!("SELECT v FROM lists WHERE k = {key}")).await?;
                    *list = Some(rows.concat().split_whitespace().flat_map(str::parse).collect());
                }
            }
        }
        connection.query("COMMIT").await
    };
    let result = all.await;
    if let Err(Failure::Fail(_)) = result {
        connection.query("ROLLBACK").await?;
    }
    result.map(|_| steps)
}

/// Before 12.4, serializable transactions allow G2-item.
#[tribunal::test(
    calls = 200,
    faults = "none",
    fault_period = "40s",
    call_timeout = "20s",
    deadline_s = 60
)]
async fn serializable(trial: Trial) -> Verdict {
    start(&trial, "-c deadlock_timeout=20ms").await;
    let history = trial.clients(10, || sequence(transaction), keep_connection(connect, transact));
    list_append(&history.await).check(Level::SERIALIZABLE)
}

/// Updates the counters from some key on, or else builds an index and returns its number of rows.
async fn update_or_index(
    connection: &mut Connection,
    first: Option<u16>,
) -> Result<Vec<String>, Failure> {
    if let Some(key) = first {
        let sql = format!("UPDATE counters SET hits = hits + 1 WHERE k BETWEEN {key} AND 600");
        return connection.query(&sql).await;
    }
    if connection.query("SELECT pg_try_advisory_lock(0)").await? != ["t"] {
        return Err(Failure::Fail("another client builds the index".into()));
    }
    connection.query("REINDEX INDEX CONCURRENTLY counters_pkey").await?;
    let count = "SET LOCAL enable_seqscan = off; SELECT count(*) FROM counters WHERE k > 0";
    let count = connection.query(count).await?;
    connection.query("SELECT pg_advisory_unlock(0)").await.map(|_| count)
}

/// In 14.0 to 14.3, a concurrent index build misses rows that are updated meanwhile. The table is
/// larger than the buffers, so its scans make system calls, at which other sessions can run.
#[tribunal::test(
    calls = 100,
    faults = "none",
    fault_period = "50ms",
    call_timeout = "20s",
    deadline_s = 60
)]
async fn concurrent_index(trial: Trial) -> Verdict {
    start(&trial, "").await;
    let ops = || sequence(|_| prop_oneof![10 => (595..=600_u16).prop_map(Some), 1 => Just(None)]);
    let history = trial.clients(6, ops, keep_connection(connect, update_or_index)).await;
    for build in history.operations().iter().filter(|operation| operation.op.is_none()) {
        if let Outcome::Ok(count) = build.outcome
            && count != &["600"]
        {
            return Verdict::violated("index", "rows missing", format!("it has {count:?} of 600"));
        }
    }
    Verdict::Holds
}
