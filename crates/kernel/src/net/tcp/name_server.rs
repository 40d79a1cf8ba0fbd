//! The name server's end of a TCP connection: a socket that has no listener and no file.

use super::output::{Content, Flow};
use super::{State, Tcp};
use crate::id::Id;
use crate::net::Event;
use crate::state::{self, Kernel};

impl Kernel {
    /// Answers a SYN to the name server.
    pub(super) fn accept_resolver(&mut self, here: Id, flow: Flow, window_end: u64) {
        let sockets = &mut self.net.connections.sockets;
        let Some(&asker) = sockets.get(&(here, flow.remote, flow.local)) else { return };
        let (id, mut socket) = (self.net.tcp.len(), Tcp::new(self.net.tcp[asker].common.child()));
        (socket.state, socket.flow) = (State::Established, Some(flow));
        (socket.sender.window_end, socket.owed_replies) = (window_end, Some(0));
        sockets.insert((here, flow.local, flow.remote), id);
        self.net.tcp.push(socket);
        self.send_segment(id, Content::SynAck);
    }

    /// Schedules a reply to each complete query, and closes the connection after the last reply.
    pub(super) fn serve_queries(&mut self, id: usize) {
        let Some(mut owed) = self.net.tcp[id].owed_replies else { return };
        while let [high, low, rest @ ..] = self.net.tcp[id].receiver.buffer.make_contiguous()
            && let Some(query) = rest.get(..u16::from_be_bytes([*high, *low]).into())
        {
            let (query, Tcp { receiver, common, .. }) = (query.to_vec(), &mut self.net.tcp[id]);
            let (machine, pid) = (common.machine, common.pid);
            receiver.buffer.drain(..2 + query.len());
            if let Some((time, reply)) = self.answer_query(machine, Some(pid), &query) {
                let event = state::Event::Net(Event::NameReply(id, reply));
                self.set_timer(self.now.saturating_add(time), event);
                owed += 1;
            }
        }
        self.net.tcp[id].owed_replies = Some(owed);
        if owed == 0 && self.net.tcp[id].receiver.finished {
            self.finish_sending(id);
        }
    }

    pub(in crate::net) fn send_name_reply(&mut self, id: usize, reply: &[u8]) {
        let socket = &mut self.net.tcp[id];
        if !socket.is_closed() {
            socket.owed_replies = socket.owed_replies.map(|owed| owed - 1);
            socket.sender.buffer.extend((reply.len() as u16).to_be_bytes().iter().chain(reply));
            self.send_queued(id);
            self.serve_queries(id);
        }
    }
}
