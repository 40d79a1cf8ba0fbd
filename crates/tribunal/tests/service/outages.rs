//! A planted bug for each fault that only services have, and a correct version that holds.

#![expect(clippy::disallowed_types, reason = "one planted bug trusts the wall clock")]

use crate::{Ask, asks};
use std::collections::BTreeSet;
use std::io::{self, ErrorKind, Write as _};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::OnceLock;
use std::time::{Duration, Instant, SystemTime};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream, lookup_host};
use tokio::time::{sleep, timeout};
use tribunal::prelude::Verdict;
use tribunal::service::{Machine, Request};
use tribunal::{Failure, Trial};

#[derive(Clone, Copy, PartialEq)]
enum Bug {
    None,
    RetriesWithNewId,
    HasNoTimeout,
    GivesUpOnLookups,
    ResolvesOnce,
    CannotRepeatMigration,
    IgnoresOldData,
    HasNoFailover,
    TrustsWallClock,
}

/// Keeps a set of ids in a file. It answers each id with the size of the set.
async fn serve(address: SocketAddr, file: PathBuf, bug: Bug) -> io::Result<()> {
    let table = file.with_extension("table");
    if !file.exists() {
        match bug {
            Bug::CannotRepeatMigration => std::fs::create_dir(table)?,
            _ => std::fs::create_dir_all(table)?,
        }
        std::fs::write(&file, "")?;
    }
    let (listener, started) =
        (TcpListener::bind(address).await?, (Instant::now(), SystemTime::now()));
    loop {
        let (mut stream, _) = listener.accept().await?;
        let Ok(Ok(id)) = timeout(Duration::from_millis(100), stream.read_u8()).await else {
            continue;
        };
        let age = match bug {
            Bug::TrustsWallClock => started.1.elapsed().map_err(io::Error::other)?,
            _ => started.0.elapsed(),
        };
        assert!(age.abs_diff(started.0.elapsed()).as_secs() < 30, "the lease has expired");
        std::fs::File::options().append(true).open(&file)?.write_all(&[id])?;
        let count = BTreeSet::from_iter(std::fs::read(&file)?).len();
        let _gone = stream.write_u32(count as u32).await;
    }
}

fn start(machine: &Machine, bug: Bug) {
    let version = |name| {
        let file = machine.folder().join(name);
        move |address| serve(address, file.clone(), bug)
    };
    machine
        .upgrade(version("ids"), version(if bug == Bug::IgnoresOldData { "new" } else { "ids" }));
}

async fn add(host: &str, id: u8, bug: Bug) -> io::Result<u32> {
    static CACHE: OnceLock<SocketAddr> = OnceLock::new();
    let found = lookup_host((host, 7000))
        .await
        .and_then(|mut all| all.next().ok_or(ErrorKind::NotFound.into()));
    let address = match bug {
        Bug::GivesUpOnLookups => found.expect("the name always resolves"),
        Bug::ResolvesOnce => found.map(|address| *CACHE.get_or_init(|| address))?,
        _ => found?,
    };
    let mut stream = TcpStream::connect(address).await?;
    stream.write_u8(id).await?;
    stream.read_u32().await
}

/// Adds an id, and retries until a host answers.
async fn insist(hosts: &[&str], id: u8, bug: Bug) -> Result<u32, Failure> {
    let patience = Duration::from_millis(if bug == Bug::HasNoTimeout { 100_000 } else { 500 });
    for (attempt, host) in (0..60).zip(hosts.iter().cycle()) {
        let id = if bug == Bug::RetriesWithNewId { id + 100 * attempt.min(1) } else { id };
        match timeout(patience, add(host, id, bug)).await {
            Ok(Ok(count)) => return Ok(count),
            _ if bug == Bug::HasNoFailover => break,
            _ => sleep(Duration::from_millis(400)).await,
        }
    }
    Err(Failure::Info("no answer".into()))
}

/// Checks that every operation succeeds, and counts once.
async fn counts_once(trial: Trial, bug: Bug) -> Verdict {
    start(&trial.node("db"), bug);
    let ask = move |request: Request, _: Ask| insist(&["db"], request.id as u8, bug);
    let history = trial.requests(2, asks, ask).await;
    trial.heal().await;
    let operations = history.operations();
    let answered = operations
        .iter()
        .filter(|operation| matches!(operation.outcome, crate::Outcome::Ok(_)))
        .count();
    assert_eq!(answered, operations.len(), "an operation got no answer");
    assert_eq!(insist(&["db"], u8::MAX, Bug::None).await, Ok(answered as u32 + 1));
    Verdict::Holds
}

