//! Parses the operations of linearizable sets, and of Jepsen's grow-only set.

use super::any::{Known as _, Sayings};
use super::linearized::objects;
use super::source::{Of, Source, told};
use super::{Dialect, Opinion, Recording, Terms, scalar};
use checkers::delivery;
use checkers::models::{ListedSet, ListedSetOp, ListedSetRet, Set, SetOp, SetRet};
use history::recorded::{Kind, Misread, Problem, Recorded};
use history::value::{Scalar, Value};
use history::{Answer, Event, History, Told, What};

type Op = ListedSetOp<Scalar>;
type Ret = ListedSetRet<Scalar>;

/// Checks lines against the set model. If no operation lists the set, each element is independent.
pub(super) fn judge_lines(terms: &Terms, source: Source<'_>) -> Result<Opinion, Misread> {
    let told = told::<Op>(&terms.dialect, source, true)?;
    let lists =
        |event: &Event<Of<Op>, Ret>| matches!(&event.what, What::Invoke(of) if of.op == Op::List);
    if told.history.events.iter().any(lists) {
        return Ok(objects(terms, ListedSet::new(), told, Sayings::of::<ListedSet<Scalar>>()));
    }
    let Told { history, lines } = told;
    let events = history.events.into_iter().filter_map(|event| {
        let Event { at, op, actor, process, call, what } = event;
        let what = match what {
            What::Invoke(Of { object, op: Op::One(op) }) => What::Invoke(Of { object, op }),
            What::Ok(Ret::One(ret)) => What::Ok(ret),
            What::Fail(why) => What::Fail(why),
            What::Info => What::Info,
            What::Invoke(_) | What::Ok(_) => return None,
        };
        Some(Event { at, op, actor, process, call, what })
    });
    let history = History { events: events.collect() };
    let constrained_by = |_: &_, ret: &_| Set::<Scalar>::answered(ret) != Some(&SetRet::Done);
    let sayings = Sayings { constrained_by, ..Sayings::NONE };
    Ok(objects(terms, Set::new(), Told { history, lines }, sayings))
}

impl Recording for Op {
    type Ret = Ret;

    fn is_keyed(_: &Recorded<'_>) -> bool {
        true
    }

    fn takes_value(f: &str) -> bool {
        f != "read"
    }

    fn asked(recorded: &Recorded<'_>, value: &Value<'_>) -> Result<Self, Problem> {
        match &*recorded.f {
            "read" => Ok(Self::List),
            "add" => Ok(Self::One(SetOp::Add(scalar(recorded, value)?))),
            "remove" => Ok(Self::One(SetOp::Remove(scalar(recorded, value)?))),
            "contains" => Ok(Self::One(SetOp::Contains(scalar(recorded, value)?))),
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
            (Self::List, _, Value::Nil) => Answer::Nothing,
            (Self::List, ..) => {
                Answer::Ok(Ret::Members(elements(recorded, value)?.into_iter().collect()))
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
    let all = value.elements().ok_or_else(|| Problem::shape(recorded, "a set or a list"))?;
    all.iter().map(|value| scalar(recorded, value)).collect()
}

impl Recording for delivery::SetOp<Scalar> {
    type Ret = delivery::SetRet<Scalar>;

    fn is_keyed(_: &Recorded<'_>) -> bool {
        true
    }

    fn takes_value(f: &str) -> bool {
        f != "read"
    }

    fn asked(recorded: &Recorded<'_>, value: &Value<'_>) -> Result<Self, Problem> {
        match &*recorded.f {
            "read" => Ok(Self::Read),
            // The causal-reverse workload calls this `write`.
            "add" | "write" => Ok(Self::Add(scalar(recorded, value)?)),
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
            (Self::Read, _, Value::Nil) => Answer::Nothing,
            (Self::Read, ..) => Answer::Ok(delivery::SetRet::Elements(elements(recorded, value)?)),
        })
    }

    fn constrained_by(&self, _: &Self::Ret) -> bool {
        matches!(self, Self::Read)
    }
}
