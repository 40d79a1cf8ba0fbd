//! Histories recorded by other tools, before they are converted to a model's types. Whatever the
//! format, each invocation or completion becomes one [`Recorded`].
//!
//! [`read`] yields the lines one by one. [`History::told`](crate::History::told) builds a model's
//! history from them, and rejects impossible sequences.

use super::maps::Maps;
use super::number::number;
use super::table::Table;
use super::{calls, jepsen_log, jsonl, operation, sessions};
use crate::value::Value;
use std::borrow::Cow;
use std::fmt;

pub use super::entry::{Assumptions, Entry};

/// One line of a recorded history: an invocation or a completion.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Recorded<'a> {
    /// The line of the file, from 1.
    pub line: usize,
    /// What happened.
    pub kind: Kind,
    /// The process, which runs one operation at a time.
    pub process: Process<'a>,
    /// The function: `read`, `cas`, `txn`.
    pub f: Cow<'a, str>,
    /// The object's key, if the line has it in a separate field.
    pub key: Option<Value<'a>>,
    /// The argument or the result.
    pub value: Value<'a>,
    /// The time in nanoseconds, if the line has one.
    pub time: Option<u64>,
}

impl Recorded<'_> {
    /// Returns an owned copy that does not borrow the text.
    pub fn into_owned(self) -> Recorded<'static> {
        let Self { line, kind, process, f, key, value, time } = self;
        let process = match process {
            Process::Number(number) => Process::Number(number),
            Process::Unnamed => Process::Unnamed,
            Process::Other(name) => Process::Other(Cow::Owned(name.into_owned())),
        };
        let f = Cow::Owned(f.into_owned());
        let (key, value) = (key.map(Value::into_owned), value.into_owned());
        Recorded { line, kind, process, f, key, value, time }
    }
}

/// What happened to an operation.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Kind {
    /// It was invoked.
    Invoke,
    /// It took effect.
    Ok,
    /// It did not take effect, and never will. Some systems also use this for a compare-and-set
    /// that found an unexpected value.
    Fail,
    /// Its outcome is unknown.
    Info,
}

/// The process that runs an operation. See [`Process::is_client`].
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum Process<'a> {
    /// A client's process.
    Number(i64),
    /// No process is given. Each completion belongs to the oldest open operation.
    Unnamed,
    /// A process with a name: either a client, or Jepsen's fault injector `nemesis`, whose actions
    /// are not checked.
    Other(Cow<'a, str>),
}

impl<'a> Process<'a> {
    /// Parses a process from a name or a number. A number may also be written as `"1"` or `0.0`.
    pub(crate) fn of(value: Value<'a>) -> Option<Self> {
        match value {
            Value::Nil => Some(Self::Unnamed),
            Value::Int(number) => Some(Self::Number(number)),
            Value::Word(name) | Value::Text(name) => match number(&name) {
                Some(Value::Int(number)) => Some(Self::Number(number)),
                _ if name.is_empty() => Some(Self::Unnamed),
                _ => Some(Self::Other(name)),
            },
            _ => None,
        }
    }

    /// Returns the name of a process that has no number.
    pub(crate) fn name(&self) -> &str {
        if let Self::Other(name) = self { name } else { "" }
    }

    /// Returns whether this is a client. Every process except the one named `nemesis` is one.
    pub fn is_client(&self) -> bool {
        !self.name().trim().trim_start_matches(':').eq_ignore_ascii_case("nemesis")
    }
}

impl fmt::Display for Process<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Number(number) => write!(f, "process {number}"),
            Self::Unnamed => f.write_str("an unnamed process"),
            Self::Other(name) => write!(f, "process {name}"),
        }
    }
}

impl Kind {
    /// Looks up a kind by name.
    pub fn of(name: &str) -> Option<Self> {
        Some(match name {
            "invoke" => Self::Invoke,
            "ok" => Self::Ok,
            "fail" => Self::Fail,
            "info" => Self::Info,
            _ => return None,
        })
    }

    /// Like [`Kind::of`], but also accepts spellings such as `:ok` and `OK`.
    pub(crate) fn parse_lenient(name: &str) -> Option<Self> {
        Self::of(name).or_else(|| {
            let name = name.trim().trim_start_matches(':');
            let names = ["invoke", "ok", "fail", "info"];
            Self::of(names.into_iter().find(|known| known.eq_ignore_ascii_case(name))?)
        })
    }
}

