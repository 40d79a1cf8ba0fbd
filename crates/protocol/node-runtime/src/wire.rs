//! The contents of frames. Every frame is one [`codec`] encoding.

use bytes::Bytes;
use node::{Answer, Incarnation, Node};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// The content of a frame. `M`, `O` and `A` are a node's message, operation and reply types: owned
/// for decoding, and borrowed for encoding.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Wire<M, O, A> {
    /// A message between nodes.
    Peer(M),
    /// A request from a client, which is the frame's sender.
    Request {
        /// The operation's number, which is the same in all attempts.
        call: u32,
        /// The operation.
        op: O,
    },
    /// A reply from a node to a client.
    Answer {
        /// The number of the operation.
        call: u32,
        /// The reply.
        answer: A,
        /// The incarnation that replied.
        life: Incarnation,
        /// The reply's sequence number in that incarnation. With `life`, it distinguishes a second
        /// reply from a duplicate of the first.
        nth: u32,
    },
}

/// A frame as a node of type `N` reads it.
pub type WireOf<N> = Wire<<N as Node>::Msg, <N as Node>::Op, Answer<<N as Node>::Ret>>;

/// A frame as a node of type `N` writes it.
pub type WireRef<'a, N> =
    Wire<&'a <N as Node>::Msg, &'a <N as Node>::Op, &'a Answer<<N as Node>::Ret>>;

impl<M: Serialize, O: Serialize, A: Serialize> Wire<M, O, A> {
    /// Encodes this value as a frame.
    ///
    /// # Panics
    ///
    /// Panics if the content exceeds the size limit of [`codec::encode`].
    pub fn encode(&self) -> Bytes {
        codec::encode(self).into()
    }
}

impl<M: DeserializeOwned, O: DeserializeOwned, A: DeserializeOwned> Wire<M, O, A> {
    /// Decodes a frame.
    ///
    /// # Errors
    ///
    /// Fails if the frame is damaged, has another version, or does not match these types.
    pub fn decode(frame: &[u8]) -> Result<Self, codec::Error> {
        codec::decode(frame)
    }
}
