//! Aligns two outputs: pairs their rows and their words, and lists what differs.
//!
//! This is the oracle's only diff, and it has three uses. Against a *variant* of the same serial
//! run, it shows which words are generated. Against an earlier state, it shows what a request has
//! changed. Against a case, it finds the differences that need an excuse.
//!
//! Every difference is listed, whatever it looks like. A poor pairing of rows thus lists too much,
//! and never too little.

mod rows;
mod texts;

use crate::output::words::Form;
use crate::output::{Field, Kind, Output, Span, Tree, Word};
use rustc_hash::FxHashSet;
use std::collections::{BTreeMap, BTreeSet};
use std::mem::discriminant;
use std::ops::Range;
use std::rc::Rc;

/// What the serial runs have shown about fields, each of which is known by its slot.
#[derive(Clone, Debug, Default)]
pub(crate) struct Slots {
    /// The fields in which some word has differed between variants.
    pub(crate) varying: FxHashSet<u64>,
    /// The lists whose order is compared, because a request changes it.
    pub(crate) ordered: BTreeSet<u64>,
}

/// How an *actual* output differs from a *model*.
#[derive(Default)]
pub(crate) struct Alignment {
    pub(crate) changes: Vec<Change>,
    /// The lists whose items are paired in another order, whether or not that is a change.
    pub(crate) moves: Vec<Move>,
    /// The pairs of values in varying fields that have no separator, whether or not they differ.
    pub(crate) tokens: Vec<Change>,
    /// What has become of each word of the model.
    counterparts: Vec<Counterpart>,
    /// The model's bytes in the changes that add or remove a separator, such as a space.
    respaced: BTreeSet<usize>,
}

#[derive(Clone)]
pub(crate) struct Change {
    pub(crate) kind: ChangeKind,
    pub(crate) model: Span,
    pub(crate) actual: Span,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum ChangeKind {
    /// The status or the outcome differs. The bodies are then not aligned.
    Head,
    /// A row or a field is missing or extra, or a value has another type.
    Structure,
    /// An ordered list has another order.
    Order,
    /// Some adjacent words differ. Only this kind can have an excuse.
    Words,
}

pub(crate) struct Move {
    pub(crate) list: Rc<Field>,
    /// Whether the order of rows that are otherwise equal differs. It means little that a changed
    /// row has moved: PostgreSQL returns an updated row last.
    pub(crate) moves_unchanged_row: bool,
}

#[derive(Clone, Copy)]
enum Counterpart {
    Missing,
    /// The index of an equal word of the actual output.
    Equal(usize),
    /// The index of a change of words.
    Changed(usize),
}

struct Aligner<'a> {
    model: &'a Output,
    actual: &'a Output,
    slots: &'a Slots,
    alignment: Alignment,
}

impl Change {
    /// Returns the indices in the model and the actual output, if one word replaces one other.
    pub(crate) fn single_words(&self) -> Option<[usize; 2]> {
        let is_single = self.model.words.len() == 1 && self.actual.words.len() == 1;
        (self.kind == ChangeKind::Words && is_single)
            .then_some([self.model.words.start, self.actual.words.start])
    }

    /// Iterates over the words on both sides.
    pub(crate) fn words<'a>(
        &self,
        model: &'a Output,
        actual: &'a Output,
    ) -> impl Iterator<Item = &'a Word> {
        model.words_of(&self.model).iter().chain(actual.words_of(&self.actual))
    }
}

impl Alignment {
    pub(crate) fn new(model: &Output, actual: &Output, slots: &Slots) -> Self {
        let counterparts = vec![Counterpart::Missing; model.words.len()];
        let alignment = Self { counterparts, ..Self::default() };

        let mut aligner = Aligner { model, actual, slots, alignment };
        if model.head == actual.head {
            aligner.align(&model.root, &actual.root);
        } else {
            aligner.report(ChangeKind::Head, &model.root.span, &actual.root.span);
        }
        aligner.alignment
    }

    /// Returns the change of words that includes a word of the model.
    pub(crate) fn change_at(&self, word: usize) -> Option<&Change> {
        match self.counterparts.get(word)? {
            Counterpart::Changed(index) => Some(&self.changes[*index]),
            Counterpart::Equal(_) | Counterpart::Missing => None,
        }
    }

    /// Returns whether a separator is added or removed in a span of the model, or right beside it.
    pub(crate) fn has_respacing(&self, span: &Span) -> bool {
        let nearby = span.bytes.start.saturating_sub(1)..=span.bytes.end + 1;
        self.respaced.range(nearby).next().is_some()
    }

    /// Returns the one word of the actual output that stands for a word of the model.
    pub(crate) fn partner(&self, word: usize) -> Option<usize> {
        match self.counterparts[word] {
            Counterpart::Equal(partner) => Some(partner),
            _ => self.change_at(word)?.single_words().map(|[_, partner]| partner),
        }
    }
}

