//! Learns which words of a system's outputs are generated, from *variants* of its serial runs.
//!
//! A variant makes the same requests with another seed and start time. No fault or overlap of
//! requests can explain a word that differs there, such as the code in `"code": "x7k"`.
//!
//! Only words may differ. If a request succeeds with one seed and is refused with another, or the
//! number of rows varies, the serial runs are no model, and the verdict is unknown.

use crate::Oracle;
use crate::align::{ChangeKind, Slots};
use crate::comparison::Comparison;
use crate::model::Position;
use crate::output::words::Form;
use crate::output::{Word, hash};
use checkers::Verdict;
use history::requests::{Part, Serial};
use rustc_hash::{FxHashMap, FxHashSet};
use std::collections::{BTreeMap, BTreeSet};

/// The variants that must agree before a mismatch is reported. The standard run is variant 0. From
/// [`history::requests::OTHER_START`] on, the machines also start with another seed and date. That
/// is slower, but a process may seed its RNG only once, and `setup` generates values too.
pub(crate) const VARIANTS: [u32; 3] = [1, 2, 3];
/// Stands for a generated word of no particular form.
const VARIES: &str = "<varies>";

/// What is known about a system's serial runs. Fields are known by their slots.
#[derive(Clone, Debug, Default)]
pub(crate) struct Learned {
    pub(crate) slots: Slots,
    /// The hashes of the initial state's words that some request replaces or removes.
    pub(crate) replaced: BTreeSet<u64>,
    /// For each request, an order that ends with it, and in which it does real work.
    pub(crate) contexts: Vec<Context>,
    /// The path of each varying field, and what stands for its words.
    pub(crate) masks: BTreeMap<u64, Mask>,
    /// The words that have differed, each hashed with its place.
    varied: FxHashSet<u64>,
    /// The words on which all variants have agreed, likewise.
    constant: FxHashSet<u64>,
    /// For each field, the forms of those two kinds of words.
    varied_forms: FxHashMap<u64, BTreeSet<Form>>,
    constant_forms: FxHashMap<u64, BTreeSet<Form>>,
}

/// An order that prepares for a request, and ends with it.
#[derive(Clone, Debug)]
pub(crate) struct Context {
    pub(crate) order: Vec<usize>,
    /// Whether that last request changes the state, and whether it always ends in a canceled row.
    pub(crate) changes_state: bool,
    pub(crate) is_canceled: bool,
}

#[derive(Clone, Debug)]
pub(crate) struct Mask {
    pub(crate) path: String,
    pub(crate) placeholder: &'static str,
}

impl Learned {
    pub(crate) fn context_of(&self, request: usize) -> Option<&Context> {
        self.contexts.iter().find(|context| context.order.last() == Some(&request))
    }

    /// Returns whether a word is known to be generated, so that its own variants need not run.
    ///
    /// A word that has differed once can agree only by chance, like the roll of a die. And if each
    /// time or UUID in a field has varied so far, so does the next one.
    pub(crate) fn is_generated(&self, word: &Word) -> bool {
        let has_form = |forms: &FxHashMap<u64, BTreeSet<Form>>| {
            forms.get(&word.field.slot).is_some_and(|forms| forms.contains(&word.form))
        };
        let is_like_others = word.form.placeholder().is_some()
            && has_form(&self.varied_forms)
            && !has_form(&self.constant_forms);
        is_like_others || self.varied.contains(&with_place(word))
    }

    pub(crate) fn is_constant(&self, word: &Word) -> bool {
        self.constant.contains(&with_place(word)) && !self.varied.contains(&with_place(word))
    }

    /// Returns whether a word that no serial run has may be generated. In `/orders/new`, the `new`
    /// is not if the serial runs have a UUID there.
    pub(crate) fn may_be_generated(&self, word: &Word) -> bool {
        let fits = |form: &Form| *form == word.form || !matches!(form, Form::Uuid | Form::Time);
        let forms = self.varied_forms.get(&word.field.slot);
        forms.is_some_and(|forms| forms.iter().any(fits)) && !self.is_constant(word)
    }

    /// Returns whether a field also has words on which the variants agree.
    pub(crate) fn has_constants(&self, slot: u64) -> bool {
        self.constant_forms.contains_key(&slot)
    }

    /// Returns what a report shows in place of a word, if that is generated.
    pub(crate) fn placeholder(&self, word: &Word) -> Option<&'static str> {
        let slot = word.field.slot;
        let is_masked = self.masks.contains_key(&slot)
            && !word.form.is_punctuation()
            && (!self.has_constants(slot) || self.is_generated(word));
        is_masked.then(|| word.form.placeholder().unwrap_or(VARIES))
    }

    fn add_varied(&mut self, word: &Word) {
        let slot = word.field.slot;
        self.slots.varying.insert(slot);
        if word.form.is_punctuation() {
            return;
        }

        self.varied.insert(with_place(word));
        self.varied_forms.entry(slot).or_default().insert(word.form);
        let placeholder = word.form.placeholder().unwrap_or(VARIES);
        self.masks
            .entry(slot)
            .or_insert_with(|| Mask { path: word.field.path.clone(), placeholder });
    }

    /// Changes whenever something is learned that could let another order match.
    fn version(&self) -> [usize; 3] {
        [self.slots.varying.len(), self.slots.ordered.len(), self.varied.len()]
    }
}

