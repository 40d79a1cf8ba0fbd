//! Which lines are left out where there are too many, and what is said in their place.

use super::{Line, Rank};
use std::ops::Range;

/// Names of what is hidden, in a line that hides it.
const MOST_NAMES: usize = 4;

/// Keeps what matters most, and of that what came last. In place of what is left out stands what it
/// was; never of a single line, which would take no more room.
pub(super) fn fold(lines: Vec<Line>, most: usize) -> Vec<Result<Line, String>> {
    let mut by_rank: Vec<usize> = (0..lines.len()).collect();
    by_rank.sort_by_key(|index| (lines[*index].rank, usize::MAX - index));
    let mut kept = vec![false; lines.len()];
    let mut wanted = lines.iter().filter(|line| line.rank < Rank::Again).count().min(most);
    loop {
        kept.fill(false);
        by_rank.iter().take(wanted).for_each(|index| kept[*index] = true);
        let mut gaps = gaps(&kept);
        let hidden: usize = gaps.iter().map(Range::len).sum();
        let told = lines.len() - hidden + gaps.len();
        if told <= most || wanted == 0 {
            // The shortest gaps are shown in full, as long as there is room.
            let mut room = most.saturating_sub(told);
            gaps.retain(|gap| {
                gap.len() == 1 || lines[gap.clone()].iter().any(|l| l.rank < Rank::Again)
            });
            gaps.sort_by_key(Range::len);
            for gap in gaps {
                let Some(left) = room.checked_sub(gap.len() - 1) else { break };
                room = left;
                kept[gap].fill(true);
            }
            break;
        }
        wanted -= 1;
    }
    let hidden = gaps(&kept).into_iter().map(|gap| (gap.start, say(&lines[gap])));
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

/// Where lines are missing.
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

/// How many lines are hidden, and what they are about.
pub(super) fn say(hidden: &[Line]) -> String {
    let mut names: Vec<&str> = Vec::new();
    for line in hidden.iter().filter(|line| !line.about.is_empty()) {
        if !names.contains(&&*line.about) {
            names.push(&line.about);
        }
    }
    let more = if names.len() > MOST_NAMES { ", …" } else { "" };
    names.truncate(MOST_NAMES);
    let colon = if names.is_empty() { "" } else { ": " };
    format!("{} more{colon}{}{more}", hidden.len(), names.join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// One line for each letter: Vital, Written, Caused, Minor and Again by their first ones.
    fn lines(ranks: &str) -> Vec<Line> {
        let rank = |letter| match letter {
            'V' => Rank::Vital,
            'W' => Rank::Written,
            'C' => Rank::Caused,
            'M' => Rank::Minor,
            _ => Rank::Again,
        };
        let line = |letter: char| Line {
            at: 0,
            node: 0,
            text: letter.to_string(),
            about: letter.to_string(),
            rank: rank(letter),
        };
        ranks.chars().map(line).collect()
    }

    fn folded(ranks: &str, most: usize) -> String {
        let told = fold(lines(ranks), most).into_iter();
        told.map(|told| told.map_or_else(|hidden| format!("({hidden})"), |line| line.text))
            .collect()
    }

    #[test]
    fn what_matters_least_is_folded_first_and_never_a_single_line() {
        for (ranks, most, expected) in [
            ("VCMV", 9, "VCMV"),
            // What has been told twice is not told again, even where there is room.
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
            let told = folded(&"MMVAAWCM".repeat(9), most);
            assert!(!told.contains("(1 more"), "{told}");
        }
    }
}
