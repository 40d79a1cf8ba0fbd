//! The life of connections: accepting, dialing, transferring frames and closing.

use crate::identity::Identity;
use crate::tcp::handshake::{Established, introduce, welcome};
use crate::tcp::hello::Refusal;
use crate::tcp::outbox::Outbox;
use crate::tcp::{Admission, Limits, stats};
use bytes::{Bytes, BytesMut};
use node::{NodeId, Rng};
use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Notify, mpsc};
use tokio::time::timeout;
use tokio_util::codec::{Decoder, Encoder, LengthDelimitedCodec};
use tokio_util::sync::CancellationToken;

/// The buffer capacity to reserve before a read.
const READ: usize = 16 << 10;

/// The delay before retrying a failed `accept`, as when the system has run out of sockets.
const REST: Duration = Duration::from_millis(100);

/// The number of failed attempts after which an unreachable peer is worth a warning. Nodes do not
/// all start at the same moment. With the default backoff, these take 10 to 20 seconds.
const STARTUP_ATTEMPTS: u32 = 26;

/// The state shared by all connections of a machine.
pub(crate) struct Shared {
    pub(crate) identity: Identity,
    pub(crate) limits: Limits,
    pub(crate) admission: Admission,
    pub(crate) seed: u64,
    pub(crate) stats: stats::Counters,
    pub(crate) inbox: mpsc::Sender<(NodeId, Bytes)>,
    pub(crate) stop: CancellationToken,
    /// The established inbound connections.
    pub(crate) links: Mutex<BTreeMap<NodeId, Link>>,
    /// The number of inbound connections, including those still in the handshake.
    pub(crate) taken: AtomicUsize,
}

/// An inbound connection.
pub(crate) struct Link {
    pub(crate) outbox: Arc<Outbox>,
    pub(crate) close: CancellationToken,
}

/// A peer that this machine dials.
#[derive(Clone)]
pub(crate) struct Called {
    pub(crate) outbox: Arc<Outbox>,
    /// Closes the current connection, which is then redialed.
    pub(crate) hang_up: Arc<Notify>,
}

impl Shared {
    pub(crate) fn links(&self) -> MutexGuard<'_, BTreeMap<NodeId, Link>> {
        self.links.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn outbox(&self) -> Outbox {
        Outbox::new(self.limits.outbox, self.limits.outbox_bytes.max(self.limits.frame))
    }

    /// Spawns a task that is cancelled when the transport shuts down.
    pub(crate) fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        let stop = self.stop.clone();
        tokio::spawn(async move {
            tokio::select! {
                biased;
                () = stop.cancelled() => {}
                () = task => {}
            }
        });
    }
}

/// The reason why a connection ended or could not be established.
#[derive(Debug, thiserror::Error)]
pub(super) enum Lost {
    #[error("the peer closed the connection")]
    Closed,
    #[error("the connection ended in the middle of a frame")]
    Half,
    #[error("a frame is longer than {0} bytes")]
    Oversized(usize),
    #[error("nothing was received for {0:?}")]
    Silent(Duration),
    #[error("the peer read nothing for {0:?}")]
    Stalled(Duration),
    #[error("the connection was closed locally")]
    GivenUp,
    #[error("the connection was not established within {0:?}")]
    Slow(Duration),
    #[error("the peer refused: {0}")]
    Refused(Refusal),
    #[error("this node refused: {0}")]
    Refuse(Refusal),
    #[cfg_attr(any(not(feature = "tls"), madsim), expect(dead_code, reason = "there is no TLS"))]
    #[error("the TLS handshake failed: {0}")]
    Tls(String),
    #[error(transparent)]
    Io(io::Error),
}

impl From<io::Error> for Lost {
    fn from(error: io::Error) -> Self {
        #[cfg(all(feature = "tls", not(madsim)))]
        if let Some(problem) = super::tls::problem(&error) {
            return Self::Tls(problem);
        }
        match error.kind() {
            // TLS reports this for a peer that exits without a closing message.
            io::ErrorKind::UnexpectedEof => Self::Closed,
            _ => Self::Io(error),
        }
    }
}

