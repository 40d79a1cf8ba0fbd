//! Chooses the lines of a story with programs. Most of what a real stack does and prints is
//! unrelated to its failure, so lines are chosen by their relation to the faults, to the operations
//! that the verdict cites, and to the end of the run.

mod cited;
mod decoded;
mod opaque;
mod races;
mod replicas;

use super::exchanges::{self, Chosen, Placed};
use super::model::{LINE_WIDTH, LOG_WIDTH, Line, Rank, TIME_WIDTH};
use super::words::{clip, plural};
use crate::report::output::{is_error, is_uncaught, message_first};
use crate::run::traced::{Meaning, Traced};
use history::sort::SortIndirectly as _;
use rustc_hash::{FxHashMap, FxHashSet};
use std::collections::BTreeMap;
use world::parts::Tag;
use world::{EventKind, Fault, FaultKind, Faults, Origin, TraceEvent};

/// The maximum number of lines for each of these: damaged files that were used again, other lost
/// writes, log lines with an error, and other log lines.
const MAX_REREADS: usize = 4;
const MAX_LOSSES: usize = 4;
const MAX_ERRORS: usize = 8;
const MAX_LOGS: usize = 8;
/// The number of log lines of a machine that has stopped answering.
const MAX_LAST_WORDS: usize = 3;
/// The maximum number of distinct requests of one cited operation.
const MAX_REQUESTS: usize = 7;
/// The preemptions of a run are shown if it has at most this many.
const MAX_PREEMPTIONS: usize = 6;

/// The most lines of a story with decoded messages, unless more are decisive.
const MAX_DECODED: usize = 38;

/// The kinds of faults that leave a machine's files alone.
const STALLS: Faults = Faults::of(&[
    FaultKind::Pause,
    FaultKind::Cut,
    FaultKind::SlowLink,
    FaultKind::Delay,
    FaultKind::Loss,
]);

/// Why a line is shown. Later variants are hidden first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Reason {
    /// It is a fault, or an operation that the verdict cites.
    Decisive,
    /// It is the request or the reply of such an operation, or belongs to a related one.
    Cited,
    /// It names a new leader, or shows which machine has served a cited operation in such a run.
    Election,
    /// It is what a fault has hit or destroyed, or the end of a fault.
    Context,
    /// It is a statement that may have decided a race.
    Race,
    /// It is a decoded request that changes data or fails, or one of the first errors.
    Change,
    /// It reads the same data, or begins such a transaction.
    Dependency,
    /// It is an error, or happened during a fault or a cited operation.
    Related,
    /// It is another operation.
    Operation,
    /// It is anything else that an important operation has caused.
    Step,
    /// It is a decoded request that reads the final state.
    Final,
    /// There is room for it.
    Background,
    /// There is room for it, and it changes a file.
    Disk,
    /// It repeats or is implied by another line, or precedes the first call.
    None,
}

impl Reason {
    /// Returns the length up to which lines with this reason are added to a story.
    fn room(self, is_decoded: bool) -> usize {
        match self {
            Self::Decisive | Self::Cited | Self::Election => usize::MAX,
            Self::Context | Self::Race | Self::Change | Self::Dependency => 64,
            Self::Related => 56,
            Self::Operation | Self::Step => 48,
            Self::Final => 32,
            Self::Background | Self::Disk if is_decoded => 16,
            Self::Background => 36,
            Self::Disk => 28,
            Self::None => 0,
        }
    }
}

type Filter<'a> = &'a dyn Fn(&TraceEvent) -> bool;

struct Chooser<'a> {
    lines: Vec<Line>,
    events: &'a [TraceEvent],
    meanings: &'a BTreeMap<usize, Meaning>,
    /// For each line, its decoded request, and whether there is any.
    placed: Vec<Option<&'a Placed<'a>>>,
    is_decoded: bool,
    reasons: Vec<Reason>,
    /// For each line, the first line that it repeats, or itself.
    groups: Vec<usize>,
    /// The number of lines of related operations. They do not count against the story's length.
    related_lines: usize,
}

