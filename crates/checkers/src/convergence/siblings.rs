//! Convergence for partially ordered versions. A write replaces exactly the versions that its
//! writer has read; concurrent versions stay side by side (DeCandia and others: *Dynamo*, 2007).
//!
//! - **version twice**: two writes have one name.
//! - **phantom version**: a replica stores, or a writer has read, what nobody wrote.
//! - **acknowledged, not written**: a client was told so, and no replica has it on disk.
//! - **version lost**: a replica has had it, and has neither it nor what replaces it.
//! - **replaced version kept**: a replica stores a version beside one that replaces it.
//! - **diverged**: after heal, and once nothing goes on any more, two replicas differ.
//! - **older version wins**: they agree on one that an acknowledged write had replaced.
//! - **acknowledged write lost**: they agree on others that had not read it.

#[cfg(test)]
mod tests;

use super::anomaly;
use crate::{Judged, Verdict};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;

/// Replicas `N` of keys `K` with versions `V`, which are names and are not compared.
///
/// ```
/// use checkers::convergence::Siblings;
///
/// let mut sync = Siblings::new(["n1", "n2"]);
/// sync.written("k", 'a', []).unwrap();
/// sync.stored("n1", "k", ['a']).unwrap();
/// sync.written("k", 'b', []).unwrap();
/// let lost = sync.stored("n1", "k", ['b']).unwrap_err();
/// assert_eq!(lost.message, "\"n1\" had 'a' for \"k\", and has {'b'}, which had not read it");
/// ```
#[derive(Clone, Debug)]
pub struct Siblings<N, K, V> {
    replicas: Vec<N>,
    /// Each version's number, in the order in which they were written.
    written: BTreeMap<(K, V), usize>,
    /// For each number, the numbers of the versions that its writer had read.
    parents: Vec<Vec<usize>>,
    acknowledged: BTreeSet<(K, V)>,
    /// What each replica has now, in their order.
    stored: BTreeMap<K, Vec<BTreeSet<V>>>,
}

impl<N: PartialEq + Debug, K: Ord + Clone + Debug, V: Ord + Clone + Debug> Siblings<N, K, V> {
    /// These must agree in the end; a replica that is lost for good is not among them. They have
    /// nothing yet.
    pub fn new(replicas: impl IntoIterator<Item = N>) -> Self {
        Self {
            replicas: replicas.into_iter().collect(),
            written: BTreeMap::new(),
            parents: Vec::new(),
            acknowledged: BTreeSet::new(),
            stored: BTreeMap::new(),
        }
    }

    /// A version is on disk at the replica that took it, and its writer had read these.
    ///
    /// # Errors
    ///
    /// `version twice` or `phantom version`.
    pub fn written(&mut self, key: K, version: V, read: impl IntoIterator<Item = V>) -> Judged {
        let mut parents = Vec::new();
        for one in read {
            let Some(parent) = self.number(&key, &one) else {
                let message = format!("who wrote {version:?} of {key:?} had read {one:?} there");
                return Err(anomaly("phantom version", message));
            };
            parents.push(parent);
        }
        let named = (key, version);
        if self.written.contains_key(&named) {
            let message = format!("{:?} of {:?} was written before", named.1, named.0);
            return Err(anomaly("version twice", message));
        }
        self.written.insert(named, self.parents.len());
        self.parents.push(parents);
        Ok(())
    }

    /// A write's client is told that it took effect.
    ///
    /// # Errors
    ///
    /// `acknowledged, not written`.
    pub fn acknowledged(&mut self, key: K, version: V) -> Judged {
        let named = (key, version);
        if !self.written.contains_key(&named) {
            let message = format!("{:?} of {:?} is on no disk", named.1, named.0);
            return Err(anomaly("acknowledged, not written", message));
        }
        self.acknowledged.insert(named);
        Ok(())
    }

    /// A replica stores these versions of a key now. Those of other nodes than the constructor
    /// named are passed over.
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
            let message = format!("{replica:?} has {now:?} for {key:?}, where {old:?} is replaced");
            return Err(anomaly("replaced version kept", message));
        }
        if let Some(lost) = before.difference(&now).find(|one| !is_replaced(one)) {
            let message = format!(
                "{replica:?} had {lost:?} for {key:?}, and has {now:?}, which had not read it"
            );
            return Err(anomaly("version lost", message));
        }
        self.stored.entry(key).or_insert_with(|| vec![none; self.replicas.len()])[place] = now;
        Ok(())
    }

    fn number(&self, key: &K, version: &V) -> Option<usize> {
        self.written.get(&(key.clone(), version.clone())).copied()
    }

    /// Returns the numbers, from `oldest` up, of all that `versions` replace, directly or not.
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

    /// The network has healed, and nothing goes on any more.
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
                let message = format!("{one:?} has {first:?} for {key:?}, and {other:?} {there:?}");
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
                "{version:?} of {key:?} was acknowledged, and the replicas agree on {agreed:?}"
            );
            return Err(anomaly(class, message));
        }
        Ok(())
    }

    /// [`end`](Self::end), and `Unknown` unless there are two replicas and something was
    /// acknowledged.
    pub fn verdict(&self) -> Verdict {
        Verdict::from(self.end())
            .and_then(|| super::proves(self.replicas.len(), self.acknowledged.len()))
    }
}
