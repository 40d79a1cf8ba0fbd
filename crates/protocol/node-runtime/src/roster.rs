//! Detects a node whose log is missing or older than it once was.
//!
//! Such a node has forgotten what it promised, so it must not rejoin. Its own disk cannot always
//! show the loss, because the whole directory may be gone or replaced by a backup. So its peers
//! remember how far its log has come:
//!
//! 1. Each start of a node has a random ID. The node records it with the position at which it found
//!    its log, which is also where the previous start ended.
//! 2. After every sync the node sends its peers a [`Sighting`]: that ID and the synced position.
//!    Each peer keeps the latest.
//! 3. A handshake returns the sighting to the node. It must lie within the start that it names.
//!
//! The IDs tell a log from an older copy that has since grown past the same position.
//!
//! An older copy goes unnoticed until it meets a peer that remembers more. A sighting of its start
//! would make the other peers refuse the latest directory, which lacks that start. So a node
//! announces a start only when every peer has confirmed its log, or it has synced a new record.

use crate::identity::Identity;
use crate::log::Position;
use bytes::Bytes;
use node::NodeId;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};
use tokio::sync::{Notify, watch};
use tokio_util::sync::CancellationToken;

/// The number of starts that a node remembers. Older sightings are checked by position alone.
const MAX_STARTS: usize = 1000;

/// The first byte of a frame that holds a sighting. Other frames begin with the codec's version.
const MARKER: u8 = 0xff;

/// Evidence that a node's log was once durable up to a position.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Sighting {
    /// The ID of the start in which the log reached the position.
    pub start: u64,
    /// The synced position.
    pub position: Position,
}

/// One start of a node.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
struct Start {
    id: u64,
    /// The end of the log at this start.
    found: Position,
}

/// The part of a [`Roster`] that is stored.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Memory {
    /// The node that it belongs to.
    pub identity: Identity,
    /// The latest sighting of each node, including this one.
    pub sightings: BTreeMap<NodeId, Sighting>,
    /// The node's own starts, oldest first.
    starts: Vec<Start>,
}

impl Memory {
    /// Creates the memory of a node that has never started.
    pub fn new(identity: Identity) -> Self {
        Self { identity, sightings: BTreeMap::new(), starts: Vec::new() }
    }
}

/// Proof that a node has lost part of its log.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Loss {
    /// The node that remembers more of the log, which may be the node itself.
    pub witness: NodeId,
    /// The position that the witness remembers.
    pub seen: Position,
    /// The end of the log at this start, or `None` if there was no log.
    pub found: Option<Position>,
}

/// A running node's record of its own starts and of its peers' logs.
#[derive(Debug)]
pub struct Roster {
    servers: u16,
    start: Start,
    memory: Mutex<Memory>,
    changed: Notify,
    loss: OnceLock<Loss>,
    has_loss: CancellationToken,
    /// The peers that have not yet confirmed this node's log in a handshake.
    unheard: watch::Sender<BTreeSet<NodeId>>,
    has_client: CancellationToken,
}

impl Roster {
    /// Begins a start in a cluster of `servers` nodes. `id` must be random, and `found` is the end
    /// of the node's log. The [`memory`](Self::memory) must be stored before the log is opened.
    pub fn new(mut memory: Memory, servers: u16, id: u64, found: Option<Position>) -> Self {
        let start = Start { id, found: found.unwrap_or_default() };
        memory.starts.push(start);
        memory.starts.drain(..memory.starts.len().saturating_sub(MAX_STARTS));
        let peers = (0..servers).map(NodeId).filter(|peer| *peer != memory.identity.node);
        Self {
            unheard: watch::Sender::new(peers.collect()),
            has_client: CancellationToken::new(),
            servers,
            start,
            memory: Mutex::new(memory),
            changed: Notify::new(),
            loss: OnceLock::new(),
            has_loss: CancellationToken::new(),
        }
    }

    /// Returns a snapshot to store.
    pub fn memory(&self) -> Memory {
        self.lock().clone()
    }

    /// Waits until the memory has changed since the last call.
    pub async fn changed(&self) {
        self.changed.notified().await;
    }

    /// Returns the latest sighting of a node.
    pub fn sighting(&self, node: NodeId) -> Option<Sighting> {
        self.lock().sightings.get(&node).copied()
    }

    /// Returns `true` if this node's log contains all that it had at a sighting.
    pub fn covers(&self, sighting: Sighting) -> bool {
        let starts = &self.lock().starts;
        // An unknown ID is legitimate only if it is older than the oldest start on record.
        let next = starts.iter().position(|start| start.id == sighting.start).map_or(0, |n| n + 1);
        starts.get(next).is_none_or(|next| sighting.position <= next.found)
    }