/// Declares a test that finds a bug with one kind of fault, and one of the correct code.
macro_rules! planted {
    ($($kind:ident: $faults:tt, $bug:ident, $signature:tt;)*) => {$(
        mod $kind {
            use super::*;

            #[tribunal::test(faults = $faults, calls = 6, call_timeout = "1m", shrink = false, expected = $signature)]
            async fn finds_its_bug(trial: Trial) -> Verdict {
                counts_once(trial, Bug::$bug).await
            }

            #[tribunal::test(faults = $faults, calls = 6, call_timeout = "1m", seeds = 16)]
            async fn spares_correct_code(trial: Trial) -> Verdict {
                counts_once(trial, Bug::None).await
            }
        }
    )*};
}

planted! {
    reset: "reset", RetriesWithNewId, "violated";
    half_open: "half_open", HasNoTimeout, "violated";
    dns: "dns", GivesUpOnLookups, "violated";
    new_address: "new_address", ResolvesOnce, "violated";
    early_crash: "early_crash", CannotRepeatMigration, "service / ended";
    upgrade: "upgrade", IgnoresOldData, "violated";
    clock_step: "clock_step", TrustsWallClock, "violated";
}

async fn two_servers(trial: Trial, bug: Bug) {
    for machine in trial.nodes("db", 2..=2) {
        let file = machine.folder().join("ids");
        let slow = move |address| {
            let file = file.clone();
            async move {
                sleep(Duration::from_millis(500)).await;
                serve(address, file, bug).await
            }
        };
        machine.upgrade(slow.clone(), slow);
    }
    let ask = move |request: Request, _: Ask| insist(&["db-1", "db-2"], request.id as u8, bug);
    sleep(Duration::from_secs(1)).await;
    trial.requests(2, asks, ask).await;
}

#[tribunal::test(
    faults = "upgrade",
    available_during = "upgrade",
    shrink = false,
    expected = "availability / failed operation"
)]
async fn a_rolling_upgrade_interrupts_a_client_without_failover(trial: Trial) {
    two_servers(trial, Bug::HasNoFailover).await;
}

#[tribunal::test(faults = "upgrade", available_during = "upgrade", call_timeout = "2s", seeds = 20)]
async fn a_rolling_upgrade_leaves_one_server_ready(trial: Trial) {
    two_servers(trial, Bug::None).await;
}

#[tribunal::test(faults = "none", seeds = 2)]
async fn a_body_injects_each_kind(trial: Trial) {
    let db = trial.node("db");
    start(&db, Bug::IgnoresOldData);
    let script = trial.script(async |_, Ask(id)| Ok(add("db", id, Bug::None).await?));
    let ask = async |id| {
        db.wait_for_port(7000).await;
        script.call(&db, Ask(id)).await.ok()
    };
    // Without this, each restart would switch versions.
    db.roll_back();
    db.reset_next_reply(None, 2);
    assert_eq!((ask(1).await, ask(2).await), (None, Some(2)));
    db.fail_lookups();
    assert_eq!(ask(3).await, None);
    db.restore_lookups();

    let mut stream = TcpStream::connect(db.address()).await.expect("it listens");
    db.reset_connections(None);
    assert_eq!(
        stream.read_u8().await.map_err(|error| error.kind()),
        Err(ErrorKind::ConnectionReset)
    );
    let mut stream = TcpStream::connect(db.address()).await.expect("it listens");
    db.silence_connections(None);
    assert!(timeout(Duration::from_secs(60), stream.read_u8()).await.is_err());

    let old = db.address();
    db.restart_at_new_address();
    assert_ne!(db.address(), old);
    assert_eq!(ask(3).await, Some(3));
    db.deploy();
    assert_eq!(ask(4).await, Some(1));
    db.roll_back();
    assert_eq!(ask(4).await, Some(4));
    db.wipe();
    assert_eq!(ask(5).await, Some(1));
}
