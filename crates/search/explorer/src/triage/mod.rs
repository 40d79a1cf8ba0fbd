//! Works on a failure by running its case again. The results are the types of `report`.
//!
//! - `drafts`: saves the failure as soon as it is found
//! - `counterexample`: confirms it, and has it shrunk and described
//! - `removals`: finds which parts of its case it needs
//! - `explain`: adds the decisive step, for a protocol
//! - `replay`: compares a run of its saved case with the file
//! - `refit`: repairs a saved case after the code has changed

pub(crate) mod counterexample;
pub mod drafts;
pub(crate) mod explain;
pub(crate) mod refit;
pub(crate) mod removals;
pub(crate) mod replay;
