//! Opens a saved case, together with whatever can run it: a scenario of this program, or a test of
//! the case's package.

use crate::exit::{self, Failure};
use crate::resolve::command::notes;
use crate::resolve::scenarios::{Registry, find};
use crate::resolve::{engines, repros, systems, tests};
use crate::terminal::paste;
use crate::terminal::print::print_line;
use explorer::page::folder::Folder;
use explorer::repro::{self, Header};
use explorer::subject::{Cases, Checked, MAX_NEIGHBORS, OnEngine, SavedCase};
use explorer::{CaseOptions, Replay, field, unclaimed};
use process_pool::test_program::TestProgram;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

/// The directory for pages, relative to the target directory.
pub(crate) const PAGES: &str = "tribunal/view";

/// A saved case that is ready to run.
pub(crate) struct Opened<'a> {
    pub(crate) saved: SavedCase,
    pub(crate) header: Header,
    pub(crate) cases: Box<dyn Cases + 'a>,
    /// The target directory of the package that runs it.
    pub(crate) target: PathBuf,
    /// Its `tribunal.toml`, if it is the case of a system.
    pub(crate) system: Option<PathBuf>,
}

/// Reads the saved case that a path or an id names.
pub(crate) fn read(name: &str) -> Result<(SavedCase, Header), Failure> {
    let saved = SavedCase::read(&repros::resolve(name)?)?;
    let header = repro::header(&saved.path, &saved.text)?;
    Ok((saved, header))
}

/// Reads a saved case, and builds and starts what it needs.
pub(crate) fn open<'a>(registry: &'a Registry, name: &str) -> Result<Opened<'a>, Failure> {
    open_with(registry, name, false)
}

/// Like [`open`]. If it `is_pinned`, the case runs with the container images that it has recorded.
pub(crate) fn open_with<'a>(
    registry: &'a Registry,
    name: &str,
    is_pinned: bool,
) -> Result<Opened<'a>, Failure> {
    let (saved, header) = read(name)?;
    let pinned = std::path::absolute(&saved.path).ok().filter(|_| is_pinned);
    let scenario = &header.case.scenario;
    if unclaimed::is_of_command(scenario) && find(registry, scenario).is_err() {
        let found = notes::find(&saved.path, scenario)?;
        let target = paste::relative(&found.target);
        return Ok(Opened { saved, header, cases: Box::new(found.test), target, system: None });
    }
    if unclaimed::is_of_system(&header) && find(registry, scenario).is_err() {
        let test = system_of(&saved.path, scenario, is_pinned)?;
        let package = test.package.clone().unwrap_or_default();
        let (target, system) =
            (paste::relative(&package.join("target")), Some(package.join(scenario)));
        return Ok(Opened { saved, header, cases: Box::new(test), target, system });
    }
    if tests::is_test_engine(header.engine.as_deref()) && find(registry, scenario).is_err() {
        let test = TestProgram { pinned, ..test_of(&saved.path, scenario, |_| Ok(Vec::new()))? };
        let target =
            test.program.ancestors().find(|directory| directory.join("CACHEDIR.TAG").is_file());
        let target = paste::relative(target.unwrap_or(Path::new("target")));
        return Ok(Opened { saved, header, cases: Box::new(test), target, system: None });
    }
    let scenario = repros::scenario(registry, scenario, &saved.path)?;
    let engine = engines::for_case(scenario, &header, &saved.text)?;
    let cases =
        Box::new(OnEngine { scenario, narrow: CaseOptions { engine, ..CaseOptions::default() } });
    Ok(Opened { saved, header, cases, target: paste::target(), system: None })
}

/// Builds the test `name`, which saved the case at `path`. `flags` returns cargo's flags for its
/// package.
pub(crate) fn test_of(
    path: &Path,
    name: &str,
    flags: impl FnOnce(&Path) -> Result<Vec<String>, Failure>,
) -> Result<TestProgram, Failure> {
    let package =
        [path, Path::new(".")].into_iter().find_map(tests::package_of).ok_or_else(|| {
            Failure::file(format!("{}: {name} is a test: run this in its package", path.display()))
        })?;
    let missing = Failure::bad_input(unclaimed::describe(path, name));
    tests::build(&package, name, &flags(&package)?, missing)
}

/// Builds the images of the cases' systems, so that the cases run the current code.
pub(crate) fn build_images(cases: &[Opened<'_>]) -> Result<(), Failure> {
    for file in BTreeSet::from_iter(cases.iter().flat_map(|case| &case.system)) {
        systems::open(file)?.build_images()?;
    }
    Ok(())
}

/// Returns the test program for the saved case of a system.
pub(crate) fn system_of(case: &Path, name: &str, is_pinned: bool) -> Result<TestProgram, Failure> {
    let pinned = std::path::absolute(case).ok().filter(|_| is_pinned);
    let mut test = TestProgram { pinned, ..systems::of_case(case, name)? };
    test.outputs.extend(own_folder(case, name));
    Ok(test)
}

/// Returns a case's directory if the test `name` has made it. Its search did not see that.
pub(crate) fn own_folder(case: &Path, name: &str) -> Option<PathBuf> {
    let folder = case.canonicalize().ok()?.parent()?.to_owned();
    folder.ends_with(repro::folder("".as_ref(), name, None)).then_some(folder)
}

impl Opened<'_> {
    /// Writes a failure's folder with `write`, which gets the parent directory, and prints its
    /// files. Only the case of a test has a folder.
    pub(crate) fn print_folder(
        &self,
        write: impl FnOnce(&Path) -> std::io::Result<Folder>,
    ) -> Result<(), Failure> {
        if !tests::is_test_engine(self.header.engine.as_deref()) {
            return Ok(());
        }
        let fields = match write(&self.target.join(PAGES)) {
            Ok(folder) => folder.describe(&folder.path.to_string_lossy(), &paste::line(&[])),
            Err(error) => vec![field!("files", "not written: {error}")],
        };
        fields.iter().try_for_each(print_line)
    }

    /// Replays the case. Unless `once` is set, fails if repeated runs differ.
    pub(crate) fn replay(&self, once: bool) -> Result<Replay, Failure> {
        self.check(once, 0).map(|checked| checked.replay)
    }

    /// Like [`Opened::replay`]. If the case passes but a neighbor has its failure, that neighbor
    /// takes its place from now on.
    pub(crate) fn reproduce(&mut self, once: bool) -> Result<Replay, Failure> {
        let Checked { replay, neighbor, .. } = self.check(once, MAX_NEIGHBORS)?;
        neighbor.into_iter().for_each(|text| self.saved.text = text);
        Ok(replay)
    }

    /// Like [`Opened::replay`], with at most `limit` neighbors.
    pub(crate) fn check(&self, once: bool, limit: usize) -> Result<Checked, Failure> {
        let checked = self.cases.check(&self.saved, once, limit)?;
        match checked.replay.stands(&self.saved.path) {
            Err(message) if checked.replay.is_nondeterministic() => {
                Err(Failure { code: exit::NONDETERMINISM, message })
            }
            _ => Ok(checked),
        }
    }
}
