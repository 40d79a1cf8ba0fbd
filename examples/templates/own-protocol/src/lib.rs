//! A bank of two machines, and the scenario that tests it.
//!
//! Clients ask the first machine to send money to the other one:
//!
//! 1. On a transfer: log the deduction, and send the money.
//! 2. Until the other machine confirms: keep sending it, also after a restart.
//! 3. When money arrives: log it, and confirm.
//!
//! Messages can be lost, so rule 2 repeats them. Then a message can arrive twice, so rule 3 must
//! recognize duplicates. A bank that is not [`Config::careful`] does not.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tribunal::prelude::*;

/// Each account's initial balance.
pub const INITIAL_BALANCE: u32 = 100;

/// A machine's settings. A protocol without settings can use `()`.
#[tribunal::message]
pub struct Config {
    /// Whether the bank ignores money that it has already received.
    pub careful: bool,
}

/// The clients' operation: send this amount to the other machine.
#[tribunal::message]
pub struct Transfer(pub u32);

/// The messages between machines. The client's request id identifies a transfer.
#[tribunal::message]
pub enum Msg {
    /// Add this amount to your account.
    Money(RequestId, u32),
    /// The money has arrived.
    Confirm(RequestId),
}

/// The records in a machine's log.
#[tribunal::message]
pub enum Record {
    /// This amount was taken from the account.
    Deducted(RequestId, u32),
    /// This amount was added to the account.
    Added(RequestId, u32),
    /// The other machine has confirmed this transfer.
    Confirmed(RequestId),
}

/// One machine. After a crash it rebuilds its state from its log.
pub struct Bank {
    me: NodeId,
    careful: bool,
    balance: u32,
    /// Outgoing transfers that are not confirmed yet.
    in_flight: BTreeMap<RequestId, u32>,
    /// Every outgoing transfer, to deduplicate requests.
    sent: BTreeSet<RequestId>,
    /// Every incoming transfer, to deduplicate messages.
    received: BTreeSet<RequestId>,
}

const RETRY_INTERVAL: Duration = Duration::from_millis(200);

impl Bank {
    fn apply(&mut self, record: &Record) {
        match *record {
            Record::Deducted(request, amount) => {
                self.balance -= amount;
                self.in_flight.insert(request, amount);
                self.sent.insert(request);
            }
            Record::Added(request, amount) => {
                self.balance += amount;
                self.received.insert(request);
            }
            Record::Confirmed(request) => drop(self.in_flight.remove(&request)),
        }
    }

    fn write(&mut self, record: Record, cx: &mut Cx<Self>) {
        self.apply(&record);
        cx.force(record);
    }

    fn send(&self, request: RequestId, cx: &mut Cx<Self>) {
        if let Some(amount) = self.in_flight.get(&request) {
            cx.send(NodeId(1 - self.me.0), Msg::Money(request, *amount));
            cx.set_timer(RETRY_INTERVAL, request);
        }
    }
}

impl Node for Bank {
    type Config = Config;
    type Op = Transfer;
    type Ret = bool;
    type Msg = Msg;
    type Record = Record;
    type Timer = RequestId;

    fn new(me: NodeId, config: &Config) -> Self {
        let (in_flight, sent, received) = Default::default();
        Self { me, careful: config.careful, balance: INITIAL_BALANCE, in_flight, sent, received }
    }

    fn on_start(&mut self, log: &[Record], cx: &mut Cx<Self>) {
        log.iter().for_each(|record| self.apply(record));
        self.in_flight.keys().for_each(|request| self.send(*request, cx));
    }

    // Rule 1. A client that got no answer asks again, and the money leaves only once.
    fn on_request(&mut self, request: RequestId, Transfer(amount): Transfer, cx: &mut Cx<Self>) {
        if !self.sent.contains(&request) {
            if amount > self.balance {
                return cx.reply(request, false);
            }
            self.write(Record::Deducted(request, amount), cx);
            self.send(request, cx);
        }
        cx.reply(request, true);
    }

