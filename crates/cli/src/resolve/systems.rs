//! Finds a `tribunal.toml`, which describes a *system*. Its cases run in new processes of this same
//! executable, so nothing has to be built.

use crate::exit::Failure;
use process_pool::test_program::TestProgram;
use std::path::Path;

/// The default name of a system's file.
pub(crate) const FILE: &str = "tribunal.toml";

/// Returns the test that a file describes.
pub(crate) fn open(file: &Path) -> Result<TestProgram, Failure> {
    let shown = file.display();
    if cfg!(not(systems)) {
        return Err(Failure::usage(format!(
            "{shown}: this needs the installed `tribunal`, on Linux with glibc"
        )));
    }

    let absolute = std::fs::metadata(file).and_then(|_| std::path::absolute(file));
    let package = absolute.and_then(|path| path.parent().unwrap_or(&path).canonicalize());
    let package = package.map_err(|error| {
        Failure::file(format!("{shown}: {error}: `tribunal init --programs` writes an example"))
    })?;

    // The file's name becomes the test's name. It must not contain `::`, which marks a Rust test's
    // name (`FILE::TEST`).
    let name = file.file_name().and_then(|name| name.to_str());
    let name = name.filter(|name| !name.contains("::") && package.to_str().is_some());
    let name = name.ok_or_else(|| {
        Failure::usage(format!("{shown}: expected a path in UTF-8, without `::`"))
    })?;
    Ok(TestProgram { package: Some(package), ..TestProgram::own(name) })
}

/// Returns the test of a saved case: the nearest file of this name above the case, or above the
/// current directory.
pub(crate) fn of_case(case: &Path, name: &str) -> Result<TestProgram, Failure> {
    let starts: Vec<_> =
        [case, ".".as_ref()].iter().flat_map(|start| start.canonicalize()).collect();
    let mut files =
        starts.iter().flat_map(|start| start.ancestors()).map(|directory| directory.join(name));
    let file = files.find(|file| file.file_name() == Some(name.as_ref()) && file.is_file());

    let missing =
        || format!("{}: this case belongs to {name:?}: run this beside that file", case.display());
    open(&file.ok_or_else(|| Failure::bad_input(missing()))?)
}
