//! Checks that replicas end in the same state, which includes every acknowledged write.
//!
//! Every write creates a version of its key, and versions are totally ordered, for example by a
//! counter with a writer ID or by a hybrid logical clock. The rule is that of last-writer-wins
//! anti-entropy (Demers et al., *Epidemic Algorithms for Replicated Database Maintenance*, 1987).
//!
//! - **phantom version**: a replica stores a version that was never written.
//! - **version went back**: a replica replaces a version with an older one.
//! - **diverged**: two replicas differ after the network has healed and all activity has stopped.
//! - **acknowledged write lost**: the replicas agree on a version older than the newest
//!   acknowledged one.
//!
//! Use [`Siblings`] for partially ordered versions.

mod siblings;
#[cfg(test)]
mod tests;

pub use siblings::Siblings;

use crate::{Anomaly, Judged, Verdict};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;

/// A convergence checker for replicas `N`, keys `K` and totally ordered versions `V`.
///
/// ```
/// # mod tribunal { pub use checkers; }
/// use tribunal::checkers::convergence::Convergence;
///
/// let mut sync = Convergence::new(["n1", "n2"]);
/// sync.written("k", 1);
/// sync.stored("n1", "k", 1).unwrap();
/// sync.acknowledged("k", 1);
/// assert_eq!(sync.end().unwrap_err().message, "\"n1\" has 1 for \"k\", but \"n2\" has nothing");
/// ```
#[derive(Clone, Debug)]
pub struct Convergence<N, K, V> {
    replicas: Vec<N>,
    written: BTreeSet<(K, V)>,
    /// The newest acknowledged version of each key.
    acknowledged: BTreeMap<K, V>,
    /// The current version of each key at each replica, indexed like `replicas`.
    stored: BTreeMap<K, Vec<Option<V>>>,
}

impl<N: PartialEq + Debug, K: Ord + Clone + Debug, V: Ord + Clone + Debug> Convergence<N, K, V> {
    /// Creates a checker for initially empty replicas that must converge. Leave out replicas that
    /// are permanently lost.
    pub fn new(replicas: impl IntoIterator<Item = N>) -> Self {
        Self {
            replicas: replicas.into_iter().collect(),
            written: BTreeSet::new(),
            acknowledged: BTreeMap::new(),
            stored: BTreeMap::new(),
        }
    }

    /// Records the start of a write.
    pub fn written(&mut self, key: K, version: V) {
        self.written.insert((key, version));
    }

    /// Records that a write was acknowledged to its client.
    pub fn acknowledged(&mut self, key: K, version: V) {
        let greatest = self.acknowledged.entry(key).or_insert_with(|| version.clone());
        if version > *greatest {
            *greatest = version;
        }
    }

    /// Records that a replica stored this version. Nodes that `new` was not given are ignored.
    ///
    /// # Errors
    ///
    /// `phantom version` or `version went back`.
    pub fn stored(&mut self, replica: N, key: K, version: V) -> Judged {
        let Some(place) = self.replicas.iter().position(|other| *other == replica) else {
            return Ok(());
        };
        let named = (key, version);
        if !self.written.contains(&named) {
            let (key, version) = named;
            let message = format!("{replica:?} stores {version:?} for {key:?}, which nobody wrote");
            return Err(anomaly("phantom version", message));
        }

        let (key, version) = named;
        let replicas = self.replicas.len();
        let stored = self.stored.entry(key.clone()).or_insert_with(|| vec![None; replicas]);
        if let Some(before) = stored[place].as_ref().filter(|before| version < **before) {
            let message = format!(
                "{replica:?} replaced {before:?} of {key:?} with the older version {version:?}"
            );
            return Err(anomaly("version went back", message));
        }
        stored[place] = Some(version);
        Ok(())
    }

    /// Checks the final state, after the network has healed and all activity has stopped.
    ///
    /// # Errors
    ///
    /// `diverged` or `acknowledged write lost`.
    pub fn end(&self) -> Judged {
        for (key, stored) in &self.stored {
            let has = |version: &Option<V>| match version {
                Some(version) => format!("{version:?}"),
                None => "nothing".to_owned(),
            };
            let Some(first) = stored.first() else { continue };
            if let Some(place) = stored.iter().position(|version| version != first) {
                let one = &self.replicas[0];
                let other = &self.replicas[place];
                let here = has(first);
                let there = has(&stored[place]);
                let message = format!("{one:?} has {here} for {key:?}, but {other:?} has {there}");
                return Err(anomaly("diverged", message));
            }
        }

        // The loop above has shown that the replicas agree, so only the first needs checking.
        for (key, version) in &self.acknowledged {
            let agreed = self.stored.get(key).and_then(|stored| stored.first()?.as_ref());
            if agreed.is_none_or(|agreed| agreed < version) {
                let agreed = agreed.map_or("nothing".to_owned(), |agreed| format!("{agreed:?}"));
                let message = format!(
                    "{version:?} of {key:?} was acknowledged, but the replicas converged on \
                     {agreed}"
                );
                return Err(anomaly("acknowledged write lost", message));
            }
        }
        Ok(())
    }

    /// Returns the result of [`end`](Self::end). A pass becomes `Unknown` if there are fewer than
    /// two replicas or no write was acknowledged.
    pub fn verdict(&self) -> Verdict {
        Verdict::from(self.end()).and_then(|| proves(self.replicas.len(), self.acknowledged.len()))
    }
}

/// Returns `Unknown` if convergence holds only vacuously with these counts.
fn proves(replicas: usize, acknowledged: usize) -> Verdict {
    let why = match (replicas, acknowledged) {
        (0 | 1, _) => "fewer than two replicas",
        (_, 0) => "no write was acknowledged",
        _ => return Verdict::Holds,
    };
    Verdict::Unknown(format!("convergence: {why}"))
}

fn anomaly(class: &'static str, message: String) -> Box<Anomaly> {
    Box::new(Anomaly::new("convergence", class, message))
}
