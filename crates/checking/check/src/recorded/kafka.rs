//! Parses the `kafka` workload of Jepsen and Maelstrom.

use super::parse::{Of, Parsed, Reading, parse};
use super::rules::{by_lines, each};
use super::source::Source;
use super::unnamed::any_unknown;
use super::{Dialect, Finding, Recording, Setup, tally};
use checkers::kafka::{self, Offset};
use history::recorded::{Assumptions, Entry, Kind, Misread, Problem, Recorded};
use history::value::{Scalar, Value};
use history::{Answer, History, Outcome, ParsedHistory, What};
use std::mem::{replace, take};

type Op = kafka::Op<Scalar, Scalar>;
type Step = kafka::Step<Scalar, Scalar>;

const FUNCTIONS: &str = "send, poll, txn, assign, subscribe or crash";
const STEPS: &str = "a list of [:send key value], [:send key [offset value]] or \
    [:poll {key [[offset value] ...]}], with offsets of at most 64 bits";

/// The map key under which [`expose_info`] stores the value of an `:info` line.
const INFO: &str = "unknown outcome";

/// An `:ok`, `:fail` or `:info` line with its steps. Even a failed transaction reports what it had
/// sent and polled.
pub struct Completion {
    kind: Kind,
    steps: Vec<Step>,
}

/// Checks the sends and polls of a history.
pub(super) fn judge(setup: &Setup, source: Source<'_>) -> Result<Finding, Misread> {
    let reading = Reading { rewrite: Some(expose_info), ..Reading::WORKLOAD };
    let Parsed { told, mut doubts, .. } = parse::<Op>(&setup.dialect, source, reading)?;
    let told = restore_outcomes(told);
    let blank = |op: &Op| match op {
        Op::Steps(steps) => sends(steps).any(|(_, value)| *value == Scalar::Nil),
        _ => false,
    };
    doubts.omitted = doubts.omitted.or_else(|| any_unknown(&told.history, blank));
    Ok(each(told, &doubts, |told| {
        let finding = tally(&told.history, |_, steps| has_offsets(steps));
        let (verdict, cited) = match finding.operations {
            0 => (finding.verdict, Vec::new()),
            _ => by_lines(&setup.labels, told, |cite| kafka::check(&told.history, cite)),
        };
        let vacuous = !verdict.holds() && !has_useful_poll(&told.history);
        Finding { verdict, method: "log offsets".to_owned(), vacuous, cited, ..finding }
    }))
}

/// Returns whether a successful poll returned a message, or may have missed an acknowledged one.
fn has_useful_poll(history: &History<Op, Vec<Step>>) -> bool {
    let mut first_sent = usize::MAX;
    history.operations().into_iter().any(|operation| {
        let Outcome::Ok(steps) = operation.outcome else { return false };
        if sends(steps).next().is_some() {
            first_sent = first_sent.min(operation.completed);
        }
        steps.iter().any(|step| match step {
            Step::Send { .. } => false,
            Step::Poll(batches) if first_sent > operation.invoked => {
                batches.iter().any(|(_, batch)| !batch.is_empty())
            }
            _ => true,
        })
    })
}

/// Disguises an `:info` line that has offsets as a `:fail`. Otherwise the offsets would be lost,
/// because only the values of `:ok` and `:fail` lines are parsed. [`restore_outcomes`] undoes this.
fn expose_info(entry: &mut Entry<'_>, _: &Assumptions) {
    let line = &mut entry.recorded;
    if line.kind == Kind::Info
        && matches!(&*line.f, "send" | "poll" | "txn")
        && steps(&line.value).is_some_and(|steps| has_offsets(&steps))
    {
        line.kind = Kind::Fail;
        line.value =
            Value::Map(vec![(Value::Word(INFO.into()), replace(&mut line.value, Value::Nil))]);
    }
}

/// Restores each completion's real outcome. For `:fail` and `:info`, moves the completion's steps
/// to the invocation, where the checker expects them.
fn restore_outcomes(told: ParsedHistory<Of<Op>, Completion>) -> ParsedHistory<Of<Op>, Vec<Step>> {
    let ParsedHistory { mut history, lines } = told;
    let mut invocations = Vec::new();
    for index in 0..history.events.len() {
        let event = &mut history.events[index];
        match &mut event.what {
            What::Invoke(_) => invocations.push(index),
            What::Ok(Completion { kind, steps }) if *kind != Kind::Ok => {
                let (steps, invocation) = (take(steps), invocations[event.op as usize]);
                event.what =
                    if *kind == Kind::Info { What::Info } else { What::Fail("fail".into()) };
                if let What::Invoke(Of { op, .. }) = &mut history.events[invocation].what {
                    *op = Op::Steps(steps);
                }
            }
            _ => {}
        }
    }
    ParsedHistory { history: history.map(|op| op, |completion| completion.steps), lines }
}

