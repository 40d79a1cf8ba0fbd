//! Searches for a linearization by backtracking: Wing and Gong's algorithm, with Lowe's
//! memoization. It *places* operations in the order one at a time, each in a state in which the
//! model allows it, and backtracks when nothing fits.
//!
//! An operation can be next if no unplaced operation completed before it was invoked. The
//! operations form a linked list in invocation order, so the candidates run from its head up to the
//! first one that was invoked after a completion seen on the way. Placing an operation unlinks it,
//! and backtracking relinks it.
//!
//! These rules keep the search fast:
//!
//! - An observer is placed as soon as it fits, and never tried elsewhere: any order that has it
//!   later is equivalent to one that has it now.
//! - Operations of unknown outcome are tried after the others, and only where they make a
//!   difference ([`Search::is_pointless`]).
//! - Dead ends are memoized as (operations placed, state) and never revisited. A search that does
//!   not backtrack stores nothing.

pub(super) mod placed_set;
mod unknown_rationing;

use super::subhistory::{Call, OPEN};
use crate::Model;
use placed_set::PlacedSet;
use rustc_hash::FxHashSet;
use unknown_rationing::Rationing;

/// How a search ended.
pub(super) enum End {
    /// There is an order.
    Placed,
    /// There is none, not even of the operations that completed up to event `culprit` with any
    /// others that overlap them. Without that operation there would be one.
    Impossible { culprit: usize },
    /// Neither was found within the steps allowed.
    OutOfSteps,
    /// Neither was found within the memory allowed.
    OutOfMemory,
}

/// An operation to be placed.
struct Entry<'a, M: Model> {
    op: &'a M::Op,
    ret: Option<&'a M::Ret>,
    /// Its index among the given operations.
    nth: usize,
    invoked: usize,
    completed: usize,
    observes: bool,
}

/// An operation's neighbors in its list of unplaced operations.
#[derive(Clone, Copy)]
struct Link {
    next: usize,
    previous: usize,
}

/// An operation that was placed where there may have been a choice.
struct Choice<S> {
    operation: usize,
    /// The earliest completion among those before it in the list.
    bound: usize,
    /// The number of operations placed before it.
    placed: usize,
    /// The state it was placed in.
    state: S,
}

/// A depth-first search for a linearization of one object's operations.
pub(super) struct Search<'a, M: Model, T: PlacedSet> {
    model: &'a M,
    /// The optional (unknown-outcome) operations, followed by the required ones.
    entries: Vec<Entry<'a, M>>,
    optional: usize,
    /// The links of each entry, followed by the sentinels of the two lists.
    links: Vec<Link>,
    /// The number of required operations that are not placed yet.
    missing: usize,
    observers: bool,
    placed_set: T,
    state: M::State,
    /// In the order in which they were placed.
    placed: Vec<usize>,
    choices: Vec<Choice<M::State>>,
    dead: FxHashSet<(T::Key, M::State)>,
    /// The latest completion at which the search got stuck.
    furthest: usize,
    steps: u64,
    /// The approximate number of bytes left for memoization.
    pub memory: usize,
    /// If set, an operation of unknown outcome takes effect within so many events or never. The
    /// search is then incomplete, so [`End::Impossible`] proves nothing.
    pub horizon: Option<usize>,
    /// Set by [`Search::ration_unknowns`].
    rationing: Option<Rationing>,
    /// The steps for which the search goes on without getting further, before it gives up.
    pub patience: u64,
    /// The fewest operations that were missing so far, and the steps left at that time.
    record: (usize, u64),
    watched: Option<usize>,
    most: usize,
    refusals: Vec<M::State>,
}

impl<'a, M: Model, T: PlacedSet> Search<'a, M, T> {
    /// Creates a search with nothing placed. `operations` must be in invocation order.
    pub fn new(
        model: &'a M,
        initial: M::State,
        operations: impl ExactSizeIterator<Item = Call<'a, M>> + Clone,
    ) -> Self {
        let entry = |(nth, Call { op, ret, span }): (usize, Call<'a, M>)| Entry {
            op,
            ret,
            nth,
            invoked: span.invoked as usize,
            completed: if span.completed == OPEN { usize::MAX } else { span.completed as usize },
            observes: model.observes(op, ret),
        };
        let mut entries = Vec::with_capacity(operations.len());
        let operations = operations.enumerate();
        // An observer with an unknown result constrains nothing.
        entries.extend(
            operations.clone().map(entry).filter(|entry| entry.ret.is_none() && !entry.observes),
        );
        let optional = entries.len();
        entries.extend(operations.map(entry).filter(|entry| entry.ret.is_some()));
        let all = entries.len();
        let mut links = Vec::with_capacity(all + 2);
        links.extend((0..all + 2).map(|i| Link { next: i + 1, previous: i.wrapping_sub(1) }));
        let mut search = Self {
            model,
            optional,
            missing: all - optional,
            observers: entries.iter().any(|entry| entry.observes),
            placed_set: T::new(optional, all),
            state: initial,
            placed: Vec::with_capacity(all),
            choices: Vec::with_capacity(all),
            dead: FxHashSet::default(),
            furthest: 0,
            steps: 0,
            memory: usize::MAX,
            horizon: None,
            rationing: None,
            patience: u64::MAX,
            record: (usize::MAX, 0),
            watched: None,
            most: 0,
            refusals: Vec::new(),
            entries,
            links,
        };
        search.close(0, optional, all);
        search.close(optional, all, all + 1);
        search
    }

