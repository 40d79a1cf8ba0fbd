//! Checks a history event by event during a run, and stops at the first definite violation.
//!
//! A pending operation may still have any outcome, so it is treated as unknown, and the search
//! state at its invocation is saved. When it completes, the events since then are replayed. The
//! cost of an event therefore grows with the duration of its operation, and memory with the pending
//! operations and the events since the oldest one began.

use super::explain::{list, or};
use super::just_in_time::frontier::{Frontier, Stop};
use super::options::Budget;
use crate::{Anomaly, Model, Verdict};
use derive_where::derive_where;
use history::{Actor, Event, What};
use rustc_hash::{FxHashMap, FxHashSet};
use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;

/// The initial step budget. It is small, because the caller waits for each event's result.
const FIRST_STEPS: u64 = 60_000;

/// The extra budget per event, so that a long run is checked to its end.
const STEPS_PER_LINE: u64 = 2048;

/// The number of configurations to keep for an object that has too many to keep them all.
const FEW: usize = 64;

/// An incremental linearizability checker, for a history that is still being recorded.
pub struct Online<M: Model> {
    model: M,
    /// The number of each object's track.
    keys: BTreeMap<M::Key, usize>,
    tracks: Vec<Track<M>>,
    /// The track of each operation that is open.
    open: FxHashMap<u32, usize>,
    /// The operations whose outcome was reported as unknown. A late outcome of theirs is ignored.
    abandoned: FxHashSet<u32>,
    lines: u32,
    steps: u64,
    /// The steps added to the budget for each event.
    more: u64,
    most: usize,
    verdict: Verdict,
}

/// The status of an operation.
#[derive_where(Clone)]
enum Fate<M: Model> {
    Pending,
    Ok(Rc<M::Ret>),
    Unknown,
    Failed,
}

#[derive_where(Clone)]
enum Line<M: Model> {
    Begin(u32, Rc<M::Op>),
    /// A completion: the operation's ID and the event's index.
    End(u32, u32),
}

/// The search state of an object at some event.
#[derive_where(Clone)]
struct Point<M: Model> {
    frontier: Frontier<M, Rc<M::Op>, Rc<M::Ret>>,
    /// The slots of the operations that are open there and have completed since.
    slots: Vec<(u32, usize)>,
}

/// An operation that has not completed.
struct Pending<M: Model> {
    id: u32,
    actor: Actor,
    call: u32,
    op: Rc<M::Op>,
    /// The position of its invocation in the log, counting discarded entries.
    at: usize,
    /// The search state before its invocation.
    before: Point<M>,
}

/// The checker's state for one object.
struct Track<M: Model> {
    now: Point<M>,
    pending: Vec<Pending<M>>,
    /// The events since the oldest pending operation began. `gone` counts the earlier ones.
    log: VecDeque<Line<M>>,
    gone: usize,
    /// The status of every operation that is invoked in `log`.
    fates: FxHashMap<u32, Fate<M>>,
    /// The maximum number of configurations to keep.
    enough: usize,
}

impl<M: Model<Op: Clone, Ret: Clone>> Online<M> {
    /// Creates a checker with the default memory limit of [`Budget`]. It has 60,000 steps, plus
    /// 2,048 for each event: at most a fifth of a second, plus a few milliseconds per event.
    pub fn new(model: M) -> Self {
        Self::within(model, &Budget::default())
    }

    /// Creates a checker with one budget for all events together. If the budget has no step limit,
    /// the limit is that of [`Online::new`].
    pub fn within(model: M, budget: &Budget) -> Self {
        Self {
            model,
            keys: BTreeMap::new(),
            tracks: Vec::new(),
            open: FxHashMap::default(),
            abandoned: FxHashSet::default(),
            lines: 0,
            steps: budget.steps.unwrap_or(FIRST_STEPS),
            more: if budget.steps.is_none() { STEPS_PER_LINE } else { 0 },
            most: budget.memory / 8 / (size_of::<M::State>() + 88),
            verdict: Verdict::Holds,
        }
    }

    /// Returns the verdict so far.
    pub fn verdict(&self) -> &Verdict {
        &self.verdict
    }

