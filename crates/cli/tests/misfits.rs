//! Tests the exit codes for defective scenarios. If its first argument is `as-tribunal`, this test
//! program acts as the `tribunal` command line for those scenarios.

#[expect(dead_code, reason = "some helpers are for the built-in command line")]
mod common;

use checkers::Verdict;
use common::{Ran, command, run, scratch_dir, shown};
use explorer::serde::{Deserialize, Serialize};
use explorer::{AnyScenario, Run, Scenario, Shape};
use libtest_mimic::{Arguments, Trial};
use node::{Cx, Node, NodeId, RequestId};
use proptest::prelude::*;
use std::process::ExitCode;
use std::sync::atomic::{AtomicU64, Ordering};
use world::{FaultKind, Faults};

/// The defect of a scenario.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(crate = "explorer::serde")]
enum Misfit {
    /// Nodes share a counter that the engine does not control.
    Shares,
    /// A field of the operation is not serialized.
    Forgets,
    /// A node panics.
    Panics,
    /// The scenario panics while generating operations.
    Refuses,
    /// The scenario fails with ten different signatures.
    Varies,
    /// The scenario has no verdict for any case.
    Undecided,
    /// The scenario's only fault is a wrong wall clock, which no node reads.
    Unharmed,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
#[serde(crate = "explorer::serde")]
struct Ask {
    key: u8,
    #[serde(skip)]
    note: u8,
}

struct Odd(Misfit);

static SHARED: AtomicU64 = AtomicU64::new(0);

impl Node for Odd {
    type Config = Misfit;
    type Op = Ask;
    type Ret = u64;
    type Msg = ();
    type Record = ();
    type Timer = ();

    fn new(_: NodeId, config: &Misfit) -> Self {
        Self(*config)
    }

    fn on_start(&mut self, _: &[()], _: &mut Cx<Self>) {}

    fn on_request(&mut self, request: RequestId, op: Ask, cx: &mut Cx<Self>) {
        assert!(self.0 != Misfit::Panics || op.key != 7, "seven is too much");
        let shares = self.0 == Misfit::Shares;
        cx.reply(request, if shares { SHARED.fetch_add(1, Ordering::Relaxed) } else { 0 });
    }

    fn on_message(&mut self, _: NodeId, (): (), _: &mut Cx<Self>) {}

    fn on_timer(&mut self, (): (), _: &mut Cx<Self>) {}
}

impl Scenario for Odd {
    type Node = Self;

    fn name(&self) -> String {
        format!("{:?}", self.0).to_lowercase()
    }

    fn shape(&self) -> Shape {
        let only_clock = Faults::of(&[FaultKind::WallJump]);
        let faults = if self.0 == Misfit::Unharmed { only_clock } else { Faults::ALL };
        Shape { faults, ..Shape::default() }
    }

    fn op(&self) -> impl Strategy<Value = Ask> {
        let misfit = self.0;
        (0..10u8, 1..10u8).prop_map(move |(key, note)| {
            assert!(misfit != Misfit::Refuses, "this scenario makes no operations");
            Ask { key, note: if misfit == Misfit::Forgets { note } else { 0 } }
        })
    }

    fn cluster(&self, shape: &Shape) -> impl Strategy<Value = Vec<Misfit>> {
        Just(vec![self.0; shape.nodes.into()])
    }

