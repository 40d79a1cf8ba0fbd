//! Checks that quantities such as money or stock are neither created nor lost.
//!
//! - [`Ledger`]: balances never fall below a floor, every snapshot sums to the initial total, and
//!   each final balance matches the account's changes. Use it for money or stock.
//! - [`Reservations`]: every reserved amount is eventually sold or released, and no more than that.
//!   It also fits charges and refunds: a refund equals the charge and happens once.
//! - [`Bank`]: Jepsen's bank workload, over a recorded history of transfers and reads.
//! - [`counter`]: Jepsen's counter workload. Each read lies between the additions that must have
//!   taken effect and those that may have.
//! - [`eventual_counter`]: Maelstrom's counters, of which only the final reads are checked.
//!
//! These checks ignore real-time order: a stale snapshot passes if its sum is correct.

mod bank;
mod counter;
mod eventual;
#[cfg(test)]
mod tests;

pub use bank::{Bank, BankOp, BankRet};
pub use counter::{counter, counter_citing};
pub use eventual::eventual_counter;

use crate::{Anomaly, Judged, Verdict};
use std::collections::BTreeMap;
use std::fmt::{self, Debug};

/// A checker for the balances of accounts `A`. Record each change when it becomes durable. Messages
/// name an account by its `Debug` output.
///
/// ```
/// # mod tribunal { pub use checkers; }
/// use tribunal::checkers::conservation::Ledger;
///
/// let mut ledger = Ledger::new([("ann", 10), ("bob", 0)]);
/// ledger.change("ann", -7).unwrap();
/// ledger.change("bob", 7).unwrap();
/// ledger.snapshot("call 3", [("ann", 3), ("bob", 7)]).unwrap();
/// let torn = ledger.snapshot("call 4", [("ann", 10), ("bob", 7)]);
/// assert_eq!(torn.unwrap_err().message, "call 4 read a sum of 17, expected 10");
/// ```
#[derive(Clone, Debug)]
pub struct Ledger<A> {
    /// The minimum balance, or `None` to allow any overdraft.
    pub floor: Option<i64>,
    balances: BTreeMap<A, i64>,
    /// The number of opening balances, all of which a snapshot must have.
    accounts: usize,
    total: i128,
    snapshots: u64,
}

impl<A: Ord + Debug> Ledger<A> {
    /// Creates a ledger with the given opening balances and a floor of 0. Any other account starts
    /// at 0.
    pub fn new(opening: impl IntoIterator<Item = (A, i64)>) -> Self {
        let balances = BTreeMap::from_iter(opening);
        let total = balances.values().map(|balance| i128::from(*balance)).sum();
        Self { floor: Some(0), accounts: balances.len(), balances, total, snapshots: 0 }
    }

    /// Returns the sum of all accounts, which must never change.
    pub fn total(&self) -> i128 {
        self.total
    }

    /// Records a durable change of an account's balance.
    ///
    /// # Errors
    ///
    /// `negative balance` if the balance falls below the floor.
    pub fn change(&mut self, account: A, amount: i64) -> Judged {
        if let Some(balance) = self.balances.get_mut(&account) {
            *balance = balance.saturating_add(amount);
            let balance = *balance;
            return self.balance(&account, balance);
        }
        let judged = self.balance(&account, amount);
        self.balances.insert(account, amount);
        judged
    }

    /// Checks a balance that a node has stored.
    ///
    /// # Errors
    ///
    /// `negative balance` if the balance is below the floor.
    pub fn balance(&self, account: &A, balance: i64) -> Judged {
        if self.floor.is_some_and(|floor| balance < floor) {
            return Err(anomaly("negative balance", format!("{account:?} falls to {balance}")));
        }
        Ok(())
    }

    /// Checks an account's final balance.
    ///
    /// # Errors
    ///
    /// `lost update` if the recorded changes add up to a different balance.
    pub fn ends(&self, account: &A, balance: i64) -> Judged {
        let expected = self.balances.get(account).copied().unwrap_or(0);
        if balance != expected {
            let message = format!("{account:?} is {balance}, expected {expected}");
            return Err(anomaly("lost update", message));
        }
        Ok(())
    }

    /// Checks an atomic read of all initial accounts.
    ///
    /// # Errors
    ///
    /// `read_all` if the balances do not sum to the total, or an account is missing.
    pub fn snapshot<B>(
        &mut self,
        who: impl fmt::Display,
        balances: impl IntoIterator<Item = (B, i64)>,
    ) -> Judged {
        let mut accounts = 0;
        let mut sum = 0i128;
        for (_, balance) in balances {
            accounts += 1;
            sum += i128::from(balance);
        }
        self.snapshots += 1;
        if accounts == self.accounts && sum == self.total {
            return Ok(());
        }

        let expected = self.total;
        let message = if sum == self.total {
            format!("{who} read {accounts} accounts, expected {}", self.accounts)
        } else {
            format!("{who} read a sum of {sum}, expected {expected}")
        };
        Err(anomaly("read_all", message))
    }

