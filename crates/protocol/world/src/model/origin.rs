//! Numbers messages separately for each origin (root cause) and link, which gives every message a
//! stable address.
//!
//! A message's random latency and faults are derived from its address. Removing one call from a
//! case therefore leaves them unchanged for all unrelated messages. Shrinking a failing case
//! depends on this.

use crate::fault::Origin;
use node::NodeId;

/// The index of an origin in [`Origins`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct OriginId(pub u32);

/// The origins of a run, each with a message counter for every link.
///
/// Each origin has a sender-by-receiver matrix of counters, stored contiguously because an origin's
/// messages come in bursts. All clients share one row and one column: only messages caused by a
/// call involve a client, and each call has a single client.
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

    /// Returns the origin encoded as a number, for seeding random choices.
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
