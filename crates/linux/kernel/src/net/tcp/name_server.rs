//! The name server's end of a TCP connection: a socket that has no listener and no file.
//!
//! A *resolver*, the DNS client in a program, may ask over TCP instead of UDP. The simulated name
//! server is not a process, so nothing could call `accept`, `read` or `write` for it. The kernel
//! does that here, directly on the socket's buffers. `net::dns` decides the answers.
//!
//! Each message is preceded by its length. A reply may take time, so the socket counts its *owed*
//! replies: those that are scheduled but not yet sent. Only the name server's sockets have that
//! count, which is how they are recognized.

use super::output::{Content, Flow};
use super::{State, Tcp};
use crate::id::Id;
use crate::net::Event;
use crate::state::{self, Kernel};

/// The size of the big-endian length before each message.
const PREFIX_LEN: usize = 2;

impl Kernel {
    /// Answers a SYN to the name server, unless the resolver's socket is gone by now.
    pub(super) fn accept_resolver(&mut self, here: Id, flow: Flow, window_end: u64) {
        let sockets = &mut self.net.connections.sockets;
        let Some(&resolver) = sockets.get(&(here, flow.remote, flow.local)) else { return };

        let id = self.net.tcp.len();
        let mut socket = Tcp::new(self.net.tcp[resolver].common.child());
        socket.state = State::Established;
        socket.flow = Some(flow);
        socket.sender.window_end = window_end;
        socket.owed_replies = Some(0);
        sockets.insert((here, flow.local, flow.remote), id);
        self.net.tcp.push(socket);

        self.send_segment(id, Content::SynAck);
    }

    /// Schedules a reply to each complete query, and closes the connection after the last reply.
    /// Does nothing if the socket is not the name server's.
    pub(super) fn serve_queries(&mut self, id: usize) {
        let Some(mut owed) = self.net.tcp[id].owed_replies else { return };

        while let Some(query) = take_query(&mut self.net.tcp[id]) {
            // The socket has inherited these from the resolver's, so they say who is asking.
            let machine = self.net.tcp[id].common.machine;
            let pid = self.net.tcp[id].common.pid;
            if let Some((delay, reply)) = self.answer_query(machine, Some(pid), &query) {
                let event = state::Event::Net(Event::NameReply(id, reply));
                self.set_timer(self.now.saturating_add(delay), event);
                owed += 1;
            }
        }
        self.net.tcp[id].owed_replies = Some(owed);

        // A resolver may shut down its sending side and still wait for its replies.
        if owed == 0 && self.net.tcp[id].receiver.finished {
            self.finish_sending(id);
        }
    }

    /// Sends a scheduled reply whose time has come, unless the connection has closed since.
    pub(in crate::net) fn send_name_reply(&mut self, id: usize, reply: &[u8]) {
        let socket = &mut self.net.tcp[id];
        if socket.is_closed() {
            return;
        }

        socket.owed_replies = socket.owed_replies.map(|owed| owed - 1);
        let prefix = (reply.len() as u16).to_be_bytes();
        socket.sender.buffer.extend(prefix.iter().chain(reply));
        self.send_queued(id);

        // If that was the last reply, the connection may now close.
        self.serve_queries(id);
    }
}

/// Removes the next query from a socket's receive buffer, if all of it has arrived.
fn take_query(socket: &mut Tcp) -> Option<Vec<u8>> {
    let buffer = &mut socket.receiver.buffer;
    let (prefix, rest) = buffer.make_contiguous().split_first_chunk::<PREFIX_LEN>()?;
    let len = usize::from(u16::from_be_bytes(*prefix));
    let query = rest.get(..len)?.to_vec();

    buffer.drain(..PREFIX_LEN + len);
    Some(query)
}
