//! Connects a node's standard streams to the network. The relay runs on the node's machine, so it
//! crashes and pauses with the program.

use super::Text;
use super::network::{Message, Network, is_client};
use super::topology::Topology;
use crate::machines::until;
use explorer::Verdict;
use explorer::output::describe_output;
use node::NodeId;
use serde_json::{Value, json};
use serial_oracle::json;
use service::Machine;
use std::io;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::UdpSocket;
use tokio::net::unix::pipe::{Receiver, Sender, pipe};
use tokio::sync::Notify;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

/// The client that sends `init` and `topology`.
const OPERATOR: &str = "c0";
/// How long a node may take to initialize before it gets its peers' requests anyway.
const HOLD_TIME: Duration = Duration::from_millis(100);
/// The start of the line that Python's Antithesis SDK prints when it is imported.
const SDK_BANNER: &str = "Assertion output will be sent to: \"";

pub(super) struct Relay {
    network: Arc<Network>,
    command: Command,
    topology: Option<Topology>,
    /// Tells the relays of nodes that are not ready to pass on the peers' requests.
    release: Notify,
}

impl Relay {
    pub(super) fn new(network: Arc<Network>, command: Command, topology: Option<Topology>) -> Self {
        Self { network, command, topology, release: Notify::new() }
    }

    /// Waits until a node has answered the operator. If that takes long, nodes may be waiting for
    /// each other. A timer in the relay could not tell that from a pause or a slow disk.
    pub(super) async fn await_ready(&self, id: NodeId) {
        let driver = &self.network.driver;
        let release_at = driver.now() + HOLD_TIME;
        let is_ready = || {
            if driver.now() >= release_at {
                self.release.notify_waiters();
            }
            self.network.is_ready(id)
        };
        let lack = "it has not answered `init`, or `topology`: does it flush its output?";
        driver.readiness().await_ready(id, until(is_ready), lack).await;
    }

    /// Runs one incarnation of a node. The error says how its program has ended.
    pub(super) async fn run(self: Arc<Self>, id: NodeId, machine: Machine) -> Result<(), Text> {
        let driver = &self.network.driver;
        let run = async {
            let socket = UdpSocket::bind(machine.address()).await?;
            let ((input, stdin), (stdout, output)) = (pipe()?, pipe()?);
            let streams = [stdin.into_blocking_fd()?, stdout.into_blocking_fd()?];
            let (replies, replied) = unbounded_channel();
            tokio::select! {
                biased;
                ended = driver.commands().exec_piped(id, &self.command, streams) => Ok(ended),
                Err(error) = self.feed(id, &socket, input, replied) => Err(error),
                Err(error) = self.drain(id, &socket, output, replies) => Err::<_, io::Error>(error),
            }
        };
        match run.await {
            Ok(output) => Err(Text(format!("with {}", describe_output(&output)))),
            Err(error) => driver.refuse(format!("{id}: {error}")).await,
        }
    }

    /// Initializes the node, and passes on the messages that arrive.
    async fn feed(
        &self,
        id: NodeId,
        socket: &UdpSocket,
        mut input: Sender,
        mut replies: UnboundedReceiver<Value>,
    ) -> io::Result<()> {
        let nodes = &self.network.nodes;
        let mut write = async |(id, Message { src, dest, body }): (usize, Message)| {
            let line = json!({ "id": id, "src": src, "dest": dest, "body": body });
            input.write_all((json::text(&line) + "\n").as_bytes()).await
        };
        let init = ("init", json!({ "node_id": id.to_string(), "node_ids": nodes }));
        let topology = self
            .topology
            .map(|topology| ("topology", json!({ "topology": topology.neighbors(nodes) })));
        let mut held = Vec::new();
        let is_from_peer = |(_, message): &(usize, Message)| !is_client(&message.src);
        for (number, (kind, mut body)) in (1..).zip([init].into_iter().chain(topology)) {
            (body["type"], body["msg_id"]) = (kind.into(), number.into());
            write((0, Message { src: OPERATOR.into(), dest: id.to_string(), body })).await?;
            // A node may need replies before it answers. Requests wait, because a restarted node
            // would otherwise get a broadcast before its topology.
            let reply = loop {
                tokio::select! {
                    biased;
                    reply = replies.recv() => break reply.unwrap_or_default(),
                    received = self.network.receive(socket) => match received? {
                        message if message.1.body["in_reply_to"].is_null() => held.push(message),
                        message => write(message).await?,
                    },
                    () = self.release.notified(), if held.iter().any(is_from_peer) => {
                        for message in held.extract_if(.., |message| is_from_peer(message)) {
                            write(message).await?;
                        }
                    }
                }
            };
            if reply["type"] != format!("{kind}_ok") || reply["in_reply_to"] != number {
                return Err(io::Error::other(format!(
                    "expected {kind}_ok with in_reply_to {number}, not {}",
                    json::text(&reply)
                )));
            }
        }
        self.network.set_ready(id);
        for message in held {
            write(message).await?;
        }
        loop {
            write(self.network.receive(socket).await?).await?;
        }
    }

    /// Sends the messages that the node prints.
    async fn drain(
        &self,
        id: NodeId,
        socket: &UdpSocket,
        output: Receiver,
        replies: UnboundedSender<Value>,
    ) -> io::Result<()> {
        let mut lines = BufReader::new(output).lines();
        while let Some(line) = lines.next_line().await? {
            if line.trim().is_empty() || line.starts_with(SDK_BANNER) && line.ends_with('"') {
                continue;
            }
            let refuse =
                |what: &str| io::Error::other(format!("expected {what}\n    │ {line:.300}"));
            let message = Message::parse(&line).map_err(refuse)?;
            let dest = &message.dest;
            if dest != OPERATOR && !self.network.knows(dest) {
                let what = format!("{id} sent a message to {dest:?}, which does not exist");
                self.network.driver.evidence().violate(Verdict::violated(
                    "maelstrom",
                    "no such node",
                    what,
                ));
            } else if !self.network.may_send(&id.to_string(), &message) {
                return Err(refuse(&format!("\"{id}\" as the message's src")));
            } else if dest == OPERATOR {
                _ = replies.send(message.body);
            } else {
                self.network.send(socket, message).await?;
            }
        }
        Ok(())
    }
}
