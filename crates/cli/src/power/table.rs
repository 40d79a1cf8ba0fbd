//! The table of a Markdown page. The text around it stays, and so do rows that were not measured.

use super::Row;
use explorer::Strategy;

const HEAD: &str = "| planted bug | about |";

/// The page with these rows in its table. A table of other strategies is replaced.
pub(super) fn update(page: &str, strategies: &[Strategy], rows: &[Row]) -> String {
    let head =
        strategies.iter().fold(HEAD.to_owned(), |head, one| format!("{head} {} |", one.name()));
    let mut lines: Vec<String> = page.lines().map(str::to_owned).collect();
    let first = lines.iter().position(|line| line.starts_with(HEAD)).unwrap_or_else(|| {
        if lines.last().is_some_and(|last| !last.is_empty()) {
            lines.push(String::new());
        }
        lines.len()
    });
    let end = first + lines[first..].iter().take_while(|line| line.starts_with('|')).count();
    let mut table = lines[first..end].to_vec();
    if table.first() != Some(&head) {
        table = vec![head, format!("|{}", "---|".repeat(2 + strategies.len()))];
    }
    for row in rows {
        let key = format!("| {} |", text(&row.name));
        let mut line = format!("{key} {} |", text(&row.about));
        for (measured, speed) in &row.of {
            let speed = speed.map_or(String::new(), |speed| format!(", **{}**", speed.text()));
            line += &format!(" {}{speed} |", measured.cells().join(", "));
        }
        match table.iter_mut().find(|known| known.starts_with(&key)) {
            Some(known) => *known = line,
            None => table.push(line),
        }
    }
    lines.splice(first..end, table);
    lines.join("\n") + "\n"
}

/// Somebody's words as the text of one cell. What stood in columns is divided by dots.
fn text(words: &str) -> String {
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
fn words_stay_text() {
    assert_eq!(text("E    a | b\n<i>"), r"E · a \| b \<i>");
}
