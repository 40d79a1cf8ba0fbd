//! Parses and checks Elle-style transactions, which are lists of micro-operations.

use super::names::{Name, Names};
use super::rules::{by_lines, each};
use super::source::{Lines, Of, Source, told_by};
use super::{Dialect, Evidence, Opinion, Recording, Shown, Terms, scalar, sessions, tally};
use checkers::isolation::{
    Analysis, Guarantee, Judgement, Level, ListOp, RwOp, Witness, list_append, rw_register,
};
use checkers::{Anomaly, Verdict};
use history::recorded::{Format, Kind, Misread, Problem, Recorded};
use history::value::Value;
use history::{Answer, History, Told};

/// Checks list-append transactions.
pub(super) fn lists(terms: &Terms, source: Source<'_>) -> Result<Opinion, Misread> {
    let told = transactions::<ListOp<Name, Name>>(source)?;
    Ok(each(told, |history, lines| judged(terms.level, history, lines, list_append(history))))
}

/// Checks register transactions.
pub(super) fn registers(terms: &Terms, source: Source<'_>) -> Result<Opinion, Misread> {
    let timeless = by_session(&source).is_some();
    let told = of_registers(source)?;
    let mut opinion =
        each(told, |history, lines| judged(terms.level, history, lines, rw_register(history)));
    if timeless
        && let Some(Evidence { shown: Shown::Phenomena(_, standing), .. }) = &mut opinion.evidence
    {
        *standing = sessions::timeless(standing.clone());
    }
    Ok(opinion)
}

/// Checks transactions against a guarantee that is weaker than an isolation level.
pub(super) fn guaranteed(
    lists: bool,
    guarantee: Guarantee,
    source: Source<'_>,
) -> Result<Opinion, Misread> {
    if lists {
        let told = transactions::<ListOp<Name, Name>>(source)?;
        return Ok(each(told, |history, lines| {
            kept(guarantee, history, &lines, list_append(history))
        }));
    }
    let told = of_registers(source)?;
    Ok(each(told, |history, lines| kept(guarantee, history, &lines, rw_register(history))))
}

fn kept<Op>(
    guarantee: Guarantee,
    history: &History<Op, Op>,
    lines: &[u32],
    analysis: Analysis<'_, Name, Name>,
) -> Opinion {
    let opinion = tally(history, |_, _| false);
    if opinion.operations == 0 {
        return opinion;
    }
    let coverage = analysis.coverage();
    let verdict = by_lines(analysis.guarantees(guarantee), history, lines);
    let method = format!("isolation: an order of {} transactions", coverage.transactions);
    Opinion { verdict, method, constrained: coverage.constraining as usize, ..opinion }
}

fn judged<Op>(
    level: Level,
    history: &History<Op, Op>,
    lines: Vec<u32>,
    analysis: Analysis<'_, Name, Name>,
) -> Opinion {
    let opinion = tally(history, |_, _| false);
    if opinion.operations == 0 {
        return opinion;
    }
    let coverage = analysis.coverage();
    let constrained = coverage.constraining as usize;
    let method = format!(
        "isolation: graph of {} transactions; {} of {} reads could have shown another's write",
        coverage.transactions, coverage.constraining, coverage.reads
    );
    let (verdict, evidence) = match analysis.judge(level) {
        Judgement::Holds(_) => (Verdict::Holds, None),
        Judgement::Unknown(reason) => (Verdict::Unknown(format!("{level}: {reason}")), None),
        Judgement::Violated(witnesses) => {
            let verdict = Verdict::Violated(anomaly(level, &witnesses));
            let shown = Shown::Phenomena(witnesses, analysis.standing());
            (verdict, Some(Evidence::new(shown, history, lines)))
        }
    };
    Opinion { verdict, method, constrained, evidence, ..opinion }
}

fn anomaly(level: Level, witnesses: &[Witness]) -> Anomaly {
    let mut names: Vec<String> =
        witnesses.iter().map(|witness| witness.phenomenon.to_string()).collect();
    names.dedup();
    let class = names.first().cloned().unwrap_or_default();
    Anomaly::new("isolation", class, format!("not {level}: {}", names.join(", ")))
}

/// A micro-operation of a transaction.
trait Micro: Sized {
    /// The expected form of a transaction, for error messages.
    const EXPECTED: &'static str;

    /// Parses a micro-operation from its function, key and value. Returns `None` if they do not
    /// fit.
    fn of(
        f: &str,
        key: Name,
        value: &Value<'_>,
        name: impl Fn(&Value<'_>) -> Result<Name, Problem>,
    ) -> Result<Option<Self>, Problem>;
}

impl Micro for ListOp<Name, Name> {
    const EXPECTED: &'static str = "a list of [:append k v] and [:r k vs]";

