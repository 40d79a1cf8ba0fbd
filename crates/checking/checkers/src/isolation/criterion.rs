//! Every name that a history of transactions can be checked against, including all of Elle's.

use super::{Guarantee, Isolation, Level, Order, Phenomenon};
use std::fmt;

/// A property of a history of transactions. [`lookup`] finds one by name, and
/// [`Analysis::satisfies`](super::Analysis::satisfies) checks it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Criterion {
    /// An isolation level.
    Level(Level),
    /// A guarantee about what a reader sees.
    Guarantee(Guarantee),
    /// A model that is decided only through stronger and weaker ones.
    Bracketed(Bracketed),
}

/// One of Elle's consistency models that has no decision procedure of its own.
///
/// It holds if a stronger criterion holds. It is violated if a weaker level is violated, or if the
/// history has an anomaly that it proscribes. Otherwise the verdict is unknown.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Bracketed(pub(super) &'static Bracket);

/// The definition of a [`Bracketed`] model.
#[derive(PartialEq, Eq, Debug)]
pub(super) struct Bracket {
    name: &'static str,
    /// Criteria that each imply the model.
    pub(super) stronger: &'static [Criterion],
    /// A level that the model implies.
    pub(super) weaker: Option<Level>,
    /// The anomalies that it proscribes in addition to those of `weaker`.
    pub(super) proscribes: &'static [Phenomenon],
    /// The level that it equals if no transaction has more than one micro-operation.
    pub(super) on_single_operations: Option<Level>,
}

const SESSION_SERIALIZABLE: Level =
    Level { isolation: Isolation::Serializable, order: Order::Session };
const SNAPSHOT: Criterion = Criterion::Level(Level::SNAPSHOT_ISOLATION);
const REPEATABLE: Criterion = Criterion::Level(Level::REPEATABLE_READ);
const SERIALIZABLE: Criterion = Criterion::Level(Level::SERIALIZABLE);
const G_SINGLE: &[Phenomenon] = &[Phenomenon::LostUpdate, Phenomenon::GSingle(Order::Any)];
const NON_ATOMIC_UPDATE: &[Phenomenon] = &[Phenomenon::Internal, Phenomenon::LostUpdate];

const fn above_read_committed(
    name: &'static str,
    stronger: &'static [Criterion],
    proscribes: &'static [Phenomenon],
) -> Bracket {
    let weaker = Some(Level::READ_COMMITTED);
    Bracket { name, stronger, weaker, proscribes, on_single_operations: None }
}

/// A model that requires a serial order that explains every read, as [`Level::SERIALIZABLE`] does.
const fn serial(name: &'static str, stronger: &'static [Criterion]) -> Bracket {
    let weaker = Some(Level::SERIALIZABLE);
    Bracket { name, stronger, weaker, proscribes: &[], on_single_operations: None }
}

/// A model of single operations, which says nothing about the atomicity of transactions.
const fn non_transactional(name: &'static str, stronger: &'static [Criterion; 1]) -> Bracket {
    let on_single_operations = match stronger {
        [Criterion::Level(level)] => Some(*level),
        _ => None,
    };
    Bracket { name, stronger, weaker: None, proscribes: &[], on_single_operations }
}