impl Lost {
    /// Returns `true` if the peer was reached, and retrying will not help.
    pub(super) fn is_refusal(&self) -> bool {
        !matches!(self, Self::Refused(Refusal::Busy(_)))
            && matches!(self, Self::Refused(_) | Self::Refuse(_) | Self::Tls(_))
    }
}

impl Shared {
    fn count(&self, lost: &Lost) {
        match lost {
            Lost::Half => self.stats.half.add(1),
            Lost::Oversized(_) => self.stats.oversized.add(1),
            Lost::Silent(_) | Lost::Stalled(_) => self.stats.silent.add(1),
            Lost::Refused(_) | Lost::Refuse(_) | Lost::Tls(_) | Lost::Slow(_) => {
                self.stats.refused.add(1);
            }
            Lost::Closed | Lost::GivenUp | Lost::Io(_) => {}
        }
    }
}

/// Accepts inbound connections.
pub(crate) async fn accept(listener: TcpListener, shared: Arc<Shared>) {
    loop {
        match listener.accept().await {
            Ok((stream, address)) => {
                let others = shared.taken.fetch_add(1, Ordering::Relaxed);
                // Up to twice the limit get a handshake and a `Busy` refusal; close the rest.
                if others < shared.limits.connections.saturating_mul(2) {
                    let mine = Arc::clone(&shared);
                    shared.spawn(answer(stream, address, mine, others));
                } else {
                    shared.stats.refused.add(1);
                    shared.taken.fetch_sub(1, Ordering::Relaxed);
                }
            }
            Err(error) => {
                tracing::warn!(%error, "cannot accept a connection");
                tokio::time::sleep(REST).await;
            }
        }
    }
}

/// Serves one inbound connection until it ends.
async fn answer(stream: TcpStream, address: SocketAddr, shared: Arc<Shared>, others: usize) {
    struct Taken<'a>(&'a AtomicUsize);
    impl Drop for Taken<'_> {
        fn drop(&mut self) {
            self.0.fetch_sub(1, Ordering::Relaxed);
        }
    }
    let _taken = Taken(&shared.taken);
    let limit = shared.limits.handshake;
    let (from, lost) = match timeout(limit, welcome(stream, &shared, others)).await {
        Err(_) => (None, Lost::Slow(limit)),
        Ok(Err(lost)) => (None, lost),
        Ok(Ok((connection, from))) => {
            let link = Link { outbox: Arc::new(shared.outbox()), close: shared.stop.child_token() };
            let (outbox, close) = (Arc::clone(&link.outbox), link.close.clone());
            if let Some(older) = shared.links().insert(from, link) {
                shared.stats.replaced.add(1);
                older.close.cancel();
            }
            let (lost, _) = carry(connection, from, &outbox, &shared, close.cancelled()).await;
            let mut links = shared.links();
            if links.get(&from).is_some_and(|link| Arc::ptr_eq(&link.outbox, &outbox)) {
                links.remove(&from);
            }
            (Some(from), lost)
        }
    };
    shared.count(&lost);
    let me = shared.identity.node;
    match (&lost, from) {
        (Lost::Closed | Lost::GivenUp, _) => {
            tracing::debug!(%me, ?from, %lost, "connection closed")
        }
        _ => tracing::warn!(%me, ?from, %address, %lost, "inbound connection dropped"),
    }
}

