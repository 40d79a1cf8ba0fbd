//! Reads histories from tables such as CSV files. A header names the columns `process`, `type`,
//! `f`, `value` and `time`, and each row is one invocation or completion. Cells are separated by
//! commas, semicolons, tabs or `|`.
//!
//! ```text
//! process,type,f,value,time
//! 0,invoke,write,4,1200
//! 0,ok,write,4,31000
//! ```

use super::cell::Cells;
use super::clock;
use super::fields::Role;
use super::number::unpadded;
use super::operation::{Source, needs_value, unexpected};
use crate::recorded::{Assumptions, Kind, Misread, Problem};
use crate::value::Value;
use csv::{Reader, ReaderBuilder, StringRecord};
use std::borrow::Cow;

/// The maximum number of lines, such as a title, above the header.
const MAX_ABOVE: usize = 32;

/// The maximum length of the header, in bytes.
const MAX_HEADER: usize = 4096;

#[derive(Clone)]
struct Column<'a> {
    name: &'a str,
    role: Role,
    /// Whether the column has the standard name of its role.
    standard: bool,
}

/// A text whose header has been found.
#[derive(Clone)]
pub(crate) struct Table<'a> {
    /// The lines above the header.
    above: &'a str,
    /// The header and the rows.
    body: &'a str,
    separator: u8,
    columns: Vec<Column<'a>>,
}

fn reader(text: &str, separator: u8) -> Reader<&[u8]> {
    let mut builder = ReaderBuilder::new();
    builder.delimiter(separator).flexible(true).has_headers(false).from_reader(text.as_bytes())
}

/// Trims whitespace, quotes, `:` and `#` from a cell.
fn name(cell: &str) -> &str {
    cell.trim_matches(|c: char| c.is_whitespace() || matches!(c, '"' | ':' | '#'))
}

/// Parses a line as a header, if it names enough of the columns of a history.
fn columns(line: &str, separator: u8) -> Option<Vec<Column<'_>>> {
    if line.len() > MAX_HEADER || !line.as_bytes().contains(&separator) {
        return None;
    }
    let header = reader(line, separator).into_records().next()?.ok()?;
    let column = |cell| {
        let name = name(cell);
        let meaning = Role::of(name);
        // Borrow the name from the text, so that rows need not copy it. If unquoting has changed
        // the name, the text does not contain it, and `?` is used as a placeholder.
        let name = line.find(name).map_or("?", |at| &line[at..at + name.len()]);
        Column { name, role: meaning.role, standard: meaning.is_standard }
    };
    let columns: Vec<Column<'_>> = header.iter().map(column).collect();
    let has = |role| columns.iter().any(|column| column.role == role);
    let is_history = (has(Role::Type) || has(Role::Start))
        && (has(Role::Function) || has(Role::Process) && has(Role::Value));
    is_history.then_some(columns)
}

impl<'a> Table<'a> {
    /// Finds the header and the column separator.
    pub(crate) fn find(text: &'a str) -> Option<Self> {
        let mut at = 0;
        for line in text.split_inclusive('\n').take(MAX_ABOVE) {
            for separator in *b",;\t|" {
                if let Some(columns) = columns(line, separator) {
                    let (above, body) = text.split_at(at);
                    return Some(Self { above, body, separator, columns });
                }
            }
            at += line.len();
        }
        None
    }

    /// Like [`Table::find`], but fails if there is no header, or if a data row comes before the
    /// header.
    pub(crate) fn open(text: &'a str) -> Result<Self, Misread> {
        let wrong = |line, text: &str| {
            let problem = unexpected(&text, "a header such as process,type,f,value,time");
            Misread { line, problem }
        };
        let table = Self::find(text).ok_or_else(|| wrong(1, text.lines().next().unwrap_or("")))?;
        let is_row = |(_, line): &(usize, &str)| {
            let cells = || line.split(char::from(table.separator));
            cells().count() > 2 && cells().any(|cell| Kind::parse_lenient(name(cell)).is_some())
        };
        match (1..).zip(table.above.lines()).find(is_row) {
            Some((line, row)) => Err(wrong(line, row)),
            None => Ok(table),
        }
    }

    /// Returns whether a row is blank, a horizontal rule, or the header.
    fn is_decoration(&self, row: &StringRecord) -> bool {
        row.iter().all(|cell| cell.trim().bytes().all(|byte| matches!(byte, b'-' | b':')))
            || row.len() == self.columns.len()
                && (row.iter().zip(&self.columns)).all(|(a, b)| b.name == "?" || name(a) == b.name)
    }

