//! Records each node's state and log after every step, for the page of a run.

use node::{Node, NodeId};
use std::ops::Range;
use std::sync::{Mutex, PoisonError};
use world::parts::texts;
use world::{Scene as _, TraceEvent, World};

/// Letters that are kept of one run: who reads a page reads no more.
const MOST: usize = 400_000;

/// A node after a step that has changed it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Seen {
    /// The events of that step, by their numbers.
    pub events: Range<usize>,
    /// Which node.
    pub node: NodeId,
    /// The node's state, if it is running and the scenario implements [`Scenario::shown`](crate::Scenario::shown).
    pub state: Option<String>,
    /// Whether it runs.
    pub is_up: bool,
    /// How many records of its log before this step are still there.
    pub kept: usize,
    /// The records that became durable in this step.
    pub added: Vec<String>,
}

/// Looks at a run.
pub(crate) struct Look<'a> {
    seen: &'a Mutex<Vec<Seen>>,
    /// Of each node: its last look, how long its log was, and how often that was rewritten.
    known: Vec<Known>,
    /// Events before this step.
    before: usize,
    room: usize,
}

#[derive(Clone, Default)]
struct Known {
    state: Option<String>,
    is_up: bool,
    log: usize,
    rewrites: u32,
}

impl<'a> Look<'a> {
    pub(crate) fn new(seen: &'a Mutex<Vec<Seen>>) -> Self {
        Self { seen, known: Vec::new(), before: 0, room: MOST }
    }

    /// After a step: looks at the nodes to which something has happened in it.
    pub(crate) fn step<N: Node>(&mut self, world: &World<N>, show: &dyn Fn(&N) -> Option<String>) {
        let events = self.before..world.events().len();
        self.before = events.end;
        self.known.resize(world.nodes(), Known::default());
        for node in touched(&world.events()[events.clone()], world.changed()) {
            let Some(known) = self.known.get_mut(node.index()).filter(|_| self.room > 0) else {
                continue;
            };
            let running = world.state(node);
            let (log, rewrites) = (world.durable(node), world.rewrites(node));
            let grows = rewrites == known.rewrites && log.len() >= known.log;
            let kept = if grows { known.log } else { 0 };
            let now = Known {
                state: running.and_then(show),
                is_up: running.is_some(),
                log: log.len(),
                rewrites,
            };
            let same = (&now.state, now.is_up) == (&known.state, known.is_up);
            if same && grows && now.log == known.log {
                continue;
            }
            let added = texts(&log[kept..]);
            let (state, is_up) = (now.state.clone(), now.is_up);
            let letters = state.as_ref().map_or(0, String::len);
            let letters = letters + added.iter().map(String::len).sum::<usize>();
            self.room = self.room.saturating_sub(letters);
            *known = now;
            let events = events.clone();
            let seen = Seen { events, node, state, is_up, kept, added };
            self.seen.lock().unwrap_or_else(PoisonError::into_inner).push(seen);
        }
    }
}

/// The nodes to which something has happened.
fn touched(events: &[TraceEvent], changed: Option<NodeId>) -> Vec<NodeId> {
    let mut nodes: Vec<NodeId> = events.iter().map(|event| event.node).collect();
    nodes.extend(changed);
    nodes.sort_unstable();
    nodes.dedup();
    nodes
}
