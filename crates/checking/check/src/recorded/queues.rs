//! Parses the operations of queues, stacks and logs.

use super::parse::{Reading, parse};
use super::rules::{checked, explained};
use super::source::Source;
use super::{Dialect, Finding, Recording, Setup, declined, int};
use checkers::Verdict;
use checkers::delivery::TotalQueue;
use checkers::models::{LogOp, LogRet, QueueOp, QueueRet, StackOp, StackRet};
use history::recorded::{Assumptions, Entry, Kind, Misread, Problem, Recorded};
use history::value::{Scalar, Value};
use history::{Answer, What};

/// Checks that every enqueued element is also dequeued. The order does not matter.
pub(super) fn total(setup: &Setup, source: Source<'_>) -> Result<Finding, Misread> {
    let reading = Reading { rewrite: Some(found_empty), ..Reading::WORKLOAD };
    let pass = source.pass;
    let parsed = parse::<QueueOp<Scalar>>(&setup.dialect, source, reading)?;
    let check = TotalQueue::default();
    Ok(explained(parsed, |told| {
        let moved =
            |what: &What<_, _>| matches!(what, What::Ok(QueueRet::Done | QueueRet::Value(_)));
        let idle = !told.history.events.iter().any(|event| moved(&event.what));
        let finding = checked(setup, told, "delivery", |history, cite| {
            match check.check_citing(history, cite) {
                Verdict::Holds if idle => {
                    Verdict::Unknown("delivery: no element was enqueued or dequeued".into())
                }
                verdict => verdict,
            }
        });
        // Only a lost element cites an operation, its enqueue. The element may still be in the
        // queue, unless a later dequeue found that empty.
        if let Some(enqueued) = finding.cited.last()
            && !told.history.events.iter().any(|event| {
                event.call > *enqueued && matches!(event.what, What::Ok(QueueRet::Empty))
            })
        {
            pass.guess.set(Some(super::NEVER_DRAINED));
        }
        // With other histories, an unknown verdict means that elements are missing.
        Finding { vacuous: idle || finding.constrained == 0, ..finding }
    }))
}

/// Rewrites a dequeue that failed because the queue was empty as a successful dequeue that returned
/// `:empty`. Jepsen's clients give that reason in the error or in the value. A failure without any
/// reason is rewritten too.
fn found_empty(entry: &mut Entry<'_>, notes: &Assumptions) {
    let Entry { recorded, error, .. } = entry;
    if recorded.kind != Kind::Fail || !matches!(&*recorded.f, "dequeue" | "deq" | "remove") {
        return;
    }
    let value = match &mut recorded.value {
        Value::List(pair) if pair.len() == 2 => &mut pair[1],
        value => value,
    };
    let reason = if *error == Value::Nil { &*value } else { &*error };
    let text = reason.to_string().to_ascii_lowercase();
    let mut words = text.split(|c: char| !c.is_alphabetic());
    if *reason == Value::Nil || words.any(|word| matches!(word, "empty" | "exhausted")) {
        notes.note("a dequeue that fails with :empty, or without an error, found the queue empty");
        (recorded.kind, *value) = (Kind::Ok, Value::Word("empty".into()));
    }
}

const NOTHING: &str = "that there was no element";

/// Parses the removed element, or `None` if the container was empty.
fn taken(value: &Value<'_>) -> Option<Scalar> {
    match value {
        Value::Nil => None,
        // JSON and CSV have no keywords, so accept the string "empty" as well as `:empty`.
        value if value.name() == Some("empty") => None,
        value => Some(value.canonical()),
    }
}

/// Parses an element to insert. Rejects nil and `empty`, which as results mean "no element".
fn element(recorded: &Recorded<'_>, value: &Value<'_>) -> Result<Scalar, Problem> {
    taken(value).ok_or_else(|| Problem::shape(recorded, "an element other than nil and empty"))
}

impl Recording for QueueOp<Scalar> {
    type Ret = QueueRet<Scalar>;

    const DRAINS: bool = true;
    const NIL: &'static str = NOTHING;

    fn is_keyed(_: &Recorded<'_>) -> bool {
        true
    }

    fn takes_value(f: &str) -> bool {
        matches!(f, "enqueue" | "enq" | "add")
    }

    fn asked(recorded: &Recorded<'_>, value: &Value<'_>) -> Result<Self, Problem> {
        match &*recorded.f {
            "enqueue" | "enq" | "add" => Ok(Self::Enqueue(element(recorded, value)?)),
            "dequeue" | "deq" | "remove" => Ok(Self::Dequeue),
            _ => Err(Problem::function(recorded, "enqueue or dequeue (enq, deq; add, remove)")),
        }
    }

