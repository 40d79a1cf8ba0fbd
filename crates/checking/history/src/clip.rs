//! Shortens a text for a report, and marks the cut with `…`. Lengths are in characters.
//!
//! This module is in `history` because every crate that writes a report depends on that crate.

/// Keeps the first `kept` characters of a text, and appends `…` if any were removed.
pub fn clip(text: &str, kept: usize) -> String {
    match text.char_indices().nth(kept) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}

/// Shortens a text to at most `width` characters, including the `…`.
pub fn fit(text: &str, width: usize) -> String {
    if text.chars().count() <= width {
        return text.to_owned();
    }
    clip(text, width.saturating_sub(1))
}
