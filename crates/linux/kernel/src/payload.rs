//! The data of a write. Only as much of it is copied as the destination has room for.

use crate::errno::Errno;
use crate::memory::{Buffers, Memory};

/// The bytes that a call has yet to write.
#[derive(Clone, Copy)]
pub(crate) enum Payload<'a> {
    /// The caller's buffers, after the first `skip` bytes.
    Caller { memory: &'a dyn Memory, buffers: &'a Buffers, skip: usize },
    /// Bytes that the kernel already has.
    Bytes(&'a [u8]),
}

impl<'a> Payload<'a> {
    pub(crate) fn new(memory: &'a dyn Memory, buffers: &'a Buffers) -> Self {
        Self::Caller { memory, buffers, skip: 0 }
    }

    pub(crate) fn len(self) -> usize {
        match self {
            Self::Caller { buffers, skip, .. } => buffers.len().saturating_sub(skip),
            Self::Bytes(bytes) => bytes.len(),
        }
    }

    /// Returns what is left after the first `count` bytes.
    pub(crate) fn skip(self, count: usize) -> Self {
        match self {
            Self::Caller { memory, buffers, skip } => {
                Self::Caller { memory, buffers, skip: skip + count }
            }
            Self::Bytes(bytes) => Self::Bytes(bytes.get(count..).unwrap_or_default()),
        }
    }

    /// Copies at most `limit` bytes from the start.
    pub(crate) fn take(self, limit: usize) -> Result<Vec<u8>, Errno> {
        match self {
            Self::Caller { memory, buffers, skip } => buffers.gather(memory, skip, limit),
            Self::Bytes(bytes) => Ok(bytes[..limit.min(bytes.len())].to_vec()),
        }
    }
}
