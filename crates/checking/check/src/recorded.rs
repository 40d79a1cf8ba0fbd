//! Checks recorded histories. This module looks up models and checkers by name, and parses the
//! untyped lines of a history into their operations.
//!
//! ```
//! use check::recorded::{Setup, model};
//! use history::recorded::{Format, read};
//!
//! let text = "\
//!     {:process 0, :type :invoke, :f :write, :value 4}
//!     {:process 0, :type :ok, :f :write, :value 4}
//!     {:process 1, :type :invoke, :f :read, :value nil}
//!     {:process 1, :type :ok, :f :read, :value 3}";
//! let model = model("cas-register").unwrap();
//! let finding = model.judge(&Setup::default(), read(Format::Edn, text)).unwrap();
//! assert!(finding.verdict.is_violated());
//! ```
//!
//! To add a model, implement [`Recording`] for its operations, and add an entry to [`MODELS`].

mod any;
mod counters;
mod doubts;
mod judges;
mod kafka;
mod linearized;
mod locks;
mod maelstrom;
mod members;
mod names;
mod normalize;
mod parse;
mod queues;
mod registers;
mod rules;
mod sessions;
mod sets;
mod source;
mod symbolic;
mod transactions;
mod unnamed;
mod workloads;

pub use judges::{CHECKERS, MODELS, TXNS, checker, model, txn};

use crate::labels::Labels;
use checkers::isolation::{Criterion, Level, Standing, Witness};
use checkers::{Explanation, Options, SearchLimit, Verdict};
use history::recorded::{Assumptions, Format, Kind, Misread, Problem, Recorded, read};
use history::value::{Scalar, Value};
use history::{Answer, History, Outcome, What};
use source::Lines;
use std::borrow::Cow;
pub(crate) use {counters::bank as check_bank, source::EventOrder, source::Pass, source::Source};

/// A recording tool's conventions for what its histories leave unsaid, such as initial values.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Dialect {
    /// A register's initial value.
    pub initial: Scalar,
    /// Whether the user has chosen `initial`. Otherwise a model may have a default other than nil.
    pub has_chosen_initial: bool,
    /// Whether a failed compare-and-set means that the register held a value other than the
    /// expected one. If not, the failure only means that the operation had no effect.
    pub refusal_observes: bool,
}

impl Default for Dialect {
    /// Returns Knossos' conventions: registers start as nil, and a failure has observed nothing.
    /// Every format gets the same conventions, so that a run gets the same verdict whichever of its
    /// files is checked.
    fn default() -> Self {
        Self { initial: Scalar::Nil, has_chosen_initial: false, refusal_observes: false }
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

    /// Whether a line's `:key` field is an argument of the operation. If not, the field names one
    /// of several independent objects, unless no two operations share a key: then it is taken for a
    /// request id and ignored.
    const OWN_KEYS: bool = false;

    /// Whether `:drain` expands to dequeues until the queue is empty.
    const DRAINS: bool = false;

    /// Whether an `:ok` line repeats the whole request as a list, as for transactions. If so, the
    /// invocation's list may be empty.
    const RETOLD: bool = false;

    /// Whether an `:ok` line repeats the argument. If so, an argument that is missing from the
    /// invocation can be copied from that line.
    const ECHOES: bool = true;

    /// The meaning of a nil result, such as "the empty set", for the report's list of assumptions.
    /// If this string is empty, no such assumption is listed.
    const NIL: &'static str = "";

    /// Returns whether a two-element value on this line may mean `[key value]`, as in Jepsen's
    /// tests of independent keys. Returns `false` if the workload has only one object, or if the
    /// pair could be an ordinary value.
    fn is_keyed(_recorded: &Recorded<'_>) -> bool {
        false
    }

    /// Returns whether function `f` takes an argument. If so, an invocation whose value is nil gets
    /// its argument from the completion, because a client may choose the argument after the
    /// invocation was recorded.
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

    /// Returns whether this result constrains the object's state, that is, whether the result would
    /// be wrong in some state. A history without such a result is trivially valid, and proves
    /// nothing.
    fn constrained_by(&self, _ret: &Self::Ret) -> bool {
        true
    }
}

/// The result of checking a history.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Finding {
    /// The verdict. It is [`Verdict::Unknown`] if no result in the history could have been wrong.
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
    /// The limit that left the verdict unknown.
    pub(crate) limit: Option<SearchLimit>,
    /// Whether an unknown verdict means only that there was nothing to check, in the history or in
    /// one of its objects.
    pub(crate) vacuous: bool,
    /// The line of the latest invocation whose result could have been wrong.
    pub(crate) latest: Option<u32>,
    /// The lines that a violation's message cites, apart from those of `evidence`.
    pub(crate) cited: Vec<u32>,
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

/// The guess that a missing element is lost, although the queue was never seen empty.
pub(crate) const NEVER_DRAINED: &str = "never drained";

/// The evidence of a violation, in the form that the kind of check produces.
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
    judge: fn(&Setup, Source<'_>) -> Result<Finding, Misread>,
}

/// The settings of a check.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Setup {
    /// The conventions for reading the lines.
    pub dialect: Dialect,
    /// The options of the linearizability checker. Their budget also applies to transactions.
    pub options: Options,
    /// The isolation level that transactions must satisfy.
    pub level: Level,
    /// The names by which messages call the clients.
    pub(crate) labels: Labels,
}

