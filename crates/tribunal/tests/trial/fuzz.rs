//! Nightly searches: from a fuzzer's bytes to a repro, with pseudo-random inputs in place of
//! libFuzzer, and tests with a time budget.

use super::bank::{self, INITIAL_BALANCE, Transfer, Transfers};
use super::{folder, panic_of};
use explorer::any::{Commands, ReplayOptions};
use explorer::{AnyScenario, Replayed, case_of_bytes, repro};
use node::mix;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use tribunal::prelude::*;
use tribunal::world::Seed;
use tribunal::{FuzzOptions, fuzz, fuzz_with};

const CAREFUL: Transfers = Transfers { careful: true };
const CARELESS: Transfers = Transfers { careful: false };

fn inputs() -> impl Iterator<Item = Vec<u8>> {
    (0..200u64).map(|input| (0..4 << (input % 8)).map(|at| mix(input, at) as u8).collect())
}

/// Returns the inputs on which `scenario` fails.
fn failing(scenario: &dyn AnyScenario) -> impl Iterator<Item = Vec<u8>> {
    inputs().filter(|bytes| scenario.fuzz(bytes, &CaseOptions::default()).verdict.is_violated())
}

fn first_failing(scenario: &dyn AnyScenario) -> Vec<u8> {
    failing(scenario).next().expect("a failing input")
}

fn saving_in(root: &Path) -> FuzzOptions {
    let mut options = FuzzOptions::default();
    options.repros = Some(root.to_owned());
    options
}

#[track_caller]
fn report(scenarios: &[&dyn AnyScenario], bytes: &[u8], options: &FuzzOptions) -> String {
    panic_of(|| fuzz_with(scenarios, bytes, options))
}

#[track_caller]
fn only_repro(root: &Path) -> (PathBuf, String) {
    let [path] = &repro::below(root)[..] else { panic!("{:?}", repro::below(root)) };
    (path.clone(), fs::read_to_string(path).expect("a repro"))
}

#[test]
fn a_correct_protocol_passes_with_operations_from_its_strategy() {
    for bytes in inputs().take(2).chain([vec![], vec![0; 999], vec![255; 999]]) {
        fuzz(&CAREFUL, &bytes);
        for call in case_of_bytes(&CAREFUL, &bytes, &CaseOptions::default()).calls {
            let Transfer(amount) = call.op;
            assert!((1..=INITIAL_BALANCE / 2).contains(&amount), "{amount}");
        }
    }
}

#[test]
fn a_find_is_shrunk_and_saved_once_per_signature() {
    let root = folder("fuzz-find");
    let mut inputs = failing(&CARELESS);
    let mut next = || report(&[&CARELESS], &inputs.next().expect("an input"), &saving_in(&root));
    let first = next();
    let (path, text) = only_repro(&root);
    assert!(first.starts_with("naive::transfers   VIOLATED"), "{first}");
    assert!(first.contains("  saved    ") && path.starts_with(root.join("naive/transfers")));
    let case = repro::parse(&CARELESS, &path, &text).expect("an ordinary repro").case;
    assert_eq!((case.calls.len(), case.faults.len()), (1, 1));
    replay(&CARELESS, &path);

    assert!(next().contains(&*path.file_name().expect("a name").to_string_lossy()));
    assert_eq!(only_repro(&root), (path, text));
}

#[test]
#[ignore = "slow"]
fn a_saved_case_is_not_overwritten_and_counts_only_while_it_fails() {
    let (root, bytes) = (folder("fuzz-known"), first_failing(&CARELESS));
    report(&[&CARELESS], &bytes, &saving_in(&root));
    let (path, text) = only_repro(&root);

    let fixed = text.replace("status = \"open\"", "status = \"fixed\"");
    fs::write(&path, &fixed).expect("a file");
    report(&[&CARELESS], &bytes, &saving_in(&root));
    assert_eq!(only_repro(&root), (path.clone(), fixed));

    fs::remove_file(&path).expect("a file");
    let stale = text.replace("careful = false", "careful = true");
    assert_ne!(stale, text);
    fs::write(path.with_file_name("stale.toml"), stale).expect("a file");
    assert!(!report(&[&CARELESS], &bytes, &saving_in(&root)).contains("stale.toml"));
    replay(&CARELESS, &path);
}

#[test]
fn the_first_byte_selects_a_scenario_and_known_signatures_are_ignored() {
    let (root, bytes) = (folder("fuzz-several"), first_failing(&CARELESS));
    let (both, mut options): ([&dyn AnyScenario; 2], _) = ([&CAREFUL, &CARELESS], saving_in(&root));
    fuzz_with(&both, &[], &options);
    fuzz_with(&both, &[&[2], &bytes[..]].concat(), &options);
    let careless = [&[3], &bytes[..]].concat();
    report(&both, &careless, &options);
    let (path, text) = only_repro(&root);
    options.except.push(repro::parse(&CARELESS, &path, &text).expect("a repro").signature);
    fuzz_with(&both, &careless, &options);
}

