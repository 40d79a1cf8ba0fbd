//! What a request does to data. The decoders of `wire` decide it, and reports rank requests by it.

use serde::{Deserialize, Serialize};

/// What a decoded request does. One with several statements has the last of their variants.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub enum Intent {
    /// It only sets up or ends its connection.
    Session,
    /// It begins a transaction.
    Begin,
    /// It ends one.
    End,
    /// It reads data.
    Read,
    /// It may change data.
    Write,
}
