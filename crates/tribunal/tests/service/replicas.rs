//! Tests faults of replicated services: a slow failover, a failing drive (`stalled_sync`, `bit_rot`
//! and `wipe`), and the replacement of a member. Each has a planted bug that it must find.

use crate::green::reports;
use crate::{Ask, Outcome, asks};
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Write as _};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{sleep, timeout};
use tribunal::prelude::Verdict;
use tribunal::service::{Machine, MemberChange, Request};
use tribunal::{Client, Trial};

#[derive(Clone, Copy, PartialEq)]
enum Bug {
    None,
    /// The backup answers wrongly once it has taken over.
    BackupIsStale,
    /// A store acknowledges and drops a write whose sync takes too long.
    GivesUpOnSync,
    /// A store loads its file even if the checksum is wrong.
    SkipsChecksum,
    /// A reader asks only one store.
    TrustsOneCopy,
    /// A store that has loaded ids never answers.
    HangsAfterRestart,
}

/// The seconds for which the primary must be down before the backup takes over. No random outage
/// lasts this long, so only a case that waits for the failover reaches it.
const TAKEOVER_S: u32 = 50;
const ANSWER: u8 = 7;

async fn answer(address: SocketAddr, value: u8) -> io::Result<()> {
    let listener = TcpListener::bind(address).await?;
    loop {
        let _gone = listener.accept().await?.0.write_u8(value).await;
    }
}

/// Runs the backup, which probes the primary every second and serves only after its takeover.
async fn stand_by(address: SocketAddr, primary: SocketAddr, bug: Bug) -> io::Result<()> {
    let mut misses = 0;
    while misses < TAKEOVER_S {
        sleep(Duration::from_secs(1)).await;
        misses = if TcpStream::connect(primary).await.is_ok() { 0 } else { misses + 1 };
    }

    tribunal::mark("the backup took over");
    answer(address, if bug == Bug::BackupIsStale { 0 } else { ANSWER }).await
}

async fn primary_and_backup(trial: Trial, bug: Bug) {
    let machines = trial.nodes("db", 2..=2);
    let primary = machines[0].address();
    machines[0].serve(|address| answer(address, ANSWER));
    machines[1].serve(move |address| stand_by(address, primary, bug));

    let ask = async |client: Client, _: Ask| {
        Ok(TcpStream::connect(client.server).await?.read_u8().await?)
    };
    let history = trial.clients(2, asks, ask).await;
    for operation in history.operations() {
        if let Outcome::Ok(value) = operation.outcome {
            assert_eq!(*value, ANSWER);
        }
    }
}

#[tribunal::test(faults = "crash", calls = 30, seeds = 200, shrink = false, expected = "violated")]
async fn the_search_waits_for_a_slow_failover(trial: Trial) {
    primary_and_backup(trial, Bug::BackupIsStale).await;
}

#[tribunal::test(faults = "crash", calls = 30, seeds = 80, marks = ["the backup took over"])]
async fn a_correct_backup_holds_after_its_takeover(trial: Trial) {
    primary_and_backup(trial, Bug::None).await;
}

/// The request for all of a store's ids. Any other byte is an id to add.
const READ: u8 = u8::MAX;

/// Returns the bytes that follow the ids in a file. They reveal a flipped bit and a missing end.
fn checksum(ids: &[u8]) -> [u8; 2] {
    [ids.iter().fold(0, |sum, id| sum ^ id), 0x80 | ids.len() as u8]
}

fn load(file: &Path, bug: Bug) -> io::Result<Vec<u8>> {
    let mut ids = match fs::read(file) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        read => read?,
    };

    let stored = ids.split_off(ids.len().saturating_sub(2));
    if stored != checksum(&ids) && bug != Bug::SkipsChecksum {
        return Err(io::Error::other("the file is corrupt"));
    }
    Ok(ids)
}

