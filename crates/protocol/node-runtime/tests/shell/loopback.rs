//! End-to-end tests of nodes and clients, over loopback and with real files.

use crate::common::{Ledger, Op, Sum, TestDirs, identity, start, start_mutant};
use node::{MutationKind, NodeId};
use node_runtime::log::{self, BESIDE, LOG, Log};
use node_runtime::tcp::{Limits, Tcp};
use node_runtime::{Client, Error, Files, OpenError, Outcome, Policy, SystemClock};
use std::fs;

#[tokio::test]
async fn acknowledged_writes_survive_a_kill() {
    let dirs = TestDirs::new("outlives");
    let (first, second) = (start(&dirs, 0).await, start(&dirs, 1).await);
    first.connect(&second);
    let mut net = Tcp::client(identity(2), Limits::default(), 1);
    net.call(NodeId(0), first.address.to_string());
    net.call(NodeId(1), second.address.to_string());
    let mut client =
        Client::<Ledger, _, _>::new(NodeId(2), 2, Policy::default(), net, SystemClock, 1);
    assert_eq!(client.call(0, NodeId(0), &Op::Add(5)).await, Outcome::Ok(5));
    // The second node redirects its clients to the first.
    assert_eq!(client.call(1, NodeId(1), &Op::Add(2)).await, Outcome::Ok(7));
    assert_eq!(
        client.call(2, NodeId(0), &Op::Add(-8)).await,
        Outcome::Fail("it would fall below zero".into())
    );
    second.stop().await;
    first.kill().await;
    let again = start(&dirs, 0).await;
    let second = start(&dirs, 1).await;
    again.connect(&second);
    assert_eq!(self::client(3, &again).call(0, NodeId(0), &Op::Add(1)).await, Outcome::Ok(8));
}

#[tokio::test]
async fn an_unsynced_write_survives_a_kill_but_a_dropped_one_does_not() {
    for (mutant, kept) in [(MutationKind::PersistInsteadOfForce, 5), (MutationKind::DropForce, 0)] {
        let dirs = TestDirs::new(mutant.name());
        let primary = start_mutant(&dirs, 0, Some(mutant.into())).await;
        let backup = start(&dirs, 1).await;
        primary.connect(&backup);
        assert_eq!(client(2, &primary).call(0, NodeId(0), &Op::Add(5)).await, Outcome::Ok(5));
        primary.kill().await;
        let log = Log::open::<Sum>(Files::open(dirs.of(0)).expect("free"), &identity(0)).await;
        let (_, boot) = log.expect("a log");
        assert_eq!(boot.records.last().map_or(0, |sum| sum.sum), kept, "{mutant:?}");
        assert_eq!(boot.incarnation, 2);
    }
}

fn client(me: u16, of: &crate::common::Running) -> Client<Ledger, Tcp, SystemClock> {
    let mut net = Tcp::client(identity(me), Limits::default(), 1);
    net.call(of.me, of.address.to_string());
    Client::new(NodeId(me), 2, Policy::default(), net, SystemClock, 1)
}

#[tokio::test]
async fn the_data_directory_is_locked() {
    let dirs = TestDirs::new("lock");
    let node = start(&dirs, 1).await;
    let error = Files::open(dirs.of(1)).expect_err("it is in use");
    assert!(matches!(error, OpenError::InUse(_)));
    let folder = dirs.of(1);
    assert_eq!(error.to_string(), format!("{} is in use by another process", folder.display()));
    node.stop().await;
    Files::open(dirs.of(1)).expect("it is free again");
    let file = dirs.of(7);
    fs::create_dir_all(file.parent().expect("a folder")).expect("created");
    fs::write(&file, "a file").expect("written");
    let error = Files::open(&file).expect_err("no folder").to_string();
    assert!(error.starts_with(&format!("cannot make {}: ", file.display())), "{error}");
}

#[tokio::test]
async fn a_corrupt_log_prevents_startup() {
    let dirs = TestDirs::new("damage");
    let backup = start(&dirs, 1).await;
    let primary = start(&dirs, 0).await;
    primary.connect(&backup);
    let mut client = client(2, &primary);
    for call in 0..4 {
        let expected = Outcome::Ok(i64::from(call) + 1);
        assert_eq!(client.call(call, NodeId(0), &Op::Add(1)).await, expected);
    }
    primary.stop().await;
    let path = dirs.of(0).join(LOG);
    let bytes = fs::read(&path).expect("a log");
    let found = log::format::recover(&bytes).expect("undamaged");
    let (second, last) = (found.records[1].0, found.records[3].0);
    // Corrupt the second record. The third proves that it was synced.
    let mut damaged = bytes.clone();
    damaged[second + 10] ^= 1;
    fs::write(&path, &damaged).expect("written");
    let error = start(&dirs, 0).await.ended().await.expect_err("corrupt");
    let expected = format!("{} is corrupt at offset {second}: ", path.display());
    assert!(error.to_string().starts_with(&expected), "{error}");
    assert_eq!(fs::read(&path).expect("the log exists"), damaged);
    assert!(!dirs.of(0).join(BESIDE).exists());
    // A truncated last record is indistinguishable from a torn write.
    fs::write(&path, &bytes[..last + 20]).expect("written");
    let primary = start(&dirs, 0).await;
    primary.stop().await;
    // The log of another node.
    fs::copy(dirs.of(1).join(LOG), &path).expect("copied");
    let error = start(&dirs, 0).await.ended().await.expect_err("another node's log");
    assert!(matches!(error, Error::Log(log::Error::Foreign { .. })), "{error}");
    backup.stop().await;
}
