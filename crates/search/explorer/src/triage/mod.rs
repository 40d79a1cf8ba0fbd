//! Works on a failure by running its case again. The results are the types of `report`.
//!
//! - `drafts`: saves the failure as soon as it is found
//! - `exhibit`: confirms it, and has it shrunk and described
//! - `explain`: finds what it needs, with `certainty` on the simulated kernel
//! - `replay`: compares a run of its saved case with the file
//! - `refit`: repairs a saved case after the code has changed

mod certainty;
pub mod drafts;
pub(crate) mod exhibit;
pub(crate) mod explain;
pub(crate) mod refit;
pub(crate) mod replay;
