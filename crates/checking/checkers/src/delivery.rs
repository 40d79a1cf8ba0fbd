//! Checks message delivery. Acknowledged messages arrive, exactly once and in order if that is
//! promised. Nothing else arrives, and each reply matches its request.
//!
//! - **lost**: a message was acknowledged to its sender, but by the end of the run it is neither
//!   delivered nor dead-lettered (acknowledged ⊆ delivered).
//! - **duplicate**: a message was delivered twice despite an exactly-once guarantee. The caller
//!   defines delivery: with an at-least-once transport and an inbox, it is the durable *effect*.
//! - **reordered**: two messages of one lane (a key, a partition or one sender's stream) were
//!   delivered out of send order. Only the first delivery of each counts.
//! - **phantom**: a delivered message was never sent, or its send was reported as failed.
//! - **wrong reply**: a caller accepted the reply to another request; **phantom reply**: it
//!   accepted a reply to a request that was never delivered.
//!
//! [`Delivery`] takes events as they happen. The other checkers are Jepsen's workloads, and check
//! similar properties of recorded histories: [`Set`] (`set` and `set-full`), [`TotalQueue`],
//! [`unique_ids`], [`monotonic()`] and [`causal_reverse()`].

mod causal_reverse;
mod monotonic;
mod set;
#[cfg(test)]
mod tests;
mod total_queue;
mod unique;

pub use causal_reverse::{causal_reverse, causal_reverse_citing};
pub use monotonic::{MonotonicOp, MonotonicRet, monotonic, monotonic_citing};
pub use set::{Set, SetOp, SetRet, SetTally};
pub use total_queue::TotalQueue;
pub use unique::{unique_ids, unique_ids_citing};

use crate::{Anomaly, Judged, Verdict};
use std::collections::BTreeMap;
use std::fmt::Debug;

/// A delivery checker for messages `M` in ordered lanes `L`. Verdicts name both by their `Debug`
/// output.
///
/// ```
/// # mod tribunal { pub use checkers; }
/// use tribunal::checkers::delivery::Delivery;
///
/// let mut queue = Delivery::exactly_once();
/// queue.sent("order 1", Some("ann"));
/// queue.sent("order 2", Some("ann"));
/// queue.acknowledged("order 1");
/// queue.delivered("order 2").unwrap();
/// assert_eq!(
///     queue.end().unwrap_err().message,
///     "\"order 1\" was acknowledged, but never delivered",
/// );
/// ```
#[derive(Clone, Debug)]
pub struct Delivery<M, L> {
    /// Whether a second delivery is a duplicate.
    once: bool,
    messages: BTreeMap<M, Message<L>>,
    lanes: BTreeMap<L, Lane<M>>,
    deliveries: u64,
}

#[derive(Clone, Debug)]
struct Message<L> {
    /// `None` if the message may arrive in any order.
    place: Option<Place<L>>,
    sent: bool,
    failed: bool,
    acknowledged: bool,
    delivered: u32,
    /// Whether it is in the dead-letter queue.
    buried: bool,
}

/// A message's lane, and its position among that lane's sends.
#[derive(Clone, Debug)]
struct Place<L> {
    lane: L,
    position: u64,
}

impl<L> Default for Message<L> {
    fn default() -> Self {
        Self {
            place: None,
            sent: false,
            failed: false,
            acknowledged: false,
            delivered: 0,
            buried: false,
        }
    }
}

#[derive(Clone, Debug)]
struct Lane<M> {
    sent: u64,
    /// Of the messages delivered so far, the one that was sent last.
    last: Option<Delivered<M>>,
}

/// A delivered message, and its position among its lane's sends.
#[derive(Clone, Debug)]
struct Delivered<M> {
    message: M,
    position: u64,
}

impl<M: Ord + Clone + Debug, L: Ord + Clone + Debug> Delivery<M, L> {
    /// Creates a checker that allows duplicate deliveries.
    pub fn at_least_once() -> Self {
        Self { once: false, messages: BTreeMap::new(), lanes: BTreeMap::new(), deliveries: 0 }
    }

    /// Creates a checker that requires each message to take effect exactly once.
    pub fn exactly_once() -> Self {
        Self { once: true, ..Self::at_least_once() }
    }

    fn message(&mut self, message: &M) -> &mut Message<L> {
        self.messages.entry(message.clone()).or_default()
    }

