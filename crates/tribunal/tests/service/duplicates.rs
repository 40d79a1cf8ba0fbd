//! Tests the faults `retry` and `duplicate_request`: which bugs they find, and how the history
//! records a request with several attempts.

use super::{Ask, asks, failure, named, told};
use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::sleep;
use tribunal::__private::Attribute;
use tribunal::prelude::{Outcome, Verdict};
use tribunal::{Failure, Request, Trial};

/// The key of each charge. The servers share it, as they would a database.
type Charges = Arc<Mutex<Vec<u32>>>;

/// Runs a payment server that looks a key up, waits, and charges the key if it was new. Only if
/// `atomic` does it look again before charging, which keeps concurrent attempts from both charging.
async fn serve(address: SocketAddr, charges: Charges, atomic: bool) -> io::Result<()> {
    let listener = TcpListener::bind(address).await?;
    loop {
        let (mut stream, _) = listener.accept().await?;
        let charges = charges.clone();
        tokio::spawn(async move {
            let key = stream.read_u32().await?;
            let is_new = || !charges.lock().expect("no panic").contains(&key);
            let was_new = is_new();
            sleep(Duration::from_millis(50)).await;
            if was_new && (!atomic || is_new()) {
                charges.lock().expect("no panic").push(key);
            }
            stream.write_u32(key).await
        });
    }
}

async fn pay(request: Request, _: Ask) -> Result<u32, Failure> {
    let mut stream = TcpStream::connect(request.client.server).await?;
    stream.write_u32(request.id).await?;
    Ok(stream.read_u32().await?)
}

/// Checks that no key is charged twice. Unless `shared`, each server has its own keys.
async fn charged_once(trial: Trial, atomic: bool, shared: bool) -> Verdict {
    let mut databases = vec![Charges::default()];
    for machine in trial.nodes("api", 1..=2) {
        if !shared {
            databases.push(Charges::default());
        }
        let charges = databases[databases.len() - 1].clone();
        machine.serve(move |address| serve(address, charges.clone(), atomic));
    }
    let history = trial.requests(2, asks, pay).await;
    trial.heal().await;
    let all = databases.iter().flat_map(|charges| charges.lock().expect("no panic").clone());
    let keys: Vec<u32> = all.collect();
    for operation in history.operations() {
        match (keys.iter().filter(|key| **key == operation.call).count(), operation.outcome) {
            (0, Outcome::Ok(_)) => return Verdict::violated("payments", "lost", "no charge"),
            (0 | 1, _) => {}
            _ => return Verdict::violated("payments", "charged twice", "one key"),
        }
    }
    Verdict::Holds
}

/// Asserts that these faults make `charged_once` find a double charge, and returns the report.
fn finds(name: &'static str, faults: &'static str, atomic: bool, shared: bool) -> String {
    let test = Attribute { faults, seeds: 200, shrink: true, ..named(name) };
    let text = failure(&test, |trial| charged_once(trial, atomic, shared));
    assert!(text.contains("VIOLATED   charged twice"), "{text}");
    text
}