    /// Checks the next event of the history. Operations may have any numbers, if no two open ones
    /// share one.
    ///
    /// # Errors
    ///
    /// Returns the verdict once it is no longer `Holds`, for that event and all later ones.
    pub fn event(&mut self, event: &Event<M::Op, M::Ret>) -> Result<(), Verdict> {
        if self.verdict.holds()
            && let Err(verdict) = self.next(event)
        {
            self.verdict = verdict;
        }
        self.lines += 1;
        self.steps = self.steps.saturating_add(self.more);
        if self.verdict.holds() { Ok(()) } else { Err(self.verdict.clone()) }
    }

    fn next(&mut self, event: &Event<M::Op, M::Ret>) -> Result<(), Verdict> {
        let (index, number) = (self.lines, event.op);
        let malformed = |defect: &str| {
            Err(Verdict::Unknown(format!(
                "linearizable: malformed history: event {index} {defect} (operation {number})"
            )))
        };
        let fate = match &event.what {
            What::Invoke(_) if self.open.contains_key(&number) => {
                return malformed("invokes an operation that is already open");
            }
            What::Invoke(op) => {
                let track = self.track(op);
                self.open.insert(event.op, track);
                self.tracks[track].begin(&self.model, event, op);
                return Ok(());
            }
            What::Ok(ret) => Fate::Ok(Rc::new(ret.clone())),
            What::Fail(_) => Fate::Failed,
            What::Info => Fate::Unknown,
        };
        let Some(track) = self.open.remove(&number) else {
            let late = self.abandoned.contains(&number);
            return if late {
                Ok(())
            } else {
                malformed("completes an operation that is not open")
            };
        };
        self.abandoned.extend(matches!(fate, Fate::Unknown).then_some(number));
        let track = &mut self.tracks[track];
        let (steps, most) = (&mut self.steps, self.most);
        let Some(culprit) = track.end(&self.model, event.op, fate.clone(), self.lines, steps, most)
        else {
            return Ok(());
        };
        Err(track.verdict(&self.model, culprit, &fate))
    }

    fn track(&mut self, op: &M::Op) -> usize {
        let key = self.model.key(op);
        if let Some(track) = self.keys.get(&key) {
            return *track;
        }
        let frontier = Frontier::new(self.model.initial(&key), self.steps, self.most);
        self.tracks.push(Track {
            now: Point { frontier, slots: Vec::new() },
            pending: Vec::new(),
            log: VecDeque::new(),
            gone: 0,
            fates: FxHashMap::default(),
            enough: usize::MAX,
        });
        self.keys.insert(key, self.tracks.len() - 1);
        self.tracks.len() - 1
    }
}

