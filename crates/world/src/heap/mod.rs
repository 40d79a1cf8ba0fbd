//! The heap engine: one thread and one priority queue of events, with no async and no compiler
//! flag.
//!
//! `engine` pops the next event. `messages` delivers it, `process` runs the node's handler, and
//! `effects` applies what the handler asked for. `cluster` connects the engine to the adversary,
//! and `scheduled` connects it to the search. `stage`, `steer` and `lane` form a public interface
//! for steering a run; the search does not use it.

mod clients;
mod cluster;
mod control;
mod damage;
mod effects;
mod engine;
mod inspect;
mod lane;
mod messages;
mod process;
mod scheduled;
mod sim_node;
mod stage;
mod state;
mod steer;

pub use control::{Activity, Arrival, Control, Decisions};
pub use lane::Lane;
pub use stage::{Kept, Order, Stage, Went};
pub use state::{Make, World};
