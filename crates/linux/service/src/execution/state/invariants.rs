//! The claims that a run's invariants remember.

use node::NodeId;
use std::collections::BTreeMap;

/// One call of `agree` or `never_decreases`.
#[derive(Clone)]
pub(in crate::execution) struct Claimed {
    pub(in crate::execution) node: NodeId,
    pub(in crate::execution) incarnation: u32,
    pub(in crate::execution) at: u64,
    /// Its value, as a report shows it.
    pub(in crate::execution) value: String,
    /// Its file and line, or nothing.
    pub(in crate::execution) source: String,
}

/// The two claims that have broken an invariant.
pub(in crate::execution) struct Conflict {
    /// The invariant's name, with the key if it has one.
    pub(in crate::execution) subject: String,
    pub(in crate::execution) claims: [Claimed; 2],
}

/// What a claim has met among the earlier ones.
pub(in crate::execution) struct Comparison {
    /// Whether there was one that could have differed.
    pub(in crate::execution) is_compared: bool,
    /// The one that it contradicts.
    pub(in crate::execution) contradicted: Option<Claimed>,
}

/// The claims with which later ones are compared.
///
/// The first claim of a key is never replaced. A highest value falls only with its machine's disk.
#[derive(Default)]
pub(in crate::execution) struct Invariants {
    /// The first claim of `agree`, by its name and its key.
    agreed: BTreeMap<(String, String), Claimed>,
    /// The highest value of `never_decreases` and its first claim, by the machine and the name.
    highest: BTreeMap<(NodeId, String), (Vec<u64>, Claimed)>,
    /// The run's first conflict.
    pub(in crate::execution) conflict: Option<Conflict>,
}

impl Invariants {
    /// Compares a claim with the first one of its key, which must have the same value.
    pub(in crate::execution) fn agree(
        &mut self,
        name: &str,
        key: &str,
        new: &Claimed,
    ) -> Comparison {
        let entry = self.agreed.entry((name.to_owned(), key.to_owned()));
        let first = entry.or_insert_with(|| new.clone());

        Comparison {
            // One process would hardly disagree with itself.
            is_compared: (first.node, first.incarnation) != (new.node, new.incarnation),
            contradicted: (first.value != new.value).then(|| first.clone()),
        }
    }

    /// Compares a claim with its machine's highest, which it must not be below.
    pub(in crate::execution) fn never_decrease(
        &mut self,
        name: &str,
        parts: &[u64],
        new: &Claimed,
    ) -> Comparison {
        let key = (new.node, name.to_owned());
        let known = self.highest.get(&key);
        let is_compared = known.is_some();

        let contradicted = match known {
            Some((highest, claim)) if **highest > *parts => Some(claim.clone()),
            Some((highest, _)) if **highest == *parts => None,
            _ => {
                self.highest.insert(key, (parts.to_vec(), new.clone()));
                None
            }
        };
        Comparison { is_compared, contradicted }
    }

    /// Forgets the values of a machine that has lost its disk. What it has agreed to still holds.
    pub(in crate::execution) fn forget_highest(&mut self, node: NodeId) {
        self.highest.retain(|(owner, _), _| *owner != node);
    }
}
