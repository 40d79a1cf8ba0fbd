//! Checks one object with a portfolio of algorithms, from the cheapest to the most general.
//!
//! The object's subhistory goes through these methods until one decides it, and `Report::parts`
//! lists those that were tried.
//!
//! 1. **A bounded depth-first search,** for subhistories of up to 4,096 operations. This is Wing
//!    and Gong's backtracking search with Lowe's memoization. It gets 3 steps per operation, or 64
//!    if there are at most 64 operations. It decides most histories with little concurrency.
//! 2. **Just-in-time linearization,** for subhistories of 200,000 operations or more, while the
//!    number of configurations stays small. It needs almost no memory beyond the history.
//! 3. **The model's decision procedure,** which takes O(n log n) time. There is one for registers
//!    with unique values (zones), queues, stacks, logs, sets, counters, fetch-and-add, locks and
//!    fenced locks, for appended strings if the reads reveal their order, and for multi-registers
//!    with unique values. With repeated values or unknown outcomes it may be unable to find an
//!    order. It may still find a conflict, such as a read of a value that nothing wrote. If it
//!    declines a prefix of a long subhistory, it sees the whole subhistory only after a first
//!    search fails.
//! 4. **A depth-first search with a horizon,** for subhistories of 256 operations or more with at
//!    least eight unknown outcomes. It assumes that each of those operations took effect within 256
//!    events or never, and then tries 2,048 events. A last pass allows an operation of any age, but
//!    only where the search is stuck without it. Each pass can find an order, but never a
//!    violation. It gives up after 500,000 steps without progress.
//! 5. **A late bounded depth-first search,** for subhistories that were too long for the first one.
//!    It gets 16 steps per operation.
//! 6. **Full just-in-time linearization,** for a short turn. It tracks all possible states as it
//!    reads the history, so its cost depends on the number of concurrent operations. Among
//!    configurations that differ only in the unknown-outcome operations that they used, it first
//!    keeps only the best, and more on each retry. An order that it finds is valid. Finding none is
//!    a proof only if it dropped no configuration, or if it also finds none when each
//!    unknown-outcome operation may take effect any number of times.
//! 7. **Both searches in turn,** because neither is best for all histories. Depth-first search gets
//!    half of the remaining budget, and just-in-time linearization the rest.

use super::depth_first::placed_set::{BitSet, PlacedSet};
use super::depth_first::{End, Search};
use super::just_in_time::frontier::Stop;
use super::just_in_time::{JustInTime, full_order};
use super::options::{Method, Options};
use super::subhistory::{Call, OPEN, Subhistory};
use super::unseen::MergeUnseen;
use crate::{Conflict, Decision, Model, SearchLimit};
use std::mem::size_of;

/// The result of checking one object.
pub(super) struct ObjectResult {
    pub outcome: Conclusion,
    pub methods: Methods,
    pub steps: u64,
    pub peak: usize,
    /// The linearization as operation IDs, if requested.
    pub order: Option<Vec<u32>>,
}

/// The methods tried, in order: at most a first try, the model's procedure, and the two searches in
/// turn.
#[derive(Clone, Copy, Default)]
pub(super) struct Methods([Option<Method>; 6]);

impl Methods {
    fn push(&mut self, method: Method) {
        if let Some(free) = self.0.iter_mut().find(|place| place.is_none()) {
            *free = Some(method);
        }
    }

    pub fn to_vec(self) -> Vec<Method> {
        self.0.into_iter().flatten().collect()
    }
}

pub(super) enum Conclusion {
    Holds,
    Violated(Violation),
    Unknown(GaveUp),
}

/// Evidence that no order exists.
pub(super) enum Violation {
    /// The operation whose completion leaves no order.
    Culprit(usize),
    /// A conflict found by the model's decision procedure.
    Conflict(Conflict),
}

/// Why a verdict is unknown.
#[derive(Clone, Copy)]
pub(super) enum GaveUp {
    Limit(SearchLimit),
    /// The requested method cannot decide this subhistory.
    Method(Method),
}

impl GaveUp {
    /// Describes the reason. `steps` and `memory` are the budget that was available.
    pub fn why(self, steps: u64, memory: usize) -> String {
        match self {
            Self::Limit(limit) => limit.describe(steps, memory),
            Self::Method(method) => format!("{method:?} cannot judge them"),
        }
    }
}

