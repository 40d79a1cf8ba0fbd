//! The input of a checker: a history's text or parsed lines, and what is assumed about them.

use history::recorded::{Assumptions, Entry, Format, Misread, Recorded, entries};
use std::borrow::Cow;
use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;

/// A history as text or as parsed lines. Text is parsed as a stream, and parsed a second time if it
/// turns out to need normalizing.
pub(crate) enum Lines<'a> {
    Text(Format, Cow<'a, str>),
    Read(Vec<Recorded<'a>>),
}

/// The lines to check, and the assumptions made about them. Parsers take it by value so that the
/// text, which can be as large as the parsed history, is freed before the check.
pub(crate) struct Source<'a> {
    pub(crate) lines: Lines<'a>,
    pub(crate) assumptions: Assumptions,
    /// The order that the user chose, if any.
    pub(crate) order: Option<EventOrder>,
    pub(crate) pass: &'a Pass,
}

/// The source of the order of events.
#[derive(Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum EventOrder {
    Entries,
    Time,
}

/// One pass over a history: the caller's choices, and what the parser reports back.
#[derive(Default)]
pub(crate) struct Pass {
    /// Whether the history comes from a simulation, which may shrink it.
    pub(crate) embedded: bool,
    /// Whether keys name objects even if none repeats.
    pub(crate) keys_are_objects: bool,
    /// Whether the keys of several operations were taken for request ids.
    pub(crate) dropped_keys: Cell<bool>,
    /// A guess that more or fewer operations could change. The embedded check adds it to the
    /// signature of a violation, so that shrinking cannot cross from one reading to another.
    pub(crate) guess: Cell<Option<&'static str>>,
    /// Whether any operation has a time.
    pub(crate) timed: Cell<bool>,
    /// For EDN without `:index` whose times contradict its entries: the order that was not used,
    /// and a copy of the text to check in that order.
    pub(crate) other_order: Cell<Option<(EventOrder, String)>>,
    /// The functions that the checker skipped.
    pub(crate) skipped: RefCell<BTreeSet<String>>,
    /// The completion lines that counted as a success or an observation. Only kept if `embedded`.
    pub(crate) results: RefCell<BTreeSet<usize>>,
}

impl<'a> Source<'a> {
    pub(crate) fn text(
        format: Format,
        text: Cow<'a, str>,
        assumptions: &Assumptions,
        order: Option<EventOrder>,
        pass: &'a Pass,
    ) -> Self {
        Self { lines: Lines::Text(format, text), assumptions: assumptions.clone(), order, pass }
    }

    pub(super) fn format(&self) -> Option<Format> {
        if let Lines::Text(format, _) = self.lines { Some(format) } else { None }
    }

    pub(super) fn entries(&self) -> Box<dyn Iterator<Item = Result<Entry<'_>, Misread>> + '_> {
        match &self.lines {
            Lines::Text(format, text) => entries(*format, text, &self.assumptions),
            Lines::Read(lines) => Box::new(lines.iter().cloned().map(|line| Ok(line.into()))),
        }
    }
}

/// Counts the lines to which an assumption applies.
#[derive(Clone, Copy, Default)]
pub(super) struct Occurrences {
    count: usize,
    first: usize,
}

impl Occurrences {
    pub(super) fn add(&mut self, line: usize) {
        self.first = if self.count == 0 { line } else { self.first.min(line) };
        self.count += 1;
    }

    pub(super) fn any(self) -> bool {
        self.count > 0
    }

    /// Records an assumption, unless no line was counted. `text` builds the note from a phrase such
    /// as "3 reads (the first on line 7)".
    pub(super) fn note(self, notes: &Assumptions, noun: &str, text: impl FnOnce(String) -> String) {
        let Self { count, first } = self;
        notes.note(text(match count {
            0 => return,
            1 => format!("1 {noun} (line {first})"),
            _ => format!("{count} {noun}s (the first on line {first})"),
        }));
    }
}
