//! Parses the operations of linearizable sets, and of Jepsen's grow-only set.

use super::any::{Known as _, Sayings};
use super::linearized::{objects, with_unnamed};
use super::members::{MemberOp, Members};
use super::parse::{Doubts, Of, Parsed, Reading, parse};
use super::rules::{checked, explained};
use super::source::{Occurrences, Source};
use super::unnamed::{Unnamed, insert};
use super::{Dialect, Finding, Recording, Setup, tally};
use checkers::Verdict;
use checkers::delivery::{self, SetTally};
use checkers::models::{ListedSetOp, ListedSetRet, Set, SetOp, SetRet};
use history::recorded::{Kind, Misread, Problem, Recorded};
use history::value::{Scalar, Value};
use history::{Answer, Event, History, Outcome, ParsedHistory, What};
use rustc_hash::FxHashSet;

type Op = ListedSetOp<Scalar>;
type Ret = ListedSetRet<Scalar>;

const EMPTY: &str = "the empty set";

/// Checks lines against the set model.
pub(super) fn linearizable(setup: &Setup, source: Source<'_>) -> Result<Finding, Misread> {
    let parsed = parse::<Op>(&setup.dialect, source, Reading::MODEL)?;
    let exact = |told: ParsedHistory<Of<Op>, Ret>, doubts: &Doubts| {
        let lists =
            |event: &Event<_, _>| matches!(event.what, What::Invoke(Of { op: Op::List, .. }));
        match told.history.events.iter().any(lists) {
            true => as_one_object(setup, told, &[], doubts),
            false => by_element(setup, told, doubts),
        }
    };
    let symbolic = |Parsed { told, unnamed, doubts }| as_one_object(setup, told, &unnamed, &doubts);
    Ok(with_unnamed(setup, parsed, exact, symbolic))
}

/// Checks each element independently, for a history that never reads the whole set.
fn by_element(setup: &Setup, told: ParsedHistory<Of<Op>, Ret>, doubts: &Doubts) -> Finding {
    let ParsedHistory { history, lines } = told;
    let history = history.map(
        |Of { object, op }| match op {
            Op::One(op) => Of { object, op },
            Op::List => unreachable!("the caller found no such operation"),
        },
        |ret| if let Ret::One(ret) = ret { ret } else { SetRet::Done },
    );
    let constrained_by = |_: &_, ret: &_| Set::<Scalar>::answered(ret) != Some(&SetRet::Done);
    let sayings = Sayings { constrained_by, ..Sayings::NONE };
    objects(setup, Set::new(), ParsedHistory { history, lines }, doubts, sayings)
}

/// Checks a history against [`Members`].
fn as_one_object(
    setup: &Setup,
    ParsedHistory { history, lines }: ParsedHistory<Of<Op>, Ret>,
    unnamed: &[Unnamed],
    doubts: &Doubts,
) -> Finding {
    let counts = tally(&history, |of, ret| of.op.constrained_by(ret));
    let asks = |event: &Event<Of<Op>, Ret>| {
        matches!(event.what, What::Invoke(Of { op: Op::List | Op::One(SetOp::Contains(_)), .. }))
    };
    let vacuous = counts.constrained == 0 && history.events.iter().any(asks);
    let mut added = FxHashSet::default();
    let grows =
        history.operations().iter().all(|operation| match (&operation.op.op, &operation.outcome) {
            (Op::List, _) | (_, Outcome::Fail) => true,
            (_, Outcome::Ok(Ret::One(SetRet::No))) => false,
            (Op::One(SetOp::Add(element)), _) => added.insert((&operation.op.object, element)),
            (Op::One(_), _) => false,
        });
    let tokens = !unnamed.is_empty() || !grows && counts.unknown > 0;
    let mentioned = history.events.iter().flat_map(|event| {
        let (one, many) = match &event.what {
            What::Invoke(Of { op: Op::One(op), .. }) => {
                let (SetOp::Add(one) | SetOp::Remove(one) | SetOp::Contains(one)) = op;
                (Some(one), None)
            }
            What::Ok(Ret::Members(many)) => (None, Some(many)),
            _ => (None, None),
        };
        one.into_iter().chain(many.into_iter().flatten())
    });
    let model = Members::new(mentioned, tokens);
    let history =
        history.map(|Of { object, op }| Of { object, op: MemberOp::Known(op) }, |result| result);
    let any = unnamed.iter().map(|one| match &*one.line.f {
        "contains" => None,
        f => Some(MemberOp::Token(f == "add", None)),
    });
    let told = insert(ParsedHistory { history, lines }, unnamed, any.collect());
    let told = if tokens { with_tokens(told) } else { told };
    let finding = objects(setup, model, told, doubts, Sayings::NONE);
    if vacuous && finding.verdict.holds() {
        return counts;
    }
    let Finding { operations, unknown, constrained, latest, .. } = counts;
    Finding { operations, unknown, constrained, latest, ..finding }
}