/// The result of a just-in-time pass, or else the operation at which it stopped, the reason, and
/// whether it had dropped configurations.
type PassResult = Result<Found, (usize, Stop, bool)>;

/// The result of one method.
enum Found {
    Order(Vec<usize>),
    Violation(Violation),
    GaveUp(GaveUp),
}

/// When a depth-first search lets operations of unknown outcome take effect.
#[derive(Clone, Copy)]
enum Unknowns {
    /// At any time. Only this search can prove that no order exists.
    Freely,
    /// Within so many events, or never.
    Within(usize),
    /// Only where the search is stuck without them.
    Rationed,
}

/// The initial depth-first tries: the maximum subhistory length, and the steps per operation.
const FIRST_TRIES: [(usize, u64); 2] = [(64, 64), (4096, 3)];

/// The initial just-in-time pass: the minimum subhistory length, the maximum number of
/// configurations, and the steps per operation.
const LONG: usize = 200_000;
const NARROW: usize = 128;
const FIRST_PASS: u64 = 24;

/// The first just-in-time turn gets 1/`SHORT_TURN` of the budget, but at least `SHORT_TURN_EACH`
/// steps per operation.
const SHORT_TURN: u64 = 32;
const SHORT_TURN_EACH: u64 = 256;

/// The steps per operation for a depth-first search before that turn, if the subhistory was too
/// long for an initial try. It is very cheap, and usually succeeds if few outcomes are unknown.
const LATE_TRY: u64 = 16;

/// With at least so many operations of unknown outcome, the search first assumes that each took
/// effect within a horizon or never. Otherwise every dead end would try all that have accumulated.
const MANY_UNKNOWN: usize = 8;

/// Those horizons, in events, and the steps that each has per operation.
const HORIZONS: [usize; 2] = [256, 2048];
const HORIZON_EACH: u64 = 64;

/// The steps after which one of these early searches gives up if it gets no further. At a violation
/// it would otherwise spend its whole budget on backtracking.
const PATIENCE: u64 = 500_000;

/// The limits on configurations that differ only in the unknown-outcome operations that they used.
/// The next limit is tried if too many were dropped.
const VARIANTS: [usize; 4] = [1, 2, 16, 128];

/// The limit to use when trying to prove that no order exists.
const PROVING: usize = VARIANTS[1];

/// The limits on configurations, per operation and in total, in a relaxed pass. Without them a
/// counter would reach any state, since unknown-outcome operations can repeat.
const RELAXED: (usize, usize) = (16, 4096);

/// The approximate memory that [`Model::decide`] needs per operation.
const BYTES_TO_DECIDE: usize = 128;

/// The length of the prefix that a model is shown first, so that it can decline cheaply.
const PROBE: usize = 64;

/// Checks one object within `steps` steps.
pub(super) fn check_object<M: Model>(
    subhistory: &Subhistory<'_, M>,
    steps: u64,
    options: &Options,
) -> ObjectResult {
    let model = MergeUnseen::new(subhistory);
    let mut portfolio = Portfolio {
        subhistory: Subhistory {
            model: &model,
            events: subhistory.events,
            spans: subhistory.spans,
        },
        options,
        left: steps,
        methods: Methods::default(),
        peak: 0,
    };
    let found = portfolio.find();
    let Portfolio { left, methods, peak, .. } = portfolio;
    let mut result = ObjectResult {
        outcome: Conclusion::Holds,
        methods,
        steps: steps - left,
        peak,
        order: None,
    };
    result.outcome = match found {
        Found::Order(order) => {
            if options.orders {
                result.order = Some(order.into_iter().map(|nth| subhistory.id(nth)).collect());
            }
            Conclusion::Holds
        }
        Found::GaveUp(why) => Conclusion::Unknown(why),
        Found::Violation(violation) => Conclusion::Violated(violation),
    };
    result
}

struct Portfolio<'a, 'o, M: Model> {
    subhistory: Subhistory<'a, M>,
    options: &'o Options,
    left: u64,
    methods: Methods,
    peak: usize,
}