    /// Links the operations `from..to` into a ring with the sentinel `end`.
    fn close(&mut self, from: usize, to: usize, end: usize) {
        let (first, last) = if from == to { (end, end) } else { (from, to - 1) };
        self.links[end] = Link { next: first, previous: last };
        self.links[first].previous = end;
        self.links[last].next = end;
    }

    /// Makes the search use operations of unknown outcome only where it is stuck without them. It
    /// is then incomplete, so [`End::Impossible`] proves nothing.
    pub fn ration_unknowns(&mut self) {
        let unknown: Vec<_> = self.entries[..self.optional].iter().map(|entry| entry.op).collect();
        self.rationing = Some(Rationing::new(self.model, &unknown));
    }

    /// Returns the first optional operation that may be placed at the event `now`, or the end of
    /// their list.
    fn first_optional(&self, now: usize) -> usize {
        let end = self.entries.len();
        if let Some(rationing) = &self.rationing {
            let used = self.placed.len() - (end - self.optional - self.missing);
            return if rationing.permits(used, now) { self.links[end].next } else { end };
        }
        let Some(horizon) = self.horizon else { return self.links[end].next };
        let old =
            self.entries[..self.optional].partition_point(|entry| entry.invoked + horizon < now);
        (old..self.optional).find(|&i| !self.placed_set.has(i)).unwrap_or(end)
    }

    /// Returns the first unplaced required operation, or the sentinel of their list.
    fn first(&self) -> usize {
        self.links[self.entries.len() + 1].next
    }

    /// Makes [`Search::refusals`] collect up to `most` states that reject the operation whose
    /// completion is the event `completed`.
    pub fn watch(&mut self, completed: usize, most: usize) {
        self.watched = self.entries.iter().position(|entry| entry.completed == completed);
        self.most = most;
    }

    /// The different states in which the watched operation did not fit.
    pub fn refusals(&self) -> &[M::State] {
        &self.refusals
    }

    /// How many dead ends are remembered.
    pub fn dead_ends(&self) -> usize {
        self.dead.len()
    }

    /// Returns the placed operations in order, as indices of the given operations.
    pub fn order(&self) -> impl Iterator<Item = usize> {
        self.placed.iter().map(|&i| self.entries[i].nth)
    }

    /// Searches for an order, in at most `steps` steps, which it counts down.
    pub fn run(&mut self, steps: &mut u64) -> End {
        self.steps = *steps;
        let end = self.place_all();
        *steps = self.steps;
        end
    }

    fn place_all(&mut self) -> End {
        loop {
            self.place_observers();
            if self.missing == 0 {
                return End::Placed;
            }
            if self.is_dead() || !self.place_next(None) {
                // Do not memoize an immediate dead end: rediscovering it is as cheap as a lookup.
                let mut remember = false;
                loop {
                    if let Some(rationing) = &mut self.rationing
                        && rationing.is_final(self.choices.len(), self.furthest)
                    {
                        if !rationing.relax(self.furthest) {
                            return End::Impossible { culprit: self.furthest };
                        }
                        self.dead.clear();
                        break;
                    }
                    let Some(choice) = self.go_back(remember) else {
                        return End::Impossible { culprit: self.furthest };
                    };
                    if self.place_next(Some(choice)) {
                        break;
                    }
                    remember = true;
                }
            }
            if self.missing < self.record.0 {
                self.record = (self.missing, self.steps);
            }
            let has_all_refusals = self.watched.is_some() && self.refusals.len() == self.most;
            if has_all_refusals || self.steps == 0 || self.record.1 - self.steps > self.patience {
                return End::OutOfSteps;
            }
            if self.memory == 0 {
                return End::OutOfMemory;
            }
        }
    }

    /// Places every observer that fits and can be next.
    fn place_observers(&mut self) {
        if !self.observers {
            return;
        }
        let (mut i, mut bound) = (self.first(), usize::MAX);
        while i < self.entries.len() && self.entries[i].invoked < bound {
            let next = self.links[i].next;
            if self.entries[i].observes && self.step(i).is_some() {
                self.place(i);
            } else {
                bound = bound.min(self.entries[i].completed);
            }
            i = next;
        }
    }