/// Replaces the file with `ids` and their checksum. Returns `false` if it gives up on the sync.
async fn save(file: &Path, ids: &[u8], bug: Bug) -> io::Result<bool> {
    let temporary = file.with_extension("new");
    let mut new = File::create(&temporary)?;
    new.write_all(&[ids, &checksum(ids)].concat())?;
    let sync = tokio::task::spawn_blocking(move || new.sync_all());

    // The bug gives up after 2.5 s. It counts ticks instead of reading a clock, so that a pause of
    // the whole process does not trigger it.
    let mut ticks = 0;
    while !sync.is_finished() {
        sleep(Duration::from_millis(10)).await;
        ticks += 1;
        if ticks == 250 && bug == Bug::GivesUpOnSync {
            return Ok(false);
        }
    }
    fs::rename(temporary, file).map(|()| true)
}

/// Keeps a set of ids, and answers each request with all of them.
async fn store(address: SocketAddr, file: PathBuf, bug: Bug) -> io::Result<()> {
    let mut ids = load(&file, bug)?;
    let listener = TcpListener::bind(address).await?;
    if bug == Bug::HangsAfterRestart && !ids.is_empty() {
        std::future::pending::<()>().await;
    }
    loop {
        let (mut stream, _) = listener.accept().await?;
        let Ok(id) = stream.read_u8().await else { continue };
        if id != READ {
            let more = [&ids[..], &[id]].concat();
            if save(&file, &more, bug).await? {
                ids = more;
            }
        }
        let _gone = stream.write_all(&[&[ids.len() as u8], &ids[..]].concat()).await;
    }
}

async fn request(address: SocketAddr, id: u8) -> io::Result<Vec<u8>> {
    let mut stream = TcpStream::connect(address).await?;
    stream.write_u8(id).await?;
    let mut ids = vec![0; stream.read_u8().await?.into()];
    stream.read_exact(&mut ids).await.map(|_| ids)
}

fn start(trial: &Trial, count: u16, bug: Bug) -> Vec<Machine> {
    let machines = trial.nodes("db", count..=count);
    for machine in &machines {
        let file = machine.folder().join("ids");
        machine.may_lose(count - 1);
        machine.serve(move |address| store(address, file.clone(), bug));
    }
    machines
}

/// Adds each id to all stores, and checks that they keep every acknowledged id and invent none.
async fn keeps_every_id(trial: Trial, count: u16, bug: Bug) {
    let machines = start(&trial, count, bug);
    let addresses = Vec::from_iter(machines.iter().map(Machine::address));
    let add = move |call: Request, _: Ask| {
        let addresses = addresses.clone();
        let id = call.id as u8 + 1;
        async move {
            for address in addresses {
                request(address, id).await?;
            }
            Ok(id)
        }
    };
    let history = trial.requests(2, asks, add).await;
    trial.heal().await;

    let mut kept = BTreeSet::new();
    let readers = if bug == Bug::TrustsOneCopy { 1 } else { machines.len() };
    for machine in machines.iter().filter(|machine| !machine.is_lost()).take(readers) {
        kept.extend(request(machine.address(), READ).await.expect("an answer"));
    }

    let operations = history.operations();
    assert!(kept.iter().all(|id| usize::from(*id) <= operations.len()), "an id was never added");
    for operation in operations {
        if let Outcome::Ok(id) = operation.outcome {
            assert!(kept.contains(id), "an id is lost");
        }
    }
}

/// Declares three tests for each row: the fault finds the bug, other faults miss the bug, and the
/// fault spares correct code. A row has the module's name, the fault, the other faults, the number
/// of stores and the bug.
macro_rules! planted {
    ($($kind:ident: $faults:tt, $others:tt, $count:literal, $bug:ident;)*) => {$(
        mod $kind {
            use super::*;

            #[tribunal::test(faults = $faults, calls = 8, call_timeout = "5s", shrink = false, expected = "violated")]
            async fn finds_its_bug(trial: Trial) {
                keeps_every_id(trial, $count, Bug::$bug).await;
            }

            #[tribunal::test(faults = $others, calls = 8, call_timeout = "5s", seeds = 24)]
            async fn is_needed_for_that(trial: Trial) {
                keeps_every_id(trial, $count, Bug::$bug).await;
            }

            #[tribunal::test(faults = $faults, calls = 8, call_timeout = "5s", seeds = 24)]
            async fn spares_correct_code(trial: Trial) {
                keeps_every_id(trial, $count, Bug::None).await;
            }
        }
    )*};
}

