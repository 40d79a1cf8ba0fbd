//! Fits tables to the terminal's width. Without a terminal there is no limit.

/// How many columns there are.
#[expect(clippy::disallowed_methods, reason = "the command line may read the environment")]
pub(crate) fn width() -> usize {
    let asked = std::env::var("COLUMNS").ok().and_then(|columns| columns.parse().ok());
    let there = || terminal_size::terminal_size().map(|(width, _)| width.0.into());
    asked.or_else(there).filter(|width| *width > 0).unwrap_or(usize::MAX)
}

/// An entry of a list: its text stands behind its head, or below where it does not fit.
pub(crate) fn entry(head: &str, text: &str) -> String {
    if head.chars().count() + 1 + text.chars().count() <= width() {
        return format!("{head} {text}");
    }
    format!("{}\n{}", fit(head.trim_end()), fit(&format!("      {text}")))
}

/// A text whose long lines go on in the next one.
pub(crate) fn fit(text: &str) -> String {
    let width = width();
    let mut fitted = String::new();
    for line in text.split_inclusive('\n') {
        let mut used = 0;
        for (index, word) in line.split(' ').enumerate() {
            let length = word.trim_end().chars().count();
            if index > 0 && used + 1 + length > width {
                fitted.push_str("\n     ");
                used = 5;
            }
            if index > 0 {
                fitted.push(' ');
                used += 1;
            }
            fitted.push_str(word);
            used += length;
        }
    }
    fitted
}

/// As much of a text as fits, with a sign where it is cut.
pub(crate) fn cut(text: &str, width: usize) -> String {
    match text.char_indices().nth(width) {
        None => text.to_owned(),
        Some(_) => text.chars().take(width.saturating_sub(1)).chain(['…']).collect(),
    }
}
