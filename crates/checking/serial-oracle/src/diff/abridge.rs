//! Shortens a row that is too wide for a report.
//!
//! Cut at its end, a row with thirty settings would lose its title. So an object keeps the fields
//! that differ, and then those that tell it apart from other rows. A line keeps its start, and the
//! words around its first difference.

use super::{Row, Side};
use crate::output::{Kind, Output, Span, Tree};
use rustc_hash::FxHashMap;
use std::collections::BTreeSet;

/// A row with more bytes is shortened to about this many.
pub(super) const WIDTH: usize = 200;
/// The most characters of one field.
const FIELD_WIDTH: usize = 80;
/// The words of a line that are shown at its start, and before its difference.
const CONTEXT: usize = 16;

/// A value that is no object, with the keys that lead to it within its row.
struct Leaf<'a> {
    keys: String,
    value: &'a Tree,
}

/// Why a field is shown, best reason first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    Differs,
    Distinguishes,
    /// If there is only one row, its texts are the most likely to name it.
    HasText,
    Other,
}

/// Returns the slots of the fields that do not have the same value in all rows.
pub(super) fn distinguishing_slots(outputs: [&Output; 2]) -> BTreeSet<u64> {
    let mut first_values = FxHashMap::default();
    let mut slots = BTreeSet::new();
    for output in outputs {
        let mut pending = vec![&output.root];
        while let Some(tree) = pending.pop() {
            pending.extend(&tree.children);

            let text = output.text_of(&tree.span);
            if tree.children.is_empty()
                && let Some(word) = output.words_of(&tree.span).first()
                && !word.field.is_key
                && *first_values.entry(word.field.slot).or_insert(text) != text
            {
                slots.insert(word.field.slot);
            }
        }
    }
    slots
}

impl Side<'_> {
    pub(super) fn abridge(&self, row: &Row<'_>, distinguishing: &BTreeSet<u64>) -> String {
        if !matches!(row.parts[0].kind, Kind::Object | Kind::Entry) {
            return self.abridge_text(&row.parts[0].span);
        }

        let mut leaves = Vec::new();
        row.parts.iter().for_each(|part| self.add_leaves(part, "", &mut leaves));
        leaves.sort_by_cached_key(|leaf| self.rank(leaf.value, distinguishing));

        let mut fields = Vec::new();
        let mut width = 0;
        for Leaf { keys, value } in &leaves {
            let mut field = format!("{keys:?}: {}", self.format(&value.span));
            if field.chars().count() > FIELD_WIDTH {
                field = format!("{field:.FIELD_WIDTH$}…");
            }

            width += field.len();
            if width > WIDTH && !fields.is_empty() {
                fields.push(format!("… {} more", leaves.len() - fields.len()));
                break;
            }
            fields.push(field);
        }
        format!("{{{}}}", fields.join(", "))
    }

    fn add_leaves<'t>(&self, tree: &'t Tree, keys: &str, leaves: &mut Vec<Leaf<'t>>) {
        match (&tree.kind, &tree.children[..]) {
            (Kind::Entry, [_, value]) => {
                let keys = format!("{keys}.{}", self.key_of(tree));
                self.add_leaves(value, keys.trim_start_matches('.'), leaves);
            }
            (Kind::Object, entries @ [_, ..]) => {
                entries.iter().for_each(|entry| self.add_leaves(entry, keys, leaves));
            }
            _ => leaves.push(Leaf { keys: keys.to_owned(), value: tree }),
        }
    }

    /// Ranks a field. In a row that only one side has, all fields differ, and the second rank
    /// decides.
    fn rank(&self, value: &Tree, distinguishing: &BTreeSet<u64>) -> [Rank; 2] {
        let words = self.output.words_of(&value.span);
        let is_generated = words.iter().any(|word| self.learned.placeholder(word).is_some());
        let is_distinct = words.iter().any(|word| distinguishing.contains(&word.field.slot));
        let differs = self.changed.range(value.span.bytes.clone()).next().is_some();

        let as_name = match value.kind {
            _ if is_generated || words.is_empty() => Rank::Other,
            _ if is_distinct => Rank::Distinguishes,
            Kind::String => Rank::HasText,
            _ => Rank::Other,
        };
        [if differs { Rank::Differs } else { Rank::Other }, as_name]
    }

    fn abridge_text(&self, span: &Span) -> String {
        let Span { words, bytes } = span;
        let first_wrong = self.wrong_words.range(words.clone()).next();
        let Some(wrong) = first_wrong.filter(|wrong| **wrong > words.start + 2 * CONTEXT) else {
            return self.format(span);
        };

        let byte_of = |word: usize| self.output.words[word].bytes.start;
        let gap = words.start + CONTEXT..wrong - CONTEXT;
        let start = Span { words: words.start..gap.start, bytes: bytes.start..byte_of(gap.start) };
        let rest = Span { words: gap.end..words.end, bytes: byte_of(gap.end)..bytes.end };
        format!("{} … {}", self.format(&start), self.format(&rest))
    }
}