impl Oracle<'_> {
    /// Learns from the first variant of a run. If that leaves a time, a UUID or a token that no
    /// request spells out, it may come from the start, so the second variant runs too.
    pub(crate) fn learn_cheaply(&mut self, serial: &Serial) -> Result<(), Verdict> {
        let positions = self.compared_positions(serial);
        self.learn_varied(&positions, VARIANTS[0])?;

        let mut needs_other_start = false;
        for position in &positions {
            let output = self.reading_at(position)?.output;
            let is_given =
                |word| self.requests.list.iter().any(|request| request.run.contains(word));
            needs_other_start |= output.words.iter().any(|word| {
                (word.form.is_unique() || word.form == Form::Time)
                    && !self.learned.varied.contains(&with_place(word))
                    && !is_given(output.spell(word))
            });
        }
        if needs_other_start {
            self.learn_varied(&positions, VARIANTS[1])?;
        }
        self.learn_constant(&positions)
    }

    /// Learns from all variants of some results. Returns whether that has shown anything new.
    ///
    /// # Errors
    /// If a run fails, or a variant differs in more than words.
    pub(crate) fn learn(&mut self, positions: &[Position]) -> Result<bool, Verdict> {
        let before = self.learned.version();
        for variant in VARIANTS {
            self.learn_varied(positions, variant)?;
        }

        self.learn_constant(positions)?;
        Ok(self.learned.version() != before)
    }

    /// Lists the results on which variants must agree: each reply, unless its request has
    /// `reply = false`, and then each state.
    pub(crate) fn compared_positions(&self, serial: &Serial) -> Vec<Position> {
        let position = |request_count, part| Position::new(serial.clone(), request_count, part);

        let mut positions = Vec::new();
        for (request_count, &request) in (1..).zip(&serial.order) {
            if self.requests.list[request].reply {
                positions.push(position(request_count, Part::Request(request)));
            }
        }
        positions.extend((1..=serial.order.len()).map(|count| position(count, Part::State)));
        positions
    }

    fn learn_varied(&mut self, positions: &[Position], variant: u32) -> Result<(), Verdict> {
        for position in positions {
            let mut comparison = self.compare_with_variant(position, variant)?;
            // An order that varies, as of rows that are sorted by a UUID, cannot be compared.
            for moved in &comparison.alignment.clone().moves {
                if self.learned.slots.ordered.remove(&moved.list.slot) {
                    comparison = self.compare_with_variant(position, variant)?;
                }
            }

            for change in &comparison.alignment.changes {
                let words = || change.words(&comparison.model.output, &comparison.actual.output);
                if change.kind == ChangeKind::Words && !words().any(|word| word.field.is_exact) {
                    words().for_each(|word| self.learned.add_varied(word));
                } else {
                    comparison.wrong.push(change.clone());
                }
            }
            if comparison.differs() {
                return Err(self.explain_disagreement(&comparison, variant)?);
            }
        }
        Ok(())
    }

    fn learn_constant(&mut self, positions: &[Position]) -> Result<(), Verdict> {
        for position in positions {
            let output = self.reading_at(position)?.output;
            let Learned { slots, varied, constant, constant_forms, .. } = &mut self.learned;

            // Only in varying fields can a constant be mistaken for a generated word.
            for word in output.words.iter().filter(|word| slots.varying.contains(&word.field.slot))
            {
                if !word.form.is_punctuation() && !varied.contains(&with_place(word)) {
                    constant.insert(with_place(word));
                    constant_forms.entry(word.field.slot).or_default().insert(word.form);
                }
            }
        }
        Ok(())
    }

    /// Fails if a case differs only in fields whose values the variants move between rows.
    ///
    /// If a request takes a random seat, each run changes another row. No word is generated there,
    /// and three variants cannot show all the right results.
    pub(crate) fn check_rows_are_stable(&self, case: &Comparison) -> Result<(), Verdict> {
        if !is_permutation(case) {
            return Ok(());
        }

        for variant in VARIANTS {
            let mut other = self.compare_with_variant(&case.position, variant)?;
            let wrong_slots: BTreeSet<u64> =
                case.wrong_words().map(|word| word.field.slot).collect();
            other.wrong.clone_from(&other.alignment.changes);
            other.wrong.retain(|change| {
                let words = other.model.output.words_of(&change.model);
                words.iter().any(|word| wrong_slots.contains(&word.field.slot))
            });

            if is_permutation(&other) {
                return Err(self.explain_disagreement(&other, variant)?);
            }
        }
        Ok(())
    }

    pub(crate) fn compare_with_variant(
        &self,
        position: &Position,
        variant: u32,
    ) -> Result<Comparison, Verdict> {
        self.compare(position.clone(), self.reading_at(&position.in_variant(variant))?)
    }
}

/// Returns whether two results differ, although each wrong field has the same words in both.
fn is_permutation(comparison: &Comparison) -> bool {
    let slots: BTreeSet<u64> = comparison.wrong_words().map(|word| word.field.slot).collect();
    let sorted = |words: &[Word]| {
        let words = words.iter().filter(|word| slots.contains(&word.field.slot));
        let mut hashes: Vec<u64> = words.map(with_place).collect();
        hashes.sort_unstable();
        hashes
    };

    !slots.is_empty()
        && sorted(&comparison.model.output.words) == sorted(&comparison.actual.output.words)
}

fn with_place(word: &Word) -> u64 {
    hash((word.field.slot, word.offset, word.hash))
}
