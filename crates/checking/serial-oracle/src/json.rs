//! Parses and writes JSON without changing any number.
//!
//! A `Value` rounds integers beyond 64 bits and long decimals. serde_json's `arbitrary_precision`
//! would prevent that, but Cargo would also enable it in users' programs. So [`parse`] stores such
//! a number as a string of a NUL and its digits, and [`text`] restores it. A real string that
//! starts with a NUL gets a second one, so the two cannot be confused.

use serde::de::IgnoredAny;
use serde_json::{Number, Value};

/// The only way to write a NUL in JSON.
const NUL: &str = r"\u0000";

/// Parses JSON. Write the result, or any part of it, with [`text`].
pub fn parse(text: &str) -> serde_json::Result<Value> {
    // Quoting a number could make invalid JSON valid, and would move the position of an error.
    serde_json::from_str::<IgnoredAny>(text)?;
    let encode = |token: &str| match token.strip_prefix('"') {
        Some(rest) if rest.starts_with(NUL) => format!("\"{NUL}{rest}"),
        None if !is_exact(token) => format!("\"{NUL}{token}\""),
        _ => token.to_owned(),
    };
    serde_json::from_str(&replace_tokens(text, encode))
}

/// Writes a value as compact JSON, with the numbers that [`parse`] has read.
pub fn text(value: &Value) -> String {
    let decode = |token: &str| match token[1..].strip_prefix(NUL) {
        Some(rest) if rest.starts_with(NUL) => format!("\"{rest}"),
        Some(rest) if rest.starts_with(starts_number) => rest.trim_end_matches('"').to_owned(),
        _ => token.to_owned(),
    };
    replace_tokens(&value.to_string(), decode)
}

/// Formats a value for a trace: like [`text`], with a space after each comma and colon.
pub fn show(value: &Value) -> String {
    let list = |items: Vec<String>| items.join(", ");
    match value {
        Value::Array(items) => format!("[{}]", list(items.iter().map(show).collect())),
        Value::Object(fields) => {
            let field = |(name, value): (&String, _)| {
                format!("{}: {}", text(&name.as_str().into()), show(value))
            };
            format!("{{{}}}", list(fields.iter().map(field).collect()))
        }
        _ => text(value),
    }
}

/// Like [`show`], for a name or a message: a string gets no quotes.
pub fn word(value: &Value) -> String {
    let shown = show(value);
    match (shown.starts_with('"'), value) {
        (true, Value::String(word)) => word.clone(),
        _ => shown,
    }
}

/// Returns whether a string from [`parse`] stands for a number.
pub(crate) fn is_long_number(string: &str) -> bool {
    string.strip_prefix('\0').is_some_and(|rest| rest.starts_with(starts_number))
}

/// Returns whether a `Value` keeps a number's value, and keeps an integer an integer.
fn is_exact(token: &str) -> bool {
    let significant_digits = |number: &str| {
        let mantissa = number.split(['e', 'E']).next().unwrap_or_default();
        mantissa.replace(['-', '.'], "").trim_matches('0').to_owned()
    };
    token.parse::<Number>().is_ok_and(|number| {
        !number.is_f64()
            || token.contains(['.', 'e', 'E'])
                && significant_digits(token) == significant_digits(&number.to_string())
    })
}

fn starts_number(c: char) -> bool {
    c == '-' || c.is_ascii_digit()
}

/// Replaces each number and each string, including its quotes, in valid JSON.
fn replace_tokens(mut json: &str, replace: impl Fn(&str) -> String) -> String {
    let mut result = String::with_capacity(json.len());
    while let Some(start) = json.find(|c| c == '"' || starts_number(c)) {
        let (before, rest) = json.split_at(start);
        let len = if let Some(contents) = rest.strip_prefix('"') {
            let mut is_escaped = false;
            let closes = |c| {
                let closes = c == '"' && !is_escaped;
                is_escaped = c == '\\' && !is_escaped;
                closes
            };
            contents.find(closes).map(|end| end + 2)
        } else {
            rest.find(|c| !starts_number(c) && !"+.eE".contains(c))
        };
        let (token, after) = rest.split_at(len.unwrap_or(rest.len()));
        result.extend([before, &replace(token)]);
        json = after;
    }
    result + json
}
