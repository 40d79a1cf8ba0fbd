//! The trace of a run, and its digest.
//!
//! Every run records the same data, whether or not it will be shown. Otherwise a run that is shown
//! would allocate differently, and code that hashes addresses would behave differently in it.
//!
//! Most events are messages, and a search needs none of them. So while the run lasts, the trace is
//! *packed*: a send or a receive is only a [`Transfer`], which in a Rust test has no text either.
//! The messages get their events and their texts after the run, and only if those are needed.

use crate::narration::Meaning;
use crate::scenario::event::EventData;
use checkers::Verdict;
use kernel::{Excerpt, Excerpts, Message, Record, Unsynced, control, long_list};
use node::{Incarnation, NodeId};
use std::collections::BTreeMap;
use std::hash::Hash;
use std::ops::{Deref, DerefMut};
use world::parts::Syscall;
use world::{Address, Drawn, EventKind, TraceEvent};

/// The most bytes of possible JSON that a run keeps for its report.
const MAX_JSON_BYTES: usize = 32 << 20;

/// An event with its payload.
#[derive(Clone)]
pub(in crate::execution) struct RunEvent {
    pub(in crate::execution) trace: TraceEvent,
    pub(in crate::execution) data: Option<EventData>,
    /// The number of the kernel's record that it came from.
    pub(in crate::execution) record: Option<u64>,
    /// The file that it wrote or synced.
    pub(in crate::execution) file: Option<String>,
}

impl From<TraceEvent> for RunEvent {
    fn from(trace: TraceEvent) -> Self {
        Self { trace, data: None, record: None, file: None }
    }
}

impl Deref for RunEvent {
    type Target = TraceEvent;

    fn deref(&self) -> &TraceEvent {
        &self.trace
    }
}

impl DerefMut for RunEvent {
    fn deref_mut(&mut self) -> &mut TraceEvent {
        &mut self.trace
    }
}

/// The events of a run, and what is known about them.
///
/// Each event is in the digest. Its *index* is its position in `events` after [`Trace::unpack`].
/// Once the trace is closed, nothing more is recorded.
#[derive(Default)]
pub(in crate::execution) struct Trace {
    /// Computes the digest, and records no events of its own.
    hasher: world::parts::Trace,
    /// The events so far, without the kernel's pending records and the packed events.
    pub(in crate::execution) events: Vec<RunEvent>,
    /// The number of transfers whose events are not yet in `events`.
    packed: usize,
    /// When the trace has ended, and the verdict then. Nothing later is recorded or judged.
    closed: Option<(u64, Verdict)>,
    /// The unfinished futures that were dropped, once a run that is shown has ended.
    pub(in crate::execution) dropped: Vec<kernel::DroppedFuture>,
    /// An empty buffer to swap with the kernel's list of pending records, which avoids allocating.
    spare_records: Vec<Record>,
    /// The number of sends by nodes.
    pub(in crate::execution) sent: u64,
    /// The index of each preemption's event.
    pub(in crate::execution) preempted: Vec<usize>,
    /// The kernel's list of those preemptions, once the run has ended.
    pub(in crate::execution) preemptions: Vec<control::Preempted>,
    /// What the kernel's breakpoints have observed, once the run has ended.
    pub(in crate::execution) survey: crate::scenario::races::Survey,
    /// The ends of connections, once the run has ended.
    pub(in crate::execution) closings: Vec<kernel::Closing>,
    /// What was sent on each stream, once the run has ended.
    pub(in crate::execution) captured: BTreeMap<u64, Vec<u8>>,
    /// The error replies of faults, by their connections' numbers, once the run has ended.
    pub(in crate::execution) answers: BTreeMap<usize, kernel::Answer>,
    /// The bytes of the sends and the writes that may be JSON.
    pub(in crate::execution) json: Vec<(Carrier, Vec<u8>)>,
    /// The total size of the bytes offered to `keep_json`, including those that it dropped.
    json_bytes: usize,
    /// The messages of the machines' panics, once the run has ended.
    pub(in crate::execution) panics: Vec<LogLine>,
    /// The first panic of a node or a client, if the test has tolerated it.
    pub(in crate::execution) first_panic: Option<String>,
    pub(in crate::execution) lost: Vec<LostEvent>,
    /// The sends and receives between machines, including those of clients.
    pub(in crate::execution) transfers: Vec<Transfer>,
    /// When a fault has last broken a connection between two machines.
    pub(in crate::execution) broken_at: BTreeMap<[NodeId; 2], u64>,
    /// The random delays and losses of packets.
    pub(in crate::execution) drawn: Vec<Drawn>,
    /// The id of the call that started last. Packets are counted from its start.
    pub(in crate::execution) latest_call: Option<u32>,
    /// The path and the text of each file that a solo test has left, if its run is to be shown.
    pub(in crate::execution) files: Vec<(String, String)>,
}

