//! A small protocol, and helpers that start its nodes.
#![allow(dead_code)]

use node::{Cx, Mutation, Node, NodeId, RequestId};
use node_runtime::tcp::{Limits, Tcp};
use node_runtime::{End, Error, Files, Identity, Server, SystemClock};
use serde::{Deserialize, Serialize};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinHandle;

/// A nonnegative sum, with node 0 as primary and node 1 as backup. The primary responds once the
/// backup has the update, and resends the update every 20 ms until then.
pub struct Ledger {
    me: NodeId,
    sum: i64,
    /// The number of updates so far.
    changes: u64,
    /// Pending requests, each with the update that the backup must reach, and its response.
    waiting: Vec<(RequestId, u64, i64)>,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Op {
    Add(i64),
}

#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Msg {
    Copy { changes: u64, sum: i64 },
    Copied { changes: u64 },
}

#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct Sum {
    pub changes: u64,
    pub sum: i64,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Timer {
    Resend,
}

const PRIMARY: NodeId = NodeId(0);
const BACKUP: NodeId = NodeId(1);
const RESEND: Duration = Duration::from_millis(20);

impl Ledger {
    fn copy(&self, cx: &mut Cx<Self>) {
        cx.send(BACKUP, Msg::Copy { changes: self.changes, sum: self.sum });
        cx.set_timer(RESEND, Timer::Resend);
    }
}

impl Node for Ledger {
    type Config = ();
    type Op = Op;
    type Ret = i64;
    type Msg = Msg;
    type Record = Sum;
    type Timer = Timer;

    fn new(me: NodeId, (): &()) -> Self {
        Self { me, sum: 0, changes: 0, waiting: Vec::new() }
    }

    fn on_start(&mut self, log: &[Sum], _: &mut Cx<Self>) {
        if let Some(last) = log.last() {
            (self.changes, self.sum) = (last.changes, last.sum);
        }
    }

    fn on_request(&mut self, request: RequestId, Op::Add(amount): Op, cx: &mut Cx<Self>) {
        if self.me != PRIMARY {
            return cx.retry(request, Some(PRIMARY));
        }
        if self.sum + amount < 0 {
            return cx.fail(request, "it would fall below zero");
        }
        self.sum += amount;
        self.changes += 1;
        cx.force(Sum { changes: self.changes, sum: self.sum });
        self.waiting.push((request, self.changes, self.sum));
        self.copy(cx);
    }

    fn on_message(&mut self, from: NodeId, msg: Msg, cx: &mut Cx<Self>) {
        match msg {
            Msg::Copy { changes, sum } => {
                if changes > self.changes {
                    (self.changes, self.sum) = (changes, sum);
                    cx.snapshot(vec![Sum { changes, sum }]);
                }
                cx.send(from, Msg::Copied { changes: self.changes });
            }
            Msg::Copied { changes } => {
                let (done, open) = self.waiting.iter().partition(|(_, needs, _)| *needs <= changes);
                let _: &Vec<_> = &done;
                self.waiting = open;
                for (request, _, sum) in done {
                    cx.reply(request, sum);
                }
                if self.waiting.is_empty() {
                    cx.cancel_timer(Timer::Resend);
                }
            }
        }
    }

    fn on_timer(&mut self, Timer::Resend: Timer, cx: &mut Cx<Self>) {
        if !self.waiting.is_empty() {
            self.copy(cx);
        }
    }
}

/// The data directories of one test's nodes, removed on drop.
pub struct TestDirs(PathBuf);

impl TestDirs {
    pub fn new(test: &str) -> Self {
        let path = std::env::temp_dir().join(format!("shell-{}-{test}", std::process::id()));
        let _ = std::fs::remove_dir_all(&path);
        Self(path)
    }

    pub fn of(&self, node: u16) -> PathBuf {
        self.0.join(format!("n{node}"))
    }
}

impl Drop for TestDirs {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.0);
    }
}

pub fn identity(node: u16) -> Identity {
    Identity { scenario: "ledger".to_owned(), cluster: 7, node: NodeId(node) }
}

/// A running node.
pub struct Running {
    pub me: NodeId,
    pub address: SocketAddr,
    peers: mpsc::UnboundedSender<(NodeId, SocketAddr)>,
    stop: oneshot::Sender<()>,
    task: JoinHandle<Result<End, Error>>,
}

impl Running {
    /// Connects this node and `other` to each other.
    pub fn connect(&self, other: &Self) {
        self.peers.send((other.me, other.address)).expect("it runs");
        other.peers.send((self.me, self.address)).expect("it runs");
    }

    /// Stops the node gracefully, and waits for it.
    pub async fn stop(self) {
        self.stop.send(()).expect("it runs");
        assert_eq!(self.task.await.expect("no panic").expect("no failure"), End::Stopped);
    }

    /// Aborts the node at its current await point.
    pub async fn kill(self) {
        self.task.abort();
        assert!(self.task.await.expect_err("it ran").is_cancelled());
    }

    /// Waits for the node to exit.
    pub async fn ended(self) -> Result<End, Error> {
        self.task.await.expect("no panic")
    }
}

pub async fn start(dirs: &TestDirs, node: u16) -> Running {
    start_mutant(dirs, node, None).await
}

/// A transport to which peers can be added while it is in use.
pub struct DynamicPeers {
    net: Tcp,
    peers: mpsc::UnboundedReceiver<(NodeId, SocketAddr)>,
}

impl node_runtime::Transport for DynamicPeers {
    fn send(&mut self, to: NodeId, frame: bytes::Bytes) {
        self.net.send(to, frame);
    }

    async fn recv(&mut self) -> (NodeId, bytes::Bytes) {
        loop {
            tokio::select! {
                Some((peer, address)) = self.peers.recv() => {
                    self.net.call(peer, address.to_string());
                }
                arrived = self.net.recv() => return arrived,
            }
        }
    }

    fn distrust(&mut self, from: NodeId) {
        self.net.distrust(from);
    }

    async fn close(&mut self) {
        self.net.close().await;
    }
}

/// Starts a node, optionally with a planted bug.
pub async fn start_mutant(dirs: &TestDirs, node: u16, mutant: Option<Mutation>) -> Running {
    let loopback = "127.0.0.1:0".parse().expect("an address");
    let net = Tcp::listen(identity(node), loopback, Limits::default(), 3).await;
    let net = net.expect("a free port");
    let address = net.address().expect("it listens");
    let (peers, met) = mpsc::unbounded_channel();
    let (stop, stopped) = oneshot::channel();
    let disk = Files::open(dirs.of(node)).expect("a folder of its own");
    let server: Server<Ledger, _, _, _, _> = Server {
        identity: identity(node),
        config: (),
        servers: 2,
        seed: 5,
        mutant,
        transport: DynamicPeers { net, peers: met },
        disk,
        clock: SystemClock,
        observer: (),
    };
    let task = tokio::spawn(server.run(async {
        let _ = stopped.await;
    }));
    Running { me: NodeId(node), address, peers, stop, task }
}
