//! Parses the operations of registers, multi-registers and string key-value stores.
//!
//! A read of nil has found its register empty, so "write 1, read nil" is a violation. Knossos skips
//! such a read, and would pass a register that loses its value.
//!
//! A register that starts with another value, such as 0, may not exist until its first write. So a
//! read of nil is skipped there if it is *early*: it began before any completed operation had shown
//! that the register was written.

use super::linearized::{open_parsed, symbolically};
use super::parse::{Of, Reading, parse};
use super::source::{Occurrences, Source};
use super::unnamed::any_unknown;
use super::{Dialect, Finding, Recording, Setup, declined, micro_operation};
use checkers::models::{Access, Accessed, KeyValue, KeyValueOp, KeyValueRet, MultiRegister};
use checkers::models::{Register, RegisterOp, RegisterRet};
use history::recorded::{Assumptions, Kind, Misread, Problem, Recorded};
use history::value::{Scalar, Value};
use history::{Answer, History, Outcome, ParsedHistory, What};
use std::collections::BTreeMap;

/// What a completed operation has done with one register.
struct Use<'a> {
    /// The object of the operation, and the register within that.
    register: [&'a Scalar; 2],
    /// The value that it has read, or `None` for a write.
    read: Option<&'a Scalar>,
}

/// A read of nil that is skipped.
struct EarlyRead {
    /// The index of its completion among the history's events.
    event: usize,
    /// Its position in its transaction.
    access: usize,
}

/// Returns the early reads of nil, and notes that they are skipped. `uses` lists what an operation
/// with a result has done.
fn early_reads<'a, Op, Ret>(
    told: &'a ParsedHistory<Of<Op>, Ret>,
    initial: &Scalar,
    notes: &Assumptions,
    uses: impl Fn(&'a Of<Op>, &'a Ret) -> Vec<Use<'a>>,
) -> Vec<EarlyRead> {
    if *initial == Scalar::Nil {
        return Vec::new();
    }

    // An operation that completes before a read begins was also invoked before it. So this has all
    // that matters to a read by the time that the loop reaches it.
    let mut written_at = BTreeMap::new();
    let mut early = Vec::new();
    let mut skipped = Occurrences::default();
    for operation in told.history.operations() {
        let Outcome::Ok(ret) = operation.outcome else { continue };
        for (access, Use { register, read }) in uses(operation.op, ret).into_iter().enumerate() {
            let written = written_at.entry(register).or_insert(usize::MAX);
            if read == Some(&Scalar::Nil) {
                if operation.invoked < *written {
                    early.push(EarlyRead { event: operation.completed, access });
                    skipped.add(told.lines[operation.completed] as usize);
                }
            } else if read != Some(initial) {
                *written = operation.completed.min(*written);
            }
        }
    }

    skipped.note(notes, "read", |some| format!("nil before the first write: skipped {some}"));
    early
}

/// Checks a register with compare-and-set.
pub(super) fn register(setup: &Setup, source: Source<'_>) -> Result<Finding, Misread> {
    let notes = source.assumptions.clone();
    let pass = source.pass;
    let initial = &setup.dialect.initial;
    let mut parsed = parse::<RegisterOp<Scalar>>(&setup.dialect, source, Reading::MODEL)?;

    let early = early_reads(&parsed.told, initial, &notes, |of, ret| {
        let register = [&of.object, &Scalar::Nil];
        match ret {
            RegisterRet::Value(value) => vec![Use { register, read: Some(value) }],
            RegisterRet::Done => vec![Use { register, read: None }],
            RegisterRet::Refused => Vec::new(),
        }
    });
    for EarlyRead { event, .. } in early {
        parsed.told.history.events[event].what = What::Info;
        pass.results.borrow_mut().remove(&(parsed.told.lines[event] as usize));
    }
    Ok(open_parsed(setup, Register(initial.clone()), parsed))
}

