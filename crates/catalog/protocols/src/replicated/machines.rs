//! Three state machines to replicate: a map of registers, a table of locks with fencing tokens, and
//! a log of commit decisions.

use super::Machine;
use crate::commit::{Outcome, TxId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// A register's initial value. Workloads write unique values greater than this.
pub const INITIAL: u32 = 0;

/// A map from keys to registers.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default, Serialize, Deserialize)]
pub struct Registers(BTreeMap<u8, u32>);

/// A command to a register.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum RegisterCommand {
    /// Reads the register.
    Read { key: u8 },
    /// Writes the register.
    Write { key: u8, value: u32 },
    /// Adds to the register, modulo 2³².
    Add { key: u8, amount: u32 },
}

/// The result of a register command.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum RegisterAnswer {
    /// The value after a read or an addition.
    Value(u32),
    /// The response to a write.
    Written,
}

impl Machine for Registers {
    type Command = RegisterCommand;
    type Answer = RegisterAnswer;

    fn is_query(command: &RegisterCommand) -> bool {
        matches!(command, RegisterCommand::Read { .. })
    }

    fn apply(&mut self, command: &RegisterCommand) -> RegisterAnswer {
        match *command {
            RegisterCommand::Read { key } => {
                RegisterAnswer::Value(self.0.get(&key).copied().unwrap_or(INITIAL))
            }
            RegisterCommand::Write { key, value } => {
                self.0.insert(key, value);
                RegisterAnswer::Written
            }
            RegisterCommand::Add { key, amount } => {
                let value = self.0.entry(key).or_insert(INITIAL);
                *value = value.wrapping_add(amount);
                RegisterAnswer::Value(*value)
            }
        }
    }
}

/// A table of locks by id. A grant never expires, so it lasts until its owner, or an operator
/// acting for the owner, releases it.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default, Serialize, Deserialize)]
pub struct Locks(BTreeMap<u8, Lock>);

/// A lock.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default, Serialize, Deserialize)]
struct Lock {
    owner: Option<u8>,
    /// The fencing token of the latest grant.
    fence: u64,
}

/// A granted lock.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct Grant {
    /// The lock's holder.
    pub owner: u8,
    /// The fencing token, which increases with each grant of this lock so that a resource can
    /// reject stale holders.
    pub fence: u64,
}

impl Lock {
    fn state(&self) -> LockAnswer {
        let held = |owner| LockAnswer::Held(Grant { owner, fence: self.fence });
        self.owner.map_or(LockAnswer::Free, held)
    }
}

/// A command to a lock.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum LockCommand {
    /// Returns the lock's holder.
    Holder { lock: u8 },
    /// Grants the lock to `owner` if it is free.
    Acquire { lock: u8, owner: u8 },
    /// Releases the lock if `owner` holds it.
    Release { lock: u8, owner: u8 },
}

/// The result of a lock command.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum LockAnswer {
    /// The current grant, whether new or earlier.
    Held(Grant),
    /// The lock is free.
    Free,
    /// The release was rejected, because the caller does not hold the lock.
    NotYours,
}

impl Machine for Locks {
    type Command = LockCommand;
    type Answer = LockAnswer;

    fn is_query(command: &LockCommand) -> bool {
        matches!(command, LockCommand::Holder { .. })
    }

    fn apply(&mut self, command: &LockCommand) -> LockAnswer {
        match *command {
            LockCommand::Holder { lock } => self.0.get(&lock).map_or(LockAnswer::Free, Lock::state),
            LockCommand::Acquire { lock, owner } => {
                let lock = self.0.entry(lock).or_default();
                if lock.owner.is_none() {
                    *lock = Lock { owner: Some(owner), fence: lock.fence + 1 };
                }
                lock.state()
            }
            LockCommand::Release { lock, owner } => match self.0.get_mut(&lock) {
                Some(lock) if lock.owner == Some(owner) => {
                    lock.owner = None;
                    LockAnswer::Free
                }
                _ => LockAnswer::NotYours,
            },
        }
    }
}

