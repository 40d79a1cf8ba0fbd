//! The madsim engine runs every scenario, and applies faults as documented.
//!
//! `madsim::NAME` runs the scenario `NAME` on it. The first test that needs the worker builds it,
//! ignoring any build flags and target directory set in the environment.

use engine_madsim::{Madsim, Profile, StartError};
use explorer::any::ReplayOptions;
use explorer::simulator::erase;
use explorer::{
    AnyScenario, Budget, CaseOptions, Engine, Expected, Outcome, Progress, Replayed, Report,
    Verdict, case_of_seed, repro, seed_of,
};
use libtest_mimic::{Arguments, Failed, Trial};
use node::{Mutation, MutationKind};
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;
use std::process::{Command, ExitCode};
use std::sync::Arc;
use std::time::Duration;

/// The number of cases for a scenario that must hold.
const CASES: u64 = 100;

/// The number of cases within which a planted bug or a naive protocol's bug must be found.
const SEARCH: u64 = 2_000;

fn main() -> ExitCode {
    let mut trials = Vec::new();
    for scenario in anywhere() {
        if scenario.shape().expected == Expected::Holds {
            let name = format!("madsim-tcp::{}", scenario.name());
            let same = scenario.name();
            trials.push(Trial::test(name, move || stands(&*named(&same)?, Profile::Tcp)));
        }
        let name = format!("madsim::{}", scenario.name());
        trials.push(Trial::test(name, move || stands(&*scenario, Profile::Network)));
    }
    // `HandleTwice` is harmless, because the network can duplicate messages anyway.
    for kind in MutationKind::ALL.into_iter().filter(|kind| *kind != MutationKind::HandleTwice) {
        let name = format!("madsim::mutants::{}", kind.name());
        trials.push(Trial::test(name, move || is_found(&kind.into())));
    }
    trials.push(Trial::test("repros_travel", repros_travel));
    trials.push(Trial::test("the_worker_passes_its_own_tests", || passes("test", &["--lib"])));
    trials.push(Trial::test("the_worker_is_linted", || {
        passes("clippy", &["--lib", "--bins", "--tests", "--", "--deny", "warnings"])
    }));
    trials.push(Trial::test("trials_of_services_are_linted", || {
        let both = ["--package", "service", "--package", "tribunal"];
        passes("clippy", &[&both[..], &["--lib", "--tests", "--", "--deny", "warnings"]].concat())
    }));
    for profile in Profile::ALL {
        let name = format!("a_case_has_one_digest_on_{}", profile.name());
        trials.push(Trial::test(name, move || a_case_has_one_digest(profile)));
    }
    trials.push(Trial::test("a_worker_without_the_flag", a_worker_without_the_flag));
    trials.push(Trial::test("strangers_are_refused", strangers_are_refused));
    trials.push(Trial::test("a_worker_that_dies", a_worker_that_dies));
    trials.push(Trial::test("a_case_without_an_end", a_case_without_an_end));
    libtest_mimic::run(&Arguments::from_args(), trials).exit_code()
}

/// Returns the scenarios that assume no bound on message delay.
fn anywhere() -> impl Iterator<Item = Box<dyn AnyScenario>> {
    registry::all().into_iter().filter(|scenario| !scenario.shape().synchronous)
}

fn named(name: &str) -> Result<Box<dyn AnyScenario>, Failed> {
    let found = registry::all().into_iter().find(|scenario| scenario.name() == name);
    found.ok_or_else(|| format!("no scenario {name}").into())
}

fn explore(
    scenario: &dyn AnyScenario,
    profile: Option<Profile>,
    seeds: u64,
    mutant: Option<Mutation>,
) -> Result<Report, Failed> {
    let engine = profile.map(tests::madsim).transpose()?;
    let narrow = CaseOptions { mutant: mutant.map(Into::into), engine, ..CaseOptions::default() };
    let budget = Budget {
        narrow,
        first: true,
        strategy: explorer::Strategy::Random,
        ..Budget::seeds(seeds)
    };
    let report = scenario.explore(&budget, &Progress::default());
    match &report.broken {
        None => Ok(report),
        Some(broken) => Err(format!("{}: {broken:?}", report.scenario).into()),
    }
}

/// Checks that a correct scenario holds, or that a naive protocol's bug is found.
fn stands(scenario: &dyn AnyScenario, profile: Profile) -> Result<(), Failed> {
    if scenario.shape().expected == Expected::Violated {
        let report = explore(scenario, Some(profile), SEARCH, None)?;
        return match report.verdict().is_violated() {
            true => Ok(()),
            false => Err(format!("it was not found broken in {} cases", report.cases).into()),
        };
    }
    let report = explore(scenario, Some(profile), CASES, None)?;
    match report.findings.first() {
        Some(found) => Err(format!("seed {}: {}", found.seed, found.anomaly).into()),
        None if report.operations.1 == 0 => Err("no operation took effect".into()),
        None => Ok(()),
    }
}

