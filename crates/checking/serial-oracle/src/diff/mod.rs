//! Formats outputs, and the differences between two.
//!
//! A diff shows whole *rows*, because a single value is hard to understand without the rest of its
//! row. A row is a line, or an item of an outermost list. Generated words appear as placeholders,
//! such as `<time>`, unless they are what is wrong.

mod abridge;

use crate::align::{Change, ChangeKind};
use crate::comparison::Comparison;
use crate::learning::Learned;
use crate::output::words::Form;
use crate::output::{Kind, Output, Span, Tree, Word, is_read};
use checkers::message::one_line;
use std::collections::{BTreeMap, BTreeSet};

/// The most rows on each side of a diff.
const MAX_ROWS: usize = 6;
/// A diff shows the unchanged rows only if there are at most this many.
const MAX_UNCHANGED_ROWS: usize = MAX_ROWS / 2;
/// In a row with more bytes, a changed value is hard to see, so it also gets a line of its own.
const LONG_ROW: usize = 100;

/// One of the two outputs of a diff.
pub(crate) struct Side<'a> {
    output: &'a Output,
    learned: &'a Learned,
    /// The bytes that differ, and those at which something is missing.
    changed: BTreeSet<usize>,
    /// The wrong words, which keep their own text.
    wrong_words: BTreeSet<usize>,
    /// The slots of the other side's lists of plain values. If one is empty here, it must still
    /// appear within its row.
    plain_lists: BTreeSet<u64>,
}

struct Row<'a> {
    /// The keys that lead to its list, as in `orders: `.
    label: String,
    /// The row itself, or the entries of an object that are no lists of rows.
    parts: Vec<&'a Tree>,
}

pub(crate) struct Diff<'a> {
    comparison: &'a Comparison,
    model: Side<'a>,
    actual: Side<'a>,
}

impl<'a> Side<'a> {
    pub(crate) fn new(output: &'a Output, learned: &'a Learned) -> Self {
        Self {
            output,
            learned,
            changed: BTreeSet::new(),
            wrong_words: BTreeSet::new(),
            plain_lists: BTreeSet::new(),
        }
    }

    /// Formats the whole output, beginning with its status.
    pub(crate) fn text(&self) -> String {
        let head = self.output.failure.as_ref().unwrap_or(&self.output.head);
        format!("{head}{}", self.format(&self.output.root.span).trim_end())
    }

    fn mark(&mut self, kind: ChangeKind, span: &Span) {
        self.changed.insert(span.bytes.start);
        self.changed.extend(self.output.words_of(span).iter().map(|word| word.bytes.start));
        if kind == ChangeKind::Words {
            self.wrong_words.extend(span.words.clone());
        }
    }

    fn format(&self, span: &Span) -> String {
        let source = &self.output.text;
        let mut text = String::new();
        let mut done = span.bytes.start;
        for (index, word) in span.words.clone().zip(self.output.words_of(span)) {
            let Some(placeholder) = self.learned.placeholder(word) else { continue };
            if self.wrong_words.contains(&index) {
                continue;
            }

            // Without quotes, a placeholder cannot be mistaken for a string.
            let before = &source[done..word.bytes.start];
            let is_quoted = word.is_whole_value
                && before.ends_with('"')
                && source[word.bytes.end..span.bytes.end].starts_with('"');
            text.extend([&before[..before.len() - usize::from(is_quoted)], placeholder]);
            done = word.bytes.end + usize::from(is_quoted);
        }
        text + &source[done..span.bytes.end]
    }

    fn format_row(&self, row: &Row<'_>, distinguishing: &BTreeSet<u64>) -> String {
        let parts: Vec<String> = row.parts.iter().map(|part| self.format(&part.span)).collect();
        match row.parts[0].kind {
            _ if parts.concat().len() > abridge::WIDTH => {
                row.label.clone() + &self.abridge(row, distinguishing)
            }
            Kind::Entry => format!("{}{{{}}}", row.label, parts.join(", ")),
            _ => format!("{}{}", row.label, parts.concat()),
        }
    }

    fn rows(&self, are_changed: bool) -> Vec<Row<'a>> {
        let mut rows = Vec::new();
        self.add_rows(&self.output.root, "", &mut rows);

