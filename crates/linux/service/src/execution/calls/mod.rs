//! Makes the calls of a case from the clients' machines.
//!
//! Clients that are programs take their calls through `driver` instead.
//!
//! - `clients`: makes the calls, and records the history
//! - `attempts`: retries and duplicates of a request

pub(super) mod attempts;
pub(super) mod clients;
