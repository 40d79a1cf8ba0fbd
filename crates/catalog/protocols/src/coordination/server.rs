//! A server: one copy of the tree, and the clients that are connected to it.

use super::tree::{Command, Path, Tree, Znode};
use super::{Config, Context, LockNode, Look, Msg, Seen, Timer, View, Zxid, embedded, number};
use crate::{Raft, replicated};
use node::{Cx, Map, Node, NodeId, Observe, RequestId};
use std::time::Duration;

/// One of the ensemble.
pub struct Server {
    me: NodeId,
    /// How long a session may be silent.
    patience: Duration,
    raft: Raft<Tree>,
    /// When each session was heard last, on the own clock: every client tells all servers, so that
    /// the next leader knows too.
    heard: Map<Zxid, Duration>,
    /// Volatile: who was connected asks again.
    connections: Map<NodeId, Connection>,
    /// How many sessions it has wanted to end in this life.
    ends: u32,
}

/// What a client wants of this server.
#[derive(Debug)]
struct Connection {
    /// Its last question.
    nth: u32,
    state: State,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum State {
    /// It has seen a later state than this server, and waits for the answer.
    Asked { look: Look, seen: Zxid },
    /// It watches a node.
    Watches(Path),
    /// That node has gone.
    Fired,
    /// It has its answer.
    Told,
}

impl Server {
    pub(super) fn new(me: NodeId, config: &Config) -> Self {
        Self {
            me,
            patience: config.session,
            raft: Raft::new(me, &config.ensemble),
            heard: Map::new(),
            connections: Map::new(),
            ends: 0,
        }
    }

    /// Lets the replicated log do something, and then the clients see what has changed.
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

    /// A client wants something changed, or to know the latest change.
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

    /// A client wants to know something, as of `seen` or later. It has one question at a time, and
    /// a copy of an older one means nothing.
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

    /// Tells a client what it waits for, once it is true here.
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
                    // In one step with the look: nothing can happen between the two.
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

    /// A session is alive. Its client hears what this server knows of it, and once more what it may
    /// have missed.
    pub(super) fn on_ping(&mut self, client: NodeId, session: Zxid, cx: &mut Context) {
        self.heard.insert(session, cx.now());
        let connection = self.connections.get(&client);
        let nth = connection.map_or(0, |connection| connection.nth);
        cx.send(client, Msg::Pong { nth });
        if connection.is_some_and(|connection| connection.state == State::Fired) {
            cx.send(client, Msg::Gone { nth });
        }
    }

    /// The leader ends sessions that nobody hears of: by the log, so that all servers do.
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
            // Who leads since now may never have heard of it.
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
