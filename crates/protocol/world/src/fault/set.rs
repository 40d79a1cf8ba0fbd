//! Sets of fault kinds.

use super::table::FaultKind;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::fmt;

/// A set of fault kinds. It is serialized as a list of their names.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Faults(u64);

/// The part of `error_reply` that is a default: errors for a server's calls to its dependencies.
///
/// That kind has a second bit for all other calls, which only its name adds. So `default` and
/// `default,error_reply` are different sets, although both have the kind.
pub const DEPENDENCY_ERRORS: Faults = Faults(1 << FaultKind::ErrorReply as u32);
/// The rest of `error_reply`: errors for the calls of clients, and within a cluster.
pub(super) const OTHER_ERRORS: Faults = Faults(1 << 63);
/// The word for [`DEPENDENCY_ERRORS`], with which a printed list parses to the same set.
const DEPENDENCY_ERRORS_WORD: &str = "error_reply:dependencies";

/// Returns whether a set has all of `error_reply`, and not only [`DEPENDENCY_ERRORS`].
pub fn lists_error_reply(kinds: Faults) -> bool {
    !kinds.only(OTHER_ERRORS).is_empty()
}

/// Returns the bits of a kind.
const fn bits(kind: FaultKind) -> u64 {
    match kind {
        FaultKind::ErrorReply => DEPENDENCY_ERRORS.0 | OTHER_ERRORS.0,
        _ => 1 << kind as u32,
    }
}

/// Returns the set that one word of a list stands for.
fn named(word: &str) -> Option<Faults> {
    match word {
        DEPENDENCY_ERRORS_WORD => Some(DEPENDENCY_ERRORS),
        _ => FaultKind::named(word).map(|kind| Faults::of(&[kind])),
    }
}

impl From<Vec<FaultKind>> for Faults {
    fn from(kinds: Vec<FaultKind>) -> Self {
        Self::of(&kinds)
    }
}

impl From<Faults> for Vec<FaultKind> {
    fn from(kinds: Faults) -> Self {
        kinds.iter().collect()
    }
}

impl Serialize for Faults {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        Vec::from_iter(self.names()).serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Faults {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut kinds = Self::NONE;
        for word in Vec::<String>::deserialize(deserializer)? {
            let unknown = || D::Error::custom(ListError::Unknown(&word));
            kinds = kinds.and(named(&word).ok_or_else(unknown)?);
        }
        Ok(kinds)
    }
}

impl Faults {
    /// The empty set.
    pub const NONE: Self = Self(0);
    /// Every kind that a protocol can have.
    pub const ALL: Self = Self((1 << FaultKind::Reset as u32) - 1);
    /// The kinds that only services and programs have, because they need the simulated Linux.
    pub const SERVICE: Self = Self::of(FaultKind::ALL).without(Self::ALL);

    /// Creates a set of these kinds.
    pub const fn of(kinds: &[FaultKind]) -> Self {
        let mut set = 0;
        let mut i = 0;
        while i < kinds.len() {
            set |= bits(kinds[i]);
            i += 1;
        }
        Self(set)
    }

    /// Returns whether `kind` is in the set.
    #[doc(alias = "contains")]
    pub const fn has(self, kind: FaultKind) -> bool {
        self.0 & bits(kind) != 0
    }

    /// Adds `kind`.
    #[doc(alias = "insert")]
    pub fn add(&mut self, kind: FaultKind) {
        self.0 |= bits(kind);
    }

    /// Returns the set with `kind` added.
    #[must_use]
    pub const fn with(self, kind: FaultKind) -> Self {
        self.and(Self::of(&[kind]))
    }

    /// Returns the union of both sets.
    #[doc(alias = "union")]
    #[must_use]
    pub const fn and(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }

    /// Returns the kinds that are not in `other`.
    #[doc(alias = "difference")]
    #[must_use]
    pub const fn without(self, other: Self) -> Self {
        Self(self.0 & !other.0)
    }

    /// Returns the kinds that are in both sets.
    #[doc(alias = "intersection")]
    #[must_use]
    pub const fn only(self, other: Self) -> Self {
        Self(self.0 & other.0)
    }

    /// Returns whether the set is empty.
    pub const fn is_empty(self) -> bool {
        self.0 == 0
    }

    /// Iterates over the kinds, in the order of [`FaultKind::ALL`].
    pub fn iter(self) -> impl Iterator<Item = FaultKind> {
        FaultKind::ALL.iter().copied().filter(move |kind| self.has(*kind))
    }

    /// Iterates over the words that parse to this set.
    fn names(self) -> impl Iterator<Item = &'static str> {
        self.iter().map(move |kind| match kind {
            FaultKind::ErrorReply if !lists_error_reply(self) => DEPENDENCY_ERRORS_WORD,
            _ => kind.name(),
        })
    }

    /// Joins the names of the kinds, or returns `none`.
    pub fn list(self, separator: &str) -> String {
        let names: Vec<_> = self.names().collect();
        if names.is_empty() { "none".to_owned() } else { names.join(separator) }
    }
}

impl fmt::Debug for Faults {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.names()).finish()
    }
}

/// Returns the manual's word for the kind of fault with this name. `faults` accepts both.
pub fn fault_word(name: &str) -> &str {
    if name == FaultKind::Cut.name() { "partition" } else { name }
}

/// Lists kinds of faults in the manual's words.
pub fn fault_words(kinds: Faults, separator: &str) -> String {
    Vec::from_iter(kinds.list(",").split(',').map(fault_word)).join(separator)
}

/// What is wrong with a list of kinds.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ListError<'a> {
    /// No kind has this name.
    Unknown(&'a str),
    /// The list removes this kind, but does not have it.
    NotListed(&'a str),
}

impl fmt::Display for ListError<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unknown(name) => write!(f, "no fault kind {name:?}"),
            Self::NotListed(name) => {
                write!(f, "\"-{name}\" removes nothing, because no earlier word adds that kind")
            }
        }
    }
}

/// Parses a list such as `crash,reset`, or `none`. The word `default` stands for the set `default`,
/// and `-crash` removes a kind that an earlier word has added.
///
/// # Errors
/// For the first word that is wrong. A removal without effect is wrong, because a test may turn on
/// an unlisted kind by itself, and would then seem to ignore the list.
pub fn parse_kinds(list: &str, default: Faults) -> Result<Faults, ListError<'_>> {
    if list.trim() == "none" {
        return Ok(Faults::NONE);
    }

    let named = |name| named(name).ok_or(ListError::Unknown(name));
    let mut kinds = Faults::NONE;
    for word in list.split(',').map(str::trim).filter(|word| !word.is_empty()) {
        kinds = match word.strip_prefix('-') {
            None if word == "default" => kinds.and(default),
            None => kinds.and(named(word)?),
            Some(name) if !kinds.only(named(name)?).is_empty() => kinds.without(named(name)?),
            Some(name) => return Err(ListError::NotListed(name)),
        };
    }
    Ok(kinds)
}