/// Replaces each addition or removal that has an unknown outcome with a `MemberOp::Token`, which
/// completes right after its invocation.
fn with_tokens(told: ParsedHistory<Of<MemberOp>, Ret>) -> ParsedHistory<Of<MemberOp>, Ret> {
    let open = told
        .history
        .operations()
        .into_iter()
        .map(|operation| matches!(operation.outcome, Outcome::Info));
    let open: Vec<bool> = open.collect();
    let mut events = Vec::with_capacity(told.lines.len());
    for (mut event, line) in told.history.events.into_iter().zip(told.lines) {
        let granted = match &mut event.what {
            What::Info => continue,
            What::Invoke(Of { op, .. }) if open[event.op as usize] => {
                if let MemberOp::Known(Op::One(SetOp::Add(element))) = op {
                    *op = MemberOp::Token(true, Some(element.clone()));
                } else if let MemberOp::Known(Op::One(SetOp::Remove(element))) = op {
                    *op = MemberOp::Token(false, Some(element.clone()));
                }
                matches!(op, MemberOp::Token(..))
            }
            _ => false,
        };
        let done =
            granted.then(|| Event { what: What::Ok(Ret::One(SetRet::Done)), ..event.clone() });
        events.extend([Some(event), done].into_iter().flatten().map(|event| (event, line)));
    }
    let (events, lines) = events.into_iter().unzip();
    ParsedHistory { history: History { events }, lines }
}

type Growing = delivery::SetOp<Scalar>;

/// Checks that the last read contains every element that was acknowledged or read before that read
/// began. With `repeats`, a read may list an element twice.
pub(super) fn last_read(
    setup: &Setup,
    source: Source<'_>,
    repeats: bool,
) -> Result<Finding, Misread> {
    let notes = source.assumptions.clone();
    let mut parsed = parse::<Growing>(&setup.dialect, source, Reading::WORKLOAD)?;
    let mut repeated = Occurrences::default();
    for (event, line) in parsed.told.history.events.iter_mut().zip(&parsed.told.lines) {
        if let (true, What::Ok(delivery::SetRet::Elements(elements))) = (repeats, &mut event.what) {
            let count = elements.len();
            elements.sort_unstable();
            elements.dedup();
            if elements.len() < count {
                repeated.add(*line as usize);
            }
        }
    }
    repeated.note(&notes, "read", |some| format!("an element may be listed twice, as in {some}"));
    Ok(explained(parsed, |told| growing(setup, told)))
}

/// Checks one grow-only set, and counts its stable, lost, stale and never-read elements.
fn growing(setup: &Setup, told: &ParsedHistory<Growing, delivery::SetRet<Scalar>>) -> Finding {
    let SetTally { stable, lost, stale, never_read } = SetTally::of(&told.history);
    let method = format!(
        "delivery: of the elements, {} are stable ({} of them were missing from a read), {} are \
         lost, {} were never read",
        stable.len(),
        stale.len(),
        lost.len(),
        never_read.len()
    );
    checked(setup, told, &method, |history, cite| {
        match delivery::Set::default().check_citing(history, cite) {
            Verdict::Holds if stable.is_empty() => {
                Verdict::Unknown("delivery: no element was ever read".to_owned())
            }
            verdict => verdict,
        }
    })
}

impl Recording for Op {
    type Ret = Ret;

    const NIL: &'static str = EMPTY;

