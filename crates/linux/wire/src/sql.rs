//! Turns the statements that the PostgreSQL and MySQL decoders find into lines of a *trace*, the
//! report's account of a failing run.
//!
//! [`statement`] fills in the parameters, so that the reader sees `id = 7` and not `id = $1`. It
//! also decides the statement's [`Intent`], by which a trace separates reads and writes from a
//! driver's housekeeping. [`shorten`] then removes the noise that ORMs generate.
//!
//! The rules look at tokens and keywords, and parse no grammar. They must accept every dialect and
//! even invalid SQL, and their results are only displayed.

use super::names::is_credential;
use super::text::{self, MAX_REQUEST, MAX_VALUE, clip, quoted_len};
use super::{Exchange, Language};
use history::Intent;
use std::ops::Range;

const BEGIN_VERBS: &[&str] = &["BEGIN", "START", "SAVEPOINT", "RELEASE"];
const END_VERBS: &[&str] = &["COMMIT", "ROLLBACK", "END", "ABORT"];
const SESSION_VERBS: &[&str] =
    &["SET", "SHOW", "USE", "RESET", "DISCARD", "DEALLOCATE", "UNLISTEN", "CLOSE"];
const QUERY_VERBS: &[&str] = &["SELECT", "TABLE", "VALUES", "FETCH", "WITH"];
const BEFORE_CODE: &[&str] = &["DO", "AS", "PLPGSQL"];
/// Names in the queries with which drivers inspect the schema, or set up and reset a connection.
const HOUSEKEEPING: &[&str] =
    &["set_config", "pg_catalog", "pg_type", "information_schema", "pg_advisory_unlock_all"];

/// Splits a statement into words, quoted texts, comments and single characters. Each space is a
/// token too, so concatenating the tokens restores the statement.
///
/// The quoting is PostgreSQL's, where `'\'` is a whole string. [`from_mysql`] converts MySQL's.
fn tokenize(mut text: &str) -> impl Iterator<Item = &str> {
    std::iter::from_fn(move || {
        let (token, rest) = text.split_at(token_len(text)?);
        text = rest;
        Some(token)
    })
}

/// Returns the length of the first token, unless the text is empty.
fn token_len(text: &str) -> Option<usize> {
    let word_len = || text.find(|c: char| !c.is_alphanumeric() && !"_$".contains(c));
    let len = match text.chars().next()? {
        '\'' | '"' | '`' => Some(quoted_len(text, false)),
        'E' | 'e' if text[1..].starts_with('\'') => Some(1 + quoted_len(&text[1..], true)),
        '$' => dollar_quoted(text).map(|body| body.end + body.start).or_else(word_len),
        _ if text.starts_with("--") => text.find('\n'),
        _ if text.starts_with("/*") => text[2..].find("*/").map(|end| end + 4),
        first if first.is_alphanumeric() || first == '_' => word_len(),
        first => Some(first.len_utf8()),
    };
    Some(len.unwrap_or(text.len()))
}

/// Locates the contents of the `$$…$$` or `$tag$…$tag$` at the start of a text.
fn dollar_quoted(text: &str) -> Option<Range<usize>> {
    let tag = text.strip_prefix('$').filter(|tag| !tag.starts_with(char::is_numeric))?;
    let body =
        tag.trim_start_matches(|c: char| c.is_alphanumeric() || c == '_').strip_prefix('$')?;

    let start = text.len() - body.len();
    Some(start..start + body.find(&text[..start])?)
}

/// Rewrites a statement of MySQL for [`tokenize`]: `'it\'s'` becomes `'it''s'`, a `#` comment
/// starts with `--`, and `1--1`, which has no comment, gets a space.
pub(super) fn from_mysql(sql: &[u8]) -> Vec<u8> {
    let sql = String::from_utf8_lossy(sql);
    let mut rest = &*sql;
    let mut converted = String::new();
    while !rest.is_empty() {
        let len = match rest.as_bytes() {
            [b'\'' | b'"', ..] => {
                let len = quoted_len(rest, true);
                let quote = &rest[..1];
                let unescape = |part: &str| part.replace(&format!("\\{quote}"), &quote.repeat(2));
                converted += &Vec::from_iter(rest[..len].split(r"\\").map(unescape)).join(r"\\");
                len
            }
            [b'#', ..] => {
                converted += "--";
                rest.find('\n').unwrap_or(rest.len())
            }
            [b'-', b'-', next, ..] if !next.is_ascii_whitespace() => {
                converted += "- ";
                1
            }
            _ => {
                let len = token_len(rest).unwrap_or(rest.len());
                converted += &rest[..len];
                len
            }
        };
        rest = &rest[len..];
    }
    converted.into_bytes()
}