planted! {
    stalled_sync: "stalled_sync", "crash,pause,slow_sync", 1, GivesUpOnSync;
    bit_rot: "bit_rot", "crash,wipe", 2, SkipsChecksum;
    wipe: "wipe", "crash,bit_rot", 2, TrustsOneCopy;
}

#[tribunal::test(faults = "none", seeds = 4)]
async fn a_body_stalls_syncs_and_damages_a_file(trial: Trial) {
    let machines = start(&trial, 2, Bug::None);
    let db = &machines[0];
    let script =
        trial.script(async |client: Client, Ask(id)| Ok(request(client.server, id).await?));
    db.wait_for_port(7000).await;

    db.stall_syncs();
    assert!(timeout(Duration::from_secs(40), request(db.address(), 1)).await.is_err());
    db.resume();
    assert_eq!(script.call(db, Ask(2)).await, Ok(vec![1, 2]));

    db.damage_file("ids");
    db.wait_for_port(7000).await;
    assert!(db.is_lost() && !machines[1].is_lost());
    assert_eq!(script.call(&machines[1], Ask(3)).await, Ok(vec![3]));
}

/// Loses the first of three stores, before the clients ask them all.
async fn loses_a_store(trial: Trial, bug: Bug) -> Verdict {
    let first = &start(&trial, 3, bug)[0];
    first.wait_for_port(7000).await;
    if request(first.address(), 1).await.is_ok() {
        first.damage_file("ids");
    }

    let ask = async |client: Client, _: Ask| Ok(request(client.server, 1).await?);
    trial.clients(1, asks, ask).await;
    Verdict::Holds
}

reports!(a_lost_store_excuses_no_other, {faults: "crash", seeds: 24}, {},
    async |trial| loses_a_store(trial, Bug::HangsAfterRestart).await,
    ["progress / no recovery", "has worked before", "no answer from db-"]);

reports!(a_lost_store_need_not_answer, {faults: "crash", seeds: 24}, {},
    async |trial| loses_a_store(trial, Bug::None).await,
    ["HOLDS"]);

/// Runs two stores, and checks that a replaced one has the id that both had before. A store that
/// joins copies the other's ids only if `is_careful`.
async fn replaces_a_store(trial: Trial, is_careful: bool) {
    let machines = trial.nodes("db", 2..=2);
    for (machine, other) in machines.iter().zip(machines.iter().rev()) {
        let own = machine.clone();
        let file = machine.folder().join("ids");
        let peer = other.address();
        machine.serve(move |address| {
            let file = file.clone();
            let must_copy = is_careful && own.has_joined();
            async move {
                if must_copy {
                    save(&file, &request(peer, READ).await?, Bug::None).await?;
                }
                store(address, file, Bug::None).await
            }
        });
    }

    // Both stores get an id just before one of them leaves.
    let addresses = [machines[0].address(), machines[1].address()];
    let fill = move |change: MemberChange| async move {
        assert_eq!(change.member, addresses[change.index]);
        for address in addresses {
            request(address, 1).await?;
        }
        Ok(())
    };
    machines[0].on_leave(fill);
    machines[0].on_join(async |change| Ok(request(change.server, READ).await.map(drop)?));

    let read = async |client: Client, _: Ask| Ok(request(client.server, READ).await?);
    trial.clients(2, asks, read).await;
    trial.heal().await;

    for machine in machines.iter().filter(|machine| machine.has_joined()) {
        tribunal::mark("replaced");
        machine.wait_for_port(7000).await;
        let ids = request(machine.address(), READ).await.expect("an answer");
        assert!(ids.contains(&1), "an id is lost");
    }
}

#[tribunal::test(faults = "replace", calls = 8, seeds = 8, expected = "violated")]
async fn a_member_joins_with_its_initial_disk(trial: Trial) {
    replaces_a_store(trial, false).await;
}

#[tribunal::test(faults = "replace", calls = 8, seeds = 24, marks = ["replaced"])]
async fn a_member_knows_that_it_has_joined(trial: Trial) {
    replaces_a_store(trial, true).await;
}