#[test]
#[ignore = "slow"]
fn a_duplicate_finds_check_then_act() {
    let name = "service::duplicates::a_duplicate_finds_check_then_act";
    let text = finds(name, "duplicate_request", false, true);
    assert!(text.contains("1 op, 1 fault"), "{text}");
    assert!(text.contains("FAULT the client sends its request twice"), "{text}");
    assert!(text.contains("attempt 2 ─▶ api"), "{text}");
    assert_eq!(text.matches("invoke ").count(), 1, "{text}");
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn a_retry_finds_check_then_act() {
    let text = finds("service::duplicates::a_retry_finds_check_then_act", "retry", false, true);
    assert!(text.contains("1 op, 1 fault") && text.contains("the client retries"), "{text}");
}

#[test]
#[ignore = "slow"]
fn an_attempt_can_go_to_another_server() {
    let name = "service::duplicates::an_attempt_can_go_to_another_server";
    let text = finds(name, "duplicate_request", true, false);
    assert!(text.contains("2 nodes, 1 op, 1 fault"), "{text}");
}

#[test]
#[ignore = "slow"]
fn an_atomic_check_holds() {
    let faults = "duplicate_request,retry,crash,pause,client_crash";
    let test = Attribute { faults, ..named("service::duplicates::an_atomic_check_holds") };
    let text = told(&test, |trial| charged_once(trial, true, true));
    assert!(text.contains("HOLDS"), "{text}");
}

/// How each attempt has ended, by request id: `ok`, `fail`, `info`, or `dropped` if it has not
/// finished.
type Ends = Arc<Mutex<BTreeMap<u32, Vec<&'static str>>>>;

/// Runs operations whose value, as two digits in base 3, says how their attempts end: 0 is `ok`, 1
/// is `fail` and 2 is `info`. The low digit is for the first attempt, and the high one for later
/// attempts. Returns each operation's outcome in the history, with the ends of its attempts.
async fn scripted(trial: Trial) -> Vec<(&'static str, Vec<&'static str>)> {
    let _peers = trial.nodes("peer", 2..=2);
    let other = trial.node("other").address();
    let ends = Ends::default();
    let record = ends.clone();
    let first = Arc::new(Mutex::new(BTreeMap::new()));
    let ask = move |request: Request, Ask(script)| {
        let to_other = request.client.server == other;
        let was = *first.lock().expect("no panic").entry(request.id).or_insert(to_other);
        assert_eq!(was, to_other, "an attempt went to a machine of another name");
        let mut ends = record.lock().expect("no panic");
        let ends = ends.entry(request.id).or_default();
        ends.push("dropped");
        assert_eq!(ends.len(), request.attempt as usize);
        let record = record.clone();
        async move {
            sleep(Duration::from_millis(20)).await;
            let digit = if request.attempt == 1 { script % 3 } else { script / 3 };
            let (end, result) = match digit {
                0 => ("ok", Ok(())),
                1 => ("fail", Err(Failure::Fail("refused".into()))),
                _ => ("info", Err(Failure::Info("reset".into()))),
            };
            let mut ends = record.lock().expect("no panic");
            ends.entry(request.id).or_default()[request.attempt as usize - 1] = end;
            result
        }
    };
    let history = trial.requests(2, asks, ask).await;
    let mut ends = ends.lock().expect("no panic");
    let operations = history.operations().into_iter().map(|operation| {
        let outcome = match operation.outcome {
            Outcome::Ok(()) => "ok",
            Outcome::Fail => "fail",
            Outcome::Info => "info",
        };
        (outcome, ends.remove(&operation.call).expect("one operation for each request"))
    });
    operations.collect()
}

/// Some of those operations always fail without a reply, which looks like a stuck server.
const NO_SERVER: &[&str] = &["recovery"];

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn an_operation_fails_only_if_every_attempt_does() {
    let test = named("service::duplicates::an_operation_fails_only_if_every_attempt_does");
    let test = Attribute { faults: "duplicate_request,retry", seeds: 30, calls: Some(20), ..test };
    let test = Attribute { allow_unchecked: NO_SERVER, ..test };
    let text = told(&test, async |trial: Trial| {
        for (outcome, ends) in scripted(trial).await {
            match outcome {
                "ok" => assert!(ends.contains(&"ok"), "{ends:?}"),
                "fail" => assert!(ends.iter().all(|end| *end == "fail"), "{ends:?}"),
                _ => assert!(!ends.contains(&"ok") && ends.iter().any(|end| *end != "fail")),
            }
        }
        Verdict::Holds
    });
    assert!(text.contains("HOLDS"), "{text}");
}

/// Asserts that some case has an operation with the `wanted` outcome and ends of attempts. The
/// trial reports such an operation as a violation, which stops the search.
fn occurs(name: &'static str, faults: &'static str, wanted: (&str, [&str; 2])) {
    let test = Attribute { faults, seeds: 200, calls: Some(20), ..named(name) };
    let test = Attribute { allow_unchecked: NO_SERVER, ..test };
    let text = failure(&test, async |trial: Trial| {
        let operations = scripted(trial).await;
        match operations.iter().any(|(outcome, ends)| *outcome == wanted.0 && *ends == wanted.1) {
            true => Verdict::violated("attempts", "occurs", "as wanted"),
            false => Verdict::Holds,
        }
    });
    assert!(text.contains("VIOLATED   occurs"), "{text}");
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn a_retry_follows_an_error() {
    occurs("service::duplicates::a_retry_follows_an_error", "retry", ("ok", ["info", "ok"]));
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn a_refused_retry_leaves_the_outcome_unknown() {
    let name = "service::duplicates::a_refused_retry_leaves_the_outcome_unknown";
    occurs(name, "retry", ("info", ["dropped", "fail"]));
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn a_duplicate_outlives_the_answer() {
    let name = "service::duplicates::a_duplicate_outlives_the_answer";
    occurs(name, "duplicate_request", ("ok", ["ok", "ok"]));
}
