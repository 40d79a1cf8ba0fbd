//! Frames over TCP.
//!
//! # Connections
//!
//! Each node dials every other node and uses that connection only for sending. So each direction of
//! a link has its own connection, and can be cut, delayed or proxied separately. A client dials the
//! nodes, and they reply on the same connection. A second connection from one machine replaces the
//! first, which has most likely died unnoticed.
//!
//! # Admission
//!
//! A dialer must name the listener's scenario and cluster. That prevents mistakes, not attacks.
//! [`Admission`] adds mutual TLS, and a [`Roster`] that keeps out nodes with an outdated log.
//!
//! # Limits and backpressure
//!
//! [`Limits`] lists all bounds. A slow node applies backpressure: its inbox fills, then the socket
//! buffers, then the senders' outboxes. A full outbox drops its oldest frame, which is the least
//! useful, and senders that need a reply retry. Frames queued for a connection that is down are
//! sent once it is up.
//!
//! # Disconnects
//!
//! A connection is closed on an undecodable, oversized or truncated frame, or after a period of
//! silence. Each side sends empty keepalive frames, so a peer that has vanished is detected. The
//! dialing side reconnects with exponential backoff.

mod connection;
mod handshake;
mod hello;
mod outbox;
mod stats;
#[cfg(all(feature = "tls", not(madsim)))]
mod tls;

pub use hello::{Refusal, VERSION};
pub use stats::Stats;
#[cfg(all(feature = "tls", not(madsim)))]
pub use tls::{KeyError, Tls};

use crate::backoff::Backoff;
use crate::identity::Identity;
use crate::log::Position;
use crate::roster::Roster;
use crate::transport::Transport;
use bytes::Bytes;
use connection::{Called, Link, Shared};
use node::{NodeId, Rng, mix};
use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use tokio_util::sync::{CancellationToken, DropGuard};

/// The resource limits and timeouts of a machine's connections.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Limits {
    /// The maximum size of a frame, in bytes.
    pub frame: usize,
    /// The maximum number of inbound connections.
    pub connections: usize,
    /// The maximum number of received frames waiting to be handled.
    pub inbox: usize,
    /// The maximum number of frames queued for one peer.
    pub outbox: usize,
    /// The maximum number of bytes queued for one peer.
    pub outbox_bytes: usize,
    /// The timeout for connecting and completing the handshake.
    pub handshake: Duration,
    /// The timeout for a peer that sends nothing or reads nothing.
    pub silence: Duration,
    /// How long shutdown waits for queued frames to be sent.
    pub close: Duration,
    /// The backoff between connection attempts.
    pub backoff: Backoff,
}

impl Default for Limits {
    /// Returns limits for a cluster of a few nodes and some hundred clients. In the worst case,
    /// with all queues full of maximum-size frames, a machine holds the inbox plus, per connection,
    /// one frame and twice an outbox: 1.8 GB.
    fn default() -> Self {
        Self {
            frame: 1 << 20,
            connections: 256,
            inbox: 1024,
            outbox: 4096,
            outbox_bytes: 1 << 20,
            handshake: Duration::from_secs(3),
            silence: Duration::from_secs(6),
            close: Duration::from_secs(1),
            backoff: Backoff { first: Duration::from_millis(20), most: Duration::from_secs(1) },
        }
    }
}

/// The optional checks of a machine's connections.
#[derive(Clone, Default)]
pub struct Admission {
    /// The node's roster. Either all nodes of a cluster have one, or none.
    pub roster: Option<Arc<Roster>>,
    /// The keys for mutual TLS. Either all machines of a cluster have them, or none.
    #[cfg(all(feature = "tls", not(madsim)))]
    pub tls: Option<Tls>,
}

/// An error from binding the listening socket.
#[derive(Debug, thiserror::Error)]
#[error("cannot listen on {address}: {source}")]
pub struct BindError {
    /// The address that could not be bound.
    pub address: SocketAddr,
    /// The underlying I/O error, usually that the address is in use.
    pub source: io::Error,
}

/// A machine's TCP transport. Dropping it closes all connections.
pub struct Tcp {
    shared: Arc<Shared>,
    inbox: mpsc::Receiver<(NodeId, Bytes)>,
    called: BTreeMap<NodeId, (Called, DropGuard)>,
    address: Option<SocketAddr>,
    _stop: DropGuard,
}

impl Tcp {
    /// Creates a node's transport, listening on `address`. Port 0 selects any free port. `seed`
    /// drives the backoff jitter.
    ///
    /// # Errors
    ///
    /// Fails if the address cannot be bound, because it is in use or not permitted.
    pub async fn listen(
        identity: Identity,
        address: SocketAddr,
        limits: Limits,
        seed: u64,
    ) -> Result<Self, BindError> {
        Self::client(identity, limits, seed).bind(address).await
    }

    /// Starts listening on `address`.
    ///
    /// # Errors
    ///
    /// Fails if the address cannot be bound, because it is in use or not permitted.
    pub async fn bind(mut self, address: SocketAddr) -> Result<Self, BindError> {
        let failed = |source| BindError { address, source };
        let listener = TcpListener::bind(address).await.map_err(failed)?;
        self.address = Some(listener.local_addr().map_err(failed)?);
        self.shared.spawn(connection::accept(listener, Arc::clone(&self.shared)));
        Ok(self)
    }