/// A log of commit decisions. The first decision on a transaction wins.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default, Serialize, Deserialize)]
pub struct DecisionLog(BTreeMap<TxId, Outcome>);

/// A command to the decision log.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum DecisionCommand {
    /// Returns a transaction's decision, if any.
    Inquire { transaction: TxId },
    /// Records a decision unless there already is one.
    Decide {
        transaction: TxId,
        /// The proposed outcome.
        outcome: Outcome,
    },
}

/// The result of a decision log command.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum DecisionAnswer {
    /// The final decision.
    Decided(Outcome),
    /// The transaction has no outcome yet.
    Undecided,
}

impl Machine for DecisionLog {
    type Command = DecisionCommand;
    type Answer = DecisionAnswer;

    fn is_query(command: &DecisionCommand) -> bool {
        matches!(command, DecisionCommand::Inquire { .. })
    }

    fn apply(&mut self, command: &DecisionCommand) -> DecisionAnswer {
        match *command {
            DecisionCommand::Inquire { transaction } => self
                .0
                .get(&transaction)
                .map_or(DecisionAnswer::Undecided, |outcome| DecisionAnswer::Decided(*outcome)),
            DecisionCommand::Decide { transaction, outcome } => {
                DecisionAnswer::Decided(*self.0.entry(transaction).or_insert(outcome))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use node::NodeId;

    #[test]
    fn registers_hold_what_was_written_last() {
        let mut registers = Registers::default();
        let [a, b] = [1, 2].map(|key| RegisterCommand::Read { key });
        assert_eq!(registers.apply(&a), RegisterAnswer::Value(INITIAL));
        let write = RegisterCommand::Write { key: 1, value: 5 };
        assert_eq!(registers.apply(&write), RegisterAnswer::Written);
        let add = RegisterCommand::Add { key: 1, amount: u32::MAX };
        assert_eq!(registers.apply(&add), RegisterAnswer::Value(4));
        assert_eq!(registers.apply(&a), RegisterAnswer::Value(4));
        assert_eq!(registers.apply(&b), RegisterAnswer::Value(INITIAL));
        assert!(Registers::is_query(&a) && !Registers::is_query(&add));
    }

    #[test]
    fn a_lock_has_one_holder_and_every_grant_a_greater_fence() {
        let mut locks = Locks::default();
        let acquire = |lock, owner| LockCommand::Acquire { lock, owner };
        let release = |lock, owner| LockCommand::Release { lock, owner };
        let held = |owner, fence| LockAnswer::Held(Grant { owner, fence });
        assert_eq!(locks.apply(&acquire(0, 7)), held(7, 1));
        assert_eq!(locks.apply(&acquire(0, 8)), held(7, 1));
        assert_eq!(locks.apply(&acquire(1, 8)), held(8, 1));
        assert_eq!(locks.apply(&release(0, 8)), LockAnswer::NotYours);
        assert_eq!(locks.apply(&release(0, 7)), LockAnswer::Free);
        assert_eq!(locks.apply(&LockCommand::Holder { lock: 0 }), LockAnswer::Free);
        assert_eq!(locks.apply(&acquire(0, 8)), held(8, 2));
        assert_eq!(locks.apply(&LockCommand::Holder { lock: 0 }), held(8, 2));
    }

    #[test]
    fn the_first_decision_stands() {
        let mut log = DecisionLog::default();
        let transaction = TxId { coordinator: NodeId(0), incarnation: 1, seq: 1 };
        let inquire = DecisionCommand::Inquire { transaction };
        let decide = |outcome| DecisionCommand::Decide { transaction, outcome };
        assert_eq!(log.apply(&inquire), DecisionAnswer::Undecided);
        let committed = DecisionAnswer::Decided(Outcome::Commit);
        assert_eq!(log.apply(&decide(Outcome::Commit)), committed);
        assert_eq!(log.apply(&decide(Outcome::Abort)), committed);
        assert_eq!(log.apply(&inquire), committed);
    }
}
