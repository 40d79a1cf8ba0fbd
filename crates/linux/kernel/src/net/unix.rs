//! Unix domain sockets of all three types. Their names are private to a machine, except that
//! containers can share one in a volume.

use super::Net;
use super::options::{DEFAULT_BUFFER, Opt};
use super::socket::{Ancillary, Common, Read, Received, Shutdown, Socket};
use crate::errno::{Errno, fail};
use crate::id::{FileId, Id, Ino, Pid};
use crate::log::Activity;
use crate::payload::Payload;
use crate::readiness::{ANY, ERR, Events, HUP, READABLE, WRBAND, WRITABLE, when};
use crate::state::Kernel;
use std::collections::VecDeque;

/// Roughly what Linux charges to the sender's buffer for each message, besides its bytes.
const OVERHEAD: usize = 768;
/// `net.unix.max_dgram_qlen`, as systemd sets it.
const MAX_DATAGRAMS: usize = 512;
/// The maximum number of bytes of a stream that go into one message.
const MAX_CHUNK: usize = 36 << 10;

#[derive(Clone, PartialEq, Eq)]
pub(crate) enum UnixName {
    Unnamed,
    Path(Vec<u8>),
    Abstract(Vec<u8>),
}

/// What a name refers to.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum UnixKey {
    Inode(Ino),
    /// An inode that a container sees.
    Contained(Ino),
    /// Each socket type has its own abstract namespace.
    Abstract {
        kind: i32,
        name: Vec<u8>,
    },
}

impl UnixKey {
    /// Returns its entry in the table of names, for a socket of this machine.
    fn scoped(&self, machine: Id) -> (Id, Self) {
        (if matches!(self, Self::Contained(_)) { Id::TEST } else { machine }, self.clone())
    }
}

pub(super) struct Unix {
    pub(super) common: Common,
    pub(super) name: UnixName,
    /// Its entry in the table of names. An accepted socket has a name, but no entry.
    key: Option<UnixKey>,
    /// The peer, which may have been closed.
    pub(super) peer: Option<usize>,
    /// The backlog, if it listens.
    pub(super) backlog: Option<usize>,
    /// The connections that have not been accepted.
    pending: VecDeque<usize>,
    queue: VecDeque<Message>,
    /// The send buffer space used by the messages that it has sent and that are still unread.
    pub(super) in_flight: usize,
    /// The sockets that wait for room in `pending` or `queue`.
    waiting: Vec<usize>,
    closed: bool,
}

struct Message {
    sender: usize,
    /// The sending process, if either side has asked for credentials.
    process: Option<Pid>,
    bytes: Vec<u8>,
    /// The number of bytes that have been read from a stream's message.
    consumed: usize,
    rights: Vec<FileId>,
}

impl Unix {
    pub(super) fn new(common: Common) -> Self {
        Self {
            common,
            name: UnixName::Unnamed,
            key: None,
            peer: None,
            backlog: None,
            pending: VecDeque::new(),
            queue: VecDeque::new(),
            in_flight: 0,
            waiting: Vec::new(),
            closed: false,
        }
    }

    fn is_datagram(&self) -> bool {
        self.common.kind == libc::SOCK_DGRAM
    }

    fn passes_credentials(&self) -> bool {
        self.common.options.is_set(Opt::SO_PASSCRED)
    }

    fn send_capacity(&self) -> usize {
        self.common.options.send_buffer.unwrap_or(DEFAULT_BUFFER)
    }

    fn is_writable(&self) -> bool {
        self.backlog.is_none() && self.in_flight <= self.send_capacity() / 4
    }

    pub(super) fn unread(&self) -> usize {
        let count = if self.is_datagram() { 1 } else { usize::MAX };
        self.queue.iter().take(count).map(|message| message.bytes.len() - message.consumed).sum()
    }

    fn add_waiter(&mut self, id: usize) {
        if !self.waiting.contains(&id) {
            self.waiting.push(id);
        }
    }
}

impl Net {
    /// Connects two new sockets to each other.
    pub(crate) fn pair(&mut self, a: Socket, b: Socket) {
        if let (Socket::Unix(a), Socket::Unix(b)) = (a, b) {
            (self.unix[a].peer, self.unix[b].peer) = (Some(b), Some(a));
        }
    }

    /// Returns the process whose credentials `SO_PEERCRED` reports.
    pub(crate) fn peer_credentials(&self, socket: Socket) -> Option<Pid> {
        let Socket::Unix(id) = socket else { return None };
        let Unix { peer, backlog, .. } = self.unix[id];
        peer.or(backlog.and(Some(id))).map(|socket| self.unix[socket].common.pid)
    }

