//! Shortens a crowded story, in which heartbeats or other messages occur between any two important
//! lines. A summary for each gap would fill half the story, so a single summary at the top covers
//! all hidden lines.

use super::fold::summarize;
use super::{LINE_WIDTH, Line, Rank, TIME_WIDTH};
use history::sort::SortIndirectly as _;

/// The maximum length of a merged line, which leaves space for its machine's name.
const MAX_WIDTH: usize = LINE_WIDTH - TIME_WIDTH - 6;

/// Keeps `most` lines, preferring important ones and then later ones. Keeps up to three times as
/// many if that shows every disk write. In the result, an `Ok` is a kept line and an `Err` is the
/// summary of the hidden ones. With `join`, similar writes share a line.
pub(super) fn dense(
    lines: Vec<Line>,
    names: &[String],
    most: usize,
    join: bool,
) -> Vec<Result<Line, String>> {
    let (mut lines, mut hidden): (Vec<_>, Vec<_>) =
        lines.into_iter().partition(|line| line.rank < Rank::Minor);
    if join && lines.len() >= most {
        lines = join_nodes(join_writes(lines), names);
    }
    // Any write may decide the verdict, so the story grows to show them all, unless there are too
    // many.
    let essential = lines.iter().filter(|line| line.is_essential()).count();
    let vital = lines.iter().filter(|line| line.rank <= Rank::Vital).count();
    let most = if vital < most && essential < 3 * most { most.max(essential + 1) } else { most };
    let mut by_rank: Vec<usize> = (0..lines.len()).collect();
    by_rank.sort_dyn_by_key(|index| (lines[*index].rank, usize::MAX - index));
    by_rank.truncate(super::decisive(&lines).max(most - 1));
    let mut rows = Vec::new();
    for (index, line) in lines.into_iter().enumerate() {
        if by_rank.contains(&index) { rows.push(Ok(line)) } else { hidden.push(line) }
    }
    if !hidden.is_empty() {
        rows.insert(0, Err(format!("between these lines, {}", summarize(&hidden))));
    }
    rows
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
    };
    let rows =
        dense(lines.map(line).into(), &["n0", "n1", "n2"].map(String::from), 7, true).into_iter();
    let rows: Vec<_> = rows.map(|rows| rows.map_or_else(|hidden| hidden, |l| l.text)).collect();
    let hidden = "between these lines, 1 more: Ping";
    assert_eq!(rows, [hidden, "force A, B (then n1)", "C", "D", "C", "FAULT", "C"]);
}

#[test]
fn a_crowded_story_keeps_every_write() {
    use world::{EventKind, Origin, TraceEvent};
    let event = |at: u64| {
        let what = if at % 3 == 1 { EventKind::Force } else { EventKind::Mark };
        let node = node::NodeId(at as u16 % 3);
        let event = TraceEvent::new(at * 1_000_000, node, what, format!("E{at}"));
        TraceEvent { incarnation: 1, origin: Some(Origin::Call(0)), ..event }
    };
    let events = (1..120).map(event).collect();
    let record = super::Record { events, ..Default::default() };
    let story = super::tell(&record, &[], &["n0", "n1", "n2"].map(String::from));
    assert_eq!(story.iter().filter(|line| line.contains("force E")).count(), 40);
    assert!(story.len() <= 44, "{story:#?}");
}
