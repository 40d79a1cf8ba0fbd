//! Collects the data for the HTML page of a run.
//!
//! `html-report/web/data.ts` declares that data, so change the two together. A page may have
//! thousands of events and states, so each is an array without keys.

mod cut;
pub mod folder;
mod sources;
mod witness;

use crate::any::AnyScenario;
use crate::case::repro;
use crate::report::counterexample::Counterexample;
use crate::report::replayed::Replay;
use crate::report::trace;
use crate::report::why::{Futures, Why, Without};
use crate::run::look::Seen;
use checkers::{Details, Verdict};
use cut::Cut;
use html_report::write;
use serde_json::{Value, json};
use std::path::{Path, PathBuf};
use world::parts::{ChangedPath, Tag, without_attachments};
use world::{EventKind, TraceEvent};

/// A run to show as a page.
pub struct Run<'a> {
    /// The name of the scenario, and of its planted bug if any.
    pub title: String,
    /// The verdict.
    pub verdict: &'a Verdict,
    /// The command that replays the run.
    pub command: String,
    /// Additional facts, as names and values.
    pub facts: Vec<(&'static str, String)>,
    /// The machines' names.
    pub names: &'a [String],
    /// How many of the machines are servers. They come before the clients.
    pub servers: usize,
    /// Every event.
    pub events: &'a [TraceEvent],
    /// The lines of the trace, with which the page opens.
    pub story: &'a [String],
    /// The event of each of those lines. Notes at the end have no entry.
    pub links: &'a [Option<usize>],
    /// The explanation of the failure, and the nodes' states and logs.
    pub inside: &'a Inside,
}

/// Details beyond the trace: the failure's explanation, and the nodes' states and logs.
#[derive(Clone, Debug, Default)]
pub struct Inside {
    why: Option<Why>,
    states: Vec<Seen>,
}

impl Inside {
    /// Analyzes a saved case; `path` is used only in messages. The result is empty unless the case
    /// runs on the heap engine.
    pub fn of(scenario: &dyn AnyScenario, path: &Path, text: &str) -> Self {
        if repro::header(path, text).is_ok_and(|header| header.engine.is_some()) {
            return Self::default();
        }
        Self {
            why: scenario.why(path, text).ok().flatten(),
            states: scenario.look(path, text).unwrap_or_default(),
        }
    }

    /// Returns the details of a case that has an explanation, but no states.
    pub fn explained(why: Option<Why>) -> Self {
        Self { why, ..Self::default() }
    }

    /// Returns the explanation of the failure.
    pub fn why(&self) -> Option<&Why> {
        self.why.as_ref()
    }
}

impl Run<'_> {
    /// Returns the page's data, in the format that `html_report` reads.
    pub fn data(&self) -> Value {
        let (verdict, message) = match self.verdict {
            Verdict::Holds => ("holds", "every property holds".to_owned()),
            Verdict::Unknown(why) => ("unknown", why.clone()),
            Verdict::Violated(anomaly) => ("violated", anomaly.to_string()),
        };
        let details = self.verdict.anomaly().and_then(Details::of);
        let invocations = details.map(|details| witness::invocations(details, self.events));
        let invocations = invocations.unwrap_or_default();
        let places = self.places().into_iter().chain(invocations.iter().flatten().copied());

        let cut = Cut::new(self.events.len(), places, self.links);
        let links = self.links.iter().copied().chain(std::iter::repeat(None));
        let lines = self.story.iter().zip(links).map(
            |(text, link)| json!({ "text": text, "event": link.map(|index| cut.place(index)) }),
        );

        let states = self.inside.states.iter().map(|state| state_json(state, &cut));

        let mut facts = self.facts.clone();
        match cut.left_out(self.events.len()) {
            0 => {}
            left_out => {
                facts.push(("omitted", format!("{left_out} events in the middle of the run")))
            }
        }
        json!({
            "kind": "run",
            "title": self.title,
            "verdict": verdict,
            "message": message,
            "command": self.command,
            "facts": facts,
            "story": lines.collect::<Vec<_>>(),
            "names": self.names,
            "servers": self.servers,
            "verbatim": trace::has_programs(self.events),
            "events": cut.of(self.events).map(event_json).collect::<Vec<_>>(),
            "states": states.collect::<Vec<_>>(),
            "sources": sources::lines(self.events),
            "why": self.inside.why.as_ref().map(|why| why_json(why, self.events, &cut)),
            "evidence": details.and_then(|details| witness::to_json(details, &invocations, &cut)),
        })
    }

    /// Returns the indices of the events that explain the run.
    fn places(&self) -> Vec<usize> {
        let why = self.inside.why.as_ref();
        let turning = why.and_then(|why| why.turning.as_ref()).map(|turning| turning.after.events);
        let nearest = why.and_then(|why| why.nearest.as_ref()).map(|nearest| nearest.first);
        let is_fault = |event: &TraceEvent| event.what == EventKind::Fault;
        let fault = self.events.iter().position(is_fault);
        [turning, nearest, fault].into_iter().flatten().collect()
    }

    /// Renders the page.
    pub fn html(&self) -> String {
        html_report::html(&self.data())
    }
}

/// Returns the file and line that requested an effect.
fn source(event: &TraceEvent) -> Option<String> {
    event.source.map(|at| format!("{}:{}", at.file(), at.line()))
}

/// Returns the page's `Event`.
fn event_json(event: &TraceEvent) -> Value {
    let mut fields = json!([
        event.at,
        event.node.0,
        event.incarnation,
        event.kind_name(),
        event.peer.map_or(-1, |peer| i32::from(peer.0)),
        event.nth,
        event.origin.map_or_default(|origin| origin.to_string()),
        event.text,
        source(event).unwrap_or_default(),
    ]);
    fields.as_array_mut().expect("it is an array").extend(damage(event));
    fields
}