        let is_changed = |part: &&Tree| {
            let bytes = &part.span.bytes;
            self.changed.range(bytes.start..=bytes.end).next().is_some()
        };
        rows.retain(|row| row.parts.iter().any(is_changed) == are_changed);
        rows
    }

    /// `{"count": 1, "orders": [{"total": 5}]}` gives `{"count": 1}` and `orders: {"total": 5}`.
    fn add_rows(&self, tree: &'a Tree, label: &str, rows: &mut Vec<Row<'a>>) {
        let row = |parts| Row { label: label.to_owned(), parts };
        let has_own_rows =
            |entry: &Tree| self.has_rows(&entry.children[1]) || is_read(&self.key_of(entry));

        match tree.kind {
            Kind::Documents(_) => {
                for document in &tree.children {
                    self.add_rows(document, label, rows);
                }
            }
            Kind::List(_) => rows.extend(tree.children.iter().map(|item| row(vec![item]))),
            Kind::Object if tree.children.iter().any(has_own_rows) => {
                let (lists, plain): (Vec<_>, Vec<_>) =
                    tree.children.iter().partition(|entry| has_own_rows(entry));
                if !plain.is_empty() {
                    rows.push(row(plain));
                }

                for entry in lists {
                    let label = format!("{label}{}: ", self.key_of(entry));
                    self.add_rows(&entry.children[1], &label, rows);
                }
            }
            _ => rows.push(row(vec![tree])),
        }
    }

    /// Returns whether a value is lines, a list of records, or an object that contains those.
    fn has_rows(&self, tree: &Tree) -> bool {
        match &tree.kind {
            Kind::Documents(_) => true,
            Kind::List(field) if tree.children.is_empty() => {
                !self.plain_lists.contains(&field.slot)
            }
            Kind::List(_) => tree.children.iter().all(is_record),
            Kind::Object => tree.children.iter().any(|entry| self.has_rows(&entry.children[1])),
            _ => false,
        }
    }

    fn key_of(&self, entry: &Tree) -> String {
        self.format(&entry.children[0].span).trim_matches('"').to_owned()
    }

    fn signed_lines(
        &self,
        sign: char,
        rows: &[Row<'_>],
        distinguishing: &BTreeSet<u64>,
    ) -> Vec<String> {
        let shown = rows.iter().take(MAX_ROWS);
        let mut lines: Vec<_> =
            shown.map(|row| format!("{sign} {}", self.format_row(row, distinguishing))).collect();
        if rows.len() > MAX_ROWS {
            lines.push(format!("{sign} … {} rows in all", rows.len()));
        }
        lines
    }

    /// Formats the unchanged rows, if there are few. They often show why the rest is wrong: an
    /// extra charge is clearly a duplicate when the first charge stands next to it.
    fn unchanged_lines(&self) -> Vec<String> {
        let rows = self.rows(false);
        if rows.len() > MAX_UNCHANGED_ROWS {
            return Vec::new();
        }

        let mut lines = self.signed_lines(' ', &rows, &BTreeSet::new());
        lines.retain(|line| line.len() <= LONG_ROW);
        lines
    }

    /// Names the line of HTML that has a word by its first fixed words, as in `<p comments p>`.
    fn html_line(&self, word: &Word) -> Option<String> {
        const MAX_WORDS: usize = 6;
        let Output { text, words, rows, .. } = self.output;
        let own = &words[rows.get(word.row)?.clone()];
        let first = &own.first()?.bytes;
        if !text.as_bytes()[first.start.saturating_sub(2)..first.end].contains(&b'<') {
            return None;
        }

        let fixed = own
            .iter()
            .filter(|other| other.form == Form::Plain && self.learned.placeholder(other).is_none())
            .map(|other| self.output.spell(other))
            .filter(|word| word.chars().all(char::is_alphabetic));
        Some(format!("<{}>", Vec::from_iter(fixed.take(MAX_WORDS)).join(" ")))
    }

    /// Maps the path of each value in the changed rows to its key.
    fn fields_of_changed_rows(&self) -> BTreeMap<&'a str, &'a str> {
        let parts = self.rows(true).into_iter().flat_map(|row| row.parts);
        let words = parts.flat_map(|part| self.output.words_of(&part.span));
        let fields = words.map(|word| &*word.field).filter(|field| !field.is_key);
        fields.map(|field| (field.path.as_str(), field.key.as_str())).collect()
    }
}

impl<'a> Diff<'a> {
    pub(crate) fn new(comparison: &'a Comparison, learned: &'a Learned) -> Self {
        let mut model = Side::new(&comparison.model.output, learned);
        let mut actual = Side::new(&comparison.actual.output, learned);
        model.plain_lists = plain_lists(&actual.output.root);
        actual.plain_lists = plain_lists(&model.output.root);

        for change in &comparison.wrong {
            model.mark(change.kind, &change.model);
            actual.mark(change.kind, &change.actual);
        }
        Self { comparison, model, actual }
    }

    pub(crate) fn has(&self, kind: ChangeKind) -> bool {
        self.comparison.wrong.iter().any(|change| change.kind == kind)
    }

    pub(crate) fn has_equal_row_counts(&self) -> bool {
        self.model.rows(true).len() == self.actual.rows(true).len()
    }

    pub(crate) fn has_only_extra_rows(&self) -> bool {
        self.model.rows(true).is_empty() && !self.has(ChangeKind::Head)
    }

