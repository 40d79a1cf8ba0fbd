//! Matches the signatures that the first release of `[requests]` printed and saved.
//!
//! Such a *keyed signature* is `serial / KIND / REQUESTS`, then up to four keys that differed, as
//! in `serial / state / buy / paid, sold`. A stricter comparison can find more keys for the same
//! bug. So a keyed signature matches if its kind and its requests do, and its keys still differ.
//!
//! Those facts are the anomaly's [`Differences`], which leave its class and place free to change.

use checkers::difference::{Differences, Kind};

/// The checker that compares a case with serial runs.
pub(super) const CHECKER: &str = "serial";
const PART_SEPARATOR: &str = " / ";
const KEY_SEPARATOR: &str = ", ";

/// The parts of a keyed signature.
pub(super) struct Parts<'a> {
    kind: Kind,
    requests: &'a str,
    keys: Option<&'a str>,
}

impl<'a> Parts<'a> {
    /// Parses a keyed signature. Returns `None` for any other signature.
    pub(super) fn of_signature(signature: &'a str) -> Option<Self> {
        let rest = signature.strip_prefix(CHECKER)?.strip_prefix(PART_SEPARATOR)?;
        let mut parts = rest.splitn(3, PART_SEPARATOR);
        let kind = Kind::named(parts.next()?)?;
        Some(Self { kind, requests: parts.next()?, keys: parts.next() })
    }

    /// Returns whether the signature matches one of the differences.
    pub(super) fn matches(&self, differences: Option<&Differences>) -> bool {
        let mut all = differences.iter().flat_map(|all| [&all.own].into_iter().chain(&all.earlier));
        all.any(|difference| {
            self.kind == difference.kind
                && self.requests == difference.requests
                && self.keys.is_none_or(|list| consists_of(list, &difference.keys))
        })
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
    use crate::case::upgrade::signature::{self, is_duplicate};
    use checkers::Anomaly;
    use checkers::difference::Difference;

    const SAVED: &str = "serial / state / buy, pay / paid";

    fn matches(anomaly: &Anomaly, saved: &str) -> bool {
        let mut anomaly = anomaly.clone();
        super::super::message::add_details(&mut anomaly);
        signature::matches(&anomaly, saved, "", None)
    }

    fn field(keys: &[&str]) -> String {
        let keys = keys.iter().map(ToString::to_string).collect();
        format!(
            "\n  differs  {}",
            Difference { kind: Kind::State, requests: "buy, pay".into(), keys }
        )
    }

    /// Returns an anomaly whose class and place disagree with its difference.
    fn differing(keys: &[&str]) -> Anomaly {
        let message = format!("wrong{}\n  hint     …", field(keys));
        Anomaly::new(CHECKER, "reply", message).with_place("other")
    }

    #[test]
    fn a_signature_needs_its_kind_its_requests_and_its_keys() {
        let anomaly = differing(&["a / b", "city, zip", "id", "paid", "sold"]);
        for (signature, is_match) in [
            ("serial / state", false),
            ("serial / state / buy, pay", true),
            ("serial / state / buy, pay / id, sold", true),
            ("serial / state / buy, pay / a / b, city, zip, paid", true),
            ("serial / state / buy, pay / city", false),
            ("serial / state / buy, pay / paid, stock", false),
            ("serial / state / buy, pay / identity", false),
            ("serial / state / buy", false),
            ("serial / repeat / buy, pay", false),
            ("serial / reply / other", true),
            ("serial / reply / buy, pay", false),
        ] {
            assert_eq!(matches(&anomaly, signature), is_match, "{signature}");
        }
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
    fn quoted_output_does_not_count_as_the_field() {
        let quoted = field(&["paid"]);
        assert!(!matches(&differing(&[&quoted]), SAVED));
        assert!(!matches(&Anomaly::new("service", "ended", quoted.clone()), SAVED));

        let real = differing(&["id"]).message;
        for message in [format!("{quoted}\n{real}"), format!("{real}{quoted}")] {
            assert!(!matches(&Anomaly::new(CHECKER, "state", message), SAVED));
        }
    }
}
