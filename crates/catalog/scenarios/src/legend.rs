//! The notation of each family of protocols, for the legends of their traces. A correct protocol
//! and its naive versions share their terms, so a term says what a word means and names no flaw.

use explorer::Term;

const TRANSACTION: Term = Term::new("t0.1.0", "a transaction (coordinator.incarnation.number)");
const BALANCE: Term = Term::new("(k0 0)", "a key and its new balance");
const YES: Term = Term::new("values=Some", "a Yes, with the balances read");
const NO: Term = Term::new("values=None", "a No");
const OBJECT: Term = Term::new("x0", "a counter in the store, and its lock");
const LEASE_END: Term = Term::new("until", "when the holder expects its lease to end");
const LIFE: Term = Term::new("life", "the worker's incarnation");
const SNAPSHOT: Term = Term::new("t1", "a transaction, named by the timestamp of its snapshot");
const PREWRITTEN: Term = Term::new("Prewritten", "a row is locked, and its new value staged");
const RESERVED: Term = Term::new("Reserved", "the oracle may issue timestamps up to this one");
const ANSWER_ROW: Term = Term::new("answer to", "the row that stores a call's result");

pub(crate) const COMMIT: &[Term] =
    &[TRANSACTION, Term::new("p1.k0", "a participant and its key"), BALANCE, YES, NO];

pub(crate) const ORDERS_2PC: &[Term] = &[
    TRANSACTION,
    Term::new("p1.k0", "a key at stock (p1), payment (p2) or orders (p3)"),
    Term::new("k0", "keys below 100 count what is free, from 100 used, and from 200 canceled"),
    BALANCE,
    YES,
    NO,
];

pub(crate) const LEASE_LOCK: &[Term] = &[
    OBJECT,
    Term::new("fence", "the number of a grant, or its token"),
    Term::new("attempt", "the random id of an Acquire"),
    Term::new("Ended", "this grant no longer holds the lock"),
    LEASE_END,
];

pub(crate) const REDLOCK: &[Term] = &[
    OBJECT,
    Term::new("n0.1.1", "an attempt to lock (holder.incarnation.number)"),
    Term::new("Answer", "whether a server has set the key (round 0) or extended it"),
    Term::new("Held", "a majority of servers has the key"),
    LEASE_END,
];

pub(crate) const LOGIN: &[Term] =
    &[Term::new("u0", "an account"), Term::new("epoch", "the number of a session")];

pub(crate) const COORDINATION: &[Term] = &[
    Term::new("Ensemble", "Raft among the servers"),
    Term::new("nth", "the number of a worker's request"),
    Term::new("zxid", "the number of the last change that a server has applied"),
    Term::new("Look", "a read, as of change `seen` or later"),
    Term::new("Children", "a lock's queue of nodes"),
];

pub(crate) const REGISTER: &[Term] = &[
    Term::new("1@n0", "a timestamp (counter@writer)"),
    Term::new("(1 1)", "a round of requests (incarnation, number)"),
];

pub(crate) const RAFT: &[Term] = &[Term::new("1@1", "a position in the log (index@term)")];

pub(crate) const DATA_SYNC: &[Term] = &[
    Term::new("n0.1", "a write (replica.number)"),
    Term::new("time", "the timestamp that orders writes"),
];

pub(crate) const SHARDS: &[Term] = &[Term::new("Range(0)", "a range of keys")];

pub(crate) const PAYMENTS: &[Term] = &[
    Term::new("t0/0", "an idempotency key (tenant/number)"),
    Term::new("body", "the amount to pay"),
];

pub(crate) const QUEUE: &[Term] = &[
    Term::new("job=1 to a0", "an amount to credit to an account"),
    Term::new("job 1", "the job of the call with this number"),
];

pub(crate) const PIPELINE: &[Term] = &[
    Term::new("Output-0", "a partition of outputs, each twice its input"),
    Term::new("Offsets-0", "the log of how many inputs are done"),
    Term::new("epoch", "rises with each new owner of a producer id, and each transaction"),
    LIFE,
];

pub(crate) const ORDERS: &[Term] =
    &[Term::new("1 of i0 for c0 as o0", "quantity, item, customer and order number")];

pub(crate) const STOCK: &[Term] = &[
    Term::new("Sold number", "the sale's serial number"),
    Term::new("stock=0", "the stock that the write expects"),
    Term::new("Lock", "asks for a row's lock on behalf of the worker's database session"),
];

pub(crate) const RECORDS: &[Term] = &[
    Term::new("1 by n0#0", "a dose, and the call that added it"),
    Term::new("tag", "the record's ETag"),
];

pub(crate) const PRODUCT_PAGE: &[Term] = &[Term::new("content", "the page's price")];

/// Returns Percolator's terms, with one for the rows of an application.
const fn percolator(rows: &'static str) -> [Term; 6] {
    [SNAPSHOT, Term::new("k0", rows), PREWRITTEN, ANSWER_ROW, RESERVED, LIFE]
}

pub(crate) const TRANSACTIONS: &[Term] = &percolator("a row");

pub(crate) const PATIENTS: &[Term] = &percolator(
    "a row; k3 to k5 are the doctors, who go off call ([0]) only if another is on call",
);

pub(crate) const PARCELS: &[Term] = &percolator(
    "a row; k0 to k3 are parcels [stage warehouse], in stage 1 Packed, 2 Shipped or 3 Delivered",
);

pub(crate) const FILE_SYSTEM: &[Term] = &[
    Term::new("i0", "an inode; i0 is the root, and starts with the directories a (i1) and b (i2)"),
    Term::new("k0", "a row; k0 to k11 are the names a to c in i0 to i3, k12 to k15 their parents"),
    SNAPSHOT,
    PREWRITTEN,
    ANSWER_ROW,
    RESERVED,
    LIFE,
];
