//! Checks the workloads that only Maelstrom has: `echo`, and the eventually consistent counters.

use super::doubts::unless;
use super::parse::{Parsed, Reading, parse};
use super::rules::{rule, rule_parsed};
use super::source::Source;
use super::unnamed::Unnamed;
use super::{Dialect, Finding, Recording, Setup};
use checkers::conservation::eventual_counter;
use checkers::models::{CounterOp, CounterRet};
use checkers::{Cite, Verdict};
use history::recorded::{Format, Kind, Misread, Problem, Recorded};
use history::value::{Scalar, Value};
use history::{Answer, History, Outcome, What};
use rustc_hash::FxHashSet;

/// A counter's operation, and whether it is marked `:final? true`.
#[derive(Clone, Copy, Debug)]
struct Marked(CounterOp, bool);

impl Recording for Marked {
    /// The result, and whether the completion is marked final.
    type Ret = (CounterRet, bool);

    /// The `:final?` mark is passed in the line's `:key` field.
    const OWN_KEYS: bool = true;
    const NIL: &'static str = CounterOp::NIL;

    fn takes_value(f: &str) -> bool {
        CounterOp::takes_value(f)
    }

    fn asked(recorded: &Recorded<'_>, value: &Value<'_>) -> Result<Self, Problem> {
        let is_final = match recorded.key {
            Some(Value::Bool(true)) => true,
            None => recorded.f == "final-read",
            Some(_) => return Err(Problem::shape(recorded, "a single counter, without a :key")),
        };
        Ok(Self(CounterOp::asked(recorded, value)?, is_final))
    }

    fn answer(
        &self,
        dialect: &Dialect,
        recorded: &Recorded<'_>,
        value: &Value<'_>,
    ) -> Result<Answer<Self::Ret>, Problem> {
        Ok(match self.0.answer(dialect, recorded, value)? {
            Answer::Ok(ret) => Answer::Ok((ret, recorded.key.is_some())),
            Answer::Fail => Answer::Fail,
            Answer::Nothing => Answer::Nothing,
        })
    }

    fn constrained_by(&self, (_, is_final): &Self::Ret) -> bool {
        self.0 == CounterOp::Read && (self.1 || *is_final)
    }
}

/// Checks `g-counter` and `pn-counter`: every final read returns a possible total.
pub(super) fn counter(setup: &Setup, source: Source<'_>) -> Result<Finding, Misread> {
    let reading = Reading {
        rewrite: Some(|entry, _| {
            if entry.is_final {
                entry.recorded.key.get_or_insert(Value::Bool(true));
            }
        }),
        ..Reading::WORKLOAD
    };
    let (format, notes) = (source.format(), source.assumptions.clone());
    let mut parsed = parse::<Marked>(&setup.dialect, source, reading)?;
    if format == Some(Format::JepsenLog) {
        notes.note("a log does not mark final reads, so they are each process's read at its end");
        mark_last_reads(&mut parsed);
    }
    let suspect = parsed.unnamed.first().map(Unnamed::describe);
    let finding = rule_parsed(setup, parsed, "conservation: final reads", |history, cite| {
        let counts = |op: &Marked, ret: &_| op.0 != CounterOp::Read || op.constrained_by(ret);
        let finals = history.project(|op| Some(op.0), |op, ret| counts(op, ret).then_some(ret.0));
        eventual_counter(setup.number(), &finals, cite)
    });
    // With a final read, the verdict is unknown only if there are too many possible totals.
    Ok(unless(suspect.as_deref(), Finding { vacuous: finding.constrained == 0, ..finding }))
}

/// Marks as final the reads of Maelstrom's last phase, in which each process reads once.
fn mark_last_reads(parsed: &mut Parsed<Marked, (CounterRet, bool)>) {
    let mut readers = FxHashSet::default();
    for event in parsed.told.history.events.iter_mut().rev() {
        match &mut event.what {
            What::Invoke(of) if of.op.0 == CounterOp::Read && readers.insert(event.process) => {
                of.op.1 = true;
            }
            What::Invoke(_) => break,
            _ => {}
        }
    }
}

/// A request to echo a value.
#[derive(Clone, Debug)]
struct Echo(Scalar);

impl Recording for Echo {
    type Ret = Scalar;

    fn asked(recorded: &Recorded<'_>, value: &Value<'_>) -> Result<Self, Problem> {
        match &*recorded.f {
            "echo" => Ok(Self(value.canonical())),
            _ => Err(Problem::function(recorded, "echo")),
        }
    }

    fn answer(
        &self,
        _: &Dialect,
        recorded: &Recorded<'_>,
        value: &Value<'_>,
    ) -> Result<Answer<Scalar>, Problem> {
        Ok(match recorded.kind {
            Kind::Fail => Answer::Fail,
            _ => Answer::Ok(value.get("echo").unwrap_or(value).canonical()),
        })
    }
}

/// Checks that each response repeats its request.
pub(super) fn echo(setup: &Setup, source: Source<'_>) -> Result<Finding, Misread> {
    rule(setup, source, "echo", |history: &History<Echo, Scalar>, cite: Cite<'_>| {
        let mut verdict = Verdict::Unknown("echo: no request was answered".to_owned());
        for operation in history.operations() {
            let (Echo(sent), Outcome::Ok(got)) = (operation.op, operation.outcome) else {
                continue;
            };
            // Compare as text, because a log prints a string without quotes unless it is inside a
            // map.
            if super::registers::text(sent) != super::registers::text(got) {
                let client = cite(operation.actor, operation.call);
                let message = format!("{client} sent {sent}, and received {got}");
                return Verdict::violated("delivery", "wrong reply", message);
            }
            verdict = Verdict::Holds;
        }
        verdict
    })
}