/// Checks that a generic planted bug is found in every protocol, on both the heap engine and
/// madsim.
fn is_found(mutant: &Mutation) -> Result<(), Failed> {
    let holding = anywhere();
    for scenario in holding.filter(|scenario| scenario.shape().expected == Expected::Holds) {
        for profile in [None, Some(Profile::Network)] {
            let report = explore(&*scenario, profile, SEARCH, Some(mutant.clone()))?;
            if !report.verdict().is_violated() {
                let (name, on) = (scenario.name(), profile.map_or("heap", Profile::name));
                let (verdict, cases) = (report.verdict(), report.cases);
                return Err(format!("{name} on {on}: {verdict} in {cases} cases").into());
            }
        }
    }
    Ok(())
}

/// Faults placed on an effect, a message or a call mean the same on both engines, so a planted
/// bug's repro from one engine must fail on the other with the same signature.
fn repros_travel() -> Result<(), Failed> {
    let madsim = tests::madsim(Profile::Network)?;
    let root = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("repros");
    let planted = ["mutants", "naive"].map(|folder| repro::below(&root.join(folder)));
    let (mut to_madsim, mut to_heap) = (0, 0);
    for path in planted.iter().flatten() {
        let text = repro::read(path)?;
        let header = repro::header(path, &text)?;
        let other = match header.engine.as_deref() {
            None => Some(&madsim),
            Some("madsim") => None,
            Some(_) => continue,
        };
        // Protocol-specific planted bugs run only on the heap engine.
        let case = &text.parse::<toml::Table>()?["case"];
        let mutant = case.get("mutant").and_then(toml::Value::as_str);
        if mutant.is_some_and(|id| id.parse::<Mutation>().is_err()) {
            continue;
        }
        // Without placed faults, a failure may depend on latencies, which differ between engines.
        if case.get("faults").is_none() {
            continue;
        }
        let options = ReplayOptions { engine: other, ..ReplayOptions::default() };
        let replay = named(&header.case.scenario)?.replay(path, &text, options)?;
        if replay.replayed != Replayed::Reproduces {
            return Err(format!("{}: {:?}", path.display(), replay.replayed).into());
        }
        *if other.is_some() { &mut to_madsim } else { &mut to_heap } += 1;
    }
    match (to_madsim, to_heap) {
        (0, _) | (_, 0) => Err(format!("{to_madsim} to madsim, {to_heap} to the heap").into()),
        _ => Ok(()),
    }
}

/// Runs `cargo <verb>` with the madsim flags, since no ordinary build compiles the worker's code.
fn passes(verb: &str, arguments: &[&str]) -> Result<(), Failed> {
    let mut cargo = Command::new("cargo");
    cargo.args([
        verb,
        "--locked",
        "--quiet",
        "--package",
        "engine-madsim",
        "--package",
        "explorer",
    ]);
    // Cargo marks a target directory only if it has created it, so the mark may be missing.
    let scratch = std::path::Path::new(env!("CARGO_TARGET_TMPDIR"));
    let target = scratch.parent().ok_or("no target directory")?;
    process_pool::build::with_madsim(&mut cargo, target)?;
    let output = cargo.args(arguments).output()?;
    if output.status.success() {
        return Ok(());
    }
    let [out, err] = [&output.stdout, &output.stderr].map(|said| String::from_utf8_lossy(said));
    Err(format!("cargo {verb}: {}\n{out}{err}", output.status).into())
}

/// Runs a random case of two-phase commit.
fn run(engine: &dyn Engine, index: u64, recording: bool) -> Outcome {
    let scenario = scenarios::two_phase_commit::two_phase_commit();
    let case = case_of_seed(&scenario, seed_of(7, index), &CaseOptions::default());
    engine.judge(&scenario, &erase(&case), recording).0
}

/// Checks that a case has the same digest in another process, in another order, and when recorded.
fn a_case_has_one_digest(profile: Profile) -> Result<(), Failed> {
    let engine = tests::madsim(profile)?;
    let digest = |engine: &dyn Engine, index, recording| run(engine, index, recording).digest;
    let first: Vec<u64> = (0..20).map(|index| digest(&*engine, index, false)).collect();
    let fresh = Madsim::start(profile, tests::madsim_worker()?)?;
    for index in (0..20).rev() {
        let again = digest(&fresh, index, true);
        let first = first[index as usize];
        if again != first {
            return Err(format!("case {index}: {again:x} in a fresh process, {first:x}").into());
        }
    }
    if first.windows(2).all(|pair| pair[0] == pair[1]) {
        return Err("every case has the same digest".into());
    }
    Ok(())
}