    /// Returns `Holds`, or `Unknown` if no snapshot was taken.
    pub fn verdict(&self) -> Verdict {
        match self.snapshots {
            0 => Verdict::Unknown("conservation: no read covered all accounts".into()),
            _ => Verdict::Holds,
        }
    }
}

/// A checker for amounts that are reserved under an ID `I` and later kept or given back, such as
/// stock for an order or money for a charge.
///
/// In every state, kept + given back ≤ reserved. At the end of the run the two sides are equal.
#[derive(Clone, Debug)]
#[derive_where::derive_where(Default)]
pub struct Reservations<I> {
    open: BTreeMap<I, Reservation>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Reservation {
    reserved: i64,
    kept: i64,
    given_back: i64,
}

/// The amounts of a reservation that one event settles.
struct Settlement {
    kept: i64,
    given_back: i64,
}

impl<I: Ord + Debug> Reservations<I> {
    /// Creates a checker with no reservations.
    pub fn new() -> Self {
        Self { open: BTreeMap::new() }
    }

    /// Records that an amount is reserved, or charged, under `id`.
    ///
    /// # Errors
    ///
    /// `reserved twice` if `id` already has a reservation.
    pub fn reserved(&mut self, id: I, amount: i64) -> Judged {
        if let Some(old) = self.open.get_mut(&id) {
            let before = old.reserved;
            old.reserved = before.saturating_add(amount);
            if before != 0 {
                let message = format!("{id:?} reserved {before}, then reserved another {amount}");
                return Err(anomaly("reserved twice", message));
            }
            return Ok(());
        }
        self.open.insert(id, Reservation { reserved: amount, ..Reservation::default() });
        Ok(())
    }

    /// Records that part of a reservation is kept permanently: sold or earned.
    ///
    /// # Errors
    ///
    /// `more than reserved` if the amounts kept and given back exceed the reservation.
    pub fn kept(&mut self, id: I, amount: i64) -> Judged {
        self.settle(id, Settlement { kept: amount, given_back: 0 })
    }

    /// Records that an amount of a reservation is released or refunded.
    ///
    /// # Errors
    ///
    /// `more than reserved`, as for [`kept`](Self::kept).
    pub fn given_back(&mut self, id: I, amount: i64) -> Judged {
        self.settle(id, Settlement { kept: 0, given_back: amount })
    }

    /// Adds to the settled amounts of a reservation, and checks that they stay within it.
    fn settle(&mut self, id: I, Settlement { kept, given_back }: Settlement) -> Judged {
        let Some(open) = self.open.get_mut(&id) else {
            let settled = kept.saturating_add(given_back);
            let message = format!("{id:?} settled {settled} without a reservation");
            return Err(anomaly("more than reserved", message));
        };

        open.kept = open.kept.saturating_add(kept);
        open.given_back = open.given_back.saturating_add(given_back);
        let Reservation { reserved, kept, given_back } = *open;
        if kept.saturating_add(given_back) > reserved {
            let message =
                format!("{id:?} reserved {reserved}, but used {kept} and released {given_back}");
            return Err(anomaly("more than reserved", message));
        }
        Ok(())
    }

    /// Checks the state at the end of the run.
    ///
    /// # Errors
    ///
    /// `leaked reservation` if an amount is still reserved.
    pub fn end(&self) -> Judged {
        for (id, Reservation { reserved, kept, given_back }) in &self.open {
            let left = reserved.saturating_sub(*kept).saturating_sub(*given_back);
            if left != 0 {
                let message = format!(
                    "{id:?} reserved {reserved}, used {kept} and released {given_back}, leaving \
                     {left} reserved"
                );
                return Err(anomaly("leaked reservation", message));
            }
        }
        Ok(())
    }

    /// Returns the result of [`end`](Self::end), or `Unknown` if nothing was ever reserved.
    pub fn verdict(&self) -> Verdict {
        if self.open.is_empty() {
            return Verdict::Unknown("conservation: nothing was reserved".into());
        }
        Verdict::from(self.end())
    }
}

fn anomaly(class: &'static str, message: String) -> Box<Anomaly> {
    Box::new(Anomaly::new("conservation", class, message))
}
