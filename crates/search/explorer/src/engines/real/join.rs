//! Connects a node to its cluster, unless it has lost part of its log.

use super::deployment::Deployment;
use super::error::{Error, FileError};
use node::NodeId;
use node_runtime::roster::Roster;
use node_runtime::tcp::{Admission, Limits, Tcp};
use node_runtime::{Files, RosterFile};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

/// How long a starting node waits for its peers' replies. Late replies are checked when they
/// arrive.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

/// How long after one another the nodes of a healthy cluster may start.
const STARTUP_TIME: Duration = Duration::from_secs(10);

/// A cluster without its nodes' configurations, so that this code is compiled only once.
type Layout = Deployment<()>;

/// Opens a node's roster, the file in which it records its own starts and what it knows of its
/// peers' logs. Checks against the rosters on this machine that the node's log has lost no data.
pub(super) async fn open_roster(
    layout: &Layout,
    node: NodeId,
    disk: &mut Files,
) -> Result<RosterFile, Error> {
    let identity = layout.identity(node);
    let found = node_runtime::log::end(disk, &identity).await.map_err(node_runtime::Error::Log)?;
    let nodes = 0..layout.addresses.len() as u16;
    let directories: Vec<_> = nodes.map(|node| layout.folder(NodeId(node))).collect();
    Ok(RosterFile::open(&identity, &directories, found).map_err(FileError::from)?)
}

/// Starts listening, and connects to the peers. Fails if the roster of a running peer shows that
/// this node's log has lost data.
pub(super) async fn join(
    layout: &Layout,
    node: NodeId,
    file: Option<&RosterFile>,
) -> Result<Tcp, Error> {
    let own = layout.addresses[node.index()];
    if layout.tls.is_none() && !own.ip().to_canonical().is_loopback() {
        tracing::warn!(
            "{node} listens on {own} without TLS: traffic is not encrypted, and callers are not \
             authenticated. `tribunal keys` enables TLS"
        );
    }
    let roster = file.map(|file| Arc::clone(&file.roster));
    let admission = Admission { roster, tls: layout.keys(node)? };
    let tcp = Tcp::new(layout.identity(node), Limits::default(), admission, layout.seed.0);
    let mut tcp = tcp.bind(own).await?;
    let peers = (0..).map(NodeId).zip(&layout.addresses).filter(|(peer, _)| *peer != node);
    if let Some(file) = file {
        let probe = |(peer, &address)| tcp.probe(peer, address, PROBE_TIMEOUT);
        let probes: Vec<_> = peers.clone().map(probe).collect();
        let probed = async {
            for probe in probes {
                // A refusal is logged when the peer is dialed.
                probe.await;
            }
        };
        tokio::select! {
            biased;
            loss = file.roster.lost() => return Err(FileError::from(file.refusal(loss)).into()),
            () = probed => {}
        }
        file.save().await.map_err(FileError::from)?;
    }
    for (peer, address) in peers {
        tcp.call(peer, address.to_string());
    }
    Ok(tcp)
}

/// Saves changes to the roster while the node runs. Returns only if the node must stop.
pub(super) async fn watch(file: Option<&RosterFile>) -> FileError {
    let Some(file) = file else { return std::future::pending().await };
    tokio::select! {
        biased;
        loss = file.roster.lost() => file.refusal(loss).into(),
        error = file.keep_saved() => error.into(),
        never = warn_if_unconfirmed(&file.roster) => match never {},
    }
}

/// Warns once if the node serves before every peer has confirmed its log.
async fn warn_if_unconfirmed(roster: &Roster) -> Infallible {
    // Without clients of its own, the node still serves those of its peers.
    let _elapsed = tokio::time::timeout(STARTUP_TIME, roster.requested()).await;
    let unheard: Vec<String> = roster.unheard().iter().map(NodeId::to_string).collect();
    if !unheard.is_empty() {
        tracing::warn!(
            "serving before it has heard from every peer: if this node's directory is an older \
             copy, and only {} can tell, it may return stale data",
            unheard.join(" or ")
        );
    }
    std::future::pending().await
}
