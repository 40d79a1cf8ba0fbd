//! Orders over two-phase commit: each order is one transaction across stock, payment and orders.
//!
//! Placing an order moves items from free to sold, coins from the customer to the till, and the
//! order from open to shipped. Cancelling moves only the order. An order's open count cannot go
//! below zero, so it has one outcome however often it is requested. [`forgetful`] runs a naive
//! commit protocol on this workload.
//!
//! Besides atomic commitment, every report and the final state are checked: totals are conserved,
//! the amounts sold, paid and shipped agree, and each order is exactly one of open, shipped and
//! cancelled.

use crate::built_in::{BuiltIn, common_methods};
use crate::commit::{self, Commit, Roles, shape};
use crate::violated;
use checkers::{Judged, Verdict};
use explorer::{CaseFor, Run, Scenario, Shape};
use history::Outcome;
use node::{NodeId, Rng};
use proptest::prelude::*;
use protocols::commit::{Action, Config, Item, Key, Op, Ret, Role};
use protocols::naive::TwoPhaseCommitD;
use protocols::two_phase_commit::TwoPhaseCommit;
use std::collections::BTreeMap;

/// How many orders, items and customers there are.
const ORDERS: u16 = 8;
const ITEMS: u16 = 2;
const CUSTOMERS: u16 = 3;

/// The initial stock of each item, and each customer's initial coins.
const OPENING: i64 = 6;

/// The index of each participant, as operations refer to it.
const STOCK: u16 = 0;
const PAYMENT: u16 = 1;
const BOOK: u16 = 2;
const PARTICIPANTS: u16 = 3;

/// The key offset of the accounts that an order adds to. Key `i` holds the free stock of item `i`,
/// and key `KEPT + i` holds its sold stock. The same offset leads from a customer's coins to the
/// coins they have paid, and from an open order to the shipped one.
const KEPT: u16 = 100;
/// The offset from an order's key to the key that records its cancellation.
const CANCELLED: u16 = 200;

/// Balances by participant and key.
type Books = BTreeMap<(u16, Key), i64>;

/// The workload: one transaction per order, through one or two coordinators.
#[derive(Clone, Copy)]
pub struct Orders;

/// Orders over two-phase commit.
pub fn orders_2pc() -> BuiltIn<TwoPhaseCommit, Orders> {
    let about = "orders by two-phase commit: sold, paid and shipped at once, or not at all";
    BuiltIn::new("orders_2pc", about, shape(), Orders)
}

/// Broken: leaves prepared participants without a decision.
pub fn forgetful() -> BuiltIn<TwoPhaseCommitD, Orders> {
    let about = "a refused order leaves the prepared participants waiting forever";
    BuiltIn::naive("naive::orders_2pc", about, shape(), Orders)
}

fn moved((at, from, to): (u16, u16, u16), (taken, given): (i64, i64)) -> [Item; 2] {
    let add = |key, amount| Item { at, key: Key(key), action: Action::Add(amount) };
    [add(from, -taken), add(to, given)]
}

/// Returns the transaction that places an order. Most orders are for the same item.
pub fn place(number: u16) -> Op {
    let (item, customer) = (number % 4 / 3, number % CUSTOMERS);
    let quantity = i64::from(1 + number % 4);
    let both = (quantity, quantity);
    let items = [
        moved((STOCK, item, KEPT + item), both),
        moved((PAYMENT, customer, KEPT + customer), both),
        moved((BOOK, number, KEPT + number), (1, quantity)),
    ];
    Op { items: items.concat() }
}

/// Returns the transaction that cancels an order.
pub fn cancel(number: u16) -> Op {
    Op { items: moved((BOOK, number, CANCELLED + number), (1, 1)).to_vec() }
}

/// Returns the transaction that reads every account.
pub fn report() -> Op {
    Op::read_all(opening().into_keys())
}

fn op(rng: &mut Rng) -> Op {
    let number = rng.below(ORDERS.into()) as u16;
    match rng.below(100) {
        0..20 => report(),
        20..35 => cancel(number),
        _ => place(number),
    }
}