/// Why a recorded history could not be read.
#[derive(Debug, thiserror::Error)]
#[error("line {line}: {problem}")]
pub struct Misread {
    /// The line number, from 1.
    pub line: usize,
    /// The error at that line.
    pub problem: Problem,
}

/// An error in one line.
#[derive(Debug, thiserror::Error)]
pub enum Problem {
    /// The text ends in the middle of an operation.
    #[error("cut short: expected a whole operation")]
    Truncated,
    /// The list of operations is not closed.
    #[error("cut short: expected the end of the list that begins on line {line}")]
    Unclosed {
        /// The line of the opening bracket.
        line: usize,
    },
    /// There is text after the list of operations.
    #[error("expected nothing after the end of the list of operations")]
    AfterTheEnd,
    /// Brackets or tags are nested too deeply.
    #[error("expected at most {max} brackets inside each other", max = super::syntax::MAX_DEPTH)]
    Deep,
    /// An operation is too long.
    #[error("expected at most {max} bytes in one operation", max = super::syntax::MAX_FORM)]
    Long,
    /// The text does not match the format.
    #[error("{found}: expected {expected}")]
    Text {
        /// The text that was found, or the parser's message.
        found: String,
        /// A description of the expected text.
        expected: &'static str,
    },
    /// A value that the operation cannot have.
    #[error("{f} of {found}: expected {expected}")]
    Shape {
        /// The function.
        f: String,
        /// The start of the value.
        found: String,
        /// A description of the expected value.
        expected: &'static str,
    },
    /// A function that the model does not have.
    #[error(":f {found:?}: expected {expected}")]
    Function {
        /// The function.
        found: String,
        /// The model's functions.
        expected: &'static str,
    },
    /// A process invoked an operation while another was open.
    #[error(
        "{process} begins an operation, but the one of line {line} is still open: expected its end \
         first"
    )]
    Busy {
        /// The process.
        process: String,
        /// The line of the open invocation.
        line: usize,
    },
    /// A process continued after an operation with an unknown outcome.
    #[error(
        "{process} goes on after the unknown outcome of line {line}: expected a new process, \
         because that operation may still be running"
    )]
    Crashed {
        /// The process.
        process: String,
        /// The line of the unknown outcome.
        line: usize,
    },
    /// A completion without an invocation.
    #[error("{process} ends an operation, expected its invocation first")]
    NotInvoked {
        /// The process.
        process: String,
    },
    /// A completion whose function differs from its invocation's.
    #[error("{process} ends {found}, expected the end of {f}, which it began on line {line}")]
    Other {
        /// The process.
        process: String,
        /// The completion's function.
        found: String,
        /// The invocation's function.
        f: String,
        /// The invocation's line.
        line: usize,
    },
    /// The file has more lines than a `u32` can count.
    #[error("expected at most {max} lines", max = u32::MAX)]
    Many,
    /// An error in Tribunal's own format.
    #[error(transparent)]
    Jsonl(#[from] jsonl::Problem),
}

impl Problem {
    /// Creates an error for a value of the wrong shape.
    pub fn shape(recorded: &Recorded<'_>, expected: &'static str) -> Self {
        let Recorded { f, value, .. } = recorded;
        Self::Shape { f: f.to_string(), found: start_of(&value.to_string()), expected }
    }

    /// Creates an error for an unknown function.
    pub fn function(recorded: &Recorded<'_>, expected: &'static str) -> Self {
        Self::Function { found: start_of(&recorded.f), expected }
    }
}

/// Truncates a text for an error message.
pub(crate) fn start_of(text: &str) -> String {
    const SHOWN: usize = 60;
    crate::clip::clip(text, SHOWN)
}

