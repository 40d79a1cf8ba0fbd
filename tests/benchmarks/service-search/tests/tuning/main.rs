//! Replicated services with planted bugs, for tuning the search of service tests.
//!
//! Each service has a correct version, which must hold, and one test for each bug. Every test
//! uses the default calls and faults, and checks only the clients' history.

mod disk;
mod quorum;
mod raft;
mod registers;
mod wire;