    fn on_message(&mut self, from: NodeId, msg: Msg, cx: &mut Cx<Self>) {
        match msg {
            // Rule 3.
            Msg::Money(request, amount) => {
                let is_duplicate = self.received.contains(&request);
                if !is_duplicate || !self.careful {
                    self.write(Record::Added(request, amount), cx);
                }
                if is_duplicate {
                    // A search that never gets here has not tested deduplication.
                    cx.mark("duplicate transfer");
                }
                cx.send(from, Msg::Confirm(request));
            }
            Msg::Confirm(request) => {
                if self.in_flight.contains_key(&request) {
                    self.write(Record::Confirmed(request), cx);
                }
            }
        }
    }

    // Rule 2.
    fn on_timer(&mut self, request: RequestId, cx: &mut Cx<Self>) {
        self.send(request, cx);
    }
}

/// The model: how the paying account behaves when it gets one request at a time.
struct Account;

impl Model for Account {
    type Op = Transfer;
    type Ret = bool;
    type State = u32;
    type Key = ();

    fn key(&self, _: &Transfer) {}

    fn initial(&self, (): &()) -> u32 {
        INITIAL_BALANCE
    }

    /// Returns the next balance, or `None` if the answer is wrong. A lost answer is `None` too.
    fn step(&self, balance: &u32, op: &Transfer, answer: Option<&bool>) -> Option<u32> {
        let rest = balance.checked_sub(op.0);
        answer.is_none_or(|is_paid| *is_paid == rest.is_some()).then_some(rest.unwrap_or(*balance))
    }
}

/// The bank's scenario: its workload, its machines and its checks.
pub struct Transfers {
    /// Whether to test the bank that deduplicates, or the broken one.
    pub careful: bool,
}

impl Scenario for Transfers {
    type Node = Bank;

    fn name(&self) -> String {
        if self.careful { "transfers".into() } else { "naive::transfers".into() }
    }

    /// Two machines. The rest is the default: up to four clients and every kind of fault, such as
    /// crashes, partitions, and duplicate requests and messages.
    fn shape(&self) -> Shape {
        let expected = if self.careful { Expected::Holds } else { Expected::Violated };
        Shape { nodes: 2, marks: &["duplicate transfer"], expected, ..Shape::default() }
    }

    fn op(&self) -> impl Strategy<Value = Transfer> {
        (1..=INITIAL_BALANCE / 2).prop_map(Transfer)
    }

    fn cluster(&self, shape: &Shape) -> impl Strategy<Value = Vec<Config>> {
        Just(vec![Config { careful: self.careful }; shape.nodes.into()])
    }

    /// Clients send their requests to the first machine.
    fn entries(&self, _: &[Config], _client: u16) -> Vec<NodeId> {
        vec![NodeId(0)]
    }

    /// Describes a machine's state for the HTML page of a failure.
    fn shown(&self, bank: &Bank) -> Option<String> {
        Some(format!("balance {}, in flight {:?}", bank.balance, bank.in_flight))
    }

    /// Checks safety: the answers are those of one account, which pays each request once.
    fn check(&self, run: &Run<Bank>) -> Verdict {
        linearizable(&Account, run.history())
    }

    /// Checks progress: all money has arrived, once. This runs after the faults have ended and the
    /// machines have had time to recover.
    fn progress(&self, run: &Run<Bank>) -> Verdict {
        let banks = run.ids().filter_map(|node| run.state(node));
        let (total, expected) = (banks.map(|bank| bank.balance).sum::<u32>(), 2 * INITIAL_BALANCE);
        if total == expected {
            return Verdict::Holds;
        }
        let class = if total > expected { "money made" } else { "money lost" };
        Verdict::violated("transfers", class, format!("total {total}, expected {expected}"))
    }
}
