//! Shortens a text for a report, and marks the cut with `…`. Lengths are in characters.
//!
//! This is here because every crate that writes a report depends on this one.

/// Keeps the first `kept` characters of a text. The mark comes on top of those.
pub fn clip(text: &str, kept: usize) -> String {
    match text.char_indices().nth(kept) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}

/// Shortens a text for a column, so that it has at most `width` characters with its mark.
pub fn fit(text: &str, width: usize) -> String {
    if text.chars().count() <= width {
        return text.to_owned();
    }
    clip(text, width.saturating_sub(1))
}
