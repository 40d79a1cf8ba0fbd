//! Tests service trials: what they find, what they refuse, and that they are simulated.
//!
//! The template's service is tested here too. Everything is one test program, which starts itself
//! again for each trial and each case.

#![expect(clippy::disallowed_methods, reason = "a service reads its clocks")]

extern crate self as own_service;

#[path = "../../../../examples/templates/own-service/src/lib.rs"]
mod server;
pub use server::*;

#[path = "../../../../examples/templates/own-service/tests/trial.rs"]
mod trial;

mod attribute;
mod causes;
#[path = "../common/mod.rs"]
mod common;
#[cfg(all(feature = "images", target_os = "linux", target_arch = "x86_64"))]
mod containers;
mod contention;
mod crowds;
mod defaults;
mod depth;
mod drift;
mod duplicates;
mod edits;
mod effects;
mod error_replies;
mod evidence;
mod exits;
mod green;
mod hard_histories;
#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
mod instructions;
mod invariants;
mod limits;
mod long;
mod old_losses;
mod outages;
mod probes;
#[cfg(target_os = "linux")]
mod raw_calls;
mod replicas;
mod restarts;
mod schedules;
mod scripted_recovery;
mod scripts;
mod settings;
mod solo;
mod statics;
mod syscalls;
#[cfg(target_os = "linux")]
mod wall;
mod why;

use explorer::repro;
use service::KINDS;
use std::collections::BTreeSet;
use std::fs::File;
use std::io::Write as _;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tribunal::__private::{Attribute, BodyKind, run_trial};
use tribunal::prelude::{Deserialize, History, Outcome, Serialize, Strategy, Verdict};
use tribunal::{Client, Failure, Trial};

/// Creates the settings that `#[tribunal::test]` would pass, and asks for reports with details.
fn named(name: &'static str) -> Attribute {
    explorer::verbosity::enable();
    Attribute {
        seeds: 40,
        calls: Some(10),
        deadline_s: 300,
        faults: "crash,pause",
        repros: REPROS,
        shrink: false,
        // The time that shrinking takes depends on the host's load.
        shrink_runs: Some(5000),
        ..Attribute::new(name, env!("CARGO_MANIFEST_DIR"), BodyKind::Trial)
    }
}

/// Like [`named`], for a function without arguments.
fn plain(name: &'static str) -> Attribute {
    Attribute { body: BodyKind::Plain, allow_caught_panics: true, ..named(name) }
}

/// The directory for these tests' throwaway repros.
const REPROS: &str = concat!(env!("CARGO_TARGET_TMPDIR"), "/repros");

/// Deletes a test's saved cases, so that it must find its failure again.
fn forget(test: &Attribute) {
    // Only the test's own process deletes them. The processes that it starts have a role.
    if std::env::var_os("TRIBUNAL_ROLE").is_none() {
        let folder = repro::folder(Path::new(test.repros), test.name, None);
        let _gone = std::fs::remove_dir_all(folder);
    }
}

/// Runs a trial that must fail, and returns its report.
fn failure<F, Fut>(test: &Attribute, body: F) -> String
where
    F: Fn(Trial) -> Fut + Sync,
    Fut: Future<Output = Verdict>,
{
    forget(test);
    run_trial(test, body).expect_err("the test fails")
}

/// Answers each byte with the number of bytes that this incarnation has answered.
async fn count(address: SocketAddr) -> std::io::Result<()> {
    let answered = Arc::new(AtomicU32::new(0));
    let listener = TcpListener::bind(address).await?;
    loop {
        let (mut stream, _) = listener.accept().await?;
        let answered = answered.clone();
        tokio::spawn(async move {
            while let Ok(_asked) = stream.read_u8().await {
                stream.write_u32(1 + answered.fetch_add(1, Ordering::Relaxed)).await?;
                stream.flush().await?;
            }
            Ok::<_, std::io::Error>(())
        });
    }
}

/// Sends one request to [`count`], and returns its answer.
async fn counted(client: Client, _: Ask) -> Result<u32, Failure> {
    let mut stream = TcpStream::connect(client.server).await?;
    stream.write_u8(0).await?;
    stream.flush().await?;
    Ok(stream.read_u32().await?)
}

