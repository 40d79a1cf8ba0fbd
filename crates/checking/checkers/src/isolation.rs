//! Checks transactions against isolation levels.
//!
//! A history of transactions on lists ([`list_append`]) or registers ([`rw_register`]) is turned
//! into a dependency graph. Its edges are write-write (ww), write-read (wr) and read-write (rw)
//! dependencies, process order and real-time order. A cycle is a [`Phenomenon`], and every
//! [`Level`] forbids some of them. This is the method of Adya's thesis, as implemented by Elle
//! (Kingsbury and Alvaro, VLDB 2020).
//!
//! A level *holds* if some version order shows no forbidden phenomenon, and a [`Certificate`] then
//! gives that order. It is *violated* if there is no such order. It is *unknown* if the reads
//! constrain nothing, or if the search for an order reached its limit.
//!
//! [`Guarantee`] covers weaker models, such as causal consistency, which require only an order of
//! the transactions. [`lookup`] accepts these names and all of Elle's.
//!
//! A transaction with an unknown outcome counts as committed if one of its writes was read.
//! Otherwise it is ignored.
//!
//! ```
//! use checkers::isolation::{Level, ListHistory, ListOp, list_append};
//! # use history::{Actor, Event, History, What};
//! # let actor = Actor::Client(0);
//! # let line = |op, what| Event { at: 0, op, actor, process: op, call: op, what };
//! // Both read that nobody is on call, and both go on call.
//! let alice = vec![ListOp::Read("bob", Some(vec![])), ListOp::Append("alice", 1)];
//! let bob = vec![ListOp::Read("alice", Some(vec![])), ListOp::Append("bob", 2)];
//! let history: ListHistory<&str, u32> = History { events: vec![
//!     line(0, What::Invoke(alice.clone())),
//!     line(1, What::Invoke(bob.clone())),
//!     line(0, What::Ok(alice)),
//!     line(1, What::Ok(bob)),
//! ] };
//! let analysis = list_append(&history);
//! assert!(analysis.check(Level::SNAPSHOT_ISOLATION).holds());
//! let verdict = analysis.check(Level::SERIALIZABLE);
//! assert_eq!(verdict.anomaly().unwrap().class, "G2-item");
//! assert_eq!(analysis.standing().holds[0].to_string(), "strong-snapshot-isolation");
//! ```

mod analysis;
mod criterion;
mod cycle;
mod facts;
mod graph;
mod level;
mod list;
mod long_fork;
mod online;
mod phenomenon;
mod register;
mod solve;
mod table;
mod txn;
mod weak;
mod witness;

pub use analysis::{
    Analysis, Certificate, Coverage, Judgement, Moment, Standing, list_append, rw_register,
};
pub use criterion::{Bracketed, Criterion, lookup};
pub use level::{Isolation, Level, Order, UnknownLevel};
pub use long_fork::{long_fork, long_fork_citing};
pub use online::{EVERY, Online, Stop, Transactional};
pub use phenomenon::Phenomenon;
pub use txn::{ListHistory, ListOp, RwHistory, RwOp};
pub use weak::{Guarantee, UnknownGuarantee};
pub use witness::{Dependency, Named, Step, Witness};
