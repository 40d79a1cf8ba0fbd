//! Performs operations as Maelstrom's clients do, and records them for the checkers.

use super::kafka::Logs;
use super::network::{Message, Network};
use super::ops::{Op, Step};
use super::services::{KEY_DOES_NOT_EXIST, PRECONDITION_FAILED};
use super::{Text, lock};
use crate::history::{Entry, History};
use explorer::{Sample, Verdict};
use node::NodeId;
use serde_json::{Value, json};
use serial_oracle::json;
use service::driver::LATENCY;
use service::driver::Role;
use service::{Failure, Request};
use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;
use tokio::net::UdpSocket;

/// The error codes which promise that a request has had no effect.
const DEFINITE: [u64; 9] = [1, 10, 11, 12, 14, 20, 21, 22, 30];

pub(super) struct Clients {
    pub(super) network: Arc<Network>,
    pub(super) logs: Mutex<Logs>,
    history: Mutex<History>,
    /// The process of each client and node, with its last `msg_id`. As in Maelstrom, a process has
    /// its own name and stays with one node. It is taken out during an operation, and never returns
    /// after an unknown outcome.
    idle: Mutex<BTreeMap<(u16, NodeId), (u32, u64)>>,
    /// The operations that have not succeeded, by their ids, unless a fault excuses that.
    unanswered: Mutex<BTreeMap<u32, String>>,
    /// Describes the first reply whose steps are not those of its transaction.
    altered: OnceLock<String>,
}

/// Excuses an operation from total availability if it times out after a fault on its client's
/// link. A timeout drops the operation's future, so this acts on drop.
struct Excuse<'a> {
    clients: &'a Clients,
    id: u32,
    client: u16,
    node: NodeId,
    began: Duration,
    had_slow_link: bool,
    has_reply: bool,
}

impl<'a> Excuse<'a> {
    fn new(clients: &'a Clients, id: u32, client: u16, node: NodeId) -> Self {
        let (driver, began) = (&clients.network.driver, clients.network.driver.now());
        let had_slow_link = driver.network().is_link_impaired(client, node, began);
        Self { clients, id, client, node, began, had_slow_link, has_reply: false }
    }
}

impl Drop for Excuse<'_> {
    fn drop(&mut self) {
        let Self { clients, id, client, node, began, had_slow_link, has_reply } = *self;
        let driver = &clients.network.driver;
        if !has_reply && (had_slow_link || driver.network().is_link_impaired(client, node, began)) {
            lock(&clients.unanswered).remove(&id);
        }
    }
}

/// A client during one operation.
pub(super) struct Session<'a> {
    pub(super) clients: &'a Clients,
    client: u16,
    call: u32,
    pub(super) process: u32,
    name: String,
    pub(super) node: NodeId,
    socket: UdpSocket,
    last_id: u64,
}

/// The reply to a request, or else its error code if that is definite.
pub(super) type Reply = Result<Value, (u64, String)>;

impl Clients {
    pub(super) fn new(network: Arc<Network>) -> Self {
        let (logs, history, idle, unanswered, altered) = Default::default();
        Self { network, logs, history, idle, unanswered, altered }
    }

    pub(super) fn history(&self) -> History {
        lock(&self.history).clone()
    }

    /// Returns a violation if an operation has failed or timed out.
    pub(super) fn unavailable(&self) -> Option<Verdict> {
        let what = format!("{} did not succeed", lock(&self.unanswered).values().next()?);
        Some(Verdict::violated("availability", "not totally available", what))
    }

    /// Returns a violation if a node has acknowledged other steps than a transaction had.
    pub(super) fn altered(&self) -> Option<Verdict> {
        Some(Verdict::violated("maelstrom", "altered transaction", self.altered.get()?.clone()))
    }

