//! Matches the signatures in the saved cases of earlier releases.
//!
//! Most of them lack a part of today's signature, so they cannot be rewritten. Instead, an anomaly
//! is given the signatures that it would have had.
//!
//! | failure | earlier signature |
//! |---|---|
//! | a panic | its file and line, and no directory for `mod.rs` or `lib.rs` |
//! | a test that returns an error | its strings masked, or only its exit status |
//! | an exit, and other failures of a service | no location |
//! | a difference from a serial run | see [`keyed`] |

use super::keyed::{self, Parts};
use super::message::{differences, split_panic};
use crate::run::signature::{self, PREFIX, RETURNED, mask, panic_location, place};
use checkers::{Anomaly, difference};

/// The signature of every exit of a service's process.
const ANY_EXIT: &str = "service / ended";

/// Returns whether an earlier release would have saved an anomaly with this signature. `message` is
/// the one that it has saved too.
pub(in crate::case) fn matches(
    anomaly: &Anomaly,
    saved: &str,
    message: &str,
    engine: Option<&str>,
) -> bool {
    let converted = without_line(saved, message);

    earlier_signatures(anomaly).iter().any(|earlier| earlier == saved || *earlier == converted)
        || engine == Some(super::engines::SERVICE)
            && saved == format!("{} / {}", anomaly.checker, anomaly.class)
        || saved == ANY_EXIT && signature::starts_with(anomaly, ANY_EXIT)
        || Parts::of_signature(saved).is_some_and(|parts| parts.matches(difference::of(anomaly)))
}

/// Returns whether a new repro shows the failure of a saved one, by their signatures and messages.
pub(in crate::case) fn is_duplicate(
    saved: &str,
    saved_message: &str,
    new: &str,
    new_message: &str,
) -> bool {
    // Two repros that both have a difference are named alike, so their signatures decide.
    let new_differences = differences(new_message);
    let predates_field = new.split(" / ").next() == Some(keyed::CHECKER)
        && new_differences.is_some()
        && differences(saved_message).is_none();

    match Parts::of_signature(saved) {
        Some(parts) if predates_field => parts.matches(new_differences.as_ref()),
        _ => without_line(saved, saved_message) == without_line(new, new_message),
    }
}

/// Returns an anomaly's signatures of today, and those of earlier releases.
fn earlier_signatures(anomaly: &Anomaly) -> Vec<String> {
    let mut all = signature::with_aliases(anomaly);
    all.extend(panic_location(anomaly).map(|location| format!("{PREFIX}{location}")));

    // No file had a directory.
    for index in 0..all.len() {
        let place = all[index].strip_prefix(PREFIX).unwrap_or_default();
        if let Some((directory, rest)) = place.split_once('/')
            && !directory.contains(' ')
            && (rest.starts_with("mod.rs") || rest.starts_with("lib.rs"))
        {
            all.push(format!("{PREFIX}{rest}"));
        }
    }

    // An error's strings were masked, and a command's error was not parsed at all.
    if let Some(rest) = anomaly.message.strip_prefix(RETURNED) {
        let line = rest.lines().next().unwrap_or_default();
        for error in [line, line.trim_suffix(')')] {
            all.push(format!("test / error / {}", mask(error)));
        }
        all.push("test / exit / status 101".to_owned());
    }
    all
}

/// Converts the signature of a panic with a line number, by means of the saved message.
fn without_line(signature: &str, description: &str) -> String {
    match split_panic(description) {
        Some((location, message)) if signature.strip_prefix(PREFIX) == Some(location) => {
            format!("{PREFIX}{}", place(location, message))
        }
        _ => signature.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run::signature::{add_alias, error_anomaly, panic_anomaly};

    #[test]
    fn an_error_matches_with_its_strings_masked() {
        for (error, saved) in [
            (r#""no leader after 3 s""#, "_"),
            ("lost [1, 2] (twice)\n\nCaused by: x", "lost _ (_)"),
            (r#"Late("no vote", [4, 5])"#, "Late(_)"),
            ("Os { code: 2, kind: NotFound }", "Os _"),
        ] {
            let is_match = |saved: &str| matches(&error_anomaly(error), saved, "", None);
            assert!(is_match(&format!("test / error / {saved}")), "{error}");
            assert!(is_match("test / exit / status 101"));
            assert!(!is_match("test / error / other"));
        }
    }

    #[test]
    fn a_panic_matches_without_its_directory_and_as_any_exit() {
        let mut panic = panic_anomaly("db", "log/mod.rs:7", "a hole");
        add_alias(&mut panic, &Anomaly::new("service", "ended", "").with_place("db"));

        for saved in [ANY_EXIT, "panic / panic / mod.rs: a hole", "panic / panic / mod.rs:7"] {
            assert!(matches(&panic, saved, "", Some("service")), "{saved}");
        }
        assert!(!matches(&panic, "panic / panic / net/mod.rs: a hole", "", Some("service")));
    }

    #[test]
    fn a_panic_matches_by_its_line_or_by_its_saved_message() {
        let saved = "panic / panic / a.rs:7";
        assert!(matches(&panic_anomaly("n0", "a.rs:7", "anything"), saved, "", None));

        let moved = panic_anomaly("", "a.rs:9", "no slot 4");
        assert!(matches(&moved, saved, "panic: n1 panics at a.rs:7: no slot 3", None));
        assert!(!matches(&moved, saved, "panic: n1 panics at a.rs:7: no term 3", None));
    }
}
