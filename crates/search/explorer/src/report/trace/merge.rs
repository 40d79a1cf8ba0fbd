//! Merges similar lines of a crowded trace, so that more of its disk writes fit.
//!
//! If `n0` and then `n1` each force the records A and B, those four lines become one line of `n0`:
//! `force A, B (then n1)`.

use super::model::{LINE_WIDTH, Line, Rank, TIME_WIDTH};

/// The maximum length of a merged line, which leaves space for its machine's name.
const MAX_WIDTH: usize = LINE_WIDTH - TIME_WIDTH - 6;

/// Merges the lines of each node, and then those of different nodes.
pub(super) fn join(lines: Vec<Line>, names: &[String]) -> Vec<Line> {
    join_nodes(join_writes(lines), names)
}

/// Merges a node's simultaneous writes into one line.
fn join_writes(lines: Vec<Line>) -> Vec<Line> {
    let mut joined: Vec<Line> = Vec::new();
    for line in lines {
        if let Some(last) = joined.last_mut()
            && (last.at, last.node, last.rank, last.verb)
                == (line.at, line.node, line.rank, line.verb)
            && let Some(what) = line.verb.map(|verb| &line.text[verb.len() + 1..])
            && last.text.len() + what.len() < MAX_WIDTH
        {
            last.text = format!("{}, {what}", last.text);
        } else {
            joined.push(line);
        }
    }
    joined
}

/// Merges identical lines of several nodes. Each node's lines stay in order, and none moves past a
/// vital line.
fn join_nodes(lines: Vec<Line>, names: &[String]) -> Vec<Line> {
    let mut joined: Vec<(Line, Vec<usize>)> = Vec::new();
    for line in lines {
        let mut before = joined.iter_mut().rev().take_while(|(earlier, others)| {
            earlier.rank > Rank::Vital && earlier.node != line.node && !others.contains(&line.node)
        });
        let fits = |others: &[usize]| line.text.len() + 10 + 4 * others.len() < MAX_WIDTH;
        match before.find(|(earlier, others)| earlier.text == line.text && fits(others)) {
            Some((_, others)) => others.push(line.node),
            None => joined.push((line, Vec::new())),
        }
    }
    let named = |(mut line, others): (Line, Vec<usize>)| {
        let others: Vec<&str> = others.iter().filter_map(|n| Some(&**names.get(*n)?)).collect();
        if !others.is_empty() {
            line.text = format!("{} (then {})", line.text, others.join(", "));
        }
        line
    };
    joined.into_iter().map(named).collect()
}

#[test]
fn lines_are_joined_where_no_order_is_lost() {
    let lines = [
        (0, "force A", Rank::Written),
        (0, "force B", Rank::Written),
        (2, "Ping", Rank::Repeat),
        (1, "force A", Rank::Written),
        (1, "force B", Rank::Written),
        (0, "C", Rank::Caused),
        (1, "D", Rank::Caused),
        (1, "C", Rank::Caused),
        (0, "FAULT", Rank::Vital),
        (2, "C", Rank::Caused),
    ];
    let line = |(node, text, rank): (usize, &str, Rank)| Line {
        event: 0,
        at: 0,
        node,
        text: text.into(),
        about: text.into(),
        rank,
        verb: (rank == Rank::Written).then_some("force"),
        receivers: Vec::new(),
    };
    let names = ["n0", "n1", "n2"].map(String::from);
    let rows = super::fold::shorten(lines.map(line).into(), &["Ping"], &names, 7).into_iter();
    let text = |row: super::model::Row| match row {
        super::model::Row::Shown(line) => line.text,
        super::model::Row::Hidden(summary) => summary,
    };
    let rows: Vec<_> = rows.map(text).collect();
    let hidden = "between these lines, 1 more: Ping";
    assert_eq!(rows, [hidden, "force A, B (then n1)", "C", "D", "C", "FAULT", "C"]);
}
