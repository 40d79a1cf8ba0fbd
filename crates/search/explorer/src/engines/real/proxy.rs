//! A proxy between each pair of machines. It forwards connections, and applies the faults in
//! [`Links`] to their frames.
//!
//! A connection carries two links, one in each direction. If either link breaks, so does the other.

use super::links::{Fate, Links};
use bytes::{Bytes, BytesMut};
use node::NodeId;
use node_runtime::Clock as _;
use node_runtime::tcp::Limits;
use std::cell::Cell;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio_util::codec::{Decoder as _, Encoder as _, LengthDelimitedCodec};

/// The maximum number of frames in flight on one link. Beyond it, the sender blocks.
const MAX_IN_FLIGHT: usize = 4096;

/// The proxy for connections from one machine to another.
#[derive(Clone)]
pub(crate) struct Proxy {
    links: Links,
    from: NodeId,
    to: NodeId,
}

impl Proxy {
    pub(crate) fn new(links: &Links, from: NodeId, to: NodeId) -> Self {
        Self { links: links.clone(), from, to }
    }

    /// Starts accepting connections, and returns the address. The proxy runs until its `LocalSet`
    /// is dropped.
    pub(crate) async fn listen(self) -> io::Result<SocketAddr> {
        let listener = TcpListener::bind(("127.0.0.1", 0)).await?;
        let address = listener.local_addr()?;
        tokio::task::spawn_local(self.accept(listener));
        Ok(address)
    }

    async fn accept(self, listener: TcpListener) {
        let mut connections = JoinSet::new();
        loop {
            tokio::select! {
                taken = listener.accept() => match taken {
                    Ok((stream, _)) => {
                        connections.spawn_local(self.clone().connect(stream));
                    }
                    Err(_) => tokio::time::sleep(ACCEPT_BACKOFF).await,
                },
                Some(_) = connections.join_next() => {}
            }
        }
    }

    /// Forwards one connection until it closes. Closes it immediately if the target is down.
    async fn connect(self, near: TcpStream) {
        let Some(address) = self.links.address(self.to) else { return };
        let Ok(far) = TcpStream::connect(address).await else { return };
        if near.set_nodelay(true).and_then(|()| far.set_nodelay(true)).is_err() {
            return;
        }
        let (near_read, near_write) = near.into_split();
        let (far_read, far_write) = far.into_split();
        let there = self.forward(near_read, far_write, self.from, self.to);
        let back = self.forward(far_read, near_write, self.to, self.from);
        tokio::select! {
            () = there => {}
            () = back => {}
        }
    }

    /// Forwards the frames of one direction until it closes.
    async fn forward(
        &self,
        read: impl AsyncRead + Unpin,
        write: impl AsyncWrite + Unpin,
        from: NodeId,
        to: NodeId,
    ) {
        let (sender, receiver) = mpsc::channel(MAX_IN_FLIGHT);
        let half = HalfLink { links: &self.links, from, to, pending: Cell::new(0) };
        // Frames that were already read are still delivered after the end of the input.
        let ((), ()) =
            tokio::join!(half.read_frames(read, sender), half.write_frames(write, receiver));
    }
}

/// The pause after `accept` fails, for example for lack of file descriptors.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(20);

/// A frame in flight.
struct InFlight {
    due: Duration,
    frame: Bytes,
    bare: bool,
    fate: Fate,
}

/// One direction of one connection.
struct HalfLink<'a> {
    links: &'a Links,
    from: NodeId,
    to: NodeId,
    /// The number of frames in flight.
    pending: Cell<usize>,
}

impl Drop for HalfLink<'_> {
    fn drop(&mut self) {
        self.links.gone(self.pending.get());
    }
}

impl HalfLink<'_> {
    async fn read_frames(&self, mut read: impl AsyncRead + Unpin, frames: mpsc::Sender<InFlight>) {
        let (mut codec, mut buffer) = (codec(), BytesMut::new());
        let (mut due, mut first) = (Duration::ZERO, true);
        loop {
            while let Ok(Some(frame)) = codec.decode(&mut buffer) {
                let bare = first || frame.is_empty();
                first = false;
                let fate = self.links.leave(self.from, self.to, bare);
                self.pending.set(self.pending.get() + 1);
                // Frames stay in order, so a late one delays all behind it.
                due = due.max(self.links.clock.now() + fate.takes);
                let passing = InFlight { due, frame: frame.freeze(), bare, fate };
                if frames.send(passing).await.is_err() {
                    return;
                }
            }
            tokio::select! {
                () = frames.closed() => return,
                read = read.read_buf(&mut buffer) => match read {
                    Ok(0) | Err(_) => return,
                    Ok(_) => {}
                },
            }
        }
    }

    async fn write_frames(
        &self,
        mut write: impl AsyncWrite + Unpin,
        mut frames: mpsc::Receiver<InFlight>,
    ) {
        let (mut codec, mut buffer) = (codec(), BytesMut::new());
        let mut first = true;
        while let Some(InFlight { due, frame, bare, fate }) = frames.recv().await {
            self.links.clock.sleep_until(due).await;
            self.pending.set(self.pending.get() - 1);
            let passes = self.links.arrive(self.from, self.to, bare, fate);
            let is_handshake = std::mem::take(&mut first);
            match passes {
                // A partition that drops the handshake closes the connection.
                false if is_handshake => return,
                false => continue,
                true if fate.lost => return,
                true => {}
            }
            let frame = if fate.corrupt { flipped(&frame) } else { frame };
            let copies = if fate.twice { 2 } else { 1 };
            for _ in 0..copies {
                if codec.encode(frame.clone(), &mut buffer).is_err() {
                    return;
                }
            }
            if write.write_all_buf(&mut buffer).await.is_err() {
                return;
            }
        }
    }
}

/// Returns a codec for the shell's framing.
fn codec() -> LengthDelimitedCodec {
    LengthDelimitedCodec::builder().max_frame_length(Limits::default().frame).new_codec()
}

/// Returns the frame with one bit in its middle flipped.
fn flipped(frame: &Bytes) -> Bytes {
    let mut bytes = BytesMut::from(&frame[..]);
    let middle = bytes.len() / 2;
    if let Some(byte) = bytes.get_mut(middle) {
        *byte ^= 1;
    }
    bytes.freeze()
}
