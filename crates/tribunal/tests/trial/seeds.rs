//! The seed that a failure prints finds it again, and one seed runs once.

use super::{Keeps, folder, forgetful, panic_of};
use explorer::any::{CaseSource, Commands as _};
use explorer::{AnyScenario, Progress, Strategy as Search, repro};
use std::path::Path;
use std::process::Command;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU32, Ordering};
use tribunal::prelude::*;

/// Adds up its operations, and panics when the sum passes a limit. Logs every request.
struct Sum(u32);

/// The number of times that a node has started.
static STARTS: AtomicU32 = AtomicU32::new(0);

impl Node for Sum {
    type Config = ();
    type Op = u32;
    type Ret = ();
    type Msg = ();
    type Record = ();
    type Timer = ();

    fn new(_: NodeId, (): &()) -> Self {
        STARTS.fetch_add(1, Ordering::Relaxed);
        Self(0)
    }
    fn on_start(&mut self, _: &[()], _: &mut Cx<Self>) {}
    fn on_request(&mut self, request: RequestId, amount: u32, cx: &mut Cx<Self>) {
        self.0 += amount;
        tracing::info!(sum = self.0, "added\nit");
        tracing::debug!("a detail");
        assert!(self.0 < 10, "the sum is {}", self.0);
        cx.reply(request, ());
    }
    fn on_message(&mut self, _: NodeId, (): (), _: &mut Cx<Self>) {}
    fn on_timer(&mut self, (): (), _: &mut Cx<Self>) {}
}

struct Sums;

impl Scenario for Sums {
    type Node = Sum;

    fn name(&self) -> String {
        "sums".into()
    }
    fn shape(&self) -> Shape {
        Shape { nodes: 1, faults: Faults::NONE, ..Shape::default() }
    }
    fn op(&self) -> impl Strategy<Value = u32> {
        5..9u32
    }
    fn cluster(&self, _: &Shape) -> impl Strategy<Value = Vec<()>> {
        Just(vec![()])
    }
    fn check(&self, _: &Run<Sum>) -> Verdict {
        Verdict::Holds
    }
}

#[test]
#[ignore = "slow"]
fn the_token_of_every_strategy_gives_the_same_run() {
    let scenario = forgetful("tokens");
    for (strategy, campaign) in Search::ALL.iter().flat_map(|&s| [(s, None), (s, Some(7))]) {
        let budget = Budget { strategy, campaign, first: true, ..Budget::seeds(4_000) };
        let report = AnyScenario::explore(&scenario, &budget, &Progress::default());
        let finding = report.findings.first().unwrap_or_else(|| panic!("{strategy:?} missed it"));
        let counterexample = scenario.counterexample(
            CaseSource::Finding(finding, report.token(finding)),
            &budget.narrow,
            None,
        );
        let token =
            counterexample.expect("it repeats").expect("it fails").token().expect("an origin");
        assert_eq!(token, report.token(finding));
        let rerun = scenario.rerun(token, &Budget::seeds(1)).expect("a valid token");
        assert_eq!(rerun.counterexample.expect("it fails").digest, finding.digest, "{token}");
    }
}

/// Runs in a child process. Its first search must not see the seed that is meant for the second.
fn child() {
    let root = folder(&format!("child-{}", std::process::id()));
    tribunal::explore_with(&forgetful("first"), Budget::seeds(500), &root).assert_violated();
    let trial = tribunal::explore_with(&Sums, Budget::seeds(20), &root);
    println!("starts: {}", STARTS.load(Ordering::Relaxed));
    println!("{}", panic_of(|| trial.assert_holds()));
    let saved = repro::read(&repro::below(&root)[0]).expect("a repro");
    println!("origin: {:?}", repro::origin(&saved));
}

const CHILD: &str = "seeds::the_printed_command_fails_the_same_way_in_one_run";

/// Serializes the tests that call `run_child`, because every child writes the same page.
static PAGE: Mutex<()> = Mutex::new(());

fn run_child(variables: &[(&str, &str)]) -> String {
    let mut child = Command::new(std::env::current_exe().expect("this test"));
    child.args([CHILD, "--exact", "--include-ignored", "--nocapture"]).env_remove("RUST_LOG");
    let output = child.env("TRIAL_CHILD", "").envs(variables.iter().copied()).output();
    String::from_utf8(output.expect("it runs").stdout).expect("text")
}

