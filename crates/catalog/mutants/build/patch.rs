//! Applies patches. The build script and `tests/patches.rs` share this file.

use diffy::patch_set::{ParseOptions, PatchSet};
use std::fs;
use std::path::Path;

/// Applies a unified diff to the files below `sources`, in memory. Returns the name and the new
/// text of each file that it changes.
///
/// # Errors
/// Names the file and the hunk that does not apply.
pub fn apply(sources: &Path, diff: &str) -> Result<Vec<(String, String)>, String> {
    let mut changed: Vec<(String, String)> = Vec::new();
    for part in PatchSet::parse(diff, ParseOptions::unidiff()) {
        let part = part.map_err(|error| error.to_string())?;
        let patch = part.patch().as_text().ok_or("expected a text diff")?;
        let file = patch.original().and_then(|name| name.strip_prefix("a/"));
        let file = file.ok_or("expected a line that begins with `--- a/`")?;
        let text = match changed.iter().position(|(name, _)| name == file) {
            Some(earlier) => changed.remove(earlier).1,
            None => fs::read_to_string(sources.join(file))
                .map_err(|error| format!("{file}: {error}"))?,
        };
        let text = diffy::apply(&text, patch).map_err(|error| {
            format!("no longer applies to crates/catalog/protocols/src/{file}: {error}")
        })?;
        changed.push((file.to_owned(), text));
    }
    Ok(changed)
}
