//! Finds the connections that a server keeps open although its client has left.

use super::{State, Tcp};
use crate::id::Id;
use crate::state::Kernel;
use std::collections::BTreeMap;

/// An accepted connection that is still open, and whose other end has been closed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Abandoned {
    /// The machine that has accepted it.
    pub server: Id,
    /// The machine that has opened and closed it.
    pub client: Id,
    /// Whether the client's FIN or reset has arrived, so that the server can know.
    pub is_known: bool,
    /// Whether the client has sent something since the server last did.
    pub has_request: bool,
}

impl Kernel {
    pub(crate) fn connection_count(&self) -> usize {
        self.net.connections.count()
    }

    /// Returns the abandoned connections among the first `limit` that the simulation has opened.
    pub(crate) fn abandoned_connections(&self, limit: usize) -> Vec<Abandoned> {
        // For each connection, the ends that are still open in a process: first the accepting end,
        // then the connecting end.
        let mut open: BTreeMap<usize, [Option<&Tcp>; 2]> = BTreeMap::new();
        for socket in self.net.tcp.iter().filter(|socket| socket.common.file.is_some()) {
            if let Some(flow) = socket.flow.filter(|flow| flow.number < limit) {
                open.entry(flow.number).or_default()[usize::from(flow.initiator)] = Some(socket);
            }
        }

        let abandoned = open.into_values().filter_map(|ends| {
            let [Some(socket), None] = ends else { return None };
            Some(Abandoned {
                server: socket.common.machine,
                client: socket.peer_machine()?,
                is_known: socket.receiver.finished || socket.state == State::Closed,
                has_request: socket.receiver.is_unanswered,
            })
        });
        abandoned.collect()
    }
}
