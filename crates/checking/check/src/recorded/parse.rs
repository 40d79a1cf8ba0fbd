//! Parses the lines of a recorded history into a model's typed operations. Lines are converted one
//! at a time as they are read. If the history first needs rewriting, for example because its lines
//! are not in time order, all lines are collected and passed to `normalize` instead.

use super::normalize::{Grammar, Origin, Survey, normalize};
use super::source::{Lines, Occurrences, Pass, Source};
use super::unnamed::Unnamed;
use super::{Dialect, Recording};
use history::recorded::{Assumptions, Entry, Format, Kind, Misread, Problem, Process, Recorded};
use history::value::{Scalar, Value};
use history::{Answer, Event, History, ParsedHistory, What};
use rustc_hash::FxHashMap;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::fmt;

/// An operation and the key of the object that it addresses. The key is nil if the history has only
/// one object.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct Of<Op> {
    pub(super) object: Scalar,
    pub(super) op: Op,
}

impl<Op: fmt::Debug> fmt::Debug for Of<Op> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.op.fmt(f)?;
        if self.object == Scalar::Nil { Ok(()) } else { write!(f, " of {}", self.object) }
    }
}

/// A checker's options for reading lines.
#[derive(Clone, Copy, Default)]
pub(super) struct Reading {
    /// Whether completions without invocations are refused.
    pub(super) needs_invocations: bool,
    /// Whether to skip lines whose function the checker does not know, as Jepsen's checkers do.
    pub(super) skips_others: bool,
    /// A hook that may rewrite each line before it is parsed, for example based on its `:error`.
    pub(super) rewrite: Option<fn(&mut Entry<'_>, &Assumptions)>,
}

impl Reading {
    pub(super) const MODEL: Self =
        Self { needs_invocations: true, skips_others: false, rewrite: None };
    pub(super) const WORKLOAD: Self =
        Self { needs_invocations: false, skips_others: true, rewrite: None };
}

/// A typed history, with the uncertainties that remain after parsing.
pub(super) struct Parsed<Op, Ret> {
    pub(super) told: ParsedHistory<Of<Op>, Ret>,
    /// The operations whose argument and outcome are both unknown. They are not in `told`.
    pub(super) unnamed: Vec<Unnamed>,
    pub(super) doubts: Doubts,
}

/// Reasons why a verdict may be due to how the file was read.
#[derive(Clone, Default)]
pub(super) struct Doubts {
    /// Whether an order had to be chosen for events with equal times.
    pub(super) ties: bool,
    /// The description of an operation that was left out, although it may have changed the state.
    pub(super) omitted: Option<String>,
    /// Whether an operation without an argument, such as a read, was invoked.
    pub(super) queries: bool,
}

/// Parses a source into a typed history, in which each operation is tagged with its object.
pub(super) fn parse<Op: Recording>(
    dialect: &Dialect,
    source: Source<'_>,
    reading: Reading,
) -> Result<Parsed<Op, Op::Ret>, Misread> {
    let answer =
        |op: &Op, recorded: &Recorded<'_>, value: &Value<'_>| op.answer(dialect, recorded, value);
    parse_with(source, reading, Op::asked, answer)
}

/// Like [`parse`], with custom parsers for invocations and results.
pub(super) fn parse_with<Op: Recording>(
    source: Source<'_>,
    reading: Reading,
    asked: impl Fn(&Recorded<'_>, &Value<'_>) -> Result<Op, Problem>,
    answer: impl Fn(&Op, &Recorded<'_>, &Value<'_>) -> Result<Answer<Op::Ret>, Problem>,
) -> Result<Parsed<Op, Op::Ret>, Misread> {
    let mut told = ParsedHistory { history: History::new(), lines: Vec::new() };
    let grammar = Grammar::of::<Op>(reading);
    let (results, unnamed, doubts) = read(&source, reading, grammar, &mut |lines, keyed| {
        let results;
        (told, results) = build(lines, keyed, source.pass, &asked, &answer)?;
        Ok(results)
    })?;
    results.note(&source.assumptions, Op::NIL);
    Ok(Parsed { told, unnamed, doubts: Doubts { queries: results.queries, ..doubts } })
}

type Stream<'s, 'a> = &'s mut dyn Iterator<Item = Result<Recorded<'a>, Misread>>;

/// Passes a source's lines to `build`, with whether they have keys. If they turn out to need
/// normalizing, it does so again. This is not generic, so that it is compiled once.
fn read(
    source: &Source<'_>,
    reading: Reading,
    grammar: Grammar,
    build: &mut dyn FnMut(Stream<'_, '_>, bool) -> Result<Results, Misread>,
) -> Result<(Results, Vec<Unnamed>, Doubts), Misread> {
    let (notes, pass) = (&source.assumptions, source.pass);
    let (indexed, has_index) = (&Cell::new(true), &Cell::new(false));
    let client_lines = || {
        let mut last = None;
        let entries = source.entries().map(move |entry| {
            let mut entry = entry?;
            if entry.recorded.process.is_client() {
                indexed.set(indexed.get() && entry.index > last);
                has_index.set(has_index.get() || entry.index.is_some());
                pass.timed.set(pass.timed.get() || entry.recorded.time.is_some());
                last = entry.index;
            }
            if entry.recorded.f.bytes().any(|byte| byte.is_ascii_uppercase()) {
                entry.recorded.f.to_mut().make_ascii_lowercase();
            }
            if let Some(rewrite) = reading.rewrite {
                rewrite(&mut entry, notes);
            }
            Ok(entry.recorded)
        });
        entries.filter(|line: &Result<Recorded<'_>, Misread>| {
            !line.as_ref().is_ok_and(|line| !line.process.is_client())
        })
    };
    let mut lines = client_lines().peekable();
    let keyed = matches!(lines.peek(), Some(Ok(first)) if grammar.looks_keyed(first));
    let mut survey = Survey::new(keyed);
    // Stream until a line needs normalizing. If that is the first one, nothing is parsed twice.
    let mut streamed = false;
    let mut plain = std::iter::from_fn(|| {
        let line =
            lines.next_if(|line| !line.as_ref().is_ok_and(|text| survey.sees(&grammar, text)));
        streamed |= line.is_some();
        line
    });
    let built = build(&mut plain, keyed);
    // With times or keys, an error is not final: normalizing may fix it by reordering the lines or
    // by reading pairs differently.
    survey.found |= built.as_ref().is_ok_and(|results| results.different.any());
    if !survey.found && (built.is_ok() || !survey.timed && !keyed) {
        return Ok((built?, Vec::new(), Doubts::default()));
    }
    let error = built.err();
    // Free the first attempt's history.
    build(&mut std::iter::empty(), keyed)?;
    let lines = if streamed { client_lines().peekable() } else { lines };
    let lines = lines.collect::<Result<_, _>>().map_err(|late| error.unwrap_or(late))?;
    let origin = Origin { format: source.format(), indexed: indexed.get(), order: source.order };
    let normal = normalize(&grammar, lines, origin, notes, pass)?;
    if let (Some(other), None, false) = (normal.other_order, source.order, has_index.get())
        && let Lines::Text(Format::Edn | Format::PorcupineKv, text) = &source.lines
    {
        pass.other_order.set(Some((other, text.to_string())));
    }
    let results = build(&mut normal.lines.into_iter().map(Ok), normal.keyed)?;
    Ok((results, normal.unnamed, normal.doubts))
}

