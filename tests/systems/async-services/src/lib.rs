//! Small tokio services with the usual bugs of async code. Each also has a correct version.

#![expect(clippy::missing_errors_doc, reason = "each function only passes on its sockets' errors")]

pub mod accounts;
pub mod lines;
pub mod servers;

/// Which version of a service runs.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Version {
    /// The one with the mistake.
    Buggy,
    /// Its correct twin.
    Fixed,
}
