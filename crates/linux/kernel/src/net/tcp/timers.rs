//! TCP's timers, with Linux's defaults. They run on the clock of the socket's machine.

use super::output::Content;
use super::{State, Tcp};
use crate::memory::SECOND;
use crate::net::Event;
use crate::net::options::Opt;
use crate::state::{self, Kernel};
use crate::timers::TimerId;

const MILLISECOND: u64 = SECOND / 1000;
/// The initial retransmission timeouts for data and for a handshake, and the maximum. A timeout
/// doubles with each retry until it reaches the maximum.
pub(super) const MIN_TIMEOUT: u64 = 200 * MILLISECOND;
const HANDSHAKE_TIMEOUT: u64 = SECOND;
const MAX_TIMEOUT: u64 = 120 * SECOND;
/// The defaults of `net.ipv4.tcp_retries2` and `tcp_synack_retries`.
const DATA_RETRIES: u32 = 15;
const SYN_ACK_RETRIES: u32 = 5;
/// The length of `TIME-WAIT`.
const TIME_WAIT: u64 = 60 * SECOND;

/// Rounds the seconds of `TCP_DEFER_ACCEPT` up to the time of a retransmission of the SYN-ACK.
pub(crate) fn round_deferral(seconds: i32) -> i32 {
    let mut total = 0;
    for backoff in 0..u8::MAX {
        if total < seconds {
            total += ((HANDSHAKE_TIMEOUT << backoff.min(10)).min(MAX_TIMEOUT) / SECOND) as i32;
        }
    }
    total
}

#[derive(Default)]
pub(super) struct Timers {
    /// The timer for retransmissions, window probes and lingering states.
    main: Option<TimerId>,
    /// The number of times that it has fired since the connection last made progress.
    backoff: u32,
    /// The total length of those timeouts, and of the current one.
    waited: u64,
    keepalive: Option<TimerId>,
    /// The number of probes since the peer was last heard from.
    probes: u32,
    last_heard: u64,
}

impl Timers {
    pub(super) fn heard_from_peer(&mut self, now: u64) {
        (self.last_heard, self.probes) = (now, 0);
    }
}

impl Tcp {
    fn user_timeout(&self) -> Option<u64> {
        Some(self.common.options.get(Opt::TCP_USER_TIMEOUT) as u64 * MILLISECOND)
            .filter(|limit| *limit > 0)
    }

    /// Returns whether `TCP_DEFER_ACCEPT` still keeps a connection without data from its listener.
    pub(super) fn is_deferred(&self) -> bool {
        let seconds = self.common.options.get(Opt::TCP_DEFER_ACCEPT) as u64;
        seconds > 0 && self.timers.waited <= seconds * SECOND
    }

    fn has_unacknowledged(&self) -> bool {
        !self.sender.buffer.is_empty() || self.sender.next > self.sender.acknowledged
    }

    /// Returns whether the main timer waits for the acknowledgement of a segment.
    pub(in crate::net) fn may_retransmit(&self) -> bool {
        matches!(self.state, State::SynSent | State::SynReceived)
            || self.sender.next > self.sender.acknowledged
    }

    /// Returns the length of the main timer, or `None` if there is nothing to wait for.
    fn timeout(&self) -> Option<u64> {
        let first = match self.state {
            State::Closed | State::Listen => return None,
            State::TimeWait => return Some(TIME_WAIT),
            State::FinWait2 => {
                let seconds = self.common.options.get(Opt::TCP_LINGER2).max(0) as u64;
                return self.common.file.is_none().then_some(seconds * SECOND);
            }
            State::SynSent | State::SynReceived => HANDSHAKE_TIMEOUT,
            _ if self.has_unacknowledged() => MIN_TIMEOUT,
            _ => return None,
        };
        let timeout = (first << self.timers.backoff.min(10)).min(MAX_TIMEOUT);
        let left = self.user_timeout().map(|limit| limit.saturating_sub(self.timers.waited));
        Some(timeout.min(left.unwrap_or(timeout)))
    }
}

impl Kernel {
    fn set_tcp_timer(&mut self, id: usize, nanos: u64, event: Event) -> Option<TimerId> {
        let at = self.machines[self.net.tcp[id].common.machine.0].after(self.now, nanos);
        Some(self.set_timer(at, state::Event::Net(event)))
    }

    /// Starts the main timer if it is needed and is not running.
    pub(super) fn ensure_timer(&mut self, id: usize) {
        let socket = &mut self.net.tcp[id];
        if socket.timers.main.is_none()
            && let Some(timeout) = socket.timeout()
        {
            socket.timers.waited += timeout;
            self.net.tcp[id].timers.main = self.set_tcp_timer(id, timeout, Event::Timeout(id));
        }
    }

