//! The server: one replica of the tree, and its client connections.

use super::tree::{Command, Path, Tree, Znode};
use super::{Config, Context, LockNode, Look, Msg, Seen, Timer, View, Zxid, embedded, number};
use crate::{Raft, replicated};
use node::{Cx, Node, NodeId, Observe, RequestId};
use std::collections::BTreeMap;
use std::time::Duration;

/// One of the servers that replicate the tree.
pub struct Server {
    me: NodeId,
    /// The session timeout.
    patience: Duration,
    raft: Raft<Tree>,
    /// When each session was last heard from, by the local clock. Clients ping all servers, so a
    /// new leader already has these times.
    heard: BTreeMap<Zxid, Duration>,
    /// Each client's latest read or watch. This is lost on restart, so clients must resend.
    connections: BTreeMap<NodeId, Connection>,
    /// The number of session expiries proposed in this incarnation.
    ends: u32,
}

/// A client's latest read or watch.
#[derive(Debug)]
struct Connection {
    /// The number of the client's last request.
    nth: u32,
    state: State,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum State {
    /// The read waits until this server has caught up to `seen`.
    Asked { look: Look, seen: Zxid },
    /// The client watches a znode.
    Watches(Path),
    /// The watched znode was deleted.
    Fired,
    /// The read has been answered.
    Told,
}

impl Server {
    pub(super) fn new(me: NodeId, config: &Config) -> Self {
        Self {
            me,
            patience: config.session,
            raft: Raft::new(me, &config.ensemble),
            heard: BTreeMap::new(),
            connections: BTreeMap::new(),
            ends: 0,
        }
    }

    /// Runs a Raft handler, then serves the reads and watches that it has unblocked.
    pub(super) fn step(
        &mut self,
        cx: &mut Context,
        run: impl FnOnce(&mut Raft<Tree>, &mut Cx<Raft<Tree>>),
    ) {
        let before = self.raft.machine().zxid;
        embedded(cx, |cx| run(&mut self.raft, cx));
        if self.raft.machine().zxid > before {
            let clients: Vec<NodeId> = self.connections.keys().copied().collect();
            clients.into_iter().for_each(|client| self.serve(client, cx));
        }
    }

    /// Passes a client's change or sync to Raft.
    pub(super) fn on_command(
        &mut self,
        client: NodeId,
        nth: u32,
        command: Command,
        cx: &mut Context,
    ) {
        let request = RequestId { client, call: nth };
        self.step(cx, |raft, cx| raft.on_request(request, replicated::Op::Command(command), cx));
    }

    /// Handles a read, which is answered once the tree has reached zxid `seen`. A client has only
    /// one read outstanding, so a read older than its latest is ignored.
    pub(super) fn on_look(
        &mut self,
        client: NodeId,
        nth: u32,
        seen: Zxid,
        look: Look,
        cx: &mut Context,
    ) {
        if self.connections.get(&client).is_some_and(|connection| connection.nth > nth) {
            return;
        }
        if self.raft.machine().zxid < seen {
            cx.mark("a server was behind what its client had seen");
        }
        let state = State::Asked { look, seen };
        self.connections.insert(client, Connection { nth, state });
        self.serve(client, cx);
    }

    /// Answers a client's pending read if the tree has caught up, or fires the client's watch if
    /// the watched znode is gone.
    fn serve(&mut self, client: NodeId, cx: &mut Context) {
        let Some(Connection { nth, state }) = self.connections.get_mut(&client) else { return };
        let (tree, nth) = (self.raft.machine(), *nth);
        match *state {
            State::Asked { look, seen } if tree.zxid >= seen => {
                *state = State::Told;
                let seen = match look {
                    Look::Children { item } => Seen::Children(tree.children(item)),
                    Look::Decision { transaction } => {
                        let node = tree.nodes.get(&Path::Decision(transaction));
                        Seen::Decision(node.and_then(|node| node.data))
                    }
                    // Set the watch atomically with the read, so that no deletion is missed.
                    Look::Watch { item, node } => {
                        *state = State::Watches(Path::Lock(item, node));
                        if !tree.nodes.contains_key(&Path::Lock(item, node)) {
                            return self.serve(client, cx);
                        }
                        Seen::Watched
                    }
                };
                cx.send(client, Msg::Seen { nth, zxid: tree.zxid, seen });
            }
            State::Watches(path) if !tree.nodes.contains_key(&path) => {
                *state = State::Fired;
                cx.send(client, Msg::Gone { nth });
            }
            _ => {}
        }
    }

    /// Records a session's heartbeat, replies, and repeats any notification that may have been
    /// lost.
    pub(super) fn on_ping(&mut self, client: NodeId, session: Zxid, cx: &mut Context) {
        self.heard.insert(session, cx.now());
        let connection = self.connections.get(&client);
        let nth = connection.map_or(0, |connection| connection.nth);
        cx.send(client, Msg::Pong { nth });
        if connection.is_some_and(|connection| connection.state == State::Fired) {
            cx.send(client, Msg::Gone { nth });
        }
    }

    /// If this server is the leader, proposes closing each session whose heartbeats have timed out.
    pub(super) fn on_audit(&mut self, cx: &mut Context) {
        cx.set_background_timer(self.patience / 4, Timer::Audit);
        let now = cx.now();
        let sessions = &self.raft.machine().sessions;
        self.heard.retain(|session, _| sessions.contains(session));
        if !self.raft.view().leads {
            return;
        }
        let mut silent = Vec::new();
        for session in sessions.iter() {
            // A new leader may never have heard from this session.
            let heard = self.heard.entry(*session).or_insert(now);
            if now.saturating_sub(*heard) > self.patience {
                *heard = now;
                silent.push(*session);
            }
        }
        for session in silent {
            cx.mark("a session ran out");
            self.ends += 1;
            let nth = number(cx.incarnation(), self.ends);
            self.on_command(self.me, nth, Command::Close { session }, cx);
        }
    }

    pub(super) fn view(&self) -> View {
        let tree = self.raft.machine();
        let lock = |(path, node): (&Path, &Znode)| match *path {
            Path::Lock(item, number) => Some((number, LockNode { item, session: node.session })),
            Path::Decision(_) => None,
        };
        View::Server {
            zxid: tree.zxid,
            sessions: tree.sessions.clone(),
            locks: tree.nodes.iter().filter_map(lock).collect(),
        }
    }
}
