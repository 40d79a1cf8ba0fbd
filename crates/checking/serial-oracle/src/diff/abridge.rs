//! Shortens a row that is too wide for a report.
//!
//! Cut at its end, a row with thirty settings would lose its title. So an object keeps the fields
//! that differ, and then those that tell it apart from other rows. A list within it keeps its
//! length and its changed items. A line keeps its start, and the words around its first difference.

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
        if row.parts[0].children.is_empty() {
            return self.abridge_text(&row.parts[0].span);
        }

        let mut leaves = Vec::new();
        row.parts.iter().for_each(|part| self.add_leaves(part, "", &mut leaves));
        leaves.sort_by_cached_key(|leaf| self.rank(leaf.value, distinguishing));

        let mut fields = Vec::new();
        let mut width = 0;
        for Leaf { keys, value } in &leaves {
            let mut text = self.format(&value.span);
            if text.chars().count() > FIELD_WIDTH {
                text = match &value.children[..] {
                    [] => format!("{:.WIDTH$}", self.abridge_text(&value.span)),
                    items => format!("[… {} in all]", items.len()),
                };
            }
            if text.chars().count() > FIELD_WIDTH && !self.differs(value) {
                text = format!("{text:.FIELD_WIDTH$}…");
            }
            let field = format!("{keys:?}: {text}");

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
            (_, items) => {
                leaves.push(Leaf { keys: keys.to_owned(), value: tree });

                let is_long = self.format(&tree.span).chars().count() > FIELD_WIDTH;
                for (index, item) in items.iter().enumerate().filter(|_| is_long) {
                    if self.differs(item) {
                        self.add_leaves(item, &format!("{keys}[{index}]"), leaves);
                    }
                }
            }
        }
    }

    fn differs(&self, value: &Tree) -> bool {
        self.changed.range(value.span.bytes.clone()).next().is_some()
    }

    /// Ranks a field. In a row that only one side has, all fields differ, and the second rank
    /// decides.
    fn rank(&self, value: &Tree, distinguishing: &BTreeSet<u64>) -> [Rank; 2] {
        let words = self.output.words_of(&value.span);
        let is_generated = words.iter().any(|word| self.learned.placeholder(word).is_some());
        let is_distinct = words.iter().any(|word| distinguishing.contains(&word.field.slot));

        let as_name = match value.kind {
            _ if is_generated || words.is_empty() => Rank::Other,
            _ if is_distinct => Rank::Distinguishes,
            Kind::String => Rank::HasText,
            _ => Rank::Other,
        };
        [if self.differs(value) { Rank::Differs } else { Rank::Other }, as_name]
    }

    fn abridge_text(&self, span: &Span) -> String {
        let Span { words, bytes } = span;
        let first_byte = self.changed.range(bytes.start..=bytes.end).next().unwrap_or(&bytes.start);
        let before =
            self.output.words_of(span).partition_point(|word| word.bytes.start < *first_byte);
        if before <= 2 * CONTEXT {
            return self.format(span);
        }

        let byte_of = |word: usize| self.output.words[word].bytes.start;
        let gap = words.start + CONTEXT..words.start + before - CONTEXT;
        let start = Span { words: words.start..gap.start, bytes: bytes.start..byte_of(gap.start) };
        let rest = Span { words: gap.end..words.end, bytes: byte_of(gap.end)..bytes.end };
        format!("{} … {}", self.format(&start), self.format(&rest))
    }
}

/// Returns the texts of two outputs around their first difference from these offsets on.
pub(super) fn excerpts(sides: [(&Output, usize); 2]) -> [String; 2] {
    let [model, actual] = sides.map(|(output, start)| &output.text[start..]);
    let equal = model.chars().zip(actual.chars()).take_while(|(one, other)| one == other).count();

    [model, actual].map(|text| {
        let shown = text.chars().skip(equal.saturating_sub(CONTEXT)).take(FIELD_WIDTH);
        let escape = |c: char| if c.is_control() { c.escape_debug().to_string() } else { c.into() };
        format!("…{}…", String::from_iter(shown.map(escape)))
    })
}
