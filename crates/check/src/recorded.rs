//! Recorded histories judged: the names of models and checkers, and how each reads its operations
//! out of untyped lines.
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
//! A model joins with two things: [`Recording`] for its operations, and a line in [`MODELS`].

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

/// What a recording system means by what its lines do not say.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Dialect {
    /// What a register holds before anybody writes.
    pub initial: Scalar,
    /// Whether a read of nil saw that there is no value; otherwise what it saw is not known.
    pub nil_is_absent: bool,
    /// Whether a compare-and-set that failed has found another value; otherwise nothing is known
    /// but that it had no effect.
    pub refusal_observes: bool,
}

impl Dialect {
    /// As the systems that write this format mean it: nothing is written at first, as in Jepsen's
    /// registers. Its logs say `nil` for a key that is absent; elsewhere, as in Knossos' files, a
    /// read of `nil` saw a value that is not known.
    pub fn of(format: Format) -> Self {
        Self {
            initial: Scalar::Nil,
            nil_is_absent: format == Format::JepsenLog,
            refusal_observes: false,
        }
    }
}

/// An operation that recorded lines tell of.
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
    /// What is answered to it.
    type Ret;

    /// Whether `:key` is a part of what is asked. Elsewhere it names one of many objects, if it
    /// comes again, or is the id of a request or the like.
    const OWN_KEYS: bool = false;

    /// Whether `:drain` stands for as many dequeues as it takes.
    const DRAINS: bool = false;

    /// Whether `:ok` tells again all that was asked, in a list, so that its invocation may as well
    /// be empty.
    const RETOLD: bool = false;

    /// Whether the value of this line, a pair, is that of a key and the value proper, as Jepsen's
    /// independent tests have it; `false` where there is one object, or a pair would be ambiguous.
    fn is_keyed(_recorded: &Recorded<'_>) -> bool {
        false
    }

    /// Whether this function is asked with a value, so that an invocation of nil has not said it
    /// yet: a client may choose it later, and tell when it is answered.
    fn takes_value(_f: &str) -> bool {
        false
    }

    /// What an invocation asks. Its value stands beside it, freed from the key.
    ///
    /// # Errors
    ///
    /// A function that nobody knows here, or a value that this function cannot have.
    fn asked(recorded: &Recorded<'_>, value: &Value<'_>) -> Result<Self, Problem>;

    /// What its `:ok` or `:fail` tells.
    ///
    /// # Errors
    ///
    /// A value that the answer cannot have.
    fn answer(
        &self,
        dialect: &Dialect,
        recorded: &Recorded<'_>,
        value: &Value<'_>,
    ) -> Result<Answer<Self::Ret>, Problem>;

    /// The value that it puts into its object, if it is one.
    fn puts(&self) -> Option<&Scalar> {
        None
    }

    /// The values that an answer says were there.
    fn saw<'r>(&self, _ret: &'r Self::Ret) -> Vec<&'r Scalar> {
        Vec::new()
    }

    /// Whether such an answer is impossible in some state. A history without one of these proves
    /// nothing by being explained.
    fn constrained_by(&self, _ret: &Self::Ret) -> bool {
        true
    }
}

/// What a judge says of a history.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Opinion {
    /// The verdict. A history that constrains nothing is [`Verdict::Unknown`].
    pub verdict: Verdict,
    /// How it was found.
    pub method: String,
    /// How many operations there are.
    pub operations: usize,
    /// How many of them have an unknown outcome.
    pub unknown: usize,
    /// How many of them have an answer that could have been wrong.
    pub constrained: usize,
    /// What shows the violation, where there is more to say than the verdict's message does.
    pub evidence: Option<Evidence>,
}

/// What shows a violation, and where it stands in the file.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Evidence {
    /// What it is.
    pub shown: Shown,
    /// The line of each event of the history.
    pub lines: Vec<u32>,
    /// For each operation its events: the invocation, and what ended it.
    pub events: Vec<(u32, Option<u32>)>,
}

/// What shows a violation.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Shown {
    /// Operations without an order.
    NoOrder(Box<Explanation>),
    /// Transactions that depend on each other, and how the history stands to all levels.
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

    /// The line of an event; 0 for none.
    pub fn line(&self, event: u32) -> u32 {
        self.lines.get(event as usize).copied().unwrap_or_default()
    }

    /// The lines on which an operation begins and ends.
    pub fn lines_of(&self, operation: u32) -> (u32, Option<u32>) {
        match self.events.get(operation as usize) {
            Some((begin, end)) => (self.line(*begin), end.map(|end| self.line(end))),
            None => (0, None),
        }
    }
}

/// The lines of a history.
pub type Records<'a> = Box<dyn Iterator<Item = Result<Recorded<'a>, Misread>> + 'a>;

