//! Lays a trace out: in a column for each machine, or as a list that names each line's machine.
//!
//! A [`Row`] is a line or a summary of hidden lines. Widths count characters.

use super::legend::mentions;
use super::model::{LINE_WIDTH, LOG_WIDTH, Line, Row, TIME_WIDTH};
use super::words::{clip, time};
use crate::run::trace::Trace;
use world::parts::Tag;
use world::{EventKind, TraceEvent};

/// The width of a line without its time.
const TEXT_WIDTH: usize = LINE_WIDTH - TIME_WIDTH;

/// The width to which a time is padded, in columns and in a list.
const COLUMNS_TIME_WIDTH: usize = 8;
const LIST_TIME_WIDTH: usize = 9;

/// The minimum and maximum width of a column. A longer line runs into the next column.
const MIN_COLUMN_WIDTH: usize = 8;
const MAX_COLUMN_WIDTH: usize = 18;

/// The maximum number of log lines between the rows.
pub const MAX_LOGS: usize = 500;

/// Returns the indices of a run's log events.
pub fn log_events(events: &[TraceEvent]) -> Vec<usize> {
    (0..events.len()).filter(|index| events[*index].is_log()).collect()
}

/// The chosen rows of a trace.
pub struct Layout<'a> {
    /// The rows, in order.
    pub rows: &'a [Row],
    /// All events of the run.
    pub events: &'a [TraceEvent],
    /// The name of each machine.
    pub names: &'a [String],
    /// How many of the machines are servers. They come before the clients.
    pub servers: usize,
    /// The log events to insert between the rows, in order.
    pub logs: &'a [usize],
    /// The number of earlier log events that are left out.
    pub omitted_logs: usize,
}

/// The machines that have a column, from left to right.
struct Columns {
    nodes: Vec<usize>,
    width: usize,
}

impl Columns {
    fn offset(&self, line: &Line) -> usize {
        self.width * self.nodes.iter().position(|node| *node == line.node).unwrap_or(0)
    }

    fn fits(&self, line: &Line) -> bool {
        self.offset(line) + line.text.chars().count() <= TEXT_WIDTH
    }
}

impl Layout<'_> {
    /// Returns whether each title fits its column, and each line fits below its title.
    pub(super) fn fits_columns(&self) -> bool {
        let columns = self.columns();
        let mut titles = columns.nodes.iter().map(|node| self.title(*node));
        titles.all(|title| title.chars().count() < columns.width)
            && self.machine_lines().all(|line| columns.fits(line))
    }

    /// Returns the trace in columns, unless they would cut off a message, a write or an invariant.
    pub fn with_whole_messages(&self) -> Trace {
        let is_cut = |line: &Line| {
            let event = &self.events[line.event];
            let is_data = matches!(event.what, EventKind::Send | EventKind::Persist)
                || event.tag == Some(Tag::Claim);
            let length = format!("{}: {}", self.name(line.node), line.text).chars().count();
            is_data && length > TEXT_WIDTH
        };

        if self.machine_lines().any(is_cut) { self.as_list(LINE_WIDTH) } else { self.in_columns() }
    }

    /// Returns the trace in columns. A line that does not fit is right-aligned, after its machine's
    /// name.
    pub(super) fn in_columns(&self) -> Trace {
        let columns = self.columns();
        let width = columns.width;

        let mut header = " ".repeat(TIME_WIDTH);
        header.extend(columns.nodes.iter().map(|node| format!("{:width$}", self.title(*node))));

        self.format_rows(Some(header.trim_end().to_owned()), COLUMNS_TIME_WIDTH, &|time, line| {
            let start = format!("{:TIME_WIDTH$}", format!("{time} "));
            let text = if self.is_heal(line) {
                format!("{time} ── {}", line.text)
            } else if columns.fits(line) {
                format!("{start}{}{}", " ".repeat(columns.offset(line)), line.text)
            } else {
                let room = LINE_WIDTH - start.len();
                format!("{start}{:>room$}", format!("{}: {}", self.name(line.node), line.text))
            };
            vec![clip(&text, LINE_WIDTH)]
        })
    }

    /// Returns the trace as a list, whose lines are wrapped at `line_width`.
    pub fn as_list(&self, line_width: usize) -> Trace {
        let name = |line: &Line| if self.is_heal(line) { "" } else { self.name(line.node) };
        let lengths = self.rows.iter().filter_map(Row::line).map(|line| name(line).chars().count());
        let width = lengths.max().unwrap_or(0);

        self.format_rows(None, LIST_TIME_WIDTH, &|time, line| {
            let start = format!("{time}   {:width$}  ", name(line));
            // A message can hold a whole log, which must not fill the screen.
            let text = clip(&line.text, line_width.saturating_mul(2));
            wrap(&start, text.split(' '), " ", line_width)
        })
    }

    /// Formats the rows and the logs between them. `format_line` gets a line and its padded time.
    fn format_rows(
        &self,
        header: Option<String>,
        time_width: usize,
        format_line: &dyn Fn(&str, &Line) -> Vec<String>,
    ) -> Trace {
        let padded_time = |at| format!("{:>time_width$}", time(at));
        let gap = |text: &str| format!("{:time_width$} ⋯ {text}", "");
        let log = |event: &TraceEvent, text: &str| {
            format!("{} │ {}: {text}", padded_time(event.at), self.name(event.node.index()))
        };
        let inserted_log = |index: &usize| {
            let event = &self.events[*index];
            log(event, &clip(&event.text, 2 * LOG_WIDTH))
        };

        let mut trace = Trace::default();
        trace.extend(header);
        if let omitted @ 1.. = self.omitted_logs {
            trace.push(
                gap(&format!("{omitted} earlier log lines: `replay --trace` prints all")),
                None,
            );
        }

        let mut logs = self.logs.iter().peekable();
        for row in self.rows {
            match row {
                Row::Shown(line) if self.events[line.event].is_log() => {
                    trace.push(log(&self.events[line.event], &line.text), Some(line.event));
                }
                Row::Shown(line) => {
                    while let Some(earlier) = logs.next_if(|index| **index < line.event) {
                        trace.push(inserted_log(earlier), Some(*earlier));
                    }
                    let mut parts = format_line(&padded_time(line.at), line).into_iter();
                    trace.push(parts.next().unwrap_or_default(), Some(line.event));
                    trace.extend(parts);
                }
                Row::Hidden(hidden) => trace.push(gap(hidden), None),
            }
        }
        logs.for_each(|index| trace.push(inserted_log(index), Some(*index)));
        trace
    }

    fn columns(&self) -> Columns {
        let mut nodes = Vec::from_iter(self.machine_lines().map(|line| line.node));
        // Put the clients' columns first, although their ids come after the servers'.
        nodes.sort_by_key(|node| (*node < self.servers, *node));
        nodes.dedup();

        let width = (TEXT_WIDTH / nodes.len().max(1)).clamp(MIN_COLUMN_WIDTH, MAX_COLUMN_WIDTH);
        Columns { nodes, width }
    }

    /// Returns the machines whose columns have their ids in their titles.
    pub(super) fn nodes_titled_with_ids(&self) -> Vec<usize> {
        self.columns().nodes.into_iter().filter(|node| self.needs_id(*node)).collect()
    }

    /// Returns whether a line mentions a machine by its id, as messages and records do.
    fn needs_id(&self, node: usize) -> bool {
        let id = format!("n{node}");
        let mut lines = self.rows.iter().filter_map(Row::line);
        self.name(node) != id && lines.any(|line| mentions(&line.text, &id))
    }

    fn title(&self, node: usize) -> String {
        let name = self.name(node);
        if self.needs_id(node) { format!("{name} (n{node})") } else { name.to_owned() }
    }

    /// Returns the lines that belong in a column.
    fn machine_lines(&self) -> impl Iterator<Item = &Line> {
        self.rows
            .iter()
            .filter_map(Row::line)
            .filter(|line| !self.events[line.event].is_log() && !self.is_heal(line))
    }

    /// Returns whether a line is the end of all faults, which happens on no machine.
    fn is_heal(&self, line: &Line) -> bool {
        line.kind(self.events) == Some(EventKind::Heal)
    }

    fn name(&self, node: usize) -> &str {
        self.names.get(node).map_or("", String::as_str)
    }
}

