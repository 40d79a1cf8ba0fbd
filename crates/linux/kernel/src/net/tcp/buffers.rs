//! The sizes of a TCP socket's buffers.

use super::Tcp;
use crate::id::Id;
use crate::log::Activity;
use crate::net::options::Opt;
use crate::state::Kernel;

/// The default size of the send and receive buffers.
const BUFFER: usize = 128 << 10;
/// The size of both buffers on a host with a low `tcp_wmem` and `tcp_rmem`, or with little free
/// memory.
const SMALL_BUFFER: usize = 8 << 10;
/// The size to which Linux tunes the send buffer of a loopback connection.
const LOOPBACK_SEND_BUFFER: usize = 2560 << 10;

impl Tcp {
    /// Returns the buffer size for a connection between two machines, if the program sets none.
    fn default_buffer(&self) -> usize {
        if self.small_buffers.is_some() { SMALL_BUFFER } else { BUFFER }
    }

    pub(super) fn buffer_room(&self) -> usize {
        let default = if self.is_loopback() { LOOPBACK_SEND_BUFFER } else { self.default_buffer() };
        self.common.options.send_buffer.unwrap_or(default).saturating_sub(self.unacknowledged())
    }

    pub(super) fn low_water_mark(&self) -> usize {
        self.common.options.get(Opt::SO_RCVLOWAT) as usize
    }

    /// Returns the size of the receive buffer. Unless it is set, it grows with `SO_RCVLOWAT`.
    pub(super) fn receive_capacity(&self) -> u64 {
        let default = self.default_buffer().max(2 * self.low_water_mark());
        self.common.options.receive_buffer.unwrap_or(default) as u64
    }
}

impl Kernel {
    /// Returns the id of the fault that gives a new connection of a machine small buffers.
    pub(super) fn small_buffers(&self, here: Id, peer: Option<Id>) -> Option<u32> {
        self.machines[here.0].small_buffers.filter(|_| peer != Some(here) && !self.net.is_healed)
    }

    /// Logs that a small buffer takes only a part of a send, if it does.
    pub(super) fn note_short_send(&mut self, id: usize, len: usize) {
        let socket = &self.net.tcp[id];
        let Some(fault) = socket.small_buffers else { return };

        let room = socket.buffer_room();
        if socket.common.options.send_buffer.is_none() && (1..len).contains(&room) {
            let text = format!("a send takes only {room} of {len} bytes");
            self.note_full_buffer(id, fault, text);
        }
    }

    /// Logs that a small receive buffer is full, if it is.
    pub(super) fn note_full_window(&mut self, id: usize) {
        let socket = &self.net.tcp[id];
        let Some(fault) = socket.small_buffers else { return };

        if socket.common.options.receive_buffer.is_none() && socket.unread() >= SMALL_BUFFER {
            self.note_full_buffer(id, fault, format!("a socket holds only {SMALL_BUFFER} bytes"));
        }
    }

    /// Logs a full buffer, but only once for each socket, because a long transfer fills it many
    /// times.
    fn note_full_buffer(&mut self, id: usize, fault: u32, text: String) {
        let socket = &mut self.net.tcp[id];
        if !std::mem::replace(&mut socket.has_filled_buffer, true) {
            let machine = socket.common.machine;
            self.record(machine, Activity::FullBuffer(fault), None, text, &[]);
        }
    }
}
