//! Property tests for placements. Each of nine properties is checked separately.
//!
//! H1, H2, H5, H6 and H8 are exact: a single counterexample violates them, and it is shrunk. H3, H4
//! and H7 are statistical: they compare measurements over many memberships with bounds.
//!
//! Let s be the spread of a node's load, relative to the average. It is the larger of 1/√V, on a
//! ring with V points per node, and √(N/m), the sampling noise of m keys on N nodes. The bound for
//! the highest load is 1 + 7·s, which exceeds every maximum seen in 200 rings of each size (V from
//! 40, N up to 50). The bound for the 99th percentile of the keys moved by one membership change is
//! 1 + 3·s, or 1.3/N of all keys on a ring with 100 points per node. If loads are bounded by an ε
//! below s, full nodes forward keys, and that bound is 1 + 3·s²/ε.
//!
//! All inputs are generated from the seed, so a trial is deterministic.

mod exact;
mod figures;
mod membership;

use crate::{Name, Placement};
use std::fmt;

/// A property of a placement.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Property {
    /// H1: a key's owner depends only on the set of nodes, not on the order of joins and leaves.
    Set,
    /// H2: keys move only to a joining node or from a leaving node.
    Monotone,
    /// H3: the highest load is near the average.
    Balance,
    /// H4: a membership change moves about as many keys as the joining or leaving node owns.
    Moves,
    /// H5: a key's replicas are the requested number of distinct nodes, or all nodes, owner first.
    Replicas,
    /// H6: no key has an owner if there are no nodes, and every key has one otherwise.
    Edges,
    /// H7: loads are proportional to weights.
    Weights,
    /// H8: no load is above ⌈(1+ε)·m/N⌉.
    Load,
    /// H9: the placement is reproducible: it matches the golden vectors, and two instances agree.
    Golden,
}

impl Property {
    /// All properties.
    pub const ALL: [Self; 9] = [
        Self::Set,
        Self::Monotone,
        Self::Balance,
        Self::Moves,
        Self::Replicas,
        Self::Edges,
        Self::Weights,
        Self::Load,
        Self::Golden,
    ];
}

impl fmt::Display for Property {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Set => "H1 set of nodes",
            Self::Monotone => "H2 monotone",
            Self::Balance => "H3 balance",
            Self::Moves => "H4 moves",
            Self::Replicas => "H5 replicas",
            Self::Edges => "H6 edges",
            Self::Weights => "H7 weights",
            Self::Load => "H8 bounded load",
            Self::Golden => "H9 golden vectors",
        })
    }
}

/// A measurement and its upper bound.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct Figure {
    /// The measured value.
    pub seen: f64,
    /// The highest allowed value.
    pub bound: f64,
}

/// A violated property, with a counterexample.
#[derive(Clone, PartialEq, Debug)]
pub struct Violation {
    /// The property that is violated.
    pub property: Property,
    /// The nodes and keys that violate it.
    pub counterexample: String,
    /// The measurement that exceeded its bound, for a quantitative property.
    pub figure: Option<Figure>,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.property, self.counterexample)?;
        if let Some(Figure { seen, bound }) = self.figure {
            write!(f, " ({seen:.2}, at most {bound:.2})")?;
        }
        Ok(())
    }
}

/// The settings for testing a placement.
#[derive(Clone, Debug)]
pub struct Trial {
    /// The seed from which all inputs are generated.
    pub seed: u64,
    /// The number of memberships per exact property.
    pub cases: u32,
    /// The number of keys per measurement. Exact properties use a tenth as many.
    pub keys: usize,
    /// The number of memberships of each size per statistical property.
    pub rounds: u32,
    /// Keys and their expected owners among [`Trial::GOLDEN_NODES`], taken from another
    /// implementation or an earlier release. If empty, H9 only compares two instances.
    pub golden: &'static [(&'static str, &'static str)],
}

impl Default for Trial {
    fn default() -> Self {
        Self { seed: 7, cases: 64, keys: 20_000, rounds: 20, golden: &[] }
    }
}

impl Trial {
    /// The nodes of the golden vectors. Two of them have colliding point labels if an
    /// implementation concatenates the name and the number without a separator.
    pub const GOLDEN_NODES: [&'static str; 5] = ["ann", "bob", "cid", "s1:1", "s1:11"];

    /// Checks every property and returns the violations. `empty` creates the placement without
    /// nodes from which each test case starts.
    pub fn violations<P: Placement>(&self, empty: impl Fn() -> P) -> Vec<Violation> {
        let judged = Property::ALL.into_iter().map(|property| self.judge(property, &empty));
        judged.filter_map(Result::err).collect()
    }

    /// Checks one property. A property that the placement does not claim passes.
    ///
    /// # Errors
    ///
    /// Returns the violation, with a counterexample.
    pub fn judge<P: Placement>(
        &self,
        property: Property,
        empty: &impl Fn() -> P,
    ) -> Result<(), Violation> {
        let claims = empty().claims();
        let claimed = match property {
            Property::Set | Property::Balance | Property::Moves => true,
            Property::Edges | Property::Golden => true,
            Property::Monotone => claims.monotone,
            Property::Replicas => claims.replicas,
            Property::Weights => claims.weights,
            Property::Load => claims.epsilon.is_some(),
        };
        if !claimed {
            return Ok(());
        }
        match property {
            Property::Set => exact::search(self, property, empty, exact::set),
            Property::Monotone => exact::search(self, property, empty, exact::monotone),
            Property::Replicas => exact::search(self, property, empty, exact::replicas),
            Property::Edges => exact::search(self, property, empty, exact::edges),
            Property::Load => exact::search(self, property, empty, exact::load),
            Property::Balance => figures::balance(self, empty),
            Property::Moves => figures::moves(self, empty),
            Property::Weights => figures::weights(self, empty),
            Property::Golden => golden(self.golden, empty),
        }
    }
}

/// Checks H9.
fn golden<P: Placement>(vectors: &[(&str, &str)], empty: &impl Fn() -> P) -> Result<(), Violation> {
    let nodes = Trial::GOLDEN_NODES.map(Name::from);
    let (one, two) = (membership::build(empty, &nodes), membership::build(empty, &nodes));
    let broken = |counterexample| {
        Err(Violation { property: Property::Golden, counterexample, figure: None })
    };
    for key in membership::keys(0, 100) {
        let (one, two) = (one.owner(&key), two.owner(&key));
        if one != two {
            let key = membership::text(&key);
            return broken(format!("two instances place {key} at {one:?} and {two:?}"));
        }
    }
    for (key, owner) in vectors {
        let found = one.owner(key.as_bytes());
        if found.as_deref() != Some(owner) {
            return broken(format!("{key} belongs to {owner} and is placed at {found:?}"));
        }
    }
    Ok(())
}
