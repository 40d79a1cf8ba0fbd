//! Checks histories recorded by other projects against their known verdicts. The data is not part
//! of this repository, so without it these tests are ignored.

#[expect(dead_code, reason = "no history is written here")]
mod common;

use libtest_mimic::{Arguments, Trial};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

/// Finds the directory `shared`: at `TRIBUNAL_SHARED`, or above this checkout.
fn shared() -> Option<PathBuf> {
    let named = std::env::var_os("TRIBUNAL_SHARED").map(PathBuf::from);
    let above = Path::new(env!("CARGO_MANIFEST_DIR")).ancestors();
    let mut candidates = named.into_iter().chain(above.map(|folder| folder.join("shared")));
    candidates.find(|folder| folder.join("found/EXPECTED.tsv").is_file())
}

/// Checks every row of a directory's EXPECTED.tsv. A row has a file name, the flags, and the
/// expected verdict or exit code, or `!` and the one wrong verdict. A row with `--format` must also
/// pass without that flag.
fn hold(folder: &Path) {
    let expected = fs::read_to_string(folder.join("EXPECTED.tsv")).expect("the verdicts");
    let (mut right, mut complaints) = (0, Vec::new());
    for line in expected.lines().filter(|line| !line.starts_with('#')) {
        let [file, flags, verdict, ..] = line.split('\t').collect::<Vec<_>>()[..] else {
            panic!("not three columns: {line}");
        };
        let code = |verdict: &str| match verdict {
            "holds" => check::HOLDS,
            "violated" => check::VIOLATED,
            "unknown" => check::UNKNOWN,
            code => code.parse().expect("an exit code"),
        };
        let wanted: Vec<u8> = match verdict.strip_prefix('!') {
            Some(wrong) => {
                (check::HOLDS..=check::UNKNOWN).filter(|other| *other != code(wrong)).collect()
            }
            None => verdict.split('|').map(code).collect(),
        };
        let unnamed = flags.strip_prefix("--format ").and_then(|rest| rest.split_once(' '));
        for flags in [Some(flags), unnamed.map(|(_, rest)| rest)].into_iter().flatten() {
            let row = format!("{file} {flags}");
            let (code, said) = common::run(&folder.join(file), flags);
            if wanted.contains(&code) {
                right += 1;
            } else {
                complaints.push(format!("{row}: {code}, wanted {verdict}:\n{said}\n"));
            }
        }
    }
    eprintln!("{}: {right} right", folder.display());
    assert!(complaints.is_empty(), "{}{} wrong", complaints.concat(), complaints.len());
}

fn main() -> ExitCode {
    let trials = ["histories", "found", "found-2", "found-3"].map(|name| {
        let folder = shared().map(|shared| shared.join(name));
        let missing = folder.is_none();
        let run = || {
            hold(&folder.ok_or("no directory `shared` above this checkout, nor TRIBUNAL_SHARED")?);
            Ok(())
        };
        let trial = Trial::test(format!("{name}_get_their_expected_verdicts"), run);
        let kind = if missing { "unavailable without its data set" } else { "" };
        trial.with_kind(kind).with_ignored_flag(missing)
    });
    libtest_mimic::run(&Arguments::from_args(), trials.into()).exit_code()
}
