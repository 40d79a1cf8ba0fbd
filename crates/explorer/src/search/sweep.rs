//! The sweep: a few short calm cases, then every single fault at every effect and message of them,
//! then pairs. Nothing is left to chance, so a sweep can say what it has shown.
//!
//! Pairs come in the order of their first faults. The second fault is placed in the run that the
//! first one made, so it also meets the recovery.

use super::sketch::{Run, place, what};
use super::space::{Space, place_fault};
use crate::case::erased::AnyCase;
use crate::case::runner::Runner;
use crate::generate::choices::seed_of;
use crate::generate::{MAX_DELAY, Narrow};
use node::{EffectKind, Set};
use serde::{Deserialize, Serialize};
use std::cmp::Reverse;
use std::time::Duration;
use world::fault::Direction;
use world::{Acted, Edge, Faults, Kind, Origin, Place, Seed, SyncFailure};

/// The maximum number of calls in each fault-free case.
const CALLS: [u16; 3] = [1, 2, 3];
/// The number of candidates from which each fault-free case is chosen.
const DRAWN: u64 = 16;
/// The maximum number of effects in a fault-free case that get single faults.
const MOST_EFFECTS: usize = 256;
/// The number of effects after the first fault that get a second one.
const NEAR: usize = 64;

/// The size of a sweep. It runs the fault-free cases first, then single faults, then pairs.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Swept {
    /// The number of fault-free cases.
    pub calm: u64,
    /// The number of their effects at which faults are placed: writes, messages and answers.
    pub effects: u64,
    /// The number of their messages that are lost, duplicated and delayed.
    pub messages: u64,
    /// The kinds of faults that are placed.
    pub kinds: Faults,
    /// The number of cases with one fault.
    pub singles: u64,
    /// The number of cases with two faults, or `None` if the campaign ends before them.
    pub pairs: Option<u64>,
    /// The first case that was left out, if the sweep was stopped while it ran later ones.
    pub gap: Option<u64>,
}

impl Swept {
    /// Summarizes what the first `cases` cases show, if all of them passed.
    pub fn shown(&self, cases: u64) -> String {
        let Self { calm, effects, messages, singles, .. } = *self;
        let places = format!("{effects} effects and {messages} messages of {calm} calm cases");
        let tried = self.gap.unwrap_or(cases).saturating_sub(calm);
        let all = format!("no single fault at any of {places}");
        match (tried.checked_sub(singles), self.pairs) {
            _ if singles == 0 => format!("no fault that is allowed can be placed at {places}"),
            (None, _) => format!(
                "none of the first {tried} of {singles} single faults at {places} breaks it"
            ),
            (Some(_), None) => format!("{all} breaks it; no pair was tried"),
            (Some(tried), Some(pairs)) if tried < pairs => format!(
                "{all}, and none of the first {tried} of {pairs} pairs, breaks it; \
                 the whole sweep has {} cases",
                self.cases()
            ),
            (Some(_), Some(_)) => format!("{all}, and no pair, breaks it"),
        }
    }

    /// Describes what a sweep does not cover.
    pub fn limits() -> String {
        format!("not tried: other operations, and pairs that are more than {NEAR} effects apart")
    }

    /// Returns the total number of cases.
    pub fn cases(&self) -> u64 {
        self.calm + self.singles + self.pairs.unwrap_or(0)
    }
}

/// A fault, and how many effects come before it.
type Placed = (usize, Place, Kind);

struct Single {
    /// The index of its fault-free case.
    calm: usize,
    fault: Placed,
    /// How many pairs come before those that begin with it.
    before: u64,
}

/// The numbering of a sweep's cases, which all threads and shards share.
pub(crate) struct Sweep {
    pub(crate) swept: Swept,
    calm: [Seed; CALLS.len()],
    singles: Vec<Single>,
}

/// The single fault whose pairs are being tried, and their second faults.
#[derive(Default)]
pub(super) struct Cursor(Option<(usize, Vec<Placed>)>);

