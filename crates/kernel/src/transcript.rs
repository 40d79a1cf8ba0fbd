//! Records what a machine's commands have done, so that the harness can interpret their results.

use crate::id::Id;
use crate::state::Kernel;
use node::Map;
use std::net::SocketAddr;

/// What a machine has done since its last transcript was taken.
#[derive(Default)]
pub struct Transcript {
    /// What it has sent or read on each TCP [stream](crate::Message::stream).
    pub streams: Map<u64, Vec<u8>>,
    /// Where each stream goes on which it has sent as a client.
    pub destinations: Map<u64, SocketAddr>,
    /// Whether it has changed a file, or reported to the harness.
    pub has_side_effect: bool,
}

impl Kernel {
    pub(crate) fn note_side_effect(&mut self, machine: Id) {
        if let Some(transcript) = self.net.transcripts.get_mut(&machine) {
            transcript.has_side_effect = true;
        }
    }
}