fn is_any(token: &str, keywords: &[&str]) -> bool {
    keywords.iter().any(|keyword| token.eq_ignore_ascii_case(keyword))
}

/// Formats a value as a literal: `12.5`, `'tea'`, or `<3 bytes>` if it is binary.
pub(super) fn literal(bytes: &[u8]) -> String {
    let text = text::of(bytes);
    let is_binary = text.as_bytes() != bytes;
    // Words such as `inf` and `NaN` also parse as floats.
    let is_number = text.ends_with(|c: char| c.is_ascii_digit()) && text.parse::<f64>().is_ok();

    if is_number || is_binary { text } else { text::quote(&text) }
}

/// Returns a request that only manages its connection, such as a login.
pub(super) fn routine(bytes: Range<usize>, text: impl Into<String>) -> Exchange {
    Exchange::new(Language::Sql, Intent::Session, bytes, text)
}

/// Returns the request that executes `sql` with these parameters. `bytes` is its place in the
/// client's stream.
pub(super) fn statement(bytes: Range<usize>, sql: &[u8], values: &[String]) -> Exchange {
    let text = fill_parameters(&String::from_utf8_lossy(sql), values);

    // Among several statements the strongest intent wins: `BEGIN; UPDATE …; COMMIT` is a write.
    let words: Vec<_> = tokenize(&text)
        .filter(|token| *token == ";" || token.starts_with(char::is_alphabetic))
        .collect();
    let intent = words.split(|word| *word == ";").map(classify).max().unwrap_or(Intent::Session);

    Exchange::new(Language::Sql, intent, bytes, without_passwords(&text))
}

/// Hides the values that a list of columns names as credentials, as in
/// `INSERT INTO u (name, password) VALUES ('a', ***), ('b', ***)`.
fn without_passwords(sql: &str) -> String {
    let mut tokens = Vec::new();
    for token in tokenize(sql) {
        // After `DO` or `AS`, such a string is code, which may insert a password too.
        let mut words = tokens.iter().copied().filter(|word: &&str| !word.trim().is_empty());
        match dollar_quoted(token) {
            Some(body) if words.next_back().is_some_and(|word| is_any(word, BEFORE_CODE)) => {
                tokens.push(&token[..body.start]);
                tokens.extend(tokenize(&token[body.clone()]));
                tokens.push(&token[body.end..]);
            }
            _ => tokens.push(token),
        }
    }

    let mut rest = &tokens[..];
    let mut shown = String::new();
    // For each column of the current statement, whether its values are hidden.
    let mut hidden = Vec::new();
    let mut expects_columns = false;
    while let Some(&token) = rest.split_off_first() {
        shown.push_str(token);

        if is_any(token, &["INSERT", "REPLACE"]) {
            expects_columns = true;
        } else if is_any(token, &[";", "ON", "RETURNING", "FROM", "WHERE"]) {
            expects_columns = false;
            hidden.clear();
        } else if is_any(token, &["VALUES"]) {
            expects_columns = false;
        } else if token == "(" && expects_columns {
            let columns = take_list(&mut rest);
            hidden = columns.iter().map(|name| is_credential(unquote(name.trim()))).collect();
            shown.push_str(&columns.join(","));
            expects_columns = false;
        } else if is_any(token, &["(", "SELECT"]) && hidden.contains(&true) {
            let mut values = take_list(&mut rest);
            for (value, _) in values.iter_mut().zip(&hidden).filter(|(_, is_hidden)| **is_hidden) {
                *value = value.replacen(value.trim(), "***", 1);
            }
            shown.push_str(&values.join(","));

            // SQLAlchemy inserts several rows with `SELECT p0, p1 FROM (VALUES (…), (…))`.
            if let ["FROM", " ", "(", "VALUES", rows @ ..] = rest {
                shown.push_str("FROM (VALUES");
                rest = rows;
            }
        }
    }
    shown
}

