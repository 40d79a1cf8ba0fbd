//! Unit tests of the rules in the protocol's module documentation.

use super::*;
use crate::testing::request;
use node::testing::{Cluster, Machine, answers, forced, sent};
use node::{Answer, Effect};
use std::time::Duration;

const BROKER: NodeId = NodeId(1);
const ANN: NodeId = NodeId(2);
const BOB: NodeId = NodeId(3);
const INPUT: Partition = Partition { topic: Topic::Input, index: 0 };
const ODD: Partition = Partition { topic: Topic::Output, index: 1 };

fn config(role: Role) -> Config {
    Config {
        role,
        brokers: 1,
        batch: 2,
        trouble: 0,
        resend: Duration::from_millis(10),
        timeout: Duration::from_secs(1),
        patience: Duration::from_millis(100),
        fencing: true,
        offsets: Offsets::Inside,
    }
}

/// Creates a cluster with one broker and `workers` workers. The first is `ANN`, and a second is her
/// standby.
fn cluster(workers: usize) -> Cluster<PartitionedLog> {
    let workers = vec![Role::Worker { partition: 0 }; workers];
    Cluster::new([vec![Role::Coordinator, Role::Broker], workers].concat().into_iter().map(config))
}

fn broker() -> Machine<PartitionedLog> {
    Machine::new(BROKER, config(Role::Broker))
}

fn add(value: u32) -> Op {
    Op::Add { partition: 0, value }
}

fn data(epoch: u32, sequence: u32, value: u32) -> Entry {
    Entry::Data { id: 0, epoch, sequence, value }
}

fn produce(epoch: u32, sequence: u32, value: u32) -> Msg {
    Msg::Produce { partition: ODD, entry: data(epoch, sequence, value) }
}

fn marker(epoch: u32, commit: bool) -> Msg {
    Msg::WriteMarker { partition: ODD, id: 0, epoch, commit }
}

/// Returns whether the coordinator has an open transaction.
fn is_open(coordinator: &Machine<PartitionedLog>) -> bool {
    !coordinator.view().open.is_empty()
}

/// Returns the committed records of the output partition that odd inputs go to.
fn read(broker: &mut Machine<PartitionedLog>) -> Vec<u32> {
    match &answers(&broker.request(request(99), Op::Read { partition: 1 }))[..] {
        [(_, Answer::Ok(Ret::Outputs(outputs)))] => outputs.clone(),
        other => panic!("{other:?}"),
    }
}

fn coordinator() -> Machine<PartitionedLog> {
    Machine::new(COORDINATOR, config(Role::Coordinator))
}

/// Runs three rounds of `worker`, which is enough to consume the inputs of these tests.
fn work(cluster: &mut Cluster<PartitionedLog>, worker: NodeId) {
    for _ in 0..3 {
        assert!(cluster.expire(worker, "Next"));
        cluster.settle();
    }
}

#[test]
fn each_input_has_its_output_once_and_in_order() {
    let mut cluster = cluster(1);
    for (call, value) in (1..).zip([1, 3, 5]) {
        cluster.request(BROKER, request(call), add(value));
        cluster.request(BROKER, request(call), add(value));
    }
    cluster.settle();
    work(&mut cluster, ANN);
    assert_eq!(read(&mut cluster[BROKER]), [2, 6, 10]);
    assert!(!is_open(&cluster[COORDINATOR]));
    cluster.restart(ANN);
    cluster.settle();
    work(&mut cluster, ANN);
    assert_eq!(read(&mut cluster[BROKER]), [2, 6, 10], "it goes on from the committed offset");
}

/// A new worker's `InitProducerId` raises the epoch and aborts the open transaction, which fences
/// the worker that it replaces.
#[test]
fn who_starts_aborts_the_transaction_of_the_one_before() {
    let mut cluster = cluster(1);
    cluster.settle();
    cluster.request(BROKER, request(1), add(1));
    assert!(cluster.expire(ANN, "Next"));
    assert!(cluster.pass("Fetch", BROKER) && cluster.pass("Fetched", ANN));
    assert!(cluster.pass("AddPartitions", COORDINATOR) && cluster.pass("Added", ANN));
    assert!(is_open(&cluster[COORDINATOR]));
    let late = std::mem::take(&mut cluster.wire);
    cluster.restart(ANN);
    cluster.settle();
    cluster.wire = late;
    cluster.settle();
    work(&mut cluster, ANN);
    assert_eq!(read(&mut cluster[BROKER]), [2]);
    assert!(!is_open(&cluster[COORDINATOR]));
}

/// A standby takes over when the active worker's epoch stops advancing, and the old worker then
/// stands by.
#[test]
fn a_stand_in_takes_over() {
    let mut cluster = cluster(2);
    cluster.settle();
    let epoch = |cluster: &Cluster<_>, node| PartitionedLog::view(&cluster[node].node).epoch;
    assert_eq!((epoch(&cluster, ANN), epoch(&cluster, BOB)), (1, 2), "Bob came last");
    cluster.request(BROKER, request(1), add(1));
    assert!(cluster.expire(ANN, "Next"));
    cluster.settle();
    assert_eq!(epoch(&cluster, ANN), 2, "she is fenced, and stands by");
    assert!(cluster.expire(ANN, "Next"));
    cluster.settle();
    assert_eq!(epoch(&cluster, ANN), 4, "she took over, and has done a transaction");
    assert_eq!(read(&mut cluster[BROKER]), [2]);
}

