//! The events of a run. They are always hashed into the run's digest, but are stored only if the
//! run is being recorded.

use super::digest::Digest;
use super::tag::Tag;
use crate::fault::Origin;
use node::{Incarnation, NodeId};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::hash::{Hash, Hasher as _};
use std::panic::Location;

const BEFORE_QUOTE: &str = ": ";
const BEFORE_SITE: &str = " · ";

/// The kind of a trace event.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
pub enum EventKind {
    /// A node starts.
    Boot,
    /// A request reaches a node.
    Request,
    /// A message reaches a node.
    Receive,
    /// A timer fires.
    Timer,
    /// A message is dropped.
    Drop,
    /// [`node::Effect::Persist`]
    Persist,
    /// [`node::Effect::Force`], written but not yet synced.
    Force,
    /// [`node::Effect::Snapshot`], written but not yet replacing the log.
    Snapshot,
    /// The sync of a `Force` or `Snapshot` effect completes.
    Synced,
    /// [`node::Effect::Send`]
    Send,
    /// [`node::Effect::SetTimer`]
    SetTimer,
    /// [`node::Effect::CancelTimer`]
    CancelTimer,
    /// [`node::Effect::Reply`]
    Reply,
    /// [`node::Effect::Mark`]
    Mark,
    /// An operation starts: either a client's call, or one that a node performs on its own.
    Invoke,
    /// An operation succeeds.
    Ok,
    /// An operation fails without taking effect.
    Fail,
    /// An operation ends with an unknown outcome.
    Info,
    /// A fault is injected, or causes damage.
    Fault,
    /// A fault that has a duration, such as a partition, ends.
    Lifted,
    /// All faults end.
    Heal,
}

impl fmt::Display for EventKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = format!("{self:?}").to_lowercase();
        f.pad(&name)
    }
}

/// One event of a recorded trace.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct TraceEvent {
    /// The virtual time, in nanoseconds.
    pub at: u64,
    /// The machine it happened on.
    pub node: NodeId,
    /// The machine's incarnation, or 0 for a client.
    pub incarnation: Incarnation,
    /// The root cause.
    pub origin: Option<Origin>,
    /// The kind of event.
    pub what: EventKind,
    /// For a message, the machine at the other end of the link.
    pub peer: Option<NodeId>,
    /// For an arriving or dropped message, its [`nth`](crate::Address::nth).
    pub nth: u32,
    /// A description, usually the `Debug` text of the message, record or timer.
    pub text: String,
    /// The run's digest after this event. For replies and disk writes, it is the digest before the
    /// event.
    pub digest: u64,
    /// The source line that requested the effect. It is not serialized.
    #[serde(skip)]
    pub source: Option<&'static Location<'static>>,
    /// The source line of a service's system call, which also ends `text`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub site: Option<String>,
    /// The length of the words before a [quote](Self::quote), if `text` has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub preface: Option<usize>,
    /// What the event means beyond its kind.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tag: Option<Tag>,
}

impl TraceEvent {
    /// Creates an event without an origin or a peer, in incarnation 0.
    pub fn new(at: u64, node: NodeId, what: EventKind, text: impl Into<String>) -> Self {
        Self {
            at,
            node,
            incarnation: 0,
            origin: None,
            what,
            peer: None,
            nth: 0,
            text: text.into(),
            digest: 0,
            source: None,
            site: None,
            preface: None,
            tag: None,
        }
    }

    /// Sets [`Self::site`], and appends it to the text.
    pub fn set_site(&mut self, line: &str) {
        self.text.extend([BEFORE_SITE, line]);
        self.site = Some(line.to_owned());
    }

    /// Returns the text without the [site](Self::site).
    pub fn text_without_site(&self) -> &str {
        let rest = self.site.as_deref().and_then(|line| self.text.strip_suffix(line));
        rest.and_then(|rest| rest.strip_suffix(BEFORE_SITE)).unwrap_or(&self.text)
    }

    /// Sets the text to what has happened, and the message or record that it has happened to.
    pub fn set_quote(&mut self, preface: &str, quote: &str) {
        self.text = [preface, BEFORE_QUOTE, quote].concat();
        self.preface = Some(preface.len());
    }

    /// Returns the two texts that [`Self::set_quote`] has joined.
    pub fn quote(&self) -> Option<(&str, &str)> {
        let (preface, rest) = self.text.split_at_checked(self.preface?)?;
        Some((preface, rest.strip_prefix(BEFORE_QUOTE)?))
    }
}

/// The digest of a run, and its events when they are recorded.
#[derive(Default)]
pub struct Trace {
    /// The digest of all events so far.
    pub digest: Digest,
    /// The events so far, if they are recorded.
    pub events: Option<Vec<TraceEvent>>,
}

impl Trace {
    /// Adds an event to the digest.
    #[inline]
    pub fn hash(&mut self, at: u64, what: EventKind, node: NodeId, about: &impl Hash) {
        let head = u64::from(node.0) << 8 | what as u64;
        self.digest.write_u64(at);
        self.digest.write_u64(head);
        about.hash(&mut self.digest);
    }

    /// Adds an event to the trace, and returns it for the caller to fill in. Not generic, so it is
    /// compiled only once.
    pub fn event(
        &mut self,
        at: u64,
        what: EventKind,
        (node, incarnation): (NodeId, Incarnation),
        origin: Origin,
    ) -> &mut TraceEvent {
        let (origin, digest) = (Some(origin), self.digest.value());
        let event =
            TraceEvent { incarnation, origin, digest, ..TraceEvent::new(at, node, what, "") };
        let events = self.events.get_or_insert_default();
        events.push(event);
        events.last_mut().expect("it was just added")
    }
}
