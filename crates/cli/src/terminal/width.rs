//! Fits tables to the terminal's width. Without a terminal there is no limit.

/// Returns the width from `COLUMNS` or the terminal, or `usize::MAX` if there is neither.
#[expect(clippy::disallowed_methods, reason = "the command line may read the environment")]
pub(crate) fn width() -> usize {
    let configured = std::env::var("COLUMNS").ok().and_then(|columns| columns.parse().ok());
    let detect = || terminal_size::terminal_size().map(|(width, _)| width.0.into());
    configured.or_else(detect).filter(|width| *width > 0).unwrap_or(usize::MAX)
}

/// Formats a list entry. The text follows the heading, or goes below it if the line is too long.
pub(crate) fn entry(head: &str, text: &str) -> String {
    if head.chars().count() + 1 + text.chars().count() <= width() {
        return format!("{head} {text}");
    }
    format!("{}\n{}", wrap(head.trim_end()), wrap(&format!("      {text}")))
}

/// Wraps long lines at spaces, and indents the continuations.
pub(crate) fn wrap(text: &str) -> String {
    const INDENT: &str = "     ";

    let width = width();
    let mut wrapped = String::new();
    for line in text.split_inclusive('\n') {
        let mut used = 0;
        for (index, word) in line.split(' ').enumerate() {
            let length = word.trim_end().chars().count();
            if index > 0 && used + 1 + length > width {
                wrapped.push('\n');
                wrapped.push_str(INDENT);
                used = INDENT.len();
            }
            if index > 0 {
                wrapped.push(' ');
                used += 1;
            }
            wrapped.push_str(word);
            used += length;
        }
    }
    wrapped
}
