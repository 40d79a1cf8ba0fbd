//! Explains a case: as text, and as the events of a page.

use super::model::describe;
use super::pool::Pool;
use super::replay::Start;
use crate::options::Contract;
use crate::run::case::{Case, Process};
use crate::run::protocol::{Change, ChangeKind, Reply, StepResult, Want, Write};
use explorer::field;
use explorer::trace::Trace;
use kernel::Image;
use node::NodeId;
use std::collections::BTreeMap;
use std::hash::Hash as _;
use std::ops::Range;
use world::parts::Tag;
use world::{Digest, EventKind, Origin, TraceEvent};

/// The most changes to show before a crash.
const MAX_CHANGES: usize = 6;
/// The most lost writes to explain.
const MAX_LOST: usize = 8;

/// The names of the page's lanes.
pub(super) const LANES: [&str; 2] = ["store", "client 0"];

/// A case, run once more with all details.
pub(super) struct TracedCase {
    processes: Vec<(Process, Reply)>,
    /// The image on which each process started.
    pub(super) images: Vec<Image>,
}

impl TracedCase {
    pub(super) fn of(pool: &Pool, contract: Contract, case: &Case) -> Self {
        let (mut start, mut processes, mut images) = (Start::first(case, contract), vec![], vec![]);
        for (nth, process) in (1..).zip(&case.processes) {
            let ran = start.run(pool, process, Want::Trace);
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

    /// Returns the trace as lines of text, and as events in the lanes [`LANES`].
    pub(super) fn tell(&self) -> (Trace, Vec<TraceEvent>) {
        let mut told = Told::default();
        let mut rules = BTreeMap::new();
        for (nth, (process, reply)) in (1..).zip(&self.processes) {
            told.boot = told.events.last().map_or(0, |last| last.at + 1_000_000);
            told.incarnation = nth as u32;
            let boot = told.event(0, EventKind::Boot, format!("process {nth}"));
            told.trace.push(format!("  process {nth}"), boot);

            let mut now = 0;
            for (step, outcome, changes) in steps(process, reply) {
                let end = reply.details.steps.get(step).map_or(now, |(end, _)| *end);
                told.step(process.describe(step), now..end, outcome, changes);
                now = end;
            }

            told.trace
                .extend(reply.details.stacks.lines().skip(1).map(|line| format!("    {line}")));
            if let Some(end) = self.ending(nth, process) {
                let fault = told.event(now, EventKind::Fault, end.to_owned());
                told.trace.push(format!("    {}", end.to_uppercase()), fault);
            }
            told.losses(now, &reply.details.writes);
            rules.extend(reply.details.writes.iter().flat_map(|write| write.rules.clone()));
        }

        let rules = rules.iter().map(|(name, meaning)| field!("rule", "{name}: {meaning}"));
        told.trace.extend(rules.map(|rule| rule.to_string()));
        (told.trace, told.events)
    }

    /// Describes the I/O error of the process with this index.
    pub(super) fn error(&self, index: usize) -> Option<String> {
        let mut changes =
            self.processes.get(index)?.1.details.steps.iter().flat_map(|(_, all)| all);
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
        if let Some(lost) = reply.details.writes.iter().find(|write| !write.rules.is_empty()) {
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
}

/// The lines and the events of a trace so far.
#[derive(Default)]
struct Told {
    trace: Trace,
    events: Vec<TraceEvent>,
    /// The start and the number of the current process.
    boot: u64,
    incarnation: u32,
    /// The number of the current step, among those of all processes.
    call: u32,
}

impl Told {
    /// Adds an event, and returns the link to it. `at` is the time since the process's start.
    fn event(&mut self, at: u64, what: EventKind, text: String) -> Option<usize> {
        let is_client = matches!(what, EventKind::Invoke | EventKind::Ok | EventKind::Info);
        let (node, incarnation) = if is_client { (1, 0) } else { (0, self.incarnation) };
        let event = TraceEvent::new(self.boot + at, NodeId(node), what, text);
        self.events.push(TraceEvent {
            incarnation,
            origin: Some(Origin::Call(self.call)),
            ..event
        });
        Some(self.events.len() - 1)
    }

    /// Adds a step. Only an interrupted one, which has no outcome, shows its last changes.
    fn step(
        &mut self,
        name: String,
        time: Range<u64>,
        outcome: Option<&StepResult>,
        changes: &[Change],
    ) {
        self.call += 1;
        let line = format!("    {name} {}", outcome.map_or("is interrupted".to_owned(), describe));
        let invocation = self.event(time.start, EventKind::Invoke, name);
        self.trace.push(line, invocation);

        let hidden = changes.len().saturating_sub(if outcome.is_none() { MAX_CHANGES } else { 0 });
        if hidden > 0 && outcome.is_none() {
            self.trace.push(format!("      ⋯ {hidden} earlier changes"), None);
        }
        for (index, Change { at, kind, text, site, .. }) in changes.iter().enumerate() {
            let (what, prefix) = match kind {
                ChangeKind::Write => (EventKind::Persist, ""),
                ChangeKind::Sync => (EventKind::Force, ""),
                ChangeKind::Error => (EventKind::Fault, "I/O ERROR "),
            };
            let change = self.event(*at, what, text.clone());
            if *kind == ChangeKind::Error || index >= hidden {
                self.trace.push(format!("      {prefix}{text}"), change);
                self.trace.extend(site_line("at", site));
            }
        }

        let is_ok = matches!(outcome, Some(StepResult::Ok | StepResult::Read(_)));
        let what = if is_ok { EventKind::Ok } else { EventKind::Info };
        self.event(time.end, what, outcome.map_or("interrupted".to_owned(), describe));
    }

    /// Adds the writes that were unsynced at a power loss, with lines for those that it discarded.
    fn losses(&mut self, at: u64, writes: &[Write]) {
        let mut lost = 0;
        for Write { text, path, rules, site, sync } in writes {
            let kept = rules.is_empty();
            let what = if kept { EventKind::Mark } else { EventKind::Fault };
            let parts = [text].into_iter().chain(rules.iter().map(|(_, meaning)| meaning));
            let parts = parts.chain([sync]).chain(site.first()).filter(|part| !part.is_empty());
            let write = self.event(at, what, parts.cloned().collect::<Vec<_>>().join(" · "));
            let event = self.events.last_mut().expect("it was just added");
            event.tag = Some(Tag::Unsynced { kept, path: path.clone() });

            lost += usize::from(!kept);
            if !kept && lost <= MAX_LOST {
                self.trace.push(format!("      {text}"), write);
                self.trace.extend(site_line("written at", site));
                self.trace.push(format!("        {sync}"), None);
            }
        }

        if lost > MAX_LOST {
            self.trace.push(format!("      ⋯ {} more lost writes", lost - MAX_LOST), None);
        }
        if let kept @ 1.. = writes.len() - lost {
            self.trace.push(format!("      other unsynced writes that were kept: {kept}"), None);
        }
    }
}

/// Iterates over a process's steps, with their changes. An interrupted step has no outcome.
fn steps<'a>(
    process: &'a Process,
    reply: &'a Reply,
) -> impl Iterator<Item = (usize, Option<&'a StepResult>, &'a [Change])> {
    let cut = process.end.as_ref().filter(|end| end.changes.is_some()).map(|end| end.step);
    reply.steps.iter().enumerate().map(move |(step, result)| {
        let changes = reply.details.steps.get(step).map_or(&[][..], |(_, changes)| changes);
        (step, (cut != Some(step)).then_some(&result.outcome), changes)
    })
}

fn first_site(site: &[String]) -> String {
    site.first().map_or(String::new(), |site| format!(" at {site}"))
}

fn site_line(label: &str, site: &[String]) -> Option<String> {
    (!site.is_empty()).then(|| format!("        {label} {}", site.join(" ← ")))
}
