//! Records when the calls, faults and effects of a case happened in one run.
//!
//! An *effect* is a system call that others can observe, such as a send or a write.
//! [Anchors](super) are derived from these times. All are in nanoseconds of simulated time.

use super::Event;
use crate::scenario::config::{LostWrite, Preemption};
use crate::scenario::event::{EventData, RunData};
use crate::scenario::races::Survey;
use crate::scenario::{ServiceCase, names, role};
use explorer::simulator::RunResult;
use node::NodeId;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::rc::Rc;
use world::parts::Syscall;
use world::{Edge, EventKind, Origin};

/// A [`kernel::Effect`] on a node or a client.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Effect {
    /// The time of the system call, in nanoseconds.
    pub at: u64,
    /// The machine that makes the call.
    pub node: NodeId,
    pub(crate) thread: u32,
    /// The kind of call, or `None` for `listen`.
    pub call: Option<Syscall>,
    /// The file's path without its numbers, or the name of a send's destination.
    pub object: String,
    /// The label by which an anchor names the effect.
    pub label: String,
    /// The id of the fault that was placed at it.
    pub(crate) fault: Option<u32>,
    /// The destination, if the effect is a send over TCP.
    pub sent: Option<Transmission>,
    /// How often its machine has released a file lock, or emptied a file by opening it.
    pub epoch: u64,
}

/// The files that SQLite keeps beside a database.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SideFile {
    /// The journal or the write-ahead log. A transaction writes there first.
    Log,
    /// The index of that log, which holds no data.
    Index,
}

impl Effect {
    /// Returns the file that it reads, writes, syncs or removes.
    pub fn file(&self) -> Option<&str> {
        use Syscall::{Read, Sync, Unlink, Write};
        matches!(self.call?, Read | Write | Sync | Unlink).then_some(&self.object)
    }

    /// Returns whether it is a send to the machine with this host name.
    pub(super) fn is_send_to(&self, host: &str) -> bool {
        self.call == Some(Syscall::Send) && self.object == host
    }

    /// Returns whether its machine begins to listen.
    pub(super) fn is_listen(&self) -> bool {
        self.call.is_none()
    }

    /// Returns the database to which that file belongs, if it is one of SQLite's.
    pub fn side_file(&self) -> Option<(&str, SideFile)> {
        match self.file()?.rsplit_once('-')? {
            (database, "wal" | "journal") => Some((database, SideFile::Log)),
            (database, "shm") => Some((database, SideFile::Index)),
            _ => None,
        }
    }
}

/// The destination of a send over TCP.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Transmission {
    /// The receiver.
    pub to: NodeId,
    /// The id of one direction of a connection. It is even for the direction from server to client.
    pub stream: u64,
    /// Whether the send starts an HTTP/1 message, which an error reply can replace.
    pub is_answerable: bool,
}

/// The start of a call's operation.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Invocation {
    /// Its time, in nanoseconds.
    pub at: u64,
    /// The operation, as a trace shows it.
    pub text: String,
}

/// The facts that a recorded run reports about its case, besides its events.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Insight {
    /// The effects of all machines, in order of time.
    pub effects: Vec<Effect>,
    /// The calls that the verdict cites.
    pub(crate) cited: Vec<u32>,
    /// When a client has taken each call.
    pub(crate) taken: BTreeMap<u32, u64>,
    /// When the operation of each call has begun, and its text.
    pub invoked: BTreeMap<u32, Invocation>,
    /// When a system's setup has ended.
    pub setup_end: u64,
    /// When clients have sent requests that `duplicate` selects.
    pub repeatable: Vec<u64>,
    /// Describes each decoded send, by its time.
    pub names: BTreeMap<u64, String>,
    /// When each decoded message that commits a write was sent.
    pub commits: Vec<u64>,
    /// The observations of the run's breakpoints.
    pub(crate) survey: Survey,
}

