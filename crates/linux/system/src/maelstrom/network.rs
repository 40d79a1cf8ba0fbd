//! Carries Maelstrom's messages as datagrams, which a partition drops and latency reorders.

use super::{lock, services};
use node::NodeId;
use serde_json::Value;
use serial_oracle::json;
use service::Machine;
use service::driver::Driver;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::SocketAddr;
use std::sync::Mutex;
use tokio::net::UdpSocket;

/// The length of a datagram's summary.
const SUMMARY: usize = 60;

#[derive(Clone)]
pub(super) struct Message {
    pub(super) src: String,
    pub(super) dest: String,
    pub(super) body: Value,
}

pub(super) struct Network {
    pub(super) driver: Driver,
    pub(super) nodes: Vec<String>,
    /// The nodes and incarnations that have answered `init` and `topology`.
    ready: Mutex<BTreeSet<(NodeId, u32)>>,
    /// The address of each node and service, and of each client that has sent something.
    addresses: Mutex<BTreeMap<String, SocketAddr>>,
    /// Every message so far. A datagram has only an index into this list and a summary for the
    /// trace, so a message can have any size.
    sent: Mutex<Vec<Message>>,
}

impl Network {
    pub(super) fn new(driver: &Driver, machines: &[Machine]) -> Self {
        let nodes: Vec<_> =
            (0..machines.len() as u16).map(|index| NodeId(index).to_string()).collect();
        let services = services::NAMES.map(|name| (name.to_owned(), driver.network().address()));
        let addresses = nodes.iter().cloned().zip(machines.iter().map(Machine::address));
        let addresses = Mutex::new(addresses.chain(services).collect());
        driver.trace().count_messages(0);
        driver.network().lift_udp_buffer_limit();
        let (ready, sent) = Default::default();
        Self { driver: driver.clone(), nodes, ready, addresses, sent }
    }

    pub(super) fn set_ready(&self, id: NodeId) {
        let incarnation = self.driver.machines().incarnation(id);
        lock(&self.ready).insert((id, incarnation));
    }

    pub(super) fn is_ready(&self, id: NodeId) -> bool {
        let incarnation = self.driver.machines().incarnation(id);
        lock(&self.ready).contains(&(id, incarnation))
    }

    /// Returns whether a node may use this message's `src`. A node that forwards a message may keep
    /// its sender, as one of Maelstrom's demos does.
    pub(super) fn may_send(&self, node: &str, Message { src, dest, .. }: &Message) -> bool {
        src == node
            || src != dest
                && !(is_client(src) && is_client(dest))
                && lock(&self.sent)
                    .iter()
                    .rev()
                    .any(|message| message.src == *src && message.dest == node)
    }

    pub(super) fn knows(&self, name: &str) -> bool {
        lock(&self.addresses).contains_key(name)
    }

    pub(super) async fn send(&self, socket: &UdpSocket, message: Message) -> io::Result<()> {
        let to = lock(&self.addresses).get(&message.dest).copied();
        self.driver
            .trace()
            .count_messages((!is_client(&message.src) && !is_client(&message.dest)).into());
        let datagram = {
            let (summary, mut sent) = (message.summary(), lock(&self.sent));
            sent.push(message);
            format!("{summary:.SUMMARY$}\r\n{}", sent.len() - 1)
        };
        socket.send_to(datagram.as_bytes(), to.ok_or(io::ErrorKind::NotFound)?).await.map(drop)
    }

    /// Waits for a message, and returns it with its id.
    pub(super) async fn receive(&self, socket: &UdpSocket) -> io::Result<(usize, Message)> {
        let mut buffer = [0; 2 * SUMMARY];
        let (len, from) = socket.recv_from(&mut buffer).await?;
        let id = String::from_utf8_lossy(&buffer[..len])
            .lines()
            .last()
            .and_then(|line| line.parse().ok());
        let found = id.and_then(|id: usize| Some((id, lock(&self.sent).get(id)?.clone())));
        let (id, message) = found.ok_or(io::ErrorKind::InvalidData)?;
        // A client has a new socket for each operation, and a node may forward its request.
        let mut addresses = lock(&self.addresses);
        if is_client(&message.src) && self.nodes.iter().all(|node| addresses[node] != from) {
            addresses.insert(message.src.clone(), from);
        }
        Ok((id, message))
    }
}

pub(super) fn is_client(name: &str) -> bool {
    name.starts_with('c')
}

impl Message {
    /// Parses a line of a node's output. The error says what was expected.
    pub(super) fn parse(line: &str) -> Result<Self, &'static str> {
        const MESSAGE: &str = "a JSON message with src, dest and body on standard output: logs go \
                               to standard error";
        let Ok(Value::Object(mut fields)) = json::parse(line) else { return Err(MESSAGE) };
        let [Some(Value::String(src)), Some(Value::String(dest)), Some(body)] =
            ["src", "dest", "body"].map(|name| fields.remove(name))
        else {
            return Err(MESSAGE);
        };
        let is_id = |value: &Value| value.is_null() || json::text(value).parse::<i128>().is_ok();
        if !body.is_object() {
            Err("a JSON object as the message's body")
        } else if fields.iter().any(|(name, value)| name != "id" || !is_id(value)) {
            Err("a message with only src, dest, body and an optional integer id")
        } else if is_client(&dest) && !(is_id(&body["msg_id"]) && is_id(&body["in_reply_to"])) {
            Err("integers as a reply's msg_id and in_reply_to")
        } else {
            Ok(Self { src, dest, body })
        }
    }

    fn summary(&self) -> String {
        let service = [&self.src, &self.dest]
            .into_iter()
            .find(|name| services::NAMES.contains(&name.as_str()));
        let service = service.map_or_default(|name| format!("{name}: "));
        let fields = self.body.as_object().into_iter().flatten();
        let fields =
            fields.filter(|(name, _)| !["type", "msg_id", "in_reply_to"].contains(&name.as_str()));
        let fields: String =
            fields.map(|(name, value)| format!(" {name}={}", json::show(value))).collect();
        (service + &json::word(&self.body["type"]) + &fields)
            .replace(|c| !matches!(c, ' '..='~'), "?")
    }
}
