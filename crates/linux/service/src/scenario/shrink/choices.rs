//! Shrinks the machines' nondeterministic choices: preemptions, `buggify` calls, I/O errors and
//! lost writes. Only those that the failure needs are kept.

use super::Shrinker;
use crate::scenario::ServiceCase;
use crate::scenario::config::{Breakpoints, Choices, Config, Firing, LostWrite, Preemption};
use crate::scenario::event::EventData;
use explorer::shrink::remove_chunks;

/// A machine's index, and one of its nondeterministic choices, such as a preemption.
type Placed<T> = (usize, T);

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
        let breakpoints =
            choices.breakpoints.filter(|_| list.iter().any(|own| own.atomic.is_some()));
        choices.stop_preempting();
        choices.breakpoints = breakpoints.map(|own| Breakpoints { picker: None, ..own });
        choices.preempt = list;
    }

    fn of(machine: usize, data: EventData) -> Option<Placed<Self>> {
        let EventData::Preempt(preemption) = data else { return None };
        // The first node's configuration holds the clients' preemptions.
        Some((if preemption.client.is_some() { 0 } else { machine }, preemption))
    }
}

impl Choice for Firing {
    fn is_used(choices: &Choices) -> bool {
        choices.buggify_seed.is_some() || !choices.buggify.is_empty()
    }

    fn set(choices: &mut Choices, list: Vec<Self>) {
        (choices.buggify_seed, choices.buggify) = (None, list);
    }

    fn of(machine: usize, data: EventData) -> Option<Placed<Self>> {
        if let EventData::Buggify(firing) = data { Some((machine, firing)) } else { None }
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
        (choices.loss_seed, choices.lost) = (None, Some(list));
    }

    fn of(machine: usize, data: EventData) -> Option<Placed<Self>> {
        if let EventData::LostWrite(write) = data { Some((machine, write)) } else { None }
    }
}

impl Shrinker<'_> {
    /// Simplifies the choices of a failing case.
    ///
    /// An explicit choice is identified by a count, which shifts when an earlier operation is
    /// removed. So random choices are made explicit only once the rest of the case `is_minimal`.
    pub(super) fn simplify_choices(&mut self, is_minimal: bool) {
        self.list::<Preemption>(&[]);
        self.list::<Firing>(&[]);
        self.drop_io_errors();
        self.drop_evictions();
        self.simplify_faults();
        if is_minimal {
            self.list_choices();
        } else if self.best.nodes.iter().any(|node| node.choices.buggify_seed.is_some()) {
            self.keep_one_site();
        }
    }

    /// Replaces the random choices by short lists.
    pub(super) fn list_choices(&mut self) {
        self.minimize_losses();
        self.minimize::<Firing>();
        self.minimize::<Preemption>();
    }

    /// Replaces all choices of one kind with `list`, and keeps the change if the case still fails.
    /// Returns whether it does.
    fn list<T: Choice>(&mut self, list: &[Placed<T>]) -> bool {
        let mut nodes = self.best.nodes.clone();
        for (index, node) in nodes.iter_mut().enumerate() {
            let own = list.iter().filter(|(node, _)| *node == index);
            T::set(&mut node.choices, own.map(|(_, choice)| choice.clone()).collect());
        }
        self.offer_nodes(nodes)
    }

    fn offer_nodes(&mut self, nodes: Vec<Config>) -> bool {
        self.offer(ServiceCase { nodes, ..self.best.clone() })
    }

    pub(super) fn drop_io_errors(&mut self) {
        for node in 0..self.best.nodes.len() {
            for error in (0..self.best.nodes[node].choices.io_errors.len()).rev() {
                let mut nodes = self.best.nodes.clone();
                nodes[node].choices.io_errors.remove(error);
                self.offer_nodes(nodes);
            }
        }
    }

    pub(super) fn simplify_faults(&mut self) {
        for node in 0..self.best.nodes.len() {
            for index in 0..self.best.nodes[node].faults.len() {
                self.best.nodes[node].faults[index].simpler().into_iter().any(|fault| {
                    let mut nodes = self.best.nodes.clone();
                    nodes[node].faults[index] = fault;
                    self.offer_nodes(nodes)
                });
            }
        }
        self.minimize_repeats();
    }

    /// Finds the fewest repeats of each error reply, which show how many retries the bug needs.
    pub(super) fn minimize_repeats(&mut self) {
        for node in 0..self.best.nodes.len() {
            for index in 0..self.best.nodes[node].faults.len() {
                // Most bugs need none, so the bisection begins there.
                let mut fewest_possible = 0;
                loop {
                    let mut nodes = self.best.nodes.clone();
                    let repeats = nodes[node].faults[index].repeats();
                    let Some(repeats) = repeats.filter(|repeats| **repeats > fewest_possible)
                    else {
                        break;
                    };

                    let tried =
                        if fewest_possible == 0 { 0 } else { fewest_possible.midpoint(*repeats) };
                    *repeats = tried;
                    if !self.offer_nodes(nodes) {
                        fewest_possible = tried + 1;
                    }
                }
            }
        }
    }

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
                (choices.loss_seed, choices.lost) = (None, None);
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
        let fired = self.observe::<Firing>().into_iter().map(|(_, firing)| firing.site);
        for site in fired.collect::<std::collections::BTreeSet<_>>() {
            let always = |node| (node, Firing { site: site.clone(), nth: None });
            if self.list(&(0..self.best.nodes.len()).map(always).collect::<Vec<_>>()) {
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
        if !self.list(&list) {
            return;
        }

        let halve = |size: usize, length| if size > 1 { size.min(length).div_ceil(2) } else { 0 };
        let count = list.len();
        remove_chunks(count, halve(count, count), halve, |chunk| {
            let rest = [&list[..chunk.start], &list[chunk.end..]].concat();
            if self.list(&rest) {
                list = rest;
            }
            list.len()
        });
    }
}
