//! Histories as JSON lines: a header that names the format and its version, then the events.
//!
//! ```text
//! {"format":"tribunal-history","version":1}
//! {"at":0,"op":0,"actor":{"client":0},"process":0,"call":0,"what":{"invoke":{"write":4}}}
//! {"at":31000,"op":0,"actor":{"client":0},"process":0,"call":0,"what":{"ok":null}}
//! {"at":52000,"fault":"crash: server 0 is killed"}
//! ```
//!
//! A history from [`read`] is well-formed: every completion has its invocation, and no process runs
//! two operations at once. The order of the lines is the order of the run; `at` and faults are only
//! informative, and [`read`] skips the faults.

use super::syntax::Syntax;
use super::values::only;
use crate::recorded::{self, Entry, Kind, Misread, Process, Recorded};
use crate::text::without_mark;
use crate::value::Value;
use crate::{Actor, Event, History, What};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::value::RawValue;
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::io::{self, BufRead, Read, Write};

/// The version that is written, and the only one that is read.
pub const VERSION: u32 = 1;

/// The maximum length of a line in bytes, without its line ending.
pub const MAX_LINE: usize = 1 << 20;

const FORMAT: &str = "tribunal-history";

#[derive(Serialize, Deserialize)]
struct Header {
    format: String,
    version: u32,
}

/// Why a history could not be written.
#[derive(Debug, thiserror::Error)]
pub enum WriteError {
    /// The writer failed.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// An operation or result that JSON cannot represent, such as a map with non-string keys.
    #[error("event {event}: no JSON for it: {source}")]
    Json {
        /// The event's index.
        event: usize,
        /// The serialization error.
        source: serde_json::Error,
    },
    /// The line would be too long for [`read`].
    #[error("event {event}: {len} bytes in one line, expected at most {MAX_LINE}")]
    TooLong {
        /// The event's index.
        event: usize,
        /// The length of its line.
        len: usize,
    },
}

/// An error from reading a history. Lines are counted from 1, including the header.
#[derive(Debug, thiserror::Error)]
#[error("line {line}: {problem}")]
pub struct ReadError {
    /// The line number.
    pub line: usize,
    /// The error at that line.
    pub problem: Problem,
}

/// An error in one line.
#[derive(Debug, thiserror::Error)]
pub enum Problem {
    /// The reader failed.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// The header is missing or invalid.
    #[error("expected the header {{\"format\":\"{FORMAT}\",\"version\":{VERSION}}}")]
    NoHeader,
    /// The history has an unsupported version.
    #[error("version {found}, expected {VERSION}")]
    Version {
        /// The version in the header.
        found: u32,
    },
    /// The line is longer than [`MAX_LINE`] bytes.
    #[error("more than {MAX_LINE} bytes in one line")]
    TooLong,
    /// The text ends in the middle of an event.
    #[error("cut short: expected a whole event")]
    Truncated,
    /// The line is not a valid event.
    #[error("expected an event: {0}")]
    NotAnEvent(serde_json::Error),
    /// An invocation has the wrong number. Operations are numbered in the order of their
    /// invocations.
    #[error("operation {found} invoked, expected operation {expected}")]
    Number {
        /// The invocation's number.
        found: u32,
        /// The number of invocations before it.
        expected: u32,
    },
    /// A process invoked an operation while its previous one was still open or had an unknown
    /// outcome.
    #[error(
        "operation {op} invoked by process {process} of {actor}, which is busy with operation \
         {busy}: expected its completion first, or another process"
    )]
    Busy {
        /// The invoked operation.
        op: u32,
        /// The actor that owns the process.
        actor: Actor,
        /// The process.
        process: u32,
        /// The operation that is still open.
        busy: u32,
    },
    /// A completion without an invocation.
    #[error("operation {op} completed, expected its invocation first")]
    NotInvoked {
        /// The completed operation.
        op: u32,
    },
    /// A second completion of the same operation.
    #[error("operation {op} completed twice, expected one completion")]
    Again {
        /// The completed operation.
        op: u32,
    },
    /// A completion whose actor, process or call differs from its invocation's.
    #[error(
        "operation {op} completed as call {call} of process {process} of {actor}, expected the \
         actor, process and call that invoked it"
    )]
    Stranger {
        /// The completed operation.
        op: u32,
        /// The completion's actor.
        actor: Actor,
        /// The completion's process.
        process: u32,
        /// The completion's call number.
        call: u32,
    },
}

/// A line that records a fault.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Fault<'a> {
    at: u64,
    fault: Cow<'a, str>,
}

