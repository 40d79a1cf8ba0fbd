//! File formats of histories: Tribunal's, Jepsen's and tables. Simulated runs need none of them.

mod calls;
mod cell;
mod clock;
pub mod edn;
mod entry;
mod escape;
mod failure;
mod fields;
mod jepsen_log;
pub mod jsonl;
mod maps;
mod moment;
mod number;
mod operation;
mod processes;
pub mod recorded;
pub mod sessions;
mod sniff;
mod syntax;
mod table;
pub mod text;
mod told;
pub mod value;
mod values;

pub use told::{Answer, Told};
