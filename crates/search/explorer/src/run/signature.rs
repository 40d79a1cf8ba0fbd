//! The signatures of panics, and how signatures and users' patterns are matched.
//!
//! A panic's signature is its file and its message with the values masked, so it stays the same
//! when the panicking code moves to another line.
//!
//! A failure is named after its first cause. Its message has the signature of a consequence, such
//! as the exit that follows a panic, as an *alias*, which matches too.

use checkers::{Anomaly, Details, difference, field};

/// The start of a panic's signature.
pub(crate) const PREFIX: &str = "panic / panic / ";
/// Separates a pattern's signature from the text that the message must contain.
const WITH_MESSAGE: &str = " ~ ";
/// Starts a pattern's last part, which lists the only keys in which a case may differ.
const ONLY_KEYS: &str = "differs only in: ";
/// The start of the message of a test that has returned an error.
pub(crate) const RETURNED: &str = "the test returned Err(";
/// The maximum number of characters of a message that go into a signature.
const MAX_CHARS: usize = 100;

/// Creates the anomaly of a panic at `location`, which is `file:line`. `who` may be empty.
pub fn panic_anomaly(who: &str, location: &str, message: &str) -> Anomaly {
    let text = format!("{who} panics at {location}: {message}").trim_start().to_owned();
    let mut anomaly = Anomaly::new("panic", "panic", text).with_place(place(location, message));
    Details::edit(&mut anomaly).location = Some(location.to_owned());
    anomaly
}

/// Formats the location of a panic. A crate has many files with these two names, so they keep
/// their directory.
pub fn short_location(path: &str, line: u32) -> String {
    let mut parts = path.rsplit(['/', '\\']);
    match (parts.next().unwrap_or_default(), parts.next()) {
        ("", _) => String::new(),
        (file @ ("mod.rs" | "lib.rs"), Some(directory)) => format!("{directory}/{file}:{line}"),
        (file, _) => format!("{file}:{line}"),
    }
}

/// Creates the anomaly of a test that has returned an error with this `Debug` text.
pub fn error_anomaly(error: &str) -> Anomaly {
    let line = error.lines().next().unwrap_or_default();
    let name_end = line.find(|c: char| !c.is_alphanumeric() && c != '_').unwrap_or(line.len());
    let fields = &line[name_end..];

    // The words of an error are often a string, by itself or in a field. They are no value here.
    let words = if let Some(text) = line.strip_circumfix('"', '"') {
        mask(&text.replace("\\\"", "\"").replace("\\n", "\n"))
    } else if name_end > 0 && (fields.starts_with(" {") || fields.starts_with('(')) {
        clip(&values(line, "["))
    } else {
        mask(line)
    };
    Anomaly::new("test", "error", format!("{RETURNED}{error})")).with_place(words)
}

/// Adds a later failure to the one that has caused it. `text` describes the later one.
pub fn add_consequence(cause: &mut Anomaly, text: &str, consequence: &Anomaly) {
    cause.message += &field!("then", "{text}").below();
    Details::edit(cause).aliases.extend(with_aliases(consequence).into_iter().skip(1));
    add_alias(cause, consequence);
}

/// Makes an anomaly match the signature of another failure of its run too.
pub fn add_alias(anomaly: &mut Anomaly, other: &Anomaly) {
    if other.signature() != anomaly.signature() {
        anomaly.message += &field!("alias", "{}", other.signature()).below();
        Details::edit(anomaly).aliases.push(other.signature());
    }
}

/// Returns an anomaly's signature, and its aliases.
pub(crate) fn with_aliases(anomaly: &Anomaly) -> Vec<String> {
    let aliases = Details::of(anomaly).into_iter().flat_map(|details| details.aliases.clone());
    [anomaly.signature()].into_iter().chain(aliases).collect()
}

/// Returns the last part of the signature of a panic at `location`, which is `file:line`.
pub(crate) fn place(location: &str, message: &str) -> String {
    match location.rsplit_once(':') {
        Some((file, _)) => format!("{file}: {}", mask(message)).trim_end().to_owned(),
        None => mask(message),
    }
}

/// Returns the `file:line` of a panic, or `None` for any other anomaly.
pub(crate) fn panic_location(anomaly: &Anomaly) -> Option<&str> {
    Details::of(anomaly)?.location.as_deref()
}

