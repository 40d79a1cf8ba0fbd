//! Updates the results table in a Markdown file, keeping other text and unmeasured rows.

use super::Row;
use explorer::Strategy;

const HEAD: [&str; 2] = ["planted bug", "about"];

/// Returns the strategies that the page's table has columns for, or `None` without a table.
pub(super) fn strategies(page: &str) -> Option<Vec<&str>> {
    page.lines().find_map(|line| cells(line).strip_prefix(&HEAD).map(<[_]>::to_vec))
}

/// Splits a row into cells, without the padding that formatters add.
fn cells(line: &str) -> Vec<&str> {
    line.trim().trim_matches('|').split(" | ").map(str::trim).collect()
}

/// Returns the page with `rows` added or replaced. An existing table must match `strategies`.
pub(super) fn update(page: &str, strategies: &[Strategy], rows: &[Row]) -> String {
    let mut lines: Vec<String> = page.lines().map(str::to_owned).collect();
    let first = lines.iter().position(|line| cells(line).starts_with(&HEAD)).unwrap_or_else(|| {
        if lines.last().is_some_and(|last| !last.is_empty()) {
            lines.push(String::new());
        }
        lines.len()
    });
    let end = first + lines[first..].iter().take_while(|line| line.starts_with('|')).count();
    let mut table = lines[first..end].to_vec();
    if table.is_empty() {
        let names = HEAD.into_iter().chain(strategies.iter().map(|one| one.name()));
        let head = format!("| {} |", names.collect::<Vec<_>>().join(" | "));
        table = vec![head, format!("|{}", "---|".repeat(2 + strategies.len()))];
    }
    for row in rows {
        let key = escape_cell(&row.name);
        let mut line = format!("| {key} | {} |", escape_cell(&row.about));
        for (measured, speed) in &row.results {
            let speed = speed.map_or(String::new(), |speed| format!(", **{}**", speed.text()));
            line += &format!(" {}{speed} |", measured.cells().join(", "));
        }
        match table.iter_mut().find(|known| cells(known).starts_with(&[&key])) {
            Some(known) => *known = line,
            None => table.push(line),
        }
    }
    lines.splice(first..end, table);
    let newline = if page.contains("\r\n") { "\r\n" } else { "\n" };
    lines.join(newline) + newline
}

/// Escapes text for a Markdown cell. Each run of two or more spaces becomes a ` · ` separator.
fn escape_cell(words: &str) -> String {
    let parts: Vec<&str> =
        words.split("  ").map(str::trim).filter(|part| !part.is_empty()).collect();
    let escape = |c: char| match c {
        '\\' | '|' | '<' | '[' | '*' | '&' => format!("\\{c}"),
        '\n' | '\r' => " ".to_owned(),
        _ => c.to_string(),
    };
    parts.join(" · ").chars().map(escape).collect()
}

#[test]
fn markdown_is_escaped() {
    assert_eq!(escape_cell("E    a | b\n<i>"), r"E · a \| b \<i>");
}
