//! Saved cases: replays them, and writes their pages and their crashed directories.

use super::pool::Pool;
use super::replay::{Finding, Start, Stop};
use super::story::{LANES, Story};
use crate::run::case::Case;
use explorer::page::{Inside, Run};
use explorer::{Repro, ReproError, Status, Verdict, repro};
use std::path::Path;
use std::{fs, io};

/// Why a case that loses such a write says nothing about a fix.
pub(super) const DRIFTED: &str = "drifted: it was saved when the simulated disk could lose an \
    unlink after a sync of the same file, which ext4, XFS and Btrfs do not. Its result says \
    nothing about the store: delete it";

/// Returns the text of a finding's repro.
pub(super) fn to_text(finding: &Finding, story: &Story) -> Result<String, String> {
    Repro::open(&finding.anomaly, story.image.digest(), &finding.case)
        .on(Some(crate::NAME))
        .to_text()
}

pub(super) fn load(path: &Path) -> Result<Repro<Case>, ReproError> {
    let invalid = |reason| ReproError::Text { path: path.to_owned(), reason };
    let text = repro::read(path)?;
    repro::header(path, &text)?;
    let saved: Repro<Case> = toml::from_str(&text).map_err(|error| invalid(error.to_string()))?;
    saved.case.check().map_err(invalid)?;
    Ok(saved)
}

/// Runs a saved case, and returns its failure. A change to the store can move the call at which
/// the fault strikes, so the case passes only if every place in the fault's step does.
pub(super) fn replay(pool: &Pool, is_log: bool, saved: &Repro<Case>) -> Option<Finding> {
    let (first, processes) = (Start::first(&saved.case, is_log), &saved.case.processes);
    if let Err(Stop::Failed(finding)) = first.follow(pool, processes) {
        return Some(*finding);
    }
    let faulty = processes.iter().position(|it| it.error.is_some() || it.end.is_some())?;
    let start = first.follow(pool, &processes[..faulty]).ok()?;
    let is_same = |finding: &Finding| saved.matches(&finding.anomaly);
    start.refit(pool, &processes[faulty..], &is_same, &mut { usize::MAX })
}

/// Replays a saved case, and checks the result against its status.
pub(super) fn check(pool: &Pool, is_log: bool, path: &Path) -> Result<(), String> {
    let saved = load(path).map_err(|error| error.to_string())?;
    let (shown, signature) = (path.display(), &saved.signature);
    let has_drifted = || Story::of(pool, is_log, &saved.case).is_corrected();
    let (problem, finding) = match (saved.status, replay(pool, is_log, &saved)) {
        (Status::Fixed, None) => return Ok(()),
        (Status::Open, Some(finding)) if saved.matches(&finding.anomaly) => return Ok(()),
        (Status::Open, None) if has_drifted() => return Err(format!("{shown}: {DRIFTED}")),
        (Status::Open, None) => {
            return Err(format!("{shown}: this open case passes now: set `status = \"fixed\"`"));
        }
        (Status::Open, Some(finding)) => {
            (format!("it no longer fails as {signature:?}, but"), finding)
        }
        (Status::Fixed, Some(finding)) if has_drifted() => {
            ("drifted: an unlink that it lost now survives, and it fails:".to_owned(), finding)
        }
        (Status::Fixed, Some(finding)) => ("this fixed case fails:".to_owned(), finding),
    };
    let story = Story::of(pool, is_log, &finding.case).lines().join("\n");
    Err(format!("{shown}: {problem} {}\n{story}", finding.anomaly))
}

/// Writes the page of a case.
pub(super) fn write_page(
    path: &Path,
    title: &str,
    verdict: &Verdict,
    story: &Story,
    command: String,
) -> io::Result<()> {
    let (names, events) = (&LANES.map(str::to_owned), &story.events());
    let (title, inside) = (title.to_owned(), &Inside::default());
    page::write(
        path,
        &Run { title, verdict, command, facts: Vec::new(), names, events, inside }.html(),
    )
}

/// Writes the files on which a case's last process started into a new or empty directory.
pub(super) fn export(story: &Story, directory: &Path) -> Result<String, String> {
    let shown = directory.display();
    if story.image.is_empty() {
        return Err("this case fails on an empty directory, so there is nothing to export".into());
    }
    if directory.read_dir().is_ok_and(|mut entries| entries.next().is_some()) || directory.is_file()
    {
        return Err(format!("{shown} already exists: expected a new or empty directory"));
    }
    let written = fs::create_dir_all(directory).and_then(|()| story.image.export(directory));
    written.map_err(|error| format!("{shown}: {error}"))?;
    Ok(format!("wrote the files that the case's last process started with to {shown}"))
}
