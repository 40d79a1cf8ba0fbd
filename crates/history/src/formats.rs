//! File formats of histories: Tribunal's, Jepsen's and tables. Simulated runs need none of them.

mod calls;
mod clock;
pub mod edn;
mod entry;
mod jepsen_log;
mod json;
pub mod jsonl;
mod number;
mod operation;
pub mod recorded;
pub mod sessions;
mod syntax;
mod table;
pub mod text;
mod told;
pub mod value;

pub use told::{Answer, Told};
