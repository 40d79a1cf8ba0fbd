//! Shrinks the machines' nondeterministic choices: preemptions, `buggify` calls, I/O errors and
//! lost writes. Only those that the failure needs are kept.
//!
//! A new case draws its choices from seeds, which cannot be shrunk. So the shrinker reads from a
//! run which choices were made, lists those in the case, and then removes entries from the list.

use super::Shrinker;
use crate::scenario::config::{Breakpoints, Choices, Config, Firing, LostWrite, Preemption};
use crate::scenario::event::EventData;
use crate::scenario::{ServiceCase, faults};
use explorer::shrink::remove_chunks;
use std::collections::BTreeSet;

/// The longest list of choices in which each is also tried alone.
const MAX_TRIED_ALONE: usize = 8;

/// A nondeterministic choice, such as a preemption, of one machine.
#[derive(Clone)]
struct Placed<T> {
    /// The index of the machine whose configuration lists it.
    machine: usize,
    choice: T,
}

/// A kind of choice, such as a preemption, that a case either draws at random or lists explicitly.
trait Choice: Clone {
    /// Returns whether a machine has any such choice.
    fn is_used(choices: &Choices) -> bool;

    /// Replaces all such choices of a machine.
    fn set(choices: &mut Choices, list: Vec<Self>);

    /// Returns the choice that an event of the machine with this index shows.
    fn of(machine: usize, data: EventData) -> Option<Placed<Self>>;
}

impl Choice for Preemption {
    fn is_used(choices: &Choices) -> bool {
        choices.preempts_at_random() || !choices.preempt.is_empty()
    }

    fn set(choices: &mut Choices, list: Vec<Self>) {
        let breakpoints = choices.breakpoints;
        choices.stop_preempting();
        // A preemption at an atomic needs the breakpoints, but not their random picker.
        if list.iter().any(|preemption| preemption.atomic.is_some()) {
            choices.breakpoints = breakpoints.map(|own| Breakpoints { picker: None, ..own });
        }
        choices.preempt = list;
    }

    fn of(machine: usize, data: EventData) -> Option<Placed<Self>> {
        let EventData::Preempt(preemption) = data else { return None };
        // The first node's configuration holds the clients' preemptions.
        let machine = if preemption.client.is_some() { 0 } else { machine };
        Some(Placed { machine, choice: *preemption })
    }
}

impl Choice for Firing {
    fn is_used(choices: &Choices) -> bool {
        choices.buggify_seed.is_some() || !choices.buggify.is_empty()
    }

    fn set(choices: &mut Choices, list: Vec<Self>) {
        choices.buggify_seed = None;
        choices.buggify = list;
    }

    fn of(machine: usize, data: EventData) -> Option<Placed<Self>> {
        let EventData::Buggify(choice) = data else { return None };
        Some(Placed { machine, choice: *choice })
    }
}

impl Choice for LostWrite {
    /// Returns false once the lost writes are listed explicitly, so that they are minimized only
    /// once. The trace also shows the writes that depend on them as lost, so a second pass would
    /// add those to the list.
    fn is_used(choices: &Choices) -> bool {
        choices.lost.is_none()
    }

    fn set(choices: &mut Choices, list: Vec<Self>) {
        choices.loss_seed = None;
        choices.lost = Some(list);
    }

    fn of(machine: usize, data: EventData) -> Option<Placed<Self>> {
        let EventData::LostWrite(choice) = data else { return None };
        Some(Placed { machine, choice: *choice })
    }
}