/// Returns whether an anomaly has this signature, or has it as an alias.
pub fn matches(anomaly: &Anomaly, signature: &str) -> bool {
    with_aliases(anomaly).iter().any(|known| known == signature)
}

/// Returns whether an anomaly's signature, or one of its aliases, starts with these whole parts.
pub fn starts_with(anomaly: &Anomaly, parts: &str) -> bool {
    with_aliases(anomaly).iter().any(|signature| has_start(signature, parts))
}

fn has_start(signature: &str, parts: &str) -> bool {
    signature.strip_prefix(parts).is_some_and(|rest| rest.is_empty() || rest.starts_with(" / "))
}

/// Returns the pattern for the failures with this signature whose message contains `text`.
pub fn pattern(signature: &str, text: &str) -> String {
    if text.is_empty() { signature.to_owned() } else { format!("{signature}{WITH_MESSAGE}{text}") }
}

/// Narrows the `text` of a [`pattern`] to cases that differ from a serial run in no other keys.
pub fn limit_to_keys(text: &str, keys: &[String]) -> String {
    let separator = if text.is_empty() { "" } else { WITH_MESSAGE };
    format!("{text}{separator}{ONLY_KEYS}{}", difference::join_keys(keys))
}

/// Returns whether the `text` of a [`pattern`] is from [`limit_to_keys`].
pub fn is_limited_to_keys(text: &str) -> bool {
    text.contains(ONLY_KEYS)
}

/// Returns whether an anomaly matches a [`pattern`].
pub fn matches_pattern(anomaly: &Anomaly, pattern: &str) -> bool {
    if let Some((rest, keys)) = pattern.split_once(&format!("{WITH_MESSAGE}{ONLY_KEYS}")) {
        let accepted = difference::split_keys(keys);
        let is_covered = |keys: &[String]| keys.iter().all(|key| accepted.contains(key));
        return matches_pattern(anomaly, rest)
            && difference::all_keys(anomaly).is_some_and(is_covered);
    }

    let mut splits = pattern.match_indices(WITH_MESSAGE).map(|(at, _)| pattern.split_at(at));
    let has = |signature| starts_with(anomaly, signature);
    has(pattern)
        || splits.any(|(signature, text)| {
            has(signature) && anomaly.message.contains(&text[WITH_MESSAGE.len()..])
        })
}

/// Returns the first line of a message, with `_` for each value: numbers, identifiers that contain
/// a digit, quoted text and the contents of brackets.
pub fn mask(message: &str) -> String {
    let line = message.lines().next().unwrap_or_default();
    // An `assert!` message quotes source code, which has no runtime values to mask.
    if line.starts_with("assertion failed: ") { clip(line) } else { clip(&values(line, "\"([{")) }
}

fn clip(text: &str) -> String {
    text.chars().take(MAX_CHARS).collect::<String>().trim_end().to_owned()
}

/// Masks the numbers in a line, and all that starts with one of the `openers`.
fn values(line: &str, openers: &str) -> String {
    let is_word = |c: char| c.is_alphanumeric() || c == '_';
    let (mut masked, mut rest) = (String::new(), line);
    while let Some(first) = rest.chars().next() {
        let negative = first == '-' && rest[1..].starts_with(|c: char| c.is_ascii_digit());
        let length = match first {
            _ if openers.contains(first) => {
                let length = enclosed(rest);
                masked.push_str(match (first, length) {
                    ('(', 2) => "()",
                    ('(', _) => "(_)",
                    _ => "_",
                });
                length
            }
            _ if negative => 1,
            _ if is_word(first) => {
                let word = &rest[..rest.find(|c| !is_word(c)).unwrap_or(rest.len())];
                let is_value = word.contains(|c: char| c.is_ascii_digit())
                    || ["true", "false"].contains(&word);
                // The parts of `1.5` or `10.0.0.1:80` make one value.
                match masked.strip_suffix(['.', ':', '#']).filter(|before| before.ends_with('_')) {
                    Some(_) if is_value => drop(masked.pop()),
                    _ => masked.push_str(if is_value { "_" } else { word }),
                }
                word.len()
            }
            _ => {
                masked.push(first);
                first.len_utf8()
            }
        };
        rest = &rest[length..];
    }
    masked
}