/// Something with a name that judges recorded histories.
#[derive(Clone, Copy, Debug)]
pub struct Judge {
    /// Its name on a command line.
    pub name: &'static str,
    /// The functions that it reads, and what it is.
    pub about: &'static str,
    judge: fn(&Terms, Source<'_>) -> Result<Opinion, Misread>,
}

/// On what terms a history is judged.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Terms {
    /// What its lines mean.
    pub dialect: Dialect,
    /// How linearizability is judged.
    pub options: Options,
    /// The level that transactions are held against.
    pub level: Level,
}

impl Terms {
    /// As this format means it; with explanations, and strict serializability.
    pub fn of(format: Format) -> Self {
        Self {
            dialect: Dialect::of(format),
            options: Options { explain: true, ..Options::default() },
            level: Level::STRICT_SERIALIZABLE,
        }
    }

    /// What a total is at first.
    fn number(&self) -> i64 {
        if let Scalar::Int(initial) = self.dialect.initial { initial } else { 0 }
    }
}

impl Judge {
    /// Judges the lines of a history.
    ///
    /// # Errors
    ///
    /// The first line that is wrong.
    pub fn judge(&self, terms: &Terms, records: Records<'_>) -> Result<Opinion, Misread> {
        let mut wrong = None;
        let lines = records.map_while(|line| line.map_err(|misread| wrong = Some(misread)).ok());
        let lines = Lines::Read(lines.collect());
        // Of two wrong lines the first one is told.
        let opinion = noted(lines, |source| (self.judge)(terms, source))?;
        wrong.map_or(Ok(opinion), Err)
    }

    /// Judges a text. What it holds need not stand in memory line by line, nor the text itself
    /// while it is judged, if it is given away.
    ///
    /// # Errors
    ///
    /// The first line that is wrong.
    pub fn judge_text<'a>(
        &self,
        terms: &Terms,
        format: Format,
        text: impl Into<Cow<'a, str>>,
    ) -> Result<Opinion, Misread> {
        noted(Lines::Text(format, text.into()), |source| (self.judge)(terms, source))
    }
}

/// The models that a history can be held against, by name.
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

/// The checkers that promise nothing of real time beyond their own rule, by name.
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

/// What transactions are made of, by name. They are held against [`Terms::level`].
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

/// The transactions of this name.
pub fn txn(name: &str) -> Option<&'static Judge> {
    TXNS.iter().find(|txn| txn.name == name)
}

/// The model of this name.
pub fn model(name: &str) -> Option<&'static Judge> {
    MODELS.iter().find(|model| model.name == name)
}

/// The checker of this name.
pub fn checker(name: &str) -> Option<&'static Judge> {
    CHECKERS.iter().find(|checker| checker.name == name)
}

/// How many lines tell what a history is of.
const FIRST_LINES: usize = 64;

/// The flags of all who can read the operations with which a history begins.
pub fn readers(format: Format, text: &str) -> Vec<String> {
    let mut terms = Terms::of(format);
    // Nobody asks for the verdict.
    terms.options.budget.steps = Some(0);
    let all = [("--model", MODELS), ("--txn", TXNS), ("--checker", CHECKERS)];
    let all = all.into_iter().flat_map(|(flag, judges)| judges.iter().map(move |it| (flag, it)));
    let lines = || Box::new(read(format, text).take(FIRST_LINES));
    let mut readers: Vec<_> =
        all.filter(|(_, judge)| judge.judge(&terms, lines()).is_ok()).collect();
    if readers.len() > 1 {
        // Whatever is answered can be an identifier.
        readers.retain(|(_, judge)| judge.name != "unique-ids");
    }
    readers.into_iter().map(|(flag, judge)| format!("{flag} {}", judge.name)).collect()
}

/// As the checker `bank`, with a total, a floor and, if there are any, all accounts there are.
///
/// # Errors
///
/// The first line that is wrong.
pub fn bank<'a>(
    bank: &Bank,
    accounts: &[Scalar],
    terms: &Terms,
    format: Format,
    text: impl Into<Cow<'a, str>>,
) -> Result<Opinion, Misread> {
    noted(Lines::Text(format, text.into()), |source| banks(terms, source, bank, accounts))
}

/// As transactions on lists or on registers, held to a promise that is weaker than a level.
///
/// # Errors
///
/// The first line that is wrong.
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

/// Adds to an opinion what people should know of how its lines were taken.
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

/// What a history says of itself, and the verdict if nothing in it can be wrong.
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

/// A value that is no collection.
fn scalar(recorded: &Recorded<'_>, value: &Value<'_>) -> Result<Scalar, Problem> {
    let expected = "a single value, not a collection";
    value.scalar().ok_or_else(|| Problem::shape(recorded, expected))
}

/// An integer.
fn int(recorded: &Recorded<'_>, value: &Value<'_>) -> Result<i64, Problem> {
    value.int().ok_or_else(|| Problem::shape(recorded, "an integer"))
}
