//! The saved case of a closure still fails after a harmless edit, and passes after the fix.
//!
//! The variable `EDIT` stands for a change of the source.

use crate::{Ask, asks, named};
use explorer::subject::{Cases as _, MAX_NEIGHBORS, SavedCase};
use explorer::{Replayed, repro};
use process_pool::test_program::{Search, TestProgram};
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicBool;
use std::time::Duration;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tribunal::__private::{Attribute, run_trial};
use tribunal::prelude::{Outcome, Verdict};
use tribunal::service::Request;
use tribunal::{Failure, Trial};

const HARMLESS: [&str; 4] = ["slow start", "log file", "metric", "ping"];

#[derive(Clone, Copy, PartialEq)]
enum Bug {
    SkipsSync,
    AnswersFirst,
    Truncates,
}

fn is_edited(edit: &str) -> bool {
    std::env::var_os("EDIT").is_some_and(|value| value == edit)
}

fn store(folder: &Path, count: u32, bug: Option<Bug>) -> io::Result<()> {
    let name = if bug == Some(Bug::Truncates) { "count" } else { "count.new" };
    let mut file = File::create(folder.join(name))?;
    file.write_all(count.to_string().as_bytes())?;
    file.sync_all()?;
    fs::rename(folder.join(name), folder.join("count"))?;
    if bug == Some(Bug::SkipsSync) { Ok(()) } else { File::open(folder)?.sync_all() }
}

/// Hands out tickets.
async fn serve(address: SocketAddr, folder: PathBuf, bug: Option<Bug>) -> io::Result<()> {
    if is_edited("slow start") {
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    let listener = TcpListener::bind(address).await?;
    loop {
        let (mut stream, _) = listener.accept().await?;
        if is_edited("log file") {
            let log = File::options().create(true).append(true).open(folder.join("access.log"));
            log?.write_all(b"request")?;
        } else if is_edited("metric") {
            UdpSocket::bind("127.0.0.1:0").await?.send_to(b"requests", "127.0.0.1:8125").await?;
        } else if is_edited("ping") {
            let _gone = stream.write_all(b"ping").await;
        }
        let text = fs::read_to_string(folder.join("count")).unwrap_or_default();
        let ticket = text.parse().unwrap_or(0) + 1;
        if bug != Some(Bug::AnswersFirst) {
            store(&folder, ticket, bug)?;
        }
        let _gone = stream.write_u32(ticket).await;
        if bug == Some(Bug::AnswersFirst) {
            store(&folder, ticket, bug)?;
        }
    }
}

async fn take_ticket() -> Result<u32, Failure> {
    let mut stream = TcpStream::connect("db:7000").await?;
    if is_edited("ping") {
        stream.read_u32().await?;
    }
    Ok(stream.read_u32().await?)
}

async fn tickets(trial: Trial, bug: Bug) -> Verdict {
    let (db, bug) = (trial.node("db"), (!is_edited("fix")).then_some(bug));
    let folder = db.folder();
    db.serve(move |address| serve(address, folder.clone(), bug));
    let history = trial.requests(1, asks, |_: Request, _: Ask| take_ticket()).await;
    let mut seen = BTreeSet::new();
    for operation in history.operations() {
        if matches!(operation.outcome, Outcome::Ok(ticket) if !seen.insert(*ticket)) {
            return Verdict::violated("tickets", "given twice", "two clients have one ticket");
        }
    }
    Verdict::Holds
}

/// Searches for a bug. A test saves and shrinks only a failure that it does not expect, so the runs
/// with `EDIT` expect none.
fn plant(name: &'static str, faults: &'static str, bug: Bug) {
    let is_saved = std::env::var_os("EDIT").is_some();
    let test =
        Attribute { faults, seeds: 200, violated: !is_saved, shrink: is_saved, ..named(name) };
    let report = run_trial(&test, |trial| tickets(trial, bug));
    assert!(report.as_ref().is_ok_and(|text| text.contains("given twice")), "{report:?}");
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn skips_sync() {
    plant("service::edits::skips_sync", "power_loss", Bug::SkipsSync);
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn answers_first() {
    plant("service::edits::answers_first", "crash", Bug::AnswersFirst);
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn truncates() {
    plant("service::edits::truncates", "crash", Bug::Truncates);
}

#[test]
#[ignore = "slow"]
fn saved_cases_outlive_harmless_edits() {
    for name in ["skips_sync", "answers_first", "truncates"] {
        let folder = &Path::new(env!("CARGO_TARGET_TMPDIR")).join("edits").join(name);
        let _gone = fs::remove_dir_all(folder);
        let test = TestProgram::own(&format!("service::edits::{name}"));
        let test = TestProgram { variables: vec![("EDIT".into(), "none".into())], ..test };
        let repros = Some(folder.clone());
        let search = Search { seeds: Some(500), first: true, repros, ..Search::default() };
        let searched = test.search(search, &AtomicBool::new(false)).unwrap();
        let [saved] = &repro::below(folder)[..] else { panic!("{}", searched.text) };

        let case = SavedCase::read(saved).unwrap();
        let check = |edit: &str| {
            let variables = vec![("EDIT".into(), edit.into())];
            TestProgram { variables, ..test.clone() }.check(&case, false, MAX_NEIGHBORS).unwrap()
        };
        for edit in HARMLESS {
            let checked = check(edit);
            assert_eq!(checked.replay.replayed, Replayed::Reproduces, "{name}, {edit}");
            println!("{name}, {edit}: needs a similar case: {}", checked.neighbor.is_some());
        }
        let fixed = check("fix").replay;
        let trace = fixed.story.join("\n");
        assert_ne!(fixed.replayed, Replayed::Reproduces, "{name}: {trace}");
        assert!(trace.contains("similar cases did not"), "{name}: {trace}");
    }
}
