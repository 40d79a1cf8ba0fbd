//! Checks recorded histories. This module names the models and checkers, and parses their
//! operations from untyped lines.
//!
//! ```
//! use check::recorded::{Terms, model};
//! use history::recorded::{Format, read};
//!
//! let text = "\
//!     {:process 0, :type :invoke, :f :write, :value 4}
//!     {:process 0, :type :ok, :f :write, :value 4}
//!     {:process 1, :type :invoke, :f :read, :value nil}
//!     {:process 1, :type :ok, :f :read, :value 3}";
//! let model = model("cas-register").unwrap();
//! let opinion = model.judge(&Terms::of(Format::Edn), read(Format::Edn, text)).unwrap();
//! assert!(opinion.verdict.is_violated());
//! ```
//!
//! To add a model, implement [`Recording`] for its operations, and add an entry to [`MODELS`].

mod any;
mod counters;
mod linearized;
mod locks;
mod names;
mod queues;
mod registers;
mod rules;
mod sessions;
mod sets;
mod settle;
mod source;
mod transactions;
mod workloads;

use checkers::conservation::{Bank, counter};
use checkers::delivery::{TotalQueue, causal_reverse};
use checkers::isolation::{Guarantee, Level, Standing, Witness, long_fork};
use checkers::models::{Counter, FencedMutex, FetchAndAdd, KeyValue, Log, Mutex};
use checkers::models::{Queue, ReentrantMutex, Register, Stack, UnownedMutex};
use checkers::{Explanation, Options, Verdict, delivery};
use history::recorded::{Format, Misread, Problem, Recorded, read};
use history::value::{Scalar, Value};
use history::{Answer, History, Outcome, What};
use linearized::object;
use rules::{banks, rule};
use source::{Lines, Source};
use std::borrow::Cow;
use std::cell::Cell;

/// A recording tool's conventions for what its histories leave implicit.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Dialect {
    /// A register's initial value.
    pub initial: Scalar,
    /// Whether a read of nil observed an absent value. Otherwise its result is unknown.
    pub nil_is_absent: bool,
    /// Whether a failed compare-and-set observed a different value. Otherwise it only had no
    /// effect.
    pub refusal_observes: bool,
}

impl Dialect {
    /// Returns the conventions of the tools that write `format`. Registers start as nil, as in
    /// Jepsen. In Jepsen's logs, `nil` means that a key is absent. Elsewhere, as in Knossos' files,
    /// a read of `nil` has an unknown result.
    pub fn of(format: Format) -> Self {
        Self {
            initial: Scalar::Nil,
            nil_is_absent: format == Format::JepsenLog,
            refusal_observes: false,
        }
    }
}

/// An operation type that can be parsed from recorded lines.
///
/// # Examples
///
/// An operation `:next` that returns an integer:
///
/// ```
/// use check::recorded::{Dialect, Recording};
/// use history::Answer;
/// use history::recorded::{Kind, Problem, Recorded};
/// use history::value::Value;
///
/// struct Next;
///
/// impl Recording for Next {
///     type Ret = i64;
///
///     fn asked(line: &Recorded<'_>, _: &Value<'_>) -> Result<Self, Problem> {
///         if line.f == "next" { Ok(Self) } else { Err(Problem::function(line, "next")) }
///     }
///     fn answer(
///         &self,
///         _: &Dialect,
///         line: &Recorded<'_>,
///         value: &Value<'_>,
///     ) -> Result<Answer<i64>, Problem> {
///         Ok(match line.kind {
///             Kind::Fail => Answer::Fail,
///             _ => value.int().map_or(Answer::Nothing, Answer::Ok),
///         })
///     }
/// }
/// ```
pub trait Recording: Sized {
    /// The operation's result.
    type Ret;

    /// Whether `:key` is an argument of the operation. Otherwise a key that repeats names one of
    /// many objects, and unique keys are ignored as request ids.
    const OWN_KEYS: bool = false;

