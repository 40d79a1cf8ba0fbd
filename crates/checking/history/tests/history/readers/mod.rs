//! Tests that the readers either understand or reject every field that can affect a verdict, and
//! that they report their assumptions.

mod cells;
mod fields;
mod logs;
mod times;

use history::recorded::{Assumptions, Entry, Format, entries};

/// Reads a text in its detected format, and returns the clients' entries and the assumptions.
fn read(text: &str) -> Result<(Vec<Entry<'_>>, Vec<String>), String> {
    let format = Format::sniff(text).ok_or("no format")?;
    let assumptions = Assumptions::default();
    let all: Result<Vec<_>, _> = entries(format, text, &assumptions).collect();
    let mut all = all.map_err(|misread| misread.to_string())?;
    all.retain(|entry| entry.recorded.process.is_client());
    Ok((all, assumptions.take()))
}

/// Returns the clients' entries as `process kind f value`.
#[track_caller]
fn operations(text: &str) -> Vec<String> {
    let (all, _) = read(text).unwrap_or_else(|error| panic!("{error}:\n{text}"));
    let short = |Entry { recorded: r, .. }| {
        let process = r.process.to_string();
        format!("{} {:?} {} {}", process.trim_start_matches("process "), r.kind, r.f, r.value)
    };
    all.into_iter().map(short).collect()
}

#[track_caller]
fn assert_noted(text: &str, note: &str) {
    let (_, notes) = read(text).unwrap_or_else(|error| panic!("{error}:\n{text}"));
    assert!(notes.iter().any(|made| made.contains(note)), "{notes:?}:\n{text}");
}

#[track_caller]
fn assert_refused(text: &str, line: usize, reason: &str) {
    let error = read(text).expect_err(text);
    assert!(error.starts_with(&format!("line {line}: ")), "{error}:\n{text}");
    assert!(error.contains(reason), "{error}:\n{text}");
}
