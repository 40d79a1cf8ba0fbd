//! Configurations: the situations that an object may be in during a just-in-time search. One
//! *subsumes* another if it allows all of the other's futures, and a set then keeps only the first.

use super::unknown_multisets::UnknownMultisets;
use rustc_hash::{FxHashMap, FxHasher};
use std::hash::{Hash, Hasher};

/// A possible situation of an object: its state, and which open operations have taken effect.
#[derive(Clone, Debug)]
pub(crate) struct Configuration<S> {
    /// The open operations that took effect.
    pub linearized: u128,
    /// The open operations that can count as done without changing the state: a satisfied observer,
    /// or a write that was immediately overwritten. They may also take effect later.
    pub free: u128,
    /// The unknown-outcome operations that took effect, as an index into [`UnknownMultisets`].
    pub used_unknowns: u32,
    /// The prefix tree node that records how this configuration was reached.
    pub prefix: u32,
    pub state: S,
}

/// The [`Configuration::used_unknowns`] value of a configuration that another one subsumes.
pub(crate) const DEAD: u32 = u32::MAX;

impl<S> Configuration<S> {
    /// Returns `true` if this configuration allows every future of `other`, provided that their
    /// states are equal and that it has used no more unknown-outcome operations.
    fn is_as_free(&self, other: &Self) -> bool {
        (self.linearized ^ other.linearized) & !self.free == 0 && other.free & !self.free == 0
    }
}

/// The set size from which an index by state is faster than a linear scan.
const FEW: usize = 12;

const NONE: u32 = u32::MAX;

/// A set of configurations in which none subsumes another, in insertion order.
#[derive(Clone, Debug)]
pub(crate) struct ConfigurationSet<S> {
    pub list: Vec<Configuration<S>>,
    /// For each entry of `list`, the previous one with the same hash. Empty until there is an
    /// index.
    chain: Vec<u32>,
    index: FxHashMap<u64, u32>,
    /// The limit on configurations that differ only in the unknown-outcome operations that they
    /// used. Beyond it, those that used the most are dropped and the set becomes `lossy`.
    pub variants: usize,
    /// The open operations that can be free.
    pub optional: u128,
    pub lossy: bool,
    /// The number of comparisons not yet charged to the step budget.
    pub compared: u64,
}

impl<S> Default for ConfigurationSet<S> {
    fn default() -> Self {
        let (list, chain, index) = (Vec::new(), Vec::new(), FxHashMap::default());
        Self { list, chain, index, variants: usize::MAX, optional: 0, lossy: false, compared: 0 }
    }
}

impl<S: Eq + Hash + Clone> ConfigurationSet<S> {
    pub fn clear(&mut self) {
        self.list.clear();
        self.chain.clear();
        self.index.clear();
    }

    /// Inserts a configuration unless an existing one subsumes it, and removes those that it
    /// subsumes. Returns whether it was inserted.
    pub fn insert(&mut self, config: Configuration<S>, multisets: &UnknownMultisets) -> bool {
        let mut seen = Variants::default();
        if self.list.len() < FEW {
            for at in 0..self.list.len() {
                if !self.compare(at, &config, multisets, &mut seen) {
                    return false;
                }
            }
        } else {
            if self.chain.is_empty() {
                for at in 0..self.list.len() {
                    self.chain.push(NONE);
                    self.link(at);
                }
            }
            let mut at = self.index.get(&self.hash(&config)).copied().unwrap_or(NONE);
            while at != NONE {
                if !self.compare(at as usize, &config, multisets, &mut seen) {
                    return false;
                }
                at = self.chain[at as usize];
            }
        }
        if seen.count >= self.variants {
            self.lossy = true;
            if seen.most <= multisets.total(config.used_unknowns) {
                return false;
            }
            self.list[seen.greediest].used_unknowns = DEAD;
        }
        self.list.push(config);
        if !self.chain.is_empty() {
            self.chain.push(NONE);
            self.link(self.list.len() - 1);
        }
        true
    }

    /// Returns `false` if the entry at `at` subsumes `config`. Marks the entry dead in the opposite
    /// case.
    fn compare(
        &mut self,
        at: usize,
        config: &Configuration<S>,
        multisets: &UnknownMultisets,
        seen: &mut Variants,
    ) -> bool {
        let other = &mut self.list[at];
        let (covered, covers) = (other.is_as_free(config), config.is_as_free(other));
        if other.used_unknowns == DEAD || !covered && !covers {
            return true;
        }
        self.compared += 1;
        if other.state != config.state {
            return true;
        }
        if covered && multisets.is_subset(other.used_unknowns, config.used_unknowns) {
            return false;
        }
        if covers && multisets.is_subset(config.used_unknowns, other.used_unknowns) {
            other.used_unknowns = DEAD;
        } else if config.linearized == other.linearized && config.free == other.free {
            let total = multisets.total(other.used_unknowns);
            seen.count += 1;
            if total >= seen.most {
                (seen.greediest, seen.most) = (at, total);
            }
        }
        true
    }

    /// Computes a hash that is equal for two configurations if one subsumes the other.
    fn hash(&self, config: &Configuration<S>) -> u64 {
        let mut hasher = FxHasher::default();
        (config.linearized & !self.optional).hash(&mut hasher);
        config.state.hash(&mut hasher);
        hasher.finish()
    }

    fn link(&mut self, at: usize) {
        let before = self.index.insert(self.hash(&self.list[at]), at as u32);
        self.chain[at] = before.unwrap_or(NONE);
    }
}

/// A summary of the configurations that differ from a given one only in `used_unknowns`.
#[derive(Default)]
struct Variants {
    count: usize,
    greediest: usize,
    /// The number of operations that the greediest one has used.
    most: u32,
}
