//! Stores the claims against which a run's invariants are checked.
//!
//! A *claim* is one call of `probe::agree` or `probe::never_decreases`.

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
    /// The file and line of the call, or empty if unknown.
    pub(in crate::execution) source: String,
}

/// The two claims that have broken an invariant.
pub(in crate::execution) struct Conflict {
    /// The invariant's name, with the key if it has one.
    pub(in crate::execution) subject: String,
    pub(in crate::execution) claims: [Claimed; 2],
}

/// The result of comparing a claim with the earlier ones.
pub(in crate::execution) struct Comparison {
    /// Whether an earlier claim existed that could have differed.
    pub(in crate::execution) is_compared: bool,
    /// The earlier claim that the new one contradicts, if any.
    pub(in crate::execution) contradicted: Option<Claimed>,
}

/// The claims with which later ones are compared.
///
/// The first claim for a key is never replaced. A machine's highest value is reset only when its
/// disk is wiped.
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
            // Agreement within one process is no evidence, as it would rarely disagree with itself.
            is_compared: (first.node, first.incarnation) != (new.node, new.incarnation),
            contradicted: (first.value != new.value).then(|| first.clone()),
        }
    }

    /// Checks that a claim is not below the highest value that its machine has claimed.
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

    /// Forgets the `never_decreases` values of a machine that has lost its disk. Its `agree` claims
    /// still apply.
    pub(in crate::execution) fn forget_highest(&mut self, node: NodeId) {
        self.highest.retain(|(owner, _), _| *owner != node);
    }
}
