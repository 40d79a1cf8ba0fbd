//! Tables: a header that names the columns `process`, `type`, `f`, `value`, `time`, and a row for
//! each line of a history. Spreadsheets separate them by commas, semicolons or tabs.
//!
//! ```text
//! process,type,f,value,time
//! 0,invoke,write,4,1200
//! 0,ok,write,4,31000
//! ```

use super::clock::Clock;
use super::number::number;
use super::operation::operation;
use super::syntax::{Syntax, only};
use crate::recorded::{Misread, Problem, Recorded};
use crate::value::Value;
use csv::{ReaderBuilder, StringRecord};

/// The maximum number of lines, such as a title, above the header.
const ABOVE: usize = 10;

/// Finds the header's position and the column separator.
pub(crate) fn header(text: &str) -> Option<(usize, u8)> {
    let mut at = 0;
    for line in text.split_inclusive('\n').take(ABOVE) {
        let separator = b",;\t|".iter().copied().find(|separator| {
            let names: Vec<String> = line.split(char::from(*separator)).map(name).collect();
            ["type", "f"].iter().all(|column| names.iter().any(|name| name == column))
        });
        if let Some(separator) = separator {
            return Some((at, separator));
        }
        at += line.len();
    }
    None
}

fn name(column: &str) -> String {
    column.trim_matches(|c: char| c.is_whitespace() || matches!(c, '"' | ':')).to_ascii_lowercase()
}

/// Parses the operations of a text.
pub(crate) fn recorded(text: &str) -> impl Iterator<Item = Result<Recorded<'_>, Misread>> {
    let found = header(text);
    let (begin, separator) = found.unwrap_or((0, b','));
    let above = text[..begin].matches('\n').count();
    let mut rows = ReaderBuilder::new()
        .delimiter(separator)
        .flexible(true)
        .has_headers(false)
        .from_reader(&text.as_bytes()[begin..])
        .into_records();
    let names: Vec<String> = match rows.next() {
        Some(Ok(header)) if found.is_some() => header.iter().map(name).collect(),
        _ => Vec::new(),
    };
    let nameless = names.is_empty().then(|| {
        let found = crate::recorded::start_of(text.lines().next().unwrap_or_default());
        let expected = "a header such as process,type,f,value,time";
        Err(Misread { line: 1, problem: Problem::Text { found, expected } })
    });
    let mut clock = Clock::default();
    let (body, mut at, mut line) = (&text.as_bytes()[begin..], 0, above + 1);
    let blank = |row: &StringRecord| row.iter().all(|cell| cell.trim().is_empty());
    let rows = rows.filter(move |row| !row.as_ref().is_ok_and(blank)).map(move |row| {
        let row = row.map_err(|error| {
            let line = error.position().map_or(0, |position| position.line() as usize);
            let found = error.to_string();
            let problem = Problem::Text { found, expected: "a row of this table" };
            Misread { line: above + line.max(1), problem }
        })?;
        // Count lines here, because the CSV reader's count lags by one after \r\n.
        let start = row.position().map_or(at, |position| position.byte() as usize);
        let ends = |byte: &&u8| matches!(byte, b'\r' | b'\n');
        let start = start + body[start..].iter().take_while(ends).count();
        line += body[at..start].iter().filter(|byte| **byte == b'\n').count();
        at = start;
        let cells = names.iter().zip(&row).map(|(name, cell)| {
            // Cells have no types, so infer each from its text.
            (Value::Word(name.clone().into()), self::cell(cell.trim()))
        });
        operation(line, Value::Map(cells.collect()), &mut clock)
    });
    let none = nameless.is_some();
    nameless.into_iter().chain(rows.take_while(move |_| !none))
}

/// Parses a cell as a number, a JSON or EDN value, or else a string.
fn cell(text: &str) -> Value<'static> {
    if text.is_empty() || text == "null" {
        return Value::Nil;
    }
    if let Some(number) = number(text) {
        return number;
    }
    let data = text.starts_with(['[', '{', '"', '#', '(', ':'])
        || ["nil", "true", "false"].contains(&text);
    let value = data.then(|| only(text, Syntax::Json).or_else(|_| only(text, Syntax::Edn)).ok());
    value.flatten().map_or_else(|| Value::Text(text.to_owned().into()), Value::into_owned)
}
