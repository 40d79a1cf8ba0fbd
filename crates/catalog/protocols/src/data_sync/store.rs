//! A replica's data: each record's current versions, and the writes seen.

use super::{Context, Record, Version};
use crate::data_sync::{Dot, Durable, Key, Seen, Sibling, Written};
use node::{NodeId, RequestId};
use std::collections::BTreeMap;

/// The writes that a replica has seen, and the versions that none of those writes has replaced.
#[derive(Debug, Default)]
pub(super) struct Store {
    versions: BTreeMap<Key, Vec<Version>>,
    pub(super) seen: Seen,
    /// The number of client writes that this replica has accepted.
    taken: u64,
    pub(super) done: BTreeMap<RequestId, Dot>,
}

impl Store {
    /// Rebuilds the store from a log.
    pub(super) fn load(&mut self, me: NodeId, log: &[Record]) {
        for record in log {
            match record {
                Record::Reserved(_) => {}
                Record::Written { operation, version, .. } => {
                    self.add(version.clone());
                    self.done.insert(*operation, version.dot);
                }
                Record::Merged { seen, versions, .. } => self.merge(seen, versions),
            }
        }
        self.taken = self.seen.of(me);
    }

    /// Returns the dot of the next local write.
    pub(super) fn next(&mut self, me: NodeId) -> Dot {
        self.taken += 1;
        Dot { node: me, nth: self.taken }
    }

    /// Returns a record's versions, oldest first.
    pub(super) fn at(&self, key: Key) -> &[Version] {
        self.versions.get(&key).map_or(&[], Vec::as_slice)
    }

    /// Adds a version, and removes exactly those that its context covers.
    pub(super) fn add(&mut self, version: Version) {
        self.seen.add(version.dot);
        let versions = self.versions.entry(version.key).or_default();
        versions.retain(|old| !version.context.has(old.dot));
        versions.push(version);
        versions.sort_by_key(|version| version.stamp);
    }

    /// Merges another replica's version vector and versions.
    pub(super) fn merge(&mut self, seen: &Seen, versions: &[Version]) {
        let new: Vec<_> = versions.iter().filter(|one| !self.seen.has(one.dot)).cloned().collect();
        for version in new {
            self.add(version);
        }
        self.seen.join(seen);
    }

    /// Returns the versions that `seen` does not cover.
    pub(super) fn missing(&self, seen: &Seen) -> Vec<Version> {
        let all = self.versions.values().flatten();
        all.filter(|version| !seen.has(version.dot)).cloned().collect()
    }

    /// Records coverage marks if a write with this `context` replaces several siblings, or leaves a
    /// concurrent one in place.
    pub(super) fn mark(&self, key: Key, context: &Seen, cx: &mut Context) {
        let replaced = self.at(key).iter().filter(|old| context.has(old.dot)).count();
        if replaced > 1 {
            cx.mark("a write took the place of siblings");
        }
        if replaced < self.at(key).len() {
            cx.mark("a write came beside what its writer had not seen");
        }
    }
}

/// Computes the durable state from a log, independently of the running store.
pub(super) fn durable(log: &[Record]) -> Durable {
    let mut durable = Durable::default();
    let mut store = Store::default();
    for record in log {
        match record {
            Record::Reserved(_) => {}
            Record::Written { operation, read, version } => {
                store.add(version.clone());
                durable.writes.push(Written {
                    operation: *operation,
                    key: version.key,
                    sibling: version.sibling(),
                    read: read.clone(),
                });
            }
            Record::Merged { at, seen, versions } => {
                store.merge(seen, versions);
                durable.merged.push((*at, seen.clone()));
            }
        }
    }
    let siblings = |versions: Vec<Version>| versions.iter().map(Version::sibling).collect();
    durable.siblings = store.versions.into_iter().map(|(key, all)| (key, siblings(all))).collect();
    durable
}

impl Version {
    pub(super) fn sibling(&self) -> Sibling {
        Sibling { dot: self.dot, value: self.value }
    }
}
