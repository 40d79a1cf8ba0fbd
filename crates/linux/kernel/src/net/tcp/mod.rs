//! The state of TCP sockets.
//!
//! This is a small TCP, with Linux's states, timeouts and errors. It has sequence numbers,
//! acknowledgements and a receive window, but no congestion control. The maximum segment size
//! matters only to a *cork* (`TCP_CORK` or `MSG_MORE`), which holds back a partial segment.
//!
//! A socket's `id` is its index in `Net::tcp`. `calls` and `transfer` have the calls that programs
//! make on a socket. `input`, `output` and `timers` have the protocol.

mod abandoned;
mod answers;
mod breaks;
mod buffers;
mod calls;
mod info;
mod input;
mod name_server;
mod output;
mod stall;
mod timers;
mod transfer;

pub use abandoned::Abandoned;
pub use answers::{Answer, HttpLink};
pub use breaks::Closing;
pub(super) use output::Segment;
pub(crate) use timers::round_deferral;

use super::inet::Binding;
use super::options::Opt;
use super::socket::Common;
use crate::id::Id;
use crate::readiness::{Events, HUP, READABLE, WRITABLE, when};
use output::Flow;
use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use timers::Timers;
use world::parts::Breakage;

/// The size of a full segment between machines. `LOOPBACK_SEGMENT` is the size with which a
/// loopback connection starts.
const SEGMENT: usize = 1448;
const LOOPBACK_SEGMENT: usize = 32 << 10;
/// The bytes of each segment that TCP's timestamp option takes.
const TIMESTAMP_LEN: usize = 12;
/// The most bytes that Linux queues before it checks `TCP_NOTSENT_LOWAT` again.
const BURST: usize = 64 << 10;

/// The states of RFC 9293.
#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Closed,
    Listen,
    SynSent,
    SynReceived,
    Established,
    FinWait1,
    FinWait2,
    CloseWait,
    Closing,
    LastAck,
    TimeWait,
}

/// The progress of `connect`, as the program has seen it. This lags behind [`State`].
#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    Unconnected,
    Connecting,
    Connected,
    /// The socket was shut down after a failed attempt, and cannot be used again.
    Abandoned,
}

/// A TCP socket.
pub(super) struct Tcp {
    /// The state that sockets of every protocol have.
    pub(super) common: Common,
    pub(super) binding: Binding,
    state: State,
    phase: Phase,
    /// The current or last connection.
    flow: Option<Flow>,
    sender: Sender,
    receiver: Receiver,
    timers: Timers,
    /// A listener's accept queue. It is full once it holds more than `backlog` connections.
    pending: VecDeque<usize>,
    backlog: usize,
    /// The listener that created this socket.
    listener: Option<usize>,
    /// The number of DNS replies that the socket has yet to send, or `None` if it does not belong
    /// to the name server.
    owed_replies: Option<u32>,
    /// The id of the fault that has made its buffers small.
    small_buffers: Option<u32>,
    /// Whether the log already shows that one of those small buffers was full.
    has_filled_buffer: bool,
}

/// The outgoing stream. Sequence numbers start at 0, and the FIN takes one.
#[derive(Default)]
struct Sender {
    /// The bytes from `acknowledged` on.
    buffer: VecDeque<u8>,
    /// The first sequence number that the peer has not acknowledged.
    acknowledged: u64,
    /// The next sequence number to send.
    next: u64,
    /// The sequence number at which the peer's window ends.
    window_end: u64,
    /// The sequence number of the FIN, once the stream has been shut down.
    fin: Option<u64>,
    /// The number of bytes at the end of the buffer that a cork or `MSG_MORE` holds back.
    corked: usize,
}

/// The incoming stream.
#[derive(Default)]
struct Receiver {
    /// The bytes that have arrived and that the program has not read.
    buffer: VecDeque<u8>,
    /// The next sequence number that is expected.
    next: u64,
    /// The end of the window that was last advertised.
    window_end: u64,
    /// Whether the peer's FIN has arrived.
    finished: bool,
    /// Whether data has arrived since the program last sent any.
    is_unanswered: bool,
}

/// The TCP tables of all machines. Connections are numbered in the order of their `connect`s.
#[derive(Default)]
pub(super) struct Connections {
    /// The socket for each machine, local address and remote address.
    sockets: BTreeMap<(Id, SocketAddr, SocketAddr), usize>,
    /// The sockets that listen on each port of each machine.
    listeners: BTreeMap<(Id, u16), Vec<usize>>,
    /// For each connection, the arrival time of the latest segment in each direction: index 0 is
    /// from the accepting end, and 1 from the connecting end.
    arrivals: Vec<[u64; 2]>,
    /// The connections that a fault has broken.
    broken: BTreeMap<usize, Breakage>,
    stalled: Option<stall::Stalled>,
    http: answers::Http,
}

