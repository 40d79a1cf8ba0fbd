//! Saves the failures of a finished search, and formats their reports.

use super::Explored;
use crate::caller::Caller;
use crate::overview::{Reported, Source};
use crate::watch::print;
use explorer::page::folder::Folder;
use explorer::verbosity::{details, is_verbose};
use explorer::{Counterexample, Finding, page, repro};
use std::path::Path;

impl Explored {
    /// Saves and reports the failures after the first, which are not shrunk. These are all failures
    /// of a system, and otherwise those that have a draft. With `all`, every signature is saved.
    pub(crate) fn save_later_findings(&self, all: bool) -> Vec<Reported> {
        let mut reports = Vec::new();
        let mut unreported = self.files.drafts.list();
        let mut explained = self.later.iter();
        let is_command = matches!(self.caller, Caller::Command { .. });
        let saves_all = all || is_command && self.report.broken.is_none();

        let already_reported = usize::from(self.exhibit.is_some());
        for finding in self.report.findings.iter().skip(already_reported) {
            let signature = finding.anomaly.signature();
            let has_draft = unreported.extract_if(.., |(draft, _)| *draft == signature).count() > 0;
            if let Some(case) = explained.next() {
                reports.push(self.save_explained(finding, case));
            } else if has_draft || saves_all {
                reports.push(self.save_unexplained(finding));
            }
        }

        // The remaining drafts are from cases after the search's end, which other threads had run.
        let name = self.caller.title(&self.report.scenario);
        for (signature, path) in unreported {
            let path = self.caller.shown(&path);
            let text = format!("{name}   VIOLATED   {signature}\n  saved    {path}, not shrunk");
            reports.push(Reported { signature, source: Source::Cases(1), saved: Some(path), text });
        }
        reports
    }

    /// Saves and reports a finding that has run again for its trace.
    fn save_explained(&self, finding: &Finding, case: &Counterexample) -> Reported {
        Reported {
            signature: case.anomaly.signature(),
            source: Source::Cases(finding.count),
            text: self.tell_with(case, &page::Inside::default()),
            saved: self.save_case(case).ok().map(|path| self.caller.shown(&path)),
        }
    }

    /// Saves and reports a finding as the search has found it, without a trace.
    fn save_unexplained(&self, finding: &Finding) -> Reported {
        let drafts = &self.files.drafts;
        let signature = finding.anomaly.signature();

        // The draft holds whichever case a thread found first, but the report names the earliest
        // seed. Replace the draft, so that the file matches the report.
        if drafts.text(finding).is_ok() {
            drafts.discard(&signature);
        }
        let saved = drafts.save(finding).map(|path| self.caller.shown(&path));

        let name = self.caller.title(&self.report.scenario);
        let mut lines = vec![format!("{name}   VIOLATED   {}", finding.anomaly)];
        lines.extend(drafts.origin(finding).map(|seed| self.caller.rerun_line(seed)));
        lines.push(match &saved {
            Ok(path) => format!("  saved    {path}, not shrunk"),
            Err(error) => format!("  unsaved  {error}"),
        });

        let source = Source::Cases(finding.count);
        Reported { signature, source, saved: saved.ok(), text: lines.join("\n") }
    }

    /// Formats the verdict and the trace of a shrunk case.
    pub(crate) fn show(&self, exhibit: &Counterexample) -> Vec<String> {
        let title = explorer::story::title(&exhibit.scenario, exhibit.mutant.as_deref());
        [exhibit.headline_as(&self.caller.title(&title))]
            .into_iter()
            .chain(exhibit.story.iter().cloned())
            .collect()
    }

    /// Saves the first failure, and returns its report.
    pub(crate) fn tell(&self, exhibit: &Counterexample) -> String {
        self.tell_with(exhibit, &self.inside)
    }

