//! Tests the parts of a search that reach rare states: quiet gaps, the sweep of call sites, and
//! cascades of faults. Each has a planted bug that it must find, and a twin that must hold.

use crate::green::reports;
use crate::{asks, count, counted};
use std::fs::{self, File};
use std::io;
use std::net::SocketAddr;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::time::Duration;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{Instant, sleep, timeout};
use tribunal::checkers::linearizable;
use tribunal::checkers::models::{Stack, StackOp, StackRet};
use tribunal::prelude::{Just, Verdict, prop_oneof};
use tribunal::service::sequence;
use tribunal::{Client, Trial};

/// How long the counter keeps its value without a request, if it has the bug.
const EXPIRY: Duration = Duration::from_secs(600);

/// Counts requests, and forgets the count when it has been idle for `expiry`.
async fn count_until_idle(address: SocketAddr, expiry: Duration) -> io::Result<()> {
    let listener = TcpListener::bind(address).await?;
    let mut answered = 0;
    loop {
        let Ok(accepted) = timeout(expiry, listener.accept()).await else {
            answered = 0;
            continue;
        };
        let (mut stream, _) = accepted?;
        if stream.read_u8().await.is_ok() {
            answered += 1;
            let _gone = stream.write_u32(answered).await;
        }
    }
}

async fn counts_on(trial: Trial, expiry: Duration) -> Verdict {
    trial.node("counter").serve(move |address| count_until_idle(address, expiry));
    match crate::repeated(&trial.clients(2, asks, counted).await) {
        Some(number) => Verdict::violated("counter", "given twice", number.to_string()),
        None => Verdict::Holds,
    }
}

reports!(a_quiet_gap_lets_an_expiry_run, {faults: "none", seeds: 200, shrink: true}, {},
    async |trial| counts_on(trial, EXPIRY).await,
    ["given twice: 1", "2 ops, 0 faults"]);

reports!(a_pass_states_its_longest_gap, {faults: "none", seeds: 100}, {},
    async |trial| counts_on(trial, 100 * EXPIRY).await,
    ["HOLDS", " quiet gaps of up to 2h "]);

reports!(a_fault_period_leaves_no_gaps, {faults: "none", seeds: 200},
    {fault_period: Some(Duration::from_secs(5))},
    async |trial| counts_on(trial, EXPIRY).await,
    ["HOLDS"]);

reports!(a_busy_service_gets_only_short_gaps, {faults: "none", seeds: 60}, {},
    async |trial: Trial| {
        trial.node("counter").serve(async |address| {
            tokio::spawn(async {
                for _ in 0..EXPIRY.as_millis() {
                    sleep(Duration::from_millis(1)).await;
                }
                panic!("an idle period has cost millions of system calls");
            });
            count(address).await
        });
        trial.clients(2, asks, counted).await;
        Verdict::Holds
    },
    ["HOLDS", " of up to "]);

/// The request that removes the last record of the stack. Any other byte is a record to add.
const POP: u8 = 0;

#[derive(Clone, Copy, PartialEq, Eq)]
enum StackBug {
    /// A pop goes on after a failed sync, and the next push leaves a hole.
    IgnoresFailedPop,
    /// A start replaces the file although the new one has not been synced.
    IgnoresFailedRewrite,
}

/// Serves a stack of bytes in a file, where a zero ends the stack. After an error it stops, so that
/// a restart reads the file again.
async fn serve_stack(address: SocketAddr, path: PathBuf, bug: Option<StackBug>) -> io::Result<()> {
    let mut records = fs::read(&path).unwrap_or_default();
    records.truncate(records.iter().position(|record| *record == POP).unwrap_or(records.len()));
    let file = rewrite(&path, &records, bug)?;

    let listener = TcpListener::bind(address).await?;
    loop {
        let (mut stream, _) = listener.accept().await?;
        let Ok(request) = stream.read_u8().await else { continue };
        let mut reply = POP;
        if request != POP {
            file.write_all_at(&[request], records.len() as u64)?;
            file.sync_all()?;
            records.push(request);
        } else if let Some(last) = records.len().checked_sub(1) {
            file.set_len(last as u64)?;
            match file.sync_all() {
                Err(_) if bug == Some(StackBug::IgnoresFailedPop) => continue,
                synced => synced?,
            }
            reply = records.remove(last);
        }
        let _gone = stream.write_u8(reply).await;
    }
}

/// Replaces a file durably.
fn rewrite(path: &Path, bytes: &[u8], bug: Option<StackBug>) -> io::Result<File> {
    let temporary = path.with_extension("new");
    let file = File::create(&temporary)?;
    file.write_all_at(bytes, 0)?;
    match file.sync_all() {
        Err(_) if bug == Some(StackBug::IgnoresFailedRewrite) => {}
        synced => synced?,
    }
    fs::rename(temporary, path)?;
    File::open(path.parent().expect("a folder"))?.sync_all()?;
    Ok(file)
}