/// Returns the length of the quoted or bracketed text at the start of `text`.
fn enclosed(text: &str) -> usize {
    let (mut depth, mut quoted, mut escaped) = (0usize, false, false);
    for (at, c) in text.char_indices() {
        match c {
            _ if std::mem::take(&mut escaped) => {}
            '\\' if quoted => escaped = true,
            '"' => quoted = !quoted,
            '(' | '[' | '{' if !quoted => depth += 1,
            ')' | ']' | '}' if !quoted => depth = depth.saturating_sub(1),
            _ => {}
        }
        if depth == 0 && !quoted {
            return at + c.len_utf8();
        }
    }
    text.len()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_masked_and_words_are_kept() {
        for (message, masked) in [
            ("attempt to subtract with overflow", "attempt to subtract with overflow"),
            ("the len is 3 but the index is -17", "the len is _ but the index is _"),
            ("n2 has 1.5s, of 10.0.0.1:80.", "_ has _, of _."),
            (r#"no key "a \" (" in [1, [2]] or Some({ x })"#, "no key _ in _ or Some(_)"),
            ("called `Option::unwrap()` on a `None`", "called `Option::unwrap()` on a `None`"),
            ("assertion `a == b` failed\n  left: 1\n right: 2", "assertion `a == b` failed"),
            ("assertion failed: has(x) > 1", "assertion failed: has(x) > 1"),
            ("größe (never closed", "größe (_)"),
        ] {
            assert_eq!(mask(message), masked);
        }
    }

    #[test]
    fn a_signature_survives_a_moved_line_and_separates_messages() {
        let signature = |at, message| panic_anomaly("n1", at, message).signature();
        assert_eq!(signature("a.rs:7", "no slot 3"), "panic / panic / a.rs: no slot _");
        assert_eq!(signature("a.rs:7", "no slot 3"), signature("a.rs:9", "no slot 41"));
        assert_ne!(signature("a.rs:7", "no slot 3"), signature("a.rs:7", "no term 3"));
        assert_ne!(signature("a.rs:7", "no slot 3"), signature("b.rs:7", "no slot 3"));
    }

    #[test]
    fn a_pattern_needs_the_signature_and_the_text() {
        let exit = Anomaly::new("service", "ended", "db exited: bad epoch");
        let exit = exit.with_place("db, status 1");
        for (signature, text, is_match) in [
            ("service / ended", "", true),
            ("service / ended", "epoch", true),
            ("service / ended", "snapshot", false),
            ("service / ended / db, status 1", "bad epoch", true),
            ("service / ended / db", "", false),
            ("service", "epoch", true),
            ("serv", "epoch", false),
            ("service", "", true),
        ] {
            assert_eq!(matches_pattern(&exit, &pattern(signature, text)), is_match, "{signature}");
        }
    }

    #[test]
    fn an_error_keeps_its_words() {
        for (error, words) in [
            (r#""no leader after 3 s""#, "no leader after _ s"),
            (r#""key \"a\" is lost\nin 2 runs""#, "key _ is lost"),
            ("lost [1, 2] (twice)\n\nCaused by: x", "lost _ (_)"),
            (r#"Late("no vote", [4, 5])"#, r#"Late("no vote", _)"#),
            ("Os { code: 2, kind: NotFound }", "Os { code: _, kind: NotFound }"),
        ] {
            assert_eq!(error_anomaly(error).place, words);
        }
    }

    #[test]
    fn a_cause_matches_the_signature_of_its_consequence() {
        let exit = Anomaly::new("service", "ended", "").with_place("db");
        let mut panic = panic_anomaly("db", &short_location("a/log/mod.rs", 7), "a hole");
        add_consequence(&mut panic, "db exits: stopped", &exit);

        assert_eq!(panic.signature(), "panic / panic / log/mod.rs: a hole");
        for pattern in ["service / ended / db", "service / ended", "service ~ stopped"] {
            assert!(matches_pattern(&panic, pattern), "{pattern}");
        }
        assert!(!matches_pattern(&panic, "service / ended / web"));
        assert!(!matches_pattern(&panic, "panic / panic / net/mod.rs: a hole"));
    }
}