/// Restores the complete operation from one that the shrinker has cut down.
fn whole(op: &Op) -> Op {
    let book = op.items.iter().find(|item| item.at == BOOK && item.action != Action::Read);
    match book.map(|item| item.key.0 % KEPT % ORDERS) {
        None => report(),
        Some(number) if op.items.iter().any(|item| item.at == STOCK) => place(number),
        Some(number) => cancel(number),
    }
}

fn opening() -> Books {
    let accounts = |at, keys: u16, sum| {
        (0..keys)
            .flat_map(move |key| [((at, Key(key)), sum), ((at, Key(KEPT + key)), 0)].into_iter())
    };
    let cancelled = (0..ORDERS).map(|order| ((BOOK, Key(CANCELLED + order)), 0));
    accounts(STOCK, ITEMS, OPENING)
        .chain(accounts(PAYMENT, CUSTOMERS, OPENING))
        .chain(accounts(BOOK, ORDERS, 1))
        .chain(cancelled)
        .collect()
}

/// Builds a cluster: the coordinators, then the stock, payment and order participants.
pub fn cluster(coordinators: u16, timing: &Config) -> Vec<Config> {
    let mut nodes = commit::cluster(coordinators, PARTICIPANTS, &[], timing);
    for ((at, key), sum) in opening() {
        let node = nodes.get_mut(usize::from(coordinators + at));
        if let Some(Config { role: Role::Participant { balances }, .. }) = node {
            balances.push((key, sum));
        }
    }
    nodes
}

impl<N: Commit> Scenario for BuiltIn<N, Orders> {
    type Node = N;

    common_methods!(legend: ORDERS_2PC);
    commit::commit_methods!();

    fn op(&self) -> impl Strategy<Value = Op> {
        any::<u64>().prop_map(|key| op(&mut Rng::new(key)))
    }

    fn cluster(&self, _: &Shape) -> impl Strategy<Value = Vec<Config>> {
        any::<u64>().prop_map(|key| {
            let rng = &mut Rng::new(key);
            let coordinators = 1 + u16::from(rng.below(3) == 0);
            cluster(coordinators, &commit::timing(rng))
        })
    }

    /// Restores a shrunk order or report to a complete one.
    fn fit(&self, op: &mut Op, _: &[Config]) {
        *op = whole(op);
    }

    /// Removes a coordinator. All three participants are needed.
    fn without_node(&self, nodes: &[Config], node: NodeId) -> Option<Vec<Config>> {
        commit::without_node(nodes, node, (1, PARTICIPANTS.into()))
    }

    fn role(&self, nodes: &[Config], node: NodeId) -> String {
        let roles = Roles::of(nodes);
        let place = roles.participants.iter().position(|other| *other == node);
        match place.and_then(|place| ["stock", "payment", "orders"].get(place)) {
            Some(name) => (*name).to_owned(),
            None => roles.role(node),
        }
    }

    fn valid(&self, case: &CaseFor<Self>) -> bool {
        let coordinators = Roles::of(&case.nodes).coordinators.len() as u16;
        let Some(timing) = case.nodes.first() else { return false };
        coordinators > 0
            && case.nodes == cluster(coordinators, timing)
            && commit::is_addressed(case)
            && case.calls.iter().all(|call| call.op == whole(&call.op))
    }

    fn check(&self, run: &Run<N>) -> Verdict {
        reports(run)
            .and_then(|| commit::agreed(run))
            .and_then(|| commit::settled(run))
            .and_then(|| commit::verdicts(run))
            .and_then(|| Verdict::from(balanced("the end", &left(run))))
    }
}

/// Checks the balances that every committed report saw.
fn reports<N: Commit>(run: &Run<N>) -> Verdict {
    let operations = run.history().operations();
    let mut seen = operations.iter().filter_map(|operation| match operation.outcome {
        Outcome::Ok(Ret::Committed { values }) if *operation.op == report() => {
            let books = values.iter().map(|reading| ((reading.at, reading.key), reading.balance));
            Some((operation.call, books.collect::<Books>()))
        }
        _ => None,
    });
    Verdict::from(seen.try_for_each(|(call, books)| balanced(&format!("call {call}"), &books)))
}

