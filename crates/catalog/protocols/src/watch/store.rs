//! The store, which holds the keys and values, and tracks the keys that each connection watches.

use super::{Attempt, Command, Conn, Context, Key, Msg, Record, Reply, Value};
use node::NodeId;
use std::collections::{BTreeMap, BTreeSet};

/// The store's state for one connection.
#[derive(Debug, Default)]
struct Connection {
    /// The number of the next pipeline expected.
    next: u32,
    watched: BTreeSet<Key>,
    /// Whether a watched key has been written.
    spoiled: bool,
    /// The writes queued for EXEC.
    queue: Vec<(Key, Value)>,
}

/// Stores the keys and runs commands on connections.
#[derive(Debug, Default)]
pub struct Store {
    values: BTreeMap<Key, Value>,
    connections: BTreeMap<Conn, Connection>,
    /// The number of connections opened in this incarnation.
    opened: u32,
}

impl Store {
    pub(super) fn apply(&mut self, Record::Executed { sets }: &Record) {
        self.values.extend(sets.iter().copied());
    }

    pub(super) fn on_open(&mut self, from: NodeId, attempt: Attempt, cx: &mut Context) {
        self.opened += 1;
        let conn = Conn { life: cx.incarnation(), number: self.opened };
        self.connections.insert(conn, Connection::default());
        cx.send(from, Msg::Opened { attempt, conn });
    }

    pub(super) fn on_close(&mut self, conn: Conn) {
        self.connections.remove(&conn);
    }

    pub(super) fn on_pipeline(
        &mut self,
        from: NodeId,
        (conn, nth): (Conn, u32),
        attempt: Attempt,
        commands: Vec<Command>,
        cx: &mut Context,
    ) {
        match self.connections.get_mut(&conn) {
            Some(connection) if nth < connection.next => return, // a duplicate
            Some(connection) if nth == connection.next => connection.next += 1,
            _ => {
                cx.mark("a closed connection was used");
                self.on_close(conn);
                return cx.send(from, Msg::Closed { attempt });
            }
        }
        let run = |command| self.run(conn, command, cx);
        let replies = commands.into_iter().map(run).collect();
        cx.send(from, Msg::Replies { attempt, replies });
    }

    fn run(&mut self, conn: Conn, command: Command, cx: &mut Context) -> Reply {
        let connection = self.connections.entry(conn).or_default();
        match command {
            Command::Watch(keys) => {
                connection.watched.extend(keys);
                Reply::Ok
            }
            Command::Get(key) => Reply::Value(self.values.get(&key).copied()),
            Command::Multi => {
                connection.queue.clear();
                Reply::Ok
            }
            Command::Set(key, value) => {
                connection.queue.push((key, value));
                Reply::Queued
            }
            Command::Exec => {
                let sets = std::mem::take(&mut connection.queue);
                connection.watched.clear();
                if std::mem::take(&mut connection.spoiled) {
                    cx.mark("an EXEC found its watch spoiled");
                    return Reply::Nil;
                }
                self.execute(sets, cx);
                Reply::Executed
            }
        }
    }

    /// Applies writes atomically, and invalidates every watch on their keys.
    fn execute(&mut self, sets: Vec<(Key, Value)>, cx: &mut Context) {
        for connection in self.connections.values_mut() {
            connection.spoiled |= sets.iter().any(|(key, _)| connection.watched.contains(key));
        }
        let record = Record::Executed { sets };
        self.apply(&record);
        cx.force(record);
    }
}
