//! Checks a history against a model, and reports the verdict and how far the check got.

use super::any::{AnyModel, AnyOp, AnyRet, Known, Sayings};
use super::doubts::{across_ties, unless};
use super::parse::{Doubts, Of, Parsed, Reading, parse};
use super::source::Source;
use super::symbolic::{Arg, Open, Symbolic};
use super::unnamed::{Unnamed, assign, insert};
use super::{Evidence, Finding, Recording, Setup, Shown, tally};
use checkers::{Cite, Method, Model, Options, PartReport, Report, Verdict, check_citing};
use history::recorded::Misread;
use history::value::Scalar;
use history::{Event, History, Outcome, ParsedHistory, What};
use std::collections::BTreeMap;

/// A type-erased history of the objects of one model.
type Asked = History<Of<AnyOp>, AnyRet>;

/// Parses a history and checks it against a model whose operations never have an unknown argument.
pub(super) fn object<M: Known<Op: Recording<Ret = M::Ret>>>(
    setup: &Setup,
    source: Source<'_>,
    model: M,
) -> Result<Finding, Misread> {
    let Parsed { told, doubts, .. } = parse::<M::Op>(&setup.dialect, source, Reading::MODEL)?;
    Ok(objects(setup, model, told, &doubts, Sayings::of::<M>()))
}