impl<M: Model> Track<M>
where
    M::Op: Clone,
{
    fn begin(&mut self, model: &M, event: &Event<M::Op, M::Ret>, op: &M::Op) {
        let op = Rc::new(op.clone());
        let Event { op: id, actor, call, .. } = *event;
        let at = self.gone + self.log.len();
        self.log.push_back(Line::Begin(id, Rc::clone(&op)));
        self.fates.insert(id, Fate::Pending);
        let before = self.now.clone();
        self.now.frontier.invoke_unknown(model, id, Rc::clone(&op));
        self.pending.push(Pending { id, actor, call, op, at, before });
    }

    /// Completes an operation. On a violation or an exhausted budget, returns it with the reason.
    fn end(
        &mut self,
        model: &M,
        id: u32,
        fate: Fate<M>,
        line: u32,
        steps: &mut u64,
        most: usize,
    ) -> Option<(Pending<M>, Stop)> {
        let place = self.pending.iter().position(|pending| pending.id == id)?;
        let pending = self.pending.remove(place);
        let unknown = matches!(fate, Fate::Unknown);
        if matches!(fate, Fate::Ok(_)) {
            self.log.push_back(Line::End(id, line));
        }
        self.fates.insert(id, fate);
        if !unknown {
            let mut outcome = self.again(model, &pending, (steps, most));
            if matches!(outcome, Err(Stop::OutOfSteps | Stop::OutOfMemory)) && self.enough > FEW {
                self.enough = FEW;
                outcome = self.again(model, &pending, (steps, most));
            }
            if let Err(stop) = outcome {
                return Some((pending, stop));
            }
        }
        let oldest = self.pending.iter().map(|pending| pending.at).min();
        while self.gone < oldest.unwrap_or(usize::MAX)
            && let Some(line) = self.log.pop_front()
        {
            self.gone += 1;
            if let Line::Begin(id, _) = line {
                self.fates.remove(&id);
            }
        }
        None
    }

    /// Replays the events since an operation began, now that its outcome is known. An exhaustive
    /// search gets half of the remaining steps. If they run out, only [`FEW`] configurations are
    /// kept from then on, and the history holds as long as one survives.
    fn again(
        &mut self,
        model: &M,
        pending: &Pending<M>,
        (steps, most): (&mut u64, usize),
    ) -> Result<(), Stop> {
        let mut point = pending.before.clone();
        let kept = if self.enough > FEW { *steps / 2 } else { 0 };
        let frontier = &mut point.frontier;
        (frontier.steps, frontier.most, frontier.enough) = (*steps - kept, most, self.enough);
        let outcome = self.replay(model, &mut point, pending.at);
        *steps = point.frontier.steps + kept;
        self.now = point;
        outcome
    }

    /// Replays the log from position `at`, with the outcomes known so far.
    fn replay(&mut self, model: &M, point: &mut Point<M>, at: usize) -> Result<(), Stop> {
        for line in self.log.iter().skip(at - self.gone) {
            match line {
                Line::Begin(id, op) => match &self.fates[id] {
                    Fate::Failed => {}
                    Fate::Unknown => point.frontier.invoke_unknown(model, *id, Rc::clone(op)),
                    Fate::Pending => {
                        let mut pending = self.pending.iter_mut();
                        if let Some(pending) = pending.find(|pending| pending.id == *id) {
                            pending.before = point.clone();
                        }
                        point.frontier.invoke_unknown(model, *id, Rc::clone(op));
                    }
                    Fate::Ok(ret) => {
                        let ret = Rc::clone(ret);
                        let slot = point.frontier.invoke(model, *id, Rc::clone(op), ret)?;
                        point.slots.push((*id, slot));
                    }
                },
                Line::End(id, at) => {
                    let place = point.slots.iter().position(|(open, _)| open == id);
                    if let Some(place) = place {
                        let (_, slot) = point.slots.swap_remove(place);
                        point.frontier.complete(model, slot, *at)?;
                    }
                }
            }
        }
        Ok(())
    }

    fn verdict(&self, model: &M, (culprit, stop): (Pending<M>, Stop), fate: &Fate<M>) -> Verdict {
        let frontier = &self.now.frontier;
        let why = match stop {
            Stop::Impossible if !frontier.is_lossy() => {
                let Pending { op, actor, call, .. } = culprit;
                let message = match fate {
                    Fate::Ok(ret) => {
                        let mut states: Vec<M::State> = Vec::new();
                        for state in frontier.states() {
                            let fits = model.step(state, &op, Some(ret)).is_some();
                            if !fits && !states.contains(state) {
                                states.push(state.clone());
                            }
                        }
                        let states = or(&list(model, &states));
                        format!(
                            "{op:?} by {actor} (call {call}) returned {ret:?}, but while it ran \
                             the state could only be {states}"
                        )
                    }
                    _ => format!(
                        "{op:?} by {actor} (call {call}) failed, but the other results cannot be \
                         linearized without it"
                    ),
                };
                return Verdict::Violated(Anomaly::new(
                    "linearizable",
                    "not linearizable",
                    message,
                ));
            }
            Stop::Impossible => "too many orders are possible to try them all",
            Stop::OutOfSteps => "the search reached its step limit, `Budget::steps`",
            Stop::OutOfMemory => "the search reached its memory limit, `Budget::memory`",
            Stop::Crowded => "more than 128 operations on one object were open",
        };
        Verdict::Unknown(format!("linearizable: {why}"))
    }
}