/// Checks transactions over several registers.
pub(super) fn multi_register(setup: &Setup, source: Source<'_>) -> Result<Finding, Misread> {
    let notes = source.assumptions.clone();
    let pass = source.pass;
    let mut parsed = parse::<Accesses>(&setup.dialect, source, Reading::MODEL)?;
    let initial = match &setup.dialect.initial {
        Scalar::Nil if !setup.dialect.has_chosen_initial => {
            notes.note("registers start at 0, as in Knossos; --initial sets another value");
            Scalar::Int(0)
        }
        initial => initial.clone(),
    };

    let early = early_reads(&parsed.told, &initial, &notes, |of, results| {
        let mut uses = Vec::new();
        for (Access::Read(key) | Access::Write(key, _), read) in of.op.iter().zip(results) {
            uses.push(Use { register: [&of.object, key], read: read.as_ref() });
        }
        uses
    });
    let mut skipped_in = BTreeMap::<usize, usize>::new();
    for EarlyRead { event, access } in early {
        let What::Ok(results) = &mut parsed.told.history.events[event].what else { continue };
        results[access] = None;

        // A transaction that consists only of such reads has no result.
        let skipped = skipped_in.entry(event).or_default();
        *skipped += 1;
        if *skipped == results.len() {
            pass.results.borrow_mut().remove(&(parsed.told.lines[event] as usize));
        }
    }

    let model = all(&parsed.told.history, &initial);
    let blank = |access: &Access<_, _>| matches!(access, Access::Write(_, Scalar::Nil));
    if any_unknown(&parsed.told.history, |accesses| accesses.iter().any(blank)).is_some() {
        notes.note("a write of nil with an unknown outcome may have written any value");
        return Ok(symbolically(setup, model, parsed));
    }
    Ok(open_parsed(setup, model, parsed))
}

/// Checks a key-value store of strings.
pub(super) fn key_value(setup: &Setup, source: Source<'_>) -> Result<Finding, Misread> {
    let parsed = parse::<KeyValueOp>(&setup.dialect, source, Reading::MODEL)?;
    // Only the symbolic model supports a non-empty initial string.
    Ok(match text(&setup.dialect.initial).is_empty() {
        true => open_parsed(setup, KeyValue, parsed),
        false => symbolically(setup, KeyValue, parsed),
    })
}

impl Recording for RegisterOp<Scalar> {
    type Ret = RegisterRet<Scalar>;

    fn is_keyed(recorded: &Recorded<'_>) -> bool {
        let Some((_, value)) = recorded.value.pair() else { return false };
        // The two values of a compare-and-set look like a key and a value.
        recorded.f != "cas" || value.pair().is_some()
    }

    fn takes_value(f: &str) -> bool {
        matches!(f, "write" | "cas")
    }

    fn asked(recorded: &Recorded<'_>, value: &Value<'_>) -> Result<Self, Problem> {
        match &*recorded.f {
            "read" => Ok(Self::Read),
            "write" => Ok(Self::Write(value.canonical())),
            "cas" => {
                let expected = "the value that is expected and the new one, [4 2]";
                let (old, new) = value.pair().ok_or_else(|| Problem::shape(recorded, expected))?;
                Ok(Self::CompareAndSet(old.canonical(), new.canonical()))
            }
            _ => Err(Problem::function(recorded, "read, write or cas")),
        }
    }

    fn answer(
        &self,
        dialect: &Dialect,
        recorded: &Recorded<'_>,
        value: &Value<'_>,
    ) -> Result<Answer<RegisterRet<Scalar>>, Problem> {
        let ok = recorded.kind == Kind::Ok;
        let refused = if ok { is_false(value) } else { dialect.refusal_observes };
        Ok(match self {
            Self::CompareAndSet(..) if refused => Answer::Ok(RegisterRet::Refused),
            _ if !ok => Answer::Fail,
            Self::Write(written) if declined(recorded, value, Some(written)) => Answer::Fail,
            Self::CompareAndSet(old, new) if !is_success(value, old, new) => {
                return Err(Problem::shape(recorded, "true, false, or the arguments again"));
            }
            Self::Read => Answer::Ok(RegisterRet::Value(value.canonical())),
            Self::Write(_) | Self::CompareAndSet(..) => Answer::Ok(RegisterRet::Done),
        })
    }