    /// Whether `:drain` expands to dequeues until the queue is empty.
    const DRAINS: bool = false;

    /// Whether `:ok` repeats the whole request as a list, so that the invocation may be empty.
    const RETOLD: bool = false;

    /// Returns whether this line's pair is a `[key value]`, as in Jepsen's independent tests.
    /// Returns `false` if there is only one object, or if a pair would be ambiguous.
    fn is_keyed(_recorded: &Recorded<'_>) -> bool {
        false
    }

    /// Returns whether function `f` takes an argument. If so, an invocation with nil gets its
    /// argument from the completion, because a client may choose it late.
    fn takes_value(_f: &str) -> bool {
        false
    }

    /// Parses an invocation. `value` is the line's value without the object's key.
    ///
    /// # Errors
    ///
    /// If the function is unknown, or the value is invalid for it.
    fn asked(recorded: &Recorded<'_>, value: &Value<'_>) -> Result<Self, Problem>;

    /// Parses the operation's `:ok` or `:fail` line.
    ///
    /// # Errors
    ///
    /// If the value is not a valid result.
    fn answer(
        &self,
        dialect: &Dialect,
        recorded: &Recorded<'_>,
        value: &Value<'_>,
    ) -> Result<Answer<Self::Ret>, Problem>;

    /// Returns the value that this operation writes, if any.
    fn puts(&self) -> Option<&Scalar> {
        None
    }

    /// Returns the values that a result observed.
    fn saw<'r>(&self, _ret: &'r Self::Ret) -> Vec<&'r Scalar> {
        Vec::new()
    }

    /// Returns whether this result is impossible in some state. A history without such a result is
    /// trivially valid, and proves nothing.
    fn constrained_by(&self, _ret: &Self::Ret) -> bool {
        true
    }
}

/// The result of checking a history.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Opinion {
    /// The verdict. A history that constrains nothing is [`Verdict::Unknown`].
    pub verdict: Verdict,
    /// The algorithm that reached the verdict.
    pub method: String,
    /// The number of operations.
    pub operations: usize,
    /// The number of operations with an unknown outcome.
    pub unknown: usize,
    /// The number of operations whose result could have been wrong.
    pub constrained: usize,
    /// Details of the violation, if there are any beyond the verdict's message.
    pub evidence: Option<Evidence>,
}

/// The evidence of a violation, and its position in the file.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Evidence {
    /// The evidence.
    pub shown: Shown,
    /// The line of each event of the history.
    pub lines: Vec<u32>,
    /// Each operation's invocation and completion, as event indices.
    pub events: Vec<(u32, Option<u32>)>,
}

/// The evidence of a violation.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Shown {
    /// Operations that cannot be linearized.
    NoOrder(Box<Explanation>),
    /// Isolation anomalies, and the levels that the history satisfies and violates.
    Phenomena(Vec<Witness>, Standing),
}

impl Evidence {
    fn new<Op, Ret>(shown: Shown, history: &History<Op, Ret>, lines: Vec<u32>) -> Self {
        let mut events: Vec<(u32, Option<u32>)> = Vec::new();
        for (index, event) in (0..).zip(&history.events) {
            match event.what {
                What::Invoke(_) => events.push((index, None)),
                _ => events[event.op as usize].1 = Some(index),
            }
        }
        Self { shown, lines, events }
    }

    /// Returns the line of an event, or 0 if there is no such event.
    pub fn line(&self, event: u32) -> u32 {
        self.lines.get(event as usize).copied().unwrap_or_default()
    }

    /// Returns the lines of an operation's invocation and completion.
    pub fn lines_of(&self, operation: u32) -> (u32, Option<u32>) {
        match self.events.get(operation as usize) {
            Some((begin, end)) => (self.line(*begin), end.map(|end| self.line(end))),
            None => (0, None),
        }
    }
}

/// An iterator over the parsed lines of a history.
pub type Records<'a> = Box<dyn Iterator<Item = Result<Recorded<'a>, Misread>> + 'a>;

