//! The entry points for `cargo fuzz`: run a fuzzer's input as a case, and save a failure as a
//! repro.

mod evidence;

use checkers::Anomaly;
use explorer::{AnyScenario, CaseOptions, Drafts, Finding, Replayed, Scenario, repro, story};
use std::borrow::Cow;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;
use world::Seed;

/// The settings of [`fuzz_with`].
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct FuzzOptions {
    /// Restrictions on the cases, and the planted bug. Cases always run on the heap engine.
    pub narrow: CaseOptions,
    /// Signatures of known failures to ignore, so that the fuzzer can look for others.
    pub except: Vec<String>,
    /// The directory for repros. The default is the package's `tests/repros`, or its
    /// `target/tribunal/repros` in CI and with a planted bug.
    pub repros: Option<PathBuf>,
}

/// Runs a fuzzer's input as a case of `scenario`. This call is the whole body of a `cargo fuzz`
/// target:
///
/// ```text
/// #![no_main]
///
/// libfuzzer_sys::fuzz_target!(|bytes: &[u8]| tribunal::fuzz(&MyScenario, bytes));
/// ```
///
/// Every input is a valid case. Its bytes choose the faults and the timing, and seed the scenario's
/// own strategies for operations and configurations.
///
/// A failing case is shrunk, replayed and saved in `tests/repros`, like one that
/// [`explore`](crate::explore()) finds. Keep that file instead of libFuzzer's artifact, whose bytes
/// decode to another case when the scenario changes. Given the path of a repro, as in
/// `cargo fuzz run TARGET FILE.toml`, the target replays it.
///
/// # Panics
/// If the case fails, which is how a target reports a find. The message has the story of the shrunk
/// case, its file, and the command that replays it. Also if the target checks nothing: of each
/// 20,000 inputs of a scenario, one must pass after a successful operation and an effective fault,
/// and the first 500,000 must reach the scenario's marks.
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
    let replay = scenario.replay(path, text).map_err(|error| error.to_string())?;
    if let Some(anomaly) = replay.outcome.verdict.anomaly() {
        return Err(format!("{name}   VIOLATED   {anomaly}\n{}", replay.story.join("\n")));
    }
    if let Replayed::Drifted(why) = replay.replayed {
        return Err(format!("{}: drifted: {why}", path.display()));
    }
    eprintln!("{}: passes", path.display());
    Ok(())
}

/// Runs one input. Returns the report as an error if its case fails.
fn run(scenario: &dyn AnyScenario, bytes: &[u8], options: &FuzzOptions) -> Result<(), String> {
    let narrow = &options.narrow;
    let outcome = scenario.fuzz(bytes, narrow);
    let is_new = |anomaly: &&Anomaly| {
        !options.except.iter().any(|known| explorer::signature::matches(anomaly, known))
    };
    let Some(anomaly) = outcome.verdict.anomaly().filter(is_new) else {
        return evidence::add(scenario, narrow, &outcome);
    };
    let name = scenario.name();
    let headline = format!("{name}   VIOLATED   {anomaly}");
    let unsaved = |why| format!("{headline}\n  unsaved  {why}");
    let nondeterminism = || {
        format!(
            "{name}   NONDETERMINISM   an input fails ({anomaly}), but runs differently when run \
             again; use BTreeMap instead of HashMap, and take time and random numbers from `cx`"
        )
    };
    let again = scenario.fuzz(bytes, narrow);
    if again.digest != outcome.digest || !again.verdict.is_violated() {
        return Err(nondeterminism());
    }

    // Save the case before shrinking it. That can take a minute, and libFuzzer keeps no artifact
    // when it is interrupted.
    let case = scenario.bytes_text(bytes, narrow).map_err(unsaved)?;
    let digest = outcome.digest;
    let finding =
        Finding { index: 0, seed: Seed(0), digest, anomaly: anomaly.clone(), count: 1, case };
    let package = package();
    let root = repro_root(&package, options);
    let on_heap = CaseOptions { engine: None, ..narrow.clone() };
    let drafts = Drafts::new(&root, &name, &on_heap).despite_stale(scenario.erased());
    let _retried_after_shrinking = drafts.save(&finding);
    eprintln!("{name}: an input fails, shrinking its case");

    let exhibit = scenario.exhibit_bytes(bytes, narrow);
    let Some(exhibit) =
        exhibit.filter(|it| reproduces(scenario, &it.repro, &it.anomaly.signature()))
    else {
        drafts.clear();
        return Err(nondeterminism());
    };
    let mut lines = vec![
        format!("{name}   VIOLATED   {}", exhibit.anomaly),
        format!(
            "  found by the fuzzer · digest {} · shrunk to {}, {}",
            repro::hex(exhibit.small_digest),
            story::plural(exhibit.nodes, "node"),
            story::size(exhibit.after)
        ),
    ];
    lines.extend(exhibit.story.iter().cloned());

    let saved = drafts.replace(&exhibit);
    match &saved {
        Ok(path) => {
            let shown = path.strip_prefix(&package).unwrap_or(path).to_string_lossy();
            lines.push(match exhibit.is_saved_as(path) {
                true => format!("  saved    {shown}"),
                false => format!("  known    {shown}, another case of this signature"),
            });
            lines.push(format!("  replay   {}", replay_command(&package, &shown)));
        }
        Err(error) => lines.push(format!("  unsaved  {error}")),
    }
    // Files saved in CI are discarded, so print the repro too.
    if saved.is_err() || repro::in_ci() {
        lines.push(exhibit.repro);
    }
    Err(lines.join("\n"))
}

/// Returns whether `text` is a repro for the heap engine that fails with `signature`.
fn reproduces(scenario: &dyn AnyScenario, text: &str, signature: &str) -> bool {
    let path = Path::new("repro");
    repro::header(path, text).is_ok_and(|header| header.engine.is_none())
        && scenario.replay(path, text).is_ok_and(|replay| {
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
        manifest.and_then(|text| text.parse().ok()).is_some_and(|it| !is_fuzz_package(&it))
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
        format!("cargo fuzz run --sanitizer none {}", shell_words::quote(&target)).into()
    };
    let command = format!("{program} {}", shell_words::quote(path));
    let here = std::env::current_dir().and_then(fs::canonicalize).ok();
    if here == fs::canonicalize(package).ok() {
        return command;
    }
    format!("cd {} && {command}", shell_words::quote(&package.to_string_lossy()))
}
