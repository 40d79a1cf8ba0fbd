//! Workloads: operations in the format of `tribunal check`, and how to check them.

use node::Rng;
use serde::{Deserialize, Serialize};

/// An operation of a workload, which clients send to the server.
///
/// # Examples
///
/// A read-heavy register workload:
///
/// ```
/// #[derive(serde::Serialize)]
/// #[serde(rename_all = "snake_case")]
/// enum ReadMostly {
///     Read,
///     Write(i64),
/// }
///
/// impl observe::Operation for ReadMostly {
///     const JUDGE: &'static str = "--model cas-register --initial nil";
///
///     fn draw(rng: &mut node::Rng, fresh: i64) -> Self {
///         if rng.per_mille(100) { Self::Write(fresh) } else { Self::Read }
///     }
/// }
/// ```
pub trait Operation: Serialize {
    /// The property to check, as flags of `tribunal check`.
    const JUDGE: &'static str;

    /// Generates the next operation. `fresh` increases by at least 1 with every call.
    fn draw(rng: &mut Rng, fresh: i64) -> Self;
}

/// An operation on a compare-and-set register.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Register {
    /// Returns the value, or null if there is none.
    Read,
    /// Sets the value, and returns null.
    Write(i64),
    /// Sets the second value if the register holds the first, and returns whether it did.
    Cas(i64, i64),
}

impl Operation for Register {
    const JUDGE: &'static str = "--model cas-register --initial nil";

    fn draw(rng: &mut Rng, fresh: i64) -> Self {
        match rng.below(8) {
            0..4 => Self::Read,
            4..7 => Self::Write(fresh),
            // Expect a recent value, so that the operation sometimes succeeds.
            _ => Self::Cas(fresh - 1 - rng.below(6) as i64, fresh),
        }
    }
}

/// An operation on a counter.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Counter {
    /// Adds an amount and returns the previous value.
    FetchAndAdd(i64),
}

impl Operation for Counter {
    const JUDGE: &'static str = "--model fetch-and-add";

    fn draw(_: &mut Rng, _: i64) -> Self {
        Self::FetchAndAdd(1)
    }
}

/// An operation of a unique ID generator.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Identifier {
    /// Returns an ID that has never been returned before.
    Generate,
}

impl Operation for Identifier {
    const JUDGE: &'static str = "--checker unique-ids";

    fn draw(_: &mut Rng, _: i64) -> Self {
        Self::Generate
    }
}

/// An operation on a bank of four accounts, each with an initial balance of 100.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Bank {
    /// Atomically reads all balances, and returns them by account.
    Read,
    /// Transfers money between two accounts and returns null. It fails if funds are insufficient.
    Transfer {
        /// The account to debit.
        from: u16,
        /// The account to credit.
        to: u16,
        /// The amount to transfer.
        amount: i64,
    },
}

impl Operation for Bank {
    const JUDGE: &'static str = "--checker bank --total 400";

    fn draw(rng: &mut Rng, _: i64) -> Self {
        let from = rng.below(4) as u16;
        let to = (from + 1 + rng.below(3) as u16) % 4;
        match rng.below(4) {
            0 => Self::Read,
            _ => Self::Transfer { from, to, amount: 1 + rng.below(20) as i64 },
        }
    }
}

/// A list-append transaction. Its result is the same accesses, with the values read filled in.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Lists {
    /// The transaction's accesses, in order.
    Txn(Vec<Access>),
}

/// An access to one list: `("append", key, Some(value))` or `("r", key, None)`.
pub type Access = (&'static str, i64, Option<i64>);

impl Operation for Lists {
    const JUDGE: &'static str = "--txn list-append --isolation strict-serializable";

    fn draw(rng: &mut Rng, fresh: i64) -> Self {
        // Use three keys at a time, and move on before their lists grow long.
        let first = fresh / 100 * 3;
        let access = |place| {
            let key = first + rng.below(3) as i64;
            match rng.below(2) {
                0 => ("r", key, None),
                _ => ("append", key, Some(fresh * 8 + place)),
            }
        };
        Self::Txn((0..2 + fresh % 3).map(access).collect())
    }
}