    fn check(&self, run: &Run<Self>) -> Verdict {
        match run.case.calls.first().filter(|_| self.0 == Misfit::Varies) {
            Some(call) => Verdict::violated("odd", format!("key {}", call.op.key), "is first"),
            None if self.0 == Misfit::Undecided => Verdict::Unknown("it cannot tell".into()),
            None => Verdict::Holds,
        }
    }
}

fn registry() -> Vec<Box<dyn AnyScenario>> {
    use Misfit::{Forgets, Panics, Refuses, Shares, Undecided, Unharmed, Varies};
    let all = [Shares, Forgets, Panics, Refuses, Varies, Undecided, Unharmed];
    all.map(|misfit| Box::new(Odd(misfit)) as _).into()
}

fn main() -> ExitCode {
    let mut arguments = std::env::args_os();
    if arguments.nth(1).is_some_and(|first| first == "as-tribunal") {
        let arguments = std::iter::once("tribunal".into()).chain(arguments);
        return ExitCode::from(cli::run_from(&registry(), arguments));
    }
    let trials: [(&str, fn()); 7] = [
        ("no_search_exits_0_without_evidence", no_search_exits_0_without_evidence),
        ("no_case_passes_without_a_verdict", no_case_passes_without_a_verdict),
        ("every_signature_gets_a_case_that_replays", every_signature_gets_a_case_that_replays),
        ("nondeterminism_exits_75", nondeterminism_exits_75),
        ("an_op_that_does_not_round_trip_exits_64", an_op_that_does_not_round_trip_exits_64),
        ("a_panic_in_a_node_is_a_finding", a_panic_in_a_node_is_a_finding),
        ("a_panic_outside_of_nodes_exits_70", a_panic_outside_of_nodes_exits_70),
    ];
    let trials = trials.map(|(name, trial)| {
        Trial::test(name, move || {
            trial();
            Ok(())
        })
    });
    libtest_mimic::run(&Arguments::from_args(), trials.into()).exit_code()
}

fn tribunal(name: &str, arguments: &[&str]) -> Ran {
    let this = std::env::current_exe().expect("this test");
    run(command(this, &["as-tribunal"]).args(arguments).current_dir(scratch_dir(name)))
}

fn every_signature_gets_a_case_that_replays() {
    let saved = scratch_dir("varies_saved");
    let root = shown(&saved);
    let ran =
        tribunal("varies", &["explore", "varies", "--seeds", "300", "--repros", root]).exits(1);
    let lines = |word| ran.out.lines().filter(|line| line.starts_with(word)).count();
    assert_eq!(["  replay ", "  shrunk ", "  shrink "].map(lines), [10, 5, 5], "{}", ran.out);
    let cases = explorer::repro::below(&saved);
    assert_eq!(cases.len(), 10);
    for case in cases {
        tribunal("varies", &["replay", shown(&case)]).exits(1);
    }
}

fn no_search_exits_0_without_evidence() {
    for (words, reason) in [
        ("explore undecided --seeds 50", "it cannot tell"),
        ("explore undecided --seeds 100 --shard 1/2 --json", "it cannot tell"),
        ("explore unharmed --seeds 50", "no fault took effect"),
    ] {
        let ran = tribunal("evidence", &words.split(' ').collect::<Vec<_>>()).exits(2);
        assert!(ran.out.contains(reason), "{words}: {}", ran.out);
    }
    let known: Vec<_> = (0..10).map(|key| format!("--except=odd / key {key}")).collect();
    let words = ["explore", "varies", "--seeds", "300"].into_iter();
    let words: Vec<_> = words.chain(known.iter().map(String::as_str)).collect();
    let ran = tribunal("evidence", &words).exits(2);
    assert!(ran.out.contains("only ignored failures"), "{}", ran.out);
    tribunal("evidence", &["explore", "unharmed", "--seeds", "50", "--faults", "none"]).exits(0);
    for verb in ["explore", "power"] {
        assert_eq!(cli::run_from(&Vec::new(), ["tribunal", verb].map(Into::into)), 64, "{verb}");
    }
}

fn no_case_passes_without_a_verdict() {
    let saved = scratch_dir("undecided_saved");
    let root = shown(&saved);
    tribunal("undecided", &["explore", "varies", "--first", "--repros", root]).exits(1);
    let case = &explorer::repro::below(&saved)[0];
    let text = std::fs::read_to_string(case).expect("a case");
    let text = text.replace("varies", "undecided").replace("Varies", "Undecided");
    std::fs::write(case, text).expect("a case");
    for verb in ["replay", "shrink", "why"] {
        let ran = tribunal("undecided", &[verb, shown(case)]).exits(2);
        assert!(ran.out.contains("it cannot tell"), "{verb}: {}", ran.out);
    }
}

fn nondeterminism_exits_75() {
    tribunal("shares", &["explore", "shares", "--seeds", "50"])
        .exits(75)
        .complains(&["shares: seed 0x", "runs differently when run again: event "]);
    let json = tribunal("shares_json", &["explore", "shares", "--seeds", "50", "--json"]).exits(75);
    assert!(json.out.contains("\"broken\":\"seed 0x"), "{}", json.out);
}

fn an_op_that_does_not_round_trip_exits_64() {
    tribunal("forgets", &["explore", "forgets", "--seeds", "50"]).exits(64).complains(&[
        "forgets: seed 0x",
        "read back unchanged: calls: id ",
        "note: 0",
    ]);
}

fn a_panic_in_a_node_is_a_finding() {
    let ran = tribunal("panics", &["explore", "panics", "--seeds", "50"]).exits(1);
    assert_eq!(ran.err, "", "a panic that is a finding is told as one");
    let place = format!("panics at {}:", "misfits.rs");
    assert!(ran.out.contains(&place) && ran.out.contains("seven is too much"), "{}", ran.out);
    assert!(ran.out.contains("1 op, 0 faults"), "{}", ran.out);
}

/// Also covers a panic on a worker thread while the progress thread is running.
fn a_panic_outside_of_nodes_exits_70() {
    for jobs in ["1", "2"] {
        let arguments = ["explore", "refuses", "--seeds", "200", "--jobs", jobs];
        tribunal("refuses", &arguments)
            .exits(70)
            .mentions(&["this scenario makes no operations", "tribunal: internal error"]);
    }
}
