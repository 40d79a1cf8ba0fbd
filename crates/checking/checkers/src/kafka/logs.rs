//! Reconstructs each key's log from the sends and polls, and checks its contents.

use super::{Call, Offset, anomaly, unknown};
use crate::{Anomaly, Cite, Judged, Verdict};
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::ops::Bound::{Excluded, Unbounded};

/// The known contents of every log.
pub(super) struct Logs<'a, K, V> {
    calls: &'a [Call<'a, K, V>],
    logs: BTreeMap<&'a K, Log<'a, K, V>>,
}

/// The known contents of one log.
struct Log<'a, K, V> {
    messages: BTreeMap<Offset, Message<'a, K, V>>,
    values: BTreeMap<&'a V, Sent<'a, K, V>>,
    /// The highest offset that a successful poll returned, and that poll.
    highest_polled: Option<(Offset, &'a Call<'a, K, V>)>,
}

/// A value at an offset, and the first operation that showed it there.
pub(super) struct Message<'a, K, V> {
    pub(super) value: &'a V,
    witness: &'a Call<'a, K, V>,
    /// What the witness did: `sent` or `polled`.
    verb: &'static str,
}

/// The fate of a value that was sent.
struct Sent<'a, K, V> {
    /// The first send that did not fail, or a failed one if there is no other.
    sender: &'a Call<'a, K, V>,
    /// Whether several sends may have appended the value.
    repeated: bool,
    /// Whether a successful poll returned the value.
    polled: bool,
    offset: Option<Offset>,
}

impl<'a, K: Ord + Debug, V: Ord + Debug> Logs<'a, K, V> {
    /// Places every message that is known to exist, or returns the first contradiction.
    pub(super) fn build(calls: &'a [Call<'a, K, V>], cite: Cite<'_>) -> Result<Self, Box<Anomaly>> {
        let mut logs = Self { calls, logs: BTreeMap::new() };
        for call in calls {
            call.sends().for_each(|(key, value, _)| logs.log(key).add_send(call, value));
        }
        // A poll must return valid messages even if its transaction aborts afterwards.
        for call in calls {
            for (key, batch) in call.polls() {
                let log = logs.log(key);
                for (offset, value) in batch {
                    log.add_poll(call, key, *offset, value, cite)?;
                }
            }
        }
        // The offset of an uncommitted send means nothing, because the server may reuse it.
        let committed: Vec<_> = calls.iter().filter(|call| logs.is_committed(call)).collect();
        for witness in committed {
            for (key, value, offset) in witness.sends() {
                let Some(offset) = offset else { continue };
                logs.log(key).place(key, offset, Message { value, witness, verb: "sent" }, cite)?;
            }
        }
        Ok(logs)
    }

    /// Checks that every committed message was polled, and that the polls prove something.
    pub(super) fn check_writes(&self, cite: Cite<'_>) -> Verdict {
        let unrecorded = self.calls.iter().find(|call| call.has_unrecorded_poll());
        let (mut unseen, mut first_unseen, mut repeated) = (0_usize, None, None);
        for call in self.calls.iter().filter(|call| self.is_committed(call)) {
            for (key, value, offset) in call.sends() {
                let log = &self.logs[key];
                let sent = &log.values[value];
                if sent.repeated {
                    repeated.get_or_insert((key, value));
                }
                if sent.polled {
                    continue;
                }
                if let (Some(offset), Some((highest, poll))) =
                    (offset.or(sent.offset), log.highest_polled)
                    && offset < highest
                    && unrecorded.is_none()
                {
                    let message = format!(
                        "{value:?} was sent to offset {offset} of key {key:?} by {} and never \
                         polled, although offset {highest} was polled by {}",
                        call.name(cite),
                        poll.name(cite)
                    );
                    return Verdict::Violated(*anomaly("lost write", message));
                }
                if call.is_ok() {
                    unseen += 1;
                    first_unseen.get_or_insert((call, key, value));
                }
            }
        }
        if let Some(poll) = unrecorded {
            unknown(format!("the result of the successful poll by {} is missing", poll.name(cite)))
        } else if self.logs.values().all(|log| log.highest_polled.is_none()) {
            unknown("no successful poll returned a message".into())
        } else if let Some((call, key, value)) = first_unseen {
            let count = if unseen == 1 { "message was" } else { "messages were" };
            unknown(format!(
                "{unseen} acknowledged {count} never polled, and may be lost or only late; the \
                 first is {value:?}, sent to key {key:?} by {}",
                call.name(cite)
            ))
        } else if let Some((key, value)) = repeated {
            unknown(format!(
                "{value:?} was sent to key {key:?} more than once, so its messages cannot be told \
                 apart"
            ))
        } else {
            Verdict::Holds
        }
    }

    /// Returns whether an operation's sends took effect. If its outcome is unknown, a successful
    /// poll of one of its values proves that all of them did.
    pub(super) fn is_committed(&self, call: &Call<'a, K, V>) -> bool {
        let polled = |(key, value, _)| self.sent(key, value).is_some_and(|sent| sent.polled);
        call.is_ok() || (!call.failed() && call.sends().any(polled))
    }

    /// Returns the offset of a value, if it is known and the value was sent only once.
    pub(super) fn offset_of(&self, key: &K, value: &V) -> Option<Offset> {
        self.sent(key, value)?.offset
    }

    /// Returns the first known message of a log, or the first one after an offset.
    pub(super) fn next(
        &self,
        key: &K,
        after: Option<Offset>,
    ) -> Option<(Offset, &Message<'a, K, V>)> {
        let mut later =
            self.logs.get(key)?.messages.range((after.map_or(Unbounded, Excluded), Unbounded));
        later.next().map(|(offset, message)| (*offset, message))
    }

    /// Returns the fate of a value, unless it was sent more than once.
    fn sent(&self, key: &K, value: &V) -> Option<&Sent<'a, K, V>> {
        self.logs.get(key)?.values.get(value).filter(|sent| !sent.repeated)
    }

    fn log(&mut self, key: &'a K) -> &mut Log<'a, K, V> {
        self.logs.entry(key).or_insert_with(|| Log {
            messages: BTreeMap::new(),
            values: BTreeMap::new(),
            highest_polled: None,
        })
    }
}

