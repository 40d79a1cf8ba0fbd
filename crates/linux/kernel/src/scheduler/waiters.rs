//! The threads that wait on channels. A wake does not visit the waiters of other channels, so it
//! costs about the same in a test with a thousand machines.

use super::Channel;
use crate::id::ThreadId;
use std::collections::BTreeMap;

/// The position of a wait among all waits of the simulation.
type Ticket = u64;

#[derive(Default)]
pub(crate) struct Waiters {
    by_channel: BTreeMap<(Channel, Ticket), ThreadId>,
    /// The current or latest wait of each thread.
    waits: Vec<Wait>,
    next_ticket: Ticket,
}

#[derive(Default)]
struct Wait {
    ticket: Ticket,
    /// This is empty once the wait has ended.
    channels: Vec<Channel>,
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
        self.by_channel.extend(channels.iter().map(|channel| ((*channel, ticket), thread)));
    }

    pub(super) fn remove(&mut self, thread: ThreadId) {
        let Some(Wait { ticket, channels }) = self.waits.get_mut(thread) else { return };
        for channel in channels.drain(..) {
            self.by_channel.remove(&(channel, *ticket));
        }
    }

    /// Iterates over the threads that wait on a channel, the longest waiting first.
    pub(crate) fn on(&self, channel: Channel) -> impl Iterator<Item = ThreadId> {
        let later = self.by_channel.range((channel, 0)..);
        later.take_while(move |((own, _), _)| *own == channel).map(|(_, thread)| *thread)
    }

    /// Returns the channels on which a thread waits.
    pub(crate) fn channels(&self, thread: ThreadId) -> &[Channel] {
        self.waits.get(thread).map_or(&[], |wait| &wait.channels)
    }

    /// Returns each waiting thread with each of its channels, the longest waiting first.
    pub(super) fn all(&self) -> Vec<(Channel, ThreadId)> {
        let mut all = Vec::from_iter(&self.by_channel);
        all.sort_by_key(|((_, ticket), _)| ticket);
        all.into_iter().map(|((channel, _), thread)| (*channel, *thread)).collect()
    }

    /// Moves at most `limit` threads from one futex to another, and returns their number.
    pub(crate) fn requeue(&mut self, from: Channel, to: Channel, limit: usize) -> usize {
        let moved = Vec::from_iter(self.on(from).take(limit));
        for thread in &moved {
            let Wait { ticket, channels } = &mut self.waits[*thread];
            channels.iter_mut().filter(|own| **own == from).for_each(|own| *own = to);
            self.by_channel.remove(&(from, *ticket));
            self.by_channel.insert((to, *ticket), *thread);
        }
        moved.len()
    }
}
