//! The protocol of servers and clients: over TCP, a line of JSON for each request and reply.

use crate::state::{Map, Snapshot, State};
use crate::{Id, Types, Vote, Write, files};
use openraft::errors::{RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::RPCOption;
use openraft::raft::{AppendEntriesRequest, AppendResult, SnapshotResponse, StreamAppendResult};
use openraft::raft::{VoteRequest, VoteResponse};
use openraft::{EmptyNode, RaftNetworkFactory, RaftNetworkV2};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

/// A request from a client or from another server.
#[derive(Debug, Serialize, Deserialize)]
pub enum Request {
    Get(String),
    Write(Write),
    Remove(Id),
    Add(Id),
    Vote(VoteRequest<Types>),
    Append(AppendEntriesRequest<Types>),
    Snapshot { vote: Vote, state: State },
}

/// The reply to a [`Request`].
#[derive(Debug, Serialize, Deserialize)]
pub enum Reply {
    Value(String),
    Written,
    /// The request has had no effect. The client may try again, at the leader if one is known.
    Refused {
        leader: Option<SocketAddr>,
    },
    /// The write may or may not take effect.
    Unknown,
    Voted(VoteResponse<Types>),
    Appended(StreamAppendResult<Types>),
    Installed(SnapshotResponse<Types>),
}

/// Either end of a connection.
pub struct Connection(BufReader<TcpStream>);

impl Connection {
    /// Connects to a server.
    pub async fn open(address: SocketAddr) -> io::Result<Self> {
        Self::new(TcpStream::connect(address).await?)
    }

    /// Sends a request, and waits for its reply.
    pub async fn call(&mut self, request: &Request) -> io::Result<Reply> {
        self.send(request).await?;
        self.receive().await
    }

    pub(crate) fn new(stream: TcpStream) -> io::Result<Self> {
        stream.set_nodelay(true)?;
        Ok(Self(BufReader::new(stream)))
    }

    pub(crate) async fn send(&mut self, message: &impl Serialize) -> io::Result<()> {
        self.0.write_all(&files::encode([message])?).await
    }

    pub(crate) async fn receive<T: DeserializeOwned>(&mut self) -> io::Result<T> {
        let mut line = String::new();
        self.0.read_line(&mut line).await?;
        Ok(serde_json::from_str(&line)?)
    }
}

/// The addresses of all servers.
pub struct Network(pub BTreeMap<Id, SocketAddr>);

impl RaftNetworkFactory<Types> for Network {
    type Network = Peer;

    async fn new_client(&mut self, target: Id, _: &EmptyNode) -> Peer {
        Peer { address: self.0[&target], idle: None }
    }
}

/// A client of another server.
pub struct Peer {
    address: SocketAddr,
    idle: Option<Connection>,
}

impl Peer {
    async fn call(&mut self, request: Request, option: RPCOption) -> io::Result<Reply> {
        let exchange = async {
            // A call that fails or is cancelled drops its connection. Otherwise the next call would
            // read this one's reply.
            let mut connection = match self.idle.take() {
                Some(connection) => connection,
                None => Connection::open(self.address).await?,
            };
            let reply = connection.call(&request).await?;
            self.idle = Some(connection);
            Ok(reply)
        };
        tokio::time::timeout(option.hard_ttl(), exchange).await?
    }
}

/// Converts an error, or a reply of the wrong kind, to the error that makes openraft back off.
fn unreachable(result: io::Result<Reply>) -> Unreachable<Types> {
    match result {
        Ok(reply) => Unreachable::new(&io::Error::other(format!("unexpected reply {reply:?}"))),
        Err(error) => Unreachable::new(&error),
    }
}

impl RaftNetworkV2<Types> for Peer {
    type SnapshotData = Map;

    async fn vote(
        &mut self,
        request: VoteRequest<Types>,
        option: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        match self.call(Request::Vote(request), option).await {
            Ok(Reply::Voted(response)) => Ok(response),
            other => Err(unreachable(other).into()),
        }
    }

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Types>,
        option: RPCOption,
    ) -> Result<AppendResult<Types>, RPCError<Types>> {
        match self.call(Request::Append(request), option).await {
            Ok(Reply::Appended(result)) => Ok(result.map_err(Into::into)),
            other => Err(unreachable(other).into()),
        }
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        _cancel: impl Future<Output = ReplicationClosed>,
        option: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        let state = State { meta: snapshot.meta, map: snapshot.snapshot };
        match self.call(Request::Snapshot { vote, state }, option).await {
            Ok(Reply::Installed(response)) => Ok(response),
            other => Err(unreachable(other).into()),
        }
    }
}