/// Removes a list of expressions from the start of `rest`, and returns them without their commas.
fn take_list(rest: &mut &[&str]) -> Vec<String> {
    let mut items = Vec::new();
    loop {
        let (item, later) = rest.split_at(clause_len(rest, &[",", ";", "FROM", "WHERE"]));
        items.push(item.concat());

        let Some(next) = later.strip_prefix(&[","]) else {
            *rest = later;
            return items;
        };
        *rest = next;
    }
}

/// Replaces PostgreSQL's `$1` or MySQL's `?` by values. A placeholder without a value stays.
fn fill_parameters(sql: &str, values: &[String]) -> String {
    // In a statement with numbered parameters, `?` is an operator on JSON.
    let is_numbered = tokenize(sql).any(|token| token == "$1");
    let mut positional = values.iter();

    let mut filled = String::new();
    for token in tokenize(sql) {
        // On one line, such a comment would seem to include what follows it.
        if token.starts_with("--") {
            continue;
        }

        let value = if token == "?" && !is_numbered {
            positional.next()
        } else {
            parameter_index(token).and_then(|index| values.get(index))
        };
        filled.push_str(value.map_or(token, String::as_str));
    }
    filled
}

/// Returns 0 for `$1`, 1 for `$2`, and so on.
fn parameter_index(token: &str) -> Option<usize> {
    let number: usize = token.strip_prefix('$')?.parse().ok()?;
    number.checked_sub(1)
}

/// Decides the intent of one statement from its keywords and unquoted names.
fn classify(words: &[&str]) -> Intent {
    let Some(verb) = words.first() else { return Intent::Session };
    let has_any = |keywords: &[&str]| words.iter().any(|word| is_any(word, keywords));

    // `SET TRANSACTION ISOLATION LEVEL …` matters to a race, unlike other uses of `SET`.
    if is_any(verb, BEGIN_VERBS) || has_any(&["ISOLATION"]) {
        return Intent::Begin;
    }
    if is_any(verb, SESSION_VERBS) {
        return Intent::Session;
    }
    if is_any(verb, END_VERBS) {
        return Intent::End;
    }

    // Anything but a query may change data, such as `CALL`. So does `WITH old AS (DELETE …) …`.
    let has_nested_write = is_any(verb, &["WITH"]) && has_any(&["INSERT", "UPDATE", "DELETE"]);
    if !is_any(verb, QUERY_VERBS) || has_nested_write {
        return Intent::Write;
    }

    // A query without any name is a pool's ping, such as `SELECT 1`.
    if words.len() == 1 || has_any(HOUSEKEEPING) {
        return Intent::Session;
    }

    Intent::Read
}

/// Formats a result as its number of rows. A single row is shown with its values.
pub(super) fn rows(count: usize, first_row: &[String]) -> String {
    match (count, first_row) {
        (1, []) => "1 row".to_owned(),
        (1, values) => format!("1 row: {}", values.join(", ")),
        _ => format!("{count} rows"),
    }
}

/// Returns the tokens without block comments, and without needless quotes around names.
fn plain_tokens(text: &str) -> Vec<&str> {
    tokenize(text).filter(|token| !token.starts_with("/*")).map(unquote).collect()
}

/// Turns `"shop"` into `shop`, but leaves `"my shop"` as it is.
fn unquote(token: &str) -> &str {
    let name = token.trim_matches(['"', '`']);
    if tokenize(name).count() == 1 { name } else { token }
}

/// Returns the first table that a statement names, with its schema, or else an empty string.
pub(super) fn table(text: &str) -> String {
    let from_keyword = plain_tokens(text)
        .into_iter()
        .skip_while(|token| !is_any(token, &["FROM", "INTO", "UPDATE"]));

    // The name follows the keyword and one space.
    from_keyword.skip(2).take_while(|token| !" (),;".contains(token)).collect()
}

