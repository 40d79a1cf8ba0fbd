//! Formats the lines of an anomaly's message.

/// The number of characters of a line that a message shows.
const MAX_LINE: usize = 400;

/// Makes users' text fit one line of a report.
pub fn one_line(text: &str) -> String {
    let mut characters = text.chars().map(|c| if c.is_control() { ' ' } else { c });
    let line: String = characters.by_ref().take(MAX_LINE).collect();
    if characters.next().is_some() { line + "…" } else { line }
}