impl Sweep {
    /// Creates the sweep for a campaign of at most `room` cases.
    pub(crate) fn new(
        runner: Runner<'_>,
        narrow: &Narrow,
        campaign: u64,
        room: u64,
        is_over: &dyn Fn() -> bool,
    ) -> Self {
        let space = &Space::new(runner.scenario(), narrow);
        let calm = std::array::from_fn(|nth| richest(runner, space, campaign, nth));
        let swept = Swept { calm: CALLS.len() as u64, ..Swept::default() };
        let mut sweep = Self { swept, calm, singles: Vec::new() };
        (0..CALLS.len()).for_each(|nth| sweep.add_singles(runner, space, nth));
        if room > sweep.swept.cases() {
            sweep.swept.pairs = (0..sweep.singles.len()).try_fold(0, |before, single| {
                sweep.singles[single].before = before;
                (!is_over()).then(|| before + sweep.seconds(runner, space, single).len() as u64)
            });
        }
        sweep
    }

    fn add_singles(&mut self, runner: Runner<'_>, space: &Space<'_>, nth: usize) {
        let mut run = ran(runner, calm(space, self.calm[nth], nth));
        // Heartbeats never end, so stop at the last effect that a call caused.
        let effects = &mut run.outline.effects;
        let asked = |acted: &Acted| {
            acted.kind == EffectKind::Reply || matches!(acted.origin, Origin::Call(_))
        };
        effects.truncate(effects.iter().rposition(asked).map_or(usize::MAX, |last| last + 1));
        let (mut effects, mut messages) = (Set::new(), Set::new());
        for fault in faults(space, &run, 0, MOST_EFFECTS) {
            if space.admits(&with(run.case.clone(), &fault)) {
                match fault.1 {
                    Place::Message(address) => messages.insert(address),
                    _ => effects.insert(fault.0),
                };
                self.swept.kinds.add(fault.2.kind());
                self.singles.push(Single { calm: nth, fault, before: 0 });
            }
        }
        self.swept.effects += effects.len() as u64;
        self.swept.messages += messages.len() as u64;
        self.swept.singles = self.singles.len() as u64;
    }

    fn single(&self, space: &Space<'_>, single: usize) -> AnyCase {
        let Single { calm: nth, fault, .. } = &self.singles[single];
        with(calm(space, self.calm[*nth], *nth), fault)
    }

    /// The faults that can follow a single one.
    fn seconds(&self, runner: Runner<'_>, space: &Space<'_>, single: usize) -> Vec<Placed> {
        let run = ran(runner, self.single(space, single));
        let (step, place, _) = &self.singles[single].fault;
        let mut seconds = faults(space, &run, *step, NEAR);
        seconds.retain(|(_, other, _)| other != place);
        seconds
    }

    /// Returns the case with this index.
    pub(super) fn case(
        &self,
        runner: Runner<'_>,
        space: &Space<'_>,
        index: u64,
        cursor: &mut Cursor,
    ) -> AnyCase {
        let Some(single) = index.checked_sub(self.swept.calm) else {
            return calm(space, self.calm[index as usize], index as usize);
        };
        let Some(pair) = single.checked_sub(self.swept.singles) else {
            return self.single(space, single as usize);
        };
        let single = self.singles.partition_point(|single| single.before <= pair) - 1;
        cursor.0.take_if(|(known, _)| *known != single);
        let (_, seconds) =
            cursor.0.get_or_insert_with(|| (single, self.seconds(runner, space, single)));
        let first = self.single(space, single);
        let second = seconds.get((pair - self.singles[single].before) as usize);
        // The scenario promises nothing about a pair that it refuses.
        second
            .map(|second| with(first.clone(), second))
            .filter(|both| space.admits(both))
            .unwrap_or(first)
    }
}

