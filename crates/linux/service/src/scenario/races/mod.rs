//! Searches for races that have no system call in their windows.
//!
//! Some random cases preempt threads at the breakpoints of atomics and locks, and a few by single
//! steps. A short test without machines also gets a `plan`, which tries its schedules in order.
//!
//! A *hit* is a thread's arrival at a breakpoint. There, a picker may preempt it: either PCT
//! (probabilistic concurrency testing), or a *hold* of fixed length at some *paths*, which are
//! sites with their callers. See [`kernel::Picker`].

mod neighbors;
mod plan;

pub(super) use neighbors::{has_preemptions, neighbors};
pub(crate) use plan::{Coverage, Plan, Survey, run_seed};

use super::config::{Breakpoints, Choices, Picker};
use super::{Service, ServiceCase, variations};
use crate::kinds::pick;
use node::{Rng, mix};
use world::FaultKind;
use world::parts::Stepping;

/// The salt that makes this module's random choices independent of other uses of the case's seed.
const KEY: u64 = u64::from_be_bytes(*b"stepping");

/// The maximum number of hits on one machine in a case. That many take up to 0.1 s.
const HITS: u32 = 3000;
/// The budgets of hits for in-process servers. Their clients and runtimes pass ten breakpoints for
/// each that counts, so `HITS` would cost as much as thirty other cases. A few hundred cover one
/// burst of requests, and the next bursts would mostly repeat its paths.
const SERVER_HITS: [u32; 4] = [200, 400, 400, 1000];
/// In one of this many of their cases with breakpoints, those wait for no burst, so that they can
/// find the races of a server's start.
const START_ONE_IN: u64 = 4;
/// The maximum number of single steps in a case. That many take about 0.2 s.
const STEPS: u32 = 24_000;

/// A stop of this length outlasts the other preemptions of a test without `pause`.
const USUAL_DELAY_US: u32 = 1000;
/// A stop of this length also makes another thread of Python ask for the interpreter's lock.
const LONG_DELAY_US: u32 = 8000;
/// A stop of this length gives a second request, sent at the same time, the chance to arrive.
const REQUEST_DELAY_US: u32 = 20_000;
/// The mean gap between long stops, in instructions. An interpreter needs hundreds for one line.
const SPARSE: u32 = 4000;

/// The depths of PCT to pick from, with equal odds. Most published races need two or three
/// orderings.
const DEPTHS: [u32; 4] = [2, 2, 3, 3];
/// Estimates of a run's number of hits, within which PCT places its priority change points. An
/// estimate that is three times too large makes each point at most three times less likely to land.
const HIT_COUNTS: [u32; 6] = [10, 30, 30, 100, 300, HITS];
/// The odds of a hold at a path, as one in N. A handler has about ten paths, and one hold among
/// them is ideal.
const HOLDS_ONE_IN: [u32; 3] = [3, 6, 10];

/// The odds that a random case uses each search method. A value of N means one case in N.
struct Odds {
    /// The odds of breakpoints.
    breakpoints: u64,
    /// The odds of single-stepping, among the cases without breakpoints. Stepping is slow, and only
    /// a race on plain memory needs it.
    stepping: u64,
}

impl Odds {
    fn of(case: &ServiceCase, service: &Service) -> Self {
        // A solo test's cases differ in little but their schedules. Cases of in-process nodes are
        // cheap and numerous, so a smaller share of them is enough.
        match (service.runs_programs, service.is_solo) {
            (true, true) => Self { breakpoints: 4, stepping: 6 },
            (true, false) => Self { breakpoints: 3, stepping: 12 },
            (false, true) => Self { breakpoints: 4, stepping: 16 },
            // A runtime's workers nearly always compete, so stepping uses its whole budget.
            (false, false) if case.settings.multi_thread => Self { breakpoints: 4, stepping: 120 },
            (false, false) => Self { breakpoints: 12, stepping: 24 },
        }
    }
}

