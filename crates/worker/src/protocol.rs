//! The messages between a host and its worker, one line of JSON each.
//!
//! The worker sends [`Hello`] first. It then sends one [`Answer`] for each request, until its input
//! ends. Each kind of worker defines its own request type.

use explorer::{Outcome, Record};
use serde::{Deserialize, Serialize};

/// The protocol's version.
pub const VERSION: u32 = 1;

/// The size limit of a message, in bytes.
pub const MAX_LINE: usize = 256 << 20;

/// A worker's first message.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Hello {
    /// The kind of worker, such as `engine-madsim`.
    pub worker: String,
    /// The worker's [`VERSION`].
    pub protocol: u32,
    /// The version of Tribunal that the worker was built from.
    pub tribunal: String,
    /// Whether the worker was compiled with `--cfg madsim`.
    pub madsim: bool,
}

impl Hello {
    /// Returns this program's greeting as the given kind of worker.
    pub fn ours(worker: &str) -> Self {
        Self {
            worker: worker.to_owned(),
            protocol: VERSION,
            tribunal: env!("CARGO_PKG_VERSION").to_owned(),
            madsim: cfg!(madsim),
        }
    }

    /// Checks that the sender is the given kind of worker and matches this build.
    ///
    /// # Errors
    /// Describes the mismatch.
    pub fn check(&self, worker: &str, madsim: bool) -> Result<(), String> {
        let expected = Self::ours(worker);
        if self.worker != expected.worker {
            return Err(format!("it is {:?}, expected {:?}", self.worker, expected.worker));
        }
        if self.protocol != expected.protocol {
            let (theirs, ours) = (self.protocol, expected.protocol);
            return Err(format!("it speaks version {theirs} of the protocol, expected {ours}"));
        }
        if self.tribunal != expected.tribunal {
            let (theirs, ours) = (&self.tribunal, expected.tribunal);
            return Err(format!("it belongs to Tribunal {theirs}, expected {ours}"));
        }
        if madsim && !self.madsim {
            return Err("it was built without `--cfg madsim`, so it cannot simulate".into());
        }
        Ok(())
    }
}

/// The result of one case.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Answer {
    /// The verdict and the run's statistics.
    pub outcome: Outcome,
    /// The recorded events, if they were requested.
    pub record: Record,
}