impl Trace {
    pub(in crate::execution) fn new() -> Self {
        Self {
            events: long_list(),
            spare_records: long_list(),
            transfers: long_list(),
            ..Self::default()
        }
    }

    /// Adds the texts of the messages that have none yet. Call this after the run.
    pub(in crate::execution) fn describe_messages(&mut self, excerpts: &Excerpts) {
        for transfer in &mut self.transfers {
            if let Some(excerpt) = transfer.excerpt.take() {
                transfer.text = excerpts.describe(excerpt);
            }
        }
    }

    /// Puts the transfers' events among the others. Call this once, after the run.
    pub(in crate::execution) fn unpack(&mut self) {
        let all = Vec::with_capacity(self.next_index());
        let mut others = std::mem::replace(&mut self.events, all).into_iter();
        for transfer in self.transfers.iter_mut().filter(|transfer| transfer.is_traced) {
            self.events.extend(others.by_ref().take(transfer.index - self.events.len()));
            self.events.push(transfer.take_event());
        }
        self.events.extend(others);
        self.packed = 0;
    }

    /// Returns the index of the next event, which is also the number of events so far.
    pub(in crate::execution) fn next_index(&self) -> usize {
        self.events.len() + self.packed
    }

    /// Returns the time of the last event.
    pub(in crate::execution) fn last_event_at(&self) -> Option<u64> {
        let packed = self.transfers.iter().rfind(|transfer| transfer.is_traced);
        self.events.last().map(|event| event.at).max(packed.map(|transfer| transfer.at))
    }

    /// Returns the event that has just been pushed, unless the trace is closed and has ignored it.
    pub(in crate::execution) fn just_pushed(&mut self) -> Option<&mut RunEvent> {
        self.events.last_mut().filter(|_| self.closed.is_none())
    }

    /// Records the meaning of the event that has just been pushed.
    pub(in crate::execution) fn tag(&mut self, data: EventData) {
        if let Some(event) = self.just_pushed() {
            event.data = Some(data);
        }
    }

    /// Keeps bytes that may be JSON, unless the run has had too many.
    pub(in crate::execution) fn keep_json(&mut self, carrier: Carrier, bytes: Vec<u8>) {
        self.json_bytes += bytes.len();
        if self.json_bytes <= MAX_JSON_BYTES {
            self.json.push((carrier, bytes));
        }
    }

    pub(in crate::execution) fn digest(&self) -> u64 {
        self.hasher.digest.value()
    }

    /// Adds something that has no event to the digest.
    pub(in crate::execution) fn hash(&mut self, about: &impl Hash) {
        about.hash(&mut self.hasher.digest);
    }

    /// Appends an event and adds it to the digest, unless the trace is closed.
    pub(in crate::execution) fn push(&mut self, mut event: RunEvent, about: &impl Hash) {
        if self.closed.is_none() {
            self.hasher.hash(event.at, event.what, event.node, about);
            event.digest = self.digest();
            self.events.push(event);
        }
    }

