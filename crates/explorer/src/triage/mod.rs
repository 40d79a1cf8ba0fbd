//! Works on a failure by running its case again.

mod certainty;
pub mod drafts;
pub(crate) mod exhibit;
pub mod explain;
pub(crate) mod refit;
pub(crate) mod replay;