    pub(super) async fn ask(self: Arc<Self>, request: Request, op: Op) -> Result<Text, Failure> {
        let (Request { id, client, .. }, driver) = (request, &self.network.driver);
        let node = client.servers.iter().position(|server| *server == client.server);
        let (node, began) = (NodeId(node.unwrap_or(0) as u16), driver.now());
        lock(&self.unanswered).insert(id, format!("{op:?} on {node}"));
        let mut excuse = Excuse::new(&self, id, client.id, node);
        let idle = lock(&self.idle).remove(&(client.id, node));
        let (process, last_id) =
            idle.unwrap_or_else(|| (lock(&self.history).new_process(client.id), 0));
        let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)).await?;
        let name = format!("c{}", process + 1);
        let client = client.id;
        let mut session =
            Session { clients: &self, client, call: id, process, name, node, socket, last_id };
        let reply = session.perform(&op).await;
        excuse.has_reply = true;
        let reply = reply?;
        lock(&self.idle).insert((client, node), (process, session.last_id));
        driver.trace().sample(Sample::time(LATENCY, driver.now() - began));
        let text = match (reply, op) {
            (Ok(value), _) => json::show(&value),
            (Err((KEY_DOES_NOT_EXIST | PRECONDITION_FAILED, text)), Op::Cas(..)) => text,
            (Err((_, text)), _) => return Err(Failure::Fail(text)),
        };
        lock(&self.unanswered).remove(&id);
        Ok(Text(text))
    }
}