    /// Appends a transfer, and adds it to the digest. `payload` is the hash of its bytes.
    pub(in crate::execution) fn push_transfer(&mut self, mut transfer: Transfer, payload: u64) {
        debug_assert!(self.closed.is_none(), "a closed trace discards the kernel's records");
        let about = (&transfer.text, payload);
        self.hasher.hash(transfer.at, transfer.kind(), transfer.address.from, &about);
        transfer.digest = self.digest();
        transfer.index = self.next_index();
        self.packed += usize::from(transfer.is_traced);
        self.transfers.push(transfer);
    }

    /// Takes the kernel's pending records. A closed trace discards them.
    pub(in crate::execution) fn take_records(&mut self) -> Vec<Record> {
        let mut records = control::exchange_records(std::mem::take(&mut self.spare_records));
        if self.closed.is_some() {
            records.clear();
        }
        records
    }

    /// Keeps the emptied list from `take_records`, to reuse its capacity.
    pub(in crate::execution) fn recycle(&mut self, records: Vec<Record>) {
        debug_assert!(records.is_empty(), "the kernel would return these records again");
        self.spare_records = records;
    }

    /// Ends the trace, if that has not happened. The run's verdict is then `verdict`.
    pub(in crate::execution) fn close(&mut self, verdict: &Verdict) {
        self.closed.get_or_insert_with(|| (kernel::now(), verdict.clone()));
    }

    pub(in crate::execution) fn closed_at(&self) -> Option<u64> {
        self.closed.as_ref().map(|(at, _)| *at)
    }

    /// Returns the verdict with which the trace was closed.
    pub(in crate::execution) fn final_verdict(&self) -> Option<Verdict> {
        self.closed.as_ref().map(|(_, verdict)| verdict.clone())
    }

    /// Returns when the faults ended.
    pub(in crate::execution) fn healed_at(&self) -> Option<u64> {
        self.events.iter().rfind(|event| event.what == EventKind::Heal).map(|event| event.at)
    }

    /// Returns whether a node has lost a change to a file, or a rename to it, before this time.
    pub(in crate::execution) fn has_lost(&self, node: NodeId, path: &str, before: u64) -> bool {
        let mut lost = self.lost.iter().filter(|lost| lost.node == node && lost.at <= before);
        lost.any(|LostEvent { write, .. }| {
            write.path == path || write.target.as_deref() == Some(path)
        })
    }
}

/// A line that a closure has logged.
pub(in crate::execution) struct LogLine {
    pub(in crate::execution) at: u64,
    pub(in crate::execution) machine: kernel::Id,
    pub(in crate::execution) text: String,
}

/// The send or the write to which some captured bytes belong.
pub(in crate::execution) enum Carrier {
    /// The transfer with this index.
    Send(usize),
    /// The event with this index, which writes to this file.
    Write(usize, String),
}

/// A send or a receive between two machines.
pub(in crate::execution) struct Transfer {
    /// The index of its event, or of the next event if it has none.
    pub(in crate::execution) index: usize,
    pub(in crate::execution) at: u64,
    pub(in crate::execution) is_send: bool,
    /// Whether it has an event of its own in the trace.
    pub(in crate::execution) is_traced: bool,
    pub(in crate::execution) message: Message,
    /// The description of its bytes, unless its event has taken that.
    pub(in crate::execution) text: String,
    /// Its bytes, until they are described.
    pub(in crate::execution) excerpt: Option<Excerpt>,
    /// Its machine and the peer. For a send, this is the address of its packet.
    pub(in crate::execution) address: Address,
    /// Its significance for the printed trace, such as being late or resent.
    pub(in crate::execution) meaning: Option<Meaning>,
    /// Its machine's incarnation.
    pub(in crate::execution) incarnation: Incarnation,
    /// The number of the kernel's record.
    pub(in crate::execution) record: u64,
    /// The run's digest after it.
    pub(in crate::execution) digest: u64,
}