fn line<'a>(text: &'a str, start: &str) -> &'a str {
    text.lines().find_map(|line| line.strip_prefix(start)).unwrap_or_else(|| panic!("{text}"))
}

#[test]
#[ignore = "slow"]
fn the_printed_command_fails_the_same_way_in_one_run() {
    if std::env::var_os("TRIAL_CHILD").is_some() {
        return child();
    }
    let _page = PAGE.lock();
    let found = run_child(&[]);
    let command = line(&found, "  rerun    ");
    assert!(
        command
            .ends_with(&format!(" --test trial -- {CHILD} --exact --include-ignored --nocapture")),
        "{command}"
    );
    let variables: Vec<_> = command.split(' ').map_while(|word| word.split_once('=')).collect();
    let [("TRIBUNAL_SEED", seed), ("TRIBUNAL_CALL", "2")] = variables[..] else {
        panic!("{command}")
    };
    assert!(line(&found, "  seed ").starts_with(seed) && line(&found, "origin: ").contains(seed));
    let again = run_child(&variables);
    assert!(again.contains("VIOLATED   panic: n0 panics at seeds.rs:"), "{again}");
    assert!(again.contains("starts: 1\n"), "{again}");
}

#[test]
fn a_single_seed_saves_its_case_outside_the_source_tree() {
    if std::env::var_os("TRIAL_CHILD").is_some() {
        let saved = explore(&Sums, Budget::seeds(1)).save();
        return println!(
            "\nsaved: {}",
            saved.expect("it fails").expect("it is writable").display()
        );
    }
    let package = folder("single-seed");
    let mut child = Command::new(std::env::current_exe().expect("this test"));
    child.args(["a_single_seed_saves_its_case_outside_the_source_tree", "--nocapture"]);
    child.envs([("TRIAL_CHILD", ""), ("TRIBUNAL_SEED", "0x1"), ("CI", "false")]);
    let output = child.env("CARGO_MANIFEST_DIR", &package).output().expect("it runs");
    let printed = String::from_utf8(output.stdout).expect("text");
    let saved = Path::new(line(&printed, "saved: "));
    assert!(
        saved.is_file()
            && saved.parent().is_some_and(|folder| folder.ends_with("tribunal/repros/sums"))
    );
    assert!(!package.join("tests").exists());
}

#[test]
#[ignore = "slow"]
fn log_lines_appear_with_node_and_time_and_change_nothing() {
    let _page = PAGE.lock();
    let (plain, logged) =
        (run_child(&[]), run_child(&[("RUST_LOG", "info"), ("TRIBUNAL_VERBOSE", "1")]));
    let logs: Vec<&str> = logged.lines().filter(|line| line.contains(" │ ")).collect();
    assert_eq!(logs.len(), 2, "{logged}");
    assert!(logs[1].ends_with(" ms │ n0: INFO trial::seeds: added\\nit sum=10"), "{logged}");
    assert!(!plain.contains(" │ "), "{plain}");
    assert_eq!(line(&plain, "  seed "), line(&logged, "  seed "));
    assert!(plain.contains("PANIC while handling 5 (from client 0)"), "{plain}");
    let page = std::fs::read_to_string(line(&logged, "  view     ")).expect("a page");
    assert!(page.contains("sum=10"));
}

#[test]
#[ignore = "slow"]
fn a_passing_sweep_prints_its_bound() {
    if std::env::var_os("TRIAL_CHILD").is_some() {
        let budget = Budget { strategy: Search::Sweep, ..Budget::seeds(3_000) };
        let scenario = Keeps { name: "swept", syncs: true };
        return tribunal::explore_with(&scenario, budget, &folder("swept")).assert_holds();
    }
    let mut child = Command::new(std::env::current_exe().expect("this test"));
    child
        .args(["a_passing_sweep_prints_its_bound", "--include-ignored", "--nocapture"])
        .env("TRIAL_CHILD", "");
    let printed = String::from_utf8(child.output().expect("it runs").stdout).expect("text");
    assert!(printed.contains("swept: exhausted: every schedule of "), "{printed}");
}
