//! The handshake: the first frame from each side of a connection.
//!
//! ```text
//! "TRIB"  4 bytes
//! version 2, little-endian: of everything that follows, frames included
//! content codec: a Hello from the dialer, or the reply from the listener
//! ```
//!
//! The first six bytes mean the same in every version, so that peers can report a mismatch.

use crate::identity::Identity;
use crate::roster::Sighting;
use node::NodeId;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// The version of the wire protocol.
pub const VERSION: u16 = 2;

const MAGIC: &[u8; 4] = b"TRIB";

/// The maximum size of a handshake frame, in bytes.
pub(crate) const MOST: usize = 1024;

/// The dialer's identity and the node that it wants to reach.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Hello {
    pub(crate) from: Identity,
    pub(crate) to: NodeId,
    /// The dialer's latest sighting of the listener.
    pub(crate) sighting: Option<Sighting>,
    /// Whether the dialer wants only the reply. A probe does not replace an open connection.
    pub(crate) is_probe: bool,
}

/// The listener's reply: its latest sighting of the dialer, or a refusal.
pub(crate) type Reply = Result<Option<Sighting>, Refusal>;

/// The reason why a handshake is refused.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error, Serialize, Deserialize)]
pub enum Refusal {
    /// The peer uses this other protocol version.
    #[error("it speaks version {0} of the wire protocol, expected {VERSION}")]
    Version(u16),
    /// The handshake frame cannot be decoded.
    #[error("its first frame cannot be decoded: {0}")]
    Malformed(String),
    /// The listener is not in the dialer's cluster. It does not reveal its own cluster's ID.
    #[error("it is not a member of cluster {cluster:#x} of {scenario:?}")]
    Foreign {
        /// The dialer's scenario.
        scenario: String,
        /// The dialer's cluster.
        cluster: u64,
    },
    /// The dialer reached this node instead of the one that it wanted.
    #[error("it is {0}")]
    Misdirected(NodeId),
    /// The dialer claims the listener's own node ID.
    #[error("the caller claims to be {0}, which is the listener itself")]
    Impostor(NodeId),
    /// The listener has reached its connection limit.
    #[error("it has reached its limit of {0} connections")]
    Busy(usize),
    /// The listener's log lacks data that the dialer has seen.
    #[error("its log is older than the caller has seen it")]
    Outdated,
    /// The dialer did not use TLS.
    #[error("it requires TLS, and the caller's configuration has no keys")]
    Unencrypted,
    /// The dialer claims a node's ID without that node's certificate.
    #[error("the caller's certificate is not that of {0}")]
    Uncertified(NodeId),
}

pub(crate) fn encode<T: Serialize>(content: &T) -> Vec<u8> {
    let mut bytes = MAGIC.to_vec();
    bytes.extend_from_slice(&VERSION.to_le_bytes());
    codec::encode_into(content, &mut bytes);
    bytes
}

pub(crate) fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, Refusal> {
    let Some((magic, rest)) = bytes.split_first_chunk::<4>() else {
        return Err(Refusal::Malformed(format!("{} bytes are too few", bytes.len())));
    };
    let Some((version, content)) = rest.split_first_chunk::<2>() else {
        return Err(Refusal::Malformed(format!("{} bytes are too few", bytes.len())));
    };
    if magic != MAGIC {
        return Err(Refusal::Malformed(format!("it begins with {magic:02x?}")));
    }
    match u16::from_le_bytes(*version) {
        VERSION => codec::decode(content).map_err(|error| Refusal::Malformed(error.to_string())),
        version => Err(Refusal::Version(version)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_version_can_be_told_from_ours() {
        let mut bytes = encode(&7u32);
        assert_eq!(decode::<u32>(&bytes), Ok(7));
        bytes[4] = 9;
        let refusal = decode::<u32>(&bytes).expect_err("another version");
        assert_eq!(refusal.to_string(), "it speaks version 9 of the wire protocol, expected 2");
        assert_eq!(decode::<u32>(&bytes[..6]), Err(Refusal::Version(9)), "whatever follows");
    }

    #[test]
    fn what_is_no_first_frame_is_refused() {
        for bytes in
            [&b""[..], b"TRI", b"TRIB\x01", b"GET / HTTP/1.1", b"TRIB\x02\x00", b"TRIB\x02\x00x"]
        {
            assert!(matches!(decode::<u32>(bytes), Err(Refusal::Malformed(_))), "{bytes:?}");
        }
    }

    #[test]
    fn the_longest_refusal_fits_a_first_frame() {
        let scenario = "s".repeat(500);
        let refused: Reply = Err(Refusal::Foreign { scenario, cluster: u64::MAX });
        assert!(encode(&refused).len() <= MOST);
    }
}
