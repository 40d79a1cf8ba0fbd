//! Renders reports as text, [JSON](json) and [JUnit](junit), for tests and the command line.
//!
//! A report is a list of [`Section`]s. To add a line, push a [`Field`] where its fact is known.

pub mod json;
pub mod junit;

use explorer::verbosity::is_verbose;
use explorer::{Anomaly, Counterexample, Field, counterexample, field};
use std::fmt;

/// A verdict or a failure, with what the user should know about it.
#[derive(Clone, Default)]
pub struct Section {
    /// The test's name and its verdict. A section that only continues a report has none.
    pub headline: Option<String>,
    /// The fields above the trace.
    pub lead: Vec<Field>,
    /// The lines of the trace.
    pub trace: Vec<String>,
    /// The fields below the trace.
    pub fields: Vec<Field>,
}

impl Section {
    /// Creates a section that has only a headline.
    pub fn new(title: &str, verdict: impl fmt::Display) -> Self {
        Self { headline: Some(format!("{title}   {verdict}")), ..Self::default() }
    }

    /// Creates the section of a failure that has no trace.
    pub fn violated(title: &str, anomaly: &Anomaly) -> Self {
        Self::new(title, format_args!("VIOLATED   {anomaly}"))
    }

    /// Creates a section with a failing case's verdict, size and trace.
    pub fn of_case(title: &str, case: &Counterexample) -> Self {
        let headline = Some(counterexample::headline(title, case));
        Self { headline, trace: case.story.clone(), ..Self::default() }
    }
}

impl fmt::Display for Section {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut lines = Vec::from_iter(self.headline.clone());
        lines.extend(self.lead.iter().map(Field::to_string));
        lines.extend_from_slice(&self.trace);
        lines.extend(self.fields.iter().map(Field::to_string));
        f.write_str(&lines.join("\n"))
    }
}

/// A failing case, with the ways to run it again.
pub struct Failure<'a> {
    /// The test's name in the headline.
    pub title: String,
    /// The case.
    pub case: &'a Counterexample,
    /// The command that runs its seed, if it has one.
    pub rerun: Option<String>,
    /// Its file, unless it was not saved.
    pub saved: Option<Saved>,
}

/// The file of a [`Failure`].
pub struct Saved {
    /// The path, as the user should see it.
    pub path: String,
    /// Whether the file has an earlier case with the same signature, which is kept instead.
    pub is_known: bool,
    /// The command that replays it.
    pub replay: String,
}

impl Saved {
    /// Returns the field that names the file.
    pub fn field(&self) -> Field {
        match self.is_known {
            true => field!("known", "{}, another case of this signature", self.path),
            false => field!("saved", "{}", self.path),
        }
    }
}

impl Failure<'_> {
    /// Returns the failure's section. Without `--verbose`, it has one command that repeats the
    /// failure: that of the seed if the user `prefers_seed`, and otherwise that of the file.
    pub fn section(&self, prefers_seed: bool) -> Section {
        let mut section = Section::of_case(&self.title, self.case);
        if prefers_seed || is_verbose() {
            section.lead.extend(self.rerun.iter().map(|command| field!("rerun", "{command}")));
        }
        section.fields.push(field!("signature", "{}", self.case.anomaly.signature()));

        if let Some(saved) = &self.saved {
            section.fields.push(saved.field());
            if section.lead.is_empty() || is_verbose() {
                section.fields.push(field!("replay", "{}", saved.replay));
            }
        }
        section
    }
}