/// The times of a run. Calls and faults are known by their ids.
#[derive(Default)]
pub(in crate::scenario) struct Timeline {
    data: Rc<RunData>,
    /// The host name of each node and client.
    hosts: Vec<String>,
    /// When each call has begun.
    pub(in crate::scenario) began: BTreeMap<u32, u64>,
    /// When each call has ended.
    pub(in crate::scenario) ended: BTreeMap<u32, u64>,
    /// When each fault has struck, and where.
    pub(in crate::scenario) hits: BTreeMap<u32, (u64, NodeId)>,
    /// Each preemption, with its time and its machine.
    pub(super) preemptions: Vec<(u64, NodeId, Preemption)>,
    /// The writes that power losses have discarded.
    pub(in crate::scenario) lost: Vec<LostWrite>,
}

impl Timeline {
    pub(in crate::scenario) fn new(case: &ServiceCase, run: &RunResult) -> Self {
        let groups = names(&case.nodes);
        let nodes = (0..groups.len() as u16).map(|node| role(&groups, NodeId(node)));
        let hosts =
            nodes.chain((0..case.clients.count).map(|number| format!("client-{number}"))).collect();
        let data = run.data.clone().downcast().unwrap_or_default();
        let mut timeline = Self { data, hosts, ..Self::default() };
        for (event, data) in EventData::of(run) {
            match (event.what, event.origin, data) {
                (_, _, Some(EventData::Preempt(preemption))) => {
                    timeline.preemptions.push((event.at, event.node, (**preemption).clone()));
                }
                (_, _, Some(EventData::LostWrite(write))) => timeline.lost.push((**write).clone()),
                (EventKind::Invoke, Some(Origin::Call(id)), _) => {
                    timeline.began.entry(id).or_insert(event.at);
                }
                (EventKind::Ok | EventKind::Fail | EventKind::Info, Some(Origin::Call(id)), _) => {
                    timeline.ended.entry(id).or_insert(event.at);
                }
                (EventKind::Fault, Some(Origin::Fault(id)), _) => {
                    timeline.hits.entry(id).or_insert((event.at, event.node));
                }
                _ => {}
            }
        }
        timeline
    }

    pub(in crate::scenario) fn insight(&self) -> &Insight {
        &self.data.insight
    }

    pub(super) fn host(&self, node: NodeId) -> &str {
        self.hosts.get(node.index()).map_or("", String::as_str)
    }

    /// Returns when a call has begun, or a fault has struck.
    pub(super) fn time(&self, origin: Origin) -> Option<u64> {
        match origin {
            Origin::Call(id) => self.began.get(&id).copied(),
            Origin::Fault(id) => self.hits.get(&id).map(|(at, _)| *at),
            Origin::Boot(_) => Some(0),
            Origin::Heal => None,
        }
    }

    /// Returns the call that has begun last, up to this time.
    pub(in crate::scenario) fn latest_call(&self, until: u64) -> Option<u32> {
        let earlier = self.began.iter().filter(|(_, at)| **at <= until);
        earlier.max_by_key(|(_, at)| **at).map(|(id, _)| *id)
    }

    /// Returns whether a call is in progress at a time.
    pub(in crate::scenario) fn is_open(&self, call: u32, at: u64) -> bool {
        self.began.get(&call).is_some_and(|began| *began <= at)
            && self.ended.get(&call).is_none_or(|ended| *ended >= at)
    }

    /// Iterates over the effects since a call or a fault, up to this time.
    pub(super) fn effects(
        &self,
        since: Origin,
        until: u64,
    ) -> impl DoubleEndedIterator<Item = &Effect> + use<'_> {
        let all = &self.insight().effects;
        // No effect follows a call or a fault that has not happened.
        let from = self.time(since).unwrap_or(u64::MAX);
        let later = &all[all.partition_point(|effect| effect.at <= from)..];
        later[..later.partition_point(|effect| effect.at <= until)].iter()
    }

    /// Returns the address of an effect, counted since a call or a fault.
    pub(super) fn event(&self, since: Origin, effect: &Effect, edge: Edge) -> Event {
        let is_alike = |other: &&Effect| (other.node, &other.label) == (effect.node, &effect.label);
        let nth = self.effects(since, effect.at).filter(is_alike).count() as u32;
        let machine = self.host(effect.node).to_owned();
        Event { edge, machine, does: effect.label.clone(), nth, awaits_close: None, step: None }
    }
}