/// Counts the `:ok` lines whose values needed interpreting, so that the report can list each
/// interpretation as an assumption.
#[derive(Default)]
struct Results {
    /// The value was nil, and was not checked.
    skipped: Occurrences,
    /// The value was nil, and was checked as [`Recording::NIL`].
    nil: Occurrences,
    /// The value was `false`, and was taken as a failure.
    declined: Occurrences,
    /// The value differed from the argument that it should repeat.
    different: Occurrences,
    /// See [`Doubts::queries`].
    queries: bool,
}

impl Results {
    /// `nil` is the model's [`Recording::NIL`].
    fn note(&self, notes: &Assumptions, nil: &str) {
        self.skipped.note(notes, "result", |some| format!("nil is no observation: skipped {some}"));
        if !nil.is_empty() {
            self.nil.note(notes, "result", |some| format!("nil means {nil}, in {some}"));
        }
        self.declined.note(notes, "completion", |some| {
            format!(":ok with false means that nothing happened, in {some}")
        });
        self.different.note(notes, "completion", |some| {
            format!("the invocation has the argument, and another value is ignored in {some}")
        });
    }
}

type Built<Op> = (ParsedHistory<Of<Op>, <Op as Recording>::Ret>, Results);

/// Builds a history from lines that need no normalizing. With `keyed`, values are `[key value]`.
fn build<'a, Op: Recording>(
    lines: Stream<'_, 'a>,
    keyed: bool,
    pass: &Pass,
    asked: impl Fn(&Recorded<'_>, &Value<'_>) -> Result<Op, Problem>,
    answer: impl Fn(&Op, &Recorded<'_>, &Value<'_>) -> Result<Answer<Op::Ret>, Problem>,
) -> Result<Built<Op>, Misread> {
    let (mut results, mut queries) = (Results::default(), false);
    // Discard the results of a streaming attempt.
    pass.results.take();
    // Each process's latest argument, which its completion should repeat.
    let arguments: RefCell<FxHashMap<Process<'a>, Value<'a>>> = RefCell::default();
    let echoes = |line: &Recorded<'_>| {
        Op::ECHOES && Op::takes_value(&line.f) && line.process != Process::Unnamed
    };
    let told = History::told(
        lines,
        |line| {
            let (object, value) = split::<Op>(line, keyed)?;
            queries |= !Op::takes_value(&line.f);
            if echoes(line) && !Op::RETOLD {
                let argument = without_own_key::<Op>(line, value).clone();
                arguments.borrow_mut().insert(line.process.clone(), argument);
            }
            Ok(Of { object: object.unwrap_or_default(), op: asked(line, value)? })
        },
        |Of { object, op }: &Of<Op>, line| {
            let ok = line.kind == Kind::Ok;
            let value = match split::<Op>(line, keyed) {
                Ok((key, value)) if key.as_ref().is_none_or(|key| key == object) => value,
                // A completion without a value needs no key either.
                Err(_) if line.value == Value::Nil => &Value::Nil,
                _ if !ok => &Value::Nil,
                _ => return Err(Problem::shape(line, "the key of its invocation")),
            };
            let answer = answer(op, line, value)?;
            if pass.embedded && ok && matches!(answer, Answer::Ok(_)) {
                pass.results.borrow_mut().insert(line.line);
            }
            match (&answer, without_own_key::<Op>(line, value)) {
                _ if !ok => {}
                (Answer::Nothing, _) => results.skipped.add(line.line),
                (Answer::Fail, _) => results.declined.add(line.line),
                (Answer::Ok(_), Value::Nil) if !Op::takes_value(&line.f) => {
                    results.nil.add(line.line);
                }
                (Answer::Ok(ret), result) if echoes(line) && !op.constrained_by(ret) => {
                    if arguments
                        .borrow()
                        .get(&line.process)
                        .is_some_and(|argument| differs(argument, result))
                    {
                        results.different.add(line.line);
                    }
                }
                (Answer::Ok(_), _) => {}
            }
            Ok(answer)
        },
    )?;
    Ok((told, Results { queries, ..results }))
}