    /// Returns a row's first cell of `role`, trimmed of whitespace, quotes, `:` and `#`.
    fn cell<'r>(&self, row: &'r StringRecord, role: Role) -> &'r str {
        let index = self.columns.iter().position(|column| column.role == role);
        index.and_then(|index| row.get(index)).map_or("", name)
    }

    /// Refuses a row that has extra cells, or that lacks a cell which may affect the verdict.
    fn check_length(&self, row: &StringRecord) -> Result<(), Problem> {
        if let Some(extra) = row.iter().skip(self.columns.len()).find(|c| !c.trim().is_empty()) {
            let found = format!("an extra cell, {extra}");
            return Err(unexpected(&found, "a cell per column, and quotes around separators"));
        }
        let cell = |role| self.cell(row, role);
        let is_needed = |column: &&Column<'_>| match column.role {
            Role::Type | Role::Function | Role::Process | Role::Key | Role::Time => true,
            Role::Value | Role::Argument | Role::Result => Kind::parse_lenient(cell(Role::Type))
                .is_none_or(|kind| {
                    let other = if kind == Kind::Ok { Role::Argument } else { Role::Result };
                    column.role != other && needs_value(kind, cell(Role::Function))
                }),
            _ => false,
        };
        match self.columns.iter().skip(row.len()).find(is_needed) {
            Some(column) if !cell(Role::Process).eq_ignore_ascii_case("nemesis") => {
                let found = format!("a row that ends before `{}`", column.name);
                Err(unexpected(&found, "a cell per column"))
            }
            _ => Ok(()),
        }
    }

    /// Converts a row to an operation map.
    fn map(&self, row: &StringRecord, cells: &Cells) -> Result<Value<'a>, Problem> {
        self.check_length(row)?;
        let has_no_argument = || {
            Kind::parse_lenient(self.cell(row, Role::Type)) == Some(Kind::Invoke)
                && !needs_value(Kind::Invoke, self.cell(row, Role::Function))
        };
        let mut map = Vec::with_capacity(self.columns.len());
        for (column, cell) in self.columns.iter().zip(row) {
            let cell = cell.trim();
            let text = || Value::Text(cell.to_owned().into());
            let value = match column.role {
                Role::Metadata => continue,
                // Leave the field out, because another column may hold the value.
                Role::Value if cell.is_empty() && column.standard && !has_no_argument() => continue,
                Role::Value | Role::Argument | Role::Result | Role::Key => {
                    match cells.value(cell) {
                        Err(_) if self.cell(row, Role::Process).eq_ignore_ascii_case("nemesis") => {
                            text()
                        }
                        value => value?,
                    }
                }
                // Keep the text, because whether a point or comma is a decimal mark depends on the
                // file's other times.
                Role::Time | Role::Start | Role::End | Role::Date if cell.contains(['.', ',']) => {
                    text()
                }
                Role::Error if cell.starts_with('[') => super::jepsen_log::error(cell).into_owned(),
                _ => cells.value(cell).unwrap_or_else(|_| text()),
            };
            map.push((Value::Word(Cow::Borrowed(column.name)), value));
        }
        Ok(Value::Map(map))
    }
}

impl<'a> Source<'a> for Table<'a> {
    fn maps(
        &self,
        assumptions: &Assumptions,
    ) -> impl Iterator<Item = Result<(usize, Value<'a>), Misread>> + use<'a> {
        let table = self.clone();
        let body = self.body.as_bytes();
        let cells = Cells {
            quotes_strings: memchr::memmem::find(body, &[self.separator, b'"', b'"', b'"'])
                .is_some(),
            decimal_comma: self.separator == b';',
            assumptions: assumptions.clone(),
        };
        let mut rows = reader(self.body, self.separator);
        let mut row = StringRecord::new();
        let (mut at, mut line) = (0, self.above.matches('\n').count() + 1);
        std::iter::from_fn(move || {
            loop {
                let start = rows.position().byte() as usize;
                let read = rows.read_record(&mut row);
                let end = rows.position().byte() as usize;
                // Count lines here, because the CSV reader's count lags by one after \r\n.
                let ends = |byte: &&u8| matches!(byte, b'\r' | b'\n');
                let start = start + body[start..end].iter().take_while(ends).count();
                line += body[at..start].iter().filter(|byte| **byte == b'\n').count();
                at = start;
                let map = match read {
                    Ok(false) => return None,
                    Err(error) => Err(unexpected(&error, "a row of this table")),
                    Ok(true) if table.is_decoration(&row) => continue,
                    Ok(true) if has_open_quote(&row, &body[start..end]) => {
                        Err(unexpected(&"a quote that is not closed", "a row of this table"))
                    }
                    Ok(true) => table.map(&row, &cells),
                };
                return Some(
                    map.map(|map| (line, map)).map_err(|problem| Misread { line, problem }),
                );
            }
        })
    }

    fn has_whole_numbers(&self, name: &str) -> bool {
        let is_time = |column: &Column<'_>| column.name.eq_ignore_ascii_case(name);
        let Some(index) = self.columns.iter().position(is_time) else { return false };
        let mut rows = reader(self.body, self.separator);
        let mut row = StringRecord::new();
        let mut is_header = true;
        while let Ok(true) = rows.read_record(&mut row) {
            let cell = row.get(index).unwrap_or_default().trim();
            let whole =
                cell.is_empty() || unpadded(cell).is_some_and(|n| clock::whole(&n).is_some());
            if !std::mem::take(&mut is_header) && (!whole || cell.contains('.')) {
                return false;
            }
        }
        true
    }

    fn may_group_with_points(&self) -> bool {
        self.separator == b';'
    }
}

/// Returns whether an unclosed quote has merged the following rows into one cell.
fn has_open_quote(row: &StringRecord, raw: &[u8]) -> bool {
    row.as_slice().contains('\n') && raw.iter().filter(|byte| **byte == b'"').count() % 2 == 1
}