/// Shortens a statement, but keeps what explains a bug: its table, its condition and its values.
///
/// A query of many columns `FROM "shop" WHERE "shop"."id" = 7` becomes
/// `SELECT … FROM shop WHERE id = 7`.
pub(super) fn shorten(text: &str) -> String {
    let tokens = remove_qualifiers_and_casts(&plain_tokens(text), &table(text));
    let short = elide_long_parts(&tokens);

    // The condition has a width of its own, so that a long `SET` cannot push it off the line.
    let condition_start = short.to_ascii_uppercase().find(" WHERE ").unwrap_or(short.len());
    let (action, condition) = short.split_at(condition_start);
    clip(action.trim(), MAX_REQUEST) + &clip(condition.trim_end(), MAX_REQUEST)
}

/// Turns `shop.id` into `id` if `table` is `shop`, and `'a'::text` into `'a'`.
fn remove_qualifiers_and_casts<'a>(mut rest: &[&'a str], table: &str) -> Vec<&'a str> {
    let qualifier: Vec<_> = tokenize(table).chain(["."]).collect();

    let mut kept = Vec::new();
    while let [first, later @ ..] = rest {
        if !table.is_empty() && rest.starts_with(&qualifier) {
            rest = &rest[qualifier.len()..];
        } else if let [":", ":", _type, after_cast @ ..] = rest {
            rest = after_cast;
        } else {
            kept.push(*first);
            rest = later;
        }
    }
    kept
}

/// Joins tokens, with `…` in place of long lists of columns and the ends of long strings.
fn elide_long_parts(mut rest: &[&str]) -> String {
    let mut short = String::new();
    // After `INTO shop`, a parenthesis opens a list of columns. After `VALUES`, it opens a row.
    let mut expects_columns = false;
    while let Some(&token) = rest.split_off_first() {
        short.push_str(&clip_string(token));

        let columns = columns_after(token, rest, expects_columns);
        let width: usize = columns.iter().map(|token| token.len()).sum();
        if width > MAX_VALUE {
            short.push_str(if token == "(" { "…" } else { " … " });
            rest = &rest[columns.len()..];
        }

        if is_any(token, &["INTO"]) {
            expects_columns = true;
        } else if is_any(token, &["(", "VALUES", "SELECT"]) {
            expects_columns = false;
        }
    }
    short
}

/// Cuts a long string literal, and closes its quote again. Other tokens stay whole.
fn clip_string(token: &str) -> String {
    let clipped = clip(token, MAX_VALUE);
    if token.starts_with('\'') && clipped != token { clipped + "'" } else { token.to_owned() }
}

/// Returns the start of `rest` if `token` introduces a list of columns there, or else nothing.
fn columns_after<'a>(token: &str, rest: &'a [&'a str], expects_columns: bool) -> &'a [&'a str] {
    if token == "(" && expects_columns {
        return &rest[..clause_len(rest, &[";"])];
    }
    if !is_any(token, &["SELECT", "RETURNING"]) {
        return &[];
    }

    // Without `FROM`, the list is the point of the statement, as in `SELECT transfer(1, 2, 50)`.
    let len = clause_len(rest, &["FROM", "WHERE", ";"]);
    let has_from = rest.get(len).is_some_and(|next| is_any(next, &["FROM"]));
    if is_any(token, &["SELECT"]) && !has_from {
        return &[];
    }

    &rest[..len]
}

/// Counts the tokens before one of `ends`, or before the end of the enclosing parentheses. Nested
/// parentheses are skipped, because a subquery has keywords of its own.
fn clause_len(tokens: &[&str], ends: &[&str]) -> usize {
    let mut depth = 0;
    for (index, &token) in tokens.iter().enumerate() {
        match token {
            "(" | "[" => depth += 1,
            ")" if depth == 0 => return index,
            ")" | "]" if depth > 0 => depth -= 1,
            _ if depth == 0 && is_any(token, ends) => return index,
            _ => {}
        }
    }
    tokens.len()
}
