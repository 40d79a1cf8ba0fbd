//! Jepsen's bank workload: every read of all accounts sees the same total.

use super::anomaly;
use crate::verdict::refusal;
use crate::{Cite, Judged, Verdict, by_call};
use history::{History, Outcome};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;

/// An operation of the bank workload.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum BankOp<A> {
    /// Reads all balances atomically.
    Read,
    /// Transfers money between two accounts.
    Transfer {
        /// The account to debit.
        from: A,
        /// The account to credit.
        to: A,
        /// The amount to transfer.
        amount: i64,
    },
}

/// The result of a bank operation.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum BankRet<A> {
    /// The accounts and balances that a read returned. The balance is `None` if it was not found.
    Balances(Vec<(A, Option<i64>)>),
    /// The transfer succeeded.
    Done,
}

/// A checker for the bank workload, configured with the invariants that are known in advance.
///
/// ```
/// use checkers::conservation::{Bank, BankOp, BankRet};
/// use history::{Actor, Event, History, What};
///
/// let line = |op, what| Event { at: 0, op, actor: Actor::Client(1), process: 0, call: op, what };
/// let read = |a, b| BankRet::Balances(vec![("ann", Some(a)), ("bob", Some(b))]);
/// let history = History { events: vec![
///     line(0, What::Invoke(BankOp::Read)),
///     line(0, What::Ok(read(10, 0))),
///     line(1, What::Invoke(BankOp::Read)),
///     line(1, What::Ok(read(3, 0))),
/// ] };
/// assert_eq!(
///     Bank::default().check(&history).anomaly().unwrap().message,
///     "client 1 (call 1) read a sum of 3, expected 10",
/// );
/// ```
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Bank {
    /// The expected sum of all balances. If `None`, the first read determines it.
    pub total: Option<i64>,
    /// The minimum balance, if any.
    pub floor: Option<i64>,
}

impl Default for Bank {
    /// Returns a checker with an unknown total and a floor of 0.
    fn default() -> Self {
        Self { total: None, floor: Some(0) }
    }
}

impl Bank {
    /// Checks the successful reads in invocation order, in time linear in their size.
    ///
    /// An account may appear in one read and not in another: empty accounts need not be listed, and
    /// missing money shows in the sum. Returns `Unknown` if there is no read, or if there is only
    /// one and the total is unknown.
    pub fn check<A: Ord + Debug>(&self, history: &History<BankOp<A>, BankRet<A>>) -> Verdict {
        self.check_citing(None, history, &by_call)
    }

    /// Like [`check`](Self::check), but also rejects a read of an account that is not in
    /// `accounts`.
    pub fn check_accounts<A: Ord + Debug>(
        &self,
        accounts: &[A],
        history: &History<BankOp<A>, BankRet<A>>,
    ) -> Verdict {
        self.check_citing(Some(accounts), history, &by_call)
    }

    /// Like [`check`](Self::check) or [`check_accounts`](Self::check_accounts), but names
    /// operations with `cite`.
    pub fn check_citing<A: Ord + Debug>(
        &self,
        accounts: Option<&[A]>,
        history: &History<BankOp<A>, BankRet<A>>,
        cite: Cite<'_>,
    ) -> Verdict {
        if let Some(refusal) = refusal("conservation", history) {
            return refusal;
        }
        let accounts: Option<BTreeSet<&A>> = accounts.map(|accounts| accounts.iter().collect());
        let mut total = self.total.map(i128::from);
        let (mut reads, mut constrained) = (0, 0);
        for operation in history.operations() {
            let (BankOp::Read, Outcome::Ok(BankRet::Balances(balances))) =
                (operation.op, operation.outcome)
            else {
                continue;
            };
            // If a read lists an account twice, the last balance wins.
            let balances: BTreeMap<&A, Option<i64>> =
                balances.iter().map(|(account, balance)| (account, *balance)).collect();
            reads += 1;
            constrained += u64::from(total.is_some());
            let who = || cite(operation.actor, operation.call);
            if let Err(anomaly) = self.read(who, accounts.as_ref(), &balances, &mut total) {
                return Verdict::Violated(*anomaly);
            }
        }
        match (reads, constrained) {
            (0, _) => Verdict::Unknown("conservation: no read completed".into()),
            (_, 0) => {
                Verdict::Unknown("conservation: one read, and no expected sum was given".into())
            }
            _ => Verdict::Holds,
        }
    }

    fn read<A: Ord + Debug>(
        &self,
        who: impl Fn() -> String,
        accounts: Option<&BTreeSet<&A>>,
        balances: &BTreeMap<&A, Option<i64>>,
        total: &mut Option<i128>,
    ) -> Judged {
        let known = |account: &&&A| accounts.is_none_or(|accounts| accounts.contains(**account));
        if let Some(strange) = balances.keys().find(|account| !known(account)) {
            let message = format!("{} read {strange:?}, which is not an account", who());
            return Err(anomaly("accounts", message));
        }
        let mut sum = 0i128;
        for (account, balance) in balances {
            let Some(balance) = balance else {
                return Err(anomaly(
                    "accounts",
                    format!("{} read {account:?} without a balance", who()),
                ));
            };
            if self.floor.is_some_and(|floor| *balance < floor) {
                let message = format!("{} read {account:?} at {balance}", who());
                return Err(anomaly("negative balance", message));
            }
            sum += i128::from(*balance);
        }
        let expected = *total.get_or_insert(sum);
        if sum != expected {
            return Err(anomaly(
                "read_all",
                format!("{} read a sum of {sum}, expected {expected}", who()),
            ));
        }
        Ok(())
    }
}