#[test]
fn a_repro_that_cannot_be_saved_is_printed() {
    let file = repro::write(&folder("fuzz-unsaved").join("file"), "").expect("a file");
    let report = report(&[&CARELESS], &first_failing(&CARELESS), &saving_in(&file));
    assert!(report.contains("  unsaved  "), "{report}");
    let text = &report[report.find("\n# ").expect("a repro")..];
    let replay =
        Commands::replay(&CARELESS, &file, text, ReplayOptions::default()).expect("a repro");
    assert_eq!(replay.replayed, Replayed::Reproduces);
}

/// The careful bank, with another check.
struct Checked(fn(&Run<bank::Bank>) -> Verdict);

impl Scenario for Checked {
    type Node = bank::Bank;

    fn name(&self) -> String {
        "checked".into()
    }
    fn shape(&self) -> Shape {
        Scenario::shape(&CAREFUL)
    }
    fn op(&self) -> impl Strategy<Value = Transfer> {
        CAREFUL.op()
    }
    fn cluster(&self, shape: &Shape) -> impl Strategy<Value = Vec<bank::Config>> {
        Just(vec![bank::Config { careful: true }; shape.nodes.into()])
    }
    fn check(&self, run: &Run<bank::Bank>) -> Verdict {
        self.0(run)
    }
}

#[test]
fn a_panic_is_a_find() {
    let (root, scenario) = (folder("fuzz-panic"), Checked(|_| panic!("planted")));
    assert!(report(&[&scenario], &[], &saving_in(&root)).contains("planted"));
    replay(&scenario, only_repro(&root).0);
}

fn is_scheduled(run: &Run<bank::Bank>) -> bool {
    run.case.seed.0 >> 48 == 0x5ced
}

#[test]
fn a_scheduled_find_has_a_seed_that_repeats_it() {
    let scenario = Checked(|run| {
        assert!(!is_scheduled(run), "planted");
        Verdict::Holds
    });
    let root = folder("fuzz-scheduled");
    let report = report(&[&scenario], &[], &saving_in(&root));
    let seed = &repro::origin(&only_repro(&root).1).expect("an origin")[1];
    assert!(report.contains(&format!("seed {seed}")), "{report}");
    let rerun = scenario.rerun(seed.parse().expect("a seed"), &Budget::seeds(1));
    assert!(rerun.expect("it runs").counterexample.is_some());
}

#[test]
#[ignore = "slow"]
fn the_shortest_inputs_reach_every_kind_of_fault() {
    static DRAWN: Mutex<Faults> = Mutex::new(Faults::NONE);
    let scenario = Checked(|run| {
        let mut drawn = DRAWN.lock().expect("no panic");
        *drawn = drawn.and(run.case.drawn());
        Verdict::Holds
    });
    for byte in 0..40 {
        fuzz(&scenario, &[byte]);
    }
    let fuzzed = *DRAWN.lock().expect("no panic");
    scenario.explore(&Budget::seeds(500), &Default::default());
    assert_eq!(fuzzed, *DRAWN.lock().expect("no panic"));
}

/// The budget of a search with one scheduled case.
fn one_scheduled_case() -> Budget {
    Budget { only: Some(Seed(0x5ced << 48)), ..Budget::seeds(1) }
}

#[test]
fn a_scheduled_run_that_disagrees_with_its_replay_is_reported() {
    static FAILED: AtomicBool = AtomicBool::new(false);
    // It fails the checks for an early end, and then the first one at the real end.
    let scenario = Checked(|run| {
        let is_over = run.case.end_at == run.case.heal_at + Scenario::shape(&CAREFUL).deadline;
        assert!(!is_scheduled(run) || FAILED.fetch_or(is_over, Ordering::Relaxed), "only once");
        Verdict::Holds
    });
    let broken = scenario.explore(&one_scheduled_case(), &Default::default()).broken;
    assert!(broken.expect("a disagreement").to_string().contains("only once"));

    FAILED.store(false, Ordering::Relaxed);
    let report = report(&[&scenario], &[], &saving_in(&folder("fuzz-disagrees")));
    assert!(report.contains("NONDETERMINISM") && report.contains("only once"), "{report}");
}

#[test]
fn a_check_that_panics_before_the_real_end_is_no_disagreement() {
    let scenario = Checked(|run| {
        assert_eq!(run.case.end_at, run.case.heal_at + Scenario::shape(&CAREFUL).deadline);
        Verdict::Holds
    });
    let report = scenario.explore(&one_scheduled_case(), &Default::default());
    assert_eq!((report.cases, report.findings.len(), report.broken), (1, 0, None));
}

#[test]
fn a_failure_that_does_not_repeat_is_not_saved() {
    static FAILED: AtomicBool = AtomicBool::new(false);
    let scenario = Checked(|_| match FAILED.swap(true, Ordering::Relaxed) {
        false => panic!("only once"),
        true => Verdict::Holds,
    });
    let root = folder("fuzz-flaky");
    assert!(report(&[&scenario], &[], &saving_in(&root)).contains("NONDETERMINISM"));
    assert_eq!(repro::below(&root), [] as [PathBuf; 0]);
}

