//! Formats the lines of an anomaly's message.

/// The number of characters of a line that a message shows.
const MAX_LINE: usize = 400;

/// Starts a [`differs_line`].
pub const LABEL: &str = "\n  differs  ";
/// Separates that line's kind, requests and keys.
pub const PART_SEPARATOR: &str = " / ";
/// Separates its keys.
pub const KEY_SEPARATOR: &str = ", ";
/// Replaces the separator within a key, so that the key `a, b` cannot pass for `a` and `b`.
pub const ESCAPED_SEPARATOR: &str = r",\ ";

/// Makes users' text fit one line of a report.
pub fn one_line(text: &str) -> String {
    let mut characters = text.chars().map(|c| if c.is_control() { ' ' } else { c });
    let line: String = characters.by_ref().take(MAX_LINE).collect();
    if characters.next().is_some() { line + "…" } else { line }
}

/// Formats the line of a message that says what differs, with a leading line break. `keys` are all
/// the keys that differ.
pub fn differs_line(kind: &str, requests: &str, keys: &[String]) -> String {
    let requests = requests.replace(char::is_control, " ");
    let mut line = format!("{LABEL}{kind}{PART_SEPARATOR}{requests}");

    for (index, key) in keys.iter().enumerate() {
        line += if index == 0 { PART_SEPARATOR } else { KEY_SEPARATOR };
        line += &key.replace(char::is_control, " ").replace(KEY_SEPARATOR, ESCAPED_SEPARATOR);
    }
    line
}
