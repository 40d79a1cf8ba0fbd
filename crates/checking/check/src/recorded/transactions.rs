//! Parses and checks Elle-style transactions, which are lists of micro-operations.

use super::doubts::unless;
use super::names::{Name, Names};
use super::parse::{Doubts, Of, Parsed, Reading, parse, parse_with};
use super::rules::{by_lines, checked, each, explained};
use super::source::{Lines, Source};
use super::unnamed::{Unnamed, any_unknown};
use super::{
    Dialect, Evidence, Finding, Recording, Setup, Shown, micro_operation, sessions, tally,
};
use checkers::isolation::{
    Analysis, Criterion, Judgement, Level, ListOp, Phenomenon, RwOp, Witness, list_append,
    long_fork_citing, rw_register,
};
use checkers::{Anomaly, Verdict};
use history::recorded::{Format, Kind, Misread, Problem, Recorded};
use history::value::{Scalar, Value};
use history::{Answer, History, ParsedHistory, What};
use rustc_hash::{FxHashMap, FxHashSet};

/// Checks list-append transactions.
pub(super) fn lists(
    criterion: Criterion,
    setup: &Setup,
    source: Source<'_>,
) -> Result<Finding, Misread> {
    let Parsed { told, unnamed, doubts } = transactions::<ListOp<Name, Name>>(source)?;
    let writer = unknown_writer(&told.history, &unnamed);
    let finding =
        each(told, &doubts, |told| check(criterion, setup, told, list_append(&told.history)));
    Ok(unless_written_by(writer.as_deref(), finding))
}

/// Checks transactions on registers that start at the dialect's initial value.
pub(super) fn registers(
    criterion: Criterion,
    setup: &Setup,
    source: Source<'_>,
) -> Result<Finding, Misread> {
    let initial = &setup.dialect.initial;
    let check =
        |told: &ParsedHistory<_, _>| check(criterion, setup, told, rw_register(&told.history));
    if let Lines::Text(format @ (Format::Sessions | Format::Plume), text) = &source.lines {
        let told = sessions::told(*format, text)?;
        drop(source);
        let mut finding = each(told, &Doubts::default(), |told| check(told));
        if let Some(Evidence { shown: Shown::Phenomena(_, standing), .. }) = &mut finding.evidence {
            *standing = sessions::timeless(standing.clone());
        }
        return Ok(finding);
    }
    let Parsed { mut told, unnamed, doubts } = transactions::<RwOp<Name, Name>>(source)?;
    let writer = unknown_writer(&told.history, &unnamed);
    if *initial == Scalar::Nil {
        return Ok(unless_written_by(writer.as_deref(), each(told, &doubts, |told| check(told))));
    }
    // No register starts as nil, so nil is a value like any other.
    let nil = Name::new(Scalar::Nil);
    for access in results(&mut told.history).flatten() {
        if let RwOp::Read(_, value @ None) = access {
            *value = Some(nil.clone());
        }
    }
    let finding = each(told, &doubts, |told| starting_at(initial, told, check));
    Ok(unless_written_by(writer.as_deref(), finding))
}

/// Checks for long forks among transactions on write-once registers.
pub(super) fn long_fork(setup: &Setup, source: Source<'_>) -> Result<Finding, Misread> {
    let parsed = parse::<OnRegisters>(&setup.dialect, source, Reading::WORKLOAD)?;
    Ok(explained(parsed, |told| {
        let finding = checked(setup, told, "long fork", long_fork_citing);
        // The checker gives up at a register's second value, which may hide a fork.
        let mut values = FxHashMap::default();
        let vacuous = finding.vacuous
            && results(&mut told.history).flatten().all(|access| match &*access {
                RwOp::Read(_, None) => true,
                RwOp::Read(key, Some(value)) | RwOp::Write(key, value) => {
                    *values.entry(key).or_insert(value) == value
                }
            });
        Finding { vacuous, ..finding }
    }))
}