/// Runs this test program as `cargo fuzz run` runs a target. Returns its error output if it fails.
fn run_target(package: &Path, input: &str, ci: &str) -> Option<String> {
    let mut target = Command::new(std::env::current_exe().expect("this test"));
    target.args([
        "--exact",
        "--include-ignored",
        "--nocapture",
        "fuzz::the_printed_command_replays_the_repro",
        input,
    ]);
    target.env("FUZZ_INPUT", input).env("CARGO_MANIFEST_DIR", package.join("fuzz")).env("CI", ci);
    let output = target.current_dir(package).output().expect("this test runs");
    (!output.status.success()).then(|| String::from_utf8_lossy(&output.stderr).into_owned())
}

#[test]
#[ignore = "slow"]
fn the_printed_command_replays_the_repro() {
    if let Some(input) = std::env::var_os("FUZZ_INPUT") {
        return fuzz(&CARELESS, &fs::read(input).expect("an input"));
    }
    let package = folder("fuzz-package");
    let write = |name: &str, content: &[u8]| {
        let path = package.join(name);
        fs::create_dir_all(path.parent().expect("a directory")).expect("a directory");
        fs::write(path, content).expect("a file");
    };
    write("Cargo.toml", include_bytes!("../../../../examples/templates/own-protocol/Cargo.toml"));
    write(
        "fuzz/Cargo.toml",
        include_bytes!("../../../../examples/templates/own-protocol/fuzz/Cargo.toml"),
    );
    write("crash", &first_failing(&CARELESS));
    let command = |report: &str| {
        let command = report.lines().find_map(|line| line.strip_prefix("  replay   "));
        command.unwrap_or_else(|| panic!("{report}")).to_owned()
    };

    // Without a command line, the target itself replays the repro.
    let found = run_target(&package, "crash", "").expect("a find");
    let (path, text) = only_repro(&package.join("tests/repros"));
    let printed = command(&found);
    assert!(
        printed.starts_with("cargo fuzz run -O --sanitizer none --no-trace-compares trial-"),
        "{printed}"
    );
    let argument = printed.rsplit(' ').next().expect("a path").trim_matches('\'');
    assert_eq!(package.join(argument), path);
    let again = run_target(&package, argument, "").expect("the same failure");
    let headline =
        |text: &str| text.lines().find(|line| line.contains("VIOLATED")).map(str::to_owned);
    assert_eq!(headline(&again).expect("a headline"), headline(&found).expect("a headline"));
    assert!(!again.contains("shrinking"), "{again}");
    write("fixed.toml", text.replace("careful = false", "careful = true").as_bytes());
    assert_eq!(run_target(&package, "fixed.toml", ""), None);
    let other = run_target(&package, "Cargo.toml", "").expect("an error");
    assert!(other.contains("not a saved case"), "{other}");

    // In CI the repro is printed, and saved outside the source tree.
    write("src/main.rs", include_bytes!("../../../../examples/templates/own-protocol/src/main.rs"));
    let found = run_target(&package, "crash", "true").expect("a find");
    let (path, text) = only_repro(&package.join("target/tribunal/repros"));
    let printed = command(&found);
    let argument = printed.strip_prefix("cargo run -- replay ").expect("the command line");
    assert_eq!(package.join(argument.trim_matches('\'')), path);
    assert!(found.contains(&text), "{found}");
}

#[test]
fn a_search_with_a_time_budget_saves_every_signature() {
    let scenario = Checked(|run| {
        let class = if run.case.calls.len().is_multiple_of(2) { "even" } else { "odd" };
        Verdict::violated("calls", class, "planted")
    });
    if let Some(root) = std::env::var_os("NIGHTLY_REPROS") {
        return tribunal::explore_with(&scenario, Budget::seeds(1), root.as_ref()).assert_holds();
    }
    let root = folder("fuzz-nightly");
    let mut test = Command::new(std::env::current_exe().expect("this test"));
    test.args([
        "--exact",
        "--include-ignored",
        "fuzz::a_search_with_a_time_budget_saves_every_signature",
    ]);
    test.env("NIGHTLY_REPROS", &root).env("TRIBUNAL_BUDGET", "1h").env("TRIBUNAL_SEEDS", "100");
    let output = test.output().expect("this test runs");
    assert!(!output.status.success());
    let printed = String::from_utf8(output.stdout).expect("text");
    let saved = repro::below(&root);
    assert_eq!(saved.len(), 2, "{saved:?}");
    for path in &saved {
        replay(&scenario, path);
        let text = repro::read(path).expect("a repro");
        let seed = &repro::origin(&text).expect("an origin")[1];
        assert!(
            printed.contains(&format!("rerun    TRIBUNAL_SEED={seed} cargo test")),
            "{printed}"
        );
        let rerun = scenario.rerun(seed.parse().expect("a seed"), &Budget::seeds(1));
        let found = rerun.expect("it runs").counterexample.expect("it fails").anomaly;
        assert!(repro::parse(&scenario, path, &text).expect("a repro").matches(&found));
    }
}