    /// Returns whether `sender` must wait for room in the queue of `receiver`, and if so, arranges
    /// for it to be notified.
    fn must_wait(&mut self, sender: usize, receiver: usize) -> bool {
        let receiver = &mut self.unix[receiver];
        let full = receiver.peer != Some(sender) && receiver.queue.len() > MAX_DATAGRAMS;
        if full {
            receiver.add_waiter(sender);
        }
        full
    }

    pub(super) fn unix_readiness(&mut self, id: usize) -> Events {
        let congested = self.unix[id].peer.is_some_and(|peer| self.must_wait(id, peer));
        let socket = &self.unix[id];
        let unconnected = socket.peer.is_none() && socket.backlog.is_none();
        socket.common.readiness()
            | when(!socket.queue.is_empty() || !socket.pending.is_empty(), READABLE)
            | when(unconnected && !socket.is_datagram(), HUP)
            | when(socket.is_writable() && !congested, WRITABLE | WRBAND)
    }

    /// Finds the socket that is bound to `key`, as a destination for the socket `id`.
    fn find_unix(&self, id: usize, key: &UnixKey) -> Result<usize, Errno> {
        let common = &self.unix[id].common;
        match self.unix_names.get(&key.scoped(common.machine)) {
            Some(other) if self.unix[*other].common.kind == common.kind => Ok(*other),
            Some(_) => fail(libc::EPROTOTYPE),
            None => fail(libc::ECONNREFUSED),
        }
    }
}

impl Kernel {
    fn notify_unix(&mut self, id: usize, events: Events) {
        self.notify(self.net.unix[id].common.file, events);
    }

    fn wake_waiting(&mut self, id: usize) {
        for waiter in std::mem::take(&mut self.net.unix[id].waiting) {
            self.notify_unix(waiter, WRITABLE);
        }
    }

    /// Binds a socket to a name, or to a new abstract name if there is no key.
    pub(super) fn unix_bind(
        &mut self,
        id: usize,
        name: &UnixName,
        key: Option<&UnixKey>,
    ) -> Result<(), Errno> {
        let socket = &mut self.net.unix[id];
        if socket.name != UnixName::Unnamed {
            return if key.is_some() { fail(libc::EINVAL) } else { Ok(()) };
        }
        let (name, key) = key.map(|key| (name.clone(), key.clone())).unwrap_or_else(|| {
            let (kind, name) = (socket.common.kind, format!("{id:05x}").into_bytes());
            (UnixName::Abstract(name.clone()), UnixKey::Abstract { kind, name })
        });
        if *self.net.unix_names.entry(key.scoped(socket.common.machine)).or_insert(id) != id {
            return fail(libc::EADDRINUSE);
        }
        (socket.name, socket.key) = (name, Some(key));
        Ok(())
    }

    /// Gives a name to an unnamed socket that has `SO_PASSCRED`.
    fn unix_autobind(&mut self, id: usize) -> Result<(), Errno> {
        if !self.net.unix[id].passes_credentials() {
            return Ok(());
        }
        self.unix_bind(id, &UnixName::Unnamed, None)
    }

    pub(super) fn unix_listen(&mut self, id: usize, backlog: usize) -> Result<(), Errno> {
        let socket = &mut self.net.unix[id];
        if socket.is_datagram() {
            return fail(libc::EOPNOTSUPP);
        }
        if socket.key.is_none() || socket.peer.is_some() {
            return fail(libc::EINVAL);
        }
        socket.backlog = Some(backlog);
        self.wake_waiting(id);
        Ok(())
    }

    pub(super) fn unix_accept(&mut self, id: usize, blocking: bool) -> Result<usize, Errno> {
        let socket = &mut self.net.unix[id];
        if socket.is_datagram() {
            return fail(libc::EOPNOTSUPP);
        }
        let ended = socket.backlog.is_none() || blocking && socket.common.shutdown.read;
        let error = Errno(if ended { libc::EINVAL } else { libc::EAGAIN });
        let accepted = socket.pending.pop_front().ok_or(error)?;
        self.wake_waiting(id);
        Ok(accepted)
    }

