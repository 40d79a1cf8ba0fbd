//! Coverage features, and the corpus that keeps one case for each, with the step that reached it.
//! The search continues from rare features.

use crate::generate::choices::campaign_of;
use crate::generate::{Choices, SeededChoices};
use crate::run::outcome::Outcome;
use node::{EffectKind, mix};
use rustc_hash::{FxHashMap, FxHashSet};
use std::rc::Rc;
use world::{Origin, Outline};

/// A class of features. The search alternates among them, so that the largest does not dominate.
#[derive(Clone, Copy)]
pub(super) enum Aspect {
    /// Pairs of consecutive marks, and each mark's count, rounded to a power of two.
    Marks,
    /// A phase that the scenario names.
    Phases,
    /// An effect, with the phase and the kind of fault before it.
    Effects,
    /// Pairs of consecutive effects, on one node or for one operation.
    Sequences,
}

const ASPECTS: usize = Aspect::Sequences as usize + 1;

/// The cap on the logarithm of a mark's count. Higher counts would only reward long runs.
const MOST_DOUBLINGS: u32 = 4;

/// An item of coverage.
pub(super) struct Feature {
    aspect: Aspect,
    key: u64,
    /// The index of the effect that first reached it.
    step: usize,
}

/// Returns the distinct features of a run.
pub(super) fn features(outcome: &Outcome, outline: &Outline) -> Vec<Feature> {
    let (mut all, mut seen) = (Vec::new(), FxHashSet::default());
    seen.reserve(256);
    let mut add = |aspect: Aspect, key: u64, step: usize| {
        let key = key.wrapping_add(aspect as u64);
        if seen.insert(key) {
            all.push(Feature { aspect, key, step });
        }
    };
    let mut on_node = [0; world::case::MAX_NODES];
    let mut of_call: FxHashMap<u32, u64> = FxHashMap::default();
    let (mut phase, mut mark) = (0, 0);
    for (step, acted) in outline.effects.iter().enumerate() {
        if std::mem::replace(&mut phase, acted.phase) != acted.phase {
            add(Aspect::Phases, mix(1, phase), step);
        }
        if matches!(acted.kind, EffectKind::SetTimer | EffectKind::CancelTimer) {
            continue;
        }
        let what = mix(acted.variant, acted.kind as u64);
        let fault = acted.fault.map_or(0, |kind| kind as u64 + 1);
        add(Aspect::Effects, mix(what ^ fault, phase), step);
        let before = std::mem::replace(&mut on_node[acted.node.index()], what);
        add(Aspect::Sequences, mix(before, what ^ u64::from(acted.incarnation > 1)), step);
        if acted.kind == EffectKind::Mark {
            let before = match acted.origin {
                Origin::Call(call) => of_call.entry(call).or_default(),
                _ => &mut mark,
            };
            add(Aspect::Marks, mix(std::mem::replace(before, what), what), step);
        }
    }
    for (mark, times) in &outcome.marks {
        for power in 1..=times.ilog2().min(MOST_DOUBLINGS) {
            add(Aspect::Marks, mix(campaign_of(mark), power.into()), 0);
        }
    }
    all
}

/// The search continues from the rarest of this many sampled features.
const COMPARED: usize = 12;

/// A feature, and the smallest case that has it.
struct Kept<T> {
    case: Rc<T>,
    size: usize,
    step: usize,
    /// How many runs reached it or continued from it.
    runs: u32,
}

/// The cases from which the search can continue.
pub(super) struct Corpus<T> {
    kept: [Vec<Kept<T>>; ASPECTS],
    /// The index of each feature within its aspect.
    places: FxHashMap<u64, usize>,
}

impl<T> Default for Corpus<T> {
    fn default() -> Self {
        Self { kept: Default::default(), places: FxHashMap::default() }
    }
}

impl<T> Corpus<T> {
    /// Records a run's features, and returns how many are new.
    pub(super) fn add(&mut self, features: &[Feature], case: &Rc<T>, size: usize) -> usize {
        let before = self.places.len();
        for &Feature { aspect, key, step } in features {
            let kept = &mut self.kept[aspect as usize];
            let place = *self.places.entry(key).or_insert(kept.len());
            let this = |runs| Kept { case: Rc::clone(case), size, step, runs };
            match kept.get_mut(place) {
                None => kept.push(this(1)),
                Some(known) if size <= known.size => *known = this(known.runs + 1),
                Some(known) => known.runs += 1,
            }
        }
        self.places.len() - before
    }

    /// Picks a case with a rare feature of this aspect, and the step that reached it.
    pub(super) fn rare(&mut self, aspect: Aspect, c: &mut SeededChoices) -> Option<(Rc<T>, usize)> {
        let kept = &mut self.kept[aspect as usize];
        let some = (0..COMPARED.min(kept.len())).map(|_| c.below(kept.len() as u64) as usize);
        let rarest = some.min_by_key(|at| kept[*at].runs)?;
        let rarest = &mut kept[rarest];
        rarest.runs += 1;
        Some((Rc::clone(&rarest.case), rarest.step))
    }
}

#[test]
fn a_search_goes_on_from_the_step_at_which_a_rare_phase_began() {
    let run = |phases: &[u64]| {
        let (node, origin, kind) = (node::NodeId(0), Origin::Heal, EffectKind::Send);
        let acted = |&phase| world::Acted {
            at: 0,
            node,
            incarnation: 1,
            origin,
            kind,
            variant: 0,
            after: 0,
            phase,
            fault: None,
        };
        let mut outline = Outline::default();
        outline.effects.extend(phases.iter().map(acted));
        features(&Outcome::unknown(String::new()), &outline)
    };
    let mut corpus = Corpus::default();
    let new = (0..200).filter(|_| corpus.add(&run(&[1, 1]), &Rc::new("common"), 1) > 0);
    assert_eq!(new.count(), 1);
    assert!(corpus.add(&run(&[1, 1, 7, 7]), &Rc::new("rare"), 2) > 0);
    let c = &mut SeededChoices::new(0);
    let rare = (0..100).filter(|_| corpus.rare(Aspect::Phases, c) == Some((Rc::new("rare"), 2)));
    assert!(rare.count() > 60);
}
