//! Parses the output of a command into JSON values, tables and lines.
//!
//! The oracle cannot compare outputs as text, because correct runs differ in their generated ids
//! and in the order of their rows. To rename the ids and pair the rows, it must know where each
//! row ends, and the *key* of each value. Users declare no format, so this file infers it.
//!
//! An output is a sequence of *documents*. Each is the first of these that fits:
//!
//! | document | example | keys |
//! |---|---|---|
//! | a JSON object or array | `{"id": 1}` | the names of its fields |
//! | a table with a header | the output of `psql`, or CSV | the names of its columns |
//! | a line | `order id=1 paid` | names before `=`, or else positions: `#1`, `id`, `#3` |
//!
//! Parsing never fails: any other text, including malformed JSON, is compared as lines.

use super::ids::is_id;
use super::markup::Grouper;
use crate::json;
use serde_json::Value;
use std::ops::RangeInclusive;

/// The Unicode block of the characters with which some database shells frame their tables.
const BOX_DRAWING: RangeInclusive<char> = '─'..='╿';
/// The first characters of JSON arrays and objects. A bare number or string is read as text.
const JSON_OPENERS: [char; 2] = ['[', '{'];

/// A document, or a part of one.
#[derive(Hash)]
pub(super) enum Node {
    /// A JSON string.
    Text(String),
    /// Any other single value.
    Word(String),
    /// The items of an array or the rows of a table. By default, their order is not compared.
    List(Vec<Node>),
    /// The lines of an HTML element.
    Element(Vec<Node>),
    /// Keys with their values. A value without a name has its position for a key, such as `#2`.
    Record(Style, Vec<(String, Node)>),
}

/// The syntax in which a record is shown.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Style {
    /// A JSON object, or a row of a table.
    Object,
    /// An array within an array, which is usually a row of a query.
    Tuple,
    /// A line of text with this separator.
    Line(char),
}

/// Splits an output into its documents. `columns` are names that are known to be in a header.
pub(super) fn parse(text: &str, columns: &[&str]) -> Vec<Node> {
    // Convert Unicode frames to ASCII, so that one parser reads both.
    let text = text.replace('│', "|").replace(|c| BOX_DRAWING.contains(&c), "-");

    let mut documents = Grouper::new(&text);
    let mut rest = text.trim_start();
    while !rest.is_empty() {
        let source = rest;
        if let Some(document) = take_document(&mut rest, columns) {
            let is_line = matches!(document, Node::Record(Style::Line(_), _));
            documents
                .add(document, if is_line { &source[..source.len() - rest.len()] } else { "" });
        }
        rest = rest.trim_start();
    }
    documents.finish()
}

/// Returns each single value of an output with its key, whatever the output's format.
pub fn named_values(text: &str) -> Vec<(String, String)> {
    let mut pending =
        Vec::from_iter(parse(text, &[]).into_iter().map(|node| (String::new(), node)));
    let mut values = Vec::new();
    while let Some((key, node)) = pending.pop() {
        match node {
            Node::Text(value) | Node::Word(value) => values.push((key, value)),
            Node::List(items) | Node::Element(items) => {
                pending.extend(items.into_iter().map(|item| (key.clone(), item)));
            }
            Node::Record(_, fields) => pending.extend(fields),
        }
    }
    values
}

/// Consumes the next document. Returns `None` if it has only skipped a horizontal rule.
fn take_document(rest: &mut &str, columns: &[&str]) -> Option<Node> {
    if let Some(value) = take_json(rest) {
        return Some(convert_json(value));
    }

    let line = take_line(rest);
    if is_rule(line) {
        return None;
    }
    match table_separator(line, rest, columns) {
        Some(separator) => Some(take_table(line, separator, rest, columns)),
        None => Some(parse_line(line)),
    }
}

/// Consumes a JSON array or object, if `rest` starts with a valid one.
fn take_json(rest: &mut &str) -> Option<Value> {
    if !rest.starts_with(JSON_OPENERS) {
        return None;
    }

    // This pass only finds the end, because it rounds long numbers.
    let mut values = serde_json::Deserializer::from_str(rest).into_iter::<Value>();
    values.next()?.ok()?;

    let (text, after) = rest.split_at(values.byte_offset());
    let value = json::parse(text).ok()?;
    *rest = after;
    Some(value)
}

fn convert_json(value: Value) -> Node {
    match value {
        Value::String(text) if !json::is_long_number(&text) => Node::Text(text),
        Value::Array(items) => Node::List(items.into_iter().map(convert_array_item).collect()),
        Value::Object(fields) => {
            let fields = fields.into_iter().map(|(key, value)| (key, convert_json(value)));
            Node::Record(Style::Object, fields.collect())
        }
        other => Node::Word(json::text(&other)),
    }
}

/// Converts an item of an array. An inner array without objects is taken for a row, whose columns
/// must not be sorted: `[[1, 2]]` differs from `[[2, 1]]`.
fn convert_array_item(item: Value) -> Node {
    match item {
        Value::Array(cells) if !cells.iter().any(Value::is_object) => {
            let mut fields = Vec::new();
            for (index, cell) in cells.into_iter().enumerate() {
                fields.push((positional_key(index), convert_json(cell)));
            }
            Node::Record(Style::Tuple, fields)
        }
        other => convert_json(other),
    }
}

