//! Shrinks the machines' nondeterministic choices: preemptions, `buggify` calls, I/O errors and
//! lost writes. Only those that the failure needs are kept.

use super::config::{Choices, Config, Firing, LostWrite, Preemption};
use super::event::EventData;
use explorer::scenario::ConfigShrinker;

/// A machine's index, and one of its nondeterministic choices, such as a preemption.
type Placed<T> = (usize, T);

/// Simplifies the choices of a failing case.
///
/// An explicit choice is identified by a count, which shifts when an earlier operation is removed.
/// So random choices are made explicit only once the rest of the case is minimal.
pub(super) fn shrink(nodes: &[Config], with: ConfigShrinker<'_, Config>) {
    let mut shrinker = Shrinker { best: nodes.to_vec(), with };
    shrinker.list::<Preemption>(&[]);
    shrinker.list::<Firing>(&[]);
    shrinker.drop_io_errors();
    shrinker.drop_evictions();
    shrinker.simplify_faults();
    if shrinker.with.is_minimal {
        shrinker.minimize_losses();
        shrinker.minimize::<Firing>();
        shrinker.minimize::<Preemption>();
    } else if shrinker.best.iter().any(|node| node.choices.buggify_seed.is_some()) {
        shrinker.keep_one_site();
    }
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
        (choices.preempt_one_in, choices.slow, choices.preempt) = (None, false, list);
    }

    fn of(machine: usize, data: EventData) -> Option<Placed<Self>> {
        let EventData::Preempt(it) = data else { return None };
        // The first node's configuration holds the clients' preemptions.
        Some((if it.client.is_some() { 0 } else { machine }, it))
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
        if let EventData::Buggify(it) = data { Some((machine, it)) } else { None }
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
        if let EventData::LostWrite(it) = data { Some((machine, it)) } else { None }
    }
}

struct Shrinker<'a> {
    best: Vec<Config>,
    with: ConfigShrinker<'a, Config>,
}

impl Shrinker<'_> {
    /// Replaces all choices of one kind with `list`, and keeps the change if the case still fails.
    /// Returns whether it does.
    fn list<T: Choice>(&mut self, list: &[Placed<T>]) -> bool {
        let mut nodes = self.best.clone();
        for (index, node) in nodes.iter_mut().enumerate() {
            let own = list.iter().filter(|(node, _)| *node == index);
            T::set(&mut node.choices, own.map(|(_, choice)| choice.clone()).collect());
        }
        self.offer(nodes)
    }

    /// Keeps these configurations if the case still fails with them, and returns whether it does.
    fn offer(&mut self, nodes: Vec<Config>) -> bool {
        let fails = nodes == self.best || (self.with.offer)(nodes.clone());
        if fails {
            self.best = nodes;
        }
        fails
    }

    fn drop_io_errors(&mut self) {
        for node in 0..self.best.len() {
            for error in (0..self.best[node].choices.io_errors.len()).rev() {
                let mut nodes = self.best.clone();
                nodes[node].choices.io_errors.remove(error);
                self.offer(nodes);
            }
        }
    }

    fn simplify_faults(&mut self) {
        for node in 0..self.best.len() {
            for index in 0..self.best[node].faults.len() {
                self.best[node].faults[index].simpler().into_iter().any(|fault| {
                    let mut nodes = self.best.clone();
                    nodes[node].faults[index] = fault;
                    self.offer(nodes)
                });
            }
        }
    }

    fn drop_evictions(&mut self) {
        let mut nodes = self.best.clone();
        nodes.iter_mut().for_each(|node| node.choices.evict = false);
        self.offer(nodes);
    }

    /// Finds the fewest writes that power losses must discard. If the run loses none, first tries
    /// to remove the loss settings altogether.
    fn minimize_losses(&mut self) {
        if self.observe::<LostWrite>().is_empty() {
            let mut nodes = self.best.clone();
            for Config { choices, .. } in &mut nodes {
                (choices.loss_seed, choices.lost) = (None, None);
            }
            if self.offer(nodes) {
                return;
            }
        }
        self.minimize::<LostWrite>();
    }

    /// Runs the best case so far, and returns the choices of one kind that it makes.
    fn observe<T: Choice>(&self) -> Vec<Placed<T>> {
        let run = (self.with.trace)(self.best.clone());
        let events = EventData::of(&run).filter_map(|(event, data)| Some((event, data?)));
        events.filter_map(|(event, data)| T::of(event.node.index(), data.clone())).collect()
    }

    /// Looks for one `buggify` site that causes the failure if it always fires. Unlike a list of
    /// calls, that choice stays valid when earlier operations are removed.
    fn keep_one_site(&mut self) {
        let fired = self.observe::<Firing>().into_iter().map(|(_, firing)| firing.site);
        for site in fired.collect::<std::collections::BTreeSet<_>>() {
            let always = |node| (node, Firing { site: site.clone(), nth: None });
            if self.list(&(0..self.best.len()).map(always).collect::<Vec<_>>()) {
                return;
            }
        }
    }

    /// Makes the choices of one kind explicit, then tries removing halves and ever smaller chunks.
    fn minimize<T: Choice>(&mut self) {
        if !self.best.iter().any(|node| T::is_used(&node.choices)) {
            return;
        }
        let mut list = self.observe::<T>();
        if !self.list(&list) {
            return;
        }
        let mut size = list.len();
        while size > 1 {
            size = size.min(list.len()).div_ceil(2);
            let mut end = list.len();
            while end > 0 {
                let start = end.saturating_sub(size);
                let rest = [&list[..start], &list[end..]].concat();
                if self.list(&rest) {
                    list = rest;
                }
                end = start;
            }
        }
    }
}