/// Parses a history and checks it against a model whose operations may have an unknown argument.
/// Such arguments are treated as symbolic values.
pub(super) fn open<M>(setup: &Setup, source: Source<'_>, model: M) -> Result<Finding, Misread>
where
    M: Known<Op: Recording<Ret = M::Ret> + Clone, Ret: Clone> + Symbolic + Clone,
    Open<M>: Known<Op = Arg<M::Op>, Ret = M::Ret>,
{
    Ok(open_parsed(setup, model, parse(&setup.dialect, source, Reading::MODEL)?))
}

/// Like [`open`], for a history that is already parsed.
pub(super) fn open_parsed<M>(setup: &Setup, model: M, parsed: Parsed<M::Op, M::Ret>) -> Finding
where
    M: Known<Op: Recording<Ret = M::Ret> + Clone, Ret: Clone> + Symbolic + Clone,
    Open<M>: Known<Op = Arg<M::Op>, Ret = M::Ret>,
{
    let exact =
        |told, doubts: &Doubts| objects(setup, model.clone(), told, doubts, Sayings::of::<M>());
    with_unnamed(setup, parsed, exact, |parsed| symbolically(setup, model.clone(), parsed))
}

/// Checks a history that may have `Unnamed` operations, whose argument and outcome are both
/// unknown. First runs `exact` with the likeliest arguments filled in, so that the fast algorithms
/// can prove the history valid. If that fails, runs `symbolic`, which considers all possible
/// arguments.
pub(super) fn with_unnamed<Op: Recording<Ret: Clone> + Clone>(
    setup: &Setup,
    mut parsed: Parsed<Op, Op::Ret>,
    exact: impl FnOnce(ParsedHistory<Of<Op>, Op::Ret>, &Doubts) -> Finding,
    symbolic: impl FnOnce(Parsed<Op, Op::Ret>) -> Finding,
) -> Finding {
    if parsed.unnamed.is_empty() {
        return exact(parsed.told, &parsed.doubts);
    }
    let stray = parsed.unnamed.iter().find(|one| one.object.is_none());
    parsed.doubts.omitted = stray.map(Unnamed::describe);
    let all = tally(&parsed.told.history, |_, _| false);
    let count = parsed.unnamed.len();
    let assignment = assign(&parsed.told.history, &parsed.unnamed, Some(&setup.dialect.initial));
    let likeliest = insert(parsed.told.clone(), &parsed.unnamed, assignment.operations);
    let first = exact(likeliest, &parsed.doubts);
    let finding = match (!first.verdict.holds()).then(|| symbolic(parsed)) {
        Some(second) if !matches!(second.verdict, Verdict::Unknown(_)) => second,
        Some(second) if !assignment.insufficient => second,
        _ => first,
    };
    Finding { operations: all.operations + count, unknown: all.unknown + count, ..finding }
}

/// Checks a history against a model, treating each unknown argument as a symbolic value.
pub(super) fn symbolically<M>(setup: &Setup, model: M, parsed: Parsed<M::Op, M::Ret>) -> Finding
where
    M: Model<Op: Recording<Ret = M::Ret>> + Symbolic,
    Open<M>: Known<Op = Arg<M::Op>, Ret = M::Ret>,
{
    let Parsed { told: ParsedHistory { history, lines }, unnamed, doubts } = parsed;
    let history = history.map(|Of { object, op }| Of { object, op: Arg::Known(op) }, |ret| ret);
    let placeholder = |one: &Unnamed| one.with(&Scalar::Int(0)).or_else(M::any_operation);
    let operations = unnamed.iter().map(|one| placeholder(one).map(Arg::Unknown)).collect();
    let told = insert(ParsedHistory { history, lines }, &unnamed, operations);
    let constrained_by = |op: &AnyOp, ret: &AnyRet| {
        let typed = Open::<M>::asked(op).zip(Open::<M>::answered(ret));
        typed.is_some_and(|(op, ret)| op.op().constrained_by(ret))
    };
    let model = Open(model, setup.dialect.initial.clone());
    objects(setup, model, told, &doubts, Sayings { constrained_by, ..Sayings::NONE })
}

/// Checks a typed history against a model.
pub(super) fn objects<M: Known>(
    setup: &Setup,
    model: M,
    ParsedHistory { history, lines }: ParsedHistory<Of<M::Op>, M::Ret>,
    doubts: &Doubts,
    sayings: Sayings,
) -> Finding {
    let history = history.map(|Of { object, op }| Of { object, op: M::op(op) }, M::ret);
    erased(setup, &model.model(), ParsedHistory { history, lines }, doubts, sayings)
}

fn erased(
    setup: &Setup,
    model: &AnyModel,
    told: ParsedHistory<Of<AnyOp>, AnyRet>,
    doubts: &Doubts,
    sayings: Sayings,
) -> Finding {
    let finding = across_ties(doubts.ties, told, |ParsedHistory { history, lines }| {
        judge(model, setup, history, lines, doubts.queries, sayings)
    });
    unless(doubts.omitted.as_deref(), finding)
}

fn judge(
    model: &AnyModel,
    setup: &Setup,
    history: &Asked,
    lines: &[u32],
    queries: bool,
    sayings: Sayings,
) -> Finding {
    let finding = tally(history, |of, ret| (sayings.constrained_by)(&of.op, ret));
    if !history.events.iter().any(|event| matches!(event.what, What::Ok(_))) {
        return finding;
    }
    let cite = |actor, call| setup.labels.cite_call(actor, call);
    let (mut report, limit) = check_citing(model, history, &setup.options, &cite);
    if let Verdict::Unknown(reason) = &report.verdict {
        report = match beginning(model, history, &setup.options, &cite) {
            // A violation in a prefix is a violation of the whole history.
            Some((begun, _)) if begun.verdict.is_violated() => begun,
            begun => {
                let line = begun.and_then(|(_, events)| lines.get(events.checked_sub(1)?));
                let far = line.map_or("no prefix could be checked either".to_owned(), |line| {
                    format!("the history is valid up to line {line}")
                });
                report.verdict = Verdict::Unknown(format!("{reason}; {far}"));
                report
            }
        };
    }
    // A history of updates alone is linearizable as it stands, as in Knossos. One that also asks
    // questions needs an answer.
    let observes =
        |event: &Event<_, _>| matches!(&event.what, What::Invoke(op) if model.observes(op, None));
    if report.verdict.holds()
        && finding.constrained == 0
        && (queries || history.events.iter().any(observes))
    {
        return finding;
    }
    let mut evidence = report.explanation.map(|explanation| {
        Evidence::new(Shown::NoOrder(Box::new(explanation)), history, lines.to_vec())
    });
    let mut cited = Vec::new();
    if let (Verdict::Violated(anomaly), Some(evidence)) = (&mut report.verdict, &mut evidence)
        && let Some(why) =
            never_there(history, evidence, &setup.dialect.initial, sayings, &mut cited)
        && let Shown::NoOrder(explanation) = &mut evidence.shown
    {
        anomaly.message = format!("{}; {why}", anomaly.message);
        explanation.reason = Some(why);
    }
    let method = methods(&report.parts);
    let limit = limit.filter(|_| matches!(report.verdict, Verdict::Unknown(_)));
    Finding { verdict: report.verdict, method, evidence, limit, vacuous: false, cited, ..finding }
}

/// Explains a read of a value that never existed: no write of it had begun, or all those failed.
/// Adds the lines that the explanation names to `cited`.
fn never_there(
    history: &Asked,
    evidence: &Evidence,
    initial: &Scalar,
    sayings: Sayings,
    cited: &mut Vec<u32>,
) -> Option<String> {
    let Shown::NoOrder(explanation) = &evidence.shown else { return None };
    let operations = history.operations();
    let culprit = operations.get(explanation.culprit.id as usize)?;
    let Outcome::Ok(ret) = culprit.outcome else { return None };
    let saw = (sayings.saw)(&culprit.op.op, ret);
    saw.into_iter().filter(|seen| *seen != initial).find_map(|seen| {
        let object = &culprit.op.object;
        let puts = |of: &Of<AnyOp>| of.object == *object && (sayings.puts)(&of.op) == Some(seen);
        let mut putting = operations.iter().filter(|operation| puts(operation.op)).peekable();
        if putting.peek().is_none() {
            return Some(format!("No operation wrote {seen}"));
        }

        // A read cannot have seen a write that began after its end.
        let mut putting = putting.filter(|write| write.invoked < culprit.completed).peekable();
        if putting.peek().is_none() {
            return Some(format!("No write of {seen} had begun"));
        }
        let failed = putting.peek().map(|operation| operation.id);
        if !putting.all(|operation| matches!(operation.outcome, Outcome::Fail)) {
            return None;
        }
        let (begin, end) = evidence.lines_of(failed?);
        cited.extend([begin].into_iter().chain(end));
        let on = match end {
            Some(end) => format!("lines {begin}..{end}"),
            None => format!("line {begin}"),
        };
        Some(format!("{seen} comes from the operation of {on}, which failed"))
    })
}

/// The step limit for each prefix of a history that was too hard to check as a whole.
const STEPS: u64 = 500_000;

/// Checks shorter and shorter prefixes of a history. Returns the first conclusive report, and the
/// number of events in that prefix.
fn beginning(
    model: &AnyModel,
    history: &Asked,
    options: &Options,
    cite: Cite<'_>,
) -> Option<(Report, usize)> {
    let mut options = options.clone();
    options.budget.steps = Some(STEPS.min(options.budget.steps.unwrap_or(STEPS)));
    let all = history.events.len();
    [all - all / 8, all - all / 4, all / 2, all / 4, all / 8].into_iter().find_map(|events| {
        let begun = History { events: history.events[..events].to_vec() };
        let (report, _) = check_citing(model, &begun, &options, cite);
        (!matches!(report.verdict, Verdict::Unknown(_))).then_some((report, events))
    })
}

/// Describes which algorithms produced the verdicts, and for how many objects each.
fn methods(parts: &[PartReport]) -> String {
    let mut count: BTreeMap<Method, usize> = BTreeMap::new();
    for method in parts.iter().filter_map(|part| part.methods.last()) {
        *count.entry(*method).or_default() += 1;
    }
    let told = count.into_iter().map(|(method, objects)| {
        let method = match method {
            Method::Decision => "the model's own procedure",
            Method::JustInTime => "just-in-time linearization",
            Method::DepthFirst => "depth-first search",
        };
        match (parts.len(), objects) {
            (1, _) => method.to_owned(),
            (_, 1) => format!("{method} (1 object)"),
            _ => format!("{method} ({objects} objects)"),
        }
    });
    format!("linearizable: {}", told.collect::<Vec<_>>().join(", "))
}