/// A named model or checker for recorded histories.
#[derive(Clone, Copy, Debug)]
pub struct Judge {
    /// The name on the command line.
    pub name: &'static str,
    /// A short description, with the functions that it accepts.
    pub about: &'static str,
    judge: fn(&Terms, Source<'_>) -> Result<Opinion, Misread>,
}

/// The settings of a check.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Terms {
    /// The conventions for reading the lines.
    pub dialect: Dialect,
    /// The options of the linearizability checker.
    pub options: Options,
    /// The isolation level that transactions must satisfy.
    pub level: Level,
}

impl Terms {
    /// Returns the defaults for `format`: its dialect, explanations, and strict serializability.
    pub fn of(format: Format) -> Self {
        Self {
            dialect: Dialect::of(format),
            options: Options { explain: true, ..Options::default() },
            level: Level::STRICT_SERIALIZABLE,
        }
    }

    /// Returns a counter's initial value.
    fn number(&self) -> i64 {
        if let Scalar::Int(initial) = self.dialect.initial { initial } else { 0 }
    }
}

impl Judge {
    /// Checks the parsed lines of a history.
    ///
    /// # Errors
    ///
    /// The first invalid line.
    pub fn judge(&self, terms: &Terms, records: Records<'_>) -> Result<Opinion, Misread> {
        let mut wrong = None;
        let lines = records.map_while(|line| line.map_err(|misread| wrong = Some(misread)).ok());
        let lines = Lines::Read(lines.collect());
        // If two lines are invalid, report the earlier one.
        let opinion = noted(lines, |source| (self.judge)(terms, source))?;
        wrong.map_or(Ok(opinion), Err)
    }

    /// Checks a history's text. It is parsed as a stream where possible, and an owned text is freed
    /// before the check begins.
    ///
    /// # Errors
    ///
    /// The first invalid line.
    pub fn judge_text<'a>(
        &self,
        terms: &Terms,
        format: Format,
        text: impl Into<Cow<'a, str>>,
    ) -> Result<Opinion, Misread> {
        noted(Lines::Text(format, text.into()), |source| (self.judge)(terms, source))
    }
}

/// The models for `--model`, which checks linearizability.
pub static MODELS: &[Judge] = &[
    Judge {
        name: "cas-register",
        about: "read, write, cas: a register with compare-and-set",
        judge: |terms, lines| object(terms, lines, |_| Register(terms.dialect.initial.clone())),
    },
    Judge {
        name: "multi-register",
        about: "txn of [:read k v] and [:write k v]: registers that are used together",
        judge: |terms, lines| object(terms, lines, |asked| registers::all(asked, &terms.dialect)),
    },
    Judge {
        name: "kv",
        about: "get, put, append: strings under keys",
        judge: |terms, lines| object(terms, lines, |_| KeyValue),
    },
    Judge {
        name: "counter",
        about: "add, read: a total",
        judge: |terms, lines| object(terms, lines, |_| Counter(terms.number())),
    },
    Judge {
        name: "fetch-and-add",
        about: "fetch-and-add, read: a counter whose additions return the previous total",
        judge: |terms, lines| object(terms, lines, |_| FetchAndAdd(terms.number())),
    },
    Judge {
        name: "mutex",
        about: "acquire, release: a lock that anybody may release",
        judge: |terms, lines| object(terms, lines, |_| UnownedMutex),
    },
    Judge {
        name: "owner-mutex",
        about: "acquire, release: a lock that only its holder may release",
        judge: |terms, lines| object(terms, lines, |_| Mutex),
    },
    Judge {
        name: "reentrant-mutex",
        about: "acquire, release: a lock that its holder may acquire twice",
        judge: |terms, lines| object(terms, lines, |_| ReentrantMutex::default()),
    },
    Judge {
        name: "fenced-mutex",
        about: "acquire, release, with a fence: a lock whose grants have growing numbers",
        judge: |terms, lines| object(terms, lines, |_| FencedMutex),
    },
    Judge {
        name: "reentrant-fenced-mutex",
        about: "acquire, with or without a fence, release: a reentrant lock with fences",
        judge: locks::reentrant_fenced,
    },
    Judge { name: "set", about: "add, remove, contains, read: a set", judge: sets::judge_lines },
    Judge {
        name: "queue",
        about: "enqueue, dequeue (enq, deq; add, remove): first in, first out",
        judge: |terms, lines| object(terms, lines, |_| Queue::<Scalar>::new()),
    },
    Judge {
        name: "stack",
        about: "push, pop: last in, first out",
        judge: |terms, lines| object(terms, lines, |_| Stack::<Scalar>::new()),
    },
    Judge {
        name: "log",
        about: "append, read of an offset: values in the order of their offsets",
        judge: |terms, lines| object(terms, lines, |_| Log::<Scalar>::new()),
    },
];