/// Writes the header and every event.
///
/// # Errors
///
/// If writing to `out` fails, or an event does not fit in a JSON line of [`MAX_LINE`] bytes.
pub fn write<Op: Serialize, Ret: Serialize>(
    history: &History<Op, Ret>,
    out: impl Write,
) -> Result<(), WriteError> {
    let mut writer = Writer::new(out)?;
    history.events.iter().try_for_each(|event| writer.event(event))?;
    Ok(writer.out.flush()?)
}

/// Writes a history incrementally, one line at a time.
#[derive(Debug)]
pub struct Writer<W> {
    out: W,
    line: Vec<u8>,
    events: usize,
}

impl<W: Write> Writer<W> {
    /// Writes the header.
    ///
    /// # Errors
    ///
    /// If writing to `out` fails.
    pub fn new(mut out: W) -> io::Result<Self> {
        writeln!(out, "{{\"format\":\"{FORMAT}\",\"version\":{VERSION}}}")?;
        Ok(Self { out, line: Vec::new(), events: 0 })
    }

    /// Writes the next event.
    ///
    /// # Errors
    ///
    /// As [`write()`].
    pub fn event<Op: Serialize, Ret: Serialize>(
        &mut self,
        event: &Event<Op, Ret>,
    ) -> Result<(), WriteError> {
        self.put(event)?;
        self.events += 1;
        Ok(())
    }

    /// Records the start or the end of a fault.
    ///
    /// # Errors
    ///
    /// As [`write()`].
    pub fn fault(&mut self, at: u64, fault: &str) -> Result<(), WriteError> {
        self.put(&Fault { at, fault: fault.into() })
    }

    fn put(&mut self, content: &impl Serialize) -> Result<(), WriteError> {
        let event = self.events;
        self.line.clear();
        serde_json::to_writer(&mut self.line, content)
            .map_err(|source| WriteError::Json { event, source })?;
        if self.line.len() > MAX_LINE {
            return Err(WriteError::TooLong { event, len: self.line.len() });
        }
        self.line.push(b'\n');
        Ok(self.out.write_all(&self.line)?)
    }
}

/// Reads what [`write()`] wrote, and rejects impossible sequences of events.
///
/// # Errors
///
/// The first [`Problem`], with its line.
pub fn read<Op: DeserializeOwned, Ret: DeserializeOwned>(
    mut input: impl BufRead,
) -> Result<History<Op, Ret>, ReadError> {
    let mut history = History::new();
    let mut order = Order::default();
    let mut text = Vec::new();
    for line in 1.. {
        match next(&mut input, &mut text, line, &mut order) {
            Ok(Next::Header | Next::Blank | Next::Fault(_)) => {}
            Ok(Next::Event(event)) => history.events.push(event),
            Ok(Next::End) => break,
            Err(problem) => return Err(ReadError { line, problem }),
        }
    }
    Ok(history)
}

/// Parses a text into untyped entries. An operation such as `"read"` or `{"write":4}` is split into
/// its function and argument. A result becomes the value of the completion's entry.
pub(crate) fn entries(text: &str) -> impl Iterator<Item = Result<Entry<'_>, Misread>> {
    let mut order = Order::default();
    let mut asked: Vec<String> = Vec::new();
    let mut processes: BTreeMap<(Actor, u32), i64> = BTreeMap::new();
    let mut bytes = text.as_bytes();
    let mut bytes_of = Vec::new();
    let mut line = 0;
    let mut next_entry = move || -> Result<Option<Entry<'static>>, Misread> {
        let event: Event<Box<RawValue>, Box<RawValue>> = loop {
            line += 1;
            match next(&mut bytes, &mut bytes_of, line, &mut order) {
                Ok(Next::Header | Next::Blank) => {}
                Ok(Next::End) => return Ok(None),
                Ok(Next::Fault(fault)) => return Ok(Some(struck(line, fault).into())),
                Ok(Next::Event(event)) => break event,
                Err(problem) => return Err(Misread { line, problem: problem.into() }),
            }
        };
        let count = processes.len() as i64;
        let process = *processes.entry((event.actor, event.process)).or_insert(count);
        // Avoid `serde_json::Value`, which would lose digits of large numbers.
        let value = |raw: Box<RawValue>| {
            only(raw.get(), Syntax::Json)
                .map(Value::into_owned)
                .map_err(|misread| Misread { line, ..misread })
        };
        let (kind, value, error) = match event.what {
            What::Invoke(raw) => {
                let Some((f, value)) = function(value(raw)?) else {
                    let found = "this invocation".to_owned();
                    let expected = "\"f\" or {\"f\":value}";
                    let problem = recorded::Problem::Text { found, expected };
                    return Err(Misread { line, problem });
                };
                asked.push(f);
                (Kind::Invoke, value, Value::Nil)
            }
            What::Ok(raw) => (Kind::Ok, value(raw)?, Value::Nil),
            What::Fail(why) => (Kind::Fail, Value::Nil, Value::Text(why)),
            What::Info => (Kind::Info, Value::Nil, Value::Nil),
        };
        let f = asked.get(event.op as usize).cloned().unwrap_or_default().into();
        let (process, time) = (Process::Number(process), Some(event.at));
        let recorded = Recorded { line, kind, process, f, key: None, value, time };
        Ok(Some(Entry { recorded, error, is_final: false, index: None }))
    };
    std::iter::from_fn(move || next_entry().transpose())
}

