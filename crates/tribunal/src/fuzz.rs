//! The entry points for `cargo fuzz`: run the cases of a fuzzer's input, and save one that
//! fails.

mod evidence;

use evidence::{Evidence, FAULTS_DUE};
use explorer::Exceptions as _;
use explorer::any::ReplayOptions;
use explorer::search::fuzz::{Found, run_input};
use explorer::subject::OnEngine;
use explorer::{
    AnyScenario, Broken, Budget, CaseOptions, Drafts, Effort, Field, Outcome, Replayed, Scenario,
    counterexample, field, repro, signature,
};
use std::borrow::Cow;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;
use test_runner::report::{Saved, Section};
use test_runner::{Failures, SavedFailure};
use world::parts::fault_words;

/// The settings of [`fuzz_with`].
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct FuzzOptions {
    /// Restrictions on the cases, and the mutant. Cases always run on the heap engine.
    pub narrow: CaseOptions,
    /// Signatures of known failures to ignore, so that the fuzzer can look for others.
    pub except: Vec<String>,
    /// The directory for saved cases. The default is the package's `tests/repros`, or its
    /// `target/tribunal/repros` in CI and with a mutant.
    pub repros: Option<PathBuf>,
}

/// Runs about 30 cases of `scenario` for a fuzzer's input. This call is the whole body of a
/// `cargo fuzz` target:
///
/// ```text
/// #![no_main]
///
/// libfuzzer_sys::fuzz_target!(|bytes: &[u8]| tribunal::fuzz(&MyScenario, bytes));
/// ```
///
/// One case is decoded from the bytes, and code coverage steers only that one. The input's hash
/// seeds the others, and the scheduling adversary chooses the calls and faults of most.
///
/// A failing case is shrunk, replayed and saved in `tests/repros`, like one that
/// [`explore`](crate::explore()) finds. Keep that file instead of libFuzzer's artifact, which gives
/// other cases once the scenario changes. Given the path of a saved case, as in
/// `cargo fuzz run TARGET FILE.toml`, the target replays it.
///
/// # Panics
/// If a case fails, which is how a target reports a failure to libFuzzer. The message has the trace
/// of the shrunk case, its file, and the command that replays it.
///
/// Also if the target checks nothing. Among every 20,000 cases of a scenario, at least one must
/// pass with a successful operation and a fault that had an effect. The first 500,000 cases must
/// reach the scenario's coverage marks.
#[doc(alias("libfuzzer", "cargo-fuzz"))]
#[track_caller]
pub fn fuzz<S: Scenario>(scenario: &S, bytes: &[u8]) {
    fuzz_with(&[scenario], bytes, &FuzzOptions::default());
}

/// Like [`fuzz()`], with options. If there are several scenarios, the first byte selects one.
///
/// # Panics
/// See [`fuzz()`]. Also if `scenarios` is empty or has more than 256 entries.
#[track_caller]
pub fn fuzz_with(scenarios: &[&dyn AnyScenario], bytes: &[u8], options: &FuzzOptions) {
    let count = scenarios.len();
    assert!((1..=256).contains(&count), "expected 1 to 256 scenarios, got {count}");
    let named = REPRO_ARGUMENTS.iter().find(|(_, text)| text.as_bytes() == bytes);
    let result = match (named, bytes) {
        (Some((path, text)), _) => replay_argument(scenarios, path, text),
        (None, [first, rest @ ..]) if count > 1 => {
            run(scenarios[usize::from(*first) % count], rest, options)
        }
        (None, _) => run(scenarios[0], bytes, options),
    };
    if let Err(report) = result {
        panic!("{}", explorer::printable(&report));
    }
}

/// The TOML files on the command line, with their contents. libFuzzer runs such a file once,
/// unchanged. No other input is read as a repro, because a mutated repro could contain values that
/// the scenario never generates.
static REPRO_ARGUMENTS: LazyLock<Vec<(PathBuf, String)>> = LazyLock::new(|| {
    let paths = std::env::args_os().skip(1).map(PathBuf::from);
    let paths = paths.filter(|path| path.extension().is_some_and(|ending| ending == "toml"));
    paths.filter_map(|path| repro::read(&path).ok().map(|text| (path, text))).collect()
});

