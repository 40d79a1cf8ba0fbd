//! Runs transactions over lists, with one run of a SQL client such as `psql` for each.
//!
//! - `steps`: draws a transaction from a line of the plan
//! - `sql`: writes it as SQL, and finds its results in the client's output
//! - `dialect`: checks before the faults that those results can be trusted
//! - `appends`: finds the committed appends that a final read lacks
//!
//! A *marker* is a statement that selects a constant, and one stands on each side of `COMMIT`.
//! `dialect` has checked that the client stops at its first error, so the outcome is:
//!
//! - *committed* if the client has printed the marker after `COMMIT`.
//! - *aborted* if the client has failed without sending the marker before `COMMIT`. This is read
//!   from its traffic and not from its output, because a client may send statements ahead, or print
//!   nothing after an error.
//! - *unknown* otherwise.

pub(super) mod appends;
mod dialect;
mod sql;
mod steps;

pub(super) use dialect::Dialect;

use super::Run;
use super::ended::Ended;
use super::plan::Line;
use super::uncounted::{Cause, NO_VALUE, Uncounted};
use crate::config::transactions::Transactions;
use node::NodeId;
use serde_json::{Value, json};
use service::driver::{CallRole, Role};
use sql::Sql;
use std::collections::BTreeSet;
use std::future::pending;
use std::time::Duration;
use steps::{Plan, Step};
use tokio::io::AsyncWriteExt as _;
use tokio::net::unix::pipe::pipe;
use tokio::time::sleep;

/// How long a transaction may take, unless the file has a `call_timeout`. It may wait for locks,
/// and servers commonly look for a deadlock only after a second.
const TIMEOUT: Duration = Duration::from_secs(5);
/// The number of steps that get one timeout. A final read has a step for every list, so its limit
/// is a multiple of the timeout.
const STEPS_PER_TIMEOUT: usize = 20;
/// The function of a transaction in the history.
const FUNCTION: &str = "txn";

/// One transaction of the history.
pub(super) struct Transaction<'a> {
    run: &'a Run<'a>,
    server: NodeId,
    plan: Plan,
}

impl<'a> Transaction<'a> {
    pub(super) fn new(run: &'a Run<'a>, by: Role, line: Line) -> Self {
        let assignment = line.assignment.expect("a file with transactions has `servers`");
        let is_update = assignment.role == CallRole::Update;

        let mut plan = Plan::draw(line.number, run.seed_of(line.number), is_update);
        // Only a read shows the order of a list's appends, or that one is lost.
        let keys = (by == Role::Final && !is_update).then(|| run.appended_keys());
        if let Some(keys) = keys.filter(|keys| !keys.is_empty()) {
            plan = Plan::of(keys.into_iter().map(|key| Step::Read { key }).collect());
        }
        Self { run, server: assignment.server, plan }
    }

    /// Returns the history's line for its start.
    pub(super) fn invocation(&self) -> String {
        json!({ "type": "invoke", "f": FUNCTION, "value": self.plan.to_json(&[]) }).to_string()
    }

    /// Runs it, and returns the history's line for its end.
    pub(super) async fn perform(&self, client: Option<u16>) -> String {
        let sql = Sql::of(self.run.transactions(), &self.plan);
        let ended = self.run.execute_sql(client, self.server, &sql).await;
        let is_aborted = ended.as_ref().is_ok_and(|ended| self.dialect().is_aborted(ended));

        let result = ended.and_then(|ended| self.lists(&ended));
        self.run.note_result(FUNCTION, NO_VALUE, result.as_ref().err());
        let completion = match result {
            Ok(lists) => json!({ "type": "ok", "value": self.plan.to_json(&lists) }),
            Err(why) if is_aborted => json!({ "type": "fail", "error": why.text }),
            Err(why) => json!({ "type": "info", "error": why.text }),
        };
        completion.to_string()
    }

    /// Returns the result of each read, if the transaction has certainly committed.
    fn lists(&self, ended: &Ended) -> Result<Vec<Vec<i64>>, Uncounted> {
        ended.check()?;

        let unfamiliar = |flaw| Uncounted { text: flaw, cause: Cause::Unfamiliar };
        self.dialect().lists(ended, self.plan.reads()).map_err(unfamiliar)
    }

    fn dialect(&self) -> &Dialect {
        self.run.dialect.get().expect("the samples come before the clients")
    }
}

impl Run<'_> {
    fn transactions(&self) -> &Transactions {
        self.workload.transactions.as_ref().expect("the file has transactions")
    }

    /// Returns the keys to which a transaction has tried to append.
    fn appended_keys(&self) -> BTreeSet<u64> {
        let history = self.history.borrow();
        let steps = history.entries.iter().filter_map(|entry| entry.fields["value"].as_array());
        // An append is written as `["append", key, value]`.
        let key = |step: &Value| if step[0] == "append" { step[1].as_u64() } else { None };
        steps.flatten().filter_map(key).collect()
    }

    /// Runs the SQL client to its end, and feeds it the statements.
    async fn execute_sql(
        &self,
        client: Option<u16>,
        server: NodeId,
        sql: &Sql,
    ) -> Result<Ended, Uncounted> {
        let pipe = pipe().and_then(|(writer, reader)| Ok((writer, reader.into_blocking_fd()?)));
        let (mut writer, reader) = match pipe {
            Ok(ends) => ends,
            Err(error) => return self.driver.refuse(format!("no pipe for SQL: {error}")).await,
        };

        // This function keeps the read end open, so a write cannot fail even if the client has
        // exited.
        let feed = async {
            _ = writer.write_all(sql.head.as_bytes()).await;
            if !sql.pause.is_zero() {
                sleep(sql.pause).await;
            }
            _ = writer.write_all(sql.tail.as_bytes()).await;
            drop(writer);
            pending().await
        };
        let command = self.command_at(&self.transactions().run, server);
        let recorded = async {
            tokio::select! {
                biased;
                never = feed => never,
                recorded = self.driver.commands().exec_fed(client, &command, &reader) => recorded,
            }
        };

        let limit = self.system.file.call_timeout.as_ref().map_or(TIMEOUT, |time| time.get_ref().0);
        let limit = limit * sql.steps.div_ceil(STEPS_PER_TIMEOUT) as u32;
        let is_read = true;
        self.await_end("run", limit + sql.pause, is_read, recorded).await
    }
}
