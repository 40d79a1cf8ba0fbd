//! Establishes a connection, and decides who is admitted.

use crate::identity::Identity;
use crate::tcp::connection::{Lost, Shared, frames};
use crate::tcp::hello::{self, Hello, Refusal, Reply};
use bytes::{Bytes, BytesMut};
use node::NodeId;
use std::io;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_util::codec::{Decoder, Encoder};

/// A byte stream, with or without TLS.
pub(super) trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

/// A connection after its handshake.
pub(super) struct Established {
    pub(super) stream: Box<dyn Stream>,
    /// The bytes that were read after the handshake frame.
    pub(super) rest: BytesMut,
}

/// Performs the listener's side of the handshake. `others` counts its other connections.
pub(super) async fn welcome(
    stream: TcpStream,
    shared: &Shared,
    others: usize,
) -> Result<(Established, NodeId), Lost> {
    stream.set_nodelay(true)?;
    #[cfg(all(feature = "tls", not(madsim)))]
    if let Some(tls) = &shared.admission.tls {
        if !super::tls::is_offered(&stream).await? {
            return reply(Box::new(stream), shared, |_| Err(Refusal::Unencrypted)).await;
        }
        let (stream, caller) = tls.accept(stream).await?;
        let admit = |hello: &Hello| {
            check(hello, shared, others)?;
            let node = hello.from.node;
            if caller.may_be(node) { Ok(()) } else { Err(Refusal::Uncertified(node)) }
        };
        return reply(stream, shared, admit).await;
    }
    reply(Box::new(stream), shared, |hello| check(hello, shared, others)).await
}

/// Reads the dialer's hello, and accepts or refuses it as `admit` decides.
async fn reply(
    mut stream: Box<dyn Stream>,
    shared: &Shared,
    admit: impl FnOnce(&Hello) -> Result<(), Refusal>,
) -> Result<(Established, NodeId), Lost> {
    let mut rest = BytesMut::new();
    let first = read_first(&mut stream, &mut rest).await?;
    let admitted = hello::decode(&first).and_then(|hello| admit(&hello).map(|()| hello));
    let roster = shared.admission.roster.as_ref();
    if let (Some(roster), Ok(hello)) = (roster, &admitted) {
        roster.confirm(hello.from.node);
    }
    let sighting = |hello: &Hello| roster?.sighting(hello.from.node);
    write_first(&mut stream, &admitted.as_ref().map(sighting)).await?;
    let lost = match admitted {
        Ok(hello) if !hello.is_probe => return Ok((Established { stream, rest }, hello.from.node)),
        Ok(_) => Lost::Closed,
        Err(refusal) => Lost::Refuse(refusal),
    };
    let _ = stream.shutdown().await;
    Err(lost)
}

fn check(hello: &Hello, shared: &Shared, others: usize) -> Result<(), Refusal> {
    let Identity { scenario, cluster, node } = &hello.from;
    let ours = &shared.identity;
    if (scenario, *cluster) != (&ours.scenario, ours.cluster) {
        return Err(Refusal::Foreign { scenario: scenario.clone(), cluster: *cluster });
    }
    if hello.to != ours.node {
        return Err(Refusal::Misdirected(ours.node));
    }
    if *node == ours.node {
        return Err(Refusal::Impostor(*node));
    }
    if others >= shared.limits.connections {
        return Err(Refusal::Busy(others));
    }
    // The dialer may belong to a diverged copy of the cluster, so its word must not stop this node.
    // Only a reply from a configured address does that.
    match (&shared.admission.roster, hello.sighting) {
        (Some(roster), Some(sighting)) if !roster.covers(sighting) => Err(Refusal::Outdated),
        _ => Ok(()),
    }
}

/// Connects, and performs the dialer's side of the handshake.
pub(super) async fn introduce(
    to: NodeId,
    address: &str,
    shared: &Shared,
    is_probe: bool,
) -> Result<Established, Lost> {
    let mut stream = connect(to, address, shared).await?;
    let roster = shared.admission.roster.as_ref();
    let sighting = roster.and_then(|roster| roster.sighting(to));
    let hello = Hello { from: shared.identity.clone(), to, sighting, is_probe };
    write_first(&mut stream, &hello).await?;
    let mut rest = BytesMut::new();
    let first = read_first(&mut stream, &mut rest).await?;
    let reply: Reply = hello::decode(&first).map_err(Lost::Refuse)?;
    let sighting = reply.map_err(Lost::Refused)?;
    if let Some(roster) = roster {
        roster.verify(to, sighting).map_err(|_| Lost::GivenUp)?;
        roster.confirm(to);
    }
    Ok(Established { stream, rest })
}

#[cfg_attr(any(not(feature = "tls"), madsim), expect(unused_variables, reason = "there is no TLS"))]
async fn connect(to: NodeId, address: &str, shared: &Shared) -> Result<Box<dyn Stream>, Lost> {
    let stream = TcpStream::connect(address).await?;
    stream.set_nodelay(true)?;
    #[cfg(all(feature = "tls", not(madsim)))]
    if let Some(tls) = &shared.admission.tls {
        return tls.connect(to, stream).await;
    }
    Ok(Box::new(stream))
}

async fn write_first<T: serde::Serialize>(stream: &mut impl Stream, content: &T) -> io::Result<()> {
    let mut buffer = BytesMut::new();
    frames(hello::MOST).encode(Bytes::from(hello::encode(content)), &mut buffer)?;
    stream.write_all_buf(&mut buffer).await?;
    stream.flush().await
}

/// Reads the handshake frame. Any later bytes stay in `buffer`.
async fn read_first(stream: &mut impl Stream, buffer: &mut BytesMut) -> Result<Bytes, Lost> {
    let (mut codec, mut is_partial) = (frames(hello::MOST), false);
    loop {
        match codec.decode(buffer) {
            Ok(Some(frame)) => return Ok(frame.freeze()),
            Ok(None) => {}
            Err(_) => return Err(Lost::Oversized(hello::MOST)),
        }
        if stream.read_buf(buffer).await? == 0 {
            return Err(if is_partial { Lost::Half } else { Lost::Closed });
        }
        is_partial = true;
    }
}