/// Lets some cases preempt threads between system calls. This applies to every solo test, and
/// otherwise to the machines that allow the fault `pause`.
pub(super) fn draw(case: &mut ServiceCase, service: &Service) {
    let rng = &mut Rng::new(mix(case.seed.0, KEY));
    let may_pause = |node: &usize| service.can_hit(&case.nodes[*node].name, FaultKind::Pause);
    let nodes =
        Vec::from_iter((0..case.nodes.len()).filter(|node| service.is_solo || may_pause(node)));
    if nodes.is_empty() {
        return;
    }

    let odds = Odds::of(case, service);
    let is_scheduled = explorer::is_scheduled(case.seed) && !service.is_solo;
    // The scheduler replaces the calls by its own, so breakpoints could wait for no burst.
    if !is_scheduled && rng.below(odds.breakpoints) == 0 {
        let burst = bring_calls_together(case, rng);
        let is_cheap = service.runs_programs || service.is_solo;
        let covers_start = !is_cheap && mix(KEY, case.seed.0).is_multiple_of(START_ONE_IN);
        let since_call = if covers_start { None } else { burst };
        let budget = if is_cheap { HITS } else { pick(rng, &SERVER_HITS) };
        for node in nodes {
            let breakpoints = Breakpoints { since_call, budget, ..listed_breakpoints(service) };
            add_picker(&mut case.nodes[node].choices, breakpoints, service, rng);
        }
    } else if (!is_scheduled || service.runs_programs) && rng.below(odds.stepping) == 0 {
        add_stepping(&mut case.nodes[pick(rng, &nodes)].choices, service, rng);
    }
}

/// Makes calls start and arrive together in *bursts*. Returns the id of the first call of a random
/// burst, or `None` if no call precedes the heal.
fn bring_calls_together(case: &mut ServiceCase, rng: &mut Rng) -> Option<u32> {
    // A runtime often notices no further request while one of its workers is held.
    case.network.slowest = case.network.fastest;
    variations::make_bursts(case);

    let early = Vec::from_iter(case.calls.iter().filter(|call| call.at < case.heal_at));
    let bursts = Vec::from_iter(early.chunk_by(|a, b| a.at == b.at));

    // The smaller of two draws favors early bursts. Any budget that is left covers the later ones.
    let index = rng.below(bursts.len().max(1) as u64).min(rng.below(bursts.len().max(1) as u64));
    Some(bursts.get(index as usize)?[0].id)
}

/// Returns breakpoints that preempt only where a case lists that.
fn listed_breakpoints(service: &Service) -> Breakpoints {
    Breakpoints { since_call: None, budget: HITS, spares_first: service.runs_libtest, picker: None }
}

/// Gives a machine these breakpoints, with a random picker.
fn add_picker(choices: &mut Choices, breakpoints: Breakpoints, service: &Service, rng: &mut Rng) {
    let seed = rng.below(1 << 16) as u32;
    // PCT never lets time pass, so a server's second request would seldom arrive in time.
    let pct_in_six = if service.is_solo { 4 } else { 1 };

    let picker = if rng.below(6) < pct_in_six {
        Picker::Pct { seed, depth: pick(rng, &DEPTHS), steps: pick(rng, &HIT_COUNTS) }
    } else {
        let delays = [USUAL_DELAY_US, LONG_DELAY_US, REQUEST_DELAY_US, REQUEST_DELAY_US];
        let delay_us = if service.is_solo { USUAL_DELAY_US } else { pick(rng, &delays) };
        let draws_rounds = rng.below(3) > 0;
        Picker::Paths { seed, one_in: pick(rng, &HOLDS_ONE_IN), draws_rounds, delay_us }
    };

    // Other preemptions would spoil PCT's odds, and the shrinker would have to remove them.
    choices.preempt_one_in = None;
    choices.breakpoints = Some(Breakpoints { picker: Some(picker), ..breakpoints });
}

/// Enables single-stepping with random settings. Most settings step through the first stretches of
/// code, where a test's race usually is.
fn add_stepping(choices: &mut Choices, service: &Service, rng: &mut Rng) {
    let only_workers = rng.below(3) > 0;
    let (gap, stretch_one_in) = match only_workers {
        true => (pick(rng, &[40, 400, SPARSE]), 1),
        false => (pick(rng, &[100, SPARSE]), pick(rng, &[1, 8])),
    };
    let delay_us = match gap {
        SPARSE if service.faults.has(FaultKind::Pause) => LONG_DELAY_US,
        _ => pick(rng, &[0, USUAL_DELAY_US]),
    };

    // Preemptions at system calls would keep two workers from starting side by side.
    if service.is_solo && only_workers {
        choices.preempt_one_in = None;
    }
    choices.stepping = Some(Stepping {
        seed: rng.below(1 << 16) as u32,
        budget: STEPS,
        only_workers,
        spares_first: service.runs_libtest,
        stretch_one_in,
        stop_one_in: gap,
        delay_us,
    });
}
