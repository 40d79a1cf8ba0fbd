//! Hides the least important lines of a long trace, and summarizes them.
//!
//! Lines are kept by their [`Rank`]. Within a rank, later lines are preferred, because they are
//! closer to the failure. A *gap* is a stretch of hidden lines. A [`Row`] is a kept line or a
//! summary of hidden ones. Summaries take rows too, so their placement decides how many lines fit.
//! A trace is *crowded* if it has too many gaps to summarize each one.

use super::merge::join;
use super::model::{Line, Rank, Row};
use std::ops::Range;

/// The maximum number of names in a summary.
const MAX_NAMES: usize = 4;
/// The factor by which a trace may exceed its limit in order to show every disk write.
const MAX_GROWTH: usize = 3;

/// Where a trace mentions its hidden lines.
#[derive(Clone, Copy)]
enum Summary {
    /// In place of each gap. This is preferred, because it shows when the hidden events happened.
    PerGap,
    /// Once, at the top. A crowded trace has heartbeats or other messages between any two important
    /// lines, so a summary for each gap would fill half of it.
    AtTop,
}

/// Shortens a trace to about `most` rows.
///
/// The trace counts as crowded, and gets a single summary at the top, in two cases: it is too long
/// and its scenario declares `noise` messages, or a summary for each gap would displace a disk
/// write.
pub fn shorten(lines: Vec<Line>, noise: &[&str], names: &[String], most: usize) -> Vec<Row> {
    let essential = count_essential(&lines);

    if noise.is_empty() || lines.len() <= most {
        let rows = fold(&lines, most, Summary::PerGap);
        let hides_no_write = count_essential(rows.iter().filter_map(Row::line)) == essential;
        // If the vital lines fill the trace by themselves, fewer summaries would save no write.
        if hides_no_write || count_up_to(&lines, Rank::Vital) >= most {
            return rows;
        }
    }

    // A crowded trace shows no minor lines. Set them aside, so that they do not keep the lines
    // around them from being merged.
    let (mut major, minor): (Vec<_>, Vec<_>) =
        lines.into_iter().partition(|line| line.rank < Rank::Minor);
    // Merging writes into one line hides when each happened, so it is a last resort.
    let may_join = !noise.is_empty() || essential >= 2 * most;
    if may_join && major.len() >= most {
        major = join(major, names);
    }

    fold(&[minor, major].concat(), most, Summary::AtTop)
}

/// Hides lines until the others and the summaries fit in `most` rows. Decisive lines always stay.
fn fold(lines: &[Line], most: usize, summary: Summary) -> Vec<Row> {
    let (worst_rank, most) = match summary {
        Summary::PerGap => (Rank::Minor, most),
        Summary::AtTop => (Rank::Caused, grow_for_writes(lines, most)),
    };
    let decisive = count_up_to(lines, Rank::Decisive);

    let mut best: Vec<usize> = (0..lines.len()).collect();
    best.sort_by_key(|index| (lines[*index].rank, usize::MAX - index));
    best.truncate(count_up_to(lines, worst_rank).min(most).max(decisive));
    let mut kept = vec![false; lines.len()];
    for index in &best {
        kept[*index] = true;
    }

    for index in best[decisive..].iter().rev() {
        if count_rows(&kept, summary) <= most {
            break;
        }
        kept[*index] = false;
    }

    match summary {
        Summary::PerGap => {
            show_short_gaps(lines, &mut kept, most);
            rows_with_gaps(lines, &kept)
        }
        Summary::AtTop => rows_below_summary(lines, &kept),
    }
}

/// Counts the lines that are at least as important as `rank`.
fn count_up_to(lines: &[Line], rank: Rank) -> usize {
    lines.iter().filter(|line| line.rank <= rank).count()
}

fn count_essential<'a>(lines: impl IntoIterator<Item = &'a Line>) -> usize {
    lines.into_iter().filter(|line| line.is_essential()).count()
}

fn count_rows(kept: &[bool], summary: Summary) -> usize {
    let summaries = match summary {
        Summary::PerGap => gaps(kept).len(),
        Summary::AtTop => 1,
    };
    kept.iter().filter(|is_kept| **is_kept).count() + summaries
}

/// Returns a row limit that fits all disk writes and one summary, because any write may decide the
/// verdict. Returns `most` unchanged if the vital lines alone fill it, or if the trace would grow
/// by more than a factor of [`MAX_GROWTH`].
fn grow_for_writes(lines: &[Line], most: usize) -> usize {
    let essential = count_essential(lines);
    let can_fit = count_up_to(lines, Rank::Vital) < most && essential < MAX_GROWTH * most;
    if can_fit { most.max(essential + 1) } else { most }
}

/// Shows the shortest gaps in full while there is space, unless they have only repeats. A gap of
/// one line is always shown, since its summary would save nothing.
fn show_short_gaps(lines: &[Line], kept: &mut [bool], most: usize) {
    let mut gaps = gaps(kept);
    gaps.retain(|gap| gap.len() == 1 || count_up_to(&lines[gap.clone()], Rank::Minor) > 0);
    gaps.sort_by_key(Range::len);

    let mut spare_rows = most.saturating_sub(count_rows(kept, Summary::PerGap));
    for gap in gaps {
        let extra_rows = gap.len() - 1;
        if extra_rows > spare_rows {
            break;
        }
        spare_rows -= extra_rows;
        kept[gap].fill(true);
    }
}