/// The workload checkers for `--checker`. Each checks only its own invariant.
pub static CHECKERS: &[Judge] = &[
    Judge {
        name: "bank",
        about: "transfer, read: every read of all accounts sees the same sum, none below 0",
        judge: |terms, lines| banks(terms, lines, &Bank::default(), &[]),
    },
    Judge {
        name: "counter",
        about: "add, read: a read lies between what must have been added and what may",
        judge: |terms, lines| {
            rule(terms, lines, "conservation", |history| counter(terms.number(), history))
        },
    },
    Judge {
        name: "set",
        about: "add, read: what was added is in the last read, and nothing else",
        judge: |terms, lines| {
            rule(terms, lines, "delivery", |set| delivery::Set::default().check::<Scalar>(set))
        },
    },
    Judge {
        name: "set-full",
        about: "add, read: the same, and what became of each element",
        judge: workloads::set_full,
    },
    Judge {
        name: "total-queue",
        about: "enqueue, dequeue, drain: what goes in comes out, in whatever order",
        judge: |terms, lines| {
            let check = |queue: &History<_, _>| TotalQueue::default().check::<Scalar>(queue);
            rule(terms, lines, "delivery", check)
        },
    },
    Judge {
        name: "unique-ids",
        about: "generate, or whatever answers with an identifier: none is given twice",
        judge: workloads::identifiers,
    },
    Judge {
        name: "monotonic",
        about: "add, read of rows: values grow with the times that a database gives them",
        judge: workloads::growing,
    },
    Judge {
        name: "causal-reverse",
        about: "write, read: a read that sees a write sees all writes that ended before that one \
             began",
        judge: |terms, lines| rule(terms, lines, "delivery", causal_reverse::<Scalar>),
    },
    Judge {
        name: "long-fork",
        about: "txn, read of [:r k v]: no two readers see two writes in different orders",
        judge: |terms, lines| rule(terms, lines, "long fork", long_fork),
    },
];

/// The kinds of transactions for `--txn`. They are checked against [`Terms::level`].
pub static TXNS: &[Judge] = &[
    Judge {
        name: "list-append",
        about: "[:append k v], [:r k vs]: lists, each of whose values is appended once",
        judge: |terms, lines| transactions::lists(terms, lines),
    },
    Judge {
        name: "rw-register",
        about: "[:w k v], [:r k v]: registers, each of whose values is written once",
        judge: |terms, lines| transactions::registers(terms, lines),
    },
];

/// Looks up a kind of transactions by name.
pub fn txn(name: &str) -> Option<&'static Judge> {
    TXNS.iter().find(|txn| txn.name == name)
}

/// Looks up a model by name.
pub fn model(name: &str) -> Option<&'static Judge> {
    MODELS.iter().find(|model| model.name == name)
}

/// Looks up a workload checker by name.
pub fn checker(name: &str) -> Option<&'static Judge> {
    CHECKERS.iter().find(|checker| checker.name == name)
}

/// The number of lines that [`readers`] examines.
const FIRST_LINES: usize = 64;