/// Returns the chosen lines, including log lines, after a summary of the hidden ones.
pub(super) fn choose(
    mut lines: Vec<Line>,
    events: &[TraceEvent],
    run: Option<&Traced>,
    faults: &[Fault],
    names: &[String],
) -> Vec<Result<Line, String>> {
    lines.extend(events.iter().enumerate().filter(|(_, event)| event.is_log()).map(
        |(event, log)| Line {
            event,
            at: log.at,
            node: log.node.index(),
            text: message_first(&log.text).unwrap_or_else(|| log.text.clone()),
            about: String::new(),
            rank: Rank::Minor,
            verb: None,
        },
    ));
    let (none, exchanges) = (BTreeMap::new(), run.map_or(&[][..], |run| &run.exchanges));
    let (meanings, placed) =
        (run.map_or(&none, |run| &run.meanings), exchanges::place(exchanges, events, names));
    // A database's own files matter only if a fault has touched them.
    let databases = FxHashSet::from_iter(
        placed.iter().filter(|placed| !placed.exchange.is_http).map(|placed| placed.server),
    );
    lines.retain(|line| match meanings.get(&line.event) {
        Some(meaning) => *meaning != Meaning::Decoded,
        None => {
            !(databases.contains(&line.node)
                && is_disk(&events[line.event])
                && line.rank > Rank::Vital)
        }
    });
    let mut all = Vec::from_iter(lines.into_iter().map(|line| (line, None)));
    all.extend(placed.iter().map(|placed| (placed.line.clone(), Some(placed))));
    if let Some(end) = run.and_then(|run| run.horizon) {
        all.retain(|(line, _)| {
            (line.at, events[line.event].what == EventKind::Invoke) <= (end, false)
        });
    }
    all.sort_dyn_by_key(|(line, _)| line.event);
    let (is_decoded, (lines, placed)) = (!placed.is_empty(), all.into_iter().unzip());
    let (reasons, groups, related_lines) = Default::default();
    let mut chooser =
        Chooser { lines, events, meanings, placed, is_decoded, reasons, groups, related_lines };
    chooser.classify();
    if is_decoded {
        chooser.add_decoded(names);
    }
    chooser.add_logs();
    chooser.add_elections();
    chooser.add_losses();
    chooser.add_retries();
    let mut hit = FxHashSet::default();
    for index in 0..chooser.lines.len() {
        let event = chooser.event(index);
        match (event.what, chooser.lines[index].rank) {
            (EventKind::Invoke, Rank::Decisive) => chooser.add_exchanges(index),
            (EventKind::Fault, Rank::Decisive) if hit.insert((event.origin, event.at)) => {
                let (nodes, kind) = victims(event, faults);
                let hits_disk = kind.is_none_or(|kind| !STALLS.has(kind));
                for node in nodes {
                    chooser.add_hit(index, node);
                    chooser.add_context(index, node, hits_disk);
                }
            }
            _ => {}
        }
    }
    // A failure that cites no operation, such as an exit, is at the end.
    if !events.iter().any(|event| event.tag() == Some(Tag::Cited))
        && let Some(last) = (0..chooser.lines.len()).rfind(|line| !chooser.event(*line).is_log())
    {
        chooser.promote(chooser.placed[last].is_none().then_some(last), Reason::Context);
        chooser.add_context(last, chooser.lines[last].node, true);
    }
    chooser.add_opaque(names);
    chooser.demote_replication(names);
    chooser.add_cited();
    chooser.finish()
}

/// Returns the machines that a fault has hit, and its kind if the case lists it.
fn victims(event: &TraceEvent, faults: &[Fault]) -> (Vec<usize>, Option<FaultKind>) {
    let fault = faults.iter().find(|fault| event.origin == Some(Origin::Fault(fault.id)));
    let mut kind = fault.map(|fault| fault.kind.clone());
    let nodes = kind.iter_mut().flat_map(|kind| kind.nodes_mut()).map(|node| node.index());
    let nodes: Vec<usize> = nodes.collect();
    let nodes = if nodes.is_empty() { vec![event.node.index()] } else { nodes };
    (nodes, fault.map(|fault| fault.kind.kind()))
}

fn without_digits(text: &str) -> String {
    text.replace(|c: char| c.is_ascii_digit(), "")
}

fn is_message(event: &TraceEvent) -> bool {
    matches!(event.what, EventKind::Send | EventKind::Reply)
}

fn is_disk(event: &TraceEvent) -> bool {
    let is_note = event.what == EventKind::Mark && event.peer.is_none() && event.tag().is_none();
    matches!(event.what, EventKind::Persist | EventKind::Force) || is_note && event.incarnation > 0
}

fn is_operation(event: &TraceEvent) -> bool {
    matches!(event.what, EventKind::Invoke | EventKind::Ok | EventKind::Fail | EventKind::Info)
}

