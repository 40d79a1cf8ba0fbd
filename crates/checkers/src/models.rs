//! Ready-made models to check a history against.
//!
//! A protocol has operations and answers of its own. Either its scenario implements
//! [`Model`](crate::Model) over them, in about fifteen lines, or it cuts the history of the object
//! out of the run's with [`History::project`](history::History::project) and takes one of these.
//!
//! Recorded histories use the same words with different meanings. The code that reads a history
//! translates them, so one model serves all:
//!
//! | what was recorded | what it is here |
//! |---|---|
//! | a value that may be absent (etcd's `read nil`) | `Register(None)`, of `Option`s |
//! | a read that does not say what it saw (Knossos' `read nil`) | an operation of unknown outcome |
//! | a compare-and-set that failed because it found another value | ok, [`RegisterRet::Refused`] |
//! | a compare-and-set that failed and tells nothing | fail |
//! | a lock that does not know its owners | [`UnownedMutex`] |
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
