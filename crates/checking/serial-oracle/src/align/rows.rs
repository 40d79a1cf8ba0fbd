//! Pairs the rows of two lists, whose orders may differ.
//!
//! Equal rows are paired first, and then the most similar ones. That takes quadratic time, so as
//! long as many rows are left, cheaper passes come before it. They pair:
//!
//! 1. Rows that are equal apart from words that the other list lacks, such as random codes.
//! 2. Rows that are equal apart from ids and times.
//! 3. The rest, in their order.

use super::Aligner;
use crate::output::words::Form;
use crate::output::{Kind, Output, Tree, Word, hash};
use rustc_hash::{FxHashMap, FxHashSet};
use std::collections::{BTreeSet, VecDeque};
use std::mem::discriminant;

/// The most rows of a list that are paired by similarity.
const MAX_SIMILAR: usize = 64;

/// How strongly a differing word says that two rows are different ones. Concurrent requests can
/// swap their ids, so a name must outweigh those.
mod weight {
    pub(super) const FORM: u64 = 1;
    pub(super) const TIME: u64 = 1;
    pub(super) const OWN_ID: u64 = 2;
    pub(super) const GENERATED: u64 = 8;
    pub(super) const REFERENCE: u64 = 64;
    pub(super) const DATA: u64 = 1024;
}

/// A row that has no partner yet.
#[derive(Clone, Copy)]
struct Row<'a> {
    output: &'a Output,
    tree: &'a Tree,
    index: usize,
}

struct Pairing<'a> {
    model: Vec<Row<'a>>,
    actual: Vec<Row<'a>>,
    /// For each row of the model, the index of an actual one.
    partners: &'a mut [Option<usize>],
}

/// What the similarity of two rows depends on.
struct Profile {
    /// The total weight of each word, both alone and with its key.
    weights: FxHashMap<u64, u64>,
    total_time: i64,
}

impl Aligner<'_> {
    /// Finds partners for the model's rows that have none, as long as actual rows are left.
    pub(super) fn pair_rows(
        &self,
        model: &[Tree],
        actual: &[Tree],
        partners: &mut [Option<usize>],
    ) {
        let model = rows(self.model, model);
        let mut pairing = Pairing { model, actual: rows(self.actual, actual), partners };
        pairing.drop_paired();
        pairing.pair_equal(|row| row.fingerprint(&|_| true));

        if pairing.has_many_rows() {
            let shared = &vocabulary(&pairing.model) & &vocabulary(&pairing.actual);
            // Of two rows that differ only in their expiry, the earlier stands for the earlier.
            pairing.model.sort_by_cached_key(Row::total_time);
            pairing.actual.sort_by_cached_key(Row::total_time);
            pairing.pair_equal(|row| row.fingerprint(&|word| shared.contains(&word.hash)));
        }
        if pairing.has_many_rows() {
            let is_data = |word: &Word| word.id.is_none() && word.form.placeholder().is_none();
            pairing.pair_equal(|row| row.fingerprint(&is_data));
        }
        if pairing.has_many_rows() {
            pairing.pair_equal(|row| hash(discriminant(&row.tree.kind)));
        } else {
            pairing.pair_similar(|word| self.weight(word));
        }
    }

    /// Returns whether two lists have the same data at each position.
    pub(super) fn have_same_outline(&self, model: &[Tree], actual: &[Tree]) -> bool {
        let outline = |row: Row<'_>| row.fingerprint(&|word| self.weight(word) == weight::DATA);
        let model = rows(self.model, model).into_iter().map(outline);
        model.eq(rows(self.actual, actual).into_iter().map(outline))
    }

    /// Returns whether the rows that both lists have exactly once are in different orders.
    pub(super) fn moves_unchanged_row(&self, model: &[Tree], actual: &[Tree]) -> bool {
        let lists = [rows(self.model, model), rows(self.actual, actual)];
        let outline = |row: &Row<'_>| row.fingerprint(&|word| !self.may_vary(word));
        let lists = lists.map(|rows| Vec::from_iter(rows.iter().map(outline)));

        let mut counts = FxHashMap::<u64, [usize; 2]>::default();
        for (side, list) in lists.iter().enumerate() {
            list.iter().for_each(|row| counts.entry(*row).or_default()[side] += 1);
        }

        let [model, actual] =
            lists.map(|list| list.into_iter().filter(|row| counts[row] == [1, 1]));
        model.ne(actual)
    }

    fn weight(&self, word: &Word) -> u64 {
        match &word.id {
            Some(id) if id.is_own() => weight::OWN_ID,
            Some(_) => weight::REFERENCE,
            None if word.form == Form::Time => weight::TIME,
            None if self.may_vary(word) => weight::GENERATED,
            None if word.form == Form::Integer && !word.is_whole_value => weight::REFERENCE,
            None => weight::DATA,
        }
    }
}

