//! One attempt at a client's operation.

use crate::trial::Client;

/// One attempt at an operation, as [`Trial::requests`](crate::Trial::requests) passes it to the
/// client code.
///
/// An operation has a single attempt, unless a `retry` or `duplicate_request` fault repeats it.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Request {
    /// The request id. All attempts at an operation share it, and no other operation of the case
    /// has it, so it can serve as an idempotency key. In the history, it appears as
    /// `Operation::call`.
    #[doc(alias("request_id", "idempotency_key"))]
    pub id: u32,
    /// The number of this attempt, from 1.
    pub attempt: u32,
    /// The client, and the server that this attempt should go to.
    pub client: Client,
}
