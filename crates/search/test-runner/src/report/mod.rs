//! Renders reports as text, [JSON](json) and [JUnit](junit), for tests and the command line.
//!
//! A report is a list of [`Section`]s. To add a line, push a [`Field`] where its fact is known.

pub mod json;
pub mod junit;
pub mod statistics;

use explorer::trace::size;
use explorer::verbosity::{details, is_verbose};
use explorer::{Anomaly, Counterexample, Field, counterexample, field, repro};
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

    /// Returns the field with the command that replays the file.
    pub fn replay_field(&self) -> Field {
        field!("replay", "{}", self.replay)
    }
}

/// Formats the command that applies a verb, such as `shrink`, to a failure's file.
pub type CommandOnFile<'a> = &'a dyn Fn(&str) -> String;

impl Failure<'_> {
    /// Returns the failure's section. Without `--verbose`, it has one command that repeats the
    /// failure: that of the seed if the user `prefers_seed`, and otherwise that of the file.
    pub fn section(&self, prefers_seed: bool) -> Section {
        self.section_with(prefers_seed, self.saved.as_ref().map(Saved::field).as_slice())
    }

    /// Implements [`Self::section`]. `file` has the fields about the failure's file.
    fn section_with(&self, prefers_seed: bool, file: &[Field]) -> Section {
        let mut section = Section::of_case(&self.title, self.case);
        section.lead.extend(self.rerun_field(prefers_seed));
        section.fields.push(field!("signature", "{}", self.case.anomaly.signature()));
        section.fields.extend_from_slice(file);

        if section.lead.is_empty() || is_verbose() {
            section.fields.extend(self.saved.iter().map(Saved::replay_field));
        }
        section
    }

    fn rerun_field(&self, prefers_seed: bool) -> Option<Field> {
        let command = self.rerun.as_ref().filter(|_| prefers_seed || is_verbose())?;
        Some(field!("rerun", "{command}"))
    }

    /// Returns whether the command line's user best repeats the failure from its seed. CI discards
    /// the saved file.
    fn lacks_file(&self) -> bool {
        self.saved.is_none() || repro::in_ci()
    }

    /// Returns the failure's section for the command line, with the commands to run next.
    pub fn with_commands(&self, command: CommandOnFile<'_>) -> Section {
        let suggest = |verb| field!(verb, "{}", command(verb));
        // Without --verbose, the size in the headline is enough.
        let mut file = Vec::from_iter(details(self.shrinking()));
        let Some(saved) = &self.saved else { return self.section_with(true, &file) };

        if self.case.runs == 0 && !saved.is_known {
            file.extend(details([suggest("shrink")]));
        }
        if self.case.cut_short {
            file.push(field!("resume", "{}", command("shrink")));
        }
        let mut name = saved.field();
        if saved.is_known {
            name.text += "; --repros DIR saves this one";
        }
        file.push(name);

        let mut section = self.section_with(self.lacks_file(), &file);
        section.fields.extend(details([suggest("view")]));
        let header = repro::header(saved.path.as_ref(), &self.case.repro);
        if header.is_ok_and(|header| header.engine.is_none()) {
            section.fields.extend(details([suggest("why")]));
        }
        section
    }

    /// Like [`Self::with_commands`], without the trace, for a failure that was not shrunk.
    pub fn brief(&self, command: CommandOnFile<'_>) -> Section {
        let mut section = Section::violated(&self.title, &self.case.anomaly);
        section.lead.extend(self.rerun_field(self.lacks_file()));
        if let Some(saved) = &self.saved {
            section.fields.push(saved.replay_field());
            section.fields.extend(details([field!("shrink", "{}", command("shrink"))]));
        }
        section
    }

    /// Says how far the case was shrunk, if it was.
    fn shrinking(&self) -> Option<Field> {
        let Counterexample { before, runs, .. } = *self.case;
        // The original size does not count the injected delays, so a case that has only those
        // would seem to grow.
        let after = counterexample::size(self.case);
        let seems_to_grow = before == self.case.after && size(before) != after;
        let from = if seems_to_grow { "to".to_owned() } else { size(before) + " →" };
        (runs > 0).then(|| field!("shrunk", "{from} {after} ({runs} runs)"))
    }
}
