//! The lines of a report about the serial runs of `[requests]`.
//!
//! A *mask* leaves a value out of the comparison with a serial run, such as a timestamp. It could
//! hide a bug, so a pass always lists the masks, and the results only on request.

use crate::evidence::rules::Searched;
use crate::evidence::{Count, Fact};
use explorer::trace::plural;
use explorer::{Field, field};

impl Searched<'_> {
    /// Returns the lines with the results of the serial runs.
    pub(super) fn serial_results(&self) -> impl Iterator<Item = &str> {
        let texts = self.totals.facts.keys().filter_map(|fact| match fact {
            Fact::Serial(text) => Some(text),
            _ => None,
        });
        texts.flat_map(|text| text.lines())
    }

    /// Returns a line for each mask of the first serial runs, and one for those of further runs.
    pub(super) fn mask_lines(&self) -> Vec<Field> {
        let mut masks = Vec::new();
        let mut later_paths = Vec::new();
        for fact in self.totals.facts.keys() {
            match fact {
                Fact::SerialMask(mask) => masks.push(mask.clone()),
                Fact::Masked(path) => later_paths.push(path.as_str()),
                _ => {}
            }
        }

        if !later_paths.is_empty() {
            let what = match self.test.is_journey() {
                true => "what depends on the seed or on reading, in",
                false => "<varies>, as further serial runs showed",
            };
            masks.push(format!("{what}: {}", later_paths.join(", ")));
        } else if self.totals.has(&Fact::NoSerialMask) {
            masks.push("nothing".to_owned());
        }
        masks.iter().map(|mask| field!("masked", "{mask}")).collect()
    }

    /// Formats how long after the faults the cases waited before reading the state again.
    pub(super) fn late_line(&self) -> Option<Field> {
        let count = self.totals.facts.get(&Fact::LateReading)?;
        Some(field!(
            "waited",
            "{:?} after the faults to read the state again, in {}; `recovery_time` \
             makes that longer",
            self.test.requests()?.late_wait,
            plural(count.cases as usize, "case")
        ))
    }

    /// Formats the number of replies whose outcome counts as unknown because no serial run gives
    /// one like them, with an example.
    pub(super) fn unfamiliar_line(&self) -> Option<Field> {
        let mut replies = 0;
        let mut first = None;
        for (fact, Count { cases, seed }) in &self.totals.facts {
            if let Fact::UnfamiliarReply { request, example, .. } = fact {
                replies += cases;
                first.get_or_insert_with(|| format!("`{request}` in seed {seed}: {example}"));
            }
        }

        let noun = if replies == 1 { "reply" } else { "replies" };
        Some(field!(
            "assumed",
            "an unknown outcome for {replies} {noun} after a fault, with JSON keys or a \
             Location that no serial run gives, such as {}",
            first?
        ))
    }

    /// Returns whether the test says how a canceled request shows in the state.
    pub(crate) fn has_sagas(&self) -> bool {
        self.test.requests().is_some_and(|requests| !requests.canceled.is_empty())
    }

    /// Formats the number of cases with a canceled request, if the test has sagas.
    pub(super) fn saga_line(&self) -> Option<Field> {
        let canceled = self.totals.cases(&Fact::Canceled);
        let all = self.report.cases;
        self.has_sagas()
            .then(|| field!("sagas", "a request was canceled in {canceled} of {all} cases"))
    }
}