impl Default for Setup {
    /// Returns the default dialect and strict serializability, with explanations enabled.
    fn default() -> Self {
        Self {
            dialect: Dialect::default(),
            options: Options { explain: true, ..Options::default() },
            level: Level::STRICT_SERIALIZABLE,
            labels: Labels::default(),
        }
    }
}

impl Setup {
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
    pub fn judge(&self, setup: &Setup, records: Records<'_>) -> Result<Finding, Misread> {
        let mut wrong = None;
        let lines = records.map_while(|line| line.map_err(|misread| wrong = Some(misread)).ok());
        let lines = Lines::Read(lines.collect());
        // If two lines are invalid, report the earlier one.
        let finding = with_assumptions(setup, lines, self.judge)?;
        wrong.map_or(Ok(finding), Err)
    }

    /// Checks a history's text. It is parsed as a stream where possible, and an owned text is freed
    /// before the check begins.
    ///
    /// # Errors
    ///
    /// The first invalid line.
    pub fn judge_text<'a>(
        &self,
        setup: &Setup,
        format: Format,
        text: impl Into<Cow<'a, str>>,
    ) -> Result<Finding, Misread> {
        with_assumptions(setup, Lines::Text(format, text.into()), self.judge)
    }

    /// Checks the lines of `source`, and adds any assumptions that it makes to
    /// `source.assumptions`.
    pub(crate) fn run(&self, setup: &Setup, source: Source<'_>) -> Result<Finding, Misread> {
        (self.judge)(setup, source)
    }

    /// Checks transactions against `criterion`. `self` selects list-append or register
    /// transactions.
    pub(crate) fn isolation(
        &self,
        criterion: Criterion,
        setup: &Setup,
        source: Source<'_>,
    ) -> Result<Finding, Misread> {
        match self.name {
            "list-append" => transactions::lists(criterion, setup, source),
            _ => transactions::registers(criterion, setup, source),
        }
    }
}

/// The number of lines that [`readers`] examines.
const FIRST_LINES: usize = 64;

