//! Maelstrom's services. They run on the body's machine, which no partition or crash affects.

use super::network::{Message, Network};
use node::Rng;
use serde_json::{Value, json};
use serial_oracle::json;
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::UdpSocket;

pub(super) const NAMES: [&str; 4] = ["lin-kv", "seq-kv", "lww-kv", "lin-tso"];

/// Maelstrom's error codes.
const NOT_SUPPORTED: u64 = 10;
pub(super) const KEY_DOES_NOT_EXIST: u64 = 20;
pub(super) const PRECONDITION_FAILED: u64 = 22;

/// How many changes a read of `seq-kv` may miss.
const MAX_STALENESS: usize = 32;

/// Answers the requests to all services. `lww-kv` never misses a change older than `merge_time`.
pub(super) async fn serve(network: Arc<Network>, merge_time: Duration) -> io::Result<()> {
    let socket = UdpSocket::bind(network.driver.network().address()).await?;
    let mut rng = Rng::new(network.driver.seed().unwrap_or(0));
    let ([mut linearizable, mut sequential, mut eventual], mut timestamps) =
        (<[Store; 3]>::default(), 0_u64..);
    // For each change of `lww-kv`, the time at which all its replicas have it.
    let mut merged_at = Vec::new();
    loop {
        let (_, Message { src, dest, body: request }) = network.receive(&socket).await?;
        let mut body = match &*dest {
            "lin-kv" => linearizable.apply(&request, linearizable.changes.len()),
            "seq-kv" => sequential.apply_in_session(&src, &request, &mut rng),
            "lww-kv" => {
                let lag = if rng.below(4) == 0 { 1 + rng.below(4) as usize } else { 0 };
                let now = network.driver.now();
                let merged = merged_at.partition_point(|at| *at <= now);
                let version = eventual.changes.len().saturating_sub(lag).max(merged);
                let reply = eventual.apply(&request, version);
                merged_at.resize(eventual.changes.len(), now + merge_time);
                reply
            }
            _ if request["type"] == "ts" => json!({ "type": "ts_ok", "ts": timestamps.next() }),
            _ => error(NOT_SUPPORTED, "expected ts"),
        };
        body["in_reply_to"] = request["msg_id"].clone();
        network.send(&socket, Message { src: dest, dest: src, body }).await?;
    }
}

/// A key-value store that can answer from its past. A version is a number of changes.
#[derive(Default)]
struct Store {
    changes: Vec<(Value, Value)>,
    /// The latest version that each node has seen.
    seen: BTreeMap<String, usize>,
}

impl Store {
    fn get(&self, key: &Value, version: usize) -> Option<&Value> {
        self.changes[..version].iter().rfind(|(changed, _)| changed == key).map(|(_, value)| value)
    }

    /// Returns the reply to a request in some version, and the value that it writes.
    fn evaluate<'a>(&self, request: &'a Value, version: usize) -> (Value, Option<&'a Value>) {
        let swapped = (json!({ "type": "cas_ok" }), Some(&request["to"]));
        let reply = match (
            request["type"].as_str().unwrap_or_default(),
            self.get(&request["key"], version),
        ) {
            ("write", _) => return (json!({ "type": "write_ok" }), Some(&request["value"])),
            ("cas", Some(value)) if *value == request["from"] => return swapped,
            ("cas", None) if request["create_if_not_exists"] == true => return swapped,
            ("cas", Some(value)) => {
                error(PRECONDITION_FAILED, &format!("the value is {}", json::text(value)))
            }
            ("read", Some(value)) => json!({ "type": "read_ok", "value": value }),
            ("read" | "cas", None) => error(KEY_DOES_NOT_EXIST, "key does not exist"),
            _ => error(NOT_SUPPORTED, "expected read, write or cas"),
        };
        (reply, None)
    }

    /// Answers from some version. A write always becomes the latest.
    fn apply(&mut self, request: &Value, version: usize) -> Value {
        let (reply, written) = self.evaluate(request, version);
        self.changes.extend(written.map(|value| (request["key"].clone(), value.clone())));
        reply
    }

    /// Answers from any version since the node's last one, if the request changes nothing there.
    fn apply_in_session(&mut self, node: &str, request: &Value, rng: &mut Rng) -> Value {
        let latest = self.changes.len();
        let oldest =
            latest.saturating_sub(MAX_STALENESS).max(self.seen.get(node).copied().unwrap_or(0));
        let mut version = oldest + rng.below((latest - oldest + 1) as u64) as usize;
        let (mut reply, written) = self.evaluate(request, version);
        if written.is_some() && written != self.get(&request["key"], version) {
            reply = self.apply(request, latest);
            version = self.changes.len();
        }
        self.seen.insert(node.to_owned(), version);
        reply
    }
}

fn error(code: u64, text: &str) -> Value {
    json!({ "type": "error", "code": code, "text": text })
}