/// The format of a history file.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum Format {
    /// Tribunal's JSON lines with a header; see [`jsonl`].
    Jsonl,
    /// Jepsen's operation maps, one after the other or in one vector; see [`crate::edn`].
    Edn,
    /// The same maps in JSON, as elle-cli reads them.
    Json,
    /// Jepsen's log output: `jepsen.log`, `history.txt` or the console.
    JepsenLog,
    /// Porcupine's key-value histories: operation maps with a `:key`.
    PorcupineKv,
    /// LiMo's calls and returns: `[1] call enq(4)`, `[1] return`.
    Calls,
    /// A table whose columns are those of an operation map.
    Csv,
    /// AWDIT's sessions of transactions.
    Sessions,
    /// Transactions with one access per line, as in Plume and IsoVista.
    Plume,
}

impl Format {
    /// All formats.
    pub const ALL: [Self; 9] = [
        Self::Jsonl,
        Self::Edn,
        Self::Json,
        Self::JepsenLog,
        Self::PorcupineKv,
        Self::Calls,
        Self::Csv,
        Self::Sessions,
        Self::Plume,
    ];

    /// Returns the format's name on the command line.
    pub fn name(self) -> &'static str {
        match self {
            Self::Jsonl => "jsonl",
            Self::Edn => "edn",
            Self::Json => "json",
            Self::JepsenLog => "jepsen-log",
            Self::PorcupineKv => "porcupine-kv",
            Self::Calls => "calls",
            Self::Csv => "csv",
            Self::Sessions => "sessions",
            Self::Plume => "plume",
        }
    }

    /// Returns an example of an operation in this format.
    pub fn example(self) -> &'static str {
        match self {
            Self::Jsonl => r#"{"format":"tribunal-history","version":1}"#,
            Self::Edn => "{:type :invoke, :f :read, :value nil, :process 0}",
            Self::Json => r#"{"type":"invoke","f":"read","value":null,"process":0}"#,
            Self::JepsenLog => "INFO  jepsen.util - 0 :invoke :read nil",
            Self::PorcupineKv => r#"{:process 0, :type :invoke, :f :get, :key "1", :value nil}"#,
            Self::Calls => "[1] call enq(4)",
            Self::Csv => "process,type,f,value,time",
            Self::Sessions => "r 0 1",
            Self::Plume => "r(0,1,2,3)",
        }
    }

    /// Detects a text's format. A text that starts with a map is EDN or JSON; otherwise the first
    /// line with an operation decides.
    pub fn sniff(text: &str) -> Option<Self> {
        super::sniff::sniff(text)
    }
}

/// Parses the operations of a text, in file order. The iterator ends after the first error.
pub fn read(
    format: Format,
    text: &str,
) -> Box<dyn Iterator<Item = Result<Recorded<'_>, Misread>> + '_> {
    let entries = entries(format, text, &Assumptions::default());
    Box::new(entries.map(|entry| entry.map(|entry| entry.recorded)))
}

/// Like [`read`], but also keeps each line's `:error` and `:final?` fields, and adds the reader's
/// guesses to `assumptions`.
pub fn entries<'a>(
    format: Format,
    text: &'a str,
    assumptions: &Assumptions,
) -> Box<dyn Iterator<Item = Result<Entry<'a>, Misread>> + 'a> {
    let entry = |line: Result<Recorded<'a>, Misread>| line.map(Entry::from);
    match format {
        Format::Jsonl => until_error(jsonl::entries(text)),
        Format::Edn | Format::PorcupineKv => {
            until_error(operation::entries(Maps::edn(text), assumptions))
        }
        Format::Json => until_error(operation::entries(Maps::json(text), assumptions)),
        Format::JepsenLog => until_error(jepsen_log::entries(text, assumptions)),
        Format::Calls => until_error(calls::recorded(text).map(entry)),
        Format::Csv => match Table::open(text) {
            Ok(table) => until_error(operation::entries(table, assumptions)),
            Err(misread) => Box::new(std::iter::once(Err(misread))),
        },
        Format::Sessions | Format::Plume => {
            until_error(sessions::recorded(format, text).map(entry))
        }
    }
}

/// Ends an iterator after its first error.
fn until_error<'a>(
    mut entries: impl Iterator<Item = Result<Entry<'a>, Misread>> + 'a,
) -> Box<dyn Iterator<Item = Result<Entry<'a>, Misread>> + 'a> {
    let mut failed = false;
    Box::new(std::iter::from_fn(move || {
        let next = if failed { None } else { entries.next() };
        failed = !matches!(next, Some(Ok(_)));
        next
    }))
}
