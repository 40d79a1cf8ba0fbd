//! Reads the source lines that requested effects, if their files are available.

use std::collections::BTreeMap;
use std::panic::Location;
use std::path::Path;
use world::TraceEvent;

/// Returns the text of each source line that an event refers to, keyed by `file:line`. The
/// compiler's paths are relative to the workspace root, which is assumed to be the current
/// directory or an ancestor.
pub(super) fn lines(events: &[TraceEvent]) -> BTreeMap<String, String> {
    let mut files: BTreeMap<&str, Option<String>> = BTreeMap::new();
    let mut lines = BTreeMap::new();
    for at in events.iter().filter_map(|event| event.source) {
        let text = files.entry(at.file()).or_insert_with(|| read(at.file()));
        let line = text.as_ref().and_then(|text| line(text, at));
        lines.extend(line.map(|line| (format!("{}:{}", at.file(), at.line()), line)));
    }
    lines
}

fn read(file: &str) -> Option<String> {
    let here = std::env::current_dir().ok()?;
    let found = here.ancestors().map(|folder| folder.join(Path::new(file)));
    found.filter(|path| path.is_file()).find_map(|path| std::fs::read_to_string(path).ok())
}

/// Returns the source line at a location, provided that an identifier is at its column. This check
/// usually detects a file that has changed since it was compiled.
fn line(text: &str, at: &Location<'_>) -> Option<String> {
    let line = text.lines().nth(at.line() as usize - 1)?;
    let word = line.chars().nth(at.column() as usize - 1)?;
    (word.is_alphanumeric() || word == '_').then(|| line.trim().to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_line_of_a_place_is_found_where_it_still_is() {
        let at = Location::caller();
        let text = std::fs::read_to_string(
            Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..").join(at.file()),
        );
        let text = text.expect("this file");
        assert_eq!(line(&text, at).as_deref(), Some("let at = Location::caller();"));
        assert_eq!(line("fn short() {}", at), None);
        assert_eq!(line(&"\n".repeat(99), at), None);
        assert!(read(at.file()).is_some());
        assert_eq!(read("no/such/file.rs"), None);
    }
}
