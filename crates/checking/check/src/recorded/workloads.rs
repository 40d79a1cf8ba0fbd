//! Parses Jepsen's workloads that are checked by a dedicated rule rather than against a model.

use super::parse::{Reading, parse};
use super::rules::{checked, explained};
use super::source::Source;
use super::{Dialect, Finding, Recording, Setup};
use checkers::delivery::{MonotonicOp, MonotonicRet, monotonic_citing};
use history::recorded::{Kind, Misread, Problem, Recorded};
use history::value::{Scalar, Value};
use history::{Answer, What};

/// An operation of `unique-ids`. Any function is accepted, and its result is an identifier.
#[derive(Clone, Copy, Debug)]
pub(super) struct Generate;

impl Recording for Generate {
    type Ret = Scalar;

    fn asked(_: &Recorded<'_>, _: &Value<'_>) -> Result<Self, Problem> {
        Ok(Self)
    }

    fn answer(
        &self,
        _: &Dialect,
        recorded: &Recorded<'_>,
        value: &Value<'_>,
    ) -> Result<Answer<Scalar>, Problem> {
        match (recorded.kind, value) {
            (Kind::Fail, _) => Ok(Answer::Fail),
            (_, Value::Nil) => Err(Problem::shape(recorded, "the identifier that was given")),
            _ => Ok(Answer::Ok(value.canonical())),
        }
    }
}

/// Checks the read of a `monotonic` history that completed last.
pub(super) fn monotonic(setup: &Setup, source: Source<'_>) -> Result<Finding, Misread> {
    let parsed = parse::<MonotonicOp>(&setup.dialect, source, Reading::WORKLOAD)?;
    Ok(explained(parsed, |told| {
        let mut events = told.history.events.iter();
        let last = events.rfind(|event| matches!(event.what, What::Ok(MonotonicRet::Rows(_))));
        Finding {
            latest: last.map(|operation| operation.call),
            ..checked(setup, told, "delivery", monotonic_citing)
        }
    }))
}

/// A database timestamp, as its integer part and its fractional digits. The two are kept apart
/// because together they may not fit in an integer.
type Time = (i128, String);

const ROWS: &str = "rows such as {:val 1, :sts 15047.01} or [1 15047]";

/// Parses a value and its timestamp.
fn row(recorded: &Recorded<'_>, row: &Value<'_>) -> Result<(Scalar, Time), Problem> {
    let wrong = || Problem::shape(recorded, ROWS);
    let (value, time) = match row.pair() {
        Some(pair) => pair,
        None => {
            let time = ["sts", "ts", "time", "timestamp"].iter().find_map(|name| row.get(name));
            (
                row.get("val").or_else(|| row.get("value")).ok_or_else(wrong)?,
                time.ok_or_else(wrong)?,
            )
        }
    };
    // Such an integer is kept as a word, and words are not ordered by their numeric value.
    if let Value::Word(word) = value
        && word.trim_start_matches('-').bytes().all(|byte| byte.is_ascii_digit())
    {
        return Err(Problem::shape(recorded, "values of at most 64 bits"));
    }
    let time = time.scalar().ok_or_else(wrong)?.to_string();
    let time = time.trim_matches('"');
    let (whole, rest) = time.split_once('.').unwrap_or((time, ""));
    Ok((
        value.canonical(),
        (whole.parse().map_err(|_| wrong())?, rest.trim_end_matches('0').to_owned()),
    ))
}

impl Recording for MonotonicOp {
    type Ret = MonotonicRet<Scalar, Time>;

    const NIL: &'static str = "no rows";

    fn is_keyed(recorded: &Recorded<'_>) -> bool {
        recorded.f == "read"
    }

    fn asked(recorded: &Recorded<'_>, _: &Value<'_>) -> Result<Self, Problem> {
        match &*recorded.f {
            "add" | "write" => Ok(Self::Add),
            "read" | "final-read" => Ok(Self::Read),
            _ => Err(Problem::function(recorded, "add or read")),
        }
    }

    fn answer(
        &self,
        _: &Dialect,
        recorded: &Recorded<'_>,
        value: &Value<'_>,
    ) -> Result<Answer<Self::Ret>, Problem> {
        Ok(match (self, recorded.kind, value) {
            (_, Kind::Fail, _) => Answer::Fail,
            (Self::Add, _, Value::Nil) => Answer::Nothing,
            (Self::Read, _, Value::Nil) => Answer::Ok(MonotonicRet::Rows(Vec::new())),
            (Self::Add, ..) => {
                let one = match value {
                    Value::List(rows) if rows.len() == 1 => &rows[0],
                    value => value,
                };
                let added = match one.scalar() {
                    Some(added) => added,
                    None => row(recorded, one)?.0,
                };
                Answer::Ok(MonotonicRet::Added(added))
            }
            (Self::Read, ..) => {
                let rows = value.elements().ok_or_else(|| Problem::shape(recorded, ROWS))?;
                let rows = rows.iter().map(|value| row(recorded, value));
                Answer::Ok(MonotonicRet::Rows(rows.collect::<Result<_, _>>()?))
            }
        })
    }

    fn constrained_by(&self, _: &Self::Ret) -> bool {
        matches!(self, Self::Read)
    }
}