/// Returns the flags of all models and checkers that can parse the start of a history.
pub fn readers(format: Format, text: &str) -> Vec<String> {
    let mut terms = Terms::of(format);
    // Only parsing matters here, so skip the search.
    terms.options.budget.steps = Some(0);
    let all = [("--model", MODELS), ("--txn", TXNS), ("--checker", CHECKERS)];
    let all = all.into_iter().flat_map(|(flag, judges)| judges.iter().map(move |it| (flag, it)));
    let lines = || Box::new(read(format, text).take(FIRST_LINES));
    let mut readers: Vec<_> =
        all.filter(|(_, judge)| judge.judge(&terms, lines()).is_ok()).collect();
    if readers.len() > 1 {
        // `unique-ids` accepts any result, so it would always match.
        readers.retain(|(_, judge)| judge.name != "unique-ids");
    }
    readers.into_iter().map(|(flag, judge)| format!("{flag} {}", judge.name)).collect()
}

/// Runs the `bank` checker with a total and a minimum balance. `accounts` lists all accounts, or is
/// empty to use those that are read.
///
/// # Errors
///
/// The first invalid line.
pub fn bank<'a>(
    bank: &Bank,
    accounts: &[Scalar],
    terms: &Terms,
    format: Format,
    text: impl Into<Cow<'a, str>>,
) -> Result<Opinion, Misread> {
    noted(Lines::Text(format, text.into()), |source| banks(terms, source, bank, accounts))
}

/// Checks list or register transactions against a guarantee that is weaker than an isolation level.
///
/// # Errors
///
/// The first invalid line.
pub fn guarantee<'a>(
    txn: &Judge,
    guarantee: Guarantee,
    format: Format,
    text: impl Into<Cow<'a, str>>,
) -> Result<Opinion, Misread> {
    let lists = txn.name == "list-append";
    let judge = |source: Source<'_>| transactions::guaranteed(lists, guarantee, source);
    noted(Lines::Text(format, text.into()), judge)
}

/// Runs `judge`, and appends any note on how the lines were interpreted to the result's method.
fn noted(
    lines: Lines<'_>,
    judge: impl FnOnce(Source<'_>) -> Result<Opinion, Misread>,
) -> Result<Opinion, Misread> {
    let note = Cell::new(None);
    let mut opinion = judge(Source { lines, note: &note })?;
    if let Some(note) = note.get() {
        opinion.method.push_str("; ");
        opinion.method.push_str(note);
    }
    Ok(opinion)
}

/// Counts a history's operations. The verdict is the one for a history with nothing to check.
fn tally<Op, Ret>(
    history: &History<Op, Ret>,
    constrained_by: impl Fn(&Op, &Ret) -> bool,
) -> Opinion {
    let (mut operations, mut unknown, mut constrained) = (0, 0, 0);
    for operation in history.operations() {
        operations += 1;
        match operation.outcome {
            Outcome::Info => unknown += 1,
            Outcome::Ok(ret) if constrained_by(operation.op, ret) => constrained += 1,
            Outcome::Ok(_) | Outcome::Fail => {}
        }
    }
    let verdict = Verdict::Unknown(match operations {
        0 => "the history is empty: it has no operation".to_owned(),
        _ => format!(
            "nothing in this history can be wrong: of its {operations} operations none completed \
             with an answer that depends on another"
        ),
    });
    let method = "counting what could be wrong".to_owned();
    Opinion { verdict, method, operations, unknown, constrained, evidence: None }
}

/// Parses a value that is not a collection.
fn scalar(recorded: &Recorded<'_>, value: &Value<'_>) -> Result<Scalar, Problem> {
    let expected = "a single value, not a collection";
    value.scalar().ok_or_else(|| Problem::shape(recorded, expected))
}

/// Parses an integer.
fn int(recorded: &Recorded<'_>, value: &Value<'_>) -> Result<i64, Problem> {
    value.int().ok_or_else(|| Problem::shape(recorded, "an integer"))
}
