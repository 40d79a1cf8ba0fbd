//! Histories recorded by other tools, not yet typed for a model: one [`Recorded`] per line, in any
//! format.
//!
//! [`read`] hands them over one by one; [`History::told`](crate::History::told) puts them together
//! for a model, and refuses what could not have happened.

use super::clock::Clock;
use super::number::number;
use super::operation::operation;
use super::syntax::{Syntax, Values};
use super::{calls, edn, jepsen_log, json, jsonl, sessions, table};
use crate::value::Value;
use std::borrow::Cow;
use std::fmt;

/// One line of a recorded history: an operation begins or ends.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Recorded<'a> {
    /// The line of the file, from 1.
    pub line: usize,
    /// What happened.
    pub kind: Kind,
    /// Who runs it, one operation at a time.
    pub process: Process<'a>,
    /// The function: `read`, `cas`, `txn`.
    pub f: Cow<'a, str>,
    /// Which of many objects, where the line says so apart from the value.
    pub key: Option<Value<'a>>,
    /// What is asked, or what was answered.
    pub value: Value<'a>,
    /// When, in nanoseconds, where the line says so.
    pub time: Option<u64>,
}

impl Recorded<'_> {
    /// An owned copy that does not borrow the text.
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
    /// It began.
    Invoke,
    /// It took effect.
    Ok,
    /// It never takes effect. Some systems also use this for a compare-and-set that found another
    /// value.
    Fail,
    /// Its outcome is unknown.
    Info,
}

/// Who runs an operation: see [`Process::is_client`].
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum Process<'a> {
    /// A client's process.
    Number(i64),
    /// Nobody is named: each end belongs to the first operation that is still open.
    Unnamed,
    /// A named client, or Jepsen's nemesis, whose actions are not operations.
    Other(Cow<'a, str>),
}

impl<'a> Process<'a> {
    /// The process of this value, which is a number, spells one (`"1"`, `0.0`), or is a name.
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

    /// Its name, where it has no number.
    pub(crate) fn name(&self) -> &str {
        if let Self::Other(name) = self { name } else { "" }
    }

    /// Whether this is a client. Every process except the nemesis is one.
    pub fn is_client(&self) -> bool {
        !matches!(self, Self::Other(name) if name.to_ascii_lowercase().contains("nemesis"))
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
    /// The kind of this name.
    pub fn of(name: &str) -> Option<Self> {
        Some(match name {
            "invoke" => Self::Invoke,
            "ok" => Self::Ok,
            "fail" => Self::Fail,
            "info" => Self::Info,
            _ => return None,
        })
    }

    /// The same for who writes `:ok` or `OK`.
    pub(crate) fn spelled(name: &str) -> Option<Self> {
        Self::of(name).or_else(|| Self::of(&name.trim_start_matches(':').to_ascii_lowercase()))
    }
}

/// Why a recorded history could not be read.
#[derive(Debug, thiserror::Error)]
#[error("line {line}: {problem}")]
pub struct Misread {
    /// Where, from 1.
    pub line: usize,
    /// What is wrong there, and what was expected.
    pub problem: Problem,
}

/// What is wrong with a line.
#[derive(Debug, thiserror::Error)]
pub enum Problem {
    /// The text ends in the middle of an operation.
    #[error("cut short: expected a whole operation")]
    Truncated,
    /// The list of all operations has no end.
    #[error("cut short: expected the end of the list that begins on line {line}")]
    Unclosed {
        /// Where it begins.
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
        /// What is there, or what its reader says.
        found: String,
        /// What should be.
        expected: &'static str,
    },
    /// A value that the operation cannot have.
    #[error("{f} of {found}: expected {expected}")]
    Shape {
        /// The function.
        f: String,
        /// The value, the start of it.
        found: String,
        /// What should be.
        expected: &'static str,
    },
    /// A function that the model does not have.
    #[error(":f {found:?}: expected {expected}")]
    Function {
        /// The function.
        found: String,
        /// The model's.
        expected: &'static str,
    },
    /// A process runs one operation at a time.
    #[error(
        "{process} begins an operation, but the one of line {line} is still open: expected its end \
         first"
    )]
    Busy {
        /// The process.
        process: String,
        /// Where the open one began.
        line: usize,
    },
    /// A process ends with an unknown outcome.
    #[error(
        "{process} goes on after the unknown outcome of line {line}: expected a new process, \
         because that operation may still be running"
    )]
    Crashed {
        /// The process.
        process: String,
        /// Where its outcome became unknown.
        line: usize,
    },
    /// A completion without an invocation.
    #[error("{process} ends an operation, expected its invocation first")]
    NotInvoked {
        /// The process.
        process: String,
    },
    /// A completion of something else.
    #[error("{process} ends {found}, expected the end of {f}, which it began on line {line}")]
    Other {
        /// The process.
        process: String,
        /// What ends.
        found: String,
        /// What it began.
        f: String,
        /// Where.
        line: usize,
    },
    /// More operations than can be counted.
    #[error("expected at most {max} lines", max = u32::MAX)]
    Many,
    /// An error in Tribunal's own format.
    #[error(transparent)]
    Jsonl(#[from] jsonl::Problem),
}