    fn puts(&self) -> Option<&Scalar> {
        match self {
            Self::Write(value) | Self::CompareAndSet(_, value) => Some(value),
            Self::Read => None,
        }
    }

    fn saw<'r>(&self, ret: &'r RegisterRet<Scalar>) -> Vec<&'r Scalar> {
        if let RegisterRet::Value(value) = ret { vec![value] } else { Vec::new() }
    }

    fn constrained_by(&self, _: &RegisterRet<Scalar>) -> bool {
        !matches!(self, Self::Write(_))
    }
}

fn is_false(value: &Value<'_>) -> bool {
    *value == Value::Bool(false)
        || value.word().is_some_and(|word| word.eq_ignore_ascii_case("false"))
}

/// Returns whether the value on a compare-and-set's `:ok` line is consistent with the swap having
/// succeeded.
fn is_success(value: &Value<'_>, old: &Scalar, new: &Scalar) -> bool {
    const WORDS: [&str; 6] = ["ok", "true", "success", "done", "applied", "swapped"];
    match (value, value.pair()) {
        (Value::Nil | Value::Bool(true), _) => true,
        // 0 may stand for `false`.
        (Value::Int(0), _) => false,
        (_, Some((first, second))) if first.canonical() == *old && second.canonical() == *new => {
            true
        }
        _ => {
            let is_word = |word: &str| WORDS.iter().any(|known| known.eq_ignore_ascii_case(word));
            value.name().is_some_and(is_word) || [old, new].contains(&&value.canonical())
        }
    }
}

type Accesses = Vec<Access<Scalar, Scalar>>;

const ACCESSES: &str = "a list of [:read k v] and [:write k v]";

/// Parses one read or write of a transaction. Returns the register, `true` for a write, and the
/// value.
fn access<'r, 'a>(
    recorded: &Recorded<'_>,
    access: &'r Value<'a>,
) -> Result<(Scalar, bool, &'r Value<'a>), Problem> {
    let wrong = || Problem::shape(recorded, ACCESSES);
    let (f, key, value) = micro_operation(recorded, access).ok_or_else(wrong)?;
    let write = match f {
        "r" | "read" => false,
        "w" | "write" => true,
        _ => return Err(wrong()),
    };
    Ok((key.canonical(), write, value))
}

impl Recording for Accesses {
    type Ret = Accessed<Scalar>;

    fn is_keyed(_: &Recorded<'_>) -> bool {
        true
    }

    fn takes_value(_: &str) -> bool {
        true
    }

    fn asked(recorded: &Recorded<'_>, value: &Value<'_>) -> Result<Self, Problem> {
        if !matches!(&*recorded.f, "txn" | "read" | "write") {
            return Err(Problem::function(recorded, "txn"));
        }
        let all = value.list().ok_or_else(|| Problem::shape(recorded, ACCESSES))?;
        let one = |value| {
            let (key, write, value) = access(recorded, value)?;
            Ok(if write { Access::Write(key, value.canonical()) } else { Access::Read(key) })
        };
        all.iter().map(one).collect()
    }