    fn of(
        f: &str,
        key: Name,
        value: &Value<'_>,
        name: impl Fn(&Value<'_>) -> Result<Name, Problem>,
    ) -> Result<Option<Self>, Problem> {
        Ok(Some(match (f, value) {
            ("append", value) => Self::Append(key, name(value)?),
            ("r", Value::Nil) => Self::Read(key, None),
            ("r", Value::List(list)) => Self::Read(key, Some(all(list, name)?)),
            _ => return Ok(None),
        }))
    }
}

impl Micro for RwOp<Name, Name> {
    const EXPECTED: &'static str = "a list of [:w k v] and [:r k v]";

    fn of(
        f: &str,
        key: Name,
        value: &Value<'_>,
        name: impl Fn(&Value<'_>) -> Result<Name, Problem>,
    ) -> Result<Option<Self>, Problem> {
        Ok(Some(match (f, value) {
            ("w", value) => Self::Write(key, name(value)?),
            ("r", Value::Nil) => Self::Read(key, None),
            ("r", value) => Self::Read(key, Some(name(value)?)),
            _ => return Ok(None),
        }))
    }
}

type OnRegisters = Vec<RwOp<Name, Name>>;

fn of_registers(source: Source<'_>) -> Result<Told<Of<OnRegisters>, OnRegisters>, Misread> {
    match by_session(&source) {
        Some((format, text)) => sessions::told(format, text),
        None => transactions(source),
    }
}

/// Returns the format and text of a source that is a session file.
fn by_session<'s>(source: &'s Source<'_>) -> Option<(Format, &'s str)> {
    match &source.lines {
        Lines::Text(format @ (Format::Sessions | Format::Plume), text) => Some((*format, text)),
        _ => None,
    }
}

/// Parses the transactions of a source.
fn transactions<M: Micro>(source: Source<'_>) -> Result<Told<Of<Vec<M>>, Vec<M>>, Misread> {
    let names = Names::default();
    told_by(
        source,
        false,
        |recorded, value| transaction(recorded, value, &names),
        |_, recorded, value| committed(recorded, value, &names),
    )
}

/// Parses the micro-operations of a transaction. elle-cli's files may say `read` or `write` for
/// `txn`.
fn transaction<M: Micro>(
    recorded: &Recorded<'_>,
    value: &Value<'_>,
    names: &Names,
) -> Result<Vec<M>, Problem> {
    if !matches!(&*recorded.f, "txn" | "read" | "write") {
        return Err(Problem::function(recorded, "txn"));
    }
    let wrong = || Problem::shape(recorded, M::EXPECTED);
    all(value.list().ok_or_else(wrong)?, |micro| {
        let Some([f, key, value]) = micro.list() else { return Err(wrong()) };
        let f = f.word().ok_or_else(wrong)?;
        let key = names.of(key.scalar().ok_or_else(wrong)?);
        let name = |value: &Value<'_>| scalar(recorded, value).map(|scalar| names.of(scalar));
        M::of(f, key, value, name)?.ok_or_else(wrong)
    })
}

/// Parses a completion, which repeats the whole transaction with its reads filled in.
fn committed<M: Micro>(
    recorded: &Recorded<'_>,
    value: &Value<'_>,
    names: &Names,
) -> Result<Answer<Vec<M>>, Problem> {
    match recorded.kind {
        Kind::Fail => Ok(Answer::Fail),
        _ => transaction(recorded, value, names).map(Answer::Ok),
    }
}

/// Converts all values into a vector of exact capacity. A fallible `collect` would waste a third.
fn all<'r, 'a, T>(
    values: &'r [Value<'a>],
    one: impl Fn(&'r Value<'a>) -> Result<T, Problem>,
) -> Result<Vec<T>, Problem> {
    let mut all = Vec::with_capacity(values.len());
    for value in values {
        all.push(one(value)?);
    }
    Ok(all)
}

impl<M: Micro> Recording for Vec<M> {
    type Ret = Self;
    const RETOLD: bool = true;

    fn is_keyed(_: &Recorded<'_>) -> bool {
        true
    }

    fn takes_value(_: &str) -> bool {
        true
    }

    fn asked(recorded: &Recorded<'_>, value: &Value<'_>) -> Result<Self, Problem> {
        transaction(recorded, value, &Names::default())
    }

    fn answer(
        &self,
        _: &Dialect,
        recorded: &Recorded<'_>,
        value: &Value<'_>,
    ) -> Result<Answer<Self>, Problem> {
        committed(recorded, value, &Names::default())
    }
}
