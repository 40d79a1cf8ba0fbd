//! Holds the recording of a *journey*: a script whose HTTP requests become a test's `[requests]`.
//!
//! The first run makes it, and each other process of the test gets it through a pipe. It has
//! passwords, so it is never written to a file. A replay of a saved case records the script anew.

use history::requests::Requests;
use serde::{Deserialize, Serialize};
use std::sync::OnceLock;

/// A recorded script.
#[derive(Serialize, Deserialize)]
pub struct Recording {
    /// The test's requests, which replace those of its options.
    pub requests: Requests,
    /// All that the body needs to replay the script, in a format of its own.
    pub script: String,
}

static CURRENT: OnceLock<Recording> = OnceLock::new();

/// Sets the recording of this process's test.
pub fn keep(recording: Recording) {
    CURRENT.get_or_init(|| recording);
}

/// Returns the recording of this process's test, if it has one yet.
pub fn current() -> Option<&'static Recording> {
    CURRENT.get()
}

/// Encodes the recording, or its absence, for another process.
pub(crate) fn export() -> Vec<u8> {
    serde_json::to_vec(&current()).expect("its maps have text for keys")
}

pub(crate) fn import(bytes: &[u8]) -> std::io::Result<()> {
    serde_json::from_slice::<Option<Recording>>(bytes)?.into_iter().for_each(keep);
    Ok(())
}