    /// Records that a message is sent. With a lane, it must arrive after that lane's earlier
    /// messages. Sending it again changes nothing.
    pub fn sent(&mut self, message: M, lane: Option<L>) {
        if self.messages.get(&message).is_some_and(|known| known.sent) {
            return;
        }

        let mut place = None;
        if let Some(lane) = lane {
            let state = self.lanes.entry(lane.clone()).or_insert(Lane { sent: 0, last: None });
            state.sent += 1;
            place = Some(Place { lane, position: state.sent });
        }

        let known = self.message(&message);
        known.sent = true;
        known.place = place;
    }

    /// Records that a message was acknowledged to its sender, so it must be delivered.
    pub fn acknowledged(&mut self, message: M) {
        self.message(&message).acknowledged = true;
    }

    /// Records that the sender was told that the message will never be delivered.
    ///
    /// # Errors
    ///
    /// `phantom` if it was delivered already.
    pub fn failed(&mut self, message: M) -> Judged {
        let known = self.message(&message);
        known.failed = true;
        match known.delivered {
            0 => Ok(()),
            _ => phantom(&message, "is delivered, although its send failed"),
        }
    }

    /// Records that a message was delivered, meaning that its effect is durable.
    ///
    /// # Errors
    ///
    /// `phantom`, `duplicate` or `reordered`.
    pub fn delivered(&mut self, message: M) -> Judged {
        self.deliveries += 1;
        let once = self.once;
        let known = self.message(&message);
        known.delivered += 1;

        if !known.sent {
            return phantom(&message, "is delivered, but was never sent");
        }
        if known.failed {
            return phantom(&message, "is delivered, although its send failed");
        }
        if known.delivered > 1 {
            let message = format!("{message:?} is delivered twice");
            return if once { Err(anomaly("duplicate", message)) } else { Ok(()) };
        }

        let Some(Place { lane, position }) = known.place.clone() else { return Ok(()) };
        let Some(state) = self.lanes.get_mut(&lane) else { return Ok(()) };
        if let Some(last) = &state.last
            && last.position > position
        {
            let message = format!(
                "{message:?} is delivered after {:?}, which was sent later in {lane:?}",
                last.message
            );
            return Err(anomaly("reordered", message));
        }
        state.last = Some(Delivered { message, position });
        Ok(())
    }

    /// Records that a message was moved to the dead-letter queue, so it does not count as lost.
    pub fn buried(&mut self, message: M) {
        self.message(&message).buried = true;
    }

    /// Records that the caller of `request` accepted a reply that was made for `made_for`.
    ///
    /// # Errors
    ///
    /// `wrong reply` if these differ, `phantom reply` if the request has not been delivered.
    pub fn replied(&mut self, request: M, made_for: M) -> Judged {
        if request != made_for {
            let message = format!("the caller of {request:?} received the reply to {made_for:?}");
            return Err(anomaly("wrong reply", message));
        }
        if self.message(&request).delivered == 0 {
            let message = format!("{request:?} received a reply, but was never delivered");
            return Err(anomaly("phantom reply", message));
        }
        Ok(())
    }

    /// Checks the state at the end of the run, when no more messages will arrive.
    ///
    /// # Errors
    ///
    /// `lost` if an acknowledged message was not delivered.
    pub fn end(&self) -> Judged {
        let lost = |known: &Message<L>| known.acknowledged && known.delivered == 0 && !known.buried;
        match self.messages.iter().find(|(_, message)| lost(message)) {
            Some((message, _)) => {
                let message = format!("{message:?} was acknowledged, but never delivered");
                Err(anomaly("lost", message))
            }
            None => Ok(()),
        }
    }

    /// Returns the result of [`end`](Self::end). A pass becomes `Unknown` if nothing was delivered.
    pub fn verdict(&self) -> Verdict {
        Verdict::from(self.end()).and_then(|| match self.deliveries {
            0 => Verdict::Unknown("delivery: nothing was delivered".into()),
            _ => Verdict::Holds,
        })
    }
}

fn phantom(message: &impl Debug, how: &str) -> Judged {
    Err(anomaly("phantom", format!("{message:?} {how}")))
}

/// Creates an anomaly about one value. Its message is the value, and then `rest`.
fn of_value(class: &'static str, value: &impl Debug, rest: String) -> Box<Anomaly> {
    let mut anomaly = anomaly(class, format!("{value:?} {rest}"));
    crate::Details::edit(&mut anomaly).value = Some(format!("{value:?}"));
    anomaly
}

fn anomaly(class: &'static str, message: String) -> Box<Anomaly> {
    Box::new(Anomaly::new("delivery", class, message))
}
