//! The tables of all models and checkers, by their names on the command line.
//!
//! The comment on each entry lists the functions that it accepts, and says what it checks.

use super::linearized::{object, open};
use super::rules::rule;
use super::{Judge, counters, locks, maelstrom, registers, sets, transactions, workloads};
use checkers::Verdict;
use checkers::conservation::Bank;
use checkers::delivery::{causal_reverse_citing, unique_ids_citing};
use checkers::isolation::Criterion;
use checkers::models::{Counter, FencedMutex, FetchAndAdd, Log, Mutex};
use checkers::models::{Queue, ReentrantMutex, Stack, UnownedMutex};
use history::What;
use history::value::Scalar;

/// The models for `--model`, which checks linearizability.
pub static MODELS: &[Judge] = &[
    // read, write, cas: a register with compare-and-set
    Judge { name: "cas-register", judge: registers::register },
    // txn of [:read k v] and [:write k v]: transactions over several registers
    Judge { name: "multi-register", judge: registers::multi_register },
    // get, put, append, delete: strings under keys
    Judge { name: "kv", judge: registers::key_value },
    // add, read: a total
    Judge { name: "counter", judge: |setup, lines| open(setup, lines, Counter(setup.number())) },
    // fetch-and-add, read: a counter whose additions return the previous total
    Judge {
        name: "fetch-and-add",
        judge: |setup, lines| open(setup, lines, FetchAndAdd(setup.number())),
    },
    // acquire, release: a lock that any client may release
    Judge { name: "mutex", judge: |setup, lines| object(setup, lines, UnownedMutex) },
    // acquire, release: a lock that only its holder may release
    Judge { name: "owner-mutex", judge: |setup, lines| object(setup, lines, Mutex) },
    // acquire, release: a lock that its holder may acquire twice
    Judge {
        name: "reentrant-mutex",
        judge: |setup, lines| object(setup, lines, ReentrantMutex::default()),
    },
    // acquire, release, with a fence: a lock with increasing fencing tokens
    Judge { name: "fenced-mutex", judge: |setup, lines| object(setup, lines, FencedMutex) },
    // acquire, with or without a fence, release: a reentrant lock with fences
    Judge { name: "reentrant-fenced-mutex", judge: locks::reentrant_fenced },
    // add, remove, contains, read: a set
    Judge { name: "set", judge: sets::linearizable },
    // enqueue, dequeue (enq, deq; add, remove): first in, first out
    Judge { name: "queue", judge: |setup, lines| open(setup, lines, Queue::<Scalar>::new()) },
    // push, pop: last in, first out
    Judge { name: "stack", judge: |setup, lines| open(setup, lines, Stack::<Scalar>::new()) },
    // append, read of an offset: values in the order of their offsets
    Judge { name: "log", judge: |setup, lines| open(setup, lines, Log::<Scalar>::new()) },
];

/// The workload checkers for `--checker`. Each checks only its own invariant.
pub static CHECKERS: &[Judge] = &[
    // transfer, read: every read of all accounts sees the same sum, none below 0
    Judge {
        name: "bank",
        judge: |setup, lines| counters::bank(setup, lines, &Bank::default(), &[]),
    },
    // add, read: each read lies between the acknowledged and the attempted total
    Judge { name: "counter", judge: counters::counter },
    // add, read: the final read has every added element, and no other
    Judge { name: "set", judge: |setup, lines| sets::last_read(setup, lines, false) },
    // add, read: the same, for histories with many reads
    Judge { name: "set-full", judge: |setup, lines| sets::last_read(setup, lines, false) },
    // enqueue, dequeue, drain: every element is dequeued, in any order
    Judge { name: "total-queue", judge: super::queues::total },
    // generate, or any operation that returns an identifier: all are unique
    Judge {
        name: "unique-ids",
        judge: |setup, lines| {
            rule::<workloads::Generate>(setup, lines, "delivery", |history, cite| {
                let issued =
                    history.events.iter().filter(|event| matches!(event.what, What::Ok(_)));
                match issued.count() {
                    1 => Verdict::Unknown("delivery: only one identifier was given".into()),
                    _ => unique_ids_citing(history, cite),
                }
            })
        },
    },
    // add, read of rows: values increase with their database timestamps
    Judge { name: "monotonic", judge: workloads::monotonic },
    // write, read: a read that sees a write sees all writes that ended before that one began
    Judge {
        name: "causal-reverse",
        judge: |setup, lines| rule(setup, lines, "delivery", causal_reverse_citing::<Scalar>),
    },
    // txn, read of [:r k v]: no two readers see two writes in different orders
    Judge { name: "long-fork", judge: transactions::long_fork },
    // broadcast, read: set-full, but a read may list a message twice
    Judge { name: "broadcast", judge: |setup, lines| sets::last_read(setup, lines, true) },
    // add, read: set-full, but a read may list an element twice
    Judge { name: "g-set", judge: |setup, lines| sets::last_read(setup, lines, true) },
    // add, read: each final read returns a possible total
    Judge { name: "g-counter", judge: maelstrom::counter },
    // add, read: the same, with negative amounts
    Judge { name: "pn-counter", judge: maelstrom::counter },
    // echo: each response repeats its request
    Judge { name: "echo", judge: maelstrom::echo },
    // send, poll, assign: no message of a log is lost, duplicated or out of order
    Judge { name: "kafka", judge: super::kafka::judge },
];

/// The kinds of transactions for `--txn`. They are checked against an isolation level.
pub static TXNS: &[Judge] = &[
    // [:append k v], [:r k vs]: lists, each of whose values is appended once
    Judge {
        name: "list-append",
        judge: |setup, lines| transactions::lists(Criterion::Level(setup.level), setup, lines),
    },
    // [:w k v], [:r k v]: registers, each of whose values is written once
    Judge {
        name: "rw-register",
        judge: |setup, lines| transactions::registers(Criterion::Level(setup.level), setup, lines),
    },
];

/// Looks up a transaction workload, such as `list-append`, by name.
pub fn txn(name: &str) -> Option<&'static Judge> {
    TXNS.iter().find(|txn| txn.name == name)
}

/// Looks up a model by name.
pub fn model(name: &str) -> Option<&'static Judge> {
    MODELS.iter().find(|model| model.name == name)
}

/// Looks up a workload checker by name.
pub fn checker(name: &str) -> Option<&'static Judge> {
    CHECKERS.iter().find(|checker| checker.name == name)
}
