//! What a saved case records about its run besides the case, so that a replay can tell what has
//! changed.
//!
//! An *input* is something outside the case that the run depends on: a file, a container image, an
//! environment variable or the processor architecture. Inputs are keyed by name, and only a file's
//! name starts with `/`. A *witness* is the event that came just before a fault.

use super::text;
use checkers::{field, message::Field};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The directory at which programs see cargo's build.
const BUILD: &str = "/tribunal/.target/";
/// The directory at which programs see their project.
const PROJECT: &str = "/tribunal/.package/";

/// The start of the name that a container image has among the inputs.
const IMAGE: &str = "the image ";

/// The start of the name that an environment variable has among the inputs.
const VARIABLE: &str = "the variable ";
/// The name of the input that holds a service's processor architecture, such as `x86_64`.
pub const PROCESSOR: &str = "the processor";

/// Returns the name that a container image has among a saved case's inputs.
pub fn image_input(name: &str) -> String {
    format!("{IMAGE}{name}")
}

/// Returns what a saved case has recorded about a container image.
pub fn recorded_image(repro: &str, name: &str) -> Option<String> {
    Context::of(repro).inputs.remove(&image_input(name))
}

/// The tables that follow the case in its file.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Context {
    /// See [`RunResult::witnesses`](crate::run::result::RunResult::witnesses).
    pub(crate) witnesses: BTreeMap<String, String>,
    /// The fingerprint of each input, by name. A fingerprint may be followed by a space and a note
    /// on where to get the input.
    pub(crate) inputs: BTreeMap<String, String>,
}

/// An input that differs from the saved one.
struct Change<'a> {
    input: &'a str,
    /// How the input has changed, worded to follow its name: "is missing, or no longer read".
    how: &'static str,
}

impl Change<'_> {
    fn describe(&self) -> String {
        format!("{} {}", self.input.trim_prefix(PROJECT), self.how)
    }
}

/// The inputs of a replay that differ from the saved ones.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct ChangedInputs {
    /// How each environment variable has changed.
    pub(crate) variables: Vec<String>,
    /// Whether any other input has changed.
    pub(crate) has_others: bool,
}

/// Returns whether an input belongs to the project, as opposed to installed software such as
/// `/usr/lib` or the project's `node_modules`. Inputs that are not files count as the project's.
fn is_own(input: &str) -> bool {
    let is_installed = |path: &str| {
        let mut directories = path.rsplit('/').skip(1);
        let is_tool = |name: &str| ["site-packages", "node_modules", "venv"].contains(&name);
        path.ends_with(".pyc") || directories.any(|name| name.starts_with('.') || is_tool(name))
    };
    !input.starts_with('/')
        || input.starts_with(BUILD)
        || input.strip_prefix(PROJECT).is_some_and(|path| !is_installed(path))
}

impl Context {
    /// Reads the tables of a saved case. They are optional, so a file without valid ones has none.
    pub(crate) fn of(repro: &str) -> Self {
        text::read(repro).unwrap_or_default()
    }

    /// Returns the text that follows the case.
    pub(crate) fn to_text(&self) -> String {
        let section = |name, comment, table: &BTreeMap<_, _>| match toml::to_string(table) {
            Ok(text) if !table.is_empty() => format!("\n# {comment}\n[{name}]\n{text}"),
            _ => String::new(),
        };
        let witnesses = "The event before each fault that has no anchor. A replay compares them.";
        let inputs = "Hashes of the files that programs read. A replay names any that change.";
        section("witnesses", witnesses, &self.witnesses) + &section("inputs", inputs, &self.inputs)
    }

    /// Describes the faults that follow other events than in the saved run.
    pub(crate) fn drift_since(&self, saved: &Self) -> impl Iterator<Item = String> {
        saved.witnesses.iter().filter_map(|(fault, old)| match self.witnesses.get(fault) {
            Some(new) if new == old => None,
            Some(new) => Some(format!("{fault} came after `{old}`, and now comes after `{new}`")),
            None => Some(format!("{fault} came after `{old}`, and no longer occurs")),
        })
    }