/// Writes a fake worker: a script that prints `says` as its handshake, and then runs `then`.
fn impostor(name: &str, says: &str, then: &str) -> Result<PathBuf, Failed> {
    let folder = PathBuf::from(env!("CARGO_TARGET_TMPDIR"));
    let path = folder.join(format!("impostor-{name}.sh"));
    fs::write(&path, format!("#!/bin/sh\necho '{says}'\n{then}\n"))?;
    fs::set_permissions(&path, fs::Permissions::from_mode(0o755))?;
    Ok(path)
}

fn hello() -> String {
    let (release, number) = (env!("CARGO_PKG_VERSION"), process_pool::protocol::VERSION);
    format!(
        r#"{{"worker":"engine-madsim","protocol":{number},"tribunal":"{release}","madsim":true}}"#
    )
}

fn strangers_are_refused() -> Result<(), Failed> {
    let ours = hello();
    for (name, says, why) in [
        ("flag", ours.replace("true", "false"), "without `--cfg madsim`"),
        ("protocol", ours.replace("protocol\":", "protocol\":99"), "of the protocol, expected"),
        ("version", ours.replace(env!("CARGO_PKG_VERSION"), "0.0.9"), "to Tribunal 0.0.9"),
        ("name", ours.replace("engine-", "other-"), "\"other-madsim\", expected"),
        ("garbage", "hello".to_owned(), "did not identify itself"),
        ("empty", String::new(), "did not identify itself"),
    ] {
        let program = impostor(name, &says, "cat >/dev/null")?;
        match Madsim::start(Profile::Network, program) {
            Err(StartError { reason, .. }) if reason.contains(why) => {}
            other => return Err(format!("{name}: expected {why:?}, got {other:?}").into()),
        }
    }
    Ok(())
}

fn impatient(program: PathBuf) -> Result<Madsim, Failed> {
    let mut engine = Madsim::start(Profile::Network, program)?;
    engine.deadline = Duration::from_millis(500);
    Ok(engine)
}

/// Runs one case with `program` as the worker, and returns the verdict.
fn verdict_of(program: PathBuf) -> Result<Verdict, Failed> {
    let engine = impatient(program)?;
    Ok(run(&engine, 1, false).verdict)
}

fn expect(verdict: &Verdict, signature: &str) -> Result<(), Failed> {
    match verdict.anomaly() {
        Some(anomaly) if anomaly.signature() == signature => Ok(()),
        _ => Err(format!("expected {signature}, got {verdict}").into()),
    }
}

fn a_worker_that_dies() -> Result<(), Failed> {
    expect(&verdict_of(impostor("dies", &hello(), "read line; kill -SEGV $$")?)?, "worker / died")?;
    // The out-of-memory killer, or a broken worker, says nothing about the protocol.
    for (name, script) in [
        ("killed", "read line; kill -KILL $$"),
        ("exits", "read line; exit 70"),
        ("mumbles", "read line; echo nonsense; cat >/dev/null"),
    ] {
        let verdict = verdict_of(impostor(name, &hello(), script)?)?;
        if !matches!(verdict, Verdict::Unknown(_)) {
            return Err(format!("{name}: expected unknown, got {verdict}").into());
        }
    }
    Ok(())
}

/// A worker that hangs is killed, and the next case gets a new one. It may only have been slow.
fn a_case_without_an_end() -> Result<(), Failed> {
    let hangs = impostor("hangs", &hello(), "read line; exec sleep 60")?;
    let engine: Arc<dyn Engine> = Arc::new(impatient(hangs)?);
    for _ in 0..2 {
        let verdict = run(&*engine, 1, false).verdict;
        if !matches!(&verdict, Verdict::Unknown(why) if why.contains("of real time")) {
            return Err(format!("expected an unknown verdict, got {verdict}").into());
        }
    }
    Ok(())
}

/// A worker built without `--cfg madsim` prints advice and exits with status 70.
fn a_worker_without_the_flag() -> Result<(), Failed> {
    let root = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("..");
    let output = Command::new(env!("CARGO"))
        .current_dir(root)
        .args(["run", "--locked", "--quiet", "--package", "engine-madsim", "--target-dir"])
        .arg(PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join(".."))
        .output()?;
    let said = String::from_utf8_lossy(&output.stderr).into_owned();
    match (output.status.code(), said.contains("--engine madsim")) {
        (Some(70), true) => Ok(()),
        (code, _) => Err(format!("exit {code:?}, and it says: {said}").into()),
    }
}