    /// Resets the main timer, because the connection has made progress.
    pub(super) fn restart_timer(&mut self, id: usize) {
        let timers = &mut self.net.tcp[id].timers;
        (timers.backoff, timers.waited) = (0, 0);
        if let Some(timer) = timers.main.take() {
            self.cancel_timer(timer);
        }
        self.ensure_timer(id);
    }

    /// Resets the main timer if it has only been limiting a cork, whose data is about to be sent.
    pub(super) fn end_cork_timer(&mut self, id: usize) {
        if !self.net.tcp[id].may_retransmit() {
            self.restart_timer(id);
        }
    }

    pub(super) fn stop_timers(&mut self, id: usize) {
        let Timers { main, keepalive, .. } = std::mem::take(&mut self.net.tcp[id].timers);
        main.into_iter().chain(keepalive).for_each(|timer| self.cancel_timer(timer));
    }

    pub(in crate::net) fn on_tcp_timeout(&mut self, id: usize) {
        let socket = &mut self.net.tcp[id];
        socket.timers.main = None;
        let Timers { backoff, waited, probes, .. } = socket.timers;
        let window_is_closed = socket.sender.next == socket.sender.acknowledged;
        if window_is_closed && socket.sender.corked > 0 {
            return self.tcp_uncork(id);
        }
        let exhausted = match socket.state {
            State::FinWait2 if socket.common.options.get(Opt::TCP_LINGER2) < 0 => {
                return self.tcp_disconnect(id);
            }
            State::TimeWait | State::FinWait2 => return self.end_connection(id, None),
            State::SynSent => backoff >= socket.common.options.get(Opt::TCP_SYNCNT) as u32,
            State::SynReceived => backoff >= SYN_ACK_RETRIES && !socket.is_deferred(),
            // A peer that answers probes may keep its window closed while the socket is open.
            _ if window_is_closed && socket.common.file.is_some() => probes >= DATA_RETRIES,
            _ => backoff >= DATA_RETRIES,
        };
        if socket.user_timeout().map_or(exhausted, |limit| waited >= limit) {
            self.note_closing(id, "times out");
            return self.end_connection(id, Some(libc::ETIMEDOUT));
        }
        socket.timers.backoff += 1;
        match socket.state {
            State::SynSent => self.send_segment(id, Content::Syn),
            State::SynReceived => self.send_segment(id, Content::SynAck),
            _ if window_is_closed => {
                socket.timers.probes += 1;
                self.send_segment(id, Content::Probe);
            }
            _ => {
                socket.sender.next = socket.sender.acknowledged;
                self.send_queued(id);
            }
        }
        self.ensure_timer(id);
    }

    /// Starts, moves or stops the keepalive timer to match the socket's options.
    pub(crate) fn restart_keepalive(&mut self, id: usize) {
        if let Some(timer) = self.net.tcp[id].timers.keepalive.take() {
            self.cancel_timer(timer);
        }
        let socket = &self.net.tcp[id];
        if socket.common.options.is_set(Opt::SO_KEEPALIVE) && socket.peer().is_some() {
            let idle = socket.common.options.get(Opt::TCP_KEEPIDLE) as u64 * SECOND;
            let left = idle.saturating_sub(self.silence(id));
            self.net.tcp[id].timers.keepalive = self.set_tcp_timer(id, left, Event::Keepalive(id));
        }
    }

    /// Returns the time since a socket last heard from its peer.
    fn silence(&self, id: usize) -> u64 {
        let socket = &self.net.tcp[id];
        let clock = &self.machines[socket.common.machine.0].clock;
        clock.local(self.now).saturating_sub(clock.local(socket.timers.last_heard))
    }

    pub(in crate::net) fn on_keepalive(&mut self, id: usize) {
        let silence = self.silence(id);
        let socket = &mut self.net.tcp[id];
        socket.timers.keepalive = None;
        let [idle, interval, count] = [Opt::TCP_KEEPIDLE, Opt::TCP_KEEPINTVL, Opt::TCP_KEEPCNT]
            .map(|option| socket.common.options.get(option) as u64);
        let probes = u64::from(socket.timers.probes);
        let exhausted = match socket.user_timeout() {
            Some(limit) => silence >= limit && probes > 0,
            None => probes >= count,
        };
        let next = if socket.has_unacknowledged() {
            idle * SECOND
        } else if silence < idle * SECOND {
            (idle * SECOND - silence).max(MILLISECOND)
        } else if exhausted {
            self.send_segment(id, Content::Reset);
            self.note_closing(id, "times out");
            return self.end_connection(id, Some(libc::ETIMEDOUT));
        } else {
            socket.timers.probes += 1;
            self.send_segment(id, Content::Probe);
            interval * SECOND
        };
        self.net.tcp[id].timers.keepalive = self.set_tcp_timer(id, next, Event::Keepalive(id));
    }
}