/// Replays a repro that was named on the command line. Returns the report as an error if it fails.
fn replay_argument(scenarios: &[&dyn AnyScenario], path: &Path, text: &str) -> Result<(), String> {
    let name = repro::header(path, text).map_err(|error| error.to_string())?.case.scenario;
    let Some(scenario) = scenarios.iter().find(|scenario| scenario.name() == name) else {
        return Err(format!("{}: this fuzz target has no scenario {name:?}", path.display()));
    };
    let replay =
        scenario.replay(path, text, ReplayOptions::default()).map_err(|error| error.to_string())?;
    if let Some(anomaly) = replay.outcome.verdict.anomaly() {
        return Err(format!("{name}   VIOLATED   {anomaly}\n{}", replay.story.join("\n")));
    }
    if let Replayed::Drifted(why) = replay.replayed {
        return Err(format!("{}: drifted: {why}", path.display()));
    }
    eprintln!("{}: passes", path.display());
    Ok(())
}

thread_local! {
    /// What the earlier inputs have shown, by the scenario's name.
    static EVIDENCE: RefCell<BTreeMap<String, Evidence>> = RefCell::default();
}

/// Runs one input. Returns the report as an error if a case fails, or evidence is missing.
fn run(scenario: &dyn AnyScenario, bytes: &[u8], options: &FuzzOptions) -> Result<(), String> {
    let name = scenario.name();
    let narrow = &options.narrow;
    let (allowed, marks) = evidence::required(&scenario.shape(), narrow);
    let expected_faults = budget(options).expected_faults(&scenario.shape());

    let mut missing = None;
    let found = EVIDENCE.with_borrow_mut(|all| {
        let evidence = all.entry(name.clone()).or_default();
        // Counts every outcome as evidence, and returns whether it ends the input.
        let mut observe = |outcome: &Outcome| {
            if let Err(why) = evidence.add(outcome, allowed, marks) {
                missing = Some(why);
            }
            if let Some(kinds) = evidence.not_exercised(expected_faults) {
                let name = explorer::printable(&name);
                let kinds = fault_words(kinds, ", ");
                eprintln!("{name}: faults not exercised in the first {FAULTS_DUE} cases: {kinds}");
            }

            outcome.verdict.anomaly().is_some_and(|anomaly| {
                !options.except.iter().any(|known| signature::matches(anomaly, known))
            })
        };
        run_input(scenario.erased(), narrow, bytes, &mut observe)
    });
    match found {
        Ok(None) => missing.map_or(Ok(()), |why| Err(format!("{name}   UNKNOWN   {why}"))),
        Ok(Some(found)) => Err(save(scenario, &found, options)),
        Err(Broken::Nondeterminism { event, .. }) => Err(nondeterminism(&name, &event)),
        Err(Broken::File { reason, .. }) => {
            Err(format!("{name}   VIOLATED   a case fails, but cannot be saved: {reason}"))
        }
    }
}

/// Returns the budget of one case on the heap engine, which runs all of a fuzzer's cases.
fn budget(options: &FuzzOptions) -> Budget {
    let narrow = CaseOptions { engine: None, ..options.narrow.clone() };
    Budget { narrow, except: options.except.clone(), ..Budget::seeds(1) }
}

fn nondeterminism(name: &str, difference: &str) -> String {
    format!(
        "{name}   NONDETERMINISM   a case runs differently when run again: {difference}; use \
         BTreeMap instead of HashMap, and take time and random numbers from `cx`"
    )
}

/// Shrinks and saves a failure, and returns its report.
fn save(scenario: &dyn AnyScenario, found: &Found, options: &FuzzOptions) -> String {
    let name = scenario.name();
    let finding = &found.finding;
    // Save the case before shrinking it. That can take a minute, and libFuzzer keeps no artifact
    // when it is interrupted.
    let package = package();
    let root = repro_root(&package, options);
    let budget = &budget(options);
    let drafts = Drafts::new(&root, &name, &budget.narrow).despite_stale(scenario.erased());
    let _retried_after_shrinking = drafts.save(finding);
    eprintln!("{name}: a case fails, shrinking it");

    // The test runner shrinks the findings of a search, so this presents the input as one.
    let report = &mut explorer::search::empty_report(&name);
    report.findings.push(finding.clone());
    let subject = &OnEngine { scenario, narrow: budget.narrow.clone() };
    let failures = Failures { subject, budget, report };
    let shrink = |finding: &_| {
        let case = failures.explain(finding, Some(&Effort::default()))?;
        let case = case.filter(|case| reproduces(scenario, &case.repro, &case.anomaly.signature()));
        Ok(case
            .map(|case| if found.is_seeded { case } else { counterexample::without_origin(case) }))
    };
    // A failure that cannot be shrunk and replayed with its signature counts as nondeterminism.
    let Some((_, Ok(Some(failure)))) = failures.save_each(&drafts, shrink).next() else {
        drafts.clear();
        return nondeterminism(&name, &format!("it first failed with {}", finding.anomaly));
    };
    describe(failure, &package)
}