impl<'a> Chooser<'a> {
    fn event(&self, line: usize) -> &'a TraceEvent {
        &self.events[self.lines[line].event]
    }

    fn means(&self, line: usize, meaning: Meaning) -> bool {
        self.meanings.get(&self.lines[line].event) == Some(&meaning)
    }

    fn promote(&mut self, lines: impl IntoIterator<Item = usize>, reason: Reason) {
        lines.into_iter().for_each(|line| self.reasons[line] = self.reasons[line].min(reason));
    }

    /// Finds the repetitions, and gives each line the reason that it has by itself.
    fn classify(&mut self) {
        let (mut firsts, mut requests) = (FxHashMap::default(), FxHashSet::default());
        let is_start =
            |event: &TraceEvent| matches!(event.what, EventKind::Invoke | EventKind::Fault);
        let start = self.events.iter().position(is_start).unwrap_or(0);
        // Shrinking leaves only the preemptions that the failure needs.
        let preemptions =
            self.meanings.values().filter(|meaning| **meaning == Meaning::Preemption).count();
        for (index, line) in self.lines.iter().enumerate() {
            let event = &self.events[line.event];
            if line.rank == Rank::Decisive && event.what == EventKind::Fault {
                firsts.clear();
            }
            let call =
                event.origin.filter(|origin| matches!(origin, Origin::Call(_)) && !event.is_log());
            let shape = without_digits(&line.text);
            let meaning = self.meanings.get(&line.event).copied();
            let is_preemption =
                meaning == Some(Meaning::Preemption) && event.what == EventKind::Mark;
            let is_unique = event.what == EventKind::Fault
                || meaning == Some(Meaning::Resent)
                || event.tag() == Some(Tag::Transaction);
            let group = match is_operation(event) || is_unique || self.placed[index].is_some() {
                true => index,
                false => *firsts.entry((line.node, call, shape)).or_insert(index),
            };
            let is_first_request = event.what == EventKind::Send
                && event.incarnation == 0
                && requests.insert(event.origin);
            self.groups.push(group);
            self.reasons.push(match (event.what, event.tag()) {
                _ if line.rank == Rank::Decisive => Reason::Decisive,
                _ if is_operation(event) => Reason::Operation,
                (_, Some(Tag::Log | Tag::Unsynced { .. } | Tag::Reread { .. })) => Reason::None,
                _ if is_preemption && preemptions <= MAX_PREEMPTIONS => Reason::Related,
                _ if is_preemption => Reason::None,
                _ if meaning == Some(Meaning::Hangup) && group == index => Reason::Related,
                _ if group != index || line.event < start || is_first_request => Reason::None,
                (EventKind::Boot | EventKind::Heal | EventKind::Lifted, _) => Reason::Context,
                (EventKind::Fault, _) | (_, Some(Tag::Transaction)) => Reason::Related,
                _ if is_disk(event) => Reason::Disk,
                _ => Reason::Background,
            });
        }
    }

    /// Adds the errors that follow the first fault, and the last other log lines.
    fn add_logs(&mut self) {
        let first = |what| (0..self.lines.len()).find(|line| self.event(*line).what == what);
        let start = first(EventKind::Fault).into_iter().chain(first(EventKind::Invoke)).min();
        let start = start.unwrap_or(0);
        // A restarted program prints its banner again.
        let shape = |line: usize| (self.lines[line].node, without_digits(&self.lines[line].text));
        let banners: FxHashSet<_> = (0..start).map(shape).collect();
        let logs = (start..self.lines.len()).filter(|line| {
            self.event(*line).is_log()
                && self.groups[*line] == *line
                && !banners.contains(&shape(*line))
        });
        let (errors, others): (Vec<_>, Vec<_>) =
            logs.partition(|line| is_error(&self.lines[*line].text));
        // A process that survives such an error often stops doing part of its job.
        let uncaught = errors.iter().copied().filter(|line| is_uncaught(&self.lines[*line].text));
        self.promote(uncaught.take(MAX_ERRORS / 2).collect::<Vec<_>>(), Reason::Context);
        // The first errors are closest to the cause, and the last ones to the symptom.
        let (early, late) = errors.split_at(errors.len().min(MAX_ERRORS / 2));
        self.promote(early.iter().take(2).copied(), Reason::Change);
        let late = late.iter().rev().take(MAX_ERRORS / 2);
        self.promote(early.iter().chain(late).copied(), Reason::Related);
        // The last words of a machine that has stopped answering say why.
        let silent = self.silent_machine();
        let is_its = |line: &&usize| {
            Some(self.lines[**line].node) == silent && !self.lines[**line].text.starts_with(' ')
        };
        let mut own: Vec<usize> = errors.iter().chain(&others).filter(is_its).copied().collect();
        own.sort_dyn_by(Ord::cmp);
        self.promote(own.into_iter().rev().take(MAX_LAST_WORDS), Reason::Context);
        // The frames of a stack would take all of these lines.
        let plain = others.into_iter().filter(|line| !self.lines[*line].text.starts_with(' '));
        self.promote(plain.rev().take(MAX_LOGS).collect::<Vec<_>>(), Reason::Background);
    }

    /// Returns the machine that has not answered at the end: the one that got the clients' last
    /// request, or else the victim of the last fault if the last operation has failed.
    fn silent_machine(&self) -> Option<usize> {
        let is_exchange = |event: &&TraceEvent| {
            event.what == EventKind::Reply
                || event.what == EventKind::Send && event.incarnation == 0
        };
        let request =
            self.events.iter().rfind(is_exchange).filter(|event| event.what == EventKind::Send);
        let last = self.events.iter().rfind(|event| is_operation(event));
        let victim = self.events.iter().rfind(|event| event.what == EventKind::Fault);
        let victim = victim.filter(|_| last.is_some_and(|last| last.what != EventKind::Ok));
        request
            .and_then(|request| request.peer)
            .or(victim.map(|victim| victim.node))
            .map(|node| node.index())
    }

    /// Adds the lost writes, starting with those in files that the restarted program has used.
    fn add_losses(&mut self) {
        let (mut losses, mut rereads) = (Vec::new(), Vec::new());
        for line in 0..self.lines.len() {
            let event = self.event(line);
            match event.tag() {
                Some(Tag::Unsynced { kept: false, .. }) => losses.push(line),
                Some(Tag::Reread { path }) => {
                    rereads.extend(event.text.get(path).map(|path| (line, path)))
                }
                _ => {}
            }
        }
        // A file that an error names matters most, and next one that was used late.
        let errors = self.events.iter().filter(|event| event.is_log() && is_error(&event.text));
        let errors: Vec<&str> = errors.map(|event| &*event.text).collect();
        let is_named = |path: &str| {
            errors.iter().any(|error| error.contains(path.rsplit('/').next().unwrap_or(path)))
        };
        rereads.sort_by_cached_key(|(line, path)| (is_named(path), *line));
        let count =
            if rereads.last().is_some_and(|reread| is_named(reread.1)) { 2 } else { MAX_REREADS };
        let mut shown = 0;
        for (reread, path) in rereads.into_iter().rev().take(count) {
            let is_lost_before = |line: &&usize| {
                let event = self.event(**line);
                **line < reread
                    && event.node == self.event(reread).node
                    && event.text.split([' ', ',']).any(|word| word == path)
            };
            let own: Vec<usize> =
                losses.iter().rev().filter(is_lost_before).take(2).copied().collect();
            shown += own.len();
            self.promote(own.into_iter().chain([reread]), Reason::Context);
        }
        losses.retain(|line| self.reasons[*line] == Reason::None);
        let count = if losses.len() <= MAX_LOSSES {
            MAX_LOSSES
        } else {
            MAX_LOSSES.saturating_sub(2 * shown)
        };
        self.promote(losses.into_iter().rev().take(count), Reason::Context);
    }

    /// Adds the latest requests that were sent again, and the latest ends of connections.
    fn add_retries(&mut self) {
        for (meaning, count) in [(Meaning::Resent, 4), (Meaning::Hangup, 2)] {
            let lines = (0..self.lines.len()).rev().filter(|line| self.means(*line, meaning));
            self.promote(lines.take(count).collect::<Vec<_>>(), Reason::Context);
        }
    }

    /// Adds the last messages of a cited operation, if one was disturbed or few others follow.
    fn add_exchanges(&mut self, invoke: usize) {
        let later = (invoke + 1..self.lines.len())
            .filter(|line| self.event(*line).tag() == Some(Tag::Cited));
        let is_among_last = later.count() < 3;
        let TraceEvent { node, origin, .. } = *self.event(invoke);
        let is_open = |line: &usize| {
            let event = self.event(*line);
            !is_operation(event) || event.origin != origin
        };
        let is_own = |line: &usize| {
            let event = self.event(*line);
            self.placed[*line].is_none()
                && event.peer.is_some_and(|peer| peer == node || event.node == node)
        };
        let own = (invoke + 1..self.lines.len()).take_while(is_open).filter(is_own);
        let (messages, faults): (Vec<_>, Vec<_>) =
            own.partition(|line| is_message(self.event(*line)));
        let late = messages.iter().filter(|line| self.means(**line, Meaning::Late));
        let disturbed: Vec<usize> =
            late.rev().take(2).chain(faults.iter().take(2)).copied().collect();
        if !disturbed.is_empty() || is_among_last {
            self.promote(disturbed, Reason::Context);
            let is_request =
                |line: &usize| self.groups[*line] == *line && self.event(*line).node == node;
            let requests: Vec<usize> = messages.iter().copied().filter(is_request).collect();
            self.promote(requests.into_iter().rev().take(MAX_REQUESTS), Reason::Related);
            self.promote(messages.into_iter().rev().take(3), Reason::Related);
        }
    }

    /// Adds what a machine did last before this line, what it missed, and the open operations.
    fn add_context(&mut self, at: usize, node: usize, hits_disk: bool) {
        let is_own = |event: &TraceEvent| event.node.index() == node;
        // Beside decoded messages, its files matter only if it starts again.
        let mut later = (at..self.lines.len()).map(|line| self.event(line));
        let hits_disk = hits_disk
            && (!self.is_decoded
                || later.any(|event| event.what == EventKind::Boot && is_own(event)));
        let is_for = |event: &TraceEvent| {
            is_message(event) && event.peer.is_some_and(|to| to.index() == node)
        };
        let is_write = |event: &TraceEvent| {
            hits_disk && matches!(event.what, EventKind::Persist | EventKind::Force)
        };
        let is_note = |event: &TraceEvent| {
            hits_disk && event.what == EventKind::Mark && event.tag().is_none()
        };
        let kinds: [(usize, Filter<'_>); 5] = [
            (2, &is_for),
            (2, &|event| is_own(event) && is_message(event)),
            (2, &|event| is_own(event) && is_write(event)),
            (2, &|event| is_own(event) && is_note(event) && event.peer.is_none()),
            ((!self.is_decoded).into(), &|event| {
                is_own(event) && event.is_log() && !event.text.starts_with(char::is_whitespace)
            }),
        ];
        let is_boot =
            |line: &usize| self.event(*line).what == EventKind::Boot && is_own(self.event(*line));
        let boot = (0..at).rfind(is_boot).unwrap_or(0);
        let is_active = |line: &usize| matches!(self.event(*line).what, EventKind::Invoke);
        let first_call = (0..at).find(is_active).unwrap_or(at);
        for (count, is_kind) in kinds {
            let is_candidate = |line: &usize| {
                self.placed[*line].is_none()
                    && is_kind(self.event(*line))
                    && !self.means(*line, Meaning::Preemption)
            };
            let before = (boot.max(first_call)..at).rev().filter(is_candidate);
            let before: Vec<usize> = before.take(count).collect();
            self.promote(before.first().copied(), Reason::Context);
            self.promote(before, Reason::Related);
        }
        // A file from the machine's start, such as a lock, can outlive its process.
        let is_name = |event: &TraceEvent| is_own(event) && is_note(event) && event.peer.is_none();
        let is_name =
            |line: &usize| is_name(self.event(*line)) && !self.means(*line, Meaning::Preemption);
        self.promote((boot..at).rfind(is_name), Reason::Related);
        let is_late = |line: &usize| {
            let event = self.event(*line);
            (is_for(event) || is_own(event) && is_message(event))
                && self.means(*line, Meaning::Late)
        };
        let late: Vec<usize> = (at + 1..self.lines.len()).filter(is_late).take(2).collect();
        self.promote(late, Reason::Related);
        // Each client's latest operation may be the one that the fault has hit.
        let mut clients = FxHashSet::default();
        let latest = (0..at).rev().filter(|line| self.event(*line).what == EventKind::Invoke);
        let latest: Vec<_> = latest.filter(|line| clients.insert(self.lines[*line].node)).collect();
        self.promote(latest.first().copied(), Reason::Context);
        self.promote(latest, Reason::Related);
    }

    /// Returns which lines fit. Of those with one reason, the ones near a decisive line come first.
    fn select(&self, most: usize) -> Vec<bool> {
        let all = 0..self.lines.len();
        let anchors = all.clone().filter(|line| self.reasons[*line] == Reason::Decisive);
        let anchors: Vec<usize> = anchors.chain([self.lines.len()]).collect();
        let distance = |line: usize| {
            let next = anchors.partition_point(|anchor| *anchor < line);
            anchors[next.saturating_sub(1)..=next].iter().map(|anchor| anchor.abs_diff(line)).min()
        };
        // An operation's start and end are shown together.
        let mut units: FxHashMap<_, Vec<usize>> = FxHashMap::default();
        for line in all.clone() {
            let event = self.event(line);
            let key = if is_operation(event) { Err((event.node, event.origin)) } else { Ok(line) };
            units.entry(key).or_default().push(line);
        }
        let rank = |unit: Vec<usize>| {
            (unit.iter().map(|line| (self.reasons[*line], distance(*line))).min(), unit)
        };
        let mut units: Vec<_> = units.into_values().map(rank).collect();
        units.sort_dyn_by(Ord::cmp);
        let (mut is_shown, mut count) = (vec![false; all.len()], 0);
        for (rank, unit) in units {
            if rank.is_some_and(|(reason, _)| {
                reason <= Reason::Election
                    || count + unit.len()
                        <= reason.room(self.is_decoded).min(most) + self.related_lines
            }) {
                count += unit.len();
                unit.into_iter().for_each(|line| is_shown[line] = true);
            }
        }
        is_shown
    }

    /// Returns the story. Some replies need lines of their own, so this may take several tries.
    fn finish(self) -> Vec<Result<Line, String>> {
        let limit = MAX_DECODED + self.extra_lines();
        let mut most = if self.is_decoded { limit } else { usize::MAX };
        loop {
            let rows = self.rows(&self.select(most));
            let fits = rows.len() <= limit + 1 + self.related_lines;
            if !self.is_decoded || fits || most <= MAX_DECODED / 2 {
                return rows;
            }
            most -= 1;
        }
    }

    fn rows(&self, is_shown: &[bool]) -> Vec<Result<Line, String>> {
        // For each group, the hidden lines. The first shown line of the group counts them.
        let mut hidden: FxHashMap<usize, Vec<usize>> = FxHashMap::default();
        let mut counts = [0; 5];
        for line in (0..self.lines.len()).filter(|line| !is_shown[*line]) {
            hidden.entry(self.groups[line]).or_default().push(line);
            counts[match (self.event(line).what, self.event(line).tag()) {
                (EventKind::Invoke, _) => 0,
                (EventKind::Ok | EventKind::Fail | EventKind::Info, _) => continue,
                (_, Some(Tag::Unsynced { kept: false, .. })) => 1,
                (_, Some(Tag::Log)) => 2,
                _ if self.placed[line].is_some() => 3,
                _ => 4,
            }] += 1;
        }
        let kinds = counts.into_iter().zip([
            "operation",
            "lost write",
            "log line",
            "request",
            "other event",
        ]);
        let kinds: Vec<_> =
            kinds.filter(|kind| kind.0 > 0).map(|(n, kind)| plural(n, kind)).collect();
        let summary = (!kinds.is_empty()).then(|| Err(format!("not shown: {}", kinds.join(", "))));
        let row = |index: usize| {
            let line = &self.lines[index];
            let mut repeats = hidden.remove(&self.groups[index]).unwrap_or_default();
            // A count must not move a message or a write past another line.
            let next =
                (index + 1..is_shown.len()).find(|line| is_shown[*line]).unwrap_or(usize::MAX);
            repeats.retain(|repeat| self.event(index).is_log() || (index..next).contains(repeat));
            let count = match repeats.len() {
                0 => String::new(),
                n if repeats.iter().all(|repeat| self.lines[*repeat].text == line.text) => {
                    format!(" (×{})", n + 1)
                }
                n => format!(" (and {n} similar)"),
            };
            let width = match self.event(index).is_log() {
                _ if self.placed[index].is_some() => usize::MAX,
                _ if self.is_decoded && self.is_opaque(index) => usize::MAX,
                true => LOG_WIDTH,
                // The line may get its machine's name as a prefix.
                false if !count.is_empty() || self.is_opaque(index) => {
                    LINE_WIDTH - 2 * TIME_WIDTH - count.len()
                }
                false => LINE_WIDTH,
            };
            let clip = if self.is_opaque(index) { opaque::clip_message } else { clip };
            let line = Line { text: clip(&line.text, width) + &count, ..line.clone() };
            Chosen {
                line,
                placed: self.placed[index],
                is_cited: self.reasons[index] == Reason::Cited,
            }
        };
        let chosen = Vec::from_iter((0..self.lines.len()).filter(|line| is_shown[*line]).map(row));
        summary
            .into_iter()
            .chain(exchanges::add_replies(&chosen, self.events).into_iter().map(Ok))
            .collect()
    }
}