/// Keeps a connection to a peer open, redialing with backoff until `stop` is cancelled.
pub(crate) async fn dial(
    to: NodeId,
    address: String,
    called: Called,
    shared: Arc<Shared>,
    stop: CancellationToken,
    mut rng: Rng,
) {
    let Called { outbox, hang_up } = called;
    let (me, limit) = (shared.identity.node, shared.limits.handshake);
    let (mut attempts, mut was_refused) = (0, false);
    while !stop.is_cancelled() {
        attempts += 1;
        let lost = match timeout(limit, introduce(to, &address, &shared, false)).await {
            Err(_) => Lost::Slow(limit),
            Ok(Err(Lost::Io(error))) => {
                shared.stats.refused.add(1);
                Lost::Io(error)
            }
            Ok(Err(lost)) => lost,
            Ok(Ok(connection)) => {
                let close = async {
                    tokio::select! {
                        biased;
                        () = stop.cancelled() => {}
                        () = hang_up.notified() => {}
                    }
                };
                let (lost, heard) = carry(connection, to, &outbox, &shared, close).await;
                if heard {
                    attempts = 0;
                }
                lost
            }
        };
        shared.count(&lost);
        // Warn once for each outage, and once for each series of refusals.
        let is_new_refusal = lost.is_refusal() && !was_refused;
        was_refused = lost.is_refusal();
        if is_new_refusal || !was_refused && (attempts == 0 || attempts == STARTUP_ATTEMPTS) {
            tracing::warn!(%me, %to, address, %lost, "no connection");
        } else {
            tracing::debug!(%me, %to, address, %lost, attempts, "no connection");
        }
        tokio::select! {
            biased;
            () = stop.cancelled() => {}
            () = tokio::time::sleep(shared.limits.backoff.pause(attempts, &mut rng)) => {}
        }
    }
}

pub(super) fn frames(longest: usize) -> LengthDelimitedCodec {
    LengthDelimitedCodec::builder().max_frame_length(longest).new_codec()
}

/// Transfers frames both ways until the connection ends. Also returns whether any frame arrived.
async fn carry(
    Established { stream, rest }: Established,
    peer: NodeId,
    outbox: &Outbox,
    shared: &Shared,
    close: impl Future<Output = ()>,
) -> (Lost, bool) {
    shared.stats.connections.add(1);
    let (read, write) = tokio::io::split(stream);
    let mut heard = false;
    let lost = tokio::select! {
        biased;
        () = close => Lost::GivenUp,
        lost = receive(read, rest, peer, shared, &mut heard) => lost,
        lost = transmit(write, outbox, shared) => lost,
    };
    outbox.written();
    (lost, heard)
}

async fn receive(
    mut read: impl AsyncRead + Unpin,
    mut buffer: BytesMut,
    peer: NodeId,
    shared: &Shared,
    heard: &mut bool,
) -> Lost {
    let longest = shared.limits.frame;
    let mut codec = frames(longest);
    let mut half = false;
    loop {
        half |= !buffer.is_empty();
        match codec.decode(&mut buffer) {
            Ok(Some(frame)) => {
                (half, *heard) = (false, true);
                let roster = shared.admission.roster.as_ref();
                let is_control =
                    frame.is_empty() || roster.is_some_and(|r| r.receive(peer, &frame));
                if !is_control && shared.inbox.send((peer, frame.freeze())).await.is_err() {
                    return Lost::GivenUp;
                }
                continue;
            }
            Ok(None) => {}
            Err(_) => return Lost::Oversized(longest),
        }
        buffer.reserve(READ);
        match timeout(shared.limits.silence, read.read_buf(&mut buffer)).await {
            Err(_) => return Lost::Silent(shared.limits.silence),
            Ok(Err(error)) => return error.into(),
            Ok(Ok(0)) if half => return Lost::Half,
            Ok(Ok(0)) => return Lost::Closed,
            Ok(Ok(_)) => {}
        }
    }
}

async fn transmit(mut write: impl AsyncWrite + Unpin, outbox: &Outbox, shared: &Shared) -> Lost {
    let silence = shared.limits.silence;
    let mut codec = frames(shared.limits.frame);
    let (mut waiting, mut buffer) = (VecDeque::new(), BytesMut::new());
    loop {
        // Send an empty frame as a keepalive when idle.
        if timeout(silence / 3, outbox.take(&mut waiting)).await.is_err() {
            waiting.push_back(Bytes::new());
        }
        for frame in waiting.drain(..) {
            if let Err(error) = codec.encode(frame, &mut buffer) {
                return error.into();
            }
        }
        let written = async {
            write.write_all_buf(&mut buffer).await?;
            write.flush().await
        };
        match timeout(silence, written).await {
            Err(_) => return Lost::Stalled(silence),
            Ok(Err(error)) => return error.into(),
            Ok(Ok(())) => outbox.written(),
        }
    }
}
