//! Readers and writers for history files: Tribunal's own format, Jepsen's formats, CSV tables and
//! others. Running a simulation needs none of them.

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
pub mod terminal;
mod told;
pub mod value;
mod values;

pub use told::{Answer, ParsedHistory};
