//! Tests openraft: every acknowledged note must be in the logs of a majority of the servers.

use openraft::error::{InstallSnapshotError, NetworkError, RPCError, RaftError};
use openraft::network::RPCOption;
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, InstallSnapshotRequest, InstallSnapshotResponse,
    VoteRequest, VoteResponse,
};
use openraft::storage::Adaptor;
use openraft::{Config, Raft, RaftLogReader as _, RaftNetwork, RaftNetworkFactory};
use openraft_memstore::{ClientRequest, MemStore, TypeConfig};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tribunal::checkers::Verdict;
use tribunal::{Client, Failure, Trial};

/// Logs are kept in memory, so the faults include no crashes.
#[tribunal::test(seeds = 200, calls = 60, deadline_s = 120, faults = "pause,cut,delay,slow_link")]
async fn what_is_taken_is_on_most_servers(trial: Trial) -> Verdict {
    let machines = trial.nodes("server", 7..=7);
    let servers: Vec<SocketAddr> = machines.iter().map(|machine| machine.address()).collect();
    let stores: Vec<_> = machines.iter().map(|_| Arc::new(MemStore::new())).collect();
    for (id, machine) in machines.iter().enumerate() {
        let (servers, stores) = (servers.clone(), stores.clone());
        machine.serve(move |_| serve(id, servers.clone(), stores.clone()));
    }
    trial.clients(6, || 0..1000u64, take).await;
    trial.heal().await;
    Verdict::Holds
}

/// A request to a server, from a peer or a client.
#[derive(Serialize, Deserialize)]
enum Ask {
    Append(AppendEntriesRequest<TypeConfig>),
    Vote(VoteRequest<u64>),
    Install(InstallSnapshotRequest<TypeConfig>),
    Leader,
    Take(ClientRequest),
}

async fn ask<T: DeserializeOwned>(server: SocketAddr, what: &Ask) -> io::Result<T> {
    let mut stream = TcpStream::connect(server).await?;
    stream.write_all(&serde_json::to_vec(what)?).await?;
    stream.shutdown().await?;
    let mut answer = Vec::new();
    stream.read_to_end(&mut answer).await?;
    Ok(serde_json::from_slice(&answer)?)
}

/// Asks a server for the leader, and then asks the leader to append a note.
async fn take(client: Client, serial: u64) -> Result<(), Failure> {
    let leader: Option<usize> = ask(client.server, &Ask::Leader).await?;
    let leader = leader.ok_or_else(|| Failure::Fail("no leader".into()))?;
    let (name, status) = (client.id.to_string(), String::new());
    let note = ClientRequest { client: name, serial, status };
    Ok(ask(client.servers[leader], &Ask::Take(note)).await?)
}

type Stores = Vec<Arc<MemStore>>;
type Error = Box<dyn std::error::Error + Send + Sync>;

async fn serve(id: usize, servers: Vec<SocketAddr>, stores: Stores) -> Result<(), Error> {
    let listener = TcpListener::bind(servers[id]).await?;
    let (log, machine) = Adaptor::new(stores[id].clone());
    let (config, all) = (Arc::new(Config::default()), 0..servers.len() as u64);
    let raft = Raft::new(id as u64, config, Peers(servers), log, machine).await?;
    raft.initialize(BTreeSet::from_iter(all)).await?;
    loop {
        let (stream, _) = listener.accept().await?;
        // Errors are ignored, because the caller retries.
        tokio::spawn(answer(raft.clone(), stores.clone(), stream));
    }
}

async fn answer(
    raft: Raft<TypeConfig>,
    stores: Stores,
    mut stream: TcpStream,
) -> Result<(), Error> {
    let mut asked = Vec::new();
    stream.read_to_end(&mut asked).await?;
    let answer = match serde_json::from_slice(&asked)? {
        Ask::Append(entries) => serde_json::to_vec(&raft.append_entries(entries).await?),
        Ask::Vote(vote) => serde_json::to_vec(&raft.vote(vote).await?),
        Ask::Install(snapshot) => serde_json::to_vec(&raft.install_snapshot(snapshot).await?),
        Ask::Leader => serde_json::to_vec(&raft.current_leader().await),
        Ask::Take(note) => {
            let taken = raft.client_write(note).await?.log_id;
            let (mut there, all) = (0, stores.len());
            for mut store in stores {
                let entries = store.try_get_log_entries(taken.index..=taken.index).await?;
                there += entries.iter().filter(|entry| entry.log_id == taken).count();
            }
            assert!(2 * there > all, "a note is taken, and {there} of {all} servers have it");
            serde_json::to_vec(&())
        }
    };
    Ok(stream.write_all(&answer?).await?)
}

/// A server's network: the addresses of all its peers.
struct Peers(Vec<SocketAddr>);
struct Peer(SocketAddr);

impl RaftNetworkFactory<TypeConfig> for Peers {
    type Network = Peer;

    async fn new_client(&mut self, id: u64, (): &()) -> Peer {
        Peer(self.0[id as usize])
    }
}

type Called<T, E = RaftError<u64>> = Result<T, RPCError<u64, (), E>>;

impl Peer {
    async fn call<T: DeserializeOwned, E: std::error::Error>(&self, what: Ask) -> Called<T, E> {
        ask(self.0, &what).await.map_err(|error| RPCError::Network(NetworkError::new(&error)))
    }
}

impl RaftNetwork<TypeConfig> for Peer {
    async fn append_entries(
        &mut self,
        entries: AppendEntriesRequest<TypeConfig>,
        _: RPCOption,
    ) -> Called<AppendEntriesResponse<u64>> {
        self.call(Ask::Append(entries)).await
    }

    async fn vote(&mut self, vote: VoteRequest<u64>, _: RPCOption) -> Called<VoteResponse<u64>> {
        self.call(Ask::Vote(vote)).await
    }

    async fn install_snapshot(
        &mut self,
        snapshot: InstallSnapshotRequest<TypeConfig>,
        _: RPCOption,
    ) -> Called<InstallSnapshotResponse<u64>, RaftError<u64, InstallSnapshotError>> {
        self.call(Ask::Install(snapshot)).await
    }
}
