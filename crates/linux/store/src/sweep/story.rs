//! Explains a case: as text, and as the events of a page.

use super::model::describe;
use super::pool::Pool;
use super::replay::Start;
use crate::options::Contract;
use crate::run::case::{Case, Process};
use crate::run::protocol::{Change, ChangeKind, Reply, StepResult, Want, Write};
use explorer::field;
use kernel::Image;
use node::NodeId;
use std::collections::BTreeMap;
use std::hash::Hash as _;
use world::parts::Tag;
use world::{Digest, EventKind, Origin, TraceEvent};

/// The most changes to show before a crash.
const MAX_CHANGES: usize = 6;
/// The most lost writes to explain.
const MAX_LOST: usize = 8;

/// The names of the page's lanes.
pub(super) const LANES: [&str; 2] = ["store", "client 0"];

/// A case, run once more with all details.
pub(super) struct Story {
    processes: Vec<(Process, Reply)>,
    /// The image on which each process started.
    pub(super) images: Vec<Image>,
}

impl Story {
    pub(super) fn of(pool: &Pool, contract: Contract, case: &Case) -> Self {
        let (mut start, mut processes, mut images) = (Start::first(case, contract), vec![], vec![]);
        for (nth, process) in (1..).zip(&case.processes) {
            let ran = start.run(pool, process, Want::Story);
            let next = ran.reply.ends.first().and_then(|end| start.after(process, &ran, end).ok());
            processes.push((process.clone(), ran.reply));
            images.push(start.image.clone());
            match next.filter(|_| nth < case.processes.len()) {
                Some(next) => start = next,
                None => break,
            }
        }
        Self { processes, images }
    }

    /// Hashes the files on which each process started, and its operations, changes and results.
    pub(super) fn digest(&self) -> u64 {
        let mut digest = Digest::default();
        for ((process, reply), image) in self.processes.iter().zip(&self.images) {
            image.digest().hash(&mut digest);
            for (step, outcome, changes) in steps(process, reply) {
                (process.describe(step), outcome.map(describe)).hash(&mut digest);
                changes.iter().for_each(|change| (change.at, &change.text).hash(&mut digest));
            }
        }
        digest.value()
    }

    /// Returns the story as lines of text.
    pub(super) fn lines(&self) -> Vec<String> {
        let (mut lines, mut rules) = (Vec::new(), BTreeMap::new());
        for (nth, (process, reply)) in (1..).zip(&self.processes) {
            lines.push(format!("  process {nth}"));
            for (step, outcome, changes) in steps(process, reply) {
                let result = outcome.map_or("is interrupted".to_owned(), describe);
                lines.push(format!("    {} {result}", process.describe(step)));
                let hidden =
                    changes.len().saturating_sub(if outcome.is_none() { MAX_CHANGES } else { 0 });
                if hidden > 0 && outcome.is_none() {
                    lines.push(format!("      ⋯ {hidden} earlier changes"));
                }
                for (index, Change { kind, text, site, .. }) in changes.iter().enumerate() {
                    let is_error = *kind == ChangeKind::Error;
                    if is_error || index >= hidden {
                        lines.push(format!(
                            "      {}{text}",
                            if is_error { "I/O ERROR " } else { "" }
                        ));
                        lines.extend(site_line("at", site));
                    }
                }
            }
            lines.extend(reply.story.stacks.lines().skip(1).map(|line| format!("    {line}")));
            lines
                .extend(self.ending(nth, process).map(|end| format!("    {}", end.to_uppercase())));
            lines.extend(losses(&reply.story.writes));
            rules.extend(reply.story.writes.iter().flat_map(|write| write.rules.clone()));
        }
        lines.extend(
            rules.iter().map(|(name, meaning)| field!("rule", "{name}: {meaning}").to_string()),
        );
        lines
    }

    /// Describes the I/O error of the process with this index.
    pub(super) fn error(&self, index: usize) -> Option<String> {
        let mut changes = self.processes.get(index)?.1.story.steps.iter().flat_map(|(_, all)| all);
        let Change { text, site, .. } = changes.find(|change| change.kind == ChangeKind::Error)?;
        Some(format!("I/O error: {text}{}", first_site(site)))
    }

    /// Describes the crash or power loss that ends the process with this index, and its damage.
    pub(super) fn end(&self, index: usize) -> Option<String> {
        let (process, reply) = self.processes.get(index)?;
        let fault = self.ending(index + 1, process)?;
        let mut text = match steps(process, reply).last()? {
            (step, None, [.., Change { text, site, .. }]) => {
                format!(
                    "{fault} during {}, after {text}{}",
                    process.describe(step),
                    first_site(site)
                )
            }
            (step, ..) => format!("{fault} after {}", process.describe(step)),
        };
        if let Some(lost) = reply.story.writes.iter().find(|write| !write.rules.is_empty()) {
            text += &format!(": {}{}; {}", lost.text, first_site(&lost.site), lost.sync);
        }
        Some(text)
    }