impl Pairing<'_> {
    fn has_many_rows(&self) -> bool {
        self.model.len().max(self.actual.len()) > MAX_SIMILAR
    }

    fn drop_paired(&mut self) {
        let taken: BTreeSet<usize> = self.partners.iter().flatten().copied().collect();
        self.model.retain(|row| self.partners[row.index].is_none());
        self.actual.retain(|row| !taken.contains(&row.index));
    }

    /// Pairs the rows with equal keys, each with the first that is free.
    fn pair_equal(&mut self, key: impl Fn(&Row<'_>) -> u64) {
        if self.model.is_empty() || self.actual.is_empty() {
            return;
        }

        let mut free = FxHashMap::<u64, VecDeque<usize>>::default();
        for row in &self.actual {
            free.entry(key(row)).or_default().push_back(row.index);
        }
        for row in &self.model {
            self.partners[row.index] = free.get_mut(&key(row)).and_then(VecDeque::pop_front);
        }
        self.drop_paired();
    }

    fn pair_similar(self, weight: impl Fn(&Word) -> u64) {
        // A word that the other list lacks is equally far from all its rows. If it counted, a short
        // row would be nearer to any other short row than to its own partner.
        let shared = &vocabulary(&self.model) & &vocabulary(&self.actual);
        let weight = |word: &Word| if shared.contains(&word.hash) { weight(word) } else { 0 };

        let profiles: Vec<Profile> = self.actual.iter().map(|row| row.profile(weight)).collect();
        let mut candidates = BTreeSet::new();
        for model in &self.model {
            let profile = model.profile(weight);
            for (actual, other) in self.actual.iter().zip(&profiles) {
                if discriminant(&model.tree.kind) == discriminant(&actual.tree.kind) {
                    candidates.insert((profile.distance(other), model.index, actual.index));
                }
            }
        }

        let mut taken = BTreeSet::new();
        for (_distance, model, actual) in candidates {
            if self.partners[model].is_none() && taken.insert(actual) {
                self.partners[model] = Some(actual);
            }
        }
    }
}

impl Row<'_> {
    fn words(&self) -> &[Word] {
        self.output.words_of(&self.tree.span)
    }

    /// Hashes the row's structure and the words that count. Inner lists may be in any order.
    fn fingerprint(&self, counts: &dyn Fn(&Word) -> bool) -> u64 {
        let children = self.tree.children.iter().map(|tree| Row { tree, ..*self });
        let mut parts: Vec<u64> = children.map(|child| child.fingerprint(counts)).collect();

        match self.tree.kind {
            Kind::Text | Kind::String => {
                let blank = |word: &Word| u64::from(word.form == Form::Time);
                let words = self.words().iter();
                parts.extend(words.map(|word| if counts(word) { word.hash } else { blank(word) }));
            }
            Kind::Object | Kind::List(_) | Kind::Documents(_) => parts.sort_unstable(),
            Kind::Entry | Kind::Tuple => {}
        }
        hash((discriminant(&self.tree.kind), parts))
    }

    fn total_time(&self) -> i64 {
        let times = self.words().iter().filter_map(|word| self.output.time_of(word));
        times.map(|time| time.seconds).sum()
    }

    fn profile(&self, weight: impl Fn(&Word) -> u64) -> Profile {
        let mut weights = FxHashMap::default();
        for word in self.words().iter().filter(|word| !word.form.is_punctuation()) {
            for feature in [word.hash, hash((word.hash, &word.field.key))] {
                *weights.entry(feature).or_default() += weight(word);
            }
            // If nothing else decides, a UUID stands for a UUID.
            weights.insert(hash((word.field.slot, word.form.placeholder())), weight::FORM);
        }
        Profile { weights, total_time: self.total_time() }
    }
}

impl Profile {
    fn distance(&self, other: &Self) -> u64 {
        // Times that are days apart belong to different rows, but some seconds mean nothing.
        let minutes_apart = self.total_time.abs_diff(other.total_time) / 60;
        let time = weight::GENERATED * u64::from((minutes_apart + 1).ilog2());
        self.surplus(other) + other.surplus(self) + time
    }

    /// Returns the weight of the words that the other row lacks.
    fn surplus(&self, other: &Self) -> u64 {
        let others = |feature| other.weights.get(feature).copied().unwrap_or(0);
        self.weights.iter().map(|(feature, weight)| weight.saturating_sub(others(feature))).sum()
    }
}

fn rows<'a>(output: &'a Output, trees: &'a [Tree]) -> Vec<Row<'a>> {
    trees.iter().enumerate().map(|(index, tree)| Row { output, tree, index }).collect()
}

fn vocabulary(rows: &[Row<'_>]) -> FxHashSet<u64> {
    rows.iter().flat_map(Row::words).map(|word| word.hash).collect()
}