/// Joins `parts` into lines of at most `width` characters, without splitting any. The first line
/// begins with `start`, and the others are indented as far.
pub(super) fn wrap<'a>(
    start: &str,
    parts: impl Iterator<Item = &'a str>,
    separator: &str,
    width: usize,
) -> Vec<String> {
    let length = |text: &str| text.chars().count();
    let mut lines: Vec<String> = Vec::new();

    for part in parts {
        match lines.last_mut() {
            None => lines.push(format!("{start}{part}")),
            Some(line) if length(line) + length(separator) + length(part) <= width => {
                line.extend([separator, part]);
            }
            Some(_) => lines.push(" ".repeat(length(start)) + part),
        }
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::super::{Record, tell};
    use super::*;
    use node::NodeId;

    /// Returns the trace in which two machines each write a record.
    fn trace(first_name: &str, second_record: &str) -> Vec<String> {
        let write = |node, text| TraceEvent::new(0, NodeId(node), EventKind::Persist, text);
        let events = vec![write(0, "A"), write(1, second_record)];
        tell(&Record { events, ..Record::default() }, &[], &[first_name.into(), "backup".into()], 2)
    }

    #[test]
    fn a_line_that_fits_stands_below_its_machine() {
        let trace = trace("primary", "B");
        assert_eq!(trace[0].find("backup"), trace[2].find("write B"));
    }

    #[test]
    fn a_long_line_makes_the_trace_a_list_and_is_wrapped() {
        let trace = trace("primary", &"word ".repeat(30));
        assert_eq!(trace[0], "     0 ms   primary  write A");
        assert!(trace[1].starts_with("     0 ms   backup   write word"));
        assert_eq!(trace.concat().matches("word").count(), 30);
        assert!(trace.iter().all(|line| line.len() <= LINE_WIDTH));
    }

    #[test]
    fn each_line_links_to_its_event_even_among_simultaneous_ones() {
        let write = |(node, text)| TraceEvent::new(0, NodeId(node), EventKind::Persist, text);
        let events = [(1, "B"), (0, "A"), (1, "B")].map(write).into();
        let names = ["web".into(), "db".into()];
        let record = Record { events, ..Record::default() };
        let trace = super::super::tell_protocol(&record, &[], &names, 2, &Default::default());
        assert_eq!(trace.links[..4], [None, Some(0), Some(1), Some(2)], "{:?}", trace.lines);
    }

    #[test]
    fn a_long_title_makes_the_trace_a_list() {
        assert!(trace("transaction coordinator", "B")[0].ends_with("coordinator  write A"));
    }
}
