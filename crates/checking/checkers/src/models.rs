//! Ready-made models to check a history against.
//!
//! A protocol has its own operation and result types. Its scenario can either implement
//! [`Model`](crate::Model) for them, in about fifteen lines, or extract an object's history with
//! [`History::project`](history::History::project) and use one of these models.
//!
//! Recorded histories use the same words with different meanings. The code that reads a history
//! translates them, so one model serves all:
//!
//! | recorded as | represented as |
//! |---|---|
//! | a value that may be absent (etcd's `read nil`) | `Register(None)`, of `Option`s |
//! | a read without a recorded result (Knossos' `read nil`) | an operation of unknown outcome |
//! | a compare-and-set that failed because it found another value | ok, [`RegisterRet::Refused`] |
//! | a compare-and-set that failed without revealing anything | fail |
//! | a lock that does not track its owner | [`UnownedMutex`] |
//! | a pop that found nothing | ok, [`StackRet::Empty`] |

mod chain;
mod counter;
mod fetch_and_add;
mod key_value;
mod log;
mod multi_register;
mod mutex;
mod queue;
mod reentrant;
mod register;
mod set;
mod stack;
mod unowned;

pub use counter::{Counter, CounterOp, CounterRet};
pub use fetch_and_add::{FetchAndAdd, FetchAndAddOp, Fetched};
pub use key_value::{KeyValue, KeyValueOp, KeyValueRet};
pub use log::{Log, LogOp, LogRet, LogState};
pub use multi_register::{Access, Accessed, MultiRegister};
pub use mutex::{FencedMutex, FencedOp, FencedRet, FencedState, Mutex, MutexOp, MutexRet};
pub use queue::{Queue, QueueOp, QueueRet, QueueState};
pub use reentrant::{Holds, ReentrantFencedMutex, ReentrantFencedState, ReentrantMutex};
pub use register::{Register, RegisterOp, RegisterRet};
pub use set::{ListedSet, ListedSetOp, ListedSetRet, Set, SetOp, SetRet};
pub use stack::{Stack, StackOp, StackRet, StackState};
pub use unowned::UnownedMutex;