impl Recording for Op {
    type Ret = Completion;

    fn asked(line: &Recorded<'_>, value: &Value<'_>) -> Result<Self, Problem> {
        let keys = || match value.elements() {
            Some(keys) => Ok(keys.iter().map(key).collect()),
            None if *value == Value::Nil => Ok(Vec::new()),
            None => Err(Problem::shape(line, "a list of keys")),
        };
        match &*line.f {
            "poll" if *value == Value::Nil => Ok(Self::Steps(vec![Step::UnrecordedPoll])),
            "send" | "poll" | "txn" => {
                steps(value).map(Self::Steps).ok_or_else(|| Problem::shape(line, STEPS))
            }
            "assign" => keys().map(Self::Assign),
            "subscribe" => keys().map(Self::Subscribe),
            "crash" => Ok(Self::Crash),
            // Jepsen logs the partitions' state before its final polls.
            "debug-topic-partitions" => Ok(Self::Steps(Vec::new())),
            _ => Err(Problem::function(line, FUNCTIONS)),
        }
    }

    fn answer(
        &self,
        _: &Dialect,
        line: &Recorded<'_>,
        value: &Value<'_>,
    ) -> Result<Answer<Completion>, Problem> {
        let (kind, value) = match value.get(INFO) {
            Some(value) if line.kind == Kind::Fail => (Kind::Info, value),
            _ => (line.kind, value),
        };
        let requested = match self {
            Self::Steps(requested) if line.f != "debug-topic-partitions" => requested,
            _ if kind == Kind::Fail => return Ok(Answer::Fail),
            _ => return Ok(Answer::Ok(Completion { kind, steps: Vec::new() })),
        };
        let steps = match steps(value) {
            // A `:fail` line's value may be an error instead of steps.
            steps if kind == Kind::Fail && !steps.as_deref().is_some_and(has_offsets) => {
                return Ok(Answer::Fail);
            }
            Some(steps) => steps,
            None if *value == Value::Nil => requested.clone(),
            None => return Err(Problem::shape(line, STEPS)),
        };
        let is_poll = |step: &Step| !matches!(step, Step::Send { .. });
        let lacks_poll = requested.iter().any(is_poll) && !steps.iter().any(is_poll);
        if !sends(&steps).eq(sends(requested)) || lacks_poll && kind == Kind::Ok {
            return Err(Problem::shape(line, "the sends and polls of its invocation"));
        }
        Ok(Answer::Ok(Completion { kind, steps }))
    }
}

/// Returns the key and the value of each send.
fn sends(steps: &[Step]) -> impl Iterator<Item = (&Scalar, &Scalar)> {
    steps.iter().filter_map(|step| match step {
        Step::Send { key, value, .. } => Some((key, value)),
        _ => None,
    })
}

/// Returns whether any step shows a message at an offset.
fn has_offsets(steps: &[Step]) -> bool {
    steps.iter().any(|step| match step {
        Step::Send { offset, .. } => offset.is_some(),
        Step::Poll(batches) => batches.iter().any(|(_, batch)| !batch.is_empty()),
        _ => false,
    })
}

fn steps(value: &Value<'_>) -> Option<Vec<Step>> {
    value.list()?.iter().map(step).collect()
}

fn step(value: &Value<'_>) -> Option<Step> {
    let (f, arguments) = value.list()?.split_first()?;
    Some(match (f.name()?, arguments) {
        ("send", [log, sent]) => {
            let (offset, value) = match sent.pair() {
                Some((Value::Nil, value)) => (None, value),
                Some((offset, value)) => (Some(offset.int()?), value),
                None => (None, sent),
            };
            Step::Send { key: key(log), value: value.canonical(), offset }
        }
        ("poll", [] | [Value::Nil]) => Step::UnrecordedPoll,
        ("poll", [Value::Map(batches)]) => {
            let batches = batches.iter().map(|(log, polled)| Some((key(log), batch(polled)?)));
            Step::Poll(batches.collect::<Option<_>>()?)
        }
        _ => return None,
    })
}

/// Parses the `[offset value]` pairs that a poll returned for one key.
fn batch(polled: &Value<'_>) -> Option<Vec<(Offset, Scalar)>> {
    if *polled == Value::Nil {
        return Some(Vec::new());
    }
    let message = |message: &Value<'_>| {
        let (offset, value) = message.pair()?;
        Some((offset.int()?, value.canonical()))
    };
    polled.list()?.iter().map(message).collect()
}

/// Parses a key. `1`, `"1"` and `:1` are one key, because the keys of a JSON object are strings,
/// and Maelstrom writes both integers and strings.
fn key(key: &Value<'_>) -> Scalar {
    let Some(name) = key.word() else { return key.canonical() };
    match name.parse::<i64>() {
        Ok(number) if number.to_string() == name => Scalar::Int(number),
        _ => Scalar::Text(name.into()),
    }
}
