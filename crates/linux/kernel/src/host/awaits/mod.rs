//! Finds out at which `await` a future was waiting when it was dropped.
//!
//! *Drop code* is the function `drop_in_place` that rustc generates for a closure or a future.
//!
//! The drop code of an `async` block first reads the block's state. If the block is suspended, the
//! code drops the awaited future first, and the block's variables after it. Debug information puts
//! the first of those drops on the line of the `await`, so the first line that the drop code
//! reaches identifies the `await`.
//!
//! Nested drop code that is called from that line belongs to an *awaited* future. Any other belongs
//! to a *held* future, which is one stored in a variable.
//!
//! [`drops`](super::drops) records the drop code. An optimized build inlines most of it, so this
//! needs an unoptimized package with line tables.

mod places;

use super::drops;
use super::stacks::Stack;
use super::threads::InKernel;
use crate::id::{Id, ThreadId};
use places::{Line, Places};
use std::collections::BTreeMap;
use std::fmt;
use std::path::Path;

/// The maximum number of instructions recorded for one call of drop code, within which it must read
/// its block's state and begin to drop.
pub(super) const MAX_STEPS: usize = 48;

/// One call of the drop code of a closure or an `async` block.
#[derive(Clone, Copy)]
pub(super) struct Hit {
    pub(super) machine: Id,
    pub(super) thread: ThreadId,
    pub(super) at: u64,
    /// The address of the drop code's first byte. `code_end` is the address after its last.
    pub(super) code_start: usize,
    pub(super) code_end: usize,
    pub(super) stack: Stack,
    /// The offsets from `code_start` of the instructions that ran before the drop code's first call
    /// or its return, padded with zeros.
    pub(super) steps: [u32; MAX_STEPS],
    /// The first byte that those instructions loaded, which for an `async` block is its state.
    pub(super) state: u8,
}

/// Why the drops of futures cannot be seen.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Unwatched {
    /// The processor is not x86-64.
    Processor,
    /// The host does not let the process step itself, or change its code.
    Host,
    /// The executable has no symbols or no line tables.
    Build,
}

impl fmt::Display for Unwatched {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Processor => "that needs x86-64",
            Self::Host => "this host does not let the test set breakpoints in itself",
            Self::Build => "the test was built without debug information",
        })
    }
}

/// The place of an `await`, and then those of its callers. Each is written as `src/lib.rs:7`.
type Chain = Vec<String>;

/// A future that was dropped while it waited in the user's code.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct DroppedFuture {
    /// The machine that dropped the future.
    pub machine: Id,
    /// Nanoseconds since the simulation started.
    pub at: u64,
    /// The `await`s at which the future waited, each followed by those of its callers. A `select!`
    /// or a `join!` can have several.
    pub awaits: Vec<Chain>,
    /// The `await`s of the unfinished futures in its variables, in the form of `awaits`.
    pub held: Vec<Chain>,
    /// The innermost line of the user's code that led to the drop, or `None` if the stack has none.
    pub dropper: Option<String>,
}

/// Begins to record the futures that are dropped. Until [`take_dropped_futures`], no thread may be
/// preempted between instructions. This does not change the run.
///
/// # Errors
/// If this host or this build does not allow it.
pub fn watch_drops() -> Result<(), Unwatched> {
    let inside = InKernel::enter();
    // A breakpoint for preemptions could share a byte with one in drop code, so those are removed.
    if let Some(mut simulation) = inside.as_ref().map(InKernel::lock) {
        for machine in &mut simulation.kernel.machines {
            machine.schedule.breakpoints = None;
        }
    }
    super::steps::disarm();
    drops::arm()
}

/// Ends [`watch_drops`], and returns the futures in the order of their drops. Paths are relative to
/// `package` where they can be.
///
/// This changes later heap addresses, so call it only at the end of a run.
pub fn take_dropped_futures(package: &Path) -> Vec<DroppedFuture> {
    let _inside = InKernel::enter();
    let hits = drops::take_hits();
    let mut forest = Forest::new(&hits, package);

    let mut futures = Vec::new();
    for index in std::mem::take(&mut forest.roots) {
        let mut held = Vec::new();
        let awaits = forest.chains(index, &mut held);
        if !awaits.is_empty() {
            let hit = &hits[index];
            let dropper = forest.places.dropper(hit).map(|line| forest.places.format(&line));
            futures.push(DroppedFuture { machine: hit.machine, at: hit.at, awaits, held, dropper });
        }
    }
    futures
}

impl Hit {
    /// Iterates over the return addresses above the drop code, innermost first.
    fn callers(&self) -> impl Iterator<Item = usize> {
        let stack = self.stack.iter().copied().take_while(|address| *address != 0);
        stack.skip_while(|address| *address != self.code_start).skip(1)
    }
}

/// A hit, with the indices of the hits that its drop code caused.
struct Node {
    /// The `await`, or `None` unless the hit drops a suspended `async` block of the user's code.
    place: Option<Line>,
    /// The hits of the futures that it was awaiting.
    awaited: Vec<usize>,
    /// The hits of the futures in its variables.
    held: Vec<usize>,
}

/// The hits as trees, in which a hit's parent is the hit whose drop code caused it.
struct Forest<'a> {
    places: Places<'a>,
    nodes: Vec<Node>,
    roots: Vec<usize>,
}

impl<'a> Forest<'a> {
    fn new(hits: &[Hit], package: &'a Path) -> Self {
        let mut places = Places::new(package, hits);
        let mut nodes: Vec<Node> = Vec::new();
        let mut roots = Vec::new();

        // The latest hit of each function, by thread and by the function's start.
        let mut latest: BTreeMap<_, usize> = BTreeMap::new();
        for (index, hit) in hits.iter().enumerate() {
            nodes.push(Node { place: places.await_of(hit), awaited: Vec::new(), held: Vec::new() });

            // Finds the earlier hit of this thread whose drop code contains a return address.
            let enclosing = |address: usize| {
                let (_, &outer) =
                    latest.range((hit.thread, 0)..(hit.thread, address)).next_back()?;
                (address <= hits[outer].code_end).then_some((outer, address))
            };
            if let Some((outer, address)) = hit.callers().find_map(enclosing) {
                let Node { place, awaited, held } = &mut nodes[outer];
                let is_held =
                    place.is_some() && places.in_drop_code(&hits[outer], address) != *place;
                if is_held { held.push(index) } else { awaited.push(index) }
            } else {
                roots.push(index);
            }
            latest.insert((hit.thread, hit.code_start), index);
        }
        Self { places, nodes, roots }
    }

    /// Returns the chains of the futures that a node awaits, and adds the held ones to `held`.
    fn chains(&self, index: usize, held: &mut Vec<Chain>) -> Vec<Chain> {
        let node = &self.nodes[index];
        let mut chains = Vec::new();
        for inner in &node.awaited {
            chains.extend(self.chains(*inner, held));
        }
        for inner in &node.held {
            let unfinished = self.chains(*inner, held);
            held.extend(unfinished);
        }

        // A future of a library has no place, and only passes its inner chains on.
        let Some(place) = &node.place else { return chains };
        if chains.is_empty() {
            chains.push(Vec::new());
        }
        let place = self.places.format(place);
        for chain in chains.iter_mut().filter(|chain| chain.last() != Some(&place)) {
            chain.push(place.clone());
        }
        chains
    }
}