    fn answer(
        &self,
        _: &Dialect,
        recorded: &Recorded<'_>,
        value: &Value<'_>,
    ) -> Result<Answer<QueueRet<Scalar>>, Problem> {
        Ok(match (self, recorded.kind) {
            (_, Kind::Fail) => Answer::Fail,
            (Self::Enqueue(element), _) if declined(recorded, value, Some(element)) => Answer::Fail,
            (Self::Enqueue(_), _) => Answer::Ok(QueueRet::Done),
            (Self::Dequeue, _) => {
                let taken = taken(value);
                Answer::Ok(taken.map_or(QueueRet::Empty, QueueRet::Value))
            }
        })
    }

    fn puts(&self) -> Option<&Scalar> {
        if let Self::Enqueue(value) = self { Some(value) } else { None }
    }

    fn saw<'r>(&self, ret: &'r QueueRet<Scalar>) -> Vec<&'r Scalar> {
        if let QueueRet::Value(value) = ret { vec![value] } else { Vec::new() }
    }

    fn constrained_by(&self, _: &QueueRet<Scalar>) -> bool {
        matches!(self, Self::Dequeue)
    }
}

impl Recording for StackOp<Scalar> {
    type Ret = StackRet<Scalar>;

    const NIL: &'static str = NOTHING;

    fn is_keyed(_: &Recorded<'_>) -> bool {
        true
    }

    fn takes_value(f: &str) -> bool {
        matches!(f, "push" | "add")
    }

    fn asked(recorded: &Recorded<'_>, value: &Value<'_>) -> Result<Self, Problem> {
        match &*recorded.f {
            "push" | "add" => Ok(Self::Push(element(recorded, value)?)),
            "pop" | "remove" => Ok(Self::Pop),
            _ => Err(Problem::function(recorded, "push or pop (add, remove)")),
        }
    }

    fn answer(
        &self,
        _: &Dialect,
        recorded: &Recorded<'_>,
        value: &Value<'_>,
    ) -> Result<Answer<StackRet<Scalar>>, Problem> {
        Ok(match (self, recorded.kind) {
            (_, Kind::Fail) => Answer::Fail,
            (Self::Push(element), _) if declined(recorded, value, Some(element)) => Answer::Fail,
            (Self::Push(_), _) => Answer::Ok(StackRet::Done),
            (Self::Pop, _) => {
                let taken = taken(value);
                Answer::Ok(taken.map_or(StackRet::Empty, StackRet::Value))
            }
        })
    }

    fn puts(&self) -> Option<&Scalar> {
        if let Self::Push(value) = self { Some(value) } else { None }
    }

    fn saw<'r>(&self, ret: &'r StackRet<Scalar>) -> Vec<&'r Scalar> {
        if let StackRet::Value(value) = ret { vec![value] } else { Vec::new() }
    }

    fn constrained_by(&self, _: &StackRet<Scalar>) -> bool {
        matches!(self, Self::Pop)
    }
}

/// Parses a log offset.
fn offset(recorded: &Recorded<'_>, value: &Value<'_>) -> Result<u64, Problem> {
    let offset = int(recorded, value)?;
    u64::try_from(offset).map_err(|_| Problem::shape(recorded, "an offset of 0 or more"))
}

impl Recording for LogOp<Scalar> {
    type Ret = LogRet<Scalar>;

    const ECHOES: bool = false;
    const NIL: &'static str = "that the log ends before that offset";

    fn is_keyed(_: &Recorded<'_>) -> bool {
        true
    }

    fn takes_value(f: &str) -> bool {
        f == "append"
    }

    fn asked(recorded: &Recorded<'_>, value: &Value<'_>) -> Result<Self, Problem> {
        match &*recorded.f {
            "append" => Ok(Self::Append(value.canonical())),
            "read" => Ok(Self::Read(offset(recorded, value)?)),
            _ => Err(Problem::function(recorded, "append or read")),
        }
    }

    fn answer(
        &self,
        _: &Dialect,
        recorded: &Recorded<'_>,
        value: &Value<'_>,
    ) -> Result<Answer<LogRet<Scalar>>, Problem> {
        Ok(match (self, recorded.kind, value) {
            (_, Kind::Fail, _) => Answer::Fail,
            (Self::Append(_), _, Value::Nil) => Answer::Nothing,
            (Self::Append(_), ..) => Answer::Ok(LogRet::Offset(offset(recorded, value)?)),
            (Self::Read(_), _, Value::Nil) => Answer::Ok(LogRet::End),
            (Self::Read(_), _, Value::Word(word)) if word == "end" => Answer::Ok(LogRet::End),
            (Self::Read(_), ..) => Answer::Ok(LogRet::Value(value.canonical())),
        })
    }
}