/// Returns the seed of the fault-free case with the most types of effects, and the fewest effects.
fn richest(runner: Runner<'_>, space: &Space<'_>, campaign: u64, nth: usize) -> Seed {
    let seeds = (0..DRAWN).map(|drawn| seed_of(campaign, nth as u64 * DRAWN + drawn));
    let richest = seeds.max_by_key(|seed| {
        let run = ran(runner, calm(space, *seed, nth));
        let kinds: Set<u64> = run.outline.effects.iter().map(what).collect();
        (kinds.len(), run.case.calls.len(), Reverse(run.outline.effects.len()))
    });
    richest.unwrap_or_default()
}

/// Generates a case whose calls start at once, with the longest fault period that the shape allows.
fn calm(space: &Space<'_>, seed: Seed, nth: usize) -> AnyCase {
    let mut drawn = space.calm(seed, CALLS[nth]);
    space.unorder(&mut drawn);
    let (heal_at, end_at) = (space.shape.trouble, space.shape.trouble + space.shape.deadline);
    let mut case = AnyCase { heal_at, end_at, ..drawn.clone() };
    case.calls.iter_mut().for_each(|call| call.at = Duration::ZERO);
    if space.scenario.valid(&case) { case } else { drawn }
}

fn ran(runner: Runner<'_>, case: AnyCase) -> Run {
    Run { outline: runner.sketch(&case).1, case }
}

fn with(mut case: AnyCase, (_, place, kind): &Placed) -> AnyCase {
    place_fault(&mut case, place.clone(), kind.clone());
    case
}

/// Returns every fault at up to `most` effects starting at `from`, and on the messages among them.
fn faults(space: &Space<'_>, run: &Run, from: usize, most: usize) -> Vec<Placed> {
    use EffectKind::{Force, Persist, Reply, Send, Snapshot};
    let long = (run.case.heal_at / 3).min(MAX_DELAY);
    let effects = run.outline.effects.iter().enumerate().skip(from);
    let seen = effects
        .filter(|(_, acted)| matches!(acted.kind, Persist | Force | Snapshot | Send | Reply));
    let (mut all, mut end) = (Vec::new(), from);
    for (step, &Acted { node, kind, .. }) in seen.take(most) {
        let mut add = |edge, kinds: &[Kind]| {
            let place = place(&run.outline, step, edge);
            all.extend(kinds.iter().map(|kind| (step, place.clone(), kind.clone())));
        };
        let power = Kind::PowerLoss { nodes: vec![node], down: long };
        let mut kinds = vec![
            Kind::Restart { node },
            Kind::Crash { node, down: long },
            power.clone(),
            Kind::Reboot { node, down: long },
            Kind::Pause { node, lasts: long },
            Kind::Cut { nodes: vec![node], direction: Direction::Both, lasts: long },
        ];
        kinds.extend(space.may_lose(&run.case, node).then_some(Kind::Retire { node }));
        add(Edge::Before, &kinds);
        if matches!(kind, Force | Snapshot) {
            let fails = |leaves| Kind::FailedSync { node, leaves, down: long };
            add(Edge::During, &[power, Kind::TornWrite { node, down: long }]);
            add(Edge::During, &[SyncFailure::Lost, SyncFailure::Kept].map(fails));
            add(
                Edge::During,
                &[Kind::FullDisk { node }, Kind::SlowSync { node, by: long, lasts: long }],
            );
        }
        add(Edge::After, &kinds);
        end = step + 1;
    }
    for sent in run.outline.messages.iter().filter(|sent| (from..=end).contains(&sent.effects)) {
        let copy = |takes| Kind::Duplicate { takes };
        let fates =
            [Kind::Loss, copy(run.case.network.slowest), copy(long), Kind::Delay { by: long }];
        all.extend(fates.map(|fate| (sent.effects, Place::Message(sent.address), fate)));
    }
    all.retain(|(.., kind)| space.allowed.has(kind.kind()));
    all.sort_by_key(|(step, ..)| *step);
    all
}
