//! The commands on a store's saved cases.

use super::Store;
use super::replay::{Finding, Start, Stop};
use super::trace::{LANES, TracedCase};
use crate::run::case::Case;
use explorer::subject::{Cases, Error, Export, SavedCase};
use explorer::{Counterexample, Effort, Outcome, Replay, Replayed, Repro, Verdict, Why, repro};
use std::fs;

pub(super) fn parse(SavedCase { path, text }: &SavedCase) -> Result<Repro<Case>, Error> {
    let invalid = |reason| Error::Invalid(format!("{}: {reason}", path.display()));
    let saved: Repro<Case> = repro::parse_store(path, text)?;
    saved.case.check().map_err(invalid)?;
    Ok(saved)
}

/// Converts the result of a case to a verdict.
pub(super) fn verdict(finding: Option<&Finding>) -> Verdict {
    match finding {
        None => Verdict::Holds,
        Some(finding) if finding.is_unknown => Verdict::Unknown(finding.anomaly.message.clone()),
        Some(finding) => Verdict::Violated(finding.anomaly.clone()),
    }
}

impl Store<'_> {
    /// Runs a saved case, and returns its failure and its trace.
    fn run_saved(&self, saved: &Repro<Case>) -> (Option<Finding>, TracedCase) {
        let finding = self.failure(&saved.case, &|finding| saved.matches(&finding.anomaly));
        let traced = self.traced(finding.as_ref().map_or(&saved.case, |finding| &finding.case));
        (finding, traced)
    }

    /// Runs a case, and returns its failure. A change to the store or the case can move the call at
    /// which the fault strikes, so the case passes only if no place in that step fails the same
    /// way.
    pub(super) fn failure(
        &self,
        case: &Case,
        is_same: &(dyn Fn(&Finding) -> bool + Sync),
    ) -> Option<Finding> {
        let (pool, processes) = (&self.pool, &case.processes);
        let first = Start::first(case, self.sweep.contract);
        if let Err(Stop::Failed(finding)) = first.follow(pool, processes) {
            return Some(*finding);
        }
        let faulty = processes
            .iter()
            .position(|process| process.error.is_some() || process.end.is_some())?;
        let start = first.follow(pool, &processes[..faulty]).ok()?;
        start.refit(pool, &processes[faulty..], is_same, &mut { usize::MAX })
    }
}

impl Cases for Store<'_> {
    fn replay(&self, case: &SavedCase, _: bool) -> Result<Replay, Error> {
        let saved = parse(case)?;
        let (finding, traced) = self.run_saved(&saved);
        let verdict = verdict(finding.as_ref());
        let (trace, events) = traced.tell();
        Ok(Replay {
            status: saved.status,
            replayed: Replayed::of(&saved, &verdict),
            outcome: Outcome {
                verdict,
                digest: traced.digest(),
                ..Outcome::unknown(String::new())
            },
            expected_digest: saved.digest,
            story: trace.lines,
            links: trace.links,
            events,
            names: LANES.map(str::to_owned).into(),
            servers: 1,
            changed: Default::default(),
        })
    }

    fn shrink(&self, case: &SavedCase, effort: &Effort) -> Result<Option<Counterexample>, Error> {
        let finding = self.run_saved(&parse(case)?).0.filter(|finding| !finding.is_unknown);
        let counterexample =
            finding.map(|finding| self.counterexample(finding, Some(effort))).transpose();
        counterexample
            .map_err(|broken| Error::Invalid(format!("{}: {broken}", case.path.display())))
    }

    fn refit(&self, case: &SavedCase) -> Result<String, Error> {
        let saved = parse(case)?;
        match self.run_saved(&saved) {
            (Some(finding), traced) if saved.matches(&finding.anomaly) => {
                let digest = repro::hex(traced.digest());
                let refitted = Repro { case: finding.case, digest, ..saved };
                refitted.on(Some(crate::NAME)).to_text().map_err(Error::Internal)
            }
            _ => Ok(case.text.clone()),
        }
    }

    fn why(&self, case: &SavedCase) -> Result<Option<Why>, Error> {
        let (finding, traced) = self.run_saved(&parse(case)?);
        Ok(finding
            .filter(|finding| !finding.is_unknown)
            .map(|finding| self.why_of(finding, &traced)))
    }

    fn export(&self, case: &SavedCase, export: &Export) -> Result<String, Error> {
        let Export { machine: None, crash, to } = export else {
            return Err(Error::Unsupported("--machine: a store has only one disk".into()));
        };
        let (images, shown) = (self.run_saved(&parse(case)?).1.images, to.display());
        // Every process but the first starts on the files that the one before it has left.
        let crashes = images.len().saturating_sub(1);
        let nth = crash.unwrap_or(crashes);
        let Some(image) = images.get(nth) else {
            return Err(Error::Unsupported(format!("--crash {nth}: this case has only {crashes}")));
        };
        if image.is_empty() {
            return Err(Error::File("the store's directory is empty: nothing to export".into()));
        }
        export.check_empty()?;
        let written = fs::create_dir_all(to).and_then(|()| image.export(to));
        written.map_err(|error| Error::File(format!("{shown}: {error}")))?;
        Ok(format!("wrote the files after crash {nth} of {crashes} to {shown}"))
    }
}
