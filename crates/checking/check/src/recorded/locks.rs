//! Parses the operations of locks.

use super::any::Sayings;
use super::linearized::objects;
use super::parse::{Of, Parsed, Reading, parse};
use super::source::Source;
use super::{Dialect, Finding, Recording, Setup, declined, int};
use checkers::models::{FencedOp, FencedRet, MutexOp, MutexRet, ReentrantFencedMutex};
use history::recorded::{Misread, Problem, Process, Recorded};
use history::value::Value;
use history::{Answer, ParsedHistory};
use rustc_hash::FxBuildHasher;
use std::hash::BuildHasher;

/// Returns the owner on whose behalf a line acts: the `:client` in its value, as in Jepsen's
/// Hazelcast test, or else its process. An owner that is a name is hashed to a number.
fn owner(recorded: &Recorded<'_>, value: &Value<'_>) -> Result<u64, Problem> {
    let number = |name: &str| u64::from(FxBuildHasher.hash_one(name) as u32);
    if let Some(client) = value.get("client") {
        return Ok(client.int().map_or_else(|| number(&client.to_string()), |n| n as u64));
    }
    let expected = "a :process of 0 or more, which names the owner";
    match &recorded.process {
        Process::Number(number) => {
            u64::try_from(*number).map_err(|_| Problem::shape(recorded, expected))
        }
        Process::Other(name) => Ok(number(name)),
        Process::Unnamed => Err(Problem::shape(recorded, expected)),
    }
}

impl Recording for MutexOp {
    type Ret = MutexRet;

    fn is_keyed(_: &Recorded<'_>) -> bool {
        true
    }

    fn asked(recorded: &Recorded<'_>, value: &Value<'_>) -> Result<Self, Problem> {
        match &*recorded.f {
            "acquire" => Ok(Self::Acquire(owner(recorded, value)?)),
            "release" => Ok(Self::Release(owner(recorded, value)?)),
            _ => Err(Problem::function(recorded, "acquire or release")),
        }
    }

    fn answer(
        &self,
        _: &Dialect,
        recorded: &Recorded<'_>,
        value: &Value<'_>,
    ) -> Result<Answer<MutexRet>, Problem> {
        Ok(if declined(recorded, value, None) { Answer::Fail } else { Answer::Ok(MutexRet::Done) })
    }
}

/// Parses a fencing token, alone or as the `:fence` of a map.
fn fence(recorded: &Recorded<'_>, value: &Value<'_>) -> Result<u64, Problem> {
    let fence = int(recorded, value.get("fence").unwrap_or(value))?;
    u64::try_from(fence).map_err(|_| Problem::shape(recorded, "a fence of 0 or more"))
}

impl Recording for FencedOp {
    type Ret = FencedRet;

    fn is_keyed(_: &Recorded<'_>) -> bool {
        true
    }

    fn asked(recorded: &Recorded<'_>, value: &Value<'_>) -> Result<Self, Problem> {
        let owner = owner(recorded, value)?;
        match &*recorded.f {
            "acquire" => Ok(Self::Acquire { owner }),
            "release" => Ok(Self::Release { owner, fence: fence(recorded, value)? }),
            _ => Err(Problem::function(recorded, "acquire or release")),
        }
    }

    fn answer(
        &self,
        _: &Dialect,
        recorded: &Recorded<'_>,
        value: &Value<'_>,
    ) -> Result<Answer<FencedRet>, Problem> {
        Ok(match self {
            _ if declined(recorded, value, None) => Answer::Fail,
            Self::Acquire { .. } => Answer::Ok(FencedRet::Granted(fence(recorded, value)?)),
            Self::Release { .. } => Answer::Ok(FencedRet::Released),
        })
    }
}

/// A lock operation whose result may or may not have a fencing token.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct MayFence(MutexOp);

impl Recording for MayFence {
    type Ret = FencedRet;

    fn is_keyed(_: &Recorded<'_>) -> bool {
        true
    }

    fn asked(recorded: &Recorded<'_>, value: &Value<'_>) -> Result<Self, Problem> {
        MutexOp::asked(recorded, value).map(Self)
    }

    fn answer(
        &self,
        _: &Dialect,
        recorded: &Recorded<'_>,
        value: &Value<'_>,
    ) -> Result<Answer<FencedRet>, Problem> {
        let fenced = *value != Value::Nil && value.get("fence") != Some(&Value::Nil);
        Ok(match self.0 {
            _ if declined(recorded, value, None) => Answer::Fail,
            MutexOp::Acquire(_) if fenced => {
                Answer::Ok(FencedRet::Granted(fence(recorded, value)?))
            }
            MutexOp::Acquire(_) => Answer::Ok(FencedRet::Granted(0)),
            MutexOp::Release(_) => Answer::Ok(FencedRet::Released),
        })
    }
}

/// Checks a history against a reentrant lock: the holder may acquire the lock a second time, and
/// then gets the same fencing token.
pub(super) fn reentrant_fenced(setup: &Setup, source: Source<'_>) -> Result<Finding, Misread> {
    let Parsed { told: ParsedHistory { history, lines }, doubts, .. } =
        parse::<MayFence>(&setup.dialect, source, Reading::MODEL)?;
    let history = history.map(|Of { object, op }| Of { object, op: op.0 }, |ret| ret);
    let model = ReentrantFencedMutex::default();
    Ok(objects(setup, model, ParsedHistory { history, lines }, &doubts, Sayings::NONE))
}
