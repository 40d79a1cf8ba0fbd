//! Tests `agree` and `never_decreases`: they find damage that no client sees.

use super::green::{report, reports};
use super::{asks, count, counted};
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tribunal::__private::Attribute;
use tribunal::Trial;
use tribunal::prelude::Verdict;

/// Begins a new term at each start. Clients never learn of it.
async fn vote(address: SocketAddr, folder: PathBuf, syncs: bool) -> io::Result<()> {
    let path = folder.join("terms");
    let term = fs::read(&path).map_or(0, |terms| terms.len() as u64);
    tribunal::never_decreases("term", term);

    let mut file = File::options().create(true).append(true).open(&path)?;
    file.write_all(b".")?;
    if syncs {
        file.sync_all()?;
        File::open(&folder)?.sync_all()?;
    }
    tribunal::never_decreases("term", term + 1);
    count(address).await
}

async fn voters(trial: Trial, syncs: bool) -> Verdict {
    for machine in trial.nodes("voter", 2..=2) {
        let folder = machine.folder();
        machine.may_lose(1);
        machine.serve(move |address| vote(address, folder.clone(), syncs));
    }
    trial.clients(1, asks, counted).await;
    trial.heal().await;
    Verdict::Holds
}

reports!(a_forgotten_term_is_found, {faults: "power_loss", shrink: true}, {},
    async |trial| voters(trial, false).await,
    ["has 0, but had 1 at", ", before its restart", "INVARIANT term: 1 · ", "INVARIANT term: 0 · ",
     "  signature  invariant / term\n"]);

reports!(a_saved_term_holds_and_a_wipe_resets_it, {faults: "power_loss,crash,wipe", seeds: 24}, {},
    async |trial| voters(trial, true).await,
    ["HOLDS", "  invariants  compared (cases): \"term\" 24"]);

/// Each replica applies three entries. With `diverges`, the last differs between them.
async fn replicas(trial: Trial, diverges: bool) -> Verdict {
    for (replica, machine) in trial.nodes("replica", 2..=2).into_iter().enumerate() {
        machine.serve(move |address| async move {
            tokio::time::sleep(Duration::from_millis(replica as u64)).await;
            for index in 1..=3 {
                let term = if diverges && index == 3 { replica } else { 0 };
                tribunal::agree("applied entry", index, ("term", term));
            }
            tribunal::agree("own name", replica, replica);
            count(address).await
        });
    }
    trial.clients(1, asks, counted).await;
    Verdict::Holds
}

reports!(replicas_that_diverge_are_found, {faults: "none"}, {},
    async |trial| replicas(trial, true).await,
    [r#"applied entry: replica-2 has ("term", 1) for 3, but replica-1 had ("term", 0) at"#,
     r#"INVARIANT applied entry 3: ("term", 0)"#, r#"INVARIANT applied entry 3: ("term", 1)"#,
     "  signature  invariant / applied entry\n"]);

reports!(a_pass_names_an_invariant_that_compared_nothing, {faults: "none", seeds: 4}, {},
    async |trial| replicas(trial, false).await,
    ["HOLDS", r#"compared (cases): "applied entry" 4, "own name" 0"#,
     r#"not exercised   the invariant "own name""#]);

#[test]
fn outside_a_test_nothing_is_formatted_or_compared() {
    struct Unformatted;
    impl std::fmt::Debug for Unformatted {
        fn fmt(&self, _: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
            panic!("it is formatted")
        }
    }

    tribunal::agree("entry", Unformatted, Unformatted);
    tribunal::never_decreases("term", [2, 0]);
    tribunal::never_decreases("term", [1, 9]);
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn replicas_without_an_invariant_get_one_hint() {
    let test = super::named("service::invariants::replicas_without_an_invariant_get_one_hint");
    let report =
        report(&Attribute { seeds: 4, faults: "none", ..test }, |trial| peers(trial, false));
    assert!(report.contains("HOLDS"), "{report}");
    assert_eq!(report.matches(HINT).count(), 1, "{report}");
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn replicas_with_an_invariant_get_no_hint() {
    let test = super::named("service::invariants::replicas_with_an_invariant_get_no_hint");
    let report =
        report(&Attribute { seeds: 4, faults: "none", ..test }, |trial| peers(trial, true));
    assert!(report.contains("HOLDS") && !report.contains(HINT), "{report}");
}

const HINT: &str = "call `probe::agree`";

/// Runs two replicas, each of which sends a request to the first.
async fn peers(trial: Trial, has_invariant: bool) -> Verdict {
    let machines = trial.nodes("replica", 2..=2);
    let leader = machines[0].address();
    for machine in &machines {
        machine.serve(move |address| async move {
            if has_invariant {
                tribunal::agree("leader of a term", 1, leader);
            }
            tokio::spawn(async move {
                tokio::time::sleep(Duration::from_millis(1)).await;
                let mut stream = TcpStream::connect(leader).await?;
                stream.write_u8(0).await?;
                stream.read_u32().await
            });
            count(address).await
        });
    }
    trial.clients(1, asks, counted).await;
    Verdict::Holds
}
