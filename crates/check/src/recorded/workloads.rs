//! Jepsen's workloads that have a checker of their own, and no model.

use super::rules::{by_lines, each, rule};
use super::source::{Source, told};
use super::{Dialect, Opinion, Recording, Terms, scalar, tally};
use checkers::delivery::{MonotonicOp, MonotonicRet, Set, SetOp, SetTally, monotonic, unique_ids};
use history::Answer;
use history::recorded::{Kind, Misread, Problem, Recorded};
use history::value::{Scalar, Value};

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
            // An identifier may be a collection.
            (_, Value::List(_) | Value::Map(_)) => {
                Ok(Answer::Ok(Scalar::Word(value.to_string().into())))
            }
            _ => scalar(recorded, value).map(Answer::Ok),
        }
    }
}

/// Checks that identifiers are unique.
pub(super) fn identifiers(terms: &Terms, source: Source<'_>) -> Result<Opinion, Misread> {
    rule::<Generate>(terms, source, "delivery", unique_ids)
}

/// Checks `set-full`, which tracks each element of a set.
pub(super) fn set_full(terms: &Terms, source: Source<'_>) -> Result<Opinion, Misread> {
    let told = told::<SetOp<Scalar>>(&terms.dialect, source, false)?;
    Ok(each(told, |history, lines| {
        let opinion = tally(history, SetOp::constrained_by);
        if opinion.operations == 0 {
            return opinion;
        }
        let SetTally { stable, lost, stale, never_read } = SetTally::of(history);
        let method = format!(
            "delivery: of the elements {} are stable ({} of them were missing from a read), {} are \
             lost, {} were never read",
            stable.len(),
            stale.len(),
            lost.len(),
            never_read.len()
        );
        let verdict = by_lines(Set::default().check(history), history, &lines);
        Opinion { verdict, method, ..opinion }
    }))
}

/// A database timestamp, as its integer part and fractional digits. It may not fit in an integer.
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
    let time = time.scalar().ok_or_else(wrong)?.to_string();
    let time = time.trim_matches('"');
    let (whole, rest) = time.split_once('.').unwrap_or((time, ""));
    Ok((scalar(recorded, value)?, (whole.parse().map_err(|_| wrong())?, rest.to_owned())))
}

impl Recording for MonotonicOp {
    type Ret = MonotonicRet<Scalar, Time>;

    fn is_keyed(recorded: &Recorded<'_>) -> bool {
        recorded.f == "read"
    }

    fn asked(recorded: &Recorded<'_>, _: &Value<'_>) -> Result<Self, Problem> {
        match &*recorded.f {
            "add" | "write" => Ok(Self::Add),
            "read" => Ok(Self::Read),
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
            (_, _, Value::Nil) => Answer::Nothing,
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

/// Checks that values increase with their database timestamps.
pub(super) fn growing(terms: &Terms, source: Source<'_>) -> Result<Opinion, Misread> {
    rule::<MonotonicOp>(terms, source, "delivery", monotonic)
}