    /// Creates a client's transport, which accepts no connections.
    pub fn client(identity: Identity, limits: Limits, seed: u64) -> Self {
        Self::new(identity, limits, Admission::default(), seed)
    }

    /// Creates a transport that accepts no connections until [`bind`](Self::bind) is called.
    pub fn new(identity: Identity, limits: Limits, admission: Admission, seed: u64) -> Self {
        let (sender, inbox) = mpsc::channel(limits.inbox.max(1));
        let stop = CancellationToken::new();
        let shared = Arc::new(Shared {
            seed: mix(seed, u64::from(identity.node.0)),
            identity,
            limits,
            admission,
            stats: stats::Counters::default(),
            inbox: sender,
            stop: stop.clone(),
            links: Default::default(),
            taken: Default::default(),
        });
        Self { shared, inbox, called: BTreeMap::new(), address: None, _stop: stop.drop_guard() }
    }

    /// Returns the listening address, or `None` for a client.
    pub fn address(&self) -> Option<SocketAddr> {
        self.address
    }

    /// Dials the machine `to` at `address` (`host:port`), and reconnects whenever necessary. Frames
    /// still queued for its previous address are dropped.
    pub fn call(&mut self, to: NodeId, address: impl Into<String>) {
        let stop = self.shared.stop.child_token();
        let called = Called { outbox: Arc::new(self.shared.outbox()), hang_up: Arc::default() };
        let rng = Rng::new(mix(self.shared.seed, u64::from(to.0)));
        let (shared, until) = (Arc::clone(&self.shared), stop.clone());
        let dial = connection::dial(to, address.into(), called.clone(), shared, until, rng);
        self.shared.spawn(dial);
        self.called.insert(to, (called, stop.drop_guard()));
    }

    /// Starts one handshake with the machine `to`, and returns the reason if either side refuses
    /// it. A machine that cannot be reached within `limit` has not refused.
    pub fn probe(
        &self,
        to: NodeId,
        address: SocketAddr,
        limit: Duration,
    ) -> impl Future<Output = Option<String>> + use<> {
        let shared = Arc::clone(&self.shared);
        let task = tokio::spawn(async move {
            let address = address.to_string();
            let handshake = handshake::introduce(to, &address, &shared, true);
            let lost = tokio::time::timeout(limit, handshake).await.ok()?.err()?;
            lost.is_refusal().then(|| lost.to_string())
        });
        async { task.await.ok().flatten() }
    }

    /// Returns a snapshot of the counters.
    pub fn stats(&self) -> Stats {
        self.shared.stats.read()
    }
}

impl Transport for Tcp {
    fn send(&mut self, to: NodeId, frame: Bytes) {
        let shared = &self.shared;
        if frame.len() > shared.limits.frame {
            let (len, most) = (frame.len(), shared.limits.frame);
            tracing::warn!(%to, len, most, "a frame is too long and was not sent");
            return shared.stats.lost.add(1);
        }
        let lost = match self.called.get(&to) {
            Some((called, _)) => called.outbox.push(frame),
            None => match shared.links().get(&to) {
                Some(Link { outbox, .. }) => outbox.push(frame),
                None => 1,
            },
        };
        shared.stats.lost.add(lost);
    }

    async fn recv(&mut self) -> (NodeId, Bytes) {
        match self.inbox.recv().await {
            Some(arrived) => arrived,
            // `shared` holds a sender, so this is never reached.
            None => std::future::pending().await,
        }
    }

    fn distrust(&mut self, from: NodeId) {
        self.shared.stats.garbage.add(1);
        if let Some(link) = self.shared.links().get(&from) {
            link.close.cancel();
        }
        if let Some((called, _)) = self.called.get(&from) {
            called.hang_up.notify_waiters();
        }
    }

    fn synced(&mut self, position: Position) {
        let Some(roster) = &self.shared.admission.roster else { return };
        let frame = roster.announce(self.shared.identity.node, position);
        let peers = self.called.values().map(|(peer, _)| &peer.outbox);
        if !roster.is_only_started(position) || roster.unheard().is_empty() {
            return peers.for_each(|peer| self.shared.stats.lost.add(peer.push(frame.clone())));
        }
        let (roster, peers): (_, Vec<_>) = (Arc::clone(roster), peers.cloned().collect());
        let shared = Arc::clone(&self.shared);
        self.shared.spawn(async move {
            roster.confirmed().await;
            peers.iter().for_each(|peer| shared.stats.lost.add(peer.push(frame.clone())));
        });
    }

    async fn close(&mut self) {
        let called = self.called.values().map(|(called, _)| Arc::clone(&called.outbox));
        let mut outboxes: Vec<_> = called.collect();
        outboxes.extend(self.shared.links().values().map(|link| Arc::clone(&link.outbox)));
        let emptied = async {
            for outbox in outboxes {
                outbox.emptied().await;
            }
        };
        let _ = tokio::time::timeout(self.shared.limits.close, emptied).await;
    }
}
