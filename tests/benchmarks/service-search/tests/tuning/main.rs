//! Services with planted bugs, for tuning the search of service tests.
//!
//! Each service has a correct version, which must hold, and one test for each bug. Every test
//! uses the default calls and faults, and checks only the clients' history.

#[path = "../common/mod.rs"]
mod common;
mod library;
mod quorum;
mod raft;
mod registers;

use service_search::{disk, wire};