/// Returns the key of a value without a name. The first is `#1`.
fn positional_key(index: usize) -> String {
    format!("#{}", index + 1)
}

/// Consumes a line, and trims it. Tabs stay, because one at either end delimits an empty cell.
fn take_line<'a>(rest: &mut &'a str) -> &'a str {
    let (line, after_line) = rest.split_once('\n').unwrap_or((rest, ""));
    *rest = after_line;
    line.trim_matches([' ', '\r'])
}

/// Returns whether a line is a horizontal rule, such as `----+---`. Rules are not compared, because
/// their width depends on masked values.
fn is_rule(line: &str) -> bool {
    line.contains("--") && line.chars().all(|c| "-+|".contains(c))
}

/// Returns whether a line is the count with which `psql` ends a table, such as `(2 rows)`.
fn is_footer(line: &str) -> bool {
    line.starts_with('(') && (line.ends_with(" row)") || line.ends_with(" rows)"))
}

/// Returns whether a word is an identifier, such as `address_2`.
fn is_name(word: &str) -> bool {
    word.starts_with(|c: char| c.is_alphabetic() || c == '_')
        && word.chars().all(|c| c.is_alphanumeric() || c == '_')
}

/// Infers the separator of a line's cells. A comma before a space suggests prose rather than CSV.
fn infer_separator(line: &str) -> char {
    if line.contains('|') {
        '|'
    } else if line.contains('\t') {
        '\t'
    } else if line.contains(',') && !line.contains(", ") {
        ','
    } else {
        ' '
    }
}

/// Returns the separator of a table, if `line` is its header.
///
/// The tests are strict because a header is compared only through the keys of its rows. If an
/// underlined `total 5` were the header of an empty table, it would equal an underlined `total 6`.
fn table_separator(line: &str, mut following: &str, columns: &[&str]) -> Option<char> {
    let is_underlined = is_rule(take_line(&mut following));
    let is_title = |cell: &str| !cell.contains(char::is_numeric) || is_name(cell.trim());
    if is_underlined && line.split('|').all(is_title) {
        return Some('|');
    }

    if is_plain_header(line, columns) { Some(infer_separator(line)) } else { None }
}

/// Returns whether a line is a header even without a rule below it, such as `id,status`. It must
/// name an id or a known column, because a row such as `ann,paid` also consists of names.
fn is_plain_header(line: &str, columns: &[&str]) -> bool {
    let separator = infer_separator(line);
    separator != ' '
        && line.split(separator).all(is_name)
        && line.split(separator).any(|name| is_id(name) || columns.contains(&name))
}

/// Consumes the rows that follow a header, and the footer or rule that closes them.
fn take_table(header: &str, separator: char, rest: &mut &str, columns: &[&str]) -> Node {
    let keys: Vec<String> = header.split(separator).map(|key| key.trim().to_owned()).collect();

    let mut rows = Vec::new();
    loop {
        let before_line = *rest;
        let line = take_line(rest);
        // A rule before the first row underlines the header. A later one closes the table.
        if is_rule(line) && rows.is_empty() {
            continue;
        }
        if is_rule(line) || is_footer(line) {
            break;
        }

        let has_all_cells = line.split(separator).count() >= keys.len();
        if !has_all_cells || line.is_empty() || is_plain_header(line, columns) {
            // Leave this line for the next document.
            *rest = before_line;
            break;
        }

        // Any further separators are part of the last cell.
        let cells = line.splitn(keys.len(), separator).map(parse_cell);
        rows.push(Node::Record(Style::Object, keys.iter().cloned().zip(cells).collect()));
    }
    Node::List(rows)
}

/// Parses a cell. It may hold JSON, as from a `jsonb` column, whose fields need masks of their own.
fn parse_cell(cell: &str) -> Node {
    let cell = cell.trim();
    if cell.starts_with(JSON_OPENERS)
        && let Ok(value) = json::parse(cell)
    {
        return convert_json(value);
    }
    Node::Word(cell.to_owned())
}

/// Parses a line that is no part of a table.
fn parse_line(line: &str) -> Node {
    let separator = infer_separator(line);
    // Repeated spaces are padding, but two other separators in a row enclose an empty cell.
    let cells = line.split(separator).filter(|cell| separator != ' ' || !cell.is_empty());

    let mut fields = Vec::new();
    for (index, cell) in cells.enumerate() {
        // `total=5` has a key. The padding of Base64, as in `YQ==`, does not make one.
        if let Some((key, value)) = cell.split_once('=')
            && is_name(key)
            && !value.trim_matches('=').is_empty()
        {
            fields.push((key.to_owned(), parse_cell(value.trim_end_matches([',', ';']))));
        } else {
            fields.push((positional_key(index), parse_cell(cell)));
        }
    }
    Node::Record(Style::Line(separator), fields)
}
