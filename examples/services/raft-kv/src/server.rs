//! A server: starts openraft on the stored data, and answers clients and the other servers.

use crate::log::Log;
use crate::network::Network;
use crate::state::StateMachine;
use crate::{Connection, Id, Reply, Request, Types, Write};
use openraft::errors::{ClientWriteError, RaftError};
use openraft::{ChangeMembers, Config, EmptyNode, Raft, ReadPolicy, SnapshotPolicy};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use tokio::net::TcpListener;

/// A server's configuration.
#[derive(Clone, Debug)]
pub struct Settings {
    pub id: Id,
    /// The addresses of all servers, including this one.
    pub members: BTreeMap<Id, SocketAddr>,
    /// Whether this server was added to a running cluster. It then starts with an empty folder.
    pub has_joined: bool,
    /// The directory for the log and the snapshot.
    pub folder: PathBuf,
    /// The number of entries between two snapshots.
    pub snapshot_every: u64,
    /// The largest number of entries in one message.
    pub batch: u64,
}

/// Runs a server until an error, such as a failed sync, stops it.
pub async fn serve(settings: Settings) -> io::Result<()> {
    let listener = TcpListener::bind(settings.members[&settings.id]).await?;
    let server = Arc::new(Server::start(settings).await?);
    let watcher = server.raft.wait(None);
    let stopped = watcher.metrics(|metrics| metrics.running_state.is_err(), "stopped");
    tokio::pin!(stopped);

    loop {
        tokio::select! {
            accepted = listener.accept() => {
                tokio::spawn(server.clone().answer(Connection::new(accepted?.0)?));
            }
            _ = &mut stopped => {
                let cause = server.raft.is_initialized().await.err();
                return Err(io::Error::other(format!("Raft has stopped: {cause:?}")));
            }
        }
    }
}

struct Server {
    raft: Raft<Types, StateMachine>,
    state: StateMachine,
    members: BTreeMap<Id, SocketAddr>,
}

impl Server {
    async fn start(settings: Settings) -> io::Result<Self> {
        let Settings { id, members, has_joined, folder, snapshot_every, batch } = settings;
        let config = Config {
            heartbeat_interval: 100,
            election_timeout_min: 300,
            election_timeout_max: 600,
            max_payload_entries: batch,
            snapshot_policy: SnapshotPolicy::LogsSinceLast(snapshot_every),
            // A follower that is further behind gets the snapshot.
            max_in_snapshot_log_to_keep: snapshot_every / 5,
            ..Config::default()
        };
        let config = Arc::new(config.validate().map_err(io::Error::other)?);

        let log = Log::open(&folder)?;
        let state = StateMachine::open(&folder)?;
        let raft = Raft::new(id, config, Network(members.clone()), log, state.clone()).await;
        let raft = raft.map_err(io::Error::other)?;

        // Every founder may propose the same members. openraft refuses if it has already started.
        let voters: BTreeSet<Id> = members.keys().copied().collect();
        if !has_joined && let Err(RaftError::Fatal(error)) = raft.initialize(voters).await {
            return Err(io::Error::other(error));
        }
        Ok(Self { raft, state, members })
    }

    /// Answers one connection's requests, until it closes or Raft stops.
    async fn answer(self: Arc<Self>, mut connection: Connection) -> io::Result<()> {
        loop {
            let reply = match connection.receive().await? {
                Request::Get(key) => self.get(&key).await,
                Request::Write(write) => self.write(write).await,
                Request::Remove(id) => self.change(ChangeMembers::RemoveVoters([id].into())).await,
                Request::Add(id) => {
                    self.change(ChangeMembers::AddVoters([(id, EmptyNode {})].into())).await
                }
                Request::Vote(request) => {
                    Reply::Voted(self.raft.vote(request).await.map_err(io::Error::other)?)
                }
                Request::Append(request) => {
                    let result = self.raft.append_entries(request).await;
                    Reply::Appended(result.map_err(io::Error::other)?.map_err(Into::into))
                }
                Request::Snapshot { vote, state } => {
                    let result = self.raft.install_full_snapshot(vote, state.into_snapshot()).await;
                    Reply::Installed(result.map_err(io::Error::other)?)
                }
            };
            connection.send(&reply).await?;
        }
    }

    async fn get(&self, key: &str) -> Reply {
        // Confirms with a majority that this server still leads, and waits until it has applied
        // all committed entries.
        match self.raft.ensure_linearizable(ReadPolicy::ReadIndex).await {
            Ok(_) => Reply::Value(self.state.get(key)),
            Err(_) => self.refuse().await,
        }
    }

    async fn write(&self, write: Write) -> Reply {
        match self.raft.client_write(write).await {
            Ok(_) => Reply::Written,
            Err(RaftError::APIError(ClientWriteError::ForwardToLeader(_))) => self.refuse().await,
            // The entry may be in another server's log, and a later leader may commit it.
            Err(_) => Reply::Unknown,
        }
    }

    /// Removes or adds a server. Repeating that changes nothing.
    async fn change(&self, change: ChangeMembers<Id, EmptyNode>) -> Reply {
        // The leader would remember how far a learner has got, but that server returns empty.
        let keeps_learner = false;
        match self.raft.change_membership(change, keeps_learner).await {
            Ok(_) => Reply::Written,
            // A change has two steps, and the first may have been committed.
            Err(_) => Reply::Unknown,
        }
    }

    async fn refuse(&self) -> Reply {
        Reply::Refused { leader: self.raft.current_leader().await.map(|id| self.members[&id]) }
    }
}