    /// Returns the keys of the values that differ, or that only one side has.
    pub(crate) fn keys(&self) -> BTreeSet<String> {
        let mut keys = BTreeSet::new();
        for change in self.comparison.wrong.iter().filter(|change| change.kind != ChangeKind::Order)
        {
            for (side, span) in [(&self.model, &change.model), (&self.actual, &change.actual)] {
                let words = side.output.words_of(span).iter().filter(|word| !word.field.is_key);
                keys.extend(words.map(|word| word.field.key.as_str()));

                // An empty value has no words.
                let empty = side.output.empty_values.range(span.bytes.clone());
                keys.extend(empty.map(|(_, field)| field.key.as_str()));
            }
        }

        let model = self.model.fields_of_changed_rows();
        let actual = self.actual.fields_of_changed_rows();
        for (one, other) in [(&model, &actual), (&actual, &model)] {
            keys.extend(
                one.iter().filter(|(path, _)| !other.contains_key(*path)).map(|(_, key)| key),
            );
        }
        keys.into_iter().map(one_line).collect()
    }

    /// Like [`keys`](Self::keys), but names a value in HTML by its line. A page has few keys, and
    /// `#1` or `href` would stand for most of its values.
    pub(crate) fn precise_keys(&self) -> BTreeSet<String> {
        let mut lines = BTreeSet::new();
        let mut replaced = BTreeSet::new();
        let mut kept = BTreeSet::new();
        for change in &self.comparison.wrong {
            for (side, span) in [(&self.model, &change.model), (&self.actual, &change.actual)] {
                for word in side.output.words_of(span) {
                    let line = side.html_line(word);
                    if line.is_some() { &mut replaced } else { &mut kept }.insert(&word.field.key);
                    lines.extend(line);
                }
            }
        }

        let mut keys = self.keys();
        keys.retain(|key| !replaced.contains(key) || kept.contains(key));
        &keys | &lines
    }

    /// Formats the differences as further lines of a message.
    pub(crate) fn text(&self) -> String {
        let mut lines = Vec::from_iter(self.lines().iter().map(|line| one_line(line)));

        // Shortening can hide a difference, as at the end of a long word.
        let side = |sign| lines.iter().filter_map(move |line| line.strip_prefix(sign));
        if let Some(Change { model, actual, .. }) = self.comparison.wrong.first()
            && side('-').eq(side('+'))
        {
            let [model, actual] = abridge::excerpts([
                (self.model.output, model.bytes.start),
                (self.actual.output, actual.bytes.start),
            ]);
            lines.push("  they first differ here:".to_owned());
            lines.extend([format!("- {model}"), format!("+ {actual}")]);
        }
        lines.iter().map(|line| format!("\n    {line}")).collect()
    }

    fn lines(&self) -> Vec<String> {
        let slots = abridge::distinguishing_slots([self.model.output, self.actual.output]);
        let removed = self.model.signed_lines('-', &self.model.rows(true), &slots);
        let added = self.actual.signed_lines('+', &self.actual.rows(true), &slots);
        if self.has(ChangeKind::Head) || removed.is_empty() && added.is_empty() {
            return vec![format!("- {}", self.model.text()), format!("+ {}", self.actual.text())];
        }

        let has_long_row = |lines: &[String]| lines.iter().any(|line| line.len() > LONG_ROW);
        let needs_values = has_long_row(&removed) && has_long_row(&added);

        let mut lines = [removed, added, self.actual.unchanged_lines()].concat();
        if needs_values {
            let values = self.comparison.wrong.iter().filter_map(|change| self.value_line(change));
            lines.extend(values.take(MAX_ROWS));
        }
        lines
    }

    /// Formats a line such as `state.paid: false instead of true`.
    fn value_line(&self, change: &Change) -> Option<String> {
        let first_word = change.words(self.model.output, self.actual.output).next()?;
        let path = first_word.field.path.trim_end_matches(".*");

        let value = |side: &Side<'_>, span: &Span| match side.format(span) {
            text if text.is_empty() => "nothing".to_owned(),
            text => text,
        };
        let actual = value(&self.actual, &change.actual);
        let model = value(&self.model, &change.model);
        (actual.len() + model.len() <= LONG_ROW)
            .then(|| format!("  {path}: {actual} instead of {model}"))
    }
}

fn is_record(tree: &Tree) -> bool {
    matches!(tree.kind, Kind::Object | Kind::Tuple)
}

/// Returns the slots of the lists within a value that have an item other than a record.
fn plain_lists(tree: &Tree) -> BTreeSet<u64> {
    match &tree.kind {
        Kind::List(field) if !tree.children.iter().all(is_record) => BTreeSet::from([field.slot]),
        _ => tree.children.iter().flat_map(plain_lists).collect(),
    }
}