/// An operation with an arbitrary small value, which most tests ignore.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(crate = "tribunal::serde")]
struct Ask(u8);

fn asks() -> impl Strategy<Value = Ask> {
    (0..9u8).prop_map(Ask)
}

/// Checks that no number is returned twice. A crash breaks that, because the counter is in memory.
async fn no_number_twice(trial: Trial) -> Verdict {
    for machine in trial.nodes("counter", 1..=3) {
        machine.serve(count);
    }
    let ask = async |client: Client, op: Ask| Ok((client.server, counted(client, op).await?));
    let history = trial.clients(2, asks, ask).await;
    repeated(&history).map_or(Verdict::Holds, |(_, number)| {
        Verdict::violated("counter", "given twice", number.to_string())
    })
}

/// Returns the first response that equals an earlier one.
fn repeated<T: Ord>(history: &History<Ask, T>) -> Option<&T> {
    let mut seen = BTreeSet::new();
    history.operations().iter().find_map(|operation| match operation.outcome {
        Outcome::Ok(response) if !seen.insert(response) => Some(response),
        _ => None,
    })
}

/// Shrinking removes every fault, operation and node that the failure does not need.
#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn a_violation_is_made_small() {
    let test = named("service::a_violation_is_made_small");
    let test = Attribute { violated: true, shrink: true, ..test };
    let text = told(&test, no_number_twice);
    assert!(text.contains("shrunk to 1 node, 2 ops, 1 fault"), "{text}");
    assert!(text.contains("VIOLATED   given twice: 1"), "{text}");
    assert!(!text.contains("not exercised   two threads"), "{text}");
}

/// Runs a trial that must pass, and returns its report.
fn told<F, Fut>(test: &Attribute, body: F) -> String
where
    F: Fn(Trial) -> Fut + Sync,
    Fut: Future<Output = Verdict>,
{
    run_trial(test, body).unwrap_or_else(|why| panic!("{why}"))
}

/// Every kind of fault hits a call, in a service that always holds.
#[test]
#[ignore = "slow"]
fn every_kind_of_fault_meets_calls() {
    // The default kinds, and some that a test gets only by naming them.
    let faults = "delay,loss,cut,slow_link,crash,restart,crash_loop,pause,power_loss,failed_sync,\
                  full_disk,slow_sync,wall_offset,wall_drift,wall_jump,rate,client_crash,reboot,\
                  retry,duplicate_request";
    let test =
        Attribute { seeds: 200, faults, ..named("service::every_kind_of_fault_meets_calls") };
    let text = told(&test, async |trial: Trial| {
        for machine in trial.nodes("counter", 2..=3) {
            let log = machine.folder().join("log");
            machine.serve(move |address| {
                let log = log.clone();
                async move {
                    // Keep the disk busy, so that disk faults have calls to hit. Their errors are
                    // expected.
                    tokio::spawn(async move {
                        loop {
                            let _full = std::fs::write(&log, "x");
                            let _failed = File::open(&log).and_then(|f| f.sync_all());
                            tokio::time::sleep(Duration::from_millis(25)).await;
                        }
                    });
                    count(address).await
                }
            });
        }
        let history = trial.clients(3, asks, counted).await;
        trial.heal().await;
        assert!(history.operations().len() <= 10, "as many calls as were asked for");
        Verdict::Holds
    });
    assert!(text.contains("HOLDS"), "{text}");
    for kind in KINDS.iter() {
        let kind = kind.to_string().replace("cut", "partition");
        let (_, tally) = text.split_once(&format!("{kind} ")).expect(&text);
        assert!(!tally.starts_with("0/"), "{kind} never met a call: {text}");
    }
}

/// The first crash upgrades to a version whose data the old one cannot read. The second rolls back.
#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn a_version_that_cannot_be_rolled_back_is_found() {
    let test = named("service::a_version_that_cannot_be_rolled_back_is_found");
    let text = failure(&test, async |trial: Trial| {
        let machine = trial.node("server");
        let file = machine.folder().join("format");
        let version = |newest: usize| {
            let file = file.clone();
            move |address| {
                let file = file.clone();
                async move {
                    let found = std::fs::read(&file).map_or(0, |text| text.len());
                    if found > newest {
                        return Err(std::io::Error::other(format!("format {found} is unknown")));
                    }
                    File::create(&file)?.write_all(&vec![b'.'; newest])?;
                    count(address).await
                }
            }
        };
        machine.upgrade(version(1), version(2));
        trial.clients(2, asks, counted).await;
        Verdict::Holds
    });
    assert!(text.contains("format 2 is unknown"), "{text}");
}

