//! Checks before the faults that a SQL client's output can be trusted, and learns its wording.
//!
//! One transaction reads a new list, appends to it twice, and reads it again. A second one reads it
//! once more, which shows that the first has committed. A third has a mistake, at which the client
//! must stop with an error. A fourth appends and rolls back, which must leave nothing. None of them
//! is part of the history, and they have lists of their own.

use super::sql::{self, Sql};
use super::steps::{Plan, Step};
use crate::workload::Run;
use crate::workload::ended::Ended;
use crate::workload::samples::ELECTION_TIME;
use explorer::output::one_line;
use node::NodeId;
use service::driver::{Fact, masked};
use std::time::Duration;
use tokio::time::sleep;

/// The key of the first attempt. Those of a case are lower.
const FIRST_KEY: u64 = 1_000_000;
/// The values to append. They descend, so that a read which sorts them is noticed.
const VALUES: [u64; 2] = [2, 1];
/// The pause once every server has failed.
const PAUSE: Duration = Duration::from_secs(1);

const BARE_OUTPUT: &str =
    "It must print only the selected values, as with `psql -At` or `mysql -N`";
const NO_TRANSACTION: &str = "It needs a `BEGIN` or a `START TRANSACTION`, because \
    `SET TRANSACTION` only sets the level. The table must support transactions too, unlike one \
    of MyISAM";
const UNREADABLE: &str = "the statements of `run` cannot be read on the network, so no transaction \
    is known to have aborted, and reads of aborted data go unnoticed. Turn off TLS and compression";

/// How a SQL client words its results.
pub(in crate::workload) struct Dialect {
    /// What it prints for a list that does not exist, such as `NULL`.
    missing: String,
    /// The words that it prints to standard error during a successful transaction.
    remarks: Vec<String>,
    /// Whether its statements can be read on the network, unlike with TLS.
    is_readable: bool,
}

impl Dialect {
    /// Takes the samples. An error says what the file must change.
    pub(in crate::workload) async fn learn(run: &Run<'_>) -> Result<Self, String> {
        let FirstCommit { server, key, ended } = first_commit(run).await?;

        let outputs = sql::outputs_of_reads(&String::from_utf8_lossy(&ended.output.stdout));
        let Some([missing, _]) = outputs.and_then(|outputs| <[_; 2]>::try_from(outputs).ok())
        else {
            return Err(format!(
                "`run` {} at the end of a transaction. {BARE_OUTPUT}",
                ended.printed()
            ));
        };
        let is_readable = sql::has_sent_commit(&ended.sent);
        let dialect = Self { missing, remarks: ended.remarks().words, is_readable };
        if !is_readable {
            run.driver.evidence().add_fact(Fact::doubtful("outputs", UNREADABLE));
        }

        let expected = Vec::from(VALUES.map(|value| value as i64));
        let lists =
            dialect.lists(&ended, 2).map_err(|flaw| format!("`run` {flaw}. {BARE_OUTPUT}"))?;
        if let Some(list) = sql::parse_list(&dialect.missing).filter(|list| !list.is_empty()) {
            return Err(format!("`read` must print one list, but prints {list:?} for a new key"));
        }
        if lists[1] != expected {
            return Err(format!(
                "after appending {expected:?} to a new list, a transaction reads {:?}. `append` \
                 must create the list and keep its numbers apart, and `read` must print them in \
                 order",
                lists[1]
            ));
        }

        dialect.check_commit(run, server, key, &expected).await?;
        check_mistake(run, server).await?;
        // Cases learn nothing from this sample, so only the first run pays for it.
        if run.driver.seed().is_none() {
            dialect.check_rollback(run, server, key).await?;
        }
        Ok(dialect)
    }

    /// Returns whether a transaction has certainly not committed: the client has failed, and its
    /// readable traffic shows that it never sent the marker that precedes `COMMIT`.
    pub(super) fn is_aborted(&self, ended: &Ended) -> bool {
        self.is_readable && !ended.output.status.success() && !sql::has_sent_commit(&ended.sent)
    }

    /// Returns the results of a committed transaction's reads. An error completes a sentence about
    /// the client.
    pub(super) fn lists(&self, ended: &Ended, reads: usize) -> Result<Vec<Vec<i64>>, String> {
        // An unusual warning on standard error may mean that the transaction did not really commit.
        if ended.remarks().words != self.remarks {
            return Err(unlike_a_success(ended));
        }
        self.parse_reads(ended, reads)
    }

    /// Like [`lists`](Self::lists), but ignores standard error.
    fn parse_reads(&self, ended: &Ended, reads: usize) -> Result<Vec<Vec<i64>>, String> {
        let outputs = sql::outputs_of_reads(&String::from_utf8_lossy(&ended.output.stdout));
        let Some(outputs) = outputs.filter(|outputs| outputs.len() == reads) else {
            return Err(unlike_a_success(ended));
        };

        let parse = |output: &String| match sql::parse_list(output) {
            _ if *output == self.missing => Ok(Vec::new()),
            Some(list) => Ok(list),
            None => Err(format!("prints `{}` for a list", one_line(&masked(output)))),
        };
        outputs.iter().map(parse).collect()
    }

