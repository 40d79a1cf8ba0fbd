//! The producers and consumers of the workload `kafka`.

use super::clients::{Clients, Reply, Session};
use super::lock;
use super::ops::KEYS;
use explorer::Verdict;
use node::NodeId;
use serde::Deserialize as _;
use serde_json::{Value, json};
use service::Failure;
use std::collections::{BTreeMap, BTreeSet};

/// An offset in each log.
type Offsets = BTreeMap<String, i64>;
/// The offsets and messages that a poll returns from each log.
type Batches = BTreeMap<String, Option<Vec<(i64, Value)>>>;

/// What the clients know about the logs.
#[derive(Default)]
pub(super) struct Logs {
    /// The next offsets of each process that has polled.
    positions: BTreeMap<u32, Offsets>,
    acknowledged: BTreeSet<u64>,
    /// The messages in each node's final read.
    final_reads: BTreeMap<NodeId, BTreeSet<u64>>,
}

impl Clients {
    /// Returns a violation if a node's final read lacks an acknowledged message. The checker leaves
    /// that open, because it cannot know that every node was polled to the end.
    pub(super) fn unpolled(&self) -> Option<Verdict> {
        let logs = lock(&self.logs);
        let mut reads = logs.final_reads.iter();
        let (node, message) = reads
            .find_map(|(node, read)| Some((node, logs.acknowledged.difference(read).next()?)))?;
        let what = format!("message {message} was acknowledged, but {node} does not return it");
        Some(Verdict::violated("kafka", "unseen", what))
    }
}

impl Session<'_> {
    pub(super) async fn send(&mut self, key: u32, message: u32) -> Result<Reply, Failure> {
        let key = key.to_string();
        let argument = json!([["send", key, message]]);
        self.record(json!({ "type": "invoke", "f": "send", "value": argument }));
        let reply =
            self.call("send", json!({ "key": key, "msg": message }), Some("offset")).await?;
        lock(&self.clients.logs).acknowledged.extend(reply.is_ok().then_some(u64::from(message)));
        Ok(self.complete("send", &argument, reply.map(|at| json!([["send", key, [at, message]]]))))
    }

    /// Polls once, and commits what it has got. A new consumer starts at the committed offsets.
    pub(super) async fn consume(&mut self) -> Result<Reply, Failure> {
        if !lock(&self.clients.logs).positions.contains_key(&self.process) {
            let body = json!({ "keys": keys() });
            let listed = self.call("list_committed_offsets", body, Some("offsets")).await?;
            self.assign(&listed.unwrap_or_default());
        }
        let (reply, last) = self.poll().await?;
        if !last.is_empty() {
            let _refused = self.call("commit_offsets", json!({ "offsets": last }), None).await?;
        }
        Ok(reply)
    }

    pub(super) async fn poll_all(&mut self) -> Result<Reply, Failure> {
        self.assign(&Value::Null);
        lock(&self.clients.logs).final_reads.insert(self.node, BTreeSet::new());
        let mut all = Vec::new();
        loop {
            match self.poll().await? {
                (Ok(batches), last) if !last.is_empty() => all.push(batches),
                (reply, _) => return Ok(reply.map(|_| all.into())),
            }
        }
    }

    /// Starts to consume all logs at these offsets, or else at 0.
    fn assign(&self, offsets: &Value) {
        for kind in ["invoke", "ok"] {
            self.record(json!({ "type": kind, "f": "assign", "value": keys() }));
        }
        let start = |key: String| (key.clone(), offsets[key].as_i64().unwrap_or(0).max(0));
        lock(&self.clients.logs)
            .positions
            .insert(self.process, keys().into_iter().map(start).collect());
    }

    /// Polls once. Also returns the last offset of each log in which the consumer has advanced.
    async fn poll(&mut self) -> Result<(Reply, Offsets), Failure> {
        let mut positions = lock(&self.clients.logs).positions[&self.process].clone();
        let argument = json!([["poll"]]);
        self.record(json!({ "type": "invoke", "f": "poll", "value": argument }));
        let reply = self.call("poll", json!({ "offsets": positions }), Some("msgs")).await?;
        let messages = reply.clone().unwrap_or_default();
        let Ok(batches) = Option::<Batches>::deserialize(&messages) else {
            return self.reject("a list of [offset, message] for each key", &messages).await;
        };
        let batches = batches.unwrap_or_default();
        let reply = self.complete("poll", &argument, reply.map(|_| json!([["poll", batches]])));
        let (mut logs, mut last) = (lock(&self.clients.logs), Offsets::new());
        for (key, next) in &mut positions {
            for (offset, message) in batches.get(key).into_iter().flatten().flatten() {
                if let Some(read) = logs.final_reads.get_mut(&self.node) {
                    read.extend(message.as_u64());
                }
                if offset >= next {
                    *next = offset.saturating_add(1);
                    last.insert(key.clone(), *offset);
                }
            }
        }
        logs.positions.insert(self.process, positions);
        Ok((reply.map(|_| messages), last))
    }
}

fn keys() -> Vec<String> {
    (0..KEYS).map(|key| key.to_string()).collect()
}
