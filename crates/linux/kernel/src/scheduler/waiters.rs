//! The threads that wait on channels.
//!
//! As in Linux's table of futexes, a channel's hash selects a bucket of waiters. A wake visits only
//! that bucket, so it costs about the same in a test with a thousand machines.

use super::Channel;
use crate::id::ThreadId;
use rustc_hash::FxBuildHasher;
use std::collections::VecDeque;
use std::hash::BuildHasher as _;

/// A thousand machines with a few threads each then have about a dozen waiters in a bucket.
const BUCKETS: usize = 256;

/// The position of a wait among all waits of the simulation.
type Ticket = u64;

pub(crate) struct Waiters {
    /// Each bucket is sorted by ticket.
    buckets: Vec<VecDeque<Waiter>>,
    /// The current or latest wait of each thread.
    waits: Vec<Wait>,
    next_ticket: Ticket,
}

/// A thread's wait on one of its channels.
#[derive(Clone, Copy)]
struct Waiter {
    ticket: Ticket,
    channel: Channel,
    thread: ThreadId,
}

#[derive(Default)]
struct Wait {
    ticket: Ticket,
    /// This is empty once the wait has ended.
    channels: Vec<Channel>,
}

impl Default for Waiters {
    fn default() -> Self {
        Self { buckets: vec![VecDeque::new(); BUCKETS], waits: Vec::new(), next_ticket: 0 }
    }
}

fn bucket_of(channel: Channel) -> usize {
    FxBuildHasher.hash_one(channel) as usize % BUCKETS
}

/// Removes the waiter with this ticket and channel from its bucket.
fn unlink(buckets: &mut [VecDeque<Waiter>], ticket: Ticket, channel: Channel) {
    let bucket = &mut buckets[bucket_of(channel)];
    let first = bucket.partition_point(|waiter| waiter.ticket < ticket);
    let offset = bucket.range(first..).position(|waiter| waiter.channel == channel);
    bucket.remove(first + offset.expect("each channel of a wait has a waiter"));
}

impl Waiters {
    pub(super) fn add(&mut self, thread: ThreadId, channels: &[Channel]) {
        if self.waits.len() <= thread {
            self.waits.resize_with(thread + 1, Wait::default);
        }
        let ticket = self.next_ticket;
        self.next_ticket += 1;

        self.waits[thread].ticket = ticket;
        self.waits[thread].channels.extend(channels);
        for &channel in channels {
            self.buckets[bucket_of(channel)].push_back(Waiter { ticket, channel, thread });
        }
    }

    pub(super) fn remove(&mut self, thread: ThreadId) {
        let Some(Wait { ticket, channels }) = self.waits.get_mut(thread) else { return };
        for channel in channels.drain(..) {
            unlink(&mut self.buckets, *ticket, channel);
        }
    }

    /// Iterates over the threads that wait on a channel, the longest waiting first.
    pub(crate) fn on(&self, channel: Channel) -> impl Iterator<Item = ThreadId> {
        let bucket = self.buckets[bucket_of(channel)].iter();
        bucket.filter(move |waiter| waiter.channel == channel).map(|waiter| waiter.thread)
    }

    /// Returns the channels on which a thread waits.
    pub(crate) fn channels(&self, thread: ThreadId) -> &[Channel] {
        self.waits.get(thread).map_or(&[], |wait| &wait.channels)
    }

    /// Returns each waiting thread with each of its channels, the longest waiting first.
    pub(super) fn all(&self) -> Vec<(Channel, ThreadId)> {
        let mut all = Vec::from_iter(self.buckets.iter().flatten());
        all.sort_by_key(|waiter| waiter.ticket);
        all.into_iter().map(|waiter| (waiter.channel, waiter.thread)).collect()
    }

    /// Moves at most `limit` threads from one futex to another, and returns their number.
    pub(crate) fn requeue(&mut self, from: Channel, to: Channel, limit: usize) -> usize {
        let moved = Vec::from_iter(self.on(from).take(limit));
        for &thread in &moved {
            let Wait { ticket, ref mut channels } = self.waits[thread];
            let channel = channels.iter_mut().find(|own| **own == from);
            *channel.expect("each waiter has a channel in its wait") = to;
            unlink(&mut self.buckets, ticket, from);

            let bucket = &mut self.buckets[bucket_of(to)];
            let position = bucket.partition_point(|waiter| waiter.ticket < ticket);
            bucket.insert(position, Waiter { ticket, channel: to, thread });
        }
        moved.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn channels_that_share_a_bucket_keep_their_own_order() {
        let first = Channel::Thread(0);
        let mut others = (1..).map(Channel::Thread);
        let second = others.find(|other| bucket_of(*other) == bucket_of(first)).unwrap();

        let mut waiters = Waiters::default();
        waiters.add(2, &[first]);
        waiters.add(0, &[second, first, second]);
        waiters.add(1, &[second]);
        waiters.add(3, &[first]);
        assert_eq!(Vec::from_iter(waiters.on(first)), [2, 0, 3]);

        waiters.remove(0);
        assert_eq!(waiters.requeue(first, second, 1), 1);
        assert_eq!(Vec::from_iter(waiters.on(first)), [3]);
        assert_eq!(Vec::from_iter(waiters.on(second)), [2, 1]);
    }
}
