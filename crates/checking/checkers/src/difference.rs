//! How a case of `[requests]` differs from its nearest serial run.
//!
//! Entries of `ignore` and the signatures in older files are matched against this data. The
//! anomaly's message shows it too:
//!
//! ```text
//!   differs  state / buy, pay / paid, sold
//!   earlier  state / pay / paid
//!   in all   paid, sold, total
//! ```

use crate::{Anomaly, Details, field};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fmt;

const KEY_SEPARATOR: &str = ", ";
/// Replaces the separator within a key, so that the key `a, b` cannot pass for `a` and `b`.
const ESCAPED_SEPARATOR: &str = r",\ ";

/// The kind of result that differs.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Kind {
    /// The state after the requests.
    State,
    /// A request's reply.
    Reply,
    /// The reply to a request that was repeated.
    Repeat,
}

impl Kind {
    /// Returns the kind with this name, as in a signature.
    pub fn named(name: &str) -> Option<Self> {
        [Self::State, Self::Reply, Self::Repeat].into_iter().find(|kind| kind.name() == name)
    }

    fn name(self) -> &'static str {
        match self {
            Self::State => "state",
            Self::Reply => "reply",
            Self::Repeat => "repeat",
        }
    }
}

/// A way in which a case differs from a serial run.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct Difference {
    /// The kind of result.
    pub kind: Kind,
    /// The names of the requests that are blamed, as one text.
    pub requests: String,
    /// The keys whose values differ.
    pub keys: Vec<String>,
}

impl fmt::Display for Difference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} / {}", self.kind.name(), self.requests)?;
        if self.keys.is_empty() { Ok(()) } else { write!(f, " / {}", join_keys(&self.keys)) }
    }
}

/// All that is known about how a case differs.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct Differences {
    /// The difference of the result that the anomaly describes.
    pub own: Difference,
    /// How the case differed with less time to settle, if that was in another way.
    pub earlier: Option<Difference>,
    /// The keys in which any result differs. An entry of `ignore` must cover them all.
    pub all_keys: Vec<String>,
    /// The lines of the message that show the results.
    pub comparison: String,
}

/// Returns how an anomaly's case differs from a serial run, if it does.
pub fn of(anomaly: &Anomaly) -> Option<&Differences> {
    Details::of(anomaly)?.differences.as_ref()
}

/// Returns all keys in which an anomaly's case differs from a serial run, if it does.
pub fn all_keys(anomaly: &Anomaly) -> Option<&[String]> {
    Some(&of(anomaly)?.all_keys)
}

/// Adds the lines that show the results, and their difference, to an anomaly.
pub fn add(anomaly: &mut Anomaly, comparison: String, mut own: Difference, all: BTreeSet<String>) {
    let has_other_keys = all.iter().ne(&own.keys);
    let mut all_keys = Vec::from_iter(all);
    // Users copy these texts from the message, which has them on one line.
    for text in own.keys.iter_mut().chain(&mut all_keys).chain([&mut own.requests]) {
        *text = text.replace(char::is_control, " ");
    }

    anomaly.message += &comparison;
    anomaly.message += &field!("differs", "{own}").below();
    if has_other_keys {
        anomaly.message += &field!("in all", "{}", join_keys(&all_keys)).below();
    }
    let differences = Differences { own, earlier: None, all_keys, comparison };
    Details::edit(anomaly).differences = Some(differences);
}

/// Adds to the anomaly of a longer run what differed in the `first` run. Earlier releases reported
/// only that, so their signatures must still match.
pub fn add_earlier(anomaly: &mut Anomaly, first: &Anomaly) {
    let Some(Differences { own: earlier, .. }) = of(first) else { return };
    let Some(later) = &mut Details::edit(anomaly).differences else { return };
    if later.own != *earlier {
        later.earlier = Some(earlier.clone());
        let line = field!("differs", "{}", later.own).below();
        let lines = line.clone() + &field!("earlier", "{earlier}").below();
        anomaly.message = anomaly.message.replacen(&line, &lines, 1);
    }
}

/// Formats a list of keys on one line.
pub fn join_keys<'a>(keys: impl IntoIterator<Item = &'a String>) -> String {
    let escape =
        |key: &String| key.replace(char::is_control, " ").replace(KEY_SEPARATOR, ESCAPED_SEPARATOR);
    Vec::from_iter(keys.into_iter().map(escape)).join(KEY_SEPARATOR)
}

/// Undoes [`join_keys`].
pub fn split_keys(list: &str) -> Vec<String> {
    let escaped = list.split(KEY_SEPARATOR).filter(|_| !list.is_empty());
    escaped.map(|key| key.replace(ESCAPED_SEPARATOR, KEY_SEPARATOR)).collect()
}