    fn answer(
        &self,
        _: &Dialect,
        recorded: &Recorded<'_>,
        value: &Value<'_>,
    ) -> Result<Answer<Accessed<Scalar>>, Problem> {
        if recorded.kind == Kind::Fail {
            return Ok(Answer::Fail);
        }
        let expected = "what was asked, with what was read";
        let all = value.list().filter(|all| all.len() == self.len());
        let all = all.ok_or_else(|| Problem::shape(recorded, expected))?;
        let one = |(value, asked): (_, &Access<Scalar, Scalar>)| {
            let (key, write, value) = access(recorded, value)?;
            let same = match asked {
                Access::Read(asked) => !write && *asked == key,
                Access::Write(asked, new) => write && *asked == key && *new == value.canonical(),
            };
            if !same {
                return Err(Problem::shape(recorded, expected));
            }
            Ok((!write).then(|| value.canonical()))
        };
        Ok(Answer::Ok(all.iter().zip(self).map(one).collect::<Result<_, _>>()?))
    }

    fn constrained_by(&self, read: &Accessed<Scalar>) -> bool {
        read.iter().any(Option::is_some)
    }
}

/// Returns a model with every register that a history uses.
fn all<Ret>(
    history: &History<Of<Accesses>, Ret>,
    initial: &Scalar,
) -> MultiRegister<Scalar, Scalar> {
    let accesses = history.events.iter().filter_map(|event| match &event.what {
        What::Invoke(of) => Some(&of.op),
        _ => None,
    });
    let key = |access: &Access<Scalar, Scalar>| match access {
        Access::Read(key) | Access::Write(key, _) => key.clone(),
    };
    MultiRegister(accesses.flatten().map(|access| (key(access), initial.clone())).collect())
}

/// Converts a value to a string. Nil is the empty string.
pub(super) fn text(value: &Scalar) -> String {
    match value {
        Scalar::Text(text) | Scalar::Word(text) => text.to_string(),
        Scalar::Nil => String::new(),
        other => other.to_string(),
    }
}

impl Recording for KeyValueOp {
    type Ret = KeyValueRet;

    const OWN_KEYS: bool = true;
    const NIL: &'static str = "that the key is absent";

    fn takes_value(f: &str) -> bool {
        matches!(f, "put" | "write" | "append")
    }

    fn asked(recorded: &Recorded<'_>, value: &Value<'_>) -> Result<Self, Problem> {
        let (key, value) = match &recorded.key {
            Some(key) => (key, value),
            None => value.pair().ok_or_else(|| {
                Problem::shape(recorded, "a :key beside the :value, or [key value]")
            })?,
        };
        let key = text(&key.canonical());
        match &*recorded.f {
            "get" | "read" => Ok(Self::Get(key)),
            "put" | "write" => Ok(Self::Put(key, text(&value.canonical()))),
            "append" => Ok(Self::Append(key, text(&value.canonical()))),
            "delete" => Ok(Self::Put(key, String::new())),
            _ => Err(Problem::function(recorded, "get, put, append or delete")),
        }
    }

    fn answer(
        &self,
        dialect: &Dialect,
        recorded: &Recorded<'_>,
        value: &Value<'_>,
    ) -> Result<Answer<KeyValueRet>, Problem> {
        let (Self::Get(asked) | Self::Put(asked, _) | Self::Append(asked, _)) = self;
        let value = match (&recorded.key, value.pair()) {
            (Some(key), _) | (None, Some((key, _)))
                if recorded.kind == Kind::Ok && text(&key.canonical()) != *asked =>
            {
                return Err(Problem::shape(recorded, "the key of its invocation"));
            }
            (None, Some((_, value))) => value,
            _ => value,
        };
        Ok(match (self, recorded.kind, value) {
            (_, Kind::Fail, _) => Answer::Fail,
            (Self::Get(_), _, Value::Nil) => Answer::Ok(KeyValueRet::Value(text(&dialect.initial))),
            (Self::Get(_), ..) => Answer::Ok(KeyValueRet::Value(text(&value.canonical()))),
            (Self::Put(..) | Self::Append(..), ..) => Answer::Ok(KeyValueRet::Done),
        })
    }

    fn constrained_by(&self, _: &KeyValueRet) -> bool {
        matches!(self, Self::Get(_))
    }
}