/// Returns the final durable balances.
fn left<N: Commit>(run: &Run<N>) -> Books {
    let participants = Roles::of(&run.case.nodes).participants;
    let balances = |(at, node): (u16, NodeId)| {
        let balances = N::durable(run.durable(node)).balances;
        balances.into_iter().map(move |(key, sum)| ((at, key), sum))
    };
    let mut books = opening();
    books.extend((0u16..).zip(participants).flat_map(balances));
    books
}

/// Checks that totals are conserved, that sales, payments and shipments agree, and that each order
/// has one state.
fn balanced(who: &str, books: &Books) -> Judged {
    let of = |at, key| books.get(&(at, Key(key))).copied().unwrap_or_default();
    let kept = |at, keys: u16| (0..keys).map(|key| of(at, KEPT + key)).sum::<i64>();
    for (at, keys, what) in [(STOCK, ITEMS, "item"), (PAYMENT, CUSTOMERS, "customer")] {
        for key in 0..keys {
            let (has, gave) = (of(at, key), of(at, KEPT + key));
            if has < 0 || has + gave != OPENING {
                let message = format!(
                    "{who}: {what} {key} started with {OPENING}, but has {has} left after \
                     giving {gave}"
                );
                return violated("orders", "made or lost", message);
            }
        }
    }
    let (sold, paid) = (kept(STOCK, ITEMS), kept(PAYMENT, CUSTOMERS));
    let shipped = kept(BOOK, ORDERS);
    if sold != paid || paid != shipped {
        let message = format!("{who}: {sold} are sold, {paid} paid and {shipped} shipped");
        return violated("orders", "partial order", message);
    }
    for order in 0..ORDERS {
        let is_shipped = i64::from(of(BOOK, KEPT + order) > 0);
        let (open, cancelled) = (of(BOOK, order), of(BOOK, CANCELLED + order));
        if open < 0 || open + is_shipped + cancelled != 1 {
            let message = format!(
                "{who}: order {order} must be in exactly one state, but has open = {open}, \
                 shipped = {is_shipped}, cancelled = {cancelled}"
            );
            return violated("orders", "two ends", message);
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the balances after applying `ops` to the initial ones.
    fn after(ops: &[Op]) -> Books {
        let mut books = opening();
        for item in ops.iter().flat_map(|op| &op.items) {
            if let Action::Add(amount) = item.action {
                *books.entry((item.at, item.key)).or_default() += amount;
            }
        }
        books
    }

    fn judged(ops: &[Op]) -> Option<String> {
        let anomaly = balanced("here", &after(ops)).err();
        anomaly.map(|anomaly| anomaly.class.to_string())
    }

    #[test]
    fn whole_orders_balance() {
        assert_eq!(judged(&[]), None);
        assert_eq!(judged(&[place(0), place(1), cancel(2)]), None);
    }

    #[test]
    fn a_part_of_an_order_does_not() {
        let part = |from, to| Op { items: place(1).items[from..to].to_vec() };
        assert_eq!(judged(&[part(0, 2)]).as_deref(), Some("partial order"));
        assert_eq!(judged(&[part(0, 4)]).as_deref(), Some("partial order"));
        assert_eq!(judged(&[part(1, 6)]).as_deref(), Some("made or lost"));
        assert_eq!(judged(&[place(3), place(3)]).as_deref(), Some("made or lost"), "oversold");
    }

    #[test]
    fn an_order_ends_in_one_way() {
        assert_eq!(judged(&[place(0), cancel(0)]).as_deref(), Some("two ends"));
        assert_eq!(judged(&[cancel(0), cancel(0)]).as_deref(), Some("two ends"));
    }

    #[test]
    fn what_is_left_of_an_operation_says_what_it_was() {
        for number in 0..ORDERS {
            assert_eq!(whole(&place(number)), place(number));
            assert_eq!(whole(&cancel(number)), cancel(number));
        }
        assert_eq!(whole(&report()), report());
        assert_eq!(whole(&Op { items: report().items[..1].to_vec() }), report());
    }
}