    /// Names the fault that ends the `nth` process, unless it is the last or shuts down cleanly.
    fn ending(&self, nth: usize, process: &Process) -> Option<&'static str> {
        match &process.end {
            _ if nth == self.processes.len() => None,
            Some(end) if end.lost.is_some() => Some("power loss"),
            None if process.is_clean() => None,
            _ => Some("crash"),
        }
    }

    /// Returns the story as events, in the lanes [`LANES`].
    pub(super) fn events(&self) -> Vec<TraceEvent> {
        let (mut events, mut calls) = (Vec::<TraceEvent>::new(), 0);
        for (nth, (process, reply)) in (1..).zip(&self.processes) {
            let boot = events.last().map_or(0, |last| last.at + 1_000_000);
            let event = |at: u64, what, call, text: String| {
                let is_client = matches!(what, EventKind::Invoke | EventKind::Ok | EventKind::Info);
                let (node, incarnation) =
                    if is_client { (NodeId(1), 0) } else { (NodeId(0), nth as u32) };
                let origin = Some(Origin::Call(call));
                TraceEvent { incarnation, origin, ..TraceEvent::new(boot + at, node, what, text) }
            };
            events.push(event(0, EventKind::Boot, calls, format!("process {nth}")));
            let mut now = 0;
            for (step, outcome, changes) in steps(process, reply) {
                calls += 1;
                events.push(event(now, EventKind::Invoke, calls, process.describe(step)));
                for Change { at, kind, text, .. } in changes {
                    let what = match kind {
                        ChangeKind::Write => EventKind::Persist,
                        ChangeKind::Sync => EventKind::Force,
                        ChangeKind::Error => EventKind::Fault,
                    };
                    events.push(event(*at, what, calls, text.clone()));
                }
                now = reply.story.steps.get(step).map_or(now, |(end, _)| *end);
                let is_ok = matches!(outcome, Some(StepResult::Ok | StepResult::Read(_)));
                let text = outcome.map_or("interrupted".to_owned(), describe);
                let what = if is_ok { EventKind::Ok } else { EventKind::Info };
                events.push(event(now, what, calls, text));
            }
            if let Some(end) = self.ending(nth, process) {
                events.push(event(now, EventKind::Fault, calls, end.to_owned()));
            }
            for Write { text, path, rules, site, sync } in &reply.story.writes {
                let what = if rules.is_empty() { EventKind::Mark } else { EventKind::Fault };
                let parts = [text].into_iter().chain(rules.iter().map(|(_, meaning)| meaning));
                let parts = parts.chain([sync]).chain(site.first()).filter(|part| !part.is_empty());
                let mut write =
                    event(now, what, calls, parts.cloned().collect::<Vec<_>>().join(" · "));
                write.set_tag(Tag::Unsynced { kept: rules.is_empty(), path: path.clone() });
                events.push(write);
            }
        }
        events
    }
}

/// Iterates over a process's steps, with their changes. An interrupted step has no outcome.
fn steps<'a>(
    process: &'a Process,
    reply: &'a Reply,
) -> impl Iterator<Item = (usize, Option<&'a StepResult>, &'a [Change])> {
    let cut = process.end.as_ref().filter(|end| end.changes.is_some()).map(|end| end.step);
    reply.steps.iter().enumerate().map(move |(step, result)| {
        let changes = reply.story.steps.get(step).map_or(&[][..], |(_, changes)| changes);
        (step, (cut != Some(step)).then_some(&result.outcome), changes)
    })
}

fn first_site(site: &[String]) -> String {
    site.first().map_or(String::new(), |site| format!(" at {site}"))
}

fn site_line(label: &str, site: &[String]) -> Option<String> {
    (!site.is_empty()).then(|| format!("        {label} {}", site.join(" ← ")))
}

/// Describes what a power loss has discarded.
fn losses(writes: &[Write]) -> Vec<String> {
    let (lost, kept): (Vec<_>, Vec<_>) = writes.iter().partition(|write| !write.rules.is_empty());
    let mut lines = Vec::new();
    for Write { text, site, sync, .. } in lost.iter().take(MAX_LOST) {
        lines.push(format!("      {text}"));
        lines.extend(site_line("written at", site));
        lines.push(format!("        {sync}"));
    }
    if lost.len() > MAX_LOST {
        lines.push(format!("      ⋯ {} more lost writes", lost.len() - MAX_LOST));
    }
    if !kept.is_empty() {
        lines.push(format!("      other unsynced writes that were kept: {}", kept.len()));
    }
    lines
}
