//! One test for each system in `tests/verdicts`, whose README describes the format.

#[expect(dead_code, reason = "the other tests use the rest")]
mod common;

use libtest_mimic::{Arguments, Trial};
use std::fs;
use std::path::Path;

fn main() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/verdicts");
    let entries = fs::read_dir(root).expect("the systems").flatten();
    let mut trials: Vec<_> = entries.filter_map(|entry| trial(&entry.path())).collect();
    trials.retain(|_| cfg!(systems));
    trials.sort_by(|a, b| a.name().cmp(b.name()));
    libtest_mimic::run(&Arguments::from_args(), trials).exit()
}

fn trial(system: &Path) -> Option<Trial> {
    let file = fs::read_to_string(system.join("tribunal.toml")).ok()?;
    let (name, is_quick) = (system.file_name()?.to_str()?, file.contains("# tier: default\n"));
    let system = system.to_owned();
    let run = move || {
        let values = |key| file.lines().filter_map(move |line| line.strip_prefix(key));
        let copy = tempfile::tempdir()?;
        common::copy(&system, copy.path());
        let flags = values("# flags: ").flat_map(|flags| flags.split(' '));
        let variables = values("# env: ").filter_map(|it| it.split_once('='));
        let mut command = common::tribunal(&["test"]);
        let ran = common::run(command.args(flags).envs(variables).current_dir(&copy));
        let ran = ran.exits(values("# exit: ").next().ok_or("expected `# exit: CODE`")?.parse()?);
        let output = ran.out + &ran.err;
        match values("# prints: ").find(|text| !output.contains(text)) {
            Some(text) => Err(format!("no {text:?} in:\n{output}").into()),
            None => Ok(()),
        }
    };
    Some(Trial::test(name, run).with_ignored_flag(!is_quick))
}