static BRACKETS: [Bracket; 16] = [
    above_read_committed("cursor-stability", &[SNAPSHOT, REPEATABLE], &[Phenomenon::LostUpdate]),
    above_read_committed("monotonic-view", &[SNAPSHOT], &[]),
    above_read_committed("monotonic-snapshot-read", &[SNAPSHOT], &[]),
    above_read_committed(
        "monotonic-atomic-view",
        &[Criterion::Guarantee(Guarantee::ReadAtomic), SNAPSHOT, REPEATABLE],
        &[],
    ),
    above_read_committed("consistent-view", &[SNAPSHOT], G_SINGLE),
    above_read_committed("forward-consistent-view", &[SNAPSHOT], G_SINGLE),
    above_read_committed("update-serializable", &[SERIALIZABLE], G_SINGLE),
    above_read_committed(
        "causal-cerone",
        &[SNAPSHOT, Criterion::Guarantee(Guarantee::Causal)],
        &[Phenomenon::Internal],
    ),
    above_read_committed("prefix", &[SNAPSHOT], &[Phenomenon::Internal]),
    above_read_committed("update-atomic", &[SNAPSHOT], NON_ATOMIC_UPDATE),
    above_read_committed("parallel-snapshot-isolation", &[SNAPSHOT], NON_ATOMIC_UPDATE),
    serial("view-serializable", &[SERIALIZABLE]),
    serial("1SR", &[SERIALIZABLE]),
    serial("session-serializable", &[Criterion::Level(SESSION_SERIALIZABLE)]),
    non_transactional("sequential", &[Criterion::Level(SESSION_SERIALIZABLE)]),
    non_transactional("linearizable", &[Criterion::Level(Level::STRICT_SERIALIZABLE)]),
];

/// Elle's synonyms and Adya's names, each with the name that it stands for.
const ALIASES: [(&str, &str); 18] = [
    ("strong-serializable", "strict-serializable"),
    ("conflict-serializable", "serializable"),
    ("PL-1", "read-uncommitted"),
    ("PL-2", "read-committed"),
    ("PL-2L", "monotonic-view"),
    ("PL-2+", "consistent-view"),
    ("PL-2.99", "repeatable-read"),
    ("PL-3", "serializable"),
    ("PL-3U", "update-serializable"),
    ("PL-CS", "cursor-stability"),
    ("PL-FCV", "forward-consistent-view"),
    ("PL-MSR", "monotonic-snapshot-read"),
    ("PL-SI", "snapshot-isolation"),
    ("PL-SS", "strict-serializable"),
    ("strong-session-PL-1", "strong-session-read-uncommitted"),
    ("strong-session-PL-2", "strong-session-read-committed"),
    ("strong-PL-1", "strong-read-uncommitted"),
    ("strong-PL-2", "strong-read-committed"),
];

/// Finds a criterion by its name, or by one of Elle's or Adya's names for it. Letter case and a
/// leading colon are ignored.
///
/// ```
/// use checkers::isolation::{Criterion, Level, lookup};
/// assert_eq!(lookup(":PL-SS"), Some(Criterion::Level(Level::STRICT_SERIALIZABLE)));
/// assert_eq!(lookup("pl-cs").unwrap().to_string(), "cursor-stability");
/// ```
pub fn lookup(name: &str) -> Option<Criterion> {
    let name = name.trim_prefix(':');
    let alias = ALIASES.iter().find(|(alias, _)| alias.eq_ignore_ascii_case(name));
    let name = alias.map_or(name, |(_, name)| name);
    Criterion::all().find(|criterion| criterion.to_string().eq_ignore_ascii_case(name))
}

impl Criterion {
    /// Returns every criterion once.
    pub fn all() -> impl Iterator<Item = Self> {
        let bracketed = BRACKETS.iter().map(|bracket| Self::Bracketed(Bracketed(bracket)));
        Level::all().map(Self::Level).chain(Guarantee::ALL.map(Self::Guarantee)).chain(bracketed)
    }

    /// Returns whether the verdict can depend on when transactions began and ended. If so, it is
    /// meaningless for a history that records only the order of each session.
    pub fn uses_real_time(self) -> bool {
        match self {
            Self::Level(level) => level.order == Order::RealTime,
            Self::Guarantee(_) => false,
            Self::Bracketed(model) => model.0.stronger.iter().any(|model| model.uses_real_time()),
        }
    }
}

impl fmt::Display for Criterion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Level(level) => level.fmt(f),
            Self::Guarantee(guarantee) => guarantee.fmt(f),
            Self::Bracketed(model) => model.fmt(f),
        }
    }
}

impl fmt::Display for Bracketed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0.name)
    }
}