    /// Connects a socket. Without a key, it disconnects a datagram socket.
    pub(super) fn unix_connect(&mut self, id: usize, key: Option<&UnixKey>) -> Result<(), Errno> {
        if key.is_some() {
            self.unix_autobind(id)?;
        }
        let other = key.map(|key| self.net.find_unix(id, key)).transpose()?;
        if self.net.unix[id].is_datagram() {
            if other.and_then(|other| self.net.unix[other].peer).is_some_and(|peer| peer != id) {
                return fail(libc::EPERM);
            }
            self.set_datagram_peer(id, other);
            return Ok(());
        }
        let other = other.ok_or(Errno(libc::EINVAL))?;
        let listener = &mut self.net.unix[other];
        let backlog = listener.backlog.filter(|_| !listener.common.shutdown.read);
        if listener.pending.len() > backlog.ok_or(Errno(libc::ECONNREFUSED))? {
            listener.add_waiter(id);
            return fail(libc::EAGAIN);
        }
        let mut child = Unix::new(listener.common.child());
        (child.name, child.peer) = (listener.name.clone(), Some(id));
        child.common.options.set(Opt::SO_PASSCRED, listener.passes_credentials().into())?;
        let child_id = self.net.unix.len();
        match &mut self.net.unix[id] {
            Unix { peer: Some(_), .. } => return fail(libc::EISCONN),
            Unix { backlog: Some(_), .. } => return fail(libc::EINVAL),
            socket => socket.peer = Some(child_id),
        }
        self.net.unix.push(child);
        self.net.unix[other].pending.push_back(child_id);
        self.notify_unix(other, READABLE);
        Ok(())
    }

    /// Changes a datagram socket's peer. Unread messages from the old peer are dropped, and that
    /// peer gets `ECONNRESET` if it is connected to this socket.
    fn set_datagram_peer(&mut self, id: usize, peer: Option<usize>) {
        let old = std::mem::replace(&mut self.net.unix[id].peer, peer);
        let Some(old) = old else { return };
        self.notify_unix(id, WRITABLE);
        if Some(old) != peer && self.drop_queue(id) && self.net.unix[old].peer == Some(id) {
            self.net.unix[old].common.error = Some(Errno(libc::ECONNRESET));
            self.notify_unix(old, ERR);
        }
    }

    pub(super) fn unix_send(
        &mut self,
        id: usize,
        payload: Payload<'_>,
        to: Option<&UnixKey>,
        ancillary: &Ancillary,
    ) -> Result<usize, Errno> {
        if self.net.unix[id].common.kind != libc::SOCK_STREAM {
            self.unix_autobind(id)?;
        }
        let socket = &mut self.net.unix[id];
        let (kind, capacity) = (socket.common.kind, socket.send_capacity());
        let is_stream = kind == libc::SOCK_STREAM;
        if kind == libc::SOCK_SEQPACKET {
            socket.common.take_error()?;
        }
        if !socket.is_datagram() && socket.peer.is_none() {
            return fail(libc::ENOTCONN);
        }
        if is_stream && socket.common.shutdown.write {
            return fail(libc::EPIPE);
        }
        if is_stream && payload.len() == 0 {
            return Ok(0);
        }
        if !is_stream && payload.len() > capacity - 32 {
            return fail(libc::EMSGSIZE);
        }
        socket.common.take_error()?;
        if socket.common.shutdown.write {
            return fail(libc::EPIPE);
        }
        if socket.in_flight >= capacity {
            return fail(libc::EAGAIN);
        }
        // Linux has allocated the message by now, so refusing it frees space in the send buffer.
        let receiver = self.unix_receiver(id, to).inspect_err(|error| {
            if !is_stream && error.0 != libc::EAGAIN {
                self.notify_unix(id, WRITABLE);
            }
        })?;
        let bytes = payload.take(if is_stream { MAX_CHUNK.min(capacity / 2) } else { capacity })?;
        let (len, socket) = (bytes.len(), &mut self.net.unix[id]);
        socket.in_flight += len + OVERHEAD;
        let machine = socket.common.machine;
        self.record_transfer(machine, Activity::Send, None, None, &bytes);
        let rights = ancillary.rights.clone();
        rights.iter().for_each(|file| self.descriptors.retain(*file));
        let (ours, theirs) = (&self.net.unix[id], &self.net.unix[receiver]);
        let is_wanted = ours.passes_credentials()
            || theirs.passes_credentials()
            || theirs.common.file.is_none();
        let process = ancillary.sender.or_else(|| is_wanted.then(|| self.pid(machine)));
        let message = Message { sender: id, process, bytes, consumed: 0, rights };
        self.net.unix[receiver].queue.push_back(message);
        self.notify_unix(receiver, READABLE);
        Ok(len)
    }

