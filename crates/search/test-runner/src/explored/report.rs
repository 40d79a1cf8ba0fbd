//! Saves the failures of a finished search, and formats their reports.

use super::Explored;
use crate::caller::Caller;
use crate::report::{Failure, Saved, Section};
use crate::watch::print;
use explorer::page::folder::Folder;
use explorer::verbosity::{details, is_verbose};
use explorer::{Counterexample, Field, Finding, field, page, repro};
use std::path::Path;

/// One failure of a report.
#[cfg_attr(not(feature = "processes"), expect(dead_code, reason = "only scenarios run"))]
pub(crate) struct Reported {
    pub(crate) signature: String,
    pub(crate) source: Source,
    /// Its saved case, as the user should see the path.
    pub(crate) saved: Option<String>,
    pub(crate) section: Section,
}

/// The runs that have shown a failure.
#[cfg_attr(not(feature = "processes"), expect(dead_code, reason = "only scenarios run"))]
pub(crate) enum Source {
    /// This many cases of the search.
    Cases(u64),
    /// The test's first run, which is no case.
    FirstRun,
    /// Only the replay of a saved case.
    Replay,
}

impl Explored {
    /// Saves and reports the failures after the first, which are not shrunk. These are all failures
    /// of a system, and otherwise those that have a draft. With `all`, every signature is saved.
    pub(crate) fn save_later_findings(&self, all: bool) -> Vec<Reported> {
        let mut reports = Vec::new();
        let mut unreported = self.files.drafts.list();
        let mut explained = self.later.iter();
        let is_command = matches!(self.caller, Caller::Command(_));
        let saves_all = all || is_command && self.report.broken.is_none();

        let already_reported = usize::from(self.counterexample.is_some());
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
            let mut section = Section::new(&name, format_args!("VIOLATED   {signature}"));
            section.fields.push(field!("saved", "{path}, not shrunk"));
            reports.push(Reported {
                signature,
                source: Source::Cases(1),
                saved: Some(path),
                section,
            });
        }
        reports
    }

    /// Saves and reports a finding that has run again for its trace.
    fn save_explained(&self, finding: &Finding, case: &Counterexample) -> Reported {
        Reported {
            signature: case.anomaly.signature(),
            source: Source::Cases(finding.count),
            section: self.tell_with(case, &page::Inside::default()),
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
        let mut section = Section::violated(&name, &finding.anomaly);
        section.lead.extend(drafts.origin(finding).map(|seed| self.caller.rerun_line(seed)));
        section.fields.push(match &saved {
            Ok(path) => field!("saved", "{path}, not shrunk"),
            Err(error) => field!("unsaved", "{error}"),
        });
        Reported { signature, source: Source::Cases(finding.count), saved: saved.ok(), section }
    }

    /// Returns the name of a failing case's test.
    pub(crate) fn title(&self, case: &Counterexample) -> String {
        self.caller.title(&explorer::trace::title(&case.scenario, case.mutant.as_deref()))
    }

    /// Saves the first failure, and returns its report.
    pub(crate) fn tell(&self, counterexample: &Counterexample) -> Section {
        self.tell_with(counterexample, &self.inside)
    }

    /// Saves a failure and its HTML page, and returns its report.
    fn tell_with(&self, case: &Counterexample, inside: &page::Inside) -> Section {
        let caller = &self.caller;
        let path = self.save_case(case);
        let failure = Failure {
            title: self.title(case),
            case,
            rerun: case.token().map(|seed| caller.seed_command(seed)),
            saved: path.as_ref().ok().map(|path| Saved {
                path: caller.shown(path),
                is_known: !case.is_saved_as(path),
                replay: caller.replay(path),
            }),
        };

        let mut section = failure.section(caller.prefers_seeds());
        if let Some(why) = inside.why().filter(|_| !caller.is_scenario()) {
            section.lead.extend(details([why.needs(), why.certainty()].concat()));
        }
        match path {
            Ok(path) => {
                self.announce_replaced_draft(case, &path);
                section.fields.extend(self.further_commands(case, &path));
            }
            Err(error) => {
                section.fields.extend([field!("unsaved", "{error}"), Field::plain(&case.repro)]);
            }
        }
        let replay = failure.saved.map_or_default(|saved| saved.replay);
        section.fields.extend(self.save_page(case, inside, &replay));

        // Files saved in CI are discarded, so print the case too.
        if repro::in_ci() {
            section.fields.push(Field::plain(&case.repro));
        }
        section
    }

    /// Tells the user that the file at `path` has replaced a draft whose path was printed earlier.
    /// Only a slow search has drafts, so this is printed as progress, and is no part of the report.
    fn announce_replaced_draft(&self, counterexample: &Counterexample, path: &Path) {
        let signature = counterexample.anomaly.signature();
        for (draft_signature, draft) in &self.files.announced {
            if *draft_signature == signature && draft != path {
                let name = self.caller.title(&counterexample.scenario);
                let path = self.caller.shown(path);
                let draft = self.caller.shown(draft);
                print(&format!("{name}: saved {path} in place of {draft}"));
                return;
            }
        }
    }

    /// Suggests the commands that shrink a saved failure further, and that explain it.
    fn further_commands(&self, counterexample: &Counterexample, path: &Path) -> Vec<Field> {
        let path = self.caller.shown(path);
        let mut lines = Vec::new();
        if counterexample.cut_short && !self.caller.is_scenario() {
            lines.push(field!("note", "shrinking stopped early, so a smaller case may exist"));
            lines.push(field!("resume", "{}", self.caller.command("shrink", &path)));
        }
        if self.caller.has_commands() && is_verbose() {
            lines.push(field!("why", "{}", self.caller.command("why", &path)));
        }
        lines
    }

    /// Writes a scenario's HTML page, or any other subject's folder of files about the failure.
    /// Returns the lines that name them.
    fn save_page(&self, case: &Counterexample, inside: &page::Inside, replay: &str) -> Vec<Field> {
        let pages = &self.caller.pages();
        if case.events.is_empty() {
            // The search was stopped before it could record the case.
            Vec::new()
        } else if self.caller.is_scenario() {
            // The report is complete without the page, so an error is not shown.
            let page = page::save(case, inside, replay, pages);
            details(page).map(|path| field!("view", "{}", path.display())).collect()
        } else {
            self.caller.folder_lines(Folder::of_failure(case, inside, replay, pages))
        }
    }
}
