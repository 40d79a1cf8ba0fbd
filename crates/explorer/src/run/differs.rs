//! Matches the signatures that the first release of `[requests]` printed and saved.
//!
//! Such a *keyed signature* is `serial / KIND / REQUESTS`, then up to four keys that differed, as
//! in `serial / state / buy / paid, sold`. A stricter comparison can find more keys for the same
//! bug. So a keyed signature matches if its kind and its requests do, and its keys still differ.
//!
//! `Anomaly` is released and exhaustive, so a line of its message carries those facts. Only that
//! line is read, which leaves the anomaly's class and place free to change.

use checkers::message::{ESCAPED_SEPARATOR, KEY_SEPARATOR, LABEL, PART_SEPARATOR};

/// The checker that compares a case with serial runs.
pub(super) const CHECKER: &str = "serial";
const KINDS: [&str; 3] = ["state", "reply", "repeat"];
/// Follows a `differs` line, if the case differed in another way with less time to settle.
const EARLIER_LABEL: &str = "  earlier  ";

/// Adds to the message of a longer run what differed in the `first` run. Earlier releases reported
/// only that, so their signatures must still match.
#[doc(hidden)]
pub fn with_earlier_line(message: &str, first: &str) -> String {
    match (lines_of(message).next(), lines_of(first).next()) {
        (Some(line), Some(earlier)) if line != earlier => {
            let line = format!("{LABEL}{line}");
            message.replacen(&line, &format!("{line}\n{EARLIER_LABEL}{earlier}"), 1)
        }
        _ => message.to_owned(),
    }
}

/// Returns a message's `differs` line, and then any of its first run, without their labels.
fn lines_of(message: &str) -> impl Iterator<Item = &str> {
    // The checker writes one line, so a second one is a program's output. Trusting the wrong one
    // could hide a new bug behind an ignored signature.
    let rest = message.split_once(LABEL).map(|(_, rest)| rest).filter(|rest| !has_line(rest));

    let mut lines = rest.unwrap_or_default().lines();
    let own = lines.next();
    own.into_iter().chain(lines.next().and_then(|line| line.strip_prefix(EARLIER_LABEL)))
}

/// Returns whether a message has a `differs` line.
pub(super) fn has_line(message: &str) -> bool {
    message.contains(LABEL)
}

/// The parts of a keyed signature, of a prefix of one, or of a `differs` line.
pub(super) struct Parts<'a> {
    kind: &'a str,
    requests: Option<&'a str>,
    keys: Option<&'a str>,
}

impl<'a> Parts<'a> {
    /// Parses a keyed signature or a prefix of one. Returns `None` for any other signature.
    pub(super) fn of_signature(signature: &'a str) -> Option<Self> {
        Self::parse(signature.strip_prefix(CHECKER)?.strip_prefix(PART_SEPARATOR)?)
    }

    fn parse(text: &'a str) -> Option<Self> {
        let mut parts = text.splitn(3, PART_SEPARATOR);
        let kind = parts.next().filter(|kind| KINDS.contains(kind))?;
        Some(Self { kind, requests: parts.next(), keys: parts.next() })
    }

    /// Returns whether these parts are a whole signature, and match a message's line.
    pub(super) fn matches(&self, message: &str) -> bool {
        self.requests.is_some() && self.matches_as_prefix(message)
    }

    /// Returns whether the parts that are present match a message's line.
    pub(super) fn matches_as_prefix(&self, message: &str) -> bool {
        lines_of(message).filter_map(Parts::parse).any(|line| self.matches_line(&line))
    }

    fn matches_line(&self, line: &Parts<'_>) -> bool {
        let escaped = line.keys.into_iter().flat_map(|keys| keys.split(KEY_SEPARATOR));
        let differing: Vec<String> =
            escaped.map(|key| key.replace(ESCAPED_SEPARATOR, KEY_SEPARATOR)).collect();

        self.kind == line.kind
            && (self.requests.is_none() || self.requests == line.requests)
            && self.keys.is_none_or(|list| consists_of(list, &differing))
    }
}

/// Returns whether a signature's list has only these keys. The list cannot be split, because
/// signatures do not escape a separator within a key.
fn consists_of(list: &str, keys: &[String]) -> bool {
    keys.iter().filter_map(|key| list.strip_prefix(key.as_str())).any(|rest| {
        rest.is_empty()
            || rest.strip_prefix(KEY_SEPARATOR).is_some_and(|rest| consists_of(rest, keys))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run::signature::{is_duplicate, matches, matches_pattern, starts_with};
    use checkers::Anomaly;
    use checkers::message::differs_line;

    const SAVED: &str = "serial / state / buy, pay / paid";

    /// Returns an anomaly whose class and place disagree with its line.
    fn differing(keys: &[&str]) -> Anomaly {
        let keys: Vec<String> = keys.iter().map(ToString::to_string).collect();
        let message = format!("wrong{}\n  hint     …", differs_line("state", "buy, pay", &keys));
        Anomaly { place: "other".into(), ..Anomaly::new(CHECKER, "reply", message) }
    }

    #[test]
    fn a_signature_needs_its_kind_its_requests_and_its_keys() {
        let anomaly = differing(&["a / b", "city, zip", "id", "paid", "sold"]);
        for (signature, is_match) in [
            ("serial", true),
            ("serial / state", true),
            ("serial / state / buy, pay", true),
            ("serial / state / buy, pay / id, sold", true),
            ("serial / state / buy, pay / a / b, city, zip, paid", true),
            ("serial / state / buy, pay / city", false),
            ("serial / state / buy, pay / paid, stock", false),
            ("serial / state / buy, pay / identity", false),
            ("serial / state / buy", false),
            ("serial / repeat / buy, pay", false),
            ("serial / reply", true),
            ("serial / reply / other", true),
            ("serial / reply / buy, pay", false),
        ] {
            assert_eq!(starts_with(&anomaly, signature), is_match, "{signature}");
            assert_eq!(matches_pattern(&anomaly, signature), is_match, "{signature}");
            assert_eq!(matches_pattern(&anomaly, &format!("{signature} ~ wrong")), is_match);
        }
        assert!(!matches(&anomaly, "serial / state"));
    }

    #[test]
    fn a_saved_case_matches_while_its_keys_differ() {
        let anomaly = differing(&["id", "paid"]);
        assert!(matches(&anomaly, SAVED));
        assert!(!matches(&differing(&["id"]), SAVED));

        let is_known = |new: &Anomaly| is_duplicate(SAVED, "wrong", &new.signature(), &new.message);
        assert!(is_known(&anomaly));
        assert!(!is_known(&differing(&[])));
    }

    #[test]
    fn quoted_output_does_not_count_as_the_line() {
        let quoted = differs_line("state", "buy, pay", &["paid".into()]);
        assert!(!matches(&differing(&[&quoted]), SAVED));
        assert!(!matches(&Anomaly::new("service", "ended", quoted.clone()), SAVED));

        let real = differing(&["id"]).message;
        for message in [format!("{quoted}\n{real}"), format!("{real}{quoted}")] {
            assert!(!matches(&Anomaly::new(CHECKER, "state", message), SAVED));
        }
    }
}