    fn is_keyed(_: &Recorded<'_>) -> bool {
        true
    }

    fn takes_value(f: &str) -> bool {
        f != "read"
    }

    fn asked(recorded: &Recorded<'_>, value: &Value<'_>) -> Result<Self, Problem> {
        match &*recorded.f {
            "read" => Ok(Self::List),
            "add" => Ok(Self::One(SetOp::Add(value.canonical()))),
            "remove" => Ok(Self::One(SetOp::Remove(value.canonical()))),
            "contains" => Ok(Self::One(SetOp::Contains(value.canonical()))),
            _ => Err(Problem::function(recorded, "add, remove, contains or read")),
        }
    }

    fn answer(
        &self,
        _: &Dialect,
        recorded: &Recorded<'_>,
        value: &Value<'_>,
    ) -> Result<Answer<Ret>, Problem> {
        let one = |ret| Answer::Ok(Ret::One(ret));
        Ok(match (self, recorded.kind, value) {
            (_, Kind::Fail, _) => Answer::Fail,
            (Self::List, ..) => {
                Answer::Ok(Ret::Members(elements(recorded, value)?.into_iter().collect()))
            }
            // If the element is a boolean, a boolean result may just echo the element, so the
            // result is ignored.
            (Self::One(SetOp::Add(Scalar::Bool(_)) | SetOp::Remove(Scalar::Bool(_))), ..) => {
                one(SetRet::Done)
            }
            (Self::One(_), _, Value::Bool(true)) => one(SetRet::Yes),
            (Self::One(_), _, Value::Bool(false)) => one(SetRet::No),
            (Self::One(SetOp::Contains(_)), _, Value::Nil) => Answer::Nothing,
            (Self::One(SetOp::Contains(_)), ..) => {
                return Err(Problem::shape(recorded, "true or false"));
            }
            (Self::One(_), ..) => one(SetRet::Done),
        })
    }

    fn puts(&self) -> Option<&Scalar> {
        if let Self::One(SetOp::Add(value)) = self { Some(value) } else { None }
    }

    fn saw<'r>(&self, ret: &'r Ret) -> Vec<&'r Scalar> {
        if let Ret::Members(members) = ret { members.iter().collect() } else { Vec::new() }
    }

    fn constrained_by(&self, ret: &Ret) -> bool {
        *ret != Ret::One(SetRet::Done)
    }
}

fn elements(recorded: &Recorded<'_>, value: &Value<'_>) -> Result<Vec<Scalar>, Problem> {
    let all = value.elements().or((*value == Value::Nil).then_some(&[]));
    let all = all.ok_or_else(|| Problem::shape(recorded, "a set or a list"))?;
    Ok(all.iter().map(Value::canonical).collect())
}

impl Recording for delivery::SetOp<Scalar> {
    type Ret = delivery::SetRet<Scalar>;

    const NIL: &'static str = EMPTY;

    fn is_keyed(_: &Recorded<'_>) -> bool {
        true
    }

    fn takes_value(f: &str) -> bool {
        matches!(f, "add" | "write" | "broadcast")
    }

    fn asked(recorded: &Recorded<'_>, value: &Value<'_>) -> Result<Self, Problem> {
        match &*recorded.f {
            "read" | "final-read" => Ok(Self::Read),
            // The causal-reverse workload calls an addition `write`, and Maelstrom calls it
            // `broadcast`.
            "add" | "write" | "broadcast" => Ok(Self::Add(value.canonical())),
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
            (Self::Add(_), ..) => Answer::Ok(delivery::SetRet::Done),
            (Self::Read, ..) => Answer::Ok(delivery::SetRet::Elements(elements(recorded, value)?)),
        })
    }

    fn puts(&self) -> Option<&Scalar> {
        if let Self::Add(value) = self { Some(value) } else { None }
    }

    fn saw<'r>(&self, ret: &'r Self::Ret) -> Vec<&'r Scalar> {
        if let delivery::SetRet::Elements(all) = ret { all.iter().collect() } else { Vec::new() }
    }

    fn constrained_by(&self, _: &Self::Ret) -> bool {
        matches!(self, Self::Read)
    }
}
