//! Records each node's state and log after every step, for the HTML page that shows a run.

use crate::run::look::Seen;
use node::{Node, NodeId};
use std::sync::{Mutex, PoisonError};
use world::parts::texts;
use world::{ClusterView as _, TraceEvent, World};

/// The maximum number of bytes of text to keep for one run.
const MAX_BYTES: usize = 400_000;

/// Collects a [`Seen`] for each change of a node.
pub(super) struct StateRecorder<'a> {
    seen: &'a Mutex<Vec<Seen>>,
    /// The last observation of each node.
    known: Vec<LastSeen>,
    /// The number of events before the current step.
    before: usize,
    remaining: usize,
}

#[derive(Clone, Default)]
struct LastSeen {
    state: Option<String>,
    is_up: bool,
    log: usize,
    rewrites: u32,
}

impl<'a> StateRecorder<'a> {
    pub(super) fn new(seen: &'a Mutex<Vec<Seen>>) -> Self {
        Self { seen, known: Vec::new(), before: 0, remaining: MAX_BYTES }
    }

    /// Records the nodes that the last step changed. `show` formats a node's state.
    pub(super) fn step<N: Node>(&mut self, world: &World<N>, show: &dyn Fn(&N) -> Option<String>) {
        let events = self.before..world.events().len();
        self.before = events.end;
        self.known.resize(world.nodes(), LastSeen::default());
        for node in touched(&world.events()[events.clone()], world.changed()) {
            let Some(known) = self.known.get_mut(node.index()).filter(|_| self.remaining > 0)
            else {
                continue;
            };
            let running = world.state(node);
            let (log, rewrites) = (world.durable(node), world.rewrites(node));
            let grows = rewrites == known.rewrites && log.len() >= known.log;
            let kept = if grows { known.log } else { 0 };
            let now = LastSeen {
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
            let bytes = state.as_ref().map_or(0, String::len);
            let bytes = bytes + added.iter().map(String::len).sum::<usize>();
            self.remaining = self.remaining.saturating_sub(bytes);
            *known = now;
            let events = events.clone();
            let seen = Seen { events, node, state, is_up, kept, added };
            self.seen.lock().unwrap_or_else(PoisonError::into_inner).push(seen);
        }
    }
}

/// Returns the nodes that these events involve.
fn touched(events: &[TraceEvent], changed: Option<NodeId>) -> Vec<NodeId> {
    let mut nodes: Vec<NodeId> = events.iter().map(|event| event.node).collect();
    nodes.extend(changed);
    nodes.sort();
    nodes.dedup();
    nodes
}