    /// Returns the processor architecture of the saved run, if it differs from this run's.
    pub(crate) fn other_processor<'a>(&self, saved: &'a Self) -> Option<&'a str> {
        // Releases that did not record the architecture ran programs only on x86-64.
        let is_program = |input: &String| input.starts_with('/') || input.starts_with(IMAGE);
        let implied = saved.inputs.keys().any(is_program).then_some("x86_64");
        let old = saved.inputs.get(PROCESSOR).map(String::as_str).or(implied)?;
        (old != self.inputs.get(PROCESSOR)?).then_some(old)
    }

    /// Returns whether any of the project's inputs is missing, new or changed since `saved`.
    pub(crate) fn has_own_changes(&self, saved: &Self) -> bool {
        self.changes(saved).iter().any(|change| is_own(change.input))
    }

    /// Returns the inputs that are gone, and then those that are new or changed.
    fn changes<'a>(&'a self, saved: &'a Self) -> Vec<Change<'a>> {
        let mut changes = Vec::new();

        // A run that halted reports no files at all, which does not mean that they are missing.
        let has_files = self.inputs.keys().any(|input| input.starts_with('/'));
        for input in saved.inputs.keys() {
            if has_files && !self.inputs.contains_key(input) {
                let how = if input.starts_with(VARIABLE) {
                    "was set when the case was saved, and is not now"
                } else {
                    "is missing, or no longer read"
                };
                changes.push(Change { input, how });
            }
        }

        for (input, hash) in &self.inputs {
            let how = match saved.inputs.get(input) {
                // The note after a fingerprint does not count.
                Some(old) if old.split(' ').next() == hash.split(' ').next() => continue,
                Some(_) => "has changed since the case was saved",
                None if input.starts_with(VARIABLE) => "was not set when the case was saved",
                None => "was not read when the case was saved",
            };
            changes.push(Change { input, how });
        }

        // A change of processor is reported by `other_processor` instead.
        changes.retain(|change| change.input != PROCESSOR);
        changes
    }

    /// Like [`Self::changes`], without the kinds of inputs that `saved` does not record.
    fn known_changes<'a>(&'a self, saved: &'a Self) -> impl Iterator<Item = Change<'a>> {
        // Earlier releases recorded fewer kinds of inputs. An input of a kind that the file lacks
        // is therefore no change.
        let is_known = |input: &str| match input.starts_with('/') {
            true => !saved.inputs.is_empty(),
            false if input.starts_with(VARIABLE) => {
                saved.inputs.keys().any(|old| old.starts_with(VARIABLE))
            }
            false => saved.inputs.contains_key(input),
        };
        self.changes(saved).into_iter().filter(move |change| is_known(change.input))
    }

    /// Summarizes how the inputs differ from those of `saved`.
    pub(crate) fn changed_inputs(&self, saved: &Self) -> ChangedInputs {
        let (variables, others): (Vec<_>, Vec<_>) =
            self.known_changes(saved).partition(|change| change.input.starts_with(VARIABLE));
        let variables = variables.iter().map(Change::describe).collect();
        ChangedInputs { variables, has_others: !others.is_empty() }
    }

    /// Returns the lines that name the project's changed files, and count the others.
    pub(crate) fn describe_changes(&self, saved: &Self) -> Vec<Field> {
        const MAX_LINES: usize = 8;

        let (own, others): (Vec<_>, Vec<_>) =
            self.known_changes(saved).partition(|change| is_own(change.input));
        let line = |change: &Change<'_>| field!("input", "{}", change.describe());

        let mut lines: Vec<_> = own.iter().take(MAX_LINES).map(line).collect();
        if let Some(processor) = self.other_processor(saved) {
            lines.insert(0, field!("note", "the case was saved on another processor: {processor}"));
        }
        if let hidden @ 1.. = own.len().saturating_sub(MAX_LINES) {
            lines.push(field!("input", "and {hidden} more"));
        }
        if own.iter().any(|change| change.input.starts_with(IMAGE)) {
            lines.push(field!(
                "note",
                "`replay --pinned` uses the images that the case has recorded"
            ));
        }
        match &others[..] {
            [] => {}
            [only] => lines.push(line(only)),
            _ => lines.push(field!("input", "{} installed files differ", others.len())),
        }
        lines
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn inputs(pairs: &[(&str, &str)]) -> Context {
        let inputs =
            pairs.iter().map(|(path, hash)| (format!("{PROJECT}{path}"), hash.to_string()));
        Context { inputs: inputs.collect(), ..Context::default() }
    }

    #[test]
    fn saved_inputs_are_compared_by_path() {
        let saved = inputs(&[("a \"b\"", "1"), ("b", "2"), ("c", "3")]);
        let saved = Context::of(&format!("x = 1\n{}", saved.to_text()));
        let expected = [
            field!("input", "c is missing, or no longer read"),
            field!("input", "b has changed since the case was saved"),
            field!("input", "d was not read when the case was saved"),
        ];
        let now = inputs(&[("a \"b\"", "1"), ("b", "9"), ("d", "4")]);
        assert_eq!(now.describe_changes(&saved), expected);
        assert!(now.has_own_changes(&saved) && !now.has_own_changes(&now));
    }

    #[test]
    fn another_installation_is_only_counted() {
        let paths = [".venv/lib/a.py", "node_modules/a.js", "a.pyc"];
        let [old, new] = ["1", "2"].map(|hash| inputs(&paths.map(|path| (path, hash))));
        assert_eq!(new.describe_changes(&old), [field!("input", "3 installed files differ")]);
        assert!(!new.has_own_changes(&old));
    }

    #[test]
    fn another_processor_is_named_and_is_no_change_of_the_project() {
        let with = |name: &str, value: &str| Context {
            inputs: [(name.to_owned(), value.to_owned())].into(),
            ..Context::default()
        };
        let now = with(PROCESSOR, "aarch64");
        let from_x86 = with(PROCESSOR, "x86_64");
        assert_eq!(now.other_processor(&from_x86), Some("x86_64"));
        assert!(!now.has_own_changes(&from_x86));
        assert_eq!(now.other_processor(&now), None);

        // A case from an earlier release implies x86-64 only if it ran a program.
        assert_eq!(now.other_processor(&with("/bin/sh", "1")), Some("x86_64"));
        assert_eq!(now.other_processor(&inputs(&[])), None);
    }
}