impl<M: Model> Portfolio<'_, '_, M> {
    fn find(&mut self) -> Found {
        match self.options.method {
            Some(Method::DepthFirst) => return self.depth_first(self.left),
            Some(method @ Method::Decision) => {
                return self.decide().unwrap_or(Found::GaveUp(GaveUp::Method(method)));
            }
            Some(method @ Method::JustInTime) => {
                let found = self.just_in_time(self.left);
                return found.unwrap_or(Found::GaveUp(GaveUp::Method(method)));
            }
            None => {}
        }
        let length = self.subhistory.len();
        if let Some((_, each)) = FIRST_TRIES.iter().find(|(most, _)| length <= *most) {
            let found = self.depth_first((each * length as u64).min(self.left));
            if !matches!(found, Found::GaveUp(_)) || self.left == 0 {
                return found;
            }
        }
        if length >= LONG
            && let Some(found) = self.first_pass()
        {
            return found;
        }
        let promising = self.probe();
        if promising && let Some(found) = self.decide() {
            return found;
        }
        let many_unknown = self.has_many_unknown();
        if many_unknown {
            self.methods.push(Method::DepthFirst);
            if let Some(found) = self.find_order(Unknowns::Within(HORIZONS[0])) {
                return found;
            }
        }
        // A procedure that cannot find an order may still find a conflict.
        let mut asked = promising;
        let mut decide = |portfolio: &mut Self| {
            if std::mem::replace(&mut asked, true) { None } else { portfolio.decide() }
        };
        if many_unknown
            && let Some(found) = decide(self)
                .or_else(|| self.find_order(Unknowns::Within(HORIZONS[1])))
                .or_else(|| self.find_order(Unknowns::Rationed))
        {
            return found;
        }
        if FIRST_TRIES.iter().all(|(most, _)| length > *most) {
            self.methods.push(Method::DepthFirst);
            let steps = (LATE_TRY * length as u64).min(self.left / 2);
            let found = self.search::<BitSet>(steps, Unknowns::Freely, PATIENCE);
            if !matches!(found, Found::GaveUp(_)) {
                return found;
            }
        }
        if let Some(found) = decide(self) {
            return found;
        }
        let short = (self.left / SHORT_TURN).max(SHORT_TURN_EACH * length as u64);
        if let Some(found) = self.just_in_time(short.min(self.left / 2)) {
            return found;
        }
        match self.depth_first(self.left / 2) {
            Found::GaveUp(why) => self.just_in_time(self.left).unwrap_or(Found::GaveUp(why)),
            found => found,
        }
    }

    /// Returns whether the model's procedure decides the start of a long subhistory.
    fn probe(&self) -> bool {
        if self.subhistory.len() <= 16 * PROBE {
            return true;
        }
        let (model, key) = (self.subhistory.model, &self.subhistory.spans[0].0);
        let beginning = Subhistory { spans: &self.subhistory.spans[..PROBE], ..self.subhistory };
        // An operation that is still running may have seen one that is not in the prefix.
        let cut = self.subhistory.spans[PROBE].1.invoked as usize;
        let decides = |end| model.decide(key, beginning.operations_until(end)).is_some();
        decides(usize::MAX) || decides(cut)
    }

    fn decide(&mut self) -> Option<Found> {
        if self.subhistory.len().saturating_mul(BYTES_TO_DECIDE) > self.options.budget.memory {
            return None;
        }
        let (model, key) = (self.subhistory.model, &self.subhistory.spans[0].0);
        let decision = model.decide(key, self.subhistory.operations_until(usize::MAX))?;
        self.methods.push(Method::Decision);
        Some(match decision {
            Decision::Order(order) => {
                Found::Order(order.into_iter().map(|nth| nth as usize).collect())
            }
            Decision::Conflict(conflict) => Found::Violation(Violation::Conflict(conflict)),
        })
    }

    /// Runs a cheap just-in-time pass. Returns `None` if it needs too many configurations or steps.
    fn first_pass(&mut self) -> Option<Found> {
        self.methods.push(Method::JustInTime);
        let steps = (FIRST_PASS * self.subhistory.len() as u64).min(self.left / 2);
        match self.run_pass(PROVING, false, steps, NARROW) {
            Ok(found) => Some(found),
            Err((culprit, Stop::Impossible, false)) => {
                Some(Found::Violation(Violation::Culprit(culprit)))
            }
            Err(_) => None,
        }
    }

