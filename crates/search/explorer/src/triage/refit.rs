//! Repairs a saved case that no longer tests what it did, because the code or the simulation has
//! changed.

use crate::case::erased::AnyCase;
use crate::case::repro::{self, Repro, ReproError, Status};
use crate::case::runner::Runner;
use crate::case::text;
use crate::report::replayed::Replayed;
use crate::run::result::RunResult;
use node::Rng;
use std::path::Path;
use std::time::{Duration, Instant};
use world::{Edge, Place, Seed};

/// The most variations of a drifted case to try.
const MAX_VARIATIONS: usize = 2000;
/// The real time after which no more of them are tried. A system's run can take seconds.
const SEARCH_TIME: Duration = Duration::from_secs(120);

/// Moves a repro's missed faults (those that are no longer injected), and returns its new text.
///
/// If events are unstable, an open case that has still drifted is replaced by a variation with its
/// failure. If there is none, the text is unchanged: written anew, it would look like a fix.
pub(crate) fn refit(runner: Runner<'_>, path: &Path, text: &str) -> Result<String, ReproError> {
    let mut repro = repro::parse_any(runner.scenario(), path, text)?;
    let saved = repro.case.clone();
    place_again(runner, &mut repro);

    let mut run = runner.trace(&repro.case);
    if repro.status == Status::Open
        && runner.properties.has_unstable_events
        && let Replayed::Drifted(_) = Replayed::of(&repro, &run.outcome.verdict)
    {
        let Some(case) = search_nearby(runner, &repro, &run) else { return Ok(text.to_owned()) };
        repro.case = case;
        run = runner.trace(&repro.case);
    }

    repro.digest = repro::hex(run.outcome.digest);
    let tables = runner.context(&repro.case, &run).to_text();
    let origin = repro::origin(text).filter(|_| repro.case == saved);
    let written = repro.map(|case| text::CaseFile::new(&case));
    let written = written.and_then(|repro| repro.on(runner.properties.engine).to_text());
    let written = written.map(|text| {
        origin.map_or(text.clone(), |origin| repro::with_origin(&text, &origin)) + &tables
    });
    written.map_err(|reason| ReproError::Text { path: path.to_owned(), reason })
}

/// Moves each fault that is no longer injected to a nearby place at which the case fails with the
/// saved signature. If there is no such place, picks one at which the fault is at least injected.
fn place_again(runner: Runner<'_>, repro: &mut Repro<AnyCase>) {
    let missed = runner.trace(&repro.case).record.missed;
    for fault in missed {
        let Some(index) = repro.case.faults.iter().position(|f| f.id == fault.id) else { continue };
        let mut striking = None;
        for place in near(&fault.place) {
            let mut case = repro.case.clone();
            case.faults[index].place = place;
            let RunResult { outcome, record, .. } = runner.trace(&case);
            let same = outcome.verdict.anomaly().is_some_and(|anomaly| repro.matches(anomaly));
            if same {
                striking = Some(case);
                break;
            }
            if striking.is_none() && record.missed.iter().all(|f| f.id != fault.id) {
                striking = Some(case);
            }
        }
        if let Some(case) = striking {
            repro.case = case;
        }
    }
}

/// Looks for the saved signature among the neighbors of a case, and then among variations of the
/// case and of those neighbors.
fn search_nearby(runner: Runner<'_>, repro: &Repro<AnyCase>, run: &RunResult) -> Option<AnyCase> {
    let scenario = runner.scenario();
    let neighbors = runner.simulator.neighbors(&repro.case, run).into_iter().map(|(_, case)| case);
    let neighbors = Vec::from_iter(neighbors);

    // The saved case is the likeliest start, so every second variation is of that.
    let starts = neighbors.iter().flat_map(|neighbor| [&repro.case, neighbor]).chain([&repro.case]);
    let variations = starts.cycle().zip(0..).map(|(case, seed)| vary(case, Rng::new(seed)));

    #[expect(clippy::disallowed_methods, reason = "the search is limited in real time")]
    let began = Instant::now();
    let fails = |case: &AnyCase| {
        runner.judge(case).verdict.anomaly().is_some_and(|anomaly| repro.matches(anomaly))
    };
    (neighbors.iter().cloned())
        .chain(variations.take(MAX_VARIATIONS))
        .take_while(|_| began.elapsed() < SEARCH_TIME)
        .find(|case| scenario.can_run(case) && fails(case))
}

/// Returns a case with another seed, and with its timed faults moved a little.
fn vary(case: &AnyCase, mut rng: Rng) -> AnyCase {
    let mut case = case.clone();
    case.seed = Seed(rng.bits());

    // Shifts range from microseconds to about a tenth of a second.
    let range = 1 << rng.below(18);
    for fault in &mut case.faults {
        if let Place::At(at) = &mut fault.place {
            let moved = *at + Duration::from_micros(rng.below(2 * range));
            *at = moved.saturating_sub(Duration::from_micros(range)).min(case.heal_at);
        }
    }
    case
}

fn near(place: &Place) -> Vec<Place> {
    let mut places = Vec::new();
    match place {
        Place::Effect { node, effect, .. } => {
            // Try the same pattern first, then any effect of its kind, then any effect of the node.
            let kind = world::EffectPattern { kind: effect.kind, variant: None };
            let any = world::EffectPattern { kind: None, variant: None };
            let mut patterns = vec![effect.clone(), kind, any];
            patterns.dedup();
            for effect in patterns {
                for nth in 1..=16 {
                    for edge in [Edge::After, Edge::Before, Edge::During] {
                        let (node, effect) = (*node, effect.clone());
                        places.push(Place::Effect { edge, node, effect, origin: None, nth });
                    }
                }
            }
        }
        Place::Message(address) => {
            for nth in 1..=8 {
                places.push(Place::Message(world::Address { nth, ..*address }));
            }
        }
        _ => {}
    }
    places
}