    /// Saves a failure and its HTML page, and returns its report.
    fn tell_with(&self, exhibit: &Counterexample, inside: &page::Inside) -> String {
        let mut lines = self.show(exhibit);
        if !self.caller.is_scenario()
            && let Some(why) = inside.why()
        {
            lines.splice(1..1, details(why.needs().into_iter().chain(why.certainty())));
        }

        let wants_seed = is_verbose() || self.caller.prefers_seeds();
        let seed = if wants_seed { exhibit.token() } else { None };
        if let Some(seed) = seed {
            lines.insert(1, self.caller.rerun_line(seed));
        }
        lines.push(format!("  signature  {}", exhibit.anomaly.signature()));

        let mut replay_command = String::new();
        match self.save_case(exhibit) {
            Ok(path) => {
                replay_command = self.caller.replay(&path);
                self.announce_replaced_draft(exhibit, &path);
                lines.push(self.saved_line(exhibit, &path));
                if seed.is_none() || is_verbose() {
                    lines.push(format!("  replay   {replay_command}"));
                }
                lines.extend(self.further_commands(exhibit, &path));
            }
            Err(error) => lines.extend([format!("  unsaved  {error}"), exhibit.repro.clone()]),
        }
        lines.extend(self.save_page(exhibit, inside, &replay_command));

        // Files saved in CI are discarded, so print the case too.
        if repro::in_ci() {
            lines.push(exhibit.repro.clone());
        }
        lines.join("\n")
    }

    /// Tells the user that the file at `path` has replaced a draft whose path was printed earlier.
    /// Only a slow search has drafts, so this is printed as progress, and is no part of the report.
    fn announce_replaced_draft(&self, exhibit: &Counterexample, path: &Path) {
        let signature = exhibit.anomaly.signature();
        for (draft_signature, draft) in &self.files.announced {
            if *draft_signature == signature && draft != path {
                let name = self.caller.title(&exhibit.scenario);
                let path = self.caller.shown(path);
                let draft = self.caller.shown(draft);
                print(&format!("{name}: saved {path} in place of {draft}"));
                return;
            }
        }
    }

    /// Names a failure's file. That may be an earlier case with the same signature, which is kept
    /// instead of the new one.
    fn saved_line(&self, exhibit: &Counterexample, path: &Path) -> String {
        let shown = self.caller.shown(path);
        if exhibit.is_saved_as(path) {
            format!("  saved    {shown}")
        } else {
            format!("  known    {shown}, another case of this signature")
        }
    }

    /// Suggests the commands that shrink a saved failure further, and that explain it.
    fn further_commands(&self, exhibit: &Counterexample, path: &Path) -> Vec<String> {
        let path = self.caller.shown(path);
        let mut lines = Vec::new();
        if exhibit.cut_short && !self.caller.is_scenario() {
            lines.push("  note     shrinking stopped early, so a smaller case may exist".into());
            lines.push(format!("  resume   {}", self.caller.command("shrink", &path)));
        }
        if self.caller.has_commands() && is_verbose() {
            lines.push(format!("  why      {}", self.caller.command("why", &path)));
        }
        lines
    }

    /// Writes a scenario's HTML page, or any other subject's folder of files about the failure.
    /// Returns the lines that name them.
    fn save_page(
        &self,
        exhibit: &Counterexample,
        inside: &page::Inside,
        replay_command: &str,
    ) -> Vec<String> {
        let pages = &self.caller.pages();
        let mut lines = Vec::new();
        if exhibit.events.is_empty() {
            // The search was stopped before it could record the case.
            return lines;
        }

        if !self.caller.is_scenario() {
            let folder = Folder::of_failure(exhibit, inside, replay_command, pages);
            lines.extend(self.caller.folder_lines(folder));
        } else if let Ok(path) = page::save(exhibit, inside, replay_command, pages) {
            // The report is complete without the page, so an error is not shown.
            lines.extend(details([format!("  view     {}", path.display())]));
        }
        lines
    }
}
