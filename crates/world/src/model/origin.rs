//! Who caused a message, and how many this cause has sent on that link: the message's address.

use crate::fault::Origin;
use node::NodeId;

/// An origin by its number in this run.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct OriginId(pub u32);

/// Every origin of a run, with one counter for each of its links. The counters of one origin lie
/// side by side, because one origin's messages come in bursts. All clients share a column: only a
/// call reaches a client, and a call has one.
pub struct Origins {
    origins: Vec<Slot>,
    counters: Vec<u32>,
    servers: u16,
}

struct Slot {
    origin: Origin,
    code: u64,
    /// Where its counters begin, or `NO_BLOCK` before its first message.
    block: u32,
}

const NO_BLOCK: u32 = u32::MAX;

impl Origins {
    /// An empty table for this many servers, with room for `expected` origins.
    pub fn new(servers: usize, expected: usize) -> Self {
        let servers = servers as u16;
        Self { origins: Vec::with_capacity(expected), counters: Vec::new(), servers }
    }

    /// Adds an origin.
    pub fn add(&mut self, origin: Origin) -> OriginId {
        self.origins.push(Slot { origin, code: origin.code(), block: NO_BLOCK });
        OriginId(self.origins.len() as u32 - 1)
    }

    /// The origin of that number.
    pub fn get(&self, id: OriginId) -> Origin {
        self.origins[id.0 as usize].origin
    }

    /// The origin as a key for random draws.
    #[inline]
    pub fn code(&self, id: OriginId) -> u64 {
        self.origins[id.0 as usize].code
    }

    /// The number of the next message that this origin sends on this link, from 1.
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

    /// Makes an origin's counters, and says where they begin.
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
