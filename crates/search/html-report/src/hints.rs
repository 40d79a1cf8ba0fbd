//! Formats hints for command-line messages: shell-quoted words, and suggestions for mistyped names.

use std::borrow::Cow;

/// Quotes a word for a command that the user may paste into a shell.
pub fn quote(word: &str) -> String {
    match shell_words::quote(word) {
        // POSIX leaves these characters alone, but bash and zsh expand them.
        Cow::Borrowed(word) if word.contains(['{', '!']) => format!("'{word}'"),
        quoted => quoted.into_owned(),
    }
}

/// Returns the name that is most like the `typed` one, if their Jaro-Winkler similarity is above
/// `threshold`. That ranges from 0, for nothing in common, to 1, for equal names.
#[cfg(feature = "suggestions")]
pub fn nearest<T: AsRef<str>>(
    names: impl IntoIterator<Item = T>,
    typed: &str,
    threshold: f64,
) -> Option<T> {
    let similarity = |name: &T| strsim::jaro_winkler(name.as_ref(), typed);
    let best = names.into_iter().max_by(|a, b| similarity(a).total_cmp(&similarity(b)));
    best.filter(|name| similarity(name) > threshold)
}

/// Returns a clause for an error message with the most similar name, or nothing if none is close.
#[cfg(feature = "suggestions")]
pub fn suggestion<T: AsRef<str>>(names: impl IntoIterator<Item = T>, typed: &str) -> String {
    /// Clap's suggestions for flags have the same threshold.
    const CLOSE: f64 = 0.7;

    match nearest(names, typed, CLOSE) {
        Some(name) => format!(": the nearest is {:?}", name.as_ref()),
        None => String::new(),
    }
}
