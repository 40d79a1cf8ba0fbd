//! Fingerprints of the programs that a case ran and the files that they read, saved in its repro.

use super::text;
use serde::Deserialize;
use std::collections::BTreeMap;

/// File fingerprints by path, stored in a repro's `inputs` table.
#[derive(Default, Deserialize)]
pub(crate) struct Inputs(pub(crate) BTreeMap<String, String>);

impl Inputs {
    /// Reads the fingerprints from the text of a repro, if it has any.
    pub(crate) fn of(repro: &str) -> Option<Self> {
        #[derive(Deserialize)]
        struct Saved {
            inputs: BTreeMap<String, String>,
        }
        text::read::<Saved>(repro).ok().map(|saved| Self(saved.inputs))
    }

    /// Appends the fingerprints to the text of a repro.
    pub(crate) fn append_to(&self, repro: String) -> String {
        const COMMENT: &str =
            "# Hashes of the files that programs read. A replay names any that change.";
        match toml::to_string(&self.0) {
            Ok(table) if !self.0.is_empty() => format!("{repro}\n{COMMENT}\n[inputs]\n{table}"),
            _ => repro,
        }
    }

    /// Returns story lines for the files that differ between the saved run and this one.
    pub(crate) fn changes_since(&self, saved: &Self) -> Vec<String> {
        const MAX_LINES: usize = 8;
        let current = self.0.iter().filter_map(|(path, hash)| match saved.0.get(path) {
            Some(old) => (old != hash).then_some((path, "has changed since the case was saved")),
            None => Some((path, "was not read when the case was saved")),
        });
        // A run that halted reports no files at all, so an empty list does not mean that the saved
        // files are missing.
        let unread = saved.0.keys().filter(|it| !self.0.is_empty() && !self.0.contains_key(*it));
        let all = current.chain(unread.map(|path| (path, "is missing, or no longer read")));
        // Python's bytecode has a timestamp, so every installation changes all of it.
        let (bytecode, others): (Vec<_>, Vec<_>) = all.partition(|it| it.0.ends_with(".pyc"));
        let hidden = (bytecode.len() + others.len()).saturating_sub(MAX_LINES);
        let shown = others.into_iter().chain(bytecode).take(MAX_LINES);
        let lines = shown.map(|(path, change)| format!("  input    {path} {change}"));
        lines.chain((hidden > 0).then(|| format!("  input    and {hidden} more"))).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn saved_inputs_are_compared_by_path() {
        let inputs = |pairs: &[(&str, &str)]| {
            Inputs(pairs.iter().map(|(path, hash)| (path.to_string(), hash.to_string())).collect())
        };
        let text =
            inputs(&[("/a \"b\"", "1"), ("/b", "2"), ("/c", "3")]).append_to("x = 1\n".into());
        let saved = Inputs::of(&text).expect("a table");
        let expected = [
            "  input    /b has changed since the case was saved",
            "  input    /d was not read when the case was saved",
            "  input    /c is missing, or no longer read",
        ];
        let now = inputs(&[("/a \"b\"", "1"), ("/b", "9"), ("/d", "4")]);
        assert_eq!(now.changes_since(&saved), expected);
        assert!(Inputs::of(&Inputs::default().append_to("x = 1\n".into())).is_none());
    }

    #[test]
    fn new_bytecode_does_not_hide_another_change() {
        let paths = (0..100).map(|n| format!("/{n}.pyc")).chain(["/server.py".to_owned()]);
        let inputs = |hash: &str| Inputs(paths.clone().map(|it| (it, hash.to_owned())).collect());
        let lines = inputs("1").changes_since(&inputs("2"));
        assert_eq!(lines[0], "  input    /server.py has changed since the case was saved");
        assert_eq!(lines[8..], ["  input    and 93 more"]);
    }
}
