//! Prepares recorded lines for a checker: reads them, finds their objects and normalises them.

use super::settle::{Manner, Oddity, is_keyed, settle};
use super::{Dialect, Recording, Records};
use history::recorded::{Format, Kind, Misread, Problem, Recorded, read};
use history::value::{Scalar, Value};
use history::{Answer, Event, History, Told, What};
use std::borrow::Cow;
use std::cell::Cell;
use std::collections::BTreeMap;
use std::fmt;

/// The input: text or parsed lines. Text is streamed, and parsed again if it needs normalising.
pub(super) enum Lines<'a> {
    Text(Format, Cow<'a, str>),
    Read(Vec<Recorded<'a>>),
}

impl Lines<'_> {
    fn records(&self) -> Records<'_> {
        match self {
            Lines::Text(format, text) => read(*format, text),
            Lines::Read(lines) => Box::new(lines.iter().cloned().map(Ok)),
        }
    }
}

/// The lines to check. [`told`] consumes them, because the text can be as large as the history.
pub(super) struct Source<'a> {
    pub(super) lines: Lines<'a>,
    /// A note for the user on how the lines were interpreted.
    pub(super) note: &'a Cell<Option<&'static str>>,
}

/// An operation and the object that it addresses, which is nil if there is only one.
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

/// Parses a source into operations and their objects. With `real_time`, invocations are required.
pub(super) fn told<Op: Recording>(
    dialect: &Dialect,
    source: Source<'_>,
    real_time: bool,
) -> Result<Told<Of<Op>, Op::Ret>, Misread> {
    let answer =
        |op: &Op, recorded: &Recorded<'_>, value: &Value<'_>| op.answer(dialect, recorded, value);
    told_by(source, real_time, Op::asked, answer)
}

/// Like [`told`], with custom parsers for invocations and results.
pub(super) fn told_by<Op: Recording>(
    source: Source<'_>,
    real_time: bool,
    asked: impl Fn(&Recorded<'_>, &Value<'_>) -> Result<Op, Problem>,
    answer: impl Fn(&Op, &Recorded<'_>, &Value<'_>) -> Result<Answer<Op::Ret>, Problem>,
) -> Result<Told<Of<Op>, Op::Ret>, Misread> {
    let manner = Manner::of::<Op>();
    let mut oddity = Oddity::default();
    let mut records = source.lines.records();
    // If the first line already needs normalising, keep it, so that nothing is parsed twice.
    let mut first = None;
    let mut plain = records.by_ref().map_while(|line| {
        let begun = oddity.begun;
        if line.as_ref().is_ok_and(|line| oddity.sees(&manner, line, real_time)) {
            first = Some(line).filter(|_| !begun);
            return None;
        }
        Some(line)
    });
    let told = gathered(&mut plain, &asked, &answer);
    match told {
        Ok(_) if !oddity.found => told,
        // With times, an error may only mean that the lines are out of order, so retry below.
        Err(_) if !oddity.found && !oddity.timed => told,
        _ => {
            let rest = if first.is_some() { records } else { source.lines.records() };
            let lines = first.into_iter().chain(rest).collect::<Result<_, _>>()?;
            let mut note = None;
            let lines = settle(&manner, lines, real_time, &mut note)?;
            source.note.set(note);
            gathered(&mut lines.into_iter().map(Ok), &asked, &answer)
        }
    }
}

/// Builds a history from lines that need no normalising.
fn gathered<'a, Op: Recording>(
    lines: &mut dyn Iterator<Item = Result<Recorded<'a>, Misread>>,
    asked: impl Fn(&Recorded<'_>, &Value<'_>) -> Result<Op, Problem>,
    answer: impl Fn(&Op, &Recorded<'_>, &Value<'_>) -> Result<Answer<Op::Ret>, Problem>,
) -> Result<Told<Of<Op>, Op::Ret>, Misread> {
    // The first invocation decides whether values are `[key value]` pairs.
    let mut keyed = None;
    History::told(
        lines,
        |recorded| {
            let keyed = *keyed.get_or_insert_with(|| is_keyed::<Op>(recorded));
            let (object, value) = split::<Op>(recorded, keyed)?;
            Ok(Of { object, op: asked(recorded, value)? })
        },
        |Of { object, op }: &Of<Op>, recorded| {
            let keyed = *object != Scalar::Nil;
            // A completion without a value has no key either.
            if recorded.value == Value::Nil {
                return answer(op, recorded, &Value::Nil);
            }
            let told = recorded.kind == Kind::Ok;
            match split::<Op>(recorded, keyed) {
                Ok((key, value)) if key == *object => answer(op, recorded, value),
                _ if !told => answer(op, recorded, &Value::Nil),
                _ => Err(Problem::shape(recorded, "the key of its invocation")),
            }
        },
    )
}

/// Splits a line's value into the object's key and the rest.
fn split<'r, 'a, Op: Recording>(
    recorded: &'r Recorded<'a>,
    keyed: bool,
) -> Result<(Scalar, &'r Value<'a>), Problem> {
    let (key, value) = match (&recorded.key, recorded.value.pair()) {
        (Some(key), _) if !Op::OWN_KEYS => (key, &recorded.value),
        (_, Some((key, value))) if keyed => (key, value),
        _ if keyed => {
            return Err(Problem::shape(recorded, "[key value], as in the first operation"));
        }
        _ => return Ok((Scalar::Nil, &recorded.value)),
    };
    match key.scalar() {
        Some(key) => Ok((key, value)),
        None => Err(Problem::shape(recorded, "a key that is not a collection")),
    }
}

/// Splits a history by object. Each part comes with the lines of its events.
pub(super) fn apart<Op, Ret>(
    told: Told<Of<Op>, Ret>,
) -> BTreeMap<Scalar, (History<Op, Ret>, Vec<u32>)> {
    let Told { history, lines } = told;
    let of_many = |event: &Event<Of<Op>, Ret>| match &event.what {
        What::Invoke(Of { object, .. }) => *object != Scalar::Nil,
        _ => false,
    };
    if !history.events.is_empty() && !history.events.iter().any(of_many) {
        return BTreeMap::from([(
            Scalar::Nil,
            (history.map(|Of { op, .. }| op, |ret| ret), lines),
        )]);
    }
    let mut objects: BTreeMap<Scalar, (History<Op, Ret>, Vec<u32>)> = BTreeMap::new();
    // Each operation's object, and its number within that object's history.
    let mut numbers: Vec<(Scalar, u32)> = Vec::new();
    let mut counts: BTreeMap<Scalar, u32> = BTreeMap::new();
    for (event, line) in history.events.into_iter().zip(lines) {
        let Event { at, op, actor, process, call, what } = event;
        let what = match what {
            What::Invoke(Of { object, op }) => {
                let count = counts.entry(object.clone()).or_default();
                numbers.push((object, *count));
                *count += 1;
                What::Invoke(op)
            }
            What::Ok(ret) => What::Ok(ret),
            What::Fail(why) => What::Fail(why),
            What::Info => What::Info,
        };
        let (object, op) = numbers[op as usize].clone();
        let (history, lines) =
            objects.entry(object).or_insert_with(|| (History::new(), Vec::new()));
        history.events.push(Event { at, op, actor, process, call, what });
        lines.push(line);
    }
    objects
}
