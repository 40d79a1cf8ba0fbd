//! Builds a model's [`History`] from recorded lines, and keeps their line numbers. Impossible
//! sequences, such as a completion without an invocation, are rejected.

use crate::recorded::{Kind, Misread, Problem, Process, Recorded};
use crate::{Actor, Event, History, What};
use std::borrow::Cow;
use std::collections::{BTreeMap, VecDeque};

/// The outcome that a completion reports.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Answer<Ret> {
    /// The operation took effect, with this result.
    Ok(Ret),
    /// The operation did not take effect, and never will.
    Fail,
    /// The completion has no usable result, so the outcome counts as unknown.
    Nothing,
}

/// A typed history, with the line of each event.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ParsedHistory<Op, Ret> {
    /// The history. In each event, `process` is an index for the recorded process, and `call` is
    /// the line of the invocation. `actor` is a client, which has the recorded process's own number
    /// if that fits in a `u16`.
    pub history: History<Op, Ret>,
    /// The line of each event.
    pub lines: Vec<u32>,
}

/// An operation that was invoked and has not completed.
struct Open<'a> {
    op: u32,
    process: u32,
    /// The index of its invocation among the events.
    event: usize,
    f: Cow<'a, str>,
}

/// The state of a process.
enum Doing<'a> {
    Nothing,
    Running(Open<'a>),
    /// The process's last operation ended with an unknown outcome, at this line.
    Crashed(usize),
}

/// The fields of the `Event` that a line becomes, except for `what`.
struct Place {
    at: u64,
    op: u32,
    actor: Actor,
    process: u32,
    call: u32,
    /// For a completion, the index of its invocation among the events.
    ends: Option<usize>,
}

/// Matches completions with invocations, and gives processes dense indices.
#[derive(Default)]
struct Pairing<'a> {
    /// The line of each event so far.
    lines: Vec<u32>,
    operations: u32,
    processes: Vec<Doing<'a>>,
    /// Open operations without a process, by function, oldest first.
    unnamed: BTreeMap<Cow<'a, str>, VecDeque<Open<'a>>>,
    numbered: BTreeMap<i64, u32>,
    named: BTreeMap<String, u32>,
}

impl<'a> Pairing<'a> {
    fn next(&mut self) -> u32 {
        self.processes.push(Doing::Nothing);
        self.processes.len() as u32 - 1
    }

    /// Returns the index of a process, or `None` if it is unnamed.
    fn number(&mut self, process: &Process<'_>) -> Option<u32> {
        let known = match process {
            Process::Unnamed => return None,
            Process::Number(number) => self.numbered.get(number),
            Process::Other(name) => self.named.get(&**name),
        };
        if let Some(known) = known {
            return Some(*known);
        }
        let next = self.next();
        match process {
            Process::Number(number) => self.numbered.insert(*number, next),
            _ => self.named.insert(process.name().to_owned(), next),
        };
        Some(next)
    }

    /// Checks that a process is free to invoke an operation.
    fn may_begin(&self, number: u32, name: &Process<'_>) -> Result<(), Problem> {
        let process = || name.to_string();
        match &self.processes[number as usize] {
            Doing::Nothing => Ok(()),
            Doing::Running(open) => {
                Err(Problem::Busy { process: process(), line: self.lines[open.event] as usize })
            }
            Doing::Crashed(line) => Err(Problem::Crashed { process: process(), line: *line }),
        }
    }

