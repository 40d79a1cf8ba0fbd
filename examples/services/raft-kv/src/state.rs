//! The state machine: a map in memory, and its latest snapshot in a file.
//!
//! A restart loads the snapshot. openraft applies the later entries again, once it has learned that
//! they are committed.

use crate::{LogId, Types, files};
use futures_util::{Stream, TryStreamExt};
use openraft::storage::{EntryResponder, RaftStateMachine};
use openraft::type_config::alias::{SnapshotMetaOf, SnapshotOf, StoredMembershipOf};
use openraft::{EntryPayload, LogIdOptionExt, RaftSnapshotBuilder};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard};
use std::{fmt, io};

/// The keys and their values.
pub type Map = BTreeMap<String, String>;
pub type Snapshot = SnapshotOf<Types, Map>;
type Meta = SnapshotMetaOf<Types>;
type Membership = StoredMembershipOf<Types>;

/// A change to the map.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Write {
    Put { key: String, value: String },
    Append { key: String, value: String },
}

impl fmt::Display for Write {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{self:?}")
    }
}

/// The map and the membership, as of one log entry.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct State {
    pub meta: Meta,
    pub map: Map,
}

impl State {
    pub fn into_snapshot(self) -> Snapshot {
        Snapshot { meta: self.meta, snapshot: self.map }
    }

    /// States that the map depends only on the last entry, whether it came from the log or not.
    fn check(&self) {
        probe::agree("state after an entry", self.meta.last_log_id, &self.map);
    }
}

/// A handle to the state machine, shared by openraft and the server's reads.
#[derive(Clone)]
pub struct StateMachine(Arc<Mutex<States>>);

struct States {
    path: PathBuf,
    current: State,
    saved: State,
}

impl States {
    fn save(&mut self, state: State) -> io::Result<()> {
        files::replace(&self.path, &files::encode([&state])?)?;
        self.saved = state;
        self.check_saved();
        Ok(())
    }

    /// States that a snapshot is never lost, since the entries that it covers may be purged.
    fn check_saved(&self) {
        probe::never_decreases("saved snapshot", self.saved.meta.last_log_id.next_index());
        self.saved.check();
    }
}

impl StateMachine {
    /// Loads the snapshot in `folder`, if there is one.
    pub fn open(folder: &Path) -> io::Result<Self> {
        let path = folder.join("snapshot");
        let bytes = files::read(&path)?;
        let mut states = States { path, current: State::default(), saved: State::default() };
        if !bytes.is_empty() {
            states.current = serde_json::from_slice(&bytes)?;
            // The last process may have crashed between its rename and the directory's sync.
            states.save(states.current.clone())?;
        }
        states.check_saved();
        Ok(Self(Arc::new(Mutex::new(states))))
    }

    /// Returns this server's value of `key`, which may be stale. A missing key is empty.
    pub fn get(&self, key: &str) -> String {
        self.lock().current.map.get(key).cloned().unwrap_or_default()
    }

    fn lock(&self) -> MutexGuard<'_, States> {
        self.0.lock().expect("no task has panicked")
    }
}

impl RaftStateMachine<Types> for StateMachine {
    type SnapshotData = Map;
    type SnapshotBuilder = Self;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, Membership)> {
        let meta = self.lock().current.meta.clone();
        Ok((meta.last_log_id, meta.last_membership))
    }

    async fn apply<S>(&mut self, mut entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<Types>>> + Unpin,
    {
        while let Some((entry, responder)) = entries.try_next().await? {
            // Raft's State Machine Safety: all servers apply the same entry at each index.
            probe::agree("applied entry", entry.log_id.index, &entry);

            let state = &mut self.lock().current;
            state.meta.last_log_id = Some(entry.log_id);
            match entry.payload {
                EntryPayload::Blank => {}
                EntryPayload::Normal(Write::Put { key, value }) => {
                    state.map.insert(key, value);
                }
                EntryPayload::Normal(Write::Append { key, value }) => {
                    state.map.entry(key).or_default().push_str(&value);
                }
                EntryPayload::Membership(members) => {
                    state.meta.last_membership = Membership::new(Some(entry.log_id), members);
                }
            }
            state.check();

            if let Some(responder) = responder {
                responder.send(());
            }
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Self {
        self.clone()
    }

    async fn install_snapshot(&mut self, meta: &Meta, map: Map) -> io::Result<()> {
        probe::mark("snapshot installed");
        let mut states = self.lock();
        let state = State { meta: meta.clone(), map };
        states.save(state.clone())?;
        states.current = state;
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<Snapshot>> {
        let saved = self.lock().saved.clone();
        Ok(saved.meta.last_log_id.is_some().then(|| saved.into_snapshot()))
    }
}

impl RaftSnapshotBuilder<Types> for StateMachine {
    type SnapshotData = Map;

    async fn build_snapshot(&mut self) -> io::Result<Snapshot> {
        // Holding the lock keeps this from overwriting a newer snapshot from the leader.
        let mut states = self.lock();
        let state = states.current.clone();
        states.save(state.clone())?;
        Ok(state.into_snapshot())
    }
}