impl Transfer {
    fn kind(&self) -> EventKind {
        if self.is_send { EventKind::Send } else { EventKind::Receive }
    }

    /// Returns its event, which takes its text.
    fn take_event(&mut self) -> RunEvent {
        let text = std::mem::take(&mut self.text);
        let trace = TraceEvent {
            peer: Some(self.address.to),
            incarnation: self.incarnation,
            digest: self.digest,
            ..TraceEvent::new(self.at, self.address.from, self.kind(), text)
        };
        let data = self.is_send.then_some(EventData::Syscall(Syscall::Send));
        RunEvent { trace, data, record: Some(self.record), file: None }
    }

    /// Sets the transfer's meaning, unless it has one, and copies the meaning to its event.
    pub(in crate::execution) fn mean(&mut self, events: &mut [RunEvent], meaning: Meaning) {
        let meaning = *self.meaning.get_or_insert(meaning);
        if self.is_traced {
            events[self.index].data = Some(EventData::Meaning(meaning));
        }
    }
}

/// An event that shows a lost write.
pub(in crate::execution) struct LostEvent {
    /// Its index in the trace.
    pub(in crate::execution) index: usize,
    pub(in crate::execution) node: NodeId,
    pub(in crate::execution) at: u64,
    pub(in crate::execution) write: Unsynced,
    /// The indices of the events that justify the file system rules which allow this loss. A rule
    /// is justified only at its first use in the run.
    pub(in crate::execution) evidence: Vec<usize>,
}

#[cfg(test)]
impl Transfer {
    /// Returns a send or a receive of one byte, which has an event.
    pub(in crate::execution) fn example(at: u64, from: u16, to: u16, is_send: bool) -> Self {
        let origin = world::Origin::Heal;
        Self {
            index: 0,
            at,
            is_send,
            is_traced: true,
            message: Message { stream: 0, bytes: 0..1, is_all_that_arrived: false },
            text: String::new(),
            excerpt: None,
            address: Address { from: NodeId(from), to: NodeId(to), origin, nth: 1 },
            meaning: None,
            incarnation: 1,
            record: 0,
            digest: 0,
        }
    }
}

#[test]
fn unpacking_gives_each_event_its_index_and_its_digest() {
    use EventKind::{Mark, Receive, Send};
    let mut trace = Trace::default();
    let mut expected = Vec::new();

    for (at, what) in (0..).zip([Send, Mark, Mark, Receive, Send, Mark, Receive]) {
        // A client's transfer has no event.
        trace.push_transfer(Transfer { is_traced: false, ..Transfer::example(at, 3, 0, true) }, 0);
        assert_eq!(trace.next_index(), expected.len());

        let text = format!("event {at}");
        if what == Mark {
            trace.push(TraceEvent::new(at, NodeId(0), what, &text).into(), &());
        } else {
            let transfer = Transfer::example(at, 0, 1, what == Send);
            trace.push_transfer(Transfer { text: text.clone(), ..transfer }, 0);
        }
        assert_eq!(trace.last_event_at(), Some(at));
        expected.push((at, what, text, trace.digest()));
    }
    assert_eq!(trace.events.len(), 3, "no message has an event yet");

    trace.unpack();
    assert_eq!(trace.next_index(), expected.len());
    let events = trace.events.into_iter().map(|event| event.trace);
    let found = events.map(|event| (event.at, event.what, event.text, event.digest));
    assert_eq!(Vec::from_iter(found), expected);
}

#[test]
fn an_unpacked_send_has_its_machines_and_its_record() {
    let mut trace = Trace::default();
    trace.push_transfer(
        Transfer { incarnation: 3, record: 9, ..Transfer::example(0, 1, 2, true) },
        0,
    );
    trace.unpack();

    let send = &trace.events[0];
    assert_eq!((send.node, send.incarnation, send.peer), (NodeId(1), 3, Some(NodeId(2))));
    assert_eq!((send.record, &send.data), (Some(9), &Some(EventData::Syscall(Syscall::Send))));
}
