//! `mark` and `buggify`, each proved by a planted bug.

use super::green::{once, reports};
use super::{asks, counted};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;
use tribunal::prelude::{Outcome, Verdict};
use tribunal::{Trial, buggify, mark};

/// Hands out numbers from a reserved block, which is too large for a trial to use up. With `bug`,
/// a new block starts one too low.
async fn serve(address: SocketAddr, bug: bool) -> std::io::Result<()> {
    let listener = TcpListener::bind(address).await?;
    let (mut next, mut left) = (1, 1000);
    loop {
        let (mut stream, _) = listener.accept().await?;
        if buggify("slow answer") {
            tokio::time::sleep(Duration::from_millis(3)).await;
        }
        if left == 0 || buggify("block is used up") {
            mark("new block");
            (next, left) = (next - u32::from(bug && next > 1), 1000);
        }
        let _gone = (stream.read_u8().await, stream.write_u32(next).await);
        (next, left) = (next + 1, left - 1);
    }
}

async fn numbers_grow(trial: Trial, bug: bool) -> Verdict {
    trial.node("server").serve(move |address| serve(address, bug));
    let history = trial.clients(1, asks, counted).await;
    let operations = history.operations();
    let numbers = operations.iter().filter_map(|operation| match operation.outcome {
        Outcome::Ok(number) => Some(*number),
        _ => None,
    });
    match numbers.is_sorted_by(|a, b| a < b) {
        true => Verdict::Holds,
        false => Verdict::violated("numbers", "given twice", "a block overlaps the last one"),
    }
}

#[test]
fn outside_a_trial_nothing_happens() {
    mark("ignored");
    assert!((0..1000).all(|_| !buggify("never")));
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn buggify_finds_a_bug_and_shrinks_to_one_call() {
    let test = super::named("service::probes::buggify_finds_a_bug_and_shrinks_to_one_call");
    let test = tribunal::__private::Attribute { faults: "pause", shrink: true, ..test };
    let text = super::failure(&test, |trial| numbers_grow(trial, true));
    assert!(text.contains("shrunk to 1 node, 2 ops, 0 faults"), "{text}");
    assert!(text.contains("FAULT buggify block is used up #2"), "{text}");
    assert_eq!(text.matches("FAULT").count(), 1, "{text}");
    assert!(text.contains("(new block)"), "{text}");
}

reports!(
    #[ignore = "slow"]
    marks_and_sites_are_counted, {faults: "pause"}, {marks: &["new block"]},
    |trial| numbers_grow(trial, false),
    ["HOLDS", "reached (cases): \"new block\" ", "fired (cases): \"block is used up\" "]);

reports!(a_required_mark_must_be_reached, {seeds: 3}, {marks: &["recovered"]},
    |trial| once(trial, async || mark("started")),
    ["UNKNOWN", "mark \"recovered\" was not reached", "\"recovered\" 0, \"started\" 3"]);

#[tribunal::test(seeds = 20, faults = "pause", marks = ["fired", "healed"])]
async fn buggify_fires_only_on_nodes_and_before_the_heal(trial: Trial) {
    let healed = Arc::new(AtomicBool::new(false));
    let seen = healed.clone();
    trial.node("server").serve(move |_| {
        let healed = seen.clone();
        async move {
            loop {
                match (healed.load(Relaxed), buggify("site")) {
                    (true, true) => panic!("it fired after the heal"),
                    (true, false) => mark("healed"),
                    (false, true) => mark("fired"),
                    (false, false) => {}
                }
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        }
    });
    let ask = async |_, _| {
        assert!(!buggify("site"));
        Ok(())
    };
    trial.clients(1, asks, ask).await;
    trial.heal().await;
    healed.store(true, Relaxed);
    tokio::time::sleep(Duration::from_secs(2)).await;
}

#[test]
#[ignore = "slow"]
fn a_search_with_a_time_budget_reports_every_signature() {
    const NAME: &str = "service::probes::a_search_with_a_time_budget_reports_every_signature";
    if std::env::var_os("TRIBUNAL_BUDGET").is_none() {
        let variables = [("TRIBUNAL_BUDGET", "10m"), ("TRIBUNAL_SEEDS", "48")];
        let (_, text) = super::common::rerun(NAME, &variables);
        return assert!(text.contains("1 passed"), "{text}");
    }
    let report = tribunal::__private::run_trial(&super::named(NAME), async |trial: Trial| {
        trial.node("server").serve(super::count);
        let calls = trial.clients(1, asks, counted).await.operations().len();
        Verdict::violated("calls", ["even", "odd"][calls % 2], "it always fails")
    });
    let text = report.expect_err("the trial fails");
    assert!(text.contains("VIOLATED   even") && text.contains("VIOLATED   odd"), "{text}");
}
