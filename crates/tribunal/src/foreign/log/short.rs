//! Abbreviates a crate's messages and storage calls in traces.

use super::ReplicatedLog;
use super::replace::replace;
use crate::foreign::{Records, Stored};
use explorer::serde::{self, Deserialize, Serialize};
use std::fmt::{self, Debug};
use std::hash::{Hash, Hasher};
use std::marker::PhantomData;

/// A value whose text has the replacements of [`ReplicatedLog::SHORT`].
#[derive(Serialize, Deserialize)]
#[serde(crate = "serde", transparent)]
pub struct Short<T, L>(pub T, #[serde(skip)] PhantomData<fn() -> L>);

impl<T, L> Short<T, L> {
    /// Wraps a value.
    pub fn new(value: T) -> Self {
        Self(value, PhantomData)
    }
}

// Deriving these would put needless bounds on `L`.
impl<T: Clone, L> Clone for Short<T, L> {
    fn clone(&self) -> Self {
        Self::new(self.0.clone())
    }
}

impl<T: PartialEq, L> PartialEq for Short<T, L> {
    fn eq(&self, other: &Self) -> bool {
        self.0 == other.0
    }
}

impl<T: Eq, L> Eq for Short<T, L> {}

impl<T: Hash, L> Hash for Short<T, L> {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.0.hash(hasher);
    }
}

impl<Call, L> Records<Call> for Short<Stored<Call>, L> {
    fn of(stored: Stored<Call>) -> Option<Self> {
        Some(Self::new(stored))
    }
}

impl<T: Debug, L: ReplicatedLog> Debug for Short<T, L> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if L::SHORT.is_empty() {
            return self.0.fmt(f);
        }
        let text = format!("{:?}", self.0);
        // Faults are placed by the first word, so it stays. The engine stops reading after it.
        let word = text.split_inclusive(|c: char| !c.is_alphanumeric() && c != '_').next();
        let (word, rest) = text.split_at(word.map_or(0, str::len));
        f.write_str(word)?;
        f.write_str(&L::SHORT.iter().fold(rest.to_owned(), |text, rule| replace(&text, *rule)))
    }
}