/// Finds the models and checkers that can parse the start of a history, and returns the flag that
/// selects each, such as `--model queue`.
pub fn readers(format: Format, text: &str) -> Vec<String> {
    let mut setup = Setup::default();
    // Only parsing matters here, so skip the search.
    setup.options.budget.steps = Some(0);
    let all = [("--model", MODELS), ("--txn", TXNS), ("--checker", CHECKERS)];
    let all =
        all.into_iter().flat_map(|(flag, judges)| judges.iter().map(move |judge| (flag, judge)));
    let lines: Vec<_> = read(format, text).take(FIRST_LINES).map_while(Result::ok).collect();
    let fits = |judge: &Judge| {
        let finding = judge.judge(&setup, Box::new(lines.iter().cloned().map(Ok)));
        finding.is_ok() && !lines.is_empty()
    };
    let mut readers: Vec<_> = all.filter(|(_, judge)| fits(judge)).collect();
    if readers.len() > 1 {
        // `unique-ids` accepts any result, so it would always match.
        readers.retain(|(_, judge)| judge.name != "unique-ids");
    }
    readers.into_iter().map(|(flag, judge)| format!("{flag} {}", judge.name)).collect()
}

/// Runs `judge`, and appends the assumptions that it made to the `method` text of its result.
fn with_assumptions(
    setup: &Setup,
    lines: Lines<'_>,
    judge: impl FnOnce(&Setup, Source<'_>) -> Result<Finding, Misread>,
) -> Result<Finding, Misread> {
    let assumptions = Assumptions::default();
    let pass = &Pass::default();
    let mut finding =
        judge(setup, Source { lines, assumptions: assumptions.clone(), order: None, pass })?;

    for note in assumptions.take() {
        finding.method.push_str("; ");
        finding.method.push_str(&note);
    }
    Ok(finding)
}

/// Counts a history's operations into a `Finding`. The verdict is a placeholder, "unknown because
/// there is nothing to check", which callers replace once they have checked the history.
fn tally<Op, Ret>(
    history: &History<Op, Ret>,
    constrained_by: impl Fn(&Op, &Ret) -> bool,
) -> Finding {
    let (mut operations, mut unknown, mut constrained, mut latest) = (0, 0, 0, None);
    for operation in history.operations() {
        operations += 1;
        match operation.outcome {
            Outcome::Info => unknown += 1,
            Outcome::Ok(ret) if constrained_by(operation.op, ret) => {
                constrained += 1;
                latest = latest.max(Some(operation.call));
            }
            Outcome::Ok(_) | Outcome::Fail => {}
        }
    }
    let verdict = Verdict::Unknown(match operations {
        0 => "the history is empty".to_owned(),
        _ => format!(
            "nothing in this history can be wrong: of its {operations} operations, none returned a \
             result that depends on another"
        ),
    });
    let method = "counting constrained results".to_owned();
    Finding {
        verdict,
        method,
        operations,
        unknown,
        constrained,
        evidence: None,
        limit: None,
        vacuous: true,
        latest,
        cited: Vec::new(),
    }
}

/// Returns whether a completion says that nothing happened: `:fail`, or `:ok` with `false`.
fn declined(recorded: &Recorded<'_>, value: &Value<'_>, argument: Option<&Scalar>) -> bool {
    recorded.kind == Kind::Fail
        || *value == Value::Bool(false) && !matches!(argument, Some(Scalar::Bool(_)))
}

/// Splits a transaction's micro-operation into its function, key and value. A read needs no value
/// until it has completed.
fn micro_operation<'r, 'a>(
    recorded: &Recorded<'_>,
    micro: &'r Value<'a>,
) -> Option<(&'r str, &'r Value<'a>, &'r Value<'a>)> {
    match micro.list()? {
        [f, key, value] => Some((f.name()?, key, value)),
        [f, key] if recorded.kind != Kind::Ok => {
            Some((f.name().filter(|f| matches!(*f, "r" | "read"))?, key, &Value::Nil))
        }
        _ => None,
    }
}

/// Parses an integer.
fn int(recorded: &Recorded<'_>, value: &Value<'_>) -> Result<i64, Problem> {
    value.int().ok_or_else(|| Problem::shape(recorded, "an integer of at most 64 bits"))
}