    /// Places the next operation that fits, resuming after the undone choice `instead`, if any.
    fn place_next(&mut self, instead: Option<(usize, usize)>) -> bool {
        let (mut i, mut bound) = match instead {
            None => (self.first(), usize::MAX),
            Some((last, bound)) => (self.links[last].next, bound.min(self.entries[last].completed)),
        };
        if instead.is_none_or(|(last, _)| last >= self.optional) {
            if self.place_one_from(i, &mut bound) {
                return true;
            }
            self.furthest = self.furthest.max(bound);
            i = self.first_optional(bound);
        }
        self.place_one_from(i, &mut bound)
    }

    /// Places the first operation that fits, from `i` on to the end of its list or to the first
    /// one that cannot be next; `bound` becomes the earliest completion that was passed.
    fn place_one_from(&mut self, mut i: usize, bound: &mut usize) -> bool {
        while i < self.entries.len() && self.entries[i].invoked < *bound {
            if !self.entries[i].observes
                && !self.has_unplaced_twin(i)
                && let Some(next) = self.step(i)
                && !self.is_pointless(i, &next)
            {
                let state = std::mem::replace(&mut self.state, next);
                let placed = self.placed.len();
                self.choices.push(Choice { operation: i, bound: *bound, placed, state });
                self.place(i);
                return true;
            }
            *bound = (*bound).min(self.entries[i].completed);
            i = self.links[i].next;
        }
        false
    }

    /// Returns whether a rationed search can place an earlier, interchangeable operation instead.
    fn has_unplaced_twin(&self, i: usize) -> bool {
        let twin = self.rationing.as_ref().and_then(|rationing| *rationing.twins.get(i)?);
        twin.is_some_and(|twin| !self.placed_set.has(twin))
    }

    /// Returns `true` if placing `i`, which leads to `next`, makes an optional operation redundant:
    /// either `i` is optional and changes nothing, or the last placed operation is optional and `i`
    /// would reach the same state without it.
    ///
    /// This pruning is sound even with memoization: an order with the fewest optional operations is
    /// never pointless, however its prefix is reached.
    fn is_pointless(&mut self, i: usize, next: &M::State) -> bool {
        if i < self.optional && *next == self.state {
            return true;
        }
        let Some(last) = self.choices.last() else { return false };
        if last.operation >= self.optional || self.placed.len() > last.placed + 1 {
            return false;
        }
        self.steps = self.steps.saturating_sub(1);
        let Entry { op, ret, .. } = self.entries[i];
        self.model.step(&last.state, op, ret).is_some_and(|without| without == *next)
    }

    /// The state after operation `i`, if it fits.
    fn step(&mut self, i: usize) -> Option<M::State> {
        self.steps = self.steps.saturating_sub(1);
        let next = self.model.step(&self.state, self.entries[i].op, self.entries[i].ret);
        if next.is_none()
            && self.watched == Some(i)
            && self.refusals.len() < self.most
            && !self.refusals.contains(&self.state)
        {
            self.refusals.push(self.state.clone());
        }
        next
    }

    fn place(&mut self, i: usize) {
        let Link { next, previous } = self.links[i];
        self.links[previous].next = next;
        self.links[next].previous = previous;
        self.placed_set.flip(i);
        self.placed.push(i);
        self.missing -= usize::from(i >= self.optional);
    }

    /// Undoes the last choice and the observers placed after it, and returns that choice. If
    /// `remember`, memoizes the dead end.
    fn go_back(&mut self, remember: bool) -> Option<(usize, usize)> {
        let Choice { operation, bound, placed, state } = self.choices.pop()?;
        let dead = std::mem::replace(&mut self.state, state);
        if remember {
            self.steps = self.steps.saturating_sub(super::DEAD_END);
            let key = self.placed_set.key(self.first());
            // Allow for a hash table that is half empty.
            let bytes = T::bytes(&key) + 2 * size_of::<(T::Key, M::State)>();
            self.memory = self.memory.saturating_sub(bytes);
            self.dead.insert((key, dead));
        }
        // In the reverse order, so that each finds its neighbors as it left them.
        for i in self.placed.drain(placed..).rev() {
            let Link { next, previous } = self.links[i];
            self.links[previous].next = i;
            self.links[next].previous = i;
            self.placed_set.flip(i);
            self.missing += usize::from(i >= self.optional);
        }
        Some((operation, bound))
    }

    fn is_dead(&self) -> bool {
        !self.dead.is_empty()
            && self.dead.contains(&(self.placed_set.key(self.first()), self.state.clone()))
    }
}