impl Aligner<'_> {
    fn report(&mut self, kind: ChangeKind, model: &Span, actual: &Span) {
        let Alignment { changes, counterparts, respaced, .. } = &mut self.alignment;
        let change = Change { kind, model: model.clone(), actual: actual.clone() };

        if kind == ChangeKind::Words {
            counterparts[model.words.clone()].fill(Counterpart::Changed(changes.len()));
            if change.words(self.model, self.actual).any(|word| word.form == Form::Separator) {
                respaced.extend(model.bytes.start..=model.bytes.end);
            }
        }
        changes.push(change);
    }

    fn align(&mut self, model: &Tree, actual: &Tree) {
        if discriminant(&model.kind) != discriminant(&actual.kind) {
            return self.report(ChangeKind::Structure, &model.span, &actual.span);
        }

        let has_same_len = model.children.len() == actual.children.len();
        let looks_equal = self.model.text_of(&model.span) == self.actual.text_of(&actual.span);
        match &model.kind {
            Kind::Text | Kind::String => self.align_texts(&model.span, &actual.span),
            _ if has_same_len && looks_equal => self.align_in_order(model, actual),
            Kind::Entry | Kind::Tuple if has_same_len => self.align_in_order(model, actual),
            Kind::Entry | Kind::Tuple => {
                self.report(ChangeKind::Structure, &model.span, &actual.span);
            }
            Kind::Object => self.align_objects(model, actual),
            Kind::List(list) | Kind::Documents(list) => self.align_lists(list, model, actual),
        }
    }

    fn align_in_order(&mut self, model: &Tree, actual: &Tree) {
        for (model, actual) in model.children.iter().zip(&actual.children) {
            self.align(model, actual);
        }
    }

    /// Pairs entries by their keys. Those with generated keys are paired like the rows of a list.
    fn align_objects(&mut self, model: &Tree, actual: &Tree) {
        let mut by_key = BTreeMap::new();
        for (index, entry) in actual.children.iter().enumerate() {
            by_key.insert(self.actual.text_of(&entry.children[0].span), index);
        }

        let mut partners = Vec::new();
        for entry in &model.children {
            let key = &entry.children[0].span;
            let may_be_generated = self.model.words_of(key).iter().any(|word| self.may_vary(word));
            let partner = by_key.remove(self.model.text_of(key));
            partners.push(partner.filter(|_| !may_be_generated));
        }

        self.pair_rows(&model.children, &actual.children, &mut partners);
        self.align_partners(model, actual, &partners);
    }

    fn align_lists(&mut self, list: &Rc<Field>, model: &Tree, actual: &Tree) {
        let is_ordered = list.is_exact || self.slots.ordered.contains(&list.slot);
        if is_ordered && self.have_same_outline(&model.children, &actual.children) {
            return self.align_in_order(model, actual);
        }

        let mut partners = vec![None; model.children.len()];
        self.pair_rows(&model.children, &actual.children, &mut partners);
        self.align_partners(model, actual, &partners);
        if partners.iter().flatten().is_sorted() {
            return;
        }

        let moves_unchanged_row = self.moves_unchanged_row(&model.children, &actual.children);
        self.alignment.moves.push(Move { list: list.clone(), moves_unchanged_row });
        if is_ordered {
            self.report_order(model, actual, &partners);
        }
    }

    /// Reports each row that has moved, with the row that has taken its place.
    fn report_order(&mut self, model: &Tree, actual: &Tree, partners: &[Option<usize>]) {
        let sorted: BTreeSet<usize> = partners.iter().flatten().copied().collect();
        let paired = model.children.iter().zip(partners).filter(|(_, partner)| partner.is_some());

        for ((row, partner), in_order) in paired.zip(sorted) {
            if *partner != Some(in_order) {
                self.report(ChangeKind::Order, &row.span, &actual.children[in_order].span);
            }
        }
    }

    /// Aligns each child of the model with its partner, and reports the children that have none.
    fn align_partners(&mut self, model: &Tree, actual: &Tree, partners: &[Option<usize>]) {
        let mut is_paired = vec![false; actual.children.len()];
        for (child, partner) in model.children.iter().zip(partners) {
            if let Some(partner) = *partner {
                is_paired[partner] = true;
                self.align(child, &actual.children[partner]);
            } else {
                self.report(ChangeKind::Structure, &child.span, &start_of(&actual.span));
            }
        }

        for (child, _) in actual.children.iter().zip(is_paired).filter(|(_, paired)| !paired) {
            self.report(ChangeKind::Structure, &start_of(&model.span), &child.span);
        }
    }

    fn align_texts(&mut self, model: &Span, actual: &Span) {
        let words = self.model.words_of(model);
        if words.first().is_some_and(|word| self.slots.varying.contains(&word.field.slot))
            && words.iter().all(|word| word.form != Form::Separator)
        {
            let model = part_of(self.model, model, 0..model.words.len());
            let actual = part_of(self.actual, actual, 0..actual.words.len());
            self.alignment.tokens.push(Change { kind: ChangeKind::Words, model, actual });
        }

        let stretches = texts::diff(self.model.words_of(model), self.actual.words_of(actual));

        for stretch in stretches {
            let model = part_of(self.model, model, stretch.model);
            let actual = part_of(self.actual, actual, stretch.actual);
            if self.model.text_of(&model) == self.actual.text_of(&actual) {
                for (word, partner) in model.words.zip(actual.words) {
                    self.alignment.counterparts[word] = Counterpart::Equal(partner);
                }
            } else {
                self.report(ChangeKind::Words, &model, &actual);
            }
        }
    }

    /// Guesses whether a word is generated. That only guides the pairing.
    fn may_vary(&self, word: &Word) -> bool {
        word.form.placeholder().is_some() || self.slots.varying.contains(&word.field.slot)
    }
}

/// Returns the span of some of a text's words.
fn part_of(output: &Output, text: &Span, part: Range<usize>) -> Span {
    let all = output.words_of(text);
    let text_end = all.last().map_or(text.bytes.start, |last| last.bytes.end);
    let byte_of = |index: usize| all.get(index).map_or(text_end, |word| word.bytes.start);

    let words = text.words.start + part.start..text.words.start + part.end;
    Span { words, bytes: byte_of(part.start)..byte_of(part.end) }
}

fn start_of(span: &Span) -> Span {
    Span { words: span.words.start..span.words.start, bytes: span.bytes.start..span.bytes.start }
}