impl Session<'_> {
    /// Performs an operation, and returns its value in the history.
    async fn perform(&mut self, op: &Op) -> Result<Reply, Failure> {
        let none = Value::Null;
        // The function, its argument in the history and in the request, and the reply's field.
        let (f, argument, body, field) = match op {
            Op::Echo(n) => {
                let text = json!(format!("Please echo {n}"));
                ("echo", text.clone(), json!({ "echo": text }), Some("echo"))
            }
            Op::Generate => ("generate", none, json!({}), Some("id")),
            Op::Broadcast(n) => ("broadcast", json!(n), json!({ "message": n }), None),
            Op::ReadMessages => ("read", none, json!({}), Some("messages")),
            Op::Insert(n) => ("add", json!(n), json!({ "element": n }), None),
            Op::Add(n) => ("add", json!(n), json!({ "delta": n }), None),
            Op::Read | Op::FinalRead => ("read", none, json!({}), Some("value")),
            Op::Get(key) => ("read", json!([key, null]), json!({ "key": key }), Some("value")),
            Op::Write(key, value) => {
                ("write", json!([key, value]), json!({ "key": key, "value": value }), None)
            }
            Op::Cas(key, from, to) => (
                "cas",
                json!([key, [from, to]]),
                json!({ "key": key, "from": from, "to": to }),
                None,
            ),
            Op::Txn(steps) => {
                let steps: Value = steps.iter().map(Step::to_json).collect();
                ("txn", steps.clone(), json!({ "txn": steps }), Some("txn"))
            }
            Op::Send(key, message) => return self.send(*key, *message).await,
            Op::Poll => return self.consume().await,
            Op::PollAll => return self.poll_all().await,
        };
        let is_final = matches!(op, Op::FinalRead);
        let invocation =
            self.record(json!({ "type": "invoke", "f": f, "value": argument, "final": is_final }));
        let reply = match (self.call(f, body, field).await?, op) {
            (Ok(value), Op::Get(key)) => Ok(json!([key, value])),
            (Err((KEY_DOES_NOT_EXIST, _)), Op::Get(_)) => Ok(argument.clone()),
            // This cas has changed nothing and has seen that the key is missing, as a read would.
            (Err(error @ (KEY_DOES_NOT_EXIST, _)), Op::Cas(key, ..)) => {
                let read = json!([key, null]);
                self.record(json!({ "type": "ok", "f": "read", "value": read }));
                let fields = &mut lock(&self.clients.history).entries[invocation].fields;
                (fields["f"], fields["value"]) = ("read".into(), read);
                return Ok(Err(error));
            }
            (Ok(done), Op::Txn(steps)) if !Step::are_completed_by(steps, &done) => {
                let (node, asked, got) = (self.node, json::text(&argument), json::text(&done));
                let what = format!("{node} answered the transaction {asked} with {got:.300}");
                self.clients.altered.get_or_init(|| what);
                Ok(done)
            }
            (Ok(_), _) if field.is_none() => Ok(argument.clone()),
            (reply, _) => reply,
        };
        Ok(self.complete(f, &argument, reply))
    }

    /// Adds an entry to the history, and returns its index.
    pub(super) fn record(&self, mut fields: Value) -> usize {
        fields["process"] = self.process.into();
        let source = format!("a reply of {}", self.node);
        let at = self.clients.network.driver.now();
        let is_client = self.client < self.clients.network.driver.clients().count();
        let by = if is_client { Role::Client(self.client) } else { Role::Final };
        let entries = &mut lock(&self.clients.history).entries;
        entries.push(Entry { fields, at, by, client: self.client, call: self.call, source });
        entries.len() - 1
    }

    /// Records the completion of an operation.
    pub(super) fn complete(&self, f: &str, argument: &Value, reply: Reply) -> Reply {
        self.record(match &reply {
            Ok(value) => json!({ "type": "ok", "f": f, "value": value }),
            Err((code, _)) => {
                let error =
                    if *code == PRECONDITION_FAILED { "precondition-failed" } else { "error" };
                json!({ "type": "fail", "f": f, "value": argument, "error": error })
            }
        });
        reply
    }

    /// Sends a request, and returns one field of its reply.
    pub(super) async fn call(
        &mut self,
        kind: &str,
        mut body: Value,
        field: Option<&str>,
    ) -> Result<Reply, Failure> {
        let network = &self.clients.network;
        self.last_id += 1;
        (body["type"], body["msg_id"]) = (kind.into(), self.last_id.into());
        let request = Message { src: self.name.clone(), dest: self.node.to_string(), body };
        network.send(&self.socket, request).await?;
        let reply = loop {
            let (_, Message { dest, body, .. }) = network.receive(&self.socket).await?;
            if dest == self.name && body["in_reply_to"] == self.last_id {
                break body;
            }
        };
        if let Some(code) = reply["code"].as_u64().filter(|_| reply["type"] == "error") {
            let text = format!("error {code}: {}", reply["text"].as_str().unwrap_or_default());
            return if DEFINITE.contains(&code) {
                Ok(Err((code, text)))
            } else {
                Err(Failure::Info(text))
            };
        }
        let value = field.map_or(Some(&Value::Null), |field| reply.get(field));
        match value.filter(|_| reply["type"] == format!("{kind}_ok")) {
            Some(value) => Ok(Ok(value.clone())),
            None => {
                let with = field.map_or_default(|field| format!(" with {field:?}"));
                self.reject(&format!("{kind}_ok{with}"), &reply).await
            }
        }
    }

    /// Ends the run because of a malformed reply.
    pub(super) async fn reject<T>(&self, expected: &str, reply: &Value) -> T {
        let why = format!(
            "a reply of {}: expected {expected}\n    │ {:.300}",
            self.node,
            json::text(reply)
        );
        self.clients.network.driver.refuse(why).await
    }
}

impl Step {
    /// Returns whether a reply repeats these steps, apart from the values that it has read.
    fn are_completed_by(steps: &[Self], reply: &Value) -> bool {
        let completed = steps.iter().enumerate().map(|(index, step)| match step {
            Self::Read(key) => json!(["r", key, reply[index][2]]),
            write => write.to_json(),
        });
        completed.collect::<Value>() == *reply
    }

    fn to_json(&self) -> Value {
        match self {
            Self::Read(key) => json!(["r", key, null]),
            Self::Append(key, value) => json!(["append", key, value]),
            Self::Write(key, value) => json!(["w", key, value]),
        }
    }
}
