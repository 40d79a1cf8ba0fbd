//! Decides whether the order of the lines or their times give the order of events.

use crate::recorded::EventOrder;
use history::recorded::{Assumptions, Format, Kind, Misread, Problem, Process, Recorded};
use rustc_hash::{FxHashMap, FxHashSet};

/// What is known about the tool that wrote a history.
#[derive(Clone, Copy)]
pub(in crate::recorded) struct Origin {
    pub(in crate::recorded) format: Option<Format>,
    /// Whether every line has an `:index`, and each is greater than the one before.
    pub(in crate::recorded) indexed: bool,
    /// The order that the user chose, if any.
    pub(in crate::recorded) order: Option<EventOrder>,
}

impl Origin {
    /// Returns whether Jepsen may have written these lines in this order.
    fn is_jepsen(self, lines: &[Recorded<'_>]) -> bool {
        match self.format {
            Some(Format::Edn | Format::PorcupineKv) => self.indexed || is_one_log(lines),
            Some(Format::Json) => self.indexed,
            _ => false,
        }
    }
}

/// Returns whether the processes may have appended these lines to one log as they went. A process
/// reads the clock just before it appends a line. Others can overtake it in between, but its time
/// is never earlier than those that were in the log after its previous line.
fn is_one_log(lines: &[Recorded<'_>]) -> bool {
    let mut floors: FxHashMap<&Process<'_>, u64> = FxHashMap::default();
    let mut latest = 0;
    lines.iter().all(|line| {
        let Some(time) = line.time else { return true };
        latest = latest.max(time);
        floors.insert(&line.process, latest).is_none_or(|floor| floor <= time)
    })
}

/// Sorts the lines by time, unless they are Jepsen's, whose order decides. Also keeps the file's
/// order if it is a possible history and time order is not (each process must alternate between
/// invocations and completions). The user's choice overrides both rules.
///
/// Returns whether operations that may be concurrent had to be ordered arbitrarily, because their
/// times are equal, and the order that was not used, if it differs and may be possible.
pub(super) fn sort(
    lines: &mut Vec<Recorded<'_>>,
    origin: Origin,
    notes: &Assumptions,
) -> Result<(bool, Option<EventOrder>), Misread> {
    if lines.iter().filter_map(|line| line.time).is_sorted() {
        return Ok((false, None));
    }
    if origin.order == Some(EventOrder::Entries) {
        notes.note("in the order of the entries, although :time differs from it");
        return Ok((false, None));
    }
    let may_choose = origin.order.is_none();
    let only_completions = lines.iter().all(|line| line.kind != Kind::Invoke);
    if may_choose && origin.is_jepsen(lines) && (only_completions || is_possible(lines.iter())) {
        notes.note("in the order of the entries, as in Jepsen, although :time differs from it");
        return Ok((false, Some(EventOrder::Time)));
    }
    if let Some(line) = lines.iter().find(|line| line.time.is_none()) {
        let found = "no time".to_owned();
        let expected = "one, because the times of the other lines disagree with their order";
        return Err(Misread { line: line.line, problem: Problem::Text { found, expected } });
    }
    let alternates = |order: &[usize]| is_possible(order.iter().map(|index| &lines[*index]));
    let by_time = |mut order: Vec<usize>| {
        order.sort_by_key(|index| lines[*index].time);
        order
    };
    let mut order = by_time((0..lines.len()).collect());
    if !only_completions && !alternates(&order) {
        // Lines with equal times may be listed newest first, or grouped by type.
        let reversed = by_time((0..lines.len()).rev().collect());
        let mut grouped = order.clone();
        grouped.sort_by_key(|index| (lines[*index].time, lines[*index].kind != Kind::Invoke));
        match [reversed, grouped].into_iter().find(|order| alternates(order)) {
            Some(other) => order = other,
            None if may_choose && is_possible(lines.iter()) => {
                notes.note("in the order of the lines, because the order of :time is impossible");
                return Ok((false, None));
            }
            None => {}
        }
    }
    notes.note("in the order of :time, which differs from the order of the lines");
    let other = (only_completions || is_possible(lines.iter())).then_some(EventOrder::Entries);
    let mut ties = false;
    for moment in order.chunk_by_mut(|a, b| lines[*a].time == lines[*b].time) {
        ties |= moment.len() > 1 && !overlap(moment, lines);
    }
    let mut slots: Vec<_> = lines.drain(..).map(Some).collect();
    lines.extend(order.into_iter().filter_map(|index| slots[index].take()));
    Ok((ties, other))
}

/// Returns whether each process alternates between invocations and completions.
fn is_possible<'r>(lines: impl Iterator<Item = &'r Recorded<'r>>) -> bool {
    let mut busy: FxHashMap<&Process<'_>, bool> = FxHashMap::default();
    lines.filter(|line| line.process != Process::Unnamed).all(|line| {
        let begins = line.kind == Kind::Invoke;
        busy.insert(&line.process, begins).unwrap_or_default() != begins
    })
}

/// Orders lines with equal times so that different processes' operations overlap. Returns `false`
/// if that is impossible, which happens when two processes each end one operation and begin another
/// at this time.
fn overlap(moment: &mut [usize], lines: &[Recorded<'_>]) -> bool {
    let (mut ended, mut continuing) = (FxHashSet::default(), FxHashSet::default());
    // Each line's position among those of its process, counted so that invocations are even.
    let mut rounds: FxHashMap<usize, usize> = FxHashMap::default();
    let mut next: FxHashMap<&Process<'_>, usize> = FxHashMap::default();
    for index in moment.iter() {
        let Recorded { process, kind, .. } = &lines[*index];
        let completes = *kind != Kind::Invoke;
        if *process == Process::Unnamed {
            continue;
        }
        let round = next.entry(process).or_insert(completes.into());
        rounds.insert(*index, *round);
        *round += 1;
        if completes {
            ended.insert(process);
        } else if ended.contains(process) {
            continuing.insert(process);
        }
    }
    moment.sort_by_key(|index| match &lines[*index] {
        line if continuing.contains(&line.process) => rounds[index],
        line if line.kind == Kind::Invoke => 0,
        _ => usize::MAX,
    });
    continuing.len() < 2
}