impl Connections {
    /// Returns the number of connections so far.
    pub(super) fn count(&self) -> usize {
        self.arrivals.len()
    }
}

/// Copies at most `limit` bytes, after the first `skip`.
fn copy(buffer: &VecDeque<u8>, skip: usize, limit: usize) -> Vec<u8> {
    let (front, back) = buffer.as_slices();
    let end = buffer.len().min(skip.saturating_add(limit));
    let in_front = skip.min(front.len())..end.min(front.len());
    let in_back = skip.saturating_sub(front.len())..end.saturating_sub(front.len());
    match in_back.is_empty() {
        true => front[in_front].to_vec(),
        false => [&front[in_front], &back[in_back]].concat(),
    }
}

impl Tcp {
    pub(super) fn new(common: Common) -> Self {
        Self {
            binding: Binding::new(common.family),
            common,
            state: State::Closed,
            phase: Phase::Unconnected,
            flow: None,
            sender: Sender::default(),
            receiver: Receiver::default(),
            timers: Timers::default(),
            pending: VecDeque::new(),
            backlog: 0,
            listener: None,
            owed_replies: None,
            small_buffers: None,
            has_filled_buffer: false,
        }
    }

    pub(super) fn is_listening(&self) -> bool {
        self.state == State::Listen
    }

    fn is_closed(&self) -> bool {
        self.state == State::Closed
    }

    pub(super) fn peer(&self) -> Option<SocketAddr> {
        match self.state {
            State::Closed | State::Listen | State::SynSent => None,
            _ => self.flow.map(|flow| flow.remote),
        }
    }

    pub(super) fn unread(&self) -> usize {
        self.receiver.buffer.len()
    }

    fn peer_machine(&self) -> Option<Id> {
        self.flow.and_then(|flow| flow.peer)
    }

    fn is_loopback(&self) -> bool {
        self.peer_machine() == Some(self.common.machine)
    }

    fn segment_size(&self) -> usize {
        let full = if self.is_loopback() { LOOPBACK_SEGMENT } else { SEGMENT };
        match self.common.options.get(Opt::TCP_MAXSEG) as usize {
            0 => full,
            limit => full.min(limit - TIMESTAMP_LEN),
        }
    }

    pub(super) fn unacknowledged(&self) -> usize {
        self.sender.buffer.len()
    }

    fn unsent(&self) -> usize {
        let in_flight = self.sender.next.saturating_sub(self.sender.acknowledged);
        self.unacknowledged().saturating_sub(in_flight as usize)
    }

    /// Returns `TCP_NOTSENT_LOWAT`, if it is set.
    fn unsent_limit(&self) -> Option<usize> {
        let limit = self.common.options.get(Opt::TCP_NOTSENT_LOWAT) as u32 as usize;
        (limit > 0).then_some(limit)
    }

    /// Returns the number of bytes that a send can queue now.
    fn send_room(&self) -> usize {
        let below = |limit: usize| limit.saturating_sub(self.unsent()).next_multiple_of(BURST);
        self.buffer_room().min(self.unsent_limit().map_or(usize::MAX, below))
    }

    /// Returns whether `SO_RCVLOWAT` is reached. Linux caps that at half of the receive buffer.
    fn is_readable(&self) -> bool {
        self.unread() >= self.low_water_mark().min(self.receive_capacity() as usize / 2)
    }

    /// Returns the sequence number up to which the receive buffer has room.
    fn window_end(&self) -> u64 {
        self.receiver.next - self.unread() as u64 + self.receive_capacity()
    }

    /// Returns whether a third of the send buffer is free, which is when Linux wakes writers.
    fn is_writable(&self) -> bool {
        self.buffer_room() >= self.unacknowledged() / 2
            && self.unsent_limit().is_none_or(|limit| 2 * self.unsent() < limit)
    }

    pub(super) fn readiness(&self) -> Events {
        match self.state {
            State::Listen => when(!self.pending.is_empty(), READABLE),
            State::SynSent => self.common.readiness(),
            _ => {
                self.common.readiness()
                    | when(self.is_closed(), HUP)
                    | when(self.is_readable(), READABLE)
                    | when(self.common.shutdown.write || self.is_writable(), WRITABLE)
            }
        }
    }

    /// Returns whether aborting the connection sends a reset to the peer.
    fn needs_reset(&self) -> bool {
        use State::*;
        matches!(self.state, SynReceived | Established | FinWait1 | FinWait2 | CloseWait)
            || matches!(self.state, Closing | LastAck) && !self.sender.buffer.is_empty()
    }
}
