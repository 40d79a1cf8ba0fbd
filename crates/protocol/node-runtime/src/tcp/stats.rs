//! Counters for connections and frames.

use std::sync::atomic::{AtomicU64, Ordering};

/// The statistics of a machine's connections.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub struct Stats {
    /// Connections established, inbound or outbound.
    pub connections: u64,
    /// Connection attempts that either side refused, or that timed out.
    pub refused: u64,
    /// Connections replaced by a newer one from the same machine.
    pub replaced: u64,
    /// Connections that ended in the middle of a frame.
    pub half: u64,
    /// Connections closed because of an oversized frame.
    pub oversized: u64,
    /// Invalid frames, each of which closed its connection.
    pub garbage: u64,
    /// Connections closed because the peer stopped sending or reading.
    pub silent: u64,
    /// Frames dropped locally: there was no connection, the outbox was full, or they were too long.
    pub lost: u64,
}

#[derive(Default)]
pub(crate) struct Counter(AtomicU64);

impl Counter {
    pub(crate) fn add(&self, n: u64) {
        if n > 0 {
            self.0.fetch_add(n, Ordering::Relaxed);
        }
    }

    fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

#[derive(Default)]
pub(crate) struct Counters {
    pub(crate) connections: Counter,
    pub(crate) refused: Counter,
    pub(crate) replaced: Counter,
    pub(crate) half: Counter,
    pub(crate) oversized: Counter,
    pub(crate) garbage: Counter,
    pub(crate) silent: Counter,
    pub(crate) lost: Counter,
}

impl Counters {
    pub(crate) fn read(&self) -> Stats {
        Stats {
            connections: self.connections.get(),
            refused: self.refused.get(),
            replaced: self.replaced.get(),
            half: self.half.get(),
            oversized: self.oversized.get(),
            garbage: self.garbage.get(),
            silent: self.silent.get(),
            lost: self.lost.get(),
        }
    }
}
