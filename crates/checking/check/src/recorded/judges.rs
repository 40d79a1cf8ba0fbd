//! The tables of all models and checkers, by their names on the command line.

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
    Judge {
        name: "cas-register",
        about: "read, write, cas: a register with compare-and-set",
        judge: registers::register,
    },
    Judge {
        name: "multi-register",
        about: "txn of [:read k v] and [:write k v]: transactions over several registers",
        judge: registers::multi_register,
    },
    Judge {
        name: "kv",
        about: "get, put, append, delete: strings under keys",
        judge: registers::key_value,
    },
    Judge {
        name: "counter",
        about: "add, read: a total",
        judge: |setup, lines| open(setup, lines, Counter(setup.number())),
    },
    Judge {
        name: "fetch-and-add",
        about: "fetch-and-add, read: a counter whose additions return the previous total",
        judge: |setup, lines| open(setup, lines, FetchAndAdd(setup.number())),
    },
    Judge {
        name: "mutex",
        about: "acquire, release: a lock that any client may release",
        judge: |setup, lines| object(setup, lines, UnownedMutex),
    },
    Judge {
        name: "owner-mutex",
        about: "acquire, release: a lock that only its holder may release",
        judge: |setup, lines| object(setup, lines, Mutex),
    },
    Judge {
        name: "reentrant-mutex",
        about: "acquire, release: a lock that its holder may acquire twice",
        judge: |setup, lines| object(setup, lines, ReentrantMutex::default()),
    },
    Judge {
        name: "fenced-mutex",
        about: "acquire, release, with a fence: a lock with increasing fencing tokens",
        judge: |setup, lines| object(setup, lines, FencedMutex),
    },
    Judge {
        name: "reentrant-fenced-mutex",
        about: "acquire, with or without a fence, release: a reentrant lock with fences",
        judge: locks::reentrant_fenced,
    },
    Judge { name: "set", about: "add, remove, contains, read: a set", judge: sets::linearizable },
    Judge {
        name: "queue",
        about: "enqueue, dequeue (enq, deq; add, remove): first in, first out",
        judge: |setup, lines| open(setup, lines, Queue::<Scalar>::new()),
    },
    Judge {
        name: "stack",
        about: "push, pop: last in, first out",
        judge: |setup, lines| open(setup, lines, Stack::<Scalar>::new()),
    },
    Judge {
        name: "log",
        about: "append, read of an offset: values in the order of their offsets",
        judge: |setup, lines| open(setup, lines, Log::<Scalar>::new()),
    },
];

/// The workload checkers for `--checker`. Each checks only its own invariant.
pub static CHECKERS: &[Judge] = &[
    Judge {
        name: "bank",
        about: "transfer, read: every read of all accounts sees the same sum, none below 0",
        judge: |setup, lines| counters::bank(setup, lines, &Bank::default(), &[]),
    },
    Judge {
        name: "counter",
        about: "add, read: each read lies between the acknowledged and the attempted total",
        judge: counters::counter,
    },
    Judge {
        name: "set",
        about: "add, read: the final read has every added element, and no other",
        judge: |setup, lines| sets::last_read(setup, lines, false),
    },
    Judge {
        name: "set-full",
        about: "add, read: the same, for histories with many reads",
        judge: |setup, lines| sets::last_read(setup, lines, false),
    },
    Judge {
        name: "total-queue",
        about: "enqueue, dequeue, drain: every element is dequeued, in any order",
        judge: super::queues::total,
    },
    Judge {
        name: "unique-ids",
        about: "generate, or any operation that returns an identifier: all are unique",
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
    Judge {
        name: "monotonic",
        about: "add, read of rows: values increase with their database timestamps",
        judge: workloads::monotonic,
    },
    Judge {
        name: "causal-reverse",
        about: "write, read: a read that sees a write sees all writes that ended before that one \
             began",
        judge: |setup, lines| rule(setup, lines, "delivery", causal_reverse_citing::<Scalar>),
    },
    Judge {
        name: "long-fork",
        about: "txn, read of [:r k v]: no two readers see two writes in different orders",
        judge: transactions::long_fork,
    },
    Judge {
        name: "broadcast",
        about: "broadcast, read: set-full, but a read may list a message twice",
        judge: |setup, lines| sets::last_read(setup, lines, true),
    },
    Judge {
        name: "g-set",
        about: "add, read: set-full, but a read may list an element twice",
        judge: |setup, lines| sets::last_read(setup, lines, true),
    },
    Judge {
        name: "g-counter",
        about: "add, read: each final read returns a possible total",
        judge: maelstrom::counter,
    },
    Judge {
        name: "pn-counter",
        about: "add, read: the same, with negative amounts",
        judge: maelstrom::counter,
    },
    Judge {
        name: "echo",
        about: "echo: each response repeats its request",
        judge: maelstrom::echo,
    },
    Judge {
        name: "kafka",
        about: "send, poll, assign: no message of a log is lost, duplicated or out of order",
        judge: super::kafka::judge,
    },
];

/// The kinds of transactions for `--txn`. They are checked against an isolation level.
pub static TXNS: &[Judge] = &[
    Judge {
        name: "list-append",
        about: "[:append k v], [:r k vs]: lists, each of whose values is appended once",
        judge: |setup, lines| transactions::lists(Criterion::Level(setup.level), setup, lines),
    },
    Judge {
        name: "rw-register",
        about: "[:w k v], [:r k v]: registers, each of whose values is written once",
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