    /// Removes and returns the open operation that a completion belongs to.
    fn end(&mut self, number: Option<u32>, recorded: &Recorded<'_>) -> Result<Open<'a>, Problem> {
        let process = || recorded.process.to_string();
        let open = match number {
            Some(number) => {
                match std::mem::replace(&mut self.processes[number as usize], Doing::Nothing) {
                    Doing::Running(open) => Some(open),
                    Doing::Nothing | Doing::Crashed(_) => None,
                }
            }
            None => {
                self.unnamed.get_mut(&*recorded.f).and_then(VecDeque::pop_front).or_else(|| {
                    // No open operation has this function. Take the oldest, for the error below.
                    let open = self.unnamed.values_mut().filter_map(VecDeque::pop_front);
                    open.min_by_key(|open| open.event)
                })
            }
        };
        let Some(open) = open else {
            return Err(Problem::NotInvoked { process: process() });
        };
        if open.f != recorded.f {
            return Err(Problem::Other {
                process: process(),
                found: recorded.f.to_string(),
                line: self.lines[open.event] as usize,
                f: open.f.into_owned(),
            });
        }
        if let (Kind::Info, Some(number)) = (recorded.kind, number) {
            self.processes[number as usize] = Doing::Crashed(recorded.line);
        }
        Ok(open)
    }

    /// Matches the next line with its operation, which is a new one if the line is an invocation.
    fn place(&mut self, recorded: &Recorded<'a>) -> Result<Place, Problem> {
        let process = self.number(&recorded.process);
        let line = u32::try_from(recorded.line).map_err(|_| Problem::Many)?;
        let at = recorded.time.unwrap_or_default();
        let event = self.lines.len();
        let place = if recorded.kind == Kind::Invoke {
            if let Some(number) = process {
                self.may_begin(number, &recorded.process)?;
            }
            let number = process.unwrap_or_else(|| self.next());
            let op = self.operations;
            let open = Open { op, process: number, event, f: recorded.f.clone() };
            match process {
                Some(process) => self.processes[process as usize] = Doing::Running(open),
                None => self.unnamed.entry(open.f.clone()).or_default().push_back(open),
            }
            self.operations += 1;
            let actor = client(&recorded.process, number);
            Place { at, op, actor, process: number, call: line, ends: None }
        } else {
            let Open { op, process: number, event, .. } = self.end(process, recorded)?;
            let actor = client(&recorded.process, number);
            let call = self.lines[event];
            Place { at, op, actor, process: number, call, ends: Some(event) }
        };
        self.lines.push(line);
        Ok(place)
    }
}

/// Returns the client actor for a process. The client gets the process's own number if that fits in
/// a `u16`, and otherwise the index `number`.
fn client(process: &Process<'_>, number: u32) -> Actor {
    let Process::Number(own) = process else {
        return Actor::Client(number as u16);
    };
    let own = u16::try_from(*own).ok();
    Actor::Client(own.unwrap_or((number & u32::from(u16::MAX)) as u16))
}

impl<Op, Ret> History<Op, Ret> {
    /// Builds a history from recorded lines. `op` converts an invocation, and `answer` a completion
    /// ([`Kind::Ok`] or [`Kind::Fail`]). Lines that are not from a client are skipped.
    ///
    /// # Errors
    ///
    /// The first line that the reader, `op` or `answer` rejects, or that no process could have
    /// produced.
    pub fn told<'a>(
        records: impl Iterator<Item = Result<Recorded<'a>, Misread>>,
        mut op: impl FnMut(&Recorded<'a>) -> Result<Op, Problem>,
        mut answer: impl FnMut(&Op, &Recorded<'a>) -> Result<Answer<Ret>, Problem>,
    ) -> Result<ParsedHistory<Op, Ret>, Misread> {
        let mut pairing = Pairing::default();
        let mut events: Vec<Event<Op, Ret>> = Vec::new();
        for recorded in records {
            let recorded = recorded?;
            if !recorded.process.is_client() {
                continue;
            }
            let wrong = |problem| Misread { line: recorded.line, problem };
            let Place { at, op: number, actor, process, call, ends } =
                pairing.place(&recorded).map_err(wrong)?;
            let what = match ends.map(|event| &events[event].what) {
                Some(What::Invoke(asked)) if recorded.kind != Kind::Info => {
                    match answer(asked, &recorded).map_err(wrong)? {
                        Answer::Ok(ret) => What::Ok(ret),
                        Answer::Fail => What::Fail("fail".into()),
                        Answer::Nothing => What::Info,
                    }
                }
                Some(_) => What::Info,
                None => What::Invoke(op(&recorded).map_err(wrong)?),
            };
            events.push(Event { at, op: number, actor, process, call, what });
        }
        Ok(ParsedHistory { history: Self { events }, lines: pairing.lines })
    }
}
