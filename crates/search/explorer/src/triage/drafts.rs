//! Saves a failing case as soon as it is found, so that an interrupt does not lose it. The shrunk
//! case replaces it later.

use super::replay::replay;
use crate::case::engine::Engine;
use crate::case::protocol::{Erased, Protocol};
use crate::case::repro::{self, ReproError};
use crate::case::runner::Runner;
use crate::generate::CaseOptions;
use crate::report::counterexample::Counterexample;
use crate::report::replayed::Replayed;
use crate::search::{Budget, Finding, SeedToken, campaign_of};
use crate::strategies::Strategy;
use checkers::{field, message::Field};
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

/// The failing cases of a search that are saved but not yet shrunk.
#[derive(Debug)]
pub struct Drafts {
    root: PathBuf,
    folder: PathBuf,
    narrow: CaseOptions,
    engine: Option<&'static str>,
    /// The search's scenario name, campaign number and search strategy. They are needed to
    /// compute the seed that reruns a finding.
    campaign: Option<(String, u64, Strategy)>,
    /// The path of each draft, by signature.
    saved: Mutex<BTreeMap<String, PathBuf>>,
    /// The saved cases that no longer fail as saved, and so cannot stand for a new failure.
    stale: Vec<PathBuf>,
}

impl Drafts {
    /// Creates an empty set of drafts for one search. Its repros are saved below `root`.
    pub fn new(root: &Path, scenario: &str, narrow: &CaseOptions) -> Self {
        let mutant = narrow.mutant.as_ref().map(ToString::to_string);
        Self {
            root: root.to_owned(),
            folder: repro::folder(root, scenario, mutant.as_deref()),
            narrow: narrow.clone(),
            engine: narrow.engine.as_deref().map(Engine::name),
            campaign: None,
            saved: Mutex::default(),
            stale: Vec::new(),
        }
    }

    /// Like [`Drafts::new`], but each draft also records the seed that finds it again.
    pub fn for_search(root: &Path, scenario: &str, budget: &Budget) -> Self {
        let number = budget.campaign.unwrap_or_else(|| campaign_of(scenario));
        let campaign = Some((scenario.to_owned(), number, budget.effective_strategy()));
        Self { campaign, ..Self::new(root, scenario, &budget.narrow) }
    }

    /// Sets the engine that the drafts name, for a subject that has no [`Engine`].
    #[must_use]
    pub fn on(self, engine: &'static str) -> Self {
        Self { engine: Some(engine), ..self }
    }

    /// Names the saved cases that no longer fail as saved.
    #[must_use]
    pub fn despite(self, stale: Vec<PathBuf>) -> Self {
        Self { stale, ..self }
    }

    /// Like [`Drafts::despite`], but replays the saved cases to find those. This does nothing on
    /// other engines than `heap`, where it could take minutes.
    #[must_use]
    pub fn despite_stale(self, scenario: &dyn Erased) -> Self {
        if self.engine.is_some() {
            return self;
        }
        let mut stale = repro::below(&self.folder);
        stale.retain(|path| {
            let run = |text: String| {
                replay(Runner::new(&Protocol::new(scenario, None)), path, &text, false)
            };
            !repro::read(path)
                .and_then(run)
                .is_ok_and(|result| result.replayed == Replayed::Reproduces)
        });
        self.despite(stale)
    }

    /// In a focused search, saves a failure even if a case outside the focus has its signature.
    #[must_use]
    pub fn despite_unfocused(mut self, scenario: &dyn Erased, budget: &Budget) -> Self {
        let protocol = Protocol::new(scenario, None);
        let runner = Runner::new(&protocol);
        let is_outside = |path: &PathBuf| {
            let saved = repro::read(path).and_then(|text| repro::parse_any(scenario, path, &text));
            saved.is_ok_and(|saved| !runner.is_in_focus(&saved.case, &runner.judge(&saved.case)))
        };
        if budget.is_focused() {
            self.stale.extend(repro::below(&self.folder).into_iter().filter(is_outside));
        }
        self
    }

    /// Returns the signature and the path of each draft that no shrunk case has replaced.
    pub fn list(&self) -> Vec<(String, PathBuf)> {
        self.saved().iter().map(|(signature, path)| (signature.clone(), path.clone())).collect()
    }

    /// Returns the seed that runs a finding of the search again.
    pub fn token(&self, finding: &Finding) -> SeedToken {
        match &self.campaign {
            Some((name, number, strategy)) => SeedToken::of(finding, name, *number, *strategy),
            None => finding.seed.into(),
        }
    }

    fn saved(&self) -> MutexGuard<'_, BTreeMap<String, PathBuf>> {
        self.saved.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the seed that finds a finding again, if the search's cases have seeds.
    pub fn origin(&self, finding: &Finding) -> Option<SeedToken> {
        self.campaign.as_ref().map(|_| self.token(finding))
    }

    /// Returns the text of a finding's repro.
    ///
    /// # Errors
    /// If the finding's case was not kept.
    pub fn text(&self, finding: &Finding) -> Result<String, String> {
        let text = finding.repro(self.engine)?;
        Ok(match self.origin(finding) {
            Some(seed) => repro::with_origin(&text, &seed.flags(&self.narrow)),
            None => text,
        })
    }

    /// Saves a finding, unless a case with its signature is already saved. Returns the path.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub fn save(&self, finding: &Finding) -> Result<PathBuf, ReproError> {
        let text = self.text(finding);
        let text = text.map_err(|reason| ReproError::Text { path: self.folder.clone(), reason })?;
        let earlier = repro::below(&self.folder);
        let kept = repro::keep_unless(&self.folder, &text, &self.stale)?;
        if !earlier.contains(&kept) {
            self.saved().insert(finding.anomaly.signature(), kept.clone());
        }
        Ok(kept)
    }

    /// Saves a finding like [`Drafts::save`], and returns a line that says where it is.
    pub fn save_and_describe(&self, finding: &Finding) -> Field {
        match self.save(finding) {
            Ok(path) if self.saved().values().any(|draft| *draft == path) => {
                field!("saved", "{}, not shrunk yet", path.display())
            }
            Ok(path) => field!("known", "{} has the same signature", path.display()),
            Err(error) => field!("unsaved", "{error}"),
        }
    }

    /// Replaces the draft by the shrunk case. Without a draft, works like [`repro::keep`].
    ///
    /// # Errors
    /// If the file cannot be written. The draft is then kept.
    pub fn replace(&self, counterexample: &Counterexample) -> Result<PathBuf, ReproError> {
        let signature = counterexample.anomaly.signature();
        let Some(draft) = self.saved().get(&signature).cloned() else {
            return repro::keep_unless(&self.folder, &counterexample.repro, &self.stale);
        };
        let saved = repro::save(&self.folder, &counterexample.repro)?;
        self.saved().remove(&signature);
        if saved != draft {
            self.remove(&draft);
        }
        Ok(saved)
    }

    /// Deletes the draft with this signature.
    pub fn discard(&self, signature: &str) {
        let draft = self.saved().remove(&signature.to_owned());
        draft.into_iter().for_each(|draft| self.remove(&draft));
    }

    /// Deletes the drafts that no shrunk case has replaced.
    pub fn clear(&self) {
        std::mem::take(&mut *self.saved()).values().for_each(|draft| self.remove(draft));
    }

    /// Removes a file, and any parent directories below the root that become empty.
    fn remove(&self, draft: &Path) {
        let _gone = fs::remove_file(draft);
        let folders = draft.ancestors().skip(1).take_while(|folder| *folder != self.root);
        for folder in folders {
            if fs::remove_dir(folder).is_err() {
                break;
            }
        }
    }
}
