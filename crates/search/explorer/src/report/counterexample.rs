//! A failure as it is shown and saved: its size, its trace and its file.

use super::trace::words;
use crate::case::repro;
use crate::search::{Report, SeedToken};
use checkers::Anomaly;
use serde::{Deserialize, Serialize};
use std::path::Path;
use world::parts::Tag;
use world::{Seed, TraceEvent};

/// A shrunk failing case, with its trace and the text of its file.
#[doc(alias = "counterexample")]
#[derive(Clone, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Counterexample {
    /// The scenario's name.
    pub scenario: String,
    /// The mutant, if any.
    pub mutant: Option<String>,
    /// The seed in the original case. To rerun that case, use [`Counterexample::token`].
    pub seed: Seed,
    /// The digest of the original case's run.
    pub digest: u64,
    /// The violation.
    pub anomaly: Anomaly,
    /// The number of nodes after shrinking.
    pub nodes: usize,
    /// The numbers of calls and of faults before shrinking. If the case was shrunk, the fault count
    /// includes the random message faults of the original run.
    pub before: (usize, usize),
    /// The number of calls and faults after shrinking.
    pub after: (usize, usize),
    /// The number of runs that shrinking took.
    pub runs: u64,
    /// Whether shrinking stopped early, so that a smaller case may exist.
    pub cut_short: bool,
    /// The seed in the shrunk case. The shrinker changes it if another seed needs fewer faults.
    pub small_seed: Seed,
    /// The digest of the shrunk case's run.
    pub small_digest: u64,
    /// The lines of the trace.
    pub story: Vec<String>,
    /// The index in `events` of the event that each line of the trace describes, if any.
    #[serde(default)]
    pub links: Vec<Option<usize>>,
    /// Every event of the shrunk case's run.
    pub events: Vec<TraceEvent>,
    /// The machines' names, for `events`.
    pub names: Vec<String>,
    /// The text of the file that saves the case.
    pub repro: String,
}

impl Counterexample {
    /// Returns whether `path` is this case's file, and not an older one with the same signature.
    pub fn is_saved_as(&self, path: &Path) -> bool {
        path.file_stem().is_some_and(|id| *id == *repro::id(&self.repro))
            || repro::read(path).is_ok_and(|text| text == self.repro)
    }

    /// Returns the seed that finds this failure again. Returns `None` if no seed generates its
    /// case, which can happen if a fuzzer found it.
    pub fn token(&self) -> Option<SeedToken> {
        // The flags start with `--seed TOKEN`.
        repro::origin(&self.repro)?.get(1)?.parse().ok()
    }

    /// Returns the two lines that start the report of this failure.
    pub fn headline(&self) -> String {
        headline(&words::title(&self.scenario, self.mutant.as_deref()), self)
    }

    /// Adds the `tribunal explore` flags that find this failure again to the text in `repro`,
    /// unless that text already has such flags.
    pub(crate) fn with_origin(self, flags: &[String]) -> Self {
        match repro::origin(&self.repro) {
            Some(_) => self,
            None => Self { repro: repro::with_origin(&self.repro, flags), ..self },
        }
    }
}

/// Removes the flags that find a failure again, for a case that no seed generates.
pub fn without_origin(case: Counterexample) -> Counterexample {
    let Some(flags) = repro::origin(&case.repro) else { return case };
    Counterexample { repro: case.repro.replacen(&repro::origin_lines(&flags), "", 1), ..case }
}

/// Formats the size of a shrunk case, as in `2 ops, 0 faults, 1 hold`.
pub fn size(case: &Counterexample) -> String {
    let count = |tag| case.events.iter().filter(|event| event.tag.as_ref() == Some(tag)).count();

    // A case does not list a stall among its faults. Count it as one, since it acts as a pause.
    let (calls, faults) = case.after;
    let mut parts = vec![words::size((calls, faults + count(&Tag::Stall)))];
    for (number, noun) in [(count(&Tag::Hold), "hold"), (count(&Tag::Preemption), "preemption")] {
        if number > 0 {
            parts.push(words::plural(number, noun));
        }
    }
    parts.join(", ")
}

/// Like [`Counterexample::headline`], with another name for the test.
pub fn headline(title: &str, case: &Counterexample) -> String {
    let seed = case.token().map_or_default(|token| format!("seed {token} · "));
    let shrunk = if case.runs == 0 { "not shrunk:" } else { "shrunk to" };
    let nodes = words::plural(case.nodes, "node");
    let size = size(case);
    let anomaly = &case.anomaly;
    let digest = repro::hex(case.small_digest);
    format!("{title}   VIOLATED   {anomaly}\n  {seed}{shrunk} {nodes}, {size} · digest {digest}")
}

/// Creates the counterexample of a case with one node, without a size, a trace or a file.
pub fn bare(scenario: String, seed: Seed, digest: u64, anomaly: Anomaly) -> Counterexample {
    Counterexample {
        scenario,
        mutant: None,
        seed,
        digest,
        anomaly,
        nodes: 1,
        before: (0, 0),
        after: (0, 0),
        runs: 0,
        cut_short: false,
        small_seed: seed,
        small_digest: digest,
        story: Vec::new(),
        links: Vec::new(),
        events: Vec::new(),
        names: Vec::new(),
        repro: String::new(),
    }
}

/// The result of running one case once.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Rerun {
    /// The report of a search with only this case.
    pub report: Report,
    /// The failure, not shrunk. `None` if the case passes, or its failure is a known one.
    pub counterexample: Option<Counterexample>,
    /// The lines of the trace, whatever the verdict.
    pub story: Vec<String>,
}