fn rows_with_gaps(lines: &[Line], kept: &[bool]) -> Vec<Row> {
    let mut rows = Vec::new();
    let mut next = 0;
    for gap in gaps(kept) {
        rows.extend(lines[next..gap.start].iter().cloned().map(Row::Shown));
        next = gap.end;
        rows.push(Row::Hidden(summarize(&lines[gap])));
    }

    rows.extend(lines[next..].iter().cloned().map(Row::Shown));
    rows
}

fn rows_below_summary(lines: &[Line], kept: &[bool]) -> Vec<Row> {
    let mut rows = Vec::new();
    let mut hidden = Vec::new();
    for (line, is_kept) in lines.iter().cloned().zip(kept) {
        if *is_kept { rows.push(Row::Shown(line)) } else { hidden.push(line) }
    }

    if !hidden.is_empty() {
        rows.insert(0, Row::Hidden(format!("between these lines, {}", summarize(&hidden))));
    }
    rows
}

/// Returns the ranges of hidden lines.
fn gaps(kept: &[bool]) -> Vec<Range<usize>> {
    let mut gaps: Vec<Range<usize>> = Vec::new();
    for index in (0..kept.len()).filter(|index| !kept[*index]) {
        match gaps.last_mut() {
            Some(gap) if gap.end == index => gap.end += 1,
            _ => gaps.push(index..index + 1),
        }
    }
    gaps
}

/// Summarizes hidden lines: how many there are, and which messages, records or timers they name.
fn summarize(hidden: &[Line]) -> String {
    let mut names: Vec<&str> = Vec::new();
    // A service's events start with free text, such as "8 bytes", and not with a type's name.
    for line in hidden.iter().filter(|line| line.about.starts_with(char::is_uppercase)) {
        if !names.contains(&&*line.about) {
            names.push(&line.about);
        }
    }

    let more = if names.len() > MAX_NAMES { ", …" } else { "" };
    names.truncate(MAX_NAMES);
    let colon = if names.is_empty() { "" } else { ": " };
    format!("{} more{colon}{}{more}", hidden.len(), names.join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Creates one line for each letter of `ranks`. The letter is the initial of the line's rank.
    fn lines(ranks: &str) -> Vec<Line> {
        let rank = |letter| match letter {
            'V' => Rank::Vital,
            'W' => Rank::Written,
            'C' => Rank::Caused,
            'M' => Rank::Minor,
            _ => Rank::Repeat,
        };
        let line = |letter: char| Line {
            event: 0,
            at: 0,
            node: 0,
            text: letter.to_string(),
            about: letter.to_string(),
            rank: rank(letter),
            verb: None,
            receivers: Vec::new(),
        };
        ranks.chars().map(line).collect()
    }

    fn folded(ranks: &str, most: usize) -> String {
        let rows = fold(&lines(ranks), most, Summary::PerGap).into_iter();
        let text = |row: Row| match row {
            Row::Shown(line) => line.text,
            Row::Hidden(summary) => format!("({summary})"),
        };
        rows.map(text).collect()
    }

    #[test]
    fn what_matters_least_is_folded_first_and_never_a_single_line() {
        for (ranks, most, expected) in [
            ("VCMV", 9, "VCMV"),
            // Repeats stay hidden even if there is space.
            ("VAAAV", 9, "V(3 more: A)V"),
            ("VAV", 9, "VAV"),
            ("VMMMCWV", 5, "V(3 more: M)CWV"),
            ("VMCMMMWVCCMM", 7, "V(5 more: M, C)WVCC(2 more: M)"),
            ("MVMVMV", 6, "MVMVMV"),
            ("", 5, ""),
        ] {
            assert_eq!(folded(ranks, most), expected, "{ranks}");
        }
        for most in 4..30 {
            let rows = folded(&"MMVAAWCM".repeat(9), most);
            assert!(!rows.contains("(1 more"), "{rows}");
        }
    }

    #[test]
    fn a_crowded_trace_keeps_every_write() {
        use world::{EventKind, Origin, TraceEvent};
        let event = |at: u64| {
            let what = if at % 3 == 1 { EventKind::Force } else { EventKind::Mark };
            let node = node::NodeId(at as u16 % 3);
            let event = TraceEvent::new(at * 1_000_000, node, what, format!("E{at}"));
            TraceEvent { incarnation: 1, origin: Some(Origin::Call(0)), ..event }
        };
        let events = (1..120).map(event).collect();
        let record = crate::run::outcome::Record { events, ..Default::default() };
        let trace =
            crate::report::trace::tell(&record, &[], &["n0", "n1", "n2"].map(String::from), 3);
        assert_eq!(trace.iter().filter(|line| line.contains("force E")).count(), 40);
        assert!(trace.len() <= 44, "{trace:#?}");
    }
}