impl Shrinker<'_> {
    /// Simplifies the choices of a failing case.
    ///
    /// An explicit choice is identified by a count, which shifts when an earlier operation is
    /// removed. So random choices are made explicit only once the rest of the case `is_minimal`.
    pub(super) fn simplify_choices(&mut self, is_minimal: bool) {
        self.drop_all::<Preemption>();
        self.drop_all::<Firing>();
        self.drop_io_errors();
        self.drop_evictions();
        self.simplify_faults();
        if is_minimal {
            self.minimize_choices();
        } else if self.best.nodes.iter().any(|node| node.choices.buggify_seed.is_some()) {
            self.keep_one_site();
        }
    }

    /// Replaces the random choices by short lists.
    pub(super) fn minimize_choices(&mut self) {
        self.minimize_losses();
        self.minimize::<Firing>();
        self.minimize::<Preemption>();
    }

    /// Tries the case without any choice of one kind.
    fn drop_all<T: Choice>(&mut self) {
        self.offer_choices::<T>(&[]);
    }

    /// Replaces all choices of one kind with `list`, and keeps the change if the case still fails.
    /// Returns whether it does.
    fn offer_choices<T: Choice>(&mut self, list: &[Placed<T>]) -> bool {
        let mut nodes = self.best.nodes.clone();
        for (index, node) in nodes.iter_mut().enumerate() {
            let own = list.iter().filter(|placed| placed.machine == index);
            T::set(&mut node.choices, own.map(|placed| placed.choice.clone()).collect());
        }
        self.offer_nodes(nodes)
    }

    fn offer_nodes(&mut self, nodes: Vec<Config>) -> bool {
        self.offer(ServiceCase { nodes, ..self.best.clone() })
    }

    /// Tries to remove each injected I/O error.
    pub(super) fn drop_io_errors(&mut self) {
        for node in 0..self.best.nodes.len() {
            for error in (0..self.best.nodes[node].choices.io_errors.len()).rev() {
                let mut nodes = self.best.nodes.clone();
                nodes[node].choices.io_errors.remove(error);
                self.offer_nodes(nodes);
            }
        }
    }

    /// Replaces each service fault by the first of its simpler variants that still fails.
    pub(super) fn simplify_faults(&mut self) {
        for index in 0..self.best.faults.len() {
            for fault in faults::simpler(&self.best.faults[index]) {
                let mut case = self.best.clone();
                case.faults[index] = fault;
                if self.offer(case) {
                    break;
                }
            }
        }
        self.minimize_repeats();
    }

    /// Finds the fewest repeats of each error reply, which show how many retries the bug needs.
    pub(super) fn minimize_repeats(&mut self) {
        for index in 0..self.best.faults.len() {
            // Most bugs need no repeats, so the bisection tries 0 first.
            let mut fewest_possible = 0;
            loop {
                let mut case = self.best.clone();
                let repeats = faults::repeats(&mut case.faults[index].kind);
                let Some(repeats) = repeats.filter(|repeats| **repeats > fewest_possible) else {
                    break;
                };

                let tried =
                    if fewest_possible == 0 { 0 } else { fewest_possible.midpoint(*repeats) };
                *repeats = tried;
                if !self.offer(case) {
                    fewest_possible = tried + 1;
                }
            }
        }
    }

    /// Tries the case with the pages of failed syncs left in the cache.
    fn drop_evictions(&mut self) {
        let mut nodes = self.best.nodes.clone();
        nodes.iter_mut().for_each(|node| node.choices.evict = false);
        self.offer_nodes(nodes);
    }

    /// Finds the fewest writes that power losses must discard. If the run loses none, first tries
    /// to remove the loss settings altogether.
    pub(super) fn minimize_losses(&mut self) {
        if self.observe::<LostWrite>().is_empty() {
            let mut nodes = self.best.nodes.clone();
            for Config { choices, .. } in &mut nodes {
                choices.loss_seed = None;
                choices.lost = None;
            }
            if self.offer_nodes(nodes) {
                return;
            }
        }
        self.minimize::<LostWrite>();
    }

    /// Runs the best case so far, and returns the choices of one kind that it makes.
    fn observe<T: Choice>(&self) -> Vec<Placed<T>> {
        let run = (self.with.trace)(&self.best);
        let events = EventData::of(&run).filter_map(|(event, data)| Some((event, data?)));
        events.filter_map(|(event, data)| T::of(event.node.index(), data.clone())).collect()
    }

    /// Looks for one `buggify` site that causes the failure if it always fires. Unlike a list of
    /// calls, that choice stays valid when earlier operations are removed.
    fn keep_one_site(&mut self) {
        let fired = self.observe::<Firing>().into_iter().map(|placed| placed.choice.site);
        for site in fired.collect::<BTreeSet<_>>() {
            let always =
                |machine| Placed { machine, choice: Firing { site: site.clone(), nth: None } };
            if self.offer_choices(&(0..self.best.nodes.len()).map(always).collect::<Vec<_>>()) {
                return;
            }
        }
    }

    /// Makes the choices of one kind explicit, then tries removing halves and ever smaller chunks.
    fn minimize<T: Choice>(&mut self) {
        if !self.best.nodes.iter().any(|node| T::is_used(&node.choices)) {
            return;
        }
        let mut list = self.observe::<T>();
        if !self.offer_choices(&list) {
            return;
        }

        // Each round halves the size of the chunks, or the list's length if that is now smaller.
        // Rounding up makes the last round try single items, and the size 0 then ends the search.
        let halve = |size: usize, length| if size > 1 { size.min(length).div_ceil(2) } else { 0 };
        let count = list.len();
        remove_chunks(count, halve(count, count), halve, |chunk| {
            let rest = [&list[..chunk.start], &list[chunk.end..]].concat();
            if self.offer_choices(&rest) {
                list = rest;
            }
            list.len()
        });

        // Two preemptions can cancel each other, so that neither can be removed alone.
        if (3..=MAX_TRIED_ALONE).contains(&list.len()) {
            _ = list.chunks(1).any(|one| self.offer_choices(one));
        }
    }
}
