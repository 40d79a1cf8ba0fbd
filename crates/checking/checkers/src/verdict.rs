//! Verdicts and anomalies.

use crate::difference::Differences;
use crate::isolation::Witness;
use history::History;
use serde::{Deserialize, Serialize};
use std::borrow::Cow;
use std::fmt;

/// The result of checking a property. A service's test function and a scenario's checks return one.
///
/// An unknown verdict fails a test too, so that it cannot be mistaken for a pass.
///
/// # Examples
///
/// A check of your own, over the clients' history:
///
/// ```
/// # mod tribunal { pub mod prelude { pub use {checkers::Verdict, history::{History, Outcome}}; } }
/// use std::collections::BTreeSet;
/// use tribunal::prelude::{History, Outcome, Verdict};
///
/// fn tickets_are_unique<Op>(history: &History<Op, u64>) -> Verdict {
///     let mut given = BTreeSet::new();
///     for operation in history.operations() {
///         if let Outcome::Ok(ticket) = operation.outcome
///             && !given.insert(ticket)
///         {
///             return Verdict::violated("tickets", "given twice", format!("ticket {ticket}"));
///         }
///     }
///     Verdict::Holds
/// }
/// ```
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[must_use = "a verdict that is dropped cannot fail a test"]
pub enum Verdict {
    /// The property holds.
    Holds,
    /// The run neither confirms nor refutes the property, for the given reason.
    Unknown(String),
    /// The property is violated.
    Violated(Anomaly),
}

/// A violation of a property.
///
/// `checker`, `class` and `place` form its signature. They must not depend on the seed, the time or
/// a node ID, so that one bug has one signature.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Anomaly {
    /// The checker that found it, such as `commit`, `linearizable` or `progress`.
    pub checker: Cow<'static, str>,
    /// The kind of anomaly, such as `AC1 agreement` or `lost update`.
    pub class: Cow<'static, str>,
    /// The location, such as `participant`, if that helps to distinguish bugs. Often empty.
    #[serde(default, skip_serializing_if = "str::is_empty")]
    pub place: Cow<'static, str>,
    /// A human-readable description that names the transactions, nodes and values involved.
    pub message: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    details: Option<Box<Details>>,
}

/// Facts of an anomaly's message, for the code that needs them. Users read only the message.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Details {
    /// The signatures of the run's other failures, which match this anomaly too.
    pub aliases: Vec<String>,
    /// The `file:line` of a panic.
    pub location: Option<String>,
    /// The value that a set or a queue has lost, repeated or made up.
    pub value: Option<String>,
    /// How the case differs from a serial run.
    pub differences: Option<Differences>,
    /// The transactions and the cycle of an isolation anomaly.
    pub witness: Option<Witness>,
    /// The call of each of those transactions, if a client has made it.
    pub calls: Vec<Option<u32>>,
}

impl Details {
    /// Returns an anomaly's details, if it has any.
    pub fn of(anomaly: &Anomaly) -> Option<&Self> {
        anomaly.details.as_deref()
    }

    /// Returns an anomaly's details, to add to them.
    pub fn edit(anomaly: &mut Anomaly) -> &mut Self {
        anomaly.details.get_or_insert_default()
    }

    /// Returns each text of an anomaly that may quote the code under test, and so a secret.
    pub fn texts(anomaly: &mut Anomaly) -> Vec<&mut String> {
        let mut texts = vec![anomaly.class.to_mut(), anomaly.place.to_mut(), &mut anomaly.message];
        let Some(Self { aliases, location, value, differences, witness, calls: _ }) =
            anomaly.details.as_deref_mut()
        else {
            return texts;
        };

        texts.extend(aliases.iter_mut().chain(location).chain(value));
        if let Some(Differences { own, earlier, all_keys, comparison }) = differences {
            for difference in [own].into_iter().chain(earlier) {
                texts.extend(difference.keys.iter_mut().chain([&mut difference.requests]));
            }
            texts.extend(all_keys.iter_mut().chain([comparison]));
        }
        if let Some(Witness { transactions, steps, message, .. }) = witness {
            texts.extend(transactions.iter_mut().flat_map(|named| [&mut named.by, &mut named.did]));
            texts.extend(steps.iter_mut().map(|step| &mut step.because).chain([message]));
        }
        texts
    }
}