/// Returns the accesses of each committed transaction.
fn results<Op>(history: &mut History<Op, OnRegisters>) -> impl Iterator<Item = &mut OnRegisters> {
    history.events.iter_mut().filter_map(|event| match &mut event.what {
        What::Ok(accesses) => Some(accesses),
        _ => None,
    })
}

/// Checks registers whose initial value is `initial`. If a transaction also writes that value, a
/// read of it may have seen either the initial state or that write. A violation then counts only if
/// it remains without such reads.
fn starting_at(
    initial: &Scalar,
    told: &ParsedHistory<OnRegisters, OnRegisters>,
    check: impl Fn(&ParsedHistory<OnRegisters, OnRegisters>) -> Finding,
) -> Finding {
    let accesses = told.history.events.iter().flat_map(|event| match &event.what {
        What::Invoke(accesses) | What::Ok(accesses) => &accesses[..],
        _ => &[],
    });
    let rewritten: FxHashSet<&Name> = accesses
        .filter_map(|access| match access {
            RwOp::Write(key, value) if **value == *initial => Some(key),
            _ => None,
        })
        .collect();
    let mut copy = told.clone();
    for access in results(&mut copy.history).flatten() {
        if let RwOp::Read(key, value) = access
            && !rewritten.contains(key)
        {
            value.take_if(|value| **value == *initial);
        }
    }
    let finding = check(&copy);
    if rewritten.is_empty() || !finding.verdict.is_violated() {
        return finding;
    }
    for accesses in results(&mut copy.history) {
        accesses
            .retain(|access| !matches!(access, RwOp::Read(_, Some(seen)) if **seen == *initial));
    }
    match check(&copy) {
        certain if certain.verdict.is_violated() => certain,
        _ => unless(Some("a read of the initial value, which is also written,"), finding),
    }
}

/// Describes a transaction whose outcome and written values are both unknown, if there is one.
fn unknown_writer<M: Micro>(
    history: &History<Of<Vec<M>>, Vec<M>>,
    unnamed: &[Unnamed],
) -> Option<String> {
    let blank = || any_unknown(history, |accesses| accesses.iter().any(M::writes_nil));
    unnamed.first().map(Unnamed::describe).or_else(blank)
}

/// Downgrades a violation to an unknown verdict if the violation is a read of a never-written value
/// and `writer` is set. `writer` describes a transaction that may have written that value.
fn unless_written_by(writer: Option<&str>, finding: Finding) -> Finding {
    let phantom =
        finding.verdict.anomaly().map(|anomaly| anomaly.class == Phenomenon::Phantom.to_string());
    unless(writer.filter(|_| phantom == Some(true)), finding)
}

fn check<M: Micro>(
    criterion: Criterion,
    setup: &Setup,
    told: &ParsedHistory<Vec<M>, Vec<M>>,
    mut analysis: Analysis<'_, Name, Name>,
) -> Finding {
    let budget = setup.options.budget;
    analysis = analysis.within_memory(budget.memory);
    if let Some(steps) = budget.steps {
        analysis = analysis.within(steps);
    }
    let finding = tally(&told.history, Vec::constrained_by);
    if finding.operations == 0 {
        return finding;
    }
    let coverage = analysis.coverage();
    let constrained = coverage.constraining as usize;
    let limit = |verdict: &Verdict| {
        analysis.limit_reached().filter(|_| matches!(verdict, Verdict::Unknown(_)))
    };
    let Criterion::Level(level) = criterion else {
        let (verdict, cited) =
            by_lines(&setup.labels, told, |cite| analysis.satisfies_citing(criterion, cite));
        let method = format!("isolation: an order of {} transactions", coverage.transactions);
        let limit = limit(&verdict);
        // A criterion that is not decided exactly is also unknown if a stronger one is violated.
        let vacuous = constrained == 0
            && limit.is_none()
            && !(matches!(criterion, Criterion::Bracketed(_))
                && analysis.check(Level::STRICT_SERIALIZABLE).is_violated());
        return Finding { limit, verdict, method, constrained, vacuous, cited, ..finding };
    };
    let method = format!(
        "isolation: graph of {} transactions; {} of {} reads could have shown another's write",
        coverage.transactions, coverage.constraining, coverage.reads
    );
    let (verdict, evidence) = match analysis.judge(level) {
        Judgement::Holds(_) => (Verdict::Holds, None),
        Judgement::Unknown(reason) => (Verdict::Unknown(format!("{level}: {reason}")), None),
        Judgement::Violated(witnesses) => {
            let verdict = Verdict::Violated(anomaly(level, &witnesses));
            let shown = Shown::Phenomena(witnesses, analysis.quick_standing());
            (verdict, Some(Evidence::new(shown, &told.history, told.lines.clone())))
        }
    };
    let limit = limit(&verdict);
    let vacuous = constrained == 0 && limit.is_none();
    Finding { limit, verdict, method, constrained, evidence, vacuous, ..finding }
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

    fn is_read(&self) -> bool;

    fn writes_nil(&self) -> bool;

    /// Parses a micro-operation from its function, key and value. Returns `None` if they do not
    /// fit.
    fn of(f: &str, key: Name, value: &Value<'_>, name: impl Fn(&Value<'_>) -> Name)
    -> Option<Self>;
}