/// Runs a node that misbehaves, and checks the report.
fn wrong(name: &'static str, node: fn() -> Result<(), String>, expected: &str) {
    let text = failure(&named(name), move |trial: Trial| async move {
        trial.node("wrong").serve(move |_| async move { node() });
        trial.clients(1, asks, counted).await;
        Verdict::Holds
    });
    assert!(text.contains(expected), "expected {expected:?}, got {text}");
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn a_node_that_panics_is_a_finding() {
    wrong("service::a_node_that_panics_is_a_finding", || panic!("no reason"), "panics at main.rs:");
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn a_node_that_ends_is_a_finding() {
    let found = "VIOLATED   ended: wrong exited unexpectedly: \"enough\"";
    wrong("service::a_node_that_ends_is_a_finding", || Err("enough".to_owned()), found);
}

/// A case that spins reaches the harness's limit in real time, which is not a violation.
#[test]
#[ignore = "slow"]
fn a_run_without_an_end_is_unknown() {
    let name = "service::a_run_without_an_end_is_unknown";
    let text =
        failure(&Attribute { seeds: 1, deadline_s: 1, ..named(name) }, async |trial: Trial| {
            trial.node("spins").serve(count);
            let spin = async |_: Client, _: Ask| -> Result<u32, Failure> {
                loop {
                    tokio::task::yield_now().await;
                }
            };
            trial.clients(1, asks, spin).await;
            Verdict::Holds
        });
    assert!(text.contains("UNKNOWN") && text.contains("real time"), "{text}");
}

/// A body that waits forever is ended by the virtual clock.
#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn a_body_without_an_end_is_a_finding() {
    let test = named("service::a_body_without_an_end_is_a_finding");
    let text = failure(&test, async |trial: Trial| {
        trial.node("counter").serve(count);
        trial.clients(1, asks, counted).await;
        tokio::time::sleep(Duration::from_secs(1_000_000)).await;
        Verdict::Holds
    });
    assert!(text.contains("VIOLATED   no end"), "{text}");
}

/// `RDRAND` bypasses the simulation, so two runs of a case differ.
#[test]
#[cfg(target_arch = "x86_64")]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
#[expect(unsafe_code, reason = "an instruction that only some processors have")]
fn nondeterminism_is_named() {
    let test = named("service::nondeterminism_is_named");
    let text = failure(&test, async |trial: Trial| {
        trial.node("counter").serve(count);
        let ask = async |_: Client, _: Ask| {
            assert!(is_x86_feature_detected!("rdrand"));
            let mut random = 0;
            // SAFETY: the processor has the instruction, as asserted above.
            unsafe { std::arch::x86_64::_rdrand32_step(&mut random) };
            Ok::<_, Failure>(random)
        };
        trial.clients(1, asks, ask).await;
        Verdict::Holds
    });
    assert!(text.contains("NONDETERMINISM   two runs of seed 0x"), "{text}");
    assert!(text.contains("ok "), "the event is named: {text}");
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn kinds_that_cannot_be_had_are_refused_by_name() {
    let test = named("service::kinds_that_cannot_be_had_are_refused_by_name");
    let text = failure(&Attribute { faults: "crash,reorder", ..test }, no_number_twice);
    assert!(text.contains("fault kind \"reorder\" is not available"), "{text}");
    assert!(text.contains("choose from delay, loss, partition"), "{text}");
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn a_body_that_never_asks_does_not_pass_under_faults() {
    let test = named("service::a_body_that_never_asks_does_not_pass_under_faults");
    let text = failure(&test, async |trial: Trial| {
        trial.node("counter").serve(count);
        Verdict::Holds
    });
    assert!(text.contains("UNKNOWN   crash hit no call"), "{text}");
}

/// Reads each request to its end, stores it in a file, optionally syncs, and answers.
async fn keep(address: SocketAddr, file: PathBuf, synced: bool) -> std::io::Result<()> {
    let listener = TcpListener::bind(address).await?;
    loop {
        let (mut stream, _) = listener.accept().await?;
        let mut told = String::new();
        if stream.read_to_string(&mut told).await.is_err() {
            continue;
        }
        let mut log = File::options().create(true).append(true).open(&file)?;
        log.write_all(told.as_bytes())?;
        if synced {
            log.sync_all()?;
        }
        let kept = std::fs::read_to_string(&file)?.len();
        let _gone = stream.write_all(kept.to_string().as_bytes()).await;
    }
}

/// Checks that stored data never shrinks, which holds if it is synced before the response.
async fn never_less(trial: Trial, synced: bool) -> Verdict {
    let machine = trial.node("log");
    let file = machine.folder().join("log");
    machine.serve(move |address| keep(address, file.clone(), synced));
    let tell = async |client: Client, _: Ask| -> Result<usize, Failure> {
        let mut stream = TcpStream::connect(client.server).await?;
        stream.write_all(b"x").await?;
        stream.shutdown().await?;
        let mut kept = String::new();
        stream.read_to_string(&mut kept).await?;
        Ok(kept.parse()?)
    };
    let history = trial.clients(1, asks, tell).await;
    let mut most = 0;
    for operation in history.operations() {
        if let Outcome::Ok(kept) = operation.outcome {
            if *kept <= most {
                return Verdict::violated("log", "less", format!("{kept} after {most}"));
            }
            most = *kept;
        }
    }
    Verdict::Holds
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn what_was_synced_outlives_a_power_loss() {
    let faults = "power_loss,crash,cut";
    let test = named("service::what_was_synced_outlives_a_power_loss");
    let text = told(&Attribute { seeds: 60, faults, ..test }, |trial| never_less(trial, true));
    assert!(text.contains("HOLDS"), "{text}");
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn what_was_not_synced_is_lost_by_a_power_loss_alone() {
    let test = named("service::what_was_not_synced_is_lost_by_a_power_loss_alone");
    let test = Attribute { seeds: 60, faults: "power_loss", violated: true, ..test };
    let text = told(&test, |trial| never_less(trial, false));
    assert!(text.contains("VIOLATED   less"), "{text}");
}

#[test]
#[ignore = "slow"]
fn what_was_written_outlives_a_crash() {
    let test = named("service::what_was_written_outlives_a_crash");
    let test = Attribute { seeds: 60, faults: "crash,restart,pause", ..test };
    let text = told(&test, |trial| never_less(trial, false));
    assert!(text.contains("HOLDS"), "{text}");
}

/// Two machines with different clock rates measure different durations.
#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn clocks_differ() {
    let test = named("service::clocks_differ");
    let test = Attribute { seeds: 60, faults: "rate,wall_offset", violated: true, ..test };
    let text = told(&test, async |trial: Trial| {
        trial.node("clock").serve(async |address| {
            let listener = TcpListener::bind(address).await?;
            loop {
                let (mut stream, _) = listener.accept().await?;
                let before = Instant::now();
                let _gone = stream.read_u8().await;
                stream.write_u64(before.elapsed().as_millis() as u64).await?;
            }
            #[expect(unreachable_code, reason = "it says what the loop may end with")]
            std::io::Result::Ok(())
        });
        let measure = async |client: Client, _: Ask| -> Result<(u64, u64), Failure> {
            let mut stream = TcpStream::connect(client.server).await?;
            let before = Instant::now();
            tokio::time::sleep(Duration::from_millis(400)).await;
            let took = before.elapsed().as_millis() as u64;
            stream.write_u8(0).await?;
            Ok((took, stream.read_u64().await?))
        };
        let history = trial.clients(1, asks, measure).await;
        for operation in history.operations() {
            if let Outcome::Ok((here, there)) = operation.outcome
                && there + 5 < *here
            {
                return Verdict::violated("clocks", "slow", format!("{there} ms for {here} ms"));
            }
        }
        Verdict::Holds
    });
    assert!(text.contains("VIOLATED   slow"), "{text}");
}

/// The trial's process inherits the test's standard error. So the end of that pipe shows that both
/// processes have exited.
#[test]
#[ignore = "slow"]
fn a_killed_trial_leaves_nothing_behind() {
    let room = Path::new(env!("CARGO_TARGET_TMPDIR")).join("killed");
    let _gone = std::fs::remove_dir_all(&room);
    std::fs::create_dir_all(&room).expect("a folder");
    let mut test = std::process::Command::new(std::env::current_exe().expect("this test"));
    test.args(["trial::what_is_acknowledged_is_there", "--exact", "--include-ignored"]);
    test.env("TMPDIR", &room).env("TRIBUNAL_SEEDS", "1000000");
    let mut test = test.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().expect("it starts");
    let mut stderr = test.stderr.take().expect("a pipe");
    std::thread::sleep(Duration::from_secs(2));
    test.kill().and_then(|()| test.wait()).expect("it ends");
    let (ended, end) = std::sync::mpsc::channel();
    std::thread::spawn(move || ended.send(std::io::copy(&mut stderr, &mut std::io::sink())));
    assert!(end.recv_timeout(Duration::from_secs(60)).is_ok(), "the trial is still running");
    assert!(room.read_dir().expect("the folder").next().is_none(), "files are left");
}

/// A power loss can leave half a line at the end of the template's log.
#[test]
fn the_template_keeps_a_put_that_follows_a_torn_line() -> std::io::Result<()> {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("torn-log");
    std::fs::create_dir_all(&folder)?;
    std::fs::write(folder.join("log"), "a 1 first\nb ")?;
    Store::open(&folder)?.put("b", 2, "second", Writes::First)?;
    let store = Store::open(&folder)?;
    assert_eq!((store.get("a"), store.get("b")), (Some(1), Some(2)));
    Ok(())
}

/// A server that logs from a thread of its own, through a subscriber of its own.
async fn logs_and_fails(trial: Trial) -> Verdict {
    trial.node("logger").serve(async |address| {
        let _installed = tracing_subscriber::fmt().with_writer(std::io::stderr).try_init();
        tokio::task::spawn_blocking(|| tracing::info!(port = 7000, "listening")).await?;
        count(address).await
    });
    trial.clients(1, asks, counted).await;
    Verdict::violated("logger", "always", "it fails")
}

#[test]
#[ignore = "slow"]
fn logs_appear_in_the_trace_and_leave_the_digest_alone() {
    const NAME: &str = "service::logs_appear_in_the_trace_and_leave_the_digest_alone";
    if std::env::var_os("TRIBUNAL_SEED").is_some() {
        return println!("{}", failure(&named(NAME), logs_and_fails));
    }
    let run = |variables: &[(&str, &str)]| {
        let mut test = std::process::Command::new(std::env::current_exe().expect("this test"));
        test.args([&NAME["service::".len()..], "--exact", "--include-ignored", "--nocapture"])
            .env_remove("RUST_LOG");
        let output = test.env("TRIBUNAL_SEED", "0x29").envs(variables.iter().copied()).output();
        let output = output.expect("it runs");
        [output.stdout, output.stderr].map(|bytes| String::from_utf8_lossy(&bytes).into_owned())
    };
    let line = |text: &str, start: &str| {
        let found = text.lines().find_map(|line| line.strip_prefix(start));
        found.unwrap_or_else(|| panic!("no {start:?} in {text}")).to_owned()
    };
    let ([plain, own], [logged, _]) = (run(&[]), run(&[("RUST_LOG", "service=info")]));
    assert!(own.contains("listening") && !plain.contains("listening"), "{own}{plain}");
    assert!(logged.contains(" ms │ logger: INFO service: listening port=7000"), "{logged}");
    assert_eq!(line(&plain, "  seed 0x29 "), line(&logged, "  seed 0x29 "));
    assert!(line(&plain, "  rerun    ").starts_with("TRIBUNAL_SEED=0x29 cargo test "), "{plain}");

    // `tribunal debug` runs the saved case in the test's own process.
    let saved = line(&logged.replace("  known    ", "  saved    "), "  saved    ");
    let saved = saved.trim_end_matches(", another case of this signature");
    let [debugged, _] = run(&[("TRIBUNAL_ROLE", "debug"), ("TRIBUNAL_ARGUMENTS", saved)]);
    assert_eq!(line(&debugged, "  verdict  "), "VIOLATED   always: it fails");
}