/// Returns the report of a shrunk failure, whose paths are relative to `package`.
fn describe(failure: SavedFailure, package: &Path) -> String {
    let SavedFailure { case: counterexample, path: saved, .. } = failure;
    let title = explorer::trace::title(&counterexample.scenario, counterexample.mutant.as_deref());
    let mut section = Section::of_case(&title, &counterexample);
    section.fields = match &saved {
        Ok(file) => {
            let path = file.trim_prefix(package).display().to_string();
            let replay = replay_command(package, &path);
            let saved = Saved { path, is_known: !counterexample.is_saved_as(file), replay };
            vec![saved.field(), saved.replay_field()]
        }
        Err(error) => vec![field!("unsaved", "{error}")],
    };
    // Files saved in CI are discarded, so print the repro too.
    if saved.is_err() || repro::in_ci() {
        section.fields.push(Field::plain(counterexample.repro));
    }
    section.to_string()
}

/// Returns whether `text` is a repro for the heap engine that fails with `signature`.
fn reproduces(scenario: &dyn AnyScenario, text: &str, signature: &str) -> bool {
    let path = Path::new("repro");
    repro::header(path, text).is_ok_and(|header| header.engine.is_none())
        && scenario.replay(path, text, ReplayOptions::default()).is_ok_and(|replay| {
            let anomaly = replay.outcome.verdict.anomaly();
            replay.replayed == Replayed::Reproduces
                && anomaly.is_some_and(|anomaly| anomaly.signature() == signature)
        })
}

/// Returns the directory of the package under test: the nearest one that is not a fuzz package.
fn package() -> PathBuf {
    let start = std::env::var_os("CARGO_MANIFEST_DIR").map(PathBuf::from);
    let start = start.or_else(|| std::env::current_dir().ok()).unwrap_or_default();
    let is_fuzz_package = |manifest: &toml::Table| {
        let metadata = manifest.get("package").and_then(|package| package.get("metadata"));
        metadata.is_some_and(|metadata| metadata.get("cargo-fuzz").is_some())
    };
    let package = start.ancestors().find(|directory| {
        let manifest = fs::read_to_string(directory.join("Cargo.toml")).ok();
        manifest
            .and_then(|text| text.parse().ok())
            .is_some_and(|manifest| !is_fuzz_package(&manifest))
    });
    package.unwrap_or(&start).to_owned()
}

fn repro_root(package: &Path, options: &FuzzOptions) -> PathBuf {
    match &options.repros {
        Some(root) => std::path::absolute(root).unwrap_or_else(|_| root.clone()),
        None if repro::in_ci() || options.narrow.mutant.is_some() => {
            package.join("target/tribunal/repros")
        }
        None => package.join("tests/repros"),
    }
}

/// Returns the command that replays a repro: with the package's command line if it has one, and
/// otherwise with this fuzz target.
fn replay_command(package: &Path, path: &str) -> String {
    let main = fs::read_to_string(package.join("src/main.rs")).unwrap_or_default();
    let program = if main.contains("tribunal::main") {
        Cow::from("cargo run -- replay")
    } else {
        let target = std::env::current_exe().unwrap_or_default();
        let target = target.file_stem().unwrap_or_default().to_string_lossy();
        let target = shell_words::quote(&target);
        format!("cargo fuzz run -O --sanitizer none --no-trace-compares {target}").into()
    };
    let command = format!("{program} {}", shell_words::quote(path));
    let here = std::env::current_dir().and_then(fs::canonicalize).ok();
    if here == fs::canonicalize(package).ok() {
        return command;
    }
    format!("cd {} && {command}", shell_words::quote(&package.to_string_lossy()))
}
