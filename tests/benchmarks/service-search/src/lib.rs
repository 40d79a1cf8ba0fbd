//! Key-value services with planted bugs, which both halves of the benchmark share.
//!
//! They were written from the manual, without knowledge of the search. Each bug belongs to one
//! half, whose test describes it. Whoever tunes the search should not read these services.

pub mod disk;
pub mod documents;
pub mod partition;
pub mod protocol;
pub mod segments;
pub mod wire;
