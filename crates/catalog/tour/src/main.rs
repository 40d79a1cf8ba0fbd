//! The README's first command. It finds, shrinks and explains the bugs of three protocols.
//!
//! It leaves out the command line, the simulated kernel and most of the catalog, which take most
//! of the build.

use explorer::Exceptions as _;
use explorer::any::CaseSource;
use explorer::{AnyScenario, Budget, Effort, Progress, any::boxed, trace};

/// The most cases in which a bug must be found.
const MAX_CASES: u64 = 20_000;
/// The cases of the correct protocol. They all run, usually in a build without optimization.
const CORRECT_CASES: u64 = 2_000;

const INTRODUCTION: &str = "\
Tribunal runs a protocol on a simulated network. From a seed it generates a case: requests and
faults. It checks each run, and shrinks a failing case to the few steps that matter.

Each story below shows what the machines do, and simulated time runs downwards. `invoke` starts a
client's call, `ok` ends it, and ─▶ sends a message. A legend explains the other notation. Calls
keep their numbers when shrinking removes the others.";

const CRASH: &str = "\
1. A crash loses an acknowledged write

A server keeps its counters in memory. Watch a read return 0 after a write was acknowledged: the
linearizability checker sees only requests and replies, and finds no valid order for them.

  (Each restart begins a new incarnation. At HEAL, the simulator stops injecting faults.)";

const PARTITION: &str = "\
2. A partition records a patient's dose twice

An agent adds a dose to a record on a web server (origin) with a conditional PUT, and starts over
if the record has changed. Watch a partition drop the reply, so that the agent resends the PUT,
mistakes its own write for someone else's, and adds the dose again.

  (`Again` is the retry timer, and `nth` counts the doses. The partition breaks the connection
  under the reply.)";

const DUPLICATE: &str = "\
3. A duplicate request pays twice

A worker looks up a payment's idempotency key, credits the account if the key is unknown, and only
then stores the key. Watch both copies of one request pass the lookup, and both get credited.

  (`Unknown` means that the store does not have the key.)";

const FIX: &str = "\
4. A correct protocol holds

The correct payment protocol gets the same checks, under crashes, partitions and duplicates.";

/// Searches a naive protocol for the flaw that it is named for, and prints the shrunk failure.
fn show_bug(introduction: &str, scenario: &dyn AnyScenario) {
    println!("\n\n{introduction}\n");
    let focus = scenario.erased().focus().expect("a naive protocol has a focus");
    let budget = Budget { first: true, ..Budget::seeds(MAX_CASES) }.focused(focus);
    let report = scenario.explore(&budget, &Progress::default());
    let finding = report.findings.first().expect("the search finds the flaw");
    let seed = report.token(finding);
    let found = scenario
        .counterexample(
            CaseSource::Finding(finding, seed),
            &budget.narrow,
            Some(&Effort::default()),
        )
        .expect("the catalog is deterministic")
        .expect("a finding fails");

    let name = scenario.name();
    let flags = seed.flags(&budget.narrow).join(" ");
    println!("{}\n", found.story.join("\n"));
    println!("  VIOLATED   {}", found.anomaly.to_string().replace("; ", ";\n             "));
    println!("  seed       {seed}, case {} of the search", report.cases);
    println!("  shrunk     {} → {}", trace::size(found.before), trace::size(found.after));
    println!("  reproduce  cargo run -- explore {name} {flags} --shrink");
}

fn main() {
    println!("{INTRODUCTION}");
    show_bug(CRASH, &*boxed(scenarios::raft::single_server()));
    show_bug(PARTITION, &*boxed(scenarios::conditional_requests::retried()));
    show_bug(DUPLICATE, &*boxed(scenarios::idempotency::check_then_act()));

    println!("\n\n{FIX}\n");
    let correct = boxed(scenarios::idempotency::idempotency());
    let report = correct.explore(&Budget::seeds(CORRECT_CASES), &Progress::default());
    report.assert_holds();
    println!("  HOLDS      {}, in {} cases", correct.name(), report.cases);
    println!("\n`cargo test` runs Tribunal's own tests, and reuses this build.");
    println!("`cargo run -- init ../my-protocol` starts a protocol of your own.");
    println!("`cargo run --release` searches the whole catalog, after an optimized build.");
}