impl Anomaly {
    /// Creates an anomaly with an empty `place`.
    pub fn new(
        checker: impl Into<Cow<'static, str>>,
        class: impl Into<Cow<'static, str>>,
        message: impl Into<String>,
    ) -> Self {
        Self {
            checker: checker.into(),
            class: class.into(),
            place: Cow::Borrowed(""),
            message: message.into(),
            details: None,
        }
    }

    /// Sets the [`place`](Self::place), which is part of the signature.
    #[must_use]
    pub fn with_place(self, place: impl Into<Cow<'static, str>>) -> Self {
        Self { place: place.into(), ..self }
    }

    /// Returns `checker / class`, followed by `/ place` if `place` is not empty.
    pub fn signature(&self) -> String {
        if self.place.is_empty() {
            format!("{} / {}", self.checker, self.class)
        } else {
            format!("{} / {} / {}", self.checker, self.class, self.place)
        }
    }
}

impl fmt::Display for Anomaly {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.class, self.message)
    }
}

impl Verdict {
    /// Creates a `Violated` verdict.
    ///
    /// `checker / class` is the failure's signature, which shrinking preserves. So keep values and
    /// node ids out of those two, and put them in `message`.
    ///
    /// # Examples
    ///
    /// ```
    /// # use checkers::Verdict;
    /// let verdict = Verdict::violated("bank", "money lost", "the total is 170, and not 200");
    /// assert_eq!(verdict.anomaly().unwrap().signature(), "bank / money lost");
    /// ```
    pub fn violated(
        checker: impl Into<Cow<'static, str>>,
        class: impl Into<Cow<'static, str>>,
        message: impl Into<String>,
    ) -> Self {
        Self::Violated(Anomaly::new(checker, class, message))
    }

    /// Returns the worse of two verdicts: `Violated` is worse than `Unknown`, which is worse than
    /// `Holds`. On a tie, returns `self`.
    pub fn and(self, other: Self) -> Self {
        if other.badness() > self.badness() { other } else { self }
    }

    /// Like [`Verdict::and`], but evaluates `other` only if `self` is not a violation.
    #[inline(always)]
    pub fn and_then(self, other: impl FnOnce() -> Self) -> Self {
        if self.is_violated() {
            return self;
        }
        let other = other();
        if self.holds() { other } else { self.and(other) }
    }

    /// Returns `true` if the property holds.
    #[inline]
    pub fn holds(&self) -> bool {
        matches!(self, Self::Holds)
    }

    /// Returns `true` if the property is violated.
    #[inline]
    pub fn is_violated(&self) -> bool {
        matches!(self, Self::Violated(_))
    }

    /// Returns the anomaly, if the property is violated.
    pub fn anomaly(&self) -> Option<&Anomaly> {
        match self {
            Self::Violated(anomaly) => Some(anomaly),
            _ => None,
        }
    }

    fn badness(&self) -> u8 {
        match self {
            Self::Holds => 0,
            Self::Unknown(_) => 1,
            Self::Violated(_) => 2,
        }
    }
}

/// The limit at which a search gave up.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SearchLimit {
    /// The number of steps.
    Steps,
    /// The memory for visited states.
    Memory,
}

impl SearchLimit {
    /// Describes the limit. `steps` and `memory` are the budget that was available.
    pub(crate) fn describe(self, steps: u64, memory: usize) -> String {
        match self {
            Self::Steps => format!("the search reached its limit of {steps} steps"),
            Self::Memory => format!("the search reached its memory limit of {memory} bytes"),
        }
    }
}

/// Returns an `Unknown` verdict that names `checker` if the history is malformed, and otherwise
/// `None`.
pub(crate) fn refusal<Op, Ret>(checker: &str, history: &History<Op, Ret>) -> Option<Verdict> {
    history.validate().err().map(|malformed| Verdict::Unknown(format!("{checker}: {malformed}")))
}

/// The result of recording one event in a checker: `Ok`, or the anomaly that the event reveals. The
/// anomaly is boxed to keep the common result small.
pub type Judged = Result<(), Box<Anomaly>>;

impl From<Judged> for Verdict {
    #[inline]
    fn from(judged: Judged) -> Self {
        judged.map_or_else(|anomaly| Self::Violated(*anomaly), |()| Self::Holds)
    }
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Holds => f.write_str("HOLDS"),
            Self::Unknown(reason) => write!(f, "UNKNOWN   {reason}"),
            Self::Violated(anomaly) => write!(f, "VIOLATED   {anomaly}"),
        }
    }
}
