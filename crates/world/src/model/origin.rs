//! Counts the messages of each origin on each link, which gives every message a stable address.
//!
//! Random draws are keyed by that address. So removing one call from a case leaves the fates of all
//! unrelated messages unchanged, which shrinking depends on.

use crate::fault::Origin;
use node::NodeId;

/// The index of an origin in [`Origins`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct OriginId(pub u32);

/// The origins of a run, each with a message counter for every link.
///
/// The counters of one origin are contiguous, because its messages come in bursts. All clients
/// share one column: only a call's messages involve a client, and a call has only one.
pub struct Origins {
    origins: Vec<Slot>,
    counters: Vec<u32>,
    servers: u16,
}

struct Slot {
    origin: Origin,
    code: u64,
    /// The index of its first counter, or `NO_BLOCK` before its first message.
    block: u32,
}

const NO_BLOCK: u32 = u32::MAX;

impl Origins {
    /// Creates an empty table with capacity for `expected` origins.
    pub fn new(servers: usize, expected: usize) -> Self {
        let servers = servers as u16;
        Self { origins: Vec::with_capacity(expected), counters: Vec::new(), servers }
    }

    /// Adds an origin.
    pub fn add(&mut self, origin: Origin) -> OriginId {
        self.origins.push(Slot { origin, code: origin.code(), block: NO_BLOCK });
        OriginId(self.origins.len() as u32 - 1)
    }

    /// Returns the origin with this id.
    pub fn get(&self, id: OriginId) -> Origin {
        self.origins[id.0 as usize].origin
    }

    /// Returns the origin as a key for random draws.
    #[inline]
    pub fn code(&self, id: OriginId) -> u64 {
        self.origins[id.0 as usize].code
    }

    /// Counts a message of this origin on this link, and returns its number, from 1.
    #[inline(always)]
    pub fn next(&mut self, id: OriginId, from: NodeId, to: NodeId) -> u32 {
        let block = match self.origins[id.0 as usize].block {
            NO_BLOCK => self.first_message(id),
            block => block,
        };
        let servers = usize::from(self.servers);
        let link = from.index().min(servers) * (servers + 1) + to.index().min(servers);
        let counter = &mut self.counters[block as usize + link];
        *counter += 1;
        *counter
    }

    /// Allocates an origin's counters, and returns the index of the first.
    #[cold]
    fn first_message(&mut self, id: OriginId) -> u32 {
        let (block, columns) = (self.counters.len(), usize::from(self.servers) + 1);
        if block == 0 {
            self.counters.reserve(self.origins.len().min(32) * columns * columns);
        }
        self.counters.resize(block + columns * columns, 0);
        self.origins[id.0 as usize].block = block as u32;
        block as u32
    }
}