/// Strips the key from the value of an operation that takes its key as an argument.
fn without_own_key<'r, 'a, Op: Recording>(
    line: &Recorded<'_>,
    value: &'r Value<'a>,
) -> &'r Value<'a> {
    let pair = value.pair().filter(|_| Op::OWN_KEYS && line.key.is_none());
    pair.map_or(value, |(_, value)| value)
}

/// Returns whether a completion has a value, other than its argument or an acknowledgement.
fn differs(argument: &Value<'_>, result: &Value<'_>) -> bool {
    match (argument, result) {
        (Value::Nil, _) | (_, Value::Nil | Value::Bool(_)) => false,
        (Value::Word(a), Value::Word(b)) => a != b,
        (_, Value::Word(_)) => false,
        _ => argument != result && argument.canonical() != result.canonical(),
    }
}

/// Splits a line's value into the object's key, if it has one, and the rest.
fn split<'r, 'a, Op: Recording>(
    line: &'r Recorded<'a>,
    keyed: bool,
) -> Result<(Option<Scalar>, &'r Value<'a>), Problem> {
    match (&line.key, line.value.pair()) {
        (Some(key), _) if !Op::OWN_KEYS => Ok((Some(key.canonical()), &line.value)),
        (_, Some((key, value))) if keyed => Ok((Some(key.canonical()), value)),
        _ if keyed => Err(Problem::shape(line, "[key value], as in the other operations")),
        _ => Ok((None, &line.value)),
    }
}

/// Splits a history by object, and sorts the objects.
pub(super) fn by_object<Op, Ret>(
    told: ParsedHistory<Of<Op>, Ret>,
) -> Vec<(Scalar, ParsedHistory<Op, Ret>)> {
    let ParsedHistory { history, lines } = told;
    let of_many = |event: &Event<Of<Op>, Ret>| match &event.what {
        What::Invoke(Of { object, .. }) => *object != Scalar::Nil,
        _ => false,
    };
    if !history.events.iter().any(of_many) {
        let history = history.map(|Of { op, .. }| op, |ret| ret);
        return vec![(Scalar::Nil, ParsedHistory { history, lines })];
    }
    // The map holds only indices, so that it is compiled once and not for each model.
    let mut indices: BTreeMap<Scalar, usize> = BTreeMap::new();
    // Each object's history, and its number of operations.
    let mut objects: Vec<(ParsedHistory<Op, Ret>, u32)> = Vec::new();
    // Each operation's object, and its number within that object's history.
    let mut numbers: Vec<(usize, u32)> = Vec::new();
    let empty = || ParsedHistory { history: History::new(), lines: Vec::new() };
    for (event, line) in history.events.into_iter().zip(lines) {
        let Event { at, op, actor, process, call, what } = event;
        let what = match what {
            What::Invoke(Of { object, op }) => {
                let index = *indices.entry(object).or_insert(objects.len());
                if index == objects.len() {
                    objects.push((empty(), 0));
                }
                let (_, count) = &mut objects[index];
                numbers.push((index, *count));
                *count += 1;
                What::Invoke(op)
            }
            What::Ok(ret) => What::Ok(ret),
            What::Fail(why) => What::Fail(why),
            What::Info => What::Info,
        };
        let (index, op) = numbers[op as usize];
        let (told, _) = &mut objects[index];
        told.history.events.push(Event { at, op, actor, process, call, what });
        told.lines.push(line);
    }
    let mut sorted = Vec::with_capacity(objects.len());
    for (object, index) in indices {
        sorted.push((object, std::mem::replace(&mut objects[index].0, empty())));
    }
    sorted
}