    /// Runs just-in-time passes with more and more variants. Returns `None` if undecided within
    /// `steps` steps.
    fn just_in_time(&mut self, steps: u64) -> Option<Found> {
        self.methods.push(Method::JustInTime);
        let reserve = self.left - steps;
        // A relaxed pass may blame a later operation, but saves a long subhistory one whole pass.
        let proving = if self.subhistory.len() > FIRST_TRIES[1].0 { VARIANTS[0] } else { PROVING };
        for variants in VARIANTS {
            let found = self.full_pass(variants, false, self.left - reserve);
            let Err((culprit, stop, lossy)) = found else { return found.ok() };
            if stop != Stop::Impossible {
                return None;
            }
            if !lossy {
                return Some(Found::Violation(Violation::Culprit(culprit)));
            }
            if variants == proving
                && let Err((culprit, Stop::Impossible, false)) =
                    self.full_pass(variants, true, self.left - reserve)
            {
                return Some(Found::Violation(Violation::Culprit(culprit)));
            }
        }
        None
    }

    fn full_pass(&mut self, variants: usize, relaxed: bool, steps: u64) -> PassResult {
        // There are three sets: the current, the intermediate and the next configurations.
        let most = self.options.budget.memory / 3 / (size_of::<M::State>() + 64 + 24);
        let few = (RELAXED.0 * self.subhistory.len()).min(RELAXED.1);
        let most = if relaxed { most.min(few) } else { most };
        self.run_pass(variants, relaxed, steps, most)
    }

    fn run_pass(&mut self, variants: usize, relaxed: bool, steps: u64, most: usize) -> PassResult {
        let mut search = JustInTime::new(self.subhistory, steps, most);
        if self.options.orders && !relaxed {
            search = search.with_order();
        }
        search.frontier.keep_variants(variants);
        search.frontier.relaxed = relaxed;
        let end = search.run();
        self.left -= steps - search.frontier.steps;
        self.peak = self.peak.max(search.frontier.peak);
        match end {
            Ok(()) if self.options.orders => {
                Ok(Found::Order(full_order::complete(&self.subhistory, &search.order())))
            }
            Ok(()) => Ok(Found::Order(Vec::new())),
            Err((culprit, stop)) => Err((culprit, stop, search.frontier.is_lossy())),
        }
    }

    fn depth_first(&mut self, steps: u64) -> Found {
        self.methods.push(Method::DepthFirst);
        if self.subhistory.len() <= u128::BITS as usize {
            self.search::<u128>(steps, Unknowns::Freely, u64::MAX)
        } else {
            self.search::<BitSet>(steps, Unknowns::Freely, u64::MAX)
        }
    }

    fn has_many_unknown(&self) -> bool {
        let unknown = self.subhistory.spans.iter().filter(|(_, span)| span.completed == OPEN);
        self.subhistory.len() >= HORIZONS[0] && unknown.count() >= MANY_UNKNOWN
    }

    /// Looks for an order with an incomplete search.
    fn find_order(&mut self, unknowns: Unknowns) -> Option<Found> {
        let steps = (HORIZON_EACH * self.subhistory.len() as u64).min(self.left / 4);
        let found = self.search::<BitSet>(steps, unknowns, PATIENCE);
        matches!(found, Found::Order(_)).then_some(found)
    }

    fn search<T: PlacedSet>(&mut self, steps: u64, unknowns: Unknowns, patience: u64) -> Found {
        let Subhistory { model, .. } = self.subhistory;
        let mut search =
            Search::<M, T>::new(model, self.subhistory.initial(), self.subhistory.calls());
        search.memory = self.options.budget.memory;
        search.patience = patience;
        match unknowns {
            Unknowns::Freely => {}
            Unknowns::Within(horizon) => search.horizon = Some(horizon),
            Unknowns::Rationed => search.ration_unknowns(),
        }
        let mut left = steps;
        let end = search.run(&mut left);
        self.left -= steps - left;
        self.peak = self.peak.max(search.dead_ends());
        match end {
            End::Placed if self.options.orders => Found::Order(search.order().collect()),
            End::Placed => Found::Order(Vec::new()),
            End::OutOfSteps => Found::GaveUp(GaveUp::Limit(SearchLimit::Steps)),
            End::OutOfMemory => Found::GaveUp(GaveUp::Limit(SearchLimit::Memory)),
            End::Impossible { culprit } => {
                let completes = |call: Call<'_, M>| call.span.completed as usize;
                let culprit = self.subhistory.calls().position(|call| completes(call) == culprit);
                Found::Violation(Violation::Culprit(culprit.unwrap_or_default()))
            }
        }
    }
}
