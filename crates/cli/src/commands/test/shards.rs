//! The result of `tribunal test --shard`.

use crate::report::shards::{ShardResult, first_release};
use explorer::{Shard, repro};
use serde::{Deserialize, Serialize};
use std::path::Path;

/// One shard's result for a system.
#[derive(Serialize, Deserialize)]
pub(crate) struct SystemResult {
    /// A hash of the system's file.
    pub(super) fingerprint: String,
    pub(super) shard: Shard,
    pub(super) is_interrupted: bool,
    pub(super) result: String,
}

/// Returns the fingerprint of a system's file.
pub(super) fn fingerprint(file: &Path) -> String {
    let text = std::fs::read(file).unwrap_or_default();
    // The prefix is part of the format.
    repro::id(&(first_release() + &String::from_utf8_lossy(&text)))
}

impl ShardResult for SystemResult {
    const KIND: &str = "system share";
    const COMMAND: &str = "test";

    fn shard(&self) -> Shard {
        self.shard
    }

    fn is_interrupted(&self) -> bool {
        self.is_interrupted
    }

    fn checksum(&self) -> String {
        repro::id(&self.result)
    }

    fn check_consistent(&self, other: &Self) -> Result<(), String> {
        if self.fingerprint != other.fingerprint {
            return Err("this shard ran with another version of the system's file".to_owned());
        }
        Ok(())
    }
}