impl Micro for ListOp<Name, Name> {
    const EXPECTED: &'static str = "a list of [:append k v] and [:r k vs]";

    fn is_read(&self) -> bool {
        matches!(self, Self::Read(..))
    }

    fn writes_nil(&self) -> bool {
        matches!(self, Self::Append(_, value) if **value == Scalar::Nil)
    }

    fn of(
        f: &str,
        key: Name,
        value: &Value<'_>,
        name: impl Fn(&Value<'_>) -> Name,
    ) -> Option<Self> {
        Some(match (f, value) {
            ("append", value) => Self::Append(key, name(value)),
            ("r" | "read", Value::Nil) => Self::Read(key, None),
            ("r" | "read", Value::List(list)) => {
                Self::Read(key, Some(list.iter().map(name).collect()))
            }
            _ => return None,
        })
    }
}

impl Micro for RwOp<Name, Name> {
    const EXPECTED: &'static str = "a list of [:w k v] and [:r k v]";

    fn is_read(&self) -> bool {
        matches!(self, Self::Read(..))
    }

    fn writes_nil(&self) -> bool {
        matches!(self, Self::Write(_, value) if **value == Scalar::Nil)
    }

    fn of(
        f: &str,
        key: Name,
        value: &Value<'_>,
        name: impl Fn(&Value<'_>) -> Name,
    ) -> Option<Self> {
        Some(match (f, value) {
            ("w" | "write", value) => Self::Write(key, name(value)),
            ("r" | "read", Value::Nil) => Self::Read(key, None),
            ("r" | "read", value) => Self::Read(key, Some(name(value))),
            _ => return None,
        })
    }
}

type OnRegisters = Vec<RwOp<Name, Name>>;

/// Parses the transactions of a source.
fn transactions<M: Micro>(source: Source<'_>) -> Result<Parsed<Vec<M>, Vec<M>>, Misread> {
    let names = Names::default();
    parse_with(
        source,
        Reading::default(),
        |recorded, value| transaction(recorded, value, &names),
        |_, recorded, value| committed(recorded, value, &names),
    )
}

/// Parses the micro-operations of a transaction. In elle-cli's files, the function may be `read` or
/// `write` instead of `txn`.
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
        let (f, key, value) = micro_operation(recorded, micro).ok_or_else(wrong)?;
        let key = names.of(key.canonical());
        M::of(f, key, value, |value| names.of(value.canonical())).ok_or_else(wrong)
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

/// Converts each value with `one`, into a vector of exact capacity. Collecting into a `Result`
/// would over-allocate, and waste about a third of the memory.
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

    fn constrained_by(&self, ret: &Self) -> bool {
        ret.iter().any(M::is_read)
    }
}