impl<'a, K: Debug, V: Ord + Debug> Log<'a, K, V> {
    fn add_send(&mut self, sender: &'a Call<'a, K, V>, value: &'a V) {
        self.values
            .entry(value)
            .and_modify(|sent| {
                if sent.sender.failed() {
                    sent.sender = sender;
                } else if !sender.failed() {
                    sent.repeated = true;
                }
            })
            .or_insert(Sent { sender, repeated: false, polled: false, offset: None });
    }

    /// Checks that a polled value could have been in the log, and places it.
    fn add_poll(
        &mut self,
        poll: &'a Call<'a, K, V>,
        key: &K,
        offset: Offset,
        value: &'a V,
        cite: Cite<'_>,
    ) -> Judged {
        let reject = |class, reason: String| {
            let poll = poll.name(cite);
            let message = format!(
                "{value:?} was polled at offset {offset} of key {key:?} by {poll}, {reason}"
            );
            Err(anomaly(class, message))
        };
        let Some(sent) = self.values.get_mut(value) else {
            return reject("phantom", "but it was never sent to that key".into());
        };
        let sender = sent.sender;
        if poll.is_ok() && sender.failed() {
            return reject("aborted read", format!("but its send by {} failed", sender.name(cite)));
        }
        if poll.completed < sender.invoked && !sender.failed() {
            return reject("phantom", format!("before it was sent by {}", sender.name(cite)));
        }
        if poll.invoked == sender.invoked && !sent.repeated {
            return reject("precommitted read", "in the transaction that sent it".into());
        }
        if poll.is_ok() {
            sent.polled = true;
            if self.highest_polled.is_none_or(|(highest, _)| highest < offset) {
                self.highest_polled = Some((offset, poll));
            }
        }
        self.place(key, offset, Message { value, witness: poll, verb: "polled" }, cite)
    }

    /// Records a message, unless its offset has another value or its value has another offset.
    fn place(
        &mut self,
        key: &K,
        offset: Offset,
        message: Message<'a, K, V>,
        cite: Cite<'_>,
    ) -> Judged {
        let value = message.value;
        if let Some(known) = self.messages.get(&offset) {
            if known.value == value {
                return Ok(());
            }
            let text = format!(
                "offset {offset} of key {key:?} has both {:?}, {}, and {value:?}, {}",
                known.value,
                known.origin(cite),
                message.origin(cite)
            );
            return Err(anomaly("inconsistent offsets", text));
        }
        if let Some(sent) = self.values.get_mut(value).filter(|sent| !sent.repeated)
            && let Some(other) = sent.offset.replace(offset)
        {
            let text = format!(
                "{value:?} was sent to key {key:?} once, but is at offset {other}, {}, and at \
                 offset {offset}, {}",
                self.messages[&other].origin(cite),
                message.origin(cite)
            );
            return Err(anomaly("duplicate", text));
        }
        self.messages.insert(offset, message);
        Ok(())
    }
}

impl<K, V> Message<'_, K, V> {
    /// Describes the operation that showed this message: `sent by ...` or `polled by ...`.
    pub(super) fn origin(&self, cite: Cite<'_>) -> String {
        format!("{} by {}", self.verb, self.witness.name(cite))
    }
}