impl Problem {
    /// A value of a wrong shape.
    pub fn shape(recorded: &Recorded<'_>, expected: &'static str) -> Self {
        let Recorded { f, value, .. } = recorded;
        Self::Shape { f: f.to_string(), found: start_of(&value.to_string()), expected }
    }

    /// An unknown function.
    pub fn function(recorded: &Recorded<'_>, expected: &'static str) -> Self {
        Self::Function { found: start_of(&recorded.f), expected }
    }
}

/// What an error shows of a text that may be long.
pub(crate) fn start_of(text: &str) -> String {
    const SHOWN: usize = 60;
    match text.char_indices().nth(SHOWN) {
        None => text.to_owned(),
        Some((end, _)) => format!("{}…", &text[..end]),
    }
}

/// The format of a history file.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum Format {
    /// Ours: JSON lines under a header, see [`jsonl`].
    Jsonl,
    /// Jepsen's operation maps, one after the other or in one vector, see [`edn`].
    Edn,
    /// The same maps in JSON, as elle-cli takes them.
    Json,
    /// What Jepsen logs and prints: `jepsen.log`, `history.txt`, its console.
    JepsenLog,
    /// Porcupine's key-value histories: operation maps with a `:key`.
    PorcupineKv,
    /// LiMo's calls and returns: `[1] call enq(4)`, `[1] return`.
    Calls,
    /// A table whose columns are those of an operation map.
    Csv,
    /// AWDIT's sessions of transactions.
    Sessions,
    /// The same line by line, as Plume and IsoVista have them.
    Plume,
}

impl Format {
    /// All of them.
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

    /// Its name on a command line.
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

    /// What its operations look like.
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

    /// Detects the format. A text that starts with a bracket is read as data; otherwise the first
    /// line with an operation decides.
    pub fn sniff(text: &str) -> Option<Self> {
        let comment = |line: &&str| line.is_empty() || line.starts_with(';');
        let mut lines = text.lines().map(str::trim).skip_while(comment);
        let first = lines.next()?;
        if first.starts_with("# ") || calls::is_call(first) {
            let table = table::header(text).is_some();
            return Some(if table { Self::Csv } else { Self::Calls });
        }
        if sessions::is_access(first, false) {
            return Some(Self::Sessions);
        }
        if sessions::is_access(first, true) {
            return Some(Self::Plume);
        }
        if !first.starts_with(['{', '[', '(', '#']) || jepsen_log::is_operation(first) {
            return if table::header(text).is_some() {
                Some(Self::Csv)
            } else {
                text.lines().any(jepsen_log::is_operation).then_some(Self::JepsenLog)
            };
        }
        let begin = text.len() - text[text.find(first)?..].len();
        let open = |c: char| c.is_whitespace() || matches!(c, '[' | '(' | ',');
        let inside = text[begin..].trim_start_matches(open);
        let operation = &inside[..inside.find('}').unwrap_or(inside.len())];
        let kv = || [":get", ":put", ":append"].iter().any(|f| operation.contains(f));
        match inside.strip_prefix('{').map(str::trim_start) {
            Some(_) if operation.contains("\"tribunal-history\"") => Some(Self::Jsonl),
            Some(inside) if inside.starts_with('"') => Some(Self::Json),
            Some(_) if operation.contains(":key ") && kv() => Some(Self::PorcupineKv),
            Some(_) => Some(Self::Edn),
            None if inside.starts_with('#') => Some(Self::Edn),
            None => None,
        }
    }
}

/// The operations of a text, in its order, each with its line. After an error there are none.
pub fn read(
    format: Format,
    text: &str,
) -> Box<dyn Iterator<Item = Result<Recorded<'_>, Misread>> + '_> {
    match format {
        Format::Jsonl => Box::new(jsonl::recorded(text)),
        Format::Edn | Format::PorcupineKv => Box::new(edn::recorded(text)),
        Format::Json => Box::new(json::recorded(text)),
        Format::JepsenLog => Box::new(jepsen_log::recorded(text)),
        Format::Calls => Box::new(calls::recorded(text)),
        Format::Csv => Box::new(table::recorded(text)),
        Format::Sessions | Format::Plume => Box::new(sessions::recorded(format, text)),
    }
}

/// The operation maps of a text.
pub(crate) fn operations(
    text: &str,
    syntax: Syntax,
) -> impl Iterator<Item = Result<Recorded<'_>, Misread>> {
    let mut clock = Clock::default();
    Values::new(text, syntax).map(move |value| {
        let (line, value) = value?;
        operation(line, value, &mut clock)
    })
}