    /// Returns the socket that gets a message, if it can take one now.
    fn unix_receiver(&mut self, id: usize, to: Option<&UnixKey>) -> Result<usize, Errno> {
        let named = to.map(|key| self.net.find_unix(id, key)).transpose()?;
        let other = named.or(self.net.unix[id].peer).ok_or(Errno(libc::ENOTCONN))?;
        let receiver = &self.net.unix[other];
        if receiver.closed && receiver.is_datagram() {
            self.set_datagram_peer(id, None);
            fail(libc::ECONNREFUSED)
        } else if receiver.peer.is_some_and(|peer| peer != id) {
            fail(libc::EPERM)
        } else if receiver.common.shutdown.read {
            fail(libc::EPIPE)
        } else if self.net.must_wait(id, other) {
            fail(libc::EAGAIN)
        } else {
            Ok(other)
        }
    }

    pub(super) fn unix_receive(&mut self, id: usize, read: Read) -> Result<Received, Errno> {
        let socket = &mut self.net.unix[id];
        let is_stream = socket.common.kind == libc::SOCK_STREAM;
        if socket.peer.is_none() && !socket.is_datagram() {
            return fail(if is_stream { libc::EINVAL } else { libc::ENOTCONN });
        }
        if !is_stream || socket.queue.is_empty() {
            socket.common.take_error()?;
        }
        let Some(&Message { sender, process, .. }) = socket.queue.front() else {
            let ended = socket.common.shutdown.read && (read.blocking || !socket.is_datagram());
            return if ended { Ok(Received::default()) } else { fail(libc::EAGAIN) };
        };
        let sender = Socket::Unix(sender);
        let from = self.net.is_bound(sender).then(|| self.net.local_address(sender));
        let mut received = Received { from, ..Received::default() };
        let (limit, mut finished) = (if is_stream { read.limit } else { usize::MAX }, 0);
        received.ancillary.sender = Some(process.unwrap_or(0));
        let separates = self.net.unix[id].passes_credentials();
        let messages = self.net.unix[id].queue.iter_mut();
        for message in messages.take_while(|message| !separates || message.process == process) {
            let unread = &message.bytes[message.consumed..];
            let count = unread.len().min(limit - received.bytes.len());
            received.bytes.extend_from_slice(&unread[..count]);
            finished += usize::from(count == unread.len());
            if read.peek {
                message.rights.iter().for_each(|file| self.descriptors.retain(*file));
                received.ancillary.rights = message.rights.clone();
            } else {
                message.consumed += count;
                received.ancillary.rights = std::mem::take(&mut message.rights);
            }
            if !is_stream || received.bytes.len() == limit || !received.ancillary.rights.is_empty()
            {
                break;
            }
        }
        if !read.peek {
            self.drop_messages(id, finished);
        }
        Ok(received)
    }

    /// Drops messages from the front of a queue, which makes room for their senders.
    fn drop_messages(&mut self, id: usize, count: usize) {
        for message in self.net.unix[id].queue.drain(..count).collect::<Vec<_>>() {
            let sender = &mut self.net.unix[message.sender];
            sender.in_flight -= message.bytes.len() + OVERHEAD;
            if sender.is_writable() {
                self.notify_unix(message.sender, WRITABLE);
            }
            message.rights.into_iter().for_each(|file| self.release(file));
        }
        self.wake_waiting(id);
    }

    /// Drops all of a socket's unread messages, and returns whether there were any.
    fn drop_queue(&mut self, id: usize) -> bool {
        let count = self.net.unix[id].queue.len();
        self.drop_messages(id, count);
        count > 0
    }

    pub(super) fn unix_shutdown(&mut self, id: usize, how: Shutdown) {
        let socket = &mut self.net.unix[id];
        socket.common.shutdown.add(how);
        let peer = socket.peer.filter(|_| !socket.is_datagram());
        self.notify_unix(id, ANY);
        if let Some(peer) = peer {
            self.net.unix[peer].common.shutdown.add(Shutdown { read: how.write, write: how.read });
            self.notify_unix(peer, ANY);
        }
    }

    /// Closes a socket. Unless it is a datagram socket, its peer gets `ECONNRESET` if this socket
    /// has unread data or was never accepted.
    pub(super) fn unix_close(&mut self, id: usize, unaccepted: bool) {
        let socket = &mut self.net.unix[id];
        socket.closed = true;
        if let Some(key) = socket.key.take() {
            self.net.unix_names.remove(&key.scoped(socket.common.machine));
        }
        let pending = std::mem::take(&mut socket.pending);
        let resets = !socket.is_datagram() && (unaccepted || !socket.queue.is_empty());
        if let Some(peer) = socket.peer.filter(|_| resets) {
            self.net.unix[peer].common.error = Some(Errno(libc::ECONNRESET));
        }
        self.unix_shutdown(id, Shutdown::BOTH);
        self.drop_queue(id);
        pending.into_iter().for_each(|child| self.unix_close(child, true));
    }
}