    /// Checks that a second transaction reads what the first has appended.
    async fn check_commit(
        &self,
        run: &Run<'_>,
        server: NodeId,
        key: u64,
        expected: &[i64],
    ) -> Result<(), String> {
        let sql = Sql::of(run.transactions(), &Plan::of(vec![Step::Read { key }]));
        let deadline = run.driver.now() + ELECTION_TIME;

        // The server may send reads to a replica that lags.
        loop {
            let ended = run.execute_sql(None, server, &sql).await.map_err(|why| why.text);
            let instead = match ended.and_then(|ended| self.lists(&ended, 1)) {
                Ok(lists) if lists[0] == expected => return Ok(()),
                Ok(lists) => format!("reads {:?}", lists[0]),
                Err(why) => why,
            };
            if run.driver.now() >= deadline {
                return Err(format!(
                    "after a transaction has appended {expected:?}, the next one {instead}"
                ));
            }
            sleep(PAUSE).await;
        }
    }

    /// Checks that `begin` opens a transaction, with the keys after `key`.
    ///
    /// Otherwise each statement commits by itself, and the database would be blamed for the
    /// anomalies. For example, PostgreSQL only warns about a `SET TRANSACTION` without `BEGIN`.
    async fn check_rollback(
        &self,
        run: &Run<'_>,
        server: NodeId,
        mut key: u64,
    ) -> Result<(), String> {
        let deadline = run.driver.now() + ELECTION_TIME;

        loop {
            key += 1;
            let sql = Sql::with_rollback(run.transactions(), key, VALUES[0]);
            let ended = run.execute_sql(None, server, &sql).await;
            let ended = ended.and_then(|ended| ended.check().map(|()| ended));

            // Two transactions print a warning twice, so standard error is not compared.
            let lists = ended.map_err(|why| why.text).and_then(|ended| self.parse_reads(&ended, 1));
            match lists {
                Ok(lists) if lists[0].is_empty() => return Ok(()),
                Ok(lists) => {
                    return Err(format!(
                        "`begin` opens no transaction: after an append to a new list and a \
                         `ROLLBACK`, the list is {:?}. {NO_TRANSACTION}",
                        lists[0]
                    ));
                }
                Err(why) if run.driver.now() >= deadline => {
                    return Err(format!("in a transaction that rolls back, `run` {why}"));
                }
                Err(_) => sleep(PAUSE).await,
            }
        }
    }
}

fn unlike_a_success(ended: &Ended) -> String {
    format!("{}, unlike a success", ended.printed())
}

/// The first transaction that has committed.
struct FirstCommit {
    server: NodeId,
    /// The list to which it has appended.
    key: u64,
    ended: Ended,
}

/// Repeats the first transaction until a server accepts it.
async fn first_commit(run: &Run<'_>) -> Result<FirstCommit, String> {
    let deadline = run.driver.now() + ELECTION_TIME;
    let mut key = FIRST_KEY;

    loop {
        let mut failures = String::new();
        for server in run.driver.calls().servers() {
            // A failed attempt may have taken effect.
            key += 1;
            let appends = VALUES.map(|value| Step::Append { key, value });
            let steps = [&[Step::Read { key }][..], &appends, &[Step::Read { key }]].concat();

            let sql = Sql::of(run.transactions(), &Plan::of(steps));
            let ended = run.execute_sql(None, server, &sql).await;
            match ended.and_then(|ended| ended.check().map(|()| ended)) {
                Ok(ended) => return Ok(FirstCommit { server, key, ended }),
                Err(why) => {
                    failures += &format!("\n  on {}, `run` {}", run.driver.name(server), why.text)
                }
            }
        }

        if run.driver.now() >= deadline {
            return Err(format!("no server commits a transaction, even without faults{failures}"));
        }
        sleep(PAUSE).await;
    }
}

/// Checks that the client stops at an error. Otherwise a failed commit would look like a successful
/// one.
async fn check_mistake(run: &Run<'_>, server: NodeId) -> Result<(), String> {
    let ended = run.execute_sql(None, server, &Sql::with_mistake()).await;
    let has_stopped = |ended: Ended| {
        !ended.output.status.success() && !sql::has_passed_commit(&ended.output.stdout)
    };

    if ended.is_ok_and(has_stopped) {
        return Ok(());
    }
    Err("`run` must stop at its first failed statement, and exit with an error. `psql` needs \
         `-v ON_ERROR_STOP=1` for that, and `mysql` must not have `--force`"
        .to_owned())
}