async fn keeps_its_stack(trial: Trial, bug: Option<StackBug>) -> Verdict {
    let machine = trial.node("stack");
    let path = machine.folder().join("records");
    machine.serve(move |address| serve_stack(address, path.clone(), bug));

    let op =
        |nth| prop_oneof![2 => Just(StackOp::Push(u64::from(nth) + 1)), 1 => Just(StackOp::Pop)];
    let ask = async |client: Client, op| {
        let mut stream = TcpStream::connect(client.server).await?;
        stream.write_u8(if let StackOp::Push(record) = op { record as u8 } else { POP }).await?;
        Ok(match (op, stream.read_u8().await?) {
            (StackOp::Push(_), _) => StackRet::Done,
            (_, POP) => StackRet::Empty,
            (_, record) => StackRet::Value(record.into()),
        })
    };
    linearizable(&Stack::new(), &trial.clients(2, move || sequence(op), ask).await)
}

reports!(the_sweep_fails_one_particular_sync, {faults: "", seeds: 200, calls: None}, {},
    async |trial| keeps_its_stack(trial, Some(StackBug::IgnoresFailedPop)).await,
    ["not linearizable", "seed 0x517e"]);

reports!(the_sweep_fails_a_sync_of_a_recovery, {faults: "", seeds: 400, calls: None}, {},
    async |trial| keeps_its_stack(trial, Some(StackBug::IgnoresFailedRewrite)).await,
    ["not linearizable", "seed 0x517e"]);

reports!(the_sweep_hits_every_site_of_correct_code, {faults: "", seeds: 160, calls: None}, {},
    async |trial| keeps_its_stack(trial, None).await,
    ["HOLDS", "a fault at 11 of 11 call sites"]);

reports!(a_short_search_lists_the_sites_that_it_missed, {faults: "", seeds: 10, calls: None}, {},
    async |trial| keeps_its_stack(trial, None).await,
    ["a fault at 2 of 11 call sites", "not exercised   a fault at stack: ", ", at a restart"]);

/// The round trips with a witness in which a node takes over from a peer.
const TAKEOVER_ROUNDS: u32 = 3;

/// Answers clients and peers. When its predecessor in a ring refuses a connection, it takes over
/// with the help of its successor. `unfinished` counts the takeovers that are in their last round.
async fn watch_ring(
    [own, successor, predecessor]: [SocketAddr; 3],
    unfinished: Arc<AtomicU32>,
) -> io::Result<()> {
    tokio::spawn(count(own));
    loop {
        sleep(Duration::from_millis(400)).await;
        if TcpStream::connect(predecessor).await.is_ok() {
            continue;
        }

        let take_over = async {
            let mut witness = TcpStream::connect(successor).await?;
            for _ in 0..TAKEOVER_ROUNDS - 1 {
                witness.write_u8(0).await?;
                witness.read_u32().await?;
            }
            unfinished.fetch_add(1, Relaxed);
            let _gone = witness.write_u8(0).await;
            let _gone = witness.read_u32().await;
            io::Result::Ok(unfinished.fetch_sub(1, Relaxed))
        };
        let _failed = take_over.await;
    }
}

reports!(a_cascade_interrupts_one_takeover_after_another,
    {faults: "crash", seeds: 400, calls: None}, {},
    async |trial: Trial| {
        let machines = trial.nodes("ring", 3..=3);
        let unfinished = Arc::new(AtomicU32::new(0));
        for (index, machine) in machines.iter().enumerate() {
            let ring = [0, 1, 2].map(|step| machines[(index + step) % 3].address());
            let unfinished = unfinished.clone();
            machine.serve(move |_| watch_ring(ring, unfinished.clone()));
        }
        trial.clients(2, asks, counted).await;
        trial.heal().await;
        sleep(Duration::from_secs(1)).await;
        assert!(unfinished.load(Relaxed) < 3, "three takeovers were interrupted");
        Verdict::Holds
    },
    ["three takeovers were interrupted"]);

reports!(a_failure_after_a_short_heal_gets_the_whole_wait,
    {faults: "crash", seeds: 60, calls: None}, {},
    async |trial: Trial| {
        let starts = Arc::new(std::sync::Mutex::new(Vec::new()));
        for machine in trial.nodes("counter", 2..=2) {
            let starts = starts.clone();
            machine.serve(move |address| {
                starts.lock().expect("no panic").push(Instant::now());
                count(address)
            });
        }
        trial.clients(2, asks, counted).await;
        trial.heal().await;

        // A retry that has met every outage backs off for as long as they have lasted together.
        let starts = starts.lock().expect("no panic");
        if let [_, _, first, .., last] = starts[..] {
            let backoff = (last - first).saturating_sub(Duration::from_secs(2));
            if backoff > Duration::from_secs(1) {
                tribunal::mark("a long backoff");
            }
            assert!(last.elapsed() >= backoff, "the heal has not waited");
        }
        Verdict::Holds
    },
    ["HOLDS", "\"a long backoff\""]);
