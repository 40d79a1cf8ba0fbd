//! Hides the least important lines of a long story, and summarizes each gap.

use super::{Line, Rank};
use history::sort::SortIndirectly as _;
use std::ops::Range;

/// The maximum number of names in the summary of a gap.
const MAX_NAMES: usize = 4;

/// Keeps at most `most` lines, preferring important ones and then later ones. In the result, an
/// `Ok` is a kept line and an `Err` is the summary of a gap of hidden lines. A gap of one line is
/// never hidden, since that would save nothing.
pub(super) fn fold(lines: Vec<Line>, most: usize) -> Vec<Result<Line, String>> {
    let mut by_rank: Vec<usize> = (0..lines.len()).collect();
    by_rank.sort_dyn_by_key(|index| (lines[*index].rank, usize::MAX - index));
    let mut kept = vec![false; lines.len()];
    let mut wanted = lines.iter().filter(|line| line.rank < Rank::Repeat).count().min(most);
    let decisive = super::decisive(&lines);
    wanted = wanted.max(decisive);
    loop {
        kept.fill(false);
        by_rank.iter().take(wanted).for_each(|index| kept[*index] = true);
        let mut gaps = gaps(&kept);
        let hidden: usize = gaps.iter().map(Range::len).sum();
        let rows = lines.len() - hidden + gaps.len();
        if rows <= most || wanted <= decisive {
            // Show the shortest gaps in full while there is space.
            let mut room = most.saturating_sub(rows);
            gaps.retain(|gap| {
                gap.len() == 1 || lines[gap.clone()].iter().any(|l| l.rank < Rank::Repeat)
            });
            gaps.sort_dyn_by_key(Range::len);
            for gap in gaps {
                let Some(left) = room.checked_sub(gap.len() - 1) else { break };
                room = left;
                kept[gap].fill(true);
            }
            break;
        }
        wanted -= 1;
    }
    let hidden = gaps(&kept).into_iter().map(|gap| (gap.start, summarize(&lines[gap])));
    let mut hidden = hidden.collect::<Vec<_>>().into_iter().peekable();
    let mut folded = Vec::new();
    for (index, (line, kept)) in lines.into_iter().zip(kept).enumerate() {
        if let Some((_, hidden)) = hidden.next_if(|(start, _)| *start == index) {
            folded.push(Err(hidden));
        }
        if kept {
            folded.push(Ok(line));
        }
    }
    folded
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
pub(super) fn summarize(hidden: &[Line]) -> String {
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
        };
        ranks.chars().map(line).collect()
    }

    fn folded(ranks: &str, most: usize) -> String {
        let rows = fold(lines(ranks), most).into_iter();
        rows.map(|rows| rows.map_or_else(|hidden| format!("({hidden})"), |line| line.text))
            .collect()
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
}
