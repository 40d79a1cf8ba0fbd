//! Sequential consistency: an order that respects each process's program order, but not real time.
//!
//! The search is depth-first over which process goes next. Dead ends are memoized as (position of
//! each process, states of the objects). The problem is NP-complete even for registers, so this is
//! meant for histories of a few hundred operations.

use super::options::Options;
use super::subhistory::{Call, OPEN, Subhistory};
use crate::{Anomaly, Model, SearchLimit, Verdict};
use rustc_hash::FxHashSet;
use std::collections::BTreeMap;

/// Checks all objects of a history together, within `steps` steps. Also returns the number of steps
/// taken and of dead ends stored.
pub(super) fn check<M: Model>(
    subhistories: &[Subhistory<'_, M>],
    steps: u64,
    options: &Options,
) -> (Verdict, u64, usize) {
    let mut processes: BTreeMap<_, Vec<(usize, Call<'_, M>)>> = BTreeMap::new();
    for (object, subhistory) in subhistories.iter().enumerate() {
        for call in subhistory.calls() {
            // An observer with an unknown result constrains nothing.
            if call.ret.is_some() || !subhistory.model.observes(call.op, None) {
                let event = &subhistory.events[call.span.invoked as usize];
                processes.entry((event.actor, event.process)).or_default().push((object, call));
            }
        }
    }
    let mut processes: Vec<_> = processes.into_values().collect();
    for calls in &mut processes {
        calls.sort_by_key(|(_, call)| call.span.invoked);
    }
    let Some(first) = subhistories.first() else { return (Verdict::Holds, 0, 0) };
    let known = |(_, call): &&(usize, Call<'_, M>)| call.span.completed != OPEN;
    let missing = processes.iter().flatten().filter(known).count();
    let mut search = Search {
        model: first.model,
        at: vec![0; processes.len()].into(),
        states: subhistories.iter().map(Subhistory::initial).collect(),
        processes,
        missing,
        least: missing,
        dead: FxHashSet::default(),
        left: steps,
        memory: options.budget.memory,
    };
    let verdict = search.run().unwrap_or_else(|why| {
        let why = why.describe(steps, options.budget.memory);
        Verdict::Unknown(format!("sequential: {missing} completed operations, and {why}"))
    });
    (verdict, steps - search.left, search.dead.len())
}

/// The position of each process, and the states of the objects.
type Place<S> = (Box<[u32]>, Box<[S]>);

struct Search<'a, M: Model> {
    model: &'a M,
    processes: Vec<Vec<(usize, Call<'a, M>)>>,
    at: Box<[u32]>,
    states: Box<[M::State]>,
    /// The number of completed operations that are not placed yet. `least` is its minimum so far.
    missing: usize,
    least: usize,
    dead: FxHashSet<Place<M::State>>,
    left: u64,
    memory: usize,
}

/// A placed operation: its process, its object, and the object's previous state.
struct Placed<S> {
    process: usize,
    object: usize,
    state: S,
    /// Whether there was a choice.
    choice: bool,
}

impl<M: Model> Search<'_, M> {
    fn run(&mut self) -> Result<Verdict, SearchLimit> {
        let mut placed: Vec<Placed<M::State>> = Vec::new();
        let mut from = 0;
        loop {
            if from == 0 {
                while let Some(process) = self.satisfied() {
                    placed.extend(self.place(process, false));
                }
                self.least = self.least.min(self.missing);
                if self.missing == 0 {
                    return Ok(Verdict::Holds);
                }
                if self.dead.contains(&(self.at.clone(), self.states.clone())) {
                    from = self.processes.len();
                }
            }
            if self.left == 0 {
                return Err(SearchLimit::Steps);
            }
            let next = (from..self.processes.len()).find_map(|process| self.place(process, true));
            if let Some(next) = next {
                placed.push(next);
                from = 0;
                continue;
            }
            let bytes = 8 * self.at.len() + 2 * size_of_val::<[M::State]>(&self.states) + 64;
            self.memory = self.memory.checked_sub(bytes).ok_or(SearchLimit::Memory)?;
            self.left = self.left.saturating_sub(super::DEAD_END);
            self.dead.insert((self.at.clone(), self.states.clone()));
            loop {
                let Some(Placed { process, object, state, choice }) = placed.pop() else {
                    return Ok(self.violated());
                };
                self.at[process] -= 1;
                self.states[object] = state;
                let (_, call) = &self.processes[process][self.at[process] as usize];
                self.missing += usize::from(call.ret.is_some());
                if choice {
                    from = process + 1;
                    break;
                }
            }
        }
    }

    /// Finds a process whose next operation is an observer that fits, and so can safely go next.
    fn satisfied(&mut self) -> Option<usize> {
        (0..self.processes.len()).find(|&process| {
            let (object, call) = match self.processes[process].get(self.at[process] as usize) {
                Some(next) => next,
                None => return false,
            };
            self.left = self.left.saturating_sub(1);
            self.model.observes(call.op, call.ret)
                && self.model.step(&self.states[*object], call.op, call.ret).is_some()
        })
    }

    fn place(&mut self, process: usize, choice: bool) -> Option<Placed<M::State>> {
        let (object, call) = self.processes[process].get(self.at[process] as usize)?;
        self.left = self.left.saturating_sub(1);
        let after = self.model.step(&self.states[*object], call.op, call.ret)?;
        self.at[process] += 1;
        self.missing -= usize::from(call.ret.is_some());
        let state = std::mem::replace(&mut self.states[*object], after);
        Some(Placed { process, object: *object, state, choice })
    }

    fn violated(&self) -> Verdict {
        let message = format!(
            "no order of operations respects process order and these results: at best {} of the \
             completed operations do not fit",
            self.least
        );
        Verdict::Violated(Anomaly::new("sequential", "not sequentially consistent", message))
    }
}
