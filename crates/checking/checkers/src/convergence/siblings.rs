//! Convergence for partially ordered versions. A write supersedes exactly the versions that its
//! writer has read; concurrent versions are kept as siblings (DeCandia et al., *Dynamo*, 2007).
//!
//! - **version twice**: two writes have the same version ID.
//! - **phantom version**: a replica stores, or a writer has read, a version that was never written.
//! - **acknowledged, not written**: a write was acknowledged before any replica had it on disk.
//! - **version lost**: a replica dropped a version without storing one that supersedes it.
//! - **replaced version kept**: a replica stores both a version and one that supersedes it.
//! - **diverged**: two replicas differ after the network has healed and all activity has stopped.
//! - **older version wins**: the replicas agree on a version that an acknowledged write superseded.
//! - **acknowledged write lost**: they agree on versions that do not supersede an acknowledged
//!   write, and lack that write.

#[cfg(test)]
mod tests;

use super::anomaly;
use crate::{Judged, Verdict};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;

/// A convergence checker for replicas `N`, keys `K` and versions `V`. Versions are opaque IDs:
/// their `Ord` order has no meaning.
///
/// ```
/// use checkers::convergence::Siblings;
///
/// let mut sync = Siblings::new(["n1", "n2"]);
/// sync.written("k", 'a', []).unwrap();
/// sync.stored("n1", "k", ['a']).unwrap();
/// sync.written("k", 'b', []).unwrap();
/// let lost = sync.stored("n1", "k", ['b']).unwrap_err();
/// assert_eq!(
///     lost.message,
///     "\"n1\" dropped 'a' of \"k\", but none of its versions {'b'} supersedes it",
/// );
/// ```
#[derive(Clone, Debug)]
pub struct Siblings<N, K, V> {
    replicas: Vec<N>,
    /// The index of each version, in write order.
    written: BTreeMap<(K, V), usize>,
    /// For each version, the indices of the versions that its writer had read.
    parents: Vec<Vec<usize>>,
    acknowledged: BTreeSet<(K, V)>,
    /// The current siblings of each key at each replica, indexed like `replicas`.
    stored: BTreeMap<K, Vec<BTreeSet<V>>>,
}

impl<N: PartialEq + Debug, K: Ord + Clone + Debug, V: Ord + Clone + Debug> Siblings<N, K, V> {
    /// Creates a checker for initially empty replicas that must converge. Leave out replicas that
    /// are permanently lost.
    pub fn new(replicas: impl IntoIterator<Item = N>) -> Self {
        Self {
            replicas: replicas.into_iter().collect(),
            written: BTreeMap::new(),
            parents: Vec::new(),
            acknowledged: BTreeSet::new(),
            stored: BTreeMap::new(),
        }
    }

    /// Records that `version` is durable at the replica that accepted it. `read` lists the versions
    /// that its writer had read.
    ///
    /// # Errors
    ///
    /// `version twice` or `phantom version`.
    pub fn written(&mut self, key: K, version: V, read: impl IntoIterator<Item = V>) -> Judged {
        let mut parents = Vec::new();
        for one in read {
            let Some(parent) = self.number(&key, &one) else {
                let message = format!(
                    "the writer of {version:?} of {key:?} had read {one:?}, which was never \
                     written"
                );
                return Err(anomaly("phantom version", message));
            };
            parents.push(parent);
        }
        let named = (key, version);
        if self.written.contains_key(&named) {
            let message = format!("{:?} of {:?} was written twice", named.1, named.0);
            return Err(anomaly("version twice", message));
        }
        self.written.insert(named, self.parents.len());
        self.parents.push(parents);
        Ok(())
    }

    /// Records that a write was acknowledged to its client.
    ///
    /// # Errors
    ///
    /// `acknowledged, not written`.
    pub fn acknowledged(&mut self, key: K, version: V) -> Judged {
        let named = (key, version);
        if !self.written.contains_key(&named) {
            let message = format!(
                "{:?} of {:?} was acknowledged, but is not durable on any replica",
                named.1, named.0
            );
            return Err(anomaly("acknowledged, not written", message));
        }
        self.acknowledged.insert(named);
        Ok(())
    }

