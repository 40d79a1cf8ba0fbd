//! Updates the file of `--table`: a table in a Markdown page, or tab-separated values. Other text
//! and the rows that were not measured are kept.

use super::measured::{Measured, SpeedUp};
use super::{Row, StrategyResult};
use crate::exit::Failure;
use crate::report::results::OutputFile;
use explorer::Strategy;
use std::path::Path;

/// The first columns, by which a table is recognized.
const HEAD: [&str; 2] = ["planted bug", "about"];

/// A strategy's columns in a TSV file, named as in `random.found`. Markdown has one per strategy.
const TSV_COLUMNS: [&str; 7] =
    ["found", "campaigns", "interval", "result", "median_cases", "cpu_seconds", "speed_up"];

/// A TSV cell without a value. It is not empty, because editors remove a tab at the end of a line.
const NO_VALUE: &str = "-";

/// A file with a table of results, and its replacement.
pub(super) struct Table {
    format: Format,
    /// The names of the columns.
    columns: Vec<String>,
    text: String,
    output: OutputFile,
}

impl Table {
    /// Reads the file if it exists, checks its columns, and opens its replacement.
    pub(super) fn open(path: &Path, strategies: &[Strategy]) -> Result<Self, Failure> {
        let text = if path.is_file() { std::fs::read_to_string(path) } else { Ok(String::new()) };
        let text = text.map_err(|error| Failure::unreadable(path, &error))?;
        let format = Format::of(path);
        let columns = format.columns(strategies);
        let shown = path.display();

        let mut lines = text.lines().map(|line| format.split(line));
        match lines.find(|cells| cells.starts_with(&HEAD)) {
            Some(header) if header != columns => {
                let others = format.strategies(&header).join(",");
                return Err(Failure::usage(format!(
                    "the table in {shown} has other columns: use --strategies {others}, or \
                     another file"
                )));
            }
            // A new table can be appended to a Markdown page, but a TSV file must hold nothing
            // else.
            None if format == Format::Tsv && !text.trim().is_empty() => {
                return Err(Failure::usage(format!(
                    "{shown} is not a table of planted bugs: use another file"
                )));
            }
            _ => {}
        }

        Ok(Self { format, columns, text, output: OutputFile::create(path)? })
    }

    /// Writes the file, with `rows` added or replaced.
    pub(super) fn update(self, rows: &[Row]) -> Result<(), Failure> {
        let Self { format, columns, text, output } = self;
        let mut lines: Vec<String> = text.lines().map(str::to_owned).collect();
        let header = lines.iter().position(|line| format.split(line).starts_with(&HEAD));
        let start = header.unwrap_or_else(|| {
            // A blank line sets a new table apart from the text.
            if lines.last().is_some_and(|last| !last.is_empty()) {
                lines.push(String::new());
            }
            lines.len()
        });
        let end = start + lines[start..].iter().take_while(|line| format.is_row(line)).count();

        let mut table = lines[start..end].to_vec();
        if table.is_empty() {
            table = format.header(&columns);
        }
        for row in rows {
            let cells = format.cells(row);
            let name = cells[0].as_str();
            match table.iter_mut().find(|line| format.split(line).starts_with(&[name])) {
                Some(line) => *line = format.join(&cells),
                None => table.push(format.join(&cells)),
            }
        }

        lines.splice(start..end, table);
        let newline = if text.contains("\r\n") { "\r\n" } else { "\n" };
        output.write(&(lines.join(newline) + newline))
    }
}

/// The syntax of a table.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Format {
    Markdown,
    Tsv,
}

impl Format {
    fn of(path: &Path) -> Self {
        match path.extension() {
            Some(extension) if extension.eq_ignore_ascii_case("tsv") => Self::Tsv,
            _ => Self::Markdown,
        }
    }

    /// Returns the names of a table's columns.
    fn columns(self, strategies: &[Strategy]) -> Vec<String> {
        let mut columns = Vec::from(HEAD.map(str::to_owned));
        for strategy in strategies {
            let name = strategy.name();
            match self {
                Self::Markdown => columns.push(name.to_owned()),
                Self::Tsv => columns.extend(TSV_COLUMNS.map(|column| format!("{name}.{column}"))),
            }
        }
        columns
    }

