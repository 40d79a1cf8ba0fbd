//! Workloads: operations in the format of `tribunal check`, and how to check them.

use node::Dice;
use serde::Serialize;

/// What clients ask of a server.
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
///     fn draw(dice: &mut node::Dice, fresh: i64) -> Self {
///         if dice.per_mille(100) { Self::Write(fresh) } else { Self::Read }
///     }
/// }
/// ```
pub trait Operation: Serialize {
    /// What the history is held against, as flags of `tribunal check`.
    const JUDGE: &'static str;

    /// The next operation. `fresh` is greater than in every draw before, by at least 1.
    fn draw(dice: &mut Dice, fresh: i64) -> Self;
}

/// A register. Answers: what was read, or null; null; whether the new value was set.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Register {
    /// What does it hold?
    Read,
    /// It holds this.
    Write(i64),
    /// If it holds the first, it holds the second.
    Cas(i64, i64),
}

impl Operation for Register {
    // Whoever reads nothing has seen that there is nothing.
    const JUDGE: &'static str = "--model cas-register --initial nil";

    fn draw(dice: &mut Dice, fresh: i64) -> Self {
        match dice.below(8) {
            0..4 => Self::Read,
            4..7 => Self::Write(fresh),
            // One of the last values, if nobody was faster.
            _ => Self::Cas(fresh - 1 - dice.below(6) as i64, fresh),
        }
    }
}

/// A total. Answer: what it was before.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Counter {
    /// Adds to it.
    FetchAndAdd(i64),
}

impl Operation for Counter {
    const JUDGE: &'static str = "--model fetch-and-add";

    fn draw(_: &mut Dice, _: i64) -> Self {
        Self::FetchAndAdd(1)
    }
}

/// A number that nobody else has been given. Answer: the number.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Identifier {
    /// Gives one.
    Generate,
}

impl Operation for Identifier {
    const JUDGE: &'static str = "--checker unique-ids";

    fn draw(_: &mut Dice, _: i64) -> Self {
        Self::Generate
    }
}

/// A bank of four accounts with 100 each. Answers: all balances by account; null.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Bank {
    /// What is on all accounts, at one moment?
    Read,
    /// Takes from one account and gives to another, unless too little is there.
    Transfer {
        /// Who gives.
        from: u16,
        /// Who gets.
        to: u16,
        /// How much.
        amount: i64,
    },
}

impl Operation for Bank {
    const JUDGE: &'static str = "--checker bank --total 400";

    fn draw(dice: &mut Dice, _: i64) -> Self {
        let from = dice.below(4) as u16;
        let to = (from + 1 + dice.below(3) as u16) % 4;
        match dice.below(4) {
            0 => Self::Read,
            _ => Self::Transfer { from, to, amount: 1 + dice.below(20) as i64 },
        }
    }
}

/// A transaction on lists. Answer: the same, with what was read.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Lists {
    /// Its accesses, in their order.
    Txn(Vec<Access>),
}

/// What a transaction does to one list: `("append", key, value)` or `("r", key, nothing)`.
pub type Access = (&'static str, i64, Option<i64>);

impl Operation for Lists {
    const JUDGE: &'static str = "--txn list-append --isolation strict-serializable";

    fn draw(dice: &mut Dice, fresh: i64) -> Self {
        // Three lists are in use at a time, for as long as they are short.
        let first = fresh / 100 * 3;
        let access = |place| {
            let key = first + dice.below(3) as i64;
            match dice.below(2) {
                0 => ("r", key, None),
                _ => ("append", key, Some(fresh * 8 + place)),
            }
        };
        Self::Txn((0..2 + fresh % 3).map(access).collect())
    }
}