    /// Records the versions of a key that a replica now stores. Nodes that `new` was not given are
    /// ignored.
    ///
    /// # Errors
    ///
    /// `phantom version`, `version lost` or `replaced version kept`.
    pub fn stored(&mut self, replica: N, key: K, versions: impl IntoIterator<Item = V>) -> Judged {
        let Some(place) = self.replicas.iter().position(|other| *other == replica) else {
            return Ok(());
        };
        let now: BTreeSet<V> = versions.into_iter().collect();
        if let Some(version) = now.iter().find(|version| self.number(&key, version).is_none()) {
            let message = format!("{replica:?} stores {version:?} for {key:?}, which nobody wrote");
            return Err(anomaly("phantom version", message));
        }
        let none = BTreeSet::new();
        let before = self.stored.get(&key).map_or(&none, |stored| &stored[place]);
        let oldest = now.iter().chain(before).filter_map(|one| self.number(&key, one)).min();
        let replaced = self.replaced_by(&key, &now, oldest.unwrap_or(0));
        let is_replaced = |one: &V| self.number(&key, one).is_some_and(|n| replaced.contains(&n));
        if let Some(old) = now.iter().find(|one| is_replaced(one)) {
            let message =
                format!("{replica:?} has {now:?} for {key:?}, although {old:?} is superseded");
            return Err(anomaly("replaced version kept", message));
        }
        if let Some(lost) = before.difference(&now).find(|one| !is_replaced(one)) {
            let message = format!(
                "{replica:?} dropped {lost:?} of {key:?}, but none of its versions {now:?} \
                 supersedes it"
            );
            return Err(anomaly("version lost", message));
        }
        self.stored.entry(key).or_insert_with(|| vec![none; self.replicas.len()])[place] = now;
        Ok(())
    }

    fn number(&self, key: &K, version: &V) -> Option<usize> {
        self.written.get(&(key.clone(), version.clone())).copied()
    }

    /// Returns the indices, from `oldest` up, of the versions that `versions` transitively
    /// supersede.
    fn replaced_by(&self, key: &K, versions: &BTreeSet<V>, oldest: usize) -> BTreeSet<usize> {
        let mut replaced = BTreeSet::new();
        let mut open: Vec<usize> =
            versions.iter().filter_map(|one| self.number(key, one)).collect();
        while let Some(number) = open.pop() {
            let parents = self.parents[number].iter().copied();
            open.extend(parents.filter(|parent| *parent >= oldest && replaced.insert(*parent)));
        }
        replaced
    }

    /// Checks the final state, after the network has healed and all activity has stopped.
    ///
    /// # Errors
    ///
    /// `diverged`, `older version wins` or `acknowledged write lost`.
    pub fn end(&self) -> Judged {
        for (key, stored) in &self.stored {
            let Some(first) = stored.first() else { continue };
            if let Some(place) = stored.iter().position(|versions| versions != first) {
                let (one, other) = (&self.replicas[0], &self.replicas[place]);
                let there = &stored[place];
                let message =
                    format!("{one:?} has {first:?} for {key:?}, but {other:?} has {there:?}");
                return Err(anomaly("diverged", message));
            }
        }
        let none = BTreeSet::new();
        let (mut last_key, mut replaced) = (None, BTreeSet::new());
        for named @ (key, version) in &self.acknowledged {
            let agreed = self.stored.get(key).and_then(|stored| stored.first()).unwrap_or(&none);
            if last_key.replace(key) != Some(key) {
                replaced = self.replaced_by(key, agreed, 0);
            }
            if agreed.contains(version) || replaced.contains(&self.written[named]) {
                continue;
            }
            let had_read = self.replaced_by(key, &BTreeSet::from([version.clone()]), 0);
            let mut numbers = agreed.iter().filter_map(|one| self.number(key, one));
            let older = numbers.any(|number| had_read.contains(&number));
            let class = if older { "older version wins" } else { "acknowledged write lost" };
            let message = format!(
                "{version:?} of {key:?} was acknowledged, but the replicas converged on {agreed:?}"
            );
            return Err(anomaly(class, message));
        }
        Ok(())
    }

    /// Returns the result of [`end`](Self::end). A pass becomes `Unknown` if there are fewer than
    /// two replicas or no write was acknowledged.
    pub fn verdict(&self) -> Verdict {
        Verdict::from(self.end())
            .and_then(|| super::proves(self.replicas.len(), self.acknowledged.len()))
    }
}