    /// Returns the strategies that a header has columns for.
    fn strategies<'a>(self, header: &[&'a str]) -> Vec<&'a str> {
        let columns = &header[HEAD.len()..];
        match self {
            Self::Markdown => columns.to_vec(),
            Self::Tsv => columns.iter().filter_map(|name| name.strip_suffix(".found")).collect(),
        }
    }

    /// Returns the lines above the first row.
    fn header(self, columns: &[String]) -> Vec<String> {
        let mut lines = vec![self.join(columns)];
        if self == Self::Markdown {
            lines.push(format!("|{}", "---|".repeat(columns.len())));
        }
        lines
    }

    /// Returns whether a line continues a table.
    fn is_row(self, line: &str) -> bool {
        match self {
            Self::Markdown => line.starts_with('|'),
            Self::Tsv => line.contains('\t'),
        }
    }

    /// Splits a line into cells, without the padding that formatters add.
    fn split(self, line: &str) -> Vec<&str> {
        match self {
            Self::Markdown => line.trim().trim_matches('|').split(" | ").map(str::trim).collect(),
            Self::Tsv => line.split('\t').map(str::trim).collect(),
        }
    }

    fn join(self, cells: &[String]) -> String {
        match self {
            Self::Markdown => format!("| {} |", cells.join(" | ")),
            Self::Tsv => cells.join("\t"),
        }
    }

    /// Formats a row's cells. The first is its name.
    fn cells(self, row: &Row) -> Vec<String> {
        let mut cells = vec![self.escape(&row.name), self.escape(&row.about)];
        for StrategyResult { measured, speed } in &row.results {
            match self {
                Self::Markdown => cells.push(markdown_cell(measured, *speed)),
                Self::Tsv => cells.extend(tsv_cells(measured, *speed)),
            }
        }
        cells
    }

    /// Escapes text for a cell. Each run of two or more spaces becomes a ` · ` separator.
    fn escape(self, text: &str) -> String {
        let parts: Vec<&str> =
            text.split("  ").map(str::trim).filter(|part| !part.is_empty()).collect();
        let escape = |c: char| match (self, c) {
            (Self::Markdown, '\\' | '|' | '<' | '[' | '*' | '&') => format!("\\{c}"),
            (Self::Tsv, '\t') | (_, '\n' | '\r') => " ".to_owned(),
            _ => c.to_string(),
        };
        parts.join(" · ").chars().map(escape).collect()
    }
}

/// Formats a strategy's result as on the terminal, with the speed-up in bold.
fn markdown_cell(measured: &Measured, speed: Option<SpeedUp>) -> String {
    let speed = speed.map_or(String::new(), |speed| format!(", **{}**", speed.text()));
    measured.cells().join(", ") + &speed
}

/// Formats a strategy's result for [`TSV_COLUMNS`].
fn tsv_cells(measured: &Measured, speed: Option<SpeedUp>) -> [String; TSV_COLUMNS.len()] {
    let (low, high) = measured.interval();
    let speed = match speed {
        Some(SpeedUp::Times(times)) => format!("{times:.2}"),
        Some(gained_or_lost) => gained_or_lost.text(),
        None => NO_VALUE.to_owned(),
    };
    [
        measured.found.len().to_string(),
        measured.campaigns.to_string(),
        format!("{low:.0}-{high:.0}"),
        measured.result().to_owned(),
        measured.median().map_or(NO_VALUE.to_owned(), |cases| cases.to_string()),
        format!("{:.3}", measured.seconds()),
        speed,
    ]
}

#[test]
fn cells_are_escaped() {
    assert_eq!(Format::Markdown.escape("E    a | b\n<i>"), r"E · a \| b \<i>");
    assert_eq!(Format::Tsv.escape("E    a | b\n<i>\tc"), "E · a | b <i> c");
}
