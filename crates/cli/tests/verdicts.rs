//! One test for each system in `tests/systems/{verdicts,outages,clusters}`. The README of
//! `verdicts` describes the format.

#[expect(dead_code, reason = "the other tests use the rest")]
mod common;

use libtest_mimic::{Arguments, Failed, Trial};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

fn main() {
    let mut trials = Vec::new();
    for system in entries(&directory("verdicts")).filter(|path| path.is_dir()) {
        for file in entries(&system).filter(|path| is_toml(path)) {
            let name = format!("{}-{}", stem(&system), stem(&file));
            trials.extend(trials_of(name.trim_end_matches("-tribunal"), &file));
        }
    }
    for file in entries(&directory("outages")).filter(|path| is_toml(path)) {
        trials.extend(trials_of(&stem(&file), &file));
    }
    for file in entries(&directory("clusters")).filter(|path| is_toml(path)) {
        trials.extend(trials_of(&format!("clusters-{}", stem(&file)), &file));
    }
    trials.push(ignored(Trial::test("sockets-on-linux", sockets_on_linux), "depends on the host"));
    if cfg!(not(all(systems, target_arch = "x86_64"))) {
        trials = trials.into_iter().map(|trial| ignored(trial, "needs x86-64 Linux")).collect();
    }
    trials.sort_by(|a, b| a.name().cmp(b.name()));
    libtest_mimic::run(&Arguments::from_args(), trials).exit()
}

/// Marks a test as ignored. libtest-mimic cannot print a reason, so the reason becomes the test's
/// kind, which it does print.
fn ignored(trial: Trial, reason: &str) -> Trial {
    trial.with_kind(reason).with_ignored_flag(true)
}

fn directory(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/systems").join(name)
}

fn entries(folder: &Path) -> impl Iterator<Item = PathBuf> {
    fs::read_dir(folder).expect("the systems").flatten().map(|entry| entry.path())
}

fn is_toml(path: &Path) -> bool {
    path.extension().is_some_and(|extension| extension == "toml")
}

fn stem(path: &Path) -> String {
    path.file_stem().unwrap_or_default().to_string_lossy().into_owned()
}

/// Returns the value of each comment of the form `# KEY: VALUE`.
fn values<'a>(text: &'a str, key: &'a str) -> impl Iterator<Item = &'a str> {
    text.lines()
        .filter_map(move |line| line.strip_prefix("# ")?.strip_prefix(key)?.strip_prefix(": "))
}

/// Returns the test of a file. A comment `# fixed by: NAME=VALUE` adds a second test, which sets
/// that variable and must pass.
fn trials_of(name: &str, file: &Path) -> Vec<Trial> {
    let text = fs::read_to_string(file).expect("a system");
    let fixed = values(&text, "fixed by")
        .map(|variable| (format!("{name}-fixed"), format!("# exit: 0\n# env: {variable}")));
    let tier = values(&text, "tier").next();
    let trial = |(name, comments): (String, String)| {
        let file = file.to_owned();
        let trial = Trial::test(name, move || run(&file, &comments));
        match tier {
            Some("default") => trial,
            Some("gate") => ignored(trial, "slow"),
            None => ignored(trial, "nightly"),
            Some(other) => panic!("{}: expected the tier default or gate: {other}", trial.name()),
        }
    };
    fixed.chain([(name.to_owned(), text.clone())]).map(trial).collect()
}

/// Runs `tribunal test` on a copy of the file's directory, and checks the expectations in
/// `comments`.
fn run(file: &Path, comments: &str) -> Result<(), Failed> {
    let copy = tempfile::tempdir()?;
    fs::copy(directory("verdicts").join("web.py"), copy.path().join("web.py"))?;
    common::copy(file.parent().ok_or("expected a directory")?, copy.path());

    let mut command = common::tribunal(&["test"]);
    command
        .args(file.file_name())
        .args(values(comments, "flags").flat_map(|flags| flags.split(' ')));
    command.envs(values(comments, "env").filter_map(|variable| variable.split_once('=')));
    let ran = common::run(command.current_dir(&copy));
    let output = ran.out + &ran.err;

    let codes = values(comments, "exit").next().ok_or("expected `# exit: CODE`")?;
    if !codes.split('|').any(|code| code.parse() == Ok(ran.code)) {
        return Err(format!("exit code {}, expected {codes}:\n{output}", ran.code).into());
    }
    if let Some(text) = values(comments, "prints").find(|text| !output.contains(text)) {
        return Err(format!("no {text:?} in:\n{output}").into());
    }
    if let Some(text) = values(comments, "never prints").find(|text| output.contains(text)) {
        return Err(format!("unexpected {text:?} in:\n{output}").into());
    }
    Ok(())
}

/// Checks the expectations of `sockets.toml` against the host's kernel.
fn sockets_on_linux() -> Result<(), Failed> {
    let outages = directory("outages");
    let ran = common::run(Command::new("python3").arg(outages.join("sockets.py"))).exits(0);
    assert_eq!(ran.out, fs::read_to_string(outages.join("sockets.txt"))?);
    Ok(())
}