    /// Checks a witness's sighting of this node. If the log does not cover it, returns the loss and
    /// reports it through [`lost`](Self::lost).
    ///
    /// # Errors
    ///
    /// Fails if the node has lost part of its log.
    pub fn verify(&self, witness: NodeId, sighting: Option<Sighting>) -> Result<(), Loss> {
        let Some(sighting) = sighting.filter(|sighting| !self.covers(*sighting)) else {
            return Ok(());
        };
        let found = Some(self.start.found).filter(|found| *found != Position::default());
        let loss = *self.loss.get_or_init(|| Loss { witness, seen: sighting.position, found });
        self.has_loss.cancel();
        Err(loss)
    }

    /// Waits until [`verify`](Self::verify) has failed. The node must then stop at once.
    pub async fn lost(&self) -> Loss {
        self.has_loss.cancelled().await;
        *self.loss.wait()
    }

    /// Records that a peer's sighting of this node, if it has one, is covered by the log.
    pub(crate) fn confirm(&self, peer: NodeId) {
        self.unheard.send_if_modified(|unheard| unheard.remove(&peer));
    }

    /// Returns the peers that have not confirmed this node's log since it started.
    pub fn unheard(&self) -> BTreeSet<NodeId> {
        self.unheard.borrow().clone()
    }

    /// Waits until every peer has confirmed this node's log.
    pub(crate) async fn confirmed(&self) {
        // This fails only if the sender is dropped, and `self` holds it.
        drop(self.unheard.subscribe().wait_for(BTreeSet::is_empty).await);
    }

    /// Waits for the first request of a client.
    pub async fn requested(&self) {
        self.has_client.cancelled().await;
    }

    /// Returns whether the log at this position has only the records that this start found.
    pub(crate) fn is_only_started(&self, position: Position) -> bool {
        let found = self.start.found;
        position == Position { file: found.file.wrapping_add(1), ..found }
    }

    /// Records a sync of this node's log, and returns the frame that announces it.
    pub(crate) fn announce(&self, me: NodeId, position: Position) -> Bytes {
        let sighting = Sighting { start: self.start.id, position };
        self.record(me, sighting);
        [&[MARKER][..], &codec::encode(&sighting)].concat().into()
    }

    /// Records the frame if it is a peer's announcement. Returns `false` for any other frame.
    pub(crate) fn receive(&self, from: NodeId, frame: &[u8]) -> bool {
        if from.0 >= self.servers {
            self.has_client.cancel();
            return false;
        }
        let [MARKER, content @ ..] = frame else { return false };
        codec::decode(content).map(|new| self.record(from, new)).is_ok()
    }

    fn record(&self, node: NodeId, sighting: Sighting) {
        let sightings = &mut self.lock().sightings;
        if sightings.get(&node).is_none_or(|known| known.position < sighting.position) {
            sightings.insert(node, sighting);
            self.changed.notify_one();
        }
    }

    fn lock(&self) -> MutexGuard<'_, Memory> {
        self.memory.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(file: u64, records: u64) -> Position {
        Position { file, records }
    }

    /// Returns a node that has started once for each pair of an ID and the log that it found.
    fn started(starts: impl IntoIterator<Item = (u64, Option<Position>)>) -> Roster {
        let identity = Identity { scenario: "bank".to_owned(), cluster: 3, node: NodeId(0) };
        let start = |roster: Option<Roster>, (id, found)| {
            let memory = roster.map_or(Memory::new(identity.clone()), |roster| roster.memory());
            Some(Roster::new(memory, 2, id, found))
        };
        starts.into_iter().fold(None, start).expect("a start")
    }

    #[test]
    fn a_sighting_must_lie_within_its_start() {
        let node = started([(7, None), (8, Some(at(1, 5))), (9, Some(at(3, 2)))]);
        let covers = |start, position| node.covers(Sighting { start, position });
        assert!(covers(7, at(1, 5)) && covers(8, at(2, 90)) && covers(9, at(4, 90)));
        assert!(!covers(7, at(1, 6)), "a copy from the middle of the first start");
        assert!(!covers(6, at(1, 0)), "a lost directory, although the new log is longer");
    }

    #[test]
    fn a_forgotten_start_is_checked_by_position() {
        let starts = (1..=2 * MAX_STARTS as u64).map(|n| (n, Some(at(n, 0))));
        let node = started(starts);
        assert_eq!(node.memory().starts.len(), MAX_STARTS);
        assert!(node.covers(Sighting { start: 1, position: at(2, 0) }));
        assert!(!node.covers(Sighting { start: 0, position: at(1500, 0) }));
    }

    #[test]
    fn only_nodes_announce_and_a_late_announcement_is_ignored() {
        let (node, peer) = (started([(1, None)]), started([(2, None)]));
        let early = peer.announce(NodeId(1), at(1, 1));
        let late = peer.announce(NodeId(1), at(1, 2));
        assert!(node.receive(NodeId(1), &late) && node.receive(NodeId(1), &early));
        assert_eq!(node.sighting(NodeId(1)), Some(Sighting { start: 2, position: at(1, 2) }));
        assert!(!node.receive(NodeId(2), &late), "a client");
        assert!(!node.receive(NodeId(1), &late[..9]) && !node.receive(NodeId(1), &late[1..]));
    }
}