/// Converts a fault to a nemesis entry, as in Jepsen's formats.
fn struck(line: usize, Fault { at, fault }: Fault<'_>) -> Recorded<'static> {
    Recorded {
        line,
        kind: Kind::Info,
        process: Process::Other("nemesis".into()),
        f: fault.into_owned().into(),
        key: None,
        value: Value::Nil,
        time: Some(at),
    }
}

/// Splits a serialized enum, such as `{"write":4}`, into the variant's name and its content.
fn function(content: Value<'_>) -> Option<(String, Value<'_>)> {
    match content {
        Value::Text(f) => Some((f.into_owned(), Value::Nil)),
        Value::Map(mut entries) if entries.len() == 1 => {
            let (f, value) = entries.pop()?;
            Some((f.word()?.to_owned(), value))
        }
        _ => None,
    }
}

/// A parsed line.
enum Next<Op, Ret> {
    Header,
    Event(Event<Op, Ret>),
    Fault(Fault<'static>),
    Blank,
    End,
}

fn next<Op: DeserializeOwned, Ret: DeserializeOwned>(
    input: &mut impl BufRead,
    text: &mut Vec<u8>,
    line: usize,
    order: &mut Order,
) -> Result<Next<Op, Ret>, Problem> {
    if !read_line(input, text)? {
        return if line == 1 { Err(Problem::NoHeader) } else { Ok(Next::End) };
    }
    if line == 1 {
        return header(&without_mark(text)).map(|()| Next::Header);
    }
    if text.iter().all(u8::is_ascii_whitespace) {
        return Ok(Next::Blank);
    }
    let event = match serde_json::from_slice(text) {
        Ok(event) => event,
        Err(error) if error.is_eof() => return Err(Problem::Truncated),
        Err(error) => {
            return serde_json::from_slice(text)
                .map(Next::Fault)
                .map_err(|_| Problem::NotAnEvent(error));
        }
    };
    order.follow(&event)?;
    Ok(Next::Event(event))
}

/// Reads the next line without its line ending. Returns `false` at the end of the input.
fn read_line(input: &mut impl BufRead, text: &mut Vec<u8>) -> Result<bool, Problem> {
    text.clear();
    input.take(MAX_LINE as u64 + 1).read_until(b'\n', text)?;
    let ended = text.last() == Some(&b'\n');
    if ended {
        text.pop();
    } else if text.len() > MAX_LINE {
        return Err(Problem::TooLong);
    }
    Ok(ended || !text.is_empty())
}

fn header(text: &str) -> Result<(), Problem> {
    let header: Header = serde_json::from_str(text).map_err(|_| Problem::NoHeader)?;
    if header.format != FORMAT {
        return Err(Problem::NoHeader);
    }
    if header.version != VERSION {
        return Err(Problem::Version { found: header.version });
    }
    Ok(())
}

/// The invocations read so far, for validating later lines.
#[derive(Default)]
struct Order {
    /// Each operation's actor, process and call number, and whether it has completed.
    invoked: Vec<(Actor, u32, u32, bool)>,
    /// Each process's open operation.
    busy: BTreeMap<(Actor, u32), u32>,
}

impl Order {
    fn follow<Op, Ret>(&mut self, event: &Event<Op, Ret>) -> Result<(), Problem> {
        let Event { op, actor, process, call, .. } = *event;
        if matches!(event.what, What::Invoke(_)) {
            let expected = self.invoked.len() as u32;
            if op != expected {
                return Err(Problem::Number { found: op, expected });
            }
            if let Some(&busy) = self.busy.get(&(actor, process)) {
                return Err(Problem::Busy { op, actor, process, busy });
            }
            self.busy.insert((actor, process), op);
            self.invoked.push((actor, process, call, false));
            return Ok(());
        }
        let Some((a, p, c, completed)) = self.invoked.get_mut(op as usize) else {
            return Err(Problem::NotInvoked { op });
        };
        if *completed {
            return Err(Problem::Again { op });
        }
        if (*a, *p, *c) != (actor, process, call) {
            return Err(Problem::Stranger { op, actor, process, call });
        }
        *completed = true;
        if !matches!(event.what, What::Info) {
            self.busy.remove(&(actor, process));
        }
        Ok(())
    }
}
