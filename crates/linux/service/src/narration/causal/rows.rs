//! Fills the trace with the lines that have the best reasons, and summarizes the others.
//!
//! A *row* is a shown line or that summary. A *unit* is shown or hidden as a whole: it is an
//! operation's start together with its end, or else a single line.

use super::opaque::clip_message;
use super::{Chooser, Reason, is_operation};
use crate::narration::exchanges::{Chosen, add_replies};
use explorer::trace::parts::{FxHashMap, LINE_WIDTH, LOG_WIDTH, Line, Row, TIME_WIDTH, clip};
use explorer::trace::plural;
use world::EventKind;
use world::parts::Tag;

/// The maximum length of a trace with decoded requests, unless more lines are decisive.
const MAX_DECODED: usize = 38;
/// The minimum number of lines to select when such a trace is shortened to fit separate replies.
const MIN_DECODED: usize = MAX_DECODED / 2;

/// The kinds of hidden lines, in the order of the summary.
const OPERATION: &str = "operation";
const LOST_WRITE: &str = "lost write";
const LOG_LINE: &str = "log line";
const REQUEST: &str = "request";
const OTHER: &str = "other event";

/// The order in which lines are selected. Smaller values come first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Priority {
    reason: Reason,
    /// The number of lines to the nearest decisive one, or to the end.
    distance: usize,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Unit {
    /// The best priority among its lines.
    priority: Priority,
    lines: Vec<usize>,
}

impl Chooser<'_> {
    /// Returns the trace. Some replies need lines of their own, so this may take several tries.
    pub(super) fn finish(self) -> Vec<Row> {
        let units = self.units();
        if !self.is_decoded {
            return self.rows(&self.select(&units, usize::MAX));
        }

        let limit = MAX_DECODED + self.extra_lines();
        let mut most = limit;
        loop {
            let rows = self.rows(&self.select(&units, most));
            // The summary is one more row.
            let fits = rows.len() <= limit + self.related_lines + 1;
            if fits || most <= MIN_DECODED {
                return rows;
            }
            most -= 1;
        }
    }

    /// Returns all units, most important first.
    fn units(&self) -> Vec<Unit> {
        let end = self.lines.len();
        let mut anchors =
            Vec::from_iter((0..end).filter(|line| self.reasons[*line] == Reason::Decisive));
        anchors.push(end);

        let mut units: Vec<Unit> = Vec::new();
        let mut operations = FxHashMap::default();
        for line in 0..end {
            let next = anchors.partition_point(|anchor| *anchor < line);
            let previous = anchors[next.saturating_sub(1)];
            let distance = line.abs_diff(previous).min(anchors[next] - line);
            let priority = Priority { reason: self.reasons[line], distance };

            let event = self.event(line);
            let mut index = units.len();
            if is_operation(event) {
                index = *operations.entry((event.node, event.origin)).or_insert(index);
            }

            if let Some(unit) = units.get_mut(index) {
                unit.priority = unit.priority.min(priority);
                unit.lines.push(line);
            } else {
                units.push(Unit { priority, lines: vec![line] });
            }
        }

        units.sort();
        units
    }

    /// Returns for each line whether it is shown in a trace of about `most` lines.
    fn select(&self, units: &[Unit], most: usize) -> Vec<bool> {
        let mut is_shown = vec![false; self.lines.len()];
        let mut count = 0;

        for Unit { priority: Priority { reason, .. }, lines } in units {
            let is_required = *reason <= Reason::Election;
            let max_length = reason.max_length(self.is_decoded).min(most);
            if is_required || count + lines.len() <= max_length + self.related_lines {
                count += lines.len();
                for line in lines {
                    is_shown[*line] = true;
                }
            }
        }
        is_shown
    }

    fn rows(&self, is_shown: &[bool]) -> Vec<Row> {
        let (shown, hidden): (Vec<usize>, Vec<usize>) =
            (0..self.lines.len()).partition(|line| is_shown[*line]);

        let mut hidden_by_group = FxHashMap::<usize, Vec<usize>>::default();
        for line in &hidden {
            hidden_by_group.entry(self.groups[*line]).or_default().push(*line);
        }

        let mut chosen = Vec::new();
        for (position, &line) in shown.iter().enumerate() {
            // The first shown line of a group gets the count of its hidden repeats. Except for
            // logs, only repeats before the next shown line count, so that no event seems to move.
            let mut repeats = hidden_by_group.remove(&self.groups[line]).unwrap_or_default();
            if !self.event(line).is_log() {
                let next = shown.get(position + 1).copied().unwrap_or(usize::MAX);
                repeats.retain(|repeat| (line..next).contains(repeat));
            }

            chosen.push(Chosen {
                line: Line { text: self.text(line, &repeats), ..self.lines[line].clone() },
                placed: self.placed[line],
                is_cited: self.reasons[line] == Reason::Cited,
            });
        }

        let mut rows = Vec::from_iter(self.summarize(&hidden).map(Row::Hidden));
        rows.extend(add_replies(&chosen, self.events).into_iter().map(Row::Shown));
        rows
    }

    /// Returns a line's text, cut to its width, with the count of its hidden `repeats`.
    fn text(&self, line: usize, repeats: &[usize]) -> String {
        let text = &self.lines[line].text;
        let count = if repeats.is_empty() {
            String::new()
        } else if repeats.iter().all(|repeat| self.lines[*repeat].text == *text) {
            format!(" (×{})", repeats.len() + 1)
        } else {
            format!(" (and {} similar)", repeats.len())
        };

        let is_opaque = self.is_opaque(line);
        let width = if self.placed[line].is_some() || self.is_decoded && is_opaque {
            usize::MAX
        } else if self.event(line).is_log() {
            LOG_WIDTH
        } else if is_opaque || !count.is_empty() {
            // The end of the line must survive the layout, which adds a time and a machine's name.
            LINE_WIDTH - 2 * TIME_WIDTH - count.len()
        } else {
            LINE_WIDTH
        };

        let clipped = if is_opaque { clip_message(text, width) } else { clip(text, width) };
        clipped + &count
    }

    /// Says how many lines of each kind are hidden, if any are.
    fn summarize(&self, hidden: &[usize]) -> Option<String> {
        let mut counts = Vec::new();
        for kind in [OPERATION, LOST_WRITE, LOG_LINE, REQUEST, OTHER] {
            let count = hidden.iter().filter(|line| self.kind(**line) == Some(kind)).count();
            if count > 0 {
                counts.push(plural(count, kind));
            }
        }
        (!counts.is_empty()).then(|| format!("not shown: {}", counts.join(", ")))
    }

    /// Returns what a hidden line counts as. An operation counts once, at its start.
    fn kind(&self, line: usize) -> Option<&'static str> {
        let event = self.event(line);
        match (event.what, &event.tag) {
            (EventKind::Invoke, _) => Some(OPERATION),
            _ if is_operation(event) => None,
            (_, Some(Tag::Unsynced { kept: false, .. })) => Some(LOST_WRITE),
            (_, Some(Tag::Log)) => Some(LOG_LINE),
            _ if self.placed[line].is_some() => Some(REQUEST),
            _ => Some(OTHER),
        }
    }
}
