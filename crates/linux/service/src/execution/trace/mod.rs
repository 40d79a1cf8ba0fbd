//! Records the events of a run, and prepares them for a reader.
//!
//! `records` does the recording. The other modules explain or shorten the events.
//!
//! - `records`: turns the kernel's records into events
//! - `finished`: takes the events out of the trace after the run
//! - `causes`: the call or fault that each event stems from
//! - `messages`: decodes the bytes that were sent
//! - `json`: shortens the sends and writes that are JSON
//! - `hangups`: requests that lose their connection
//! - `cancellations`: messages that arrive in parts, and futures that are dropped
//! - `stuck`: the awaits at which tasks are stuck
//! - `repeats`: merges repeated file events in the trace
//! - `transactions`: merges SQLite's file events into transactions
//! - `details`: describes preemptions, lost writes and system calls
//! - `annotations`: adds the details that only a report needs
//! - `fault_lengths`: the time for which each fault has really lasted
//! - `fault_names`: names faults as the test does, and tags holds and preemptions
//! - `logs`: the service's own `tracing` events
//! - `start_logs`: explains a first run that has failed

pub(super) mod annotations;
mod cancellations;
pub(super) mod causes;
pub(super) mod details;
mod fault_lengths;
pub(super) mod fault_names;
mod finished;
pub(super) mod hangups;
pub(super) mod json;
pub(super) mod logs;
pub(super) mod messages;
pub(super) mod records;
pub(super) mod repeats;
pub(super) mod start_logs;
pub(super) mod stuck;
pub(super) mod transactions;
