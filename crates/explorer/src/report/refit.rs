//! Moves placed faults whose trigger no longer occurs because the code has changed.

use crate::case::erased::AnyCase;
use crate::case::repro::{self, Repro, ReproError};
use crate::case::runner::Runner;
use crate::case::text;
use std::path::Path;
use world::{Edge, Place};

/// Returns the text of a repro with its missed faults moved.
pub(crate) fn refit(runner: Runner<'_>, path: &Path, text: &str) -> Result<String, ReproError> {
    let mut repro = repro::parse_any(runner.scenario(), path, text)?;
    place_again(runner, &mut repro);
    repro.digest = repro::hex(runner.judge(&repro.case).digest);
    let written = repro.map(|case| text::CaseFile::new(&case)).and_then(|repro| repro.to_text());
    written.map_err(|reason| ReproError::Text { path: path.to_owned(), reason })
}

/// Moves each missed fault to a nearby place that restores the saved signature. Failing that, it
/// picks one at which the fault is at least injected.
fn place_again(runner: Runner<'_>, repro: &mut Repro<AnyCase>) {
    let missed = runner.record(&repro.case).1.missed;
    for fault in missed {
        let Some(index) = repro.case.faults.iter().position(|f| f.id == fault.id) else { continue };
        let mut striking = None;
        for place in near(&fault.place) {
            let mut case = repro.case.clone();
            case.faults[index].place = place;
            let (outcome, record) = runner.record(&case);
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
        Place::At(_) | Place::Call(_) => {}
    }
    places
}