/// Returns the page's `Damage` of an event.
fn damage(event: &TraceEvent) -> Option<Value> {
    match event.tag.as_ref()? {
        Tag::Prevented => Some(json!({ "prevented": true })),
        Tag::LostRecords(count) => Some(json!({ "lostRecords": count })),
        Tag::Unsynced { kept, path: ChangedPath { range: path, .. } } => {
            let file = event.text.get(path.clone())?;
            let label = [event.text[..path.start].trim_end(), &event.text[path.end..]].concat();
            Some(json!({ "write": { "kept": kept, "file": file, "label": label } }))
        }
        _ => None,
    }
}

/// Returns the page's entry for a node's state and log after a step.
fn state_json(seen: &Seen, cut: &Cut) -> Value {
    let Seen { events, node, state, is_up, kept, added } = seen;
    json!([cut.place(events.start), cut.place(events.end), node.0, is_up, state, kept, added])
}

/// Converts the explanation of a failure to JSON. `failed` holds the events of the failing run.
fn why_json(why: &Why, failed: &[TraceEvent], cut: &Cut) -> Value {
    let needed = why.parts.iter().filter(|part| part.without == Without::Passes);
    let needs: Vec<&String> = needed.map(|part| &part.what).collect();
    let nearest = why.nearest.as_ref().map(|nearest| {
        let events =
            truncate_passing(nearest.events.get(nearest.first..).unwrap_or_default(), failed);
        json!({
            "change": nearest.change,
            "first": cut.place(nearest.first),
            "events": events.iter().map(event_json).collect::<Vec<_>>(),
        })
    });
    let place = |wanted: &Futures| why.futures.iter().position(|futures| futures == wanted);
    let turning = why.turning.as_ref();
    let futures =
        why.futures.iter().map(|point| (cut.place(point.events), point.failed, point.tried));
    json!({
        "needs": needs,
        "nearest": nearest,
        "futures": futures.collect::<Vec<_>>(),
        "turning": turning.map(|turning| (place(&turning.before), place(&turning.after))),
    })
}

/// The minimum and maximum number of events to show from the passing run that the page compares
/// with the failing one.
const MIN_PASSING: usize = 50;
const MAX_PASSING: usize = 600;

/// Truncates the passing run at the time when the failing run ended.
fn truncate_passing<'a>(passes: &'a [TraceEvent], failed: &[TraceEvent]) -> &'a [TraceEvent] {
    let end = failed.last().map_or(u64::MAX, |event| event.at);
    let by_then = passes.partition_point(|event| event.at <= end);
    &passes[..by_then.clamp(MIN_PASSING, MAX_PASSING).min(passes.len())]
}

/// Returns the page's `seed` fact: the seed and the flags that find a repro's failure again.
pub fn seed_fact(repro: &str) -> Option<(&'static str, String)> {
    Some(("seed", shell_words::join(repro::seed_flags(repro)?.get(1..)?)))
}

/// Writes a failure's page into a folder, and returns its path. `command` replays the failure.
///
/// # Errors
/// If the page cannot be written.
pub fn save(
    counterexample: &Counterexample,
    inside: &Inside,
    command: &str,
    folder: &Path,
) -> std::io::Result<PathBuf> {
    let path = folder.join(format!("{}.html", repro::id(&counterexample.repro)));
    let verdict = Verdict::Violated(counterexample.anomaly.clone());
    write(&path, &Run::of_failure(counterexample, &verdict, inside, command).html())?;
    Ok(path)
}

impl<'a> Run<'a> {
    /// Creates the page of a replay, whose only fact is its digest.
    pub fn of_replay(
        replay: &'a Replay,
        title: String,
        command: String,
        inside: &'a Inside,
    ) -> Self {
        Self {
            title,
            verdict: &replay.outcome.verdict,
            command,
            facts: vec![("digest", repro::hex(replay.outcome.digest))],
            names: &replay.names,
            servers: replay.servers,
            story: &replay.story,
            links: &replay.links,
            events: without_attachments(&replay.events),
            inside,
        }
    }

    fn of_failure(
        counterexample: &'a Counterexample,
        verdict: &'a Verdict,
        inside: &'a Inside,
        command: &str,
    ) -> Self {
        Self {
            title: trace::title(&counterexample.scenario, counterexample.mutant.as_deref()),
            verdict,
            command: command.to_owned(),
            facts: [("checker", counterexample.anomaly.checker.to_string())]
                .into_iter()
                .chain(seed_fact(&counterexample.repro))
                .chain([("digest", repro::hex(counterexample.small_digest))])
                .collect(),
            names: &counterexample.names,
            servers: counterexample.nodes,
            story: &counterexample.story,
            links: &counterexample.links,
            events: without_attachments(&counterexample.events),
            inside,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{MIN_PASSING, truncate_passing};
    use node::NodeId;
    use world::{EventKind, TraceEvent};

    fn events(moments: impl IntoIterator<Item = u64>) -> Vec<TraceEvent> {
        moments.into_iter().map(|at| TraceEvent::new(at, NodeId(0), EventKind::Timer, "")).collect()
    }

    #[test]
    fn the_passing_run_is_cut_at_the_failure() {
        let failed = events(0..=200);
        let shown = |moments| truncate_passing(&events(moments), &failed).len();
        assert_eq!(shown(100..5_000), 101);
        assert_eq!(shown(100..120), 20, "there is no more");
        assert_eq!(shown(199..5_000), MIN_PASSING);
    }
}
