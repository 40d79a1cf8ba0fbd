//! What a program or the harness can ask about TCP sockets.

use super::{SEGMENT, State};
use crate::id::Id;
use crate::memory::{Plain as _, plain};
use crate::net::{ETHERNET_MTU, Net};
use crate::state::Kernel;
use std::net::SocketAddr;

/// The size of `struct tcp_info` in Linux 6.1.
const INFO_SIZE: usize = 232;

plain! {
    /// The start of `struct tcp_info`. Times are in microseconds.
    struct Info {
        state: u8, flags: [u8; 7], timeout: u32, ack_timeout: u32, send_mss: u32, receive_mss: u32,
        unacknowledged: u32, selectively_acknowledged: u32, losses: [u8; 12], idle_times: [u8; 16],
        path_mtu: u32, receive_threshold: u32, round_trip: u32, variance: u32, threshold: u32,
        congestion_window: u32,
    }
}

impl Net {
    /// Returns the number of bytes that are queued and have not been sent.
    pub(crate) fn unsent(&self, id: usize) -> usize {
        self.tcp[id].unsent()
    }

    /// Returns the size of a full segment, if there is a connection.
    pub(crate) fn segment_size(&self, id: usize) -> Option<usize> {
        self.tcp[id].peer().map(|_| self.tcp[id].segment_size())
    }

    /// Returns what `TCP_INQ` reports. The end of the stream counts as a byte if no other is left.
    pub(crate) fn unread_hint(&self, id: usize) -> usize {
        self.tcp[id].unread().max(self.tcp[id].receiver.finished.into())
    }
}

impl Kernel {
    /// Returns the value of `TCP_INFO`. The state and a listener's queue are exact. The rest
    /// describes a healthy connection, because segment sizes and congestion are not modeled.
    pub(crate) fn tcp_info(&self, id: usize) -> Vec<u8> {
        use State::*;
        const STATES: [State; 11] = [
            Established,
            SynSent,
            SynReceived,
            FinWait1,
            FinWait2,
            TimeWait,
            Closed,
            CloseWait,
            LastAck,
            Listen,
            Closing,
        ];
        let (socket, network) = (&self.net.tcp[id], &self.config.network);
        let state =
            (1..).zip(STATES).find(|(_, state)| *state == socket.state).map_or(0, |entry| entry.0);
        let round_trip = (network.fastest + network.slowest).as_micros() as u32;
        let info = match socket.state {
            Listen => Info {
                unacknowledged: socket.pending.len() as u32,
                selectively_acknowledged: socket.backlog as u32,
                ..Info::default()
            },
            _ => Info {
                timeout: 200_000 + round_trip,
                send_mss: SEGMENT as u32,
                receive_mss: SEGMENT as u32,
                path_mtu: ETHERNET_MTU as u32,
                round_trip,
                threshold: i32::MAX as u32,
                ..Info::default()
            },
        };
        let mut bytes = vec![0; INFO_SIZE];
        Info { state, congestion_window: 10, ..info }.encode(&mut bytes[..Info::SIZE]);
        bytes
    }

    /// Returns the addresses on which a machine listens.
    pub(crate) fn tcp_listeners(&self, machine: Id) -> Vec<SocketAddr> {
        let ports = self.net.connections.listeners.range((machine, 0)..=(machine, u16::MAX));
        ports.flat_map(|(_, ids)| ids).map(|id| self.net.tcp[*id].binding.address).collect()
    }
}