/// Once a broker has a transaction's commit marker, it answers a late duplicate of that
/// transaction's record with `Fenced`. The worker must not conclude that it has been replaced.
#[test]
fn a_worker_is_not_fenced_by_its_own_record() {
    let mut cluster = cluster(1);
    cluster.settle();
    cluster.request(BROKER, request(1), add(1));
    assert!(cluster.expire(ANN, "Next"));
    while !cluster.wire.iter().any(|(_, _, msg)| matches!(msg, Msg::EndTxn { .. })) {
        cluster.deliver(0);
    }
    cluster[ANN].deliver(BROKER, Msg::Fenced { epoch: 2 });
    cluster.settle();
    assert_eq!(read(&mut cluster[BROKER]), [2]);
    cluster.request(BROKER, request(2), add(3));
    work(&mut cluster, ANN);
    assert_eq!(read(&mut cluster[BROKER]), [2, 6], "she goes on, and does not stand by");
}

/// The decision is forced before any marker is sent, and the next transaction begins only once
/// every partition has its marker. A late `EndTxn` does not end the next transaction.
#[test]
fn a_transaction_ends_in_all_of_its_partitions_before_the_next_one_begins() {
    let mut coordinator = coordinator();
    let ready = |epoch| (ANN, Msg::Ready { epoch, life: 1 });
    let init = Msg::InitProducerId { id: 0, after: 0, life: 1 };
    assert_eq!(sent(&coordinator.deliver(ANN, init)), [ready(1)]);
    let add = |epoch| Msg::AddPartitions { id: 0, epoch, partitions: BTreeSet::from([INPUT, ODD]) };
    let end = |epoch| Msg::EndTxn { id: 0, epoch, commit: true };
    assert_eq!(sent(&coordinator.deliver(ANN, add(1))), [(ANN, Msg::Added { epoch: 1 })]);
    let effects = coordinator.deliver(ANN, end(1));
    assert!(matches!(effects[..], [Effect::Force(_), Effect::Send(..), Effect::Send(..), ..]));
    assert_eq!(sent(&coordinator.restart()).len(), 2, "both markers again");
    let marked = |partition| Msg::Marked { partition, id: 0, epoch: 1 };
    assert_eq!(sent(&coordinator.deliver(BROKER, marked(ODD))), []);
    assert_eq!(sent(&coordinator.deliver(ANN, end(1))), []);
    assert_eq!(sent(&coordinator.deliver(BROKER, marked(INPUT))), [ready(2)]);
    coordinator.deliver(ANN, add(2));
    assert_eq!(forced(&coordinator.deliver(ANN, end(1))), []);
    assert!(is_open(&coordinator));
}

/// The transaction timeout survives a restart. It aborts the transaction and fences its epoch.
#[test]
fn a_transaction_may_not_take_too_long() {
    let mut coordinator = coordinator();
    coordinator.deliver(ANN, Msg::InitProducerId { id: 0, after: 0, life: 1 });
    let partitions = BTreeSet::from([ODD]);
    coordinator.deliver(ANN, Msg::AddPartitions { id: 0, epoch: 1, partitions });
    coordinator.restart();
    let marker = (BROKER, marker(1, false));
    assert_eq!(sent(&coordinator.fire(Timer::Timeout(0))), [marker]);
    let late = coordinator.deliver(ANN, Msg::EndTxn { id: 0, epoch: 1, commit: true });
    assert_eq!(sent(&late), [(ANN, Msg::Fenced { epoch: 2 })]);
}

/// The broker ignores duplicates and sequence gaps and rejects old epochs, also after a restart.
#[test]
fn a_broker_appends_each_record_once_and_in_order() {
    let mut broker = broker();
    let produced = |sequence, value| {
        let entry = data(1, sequence, value);
        [(ANN, Msg::Produced { partition: ODD, entry })]
    };
    assert_eq!(sent(&broker.deliver(ANN, produce(1, 1, 6))), []);
    assert_eq!(sent(&broker.deliver(ANN, produce(1, 0, 2))), produced(0, 2));
    broker.restart();
    let again = broker.deliver(ANN, produce(1, 0, 2));
    assert_eq!((sent(&again), forced(&again)), (produced(0, 2).to_vec(), Vec::new()));
    assert_eq!(sent(&broker.deliver(ANN, produce(1, 1, 6))), produced(1, 6));
    broker.deliver(COORDINATOR, marker(1, true));
    broker.restart();
    let late = broker.deliver(ANN, produce(1, 2, 10));
    assert_eq!(sent(&late), [(ANN, Msg::Fenced { epoch: 2 })]);
    assert_eq!(read(&mut broker), [2, 6]);
}

/// Reads stop at the last stable offset and skip aborted records. A duplicate marker is
/// acknowledged again, but does not end the next transaction.
#[test]
fn only_what_is_committed_is_read() {
    let mut broker = broker();
    broker.deliver(ANN, produce(1, 0, 2));
    let other = Entry::Data { id: 1, epoch: 1, sequence: 0, value: 6 };
    broker.deliver(BOB, Msg::Produce { partition: ODD, entry: other });
    broker.deliver(COORDINATOR, Msg::WriteMarker { partition: ODD, id: 1, epoch: 1, commit: true });
    assert_eq!(read(&mut broker), Vec::<u32>::new(), "it is behind an open transaction");
    let marked = [(COORDINATOR, Msg::Marked { partition: ODD, id: 0, epoch: 1 })];
    assert_eq!(sent(&broker.deliver(COORDINATOR, marker(1, false))), marked);
    assert_eq!(read(&mut broker), [6]);
    broker.deliver(ANN, produce(2, 0, 10));
    assert_eq!(sent(&broker.deliver(COORDINATOR, marker(1, false))), marked);
    assert_eq!(read(&mut broker), [6]);
    broker.deliver(COORDINATOR, marker(2, true));
    assert_eq!(read(&mut broker), [6, 10]);
}
