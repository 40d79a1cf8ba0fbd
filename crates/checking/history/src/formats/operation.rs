//! Interprets Jepsen's operation maps, from EDN, JSON or the rows of a table. A field that can
//! affect the verdict is either understood or rejected. Unknown fields that are ignored are
//! reported as assumptions.

use super::clock::{self, Stamp};
use super::failure::observe_failed_cas;
use super::fields::{Fields, Names, Role, conflict};
use super::processes::Processes;
use crate::recorded::{Assumptions, Entry, Kind, Misread, Problem, Process, Recorded, start_of};
use crate::value::Value;
use std::borrow::Cow;
use std::collections::BTreeSet;
use std::fmt::Display;

/// Functions whose invocation needs no value.
const NO_ARGUMENT: &str = "read r get dequeue deq pop poll drain generate final-read acquire \
                           release lock unlock";

/// Functions whose successful completion needs no value.
const NO_RESULT: &str = "write w put append add enqueue enq push broadcast transfer acquire \
                         release lock unlock";

/// A text that contains operation maps. It can be parsed more than once.
pub(crate) trait Source<'a>: 'a {
    /// Parses the maps, each with its line.
    fn maps(
        &self,
        assumptions: &Assumptions,
    ) -> impl Iterator<Item = Result<(usize, Value<'a>), Misread>> + use<'a, Self>;

    /// Returns `true` if a quick scan shows that every field called `name` is a whole number.
    fn has_whole_numbers(&self, _name: &str) -> bool {
        false
    }

    /// Returns whether the file may come from a locale that writes a thousand as `1.000`.
    fn may_group_with_points(&self) -> bool {
        false
    }
}

/// How the times of a file are converted to nanoseconds.
enum Times {
    /// No line had a time yet.
    Undecided,
    /// The times are whole numbers, and need no conversion.
    Whole,
    /// The times were converted in advance. The iterator yields those of the remaining lines.
    Converted(std::vec::IntoIter<Option<u64>>),
}

/// Parses the operations of a source.
///
/// How to interpret one time depends on all the other times in the file. Unless they are all whole
/// numbers, the first line with a time therefore triggers a separate pass over the file.
pub(crate) fn entries<'a, S: Source<'a>>(
    source: S,
    assumptions: &Assumptions,
) -> impl Iterator<Item = Result<Entry<'a>, Misread>> + use<'a, S> {
    let mut reader = Interpreter::new(assumptions.clone());
    let mut times = Times::Undecided;
    source.maps(assumptions).map(move |map| {
        let (line, map) = map?;
        let (mut entry, time) =
            reader.entry(line, map).map_err(|problem| Misread { line, problem })?;
        if time.is_nil() {
            return Ok(entry);
        }
        if let Times::Undecided = times {
            let name = reader.time_field.as_deref().unwrap_or("time");
            let quick = clock::whole(&time).is_some() && source.has_whole_numbers(name);
            times = if quick { Times::Whole } else { survey(&source, &reader.assumptions)? };
        }
        entry.recorded.time = match &mut times {
            Times::Converted(times) => times.next().flatten(),
            _ if clock::whole(&time).is_some() || !entry.recorded.process.is_client() => {
                clock::whole(&time)
            }
            _ => {
                let problem = unexpected(&time, "a whole number, like the earlier times");
                return Err(Misread { line, problem });
            }
        };
        Ok(entry)
    })
}

/// Reads all times of a source, up to its first error, and decides how to convert them.
fn survey<'a>(source: &impl Source<'a>, assumptions: &Assumptions) -> Result<Times, Misread> {
    let stamps = || {
        let mut reader = Interpreter::new(Assumptions::default());
        let stamps = source.maps(&Assumptions::default()).map_while(move |map| {
            let (line, map) = map.ok()?;
            let (entry, value) = reader.entry(line, map).ok()?;
            Some(Stamp { line, value, of_client: entry.recorded.process.is_client() })
        });
        stamps.filter(|stamp| !stamp.value.is_nil())
    };
    if stamps().all(|stamp| !stamp.of_client || clock::whole(&stamp.value).is_some()) {
        return Ok(Times::Whole);
    }
    let stamps: Vec<Stamp<'_>> = stamps().collect();
    let times = clock::convert(&stamps, source.may_group_with_points(), assumptions)?;
    Ok(Times::Converted(times.into_iter()))
}

/// The state that is needed to interpret the maps of one file, in order.
struct Interpreter {
    assumptions: Assumptions,
    names: Names,
    processes: Processes,
    /// The name of the field that has the times.
    time_field: Option<String>,
    /// The names of unknown fields that have appeared on the same line as an argument or result.
    /// Such a field cannot be the line's value under another name.
    beside_values: BTreeSet<String>,
    has_invocations: bool,
    has_default_function: bool,
    last_index: Option<i64>,
}

impl Interpreter {
    fn new(assumptions: Assumptions) -> Self {
        Self {
            names: Names::new(assumptions.clone()),
            processes: Processes::new(assumptions.clone()),
            assumptions,
            time_field: None,
            beside_values: BTreeSet::new(),
            has_invocations: false,
            has_default_function: false,
            last_index: None,
        }
    }

    /// Converts one map to an entry. The time is returned separately and unconverted.
    fn entry<'a>(
        &mut self,
        line: usize,
        map: Value<'a>,
    ) -> Result<(Entry<'a>, Value<'a>), Problem> {
        let Value::Map(map) = map else {
            return Err(unexpected(&map, "an operation map"));
        };
        let fields = &mut Fields::default();
        self.names.sort(map, fields)?;
        let mut process = self.names.take(fields, Role::Process)?;
        if process.is_nil() {
            process = self.names.take(fields, Role::Node)?;
        }
        fields.others.retain(|field| field.role != Role::Node);
        let process = match process {
            process @ (Value::List(_) | Value::Set(_) | Value::Map(_) | Value::Bool(_)) => {
                return Err(unexpected(&process, "a :process by its number or its name"));
            }
            process => Process::of(process).unwrap_or(Process::Unnamed),
        };
        let written_kind = self.names.take(fields, Role::Type)?;
        let kind = written_kind.word().and_then(Kind::parse_lenient);
        let f = self.names.take(fields, Role::Function)?;
        let process = self.processes.identify(process, kind);
        if !process.is_client() {
            let f = match f {
                Value::Word(name) | Value::Text(name) => function(name),
                f => Cow::Owned(f.to_string()),
            };
            let value = fields.take_standard(Role::Value).unwrap_or(Value::Nil);
            let time = self.names.take(fields, Role::Time).unwrap_or(Value::Nil);
            let (kind, key) = (Kind::Info, None);
            return Ok((Recorded { line, kind, process, f, key, value, time: None }.into(), time));
        }
        self.has_invocations |= kind == Some(Kind::Invoke);
        if !self.has_invocations
            && let Some(start) = fields.other(Role::Start)
        {
            let found = format!("a whole operation with `{}` in one record", start.name);
            let expected = "one record for its invocation and one for its completion, each with \
                            a `type` and a `time`";
            return Err(unexpected(&found, expected));
        }
        let kind = kind.ok_or_else(|| match written_kind {
            Value::Nil => {
                unexpected(&"an operation map without :type", ":invoke, :ok, :fail or :info")
            }
            kind => unexpected(&kind, "a :type of :invoke, :ok, :fail or :info"),
        })?;
        check_outcome(kind, fields)?;
        let f = match f {
            Value::Nil => self.default_function(),
            Value::Word(name) | Value::Text(name) => function(name),
            f => return Err(unexpected(&f, "an :f by its name")),
        };
        let key = Some(self.names.take(fields, Role::Key)?).filter(|key| !key.is_nil());
        let time = self.time(kind, fields)?;
        let error = self.names.take(fields, Role::Error)?;
        let is_final = match self.names.take(fields, Role::Final)? {
            Value::Nil => false,
            flag => {
                boolean(&flag).ok_or_else(|| unexpected(&flag, "a :final? of true or false"))?
            }
        };
        let index = fields.take_standard(Role::Index).and_then(|index| index.int());
        if time.is_nil() && index.is_some() {
            if index < self.last_index {
                self.assumptions
                    .note("the lines give the order of events, although `index` differs");
            }
            self.last_index = index;
        }
        let value = self.value(kind, &f, fields)?;
        let recorded = Recorded { line, kind, process, f, key, value, time: None };
        if recorded.process == Process::Unnamed {
            let unknown = fields.other(Role::Unknown).map(|field| &*field.name);
            self.processes.pair_unnamed(&recorded, unknown)?;
        }
        for field in fields.others.iter().filter(|field| !field.value.is_nil()) {
            self.names.ignore(&field.name);
        }
        let mut entry = Entry { recorded, error, is_final, index };
        observe_failed_cas(&mut entry, &self.assumptions);
        Ok((entry, time))
    }

    fn default_function(&mut self) -> Cow<'static, str> {
        if !std::mem::replace(&mut self.has_default_function, true) {
            self.assumptions.note(DEFAULT_FUNCTION);
        }
        Cow::Borrowed("txn")
    }

    /// Removes and returns the time from a client line's fields. All client lines must keep their
    /// time in the same field.
    fn time<'a>(&mut self, kind: Kind, fields: &mut Fields<'a>) -> Result<Value<'a>, Problem> {
        // If another field holds the times, `when` is more likely a detail of the operation.
        for field in fields.others.iter_mut().filter(|field| field.name == "when") {
            if self.time_field.as_deref().is_some_and(|name| name != "when") {
                field.role = Role::Unknown;
            }
        }
        let (name, time) = match fields.take_standard(Role::Time) {
            None | Some(Value::Nil) => match self.other_time(kind, fields)? {
                Some(found) => found,
                None => return Ok(Value::Nil),
            },
            Some(time) => (Cow::Borrowed("time"), time),
        };
        let first = self.time_field.get_or_insert_with(|| name.to_string());
        if *first != name && !first.eq_ignore_ascii_case(&name) {
            let found = format!("a time in `{name}` after times in `{first}`");
            return Err(unexpected(&found, "all times in one field"));
        }
        // Spreadsheets often have the date and the time of day in two columns.
        let Some(clock) = time.word().filter(|time| is_time_of_day(time)) else { return Ok(time) };
        Ok(match self.names.take_alias(fields, Role::Date)? {
            Some(date) if !date.value.is_nil() => {
                let date = date.value.word().map_or_else(|| date.value.to_string(), str::to_owned);
                Value::Text(format!("{date} {clock}").into())
            }
            _ => time,
        })
    }

    /// Takes a time out of a non-standard field, and returns it with the field's name.
    fn other_time<'a>(
        &mut self,
        kind: Kind,
        fields: &mut Fields<'a>,
    ) -> Result<Option<(Cow<'a, str>, Value<'a>)>, Problem> {
        let (bound, opposite) = match kind {
            Kind::Invoke => (Role::Start, Role::End),
            _ => (Role::End, Role::Start),
        };
        for role in [Role::Time, bound, Role::Date] {
            if fields.other(role).is_some()
                && let Some(field) = self.names.take_alias(fields, role)?
            {
                if role != bound {
                    return Ok(Some((field.name, field.value)));
                }
                fields.others.retain(|field| field.role != opposite);
                return Ok(Some((Cow::Borrowed("start/end"), field.value)));
            }
        }
        match fields.other(Role::OtherTime) {
            Some(field) => {
                let found = format!("`{}` but no `time`", field.name);
                Err(unexpected(&found, "the time of each event in `time`"))
            }
            None => Ok(None),
        }
    }

    /// Takes the argument or result out of a client line's fields.
    fn value<'a>(
        &mut self,
        kind: Kind,
        f: &str,
        fields: &mut Fields<'a>,
    ) -> Result<Value<'a>, Problem> {
        let mut value = fields.take_standard(Role::Value);
        if fields.others.is_empty() {
            return Ok(value.unwrap_or(Value::Nil));
        }
        if value.is_none() {
            value = self.names.take_alias(fields, Role::Value)?.map(|field| field.value);
        }
        let own = if kind == Kind::Ok { Role::Result } else { Role::Argument };
        match (&value, fields.other(own)) {
            (None | Some(Value::Nil), _) => {
                value = self.names.take_alias(fields, own)?.map(|field| field.value).or(value);
            }
            // A result of `true` only confirms the success.
            (Some(_), Some(other)) if kind == Kind::Ok && other.value == Value::Bool(true) => {}
            (Some(value), Some(other)) if other.value != *value => {
                return Err(conflict("value", &other.name));
            }
            _ => {}
        }
        if value.is_none() && !needs_value(kind, f) {
            value = self.names.take_alias(fields, Role::Argument)?.map(|field| field.value);
        }
        fields.others.retain(|field| match field.role {
            Role::Argument => kind == Kind::Invoke,
            Role::Result => kind == Kind::Ok,
            _ => true,
        });
        let unknown = fields
            .others
            .iter()
            .filter(|field| field.role == Role::Unknown && !field.value.is_nil());
        for field in unknown {
            if self.beside_values.contains(&*field.name) {
                continue;
            }
            match value {
                None if needs_value(kind, f) => {
                    let found = format!("`{}` but no `value`", field.name);
                    return Err(unexpected(&found, "the argument or result in `value`"));
                }
                None => {}
                Some(Value::Nil) if kind != Kind::Invoke => {}
                Some(_) => drop(self.beside_values.insert(field.name.to_string())),
            }
        }
        Ok(value.unwrap_or(Value::Nil))
    }
}

/// The assumption that is reported when an operation has no `f` field.
pub(crate) const DEFAULT_FUNCTION: &str = "an operation without `f` is a transaction";

/// Returns whether a line's value may affect the verdict.
pub(crate) fn needs_value(kind: Kind, f: &str) -> bool {
    let is_in = |list: &str| list.split(' ').any(|name| name.eq_ignore_ascii_case(f));
    match kind {
        Kind::Invoke => !is_in(NO_ARGUMENT),
        Kind::Ok => !is_in(NO_RESULT),
        Kind::Fail | Kind::Info => false,
    }
}

/// Removes the extra fields that only repeat a completion's outcome, such as `success`. Fails if
/// one of them contradicts the outcome.
fn check_outcome(kind: Kind, fields: &mut Fields<'_>) -> Result<(), Problem> {
    let mut contradiction = None;
    fields.others.retain(|field| {
        let agrees = match field.role {
            Role::Type | Role::Result => {
                field.value.word().and_then(Kind::parse_lenient).map(|other| other == kind)
            }
            Role::Success => boolean(&field.value).map(|success| success == (kind == Kind::Ok)),
            _ => None,
        };
        if agrees == Some(false) && kind != Kind::Invoke {
            contradiction = Some(conflict("type", &field.name));
        }
        agrees.is_none()
    });
    contradiction.map_or(Ok(()), Err)
}

fn boolean(value: &Value<'_>) -> Option<bool> {
    match value {
        Value::Bool(flag) => Some(*flag),
        Value::Int(bit @ (0 | 1)) => Some(*bit == 1),
        value => value.word()?.to_ascii_lowercase().parse().ok(),
    }
}

/// Returns whether a text starts with the hours of a time of day.
fn is_time_of_day(text: &str) -> bool {
    text.find(':').is_some_and(|hours| hours <= 2)
}

/// Creates an error that quotes the start of what was found.
pub(crate) fn unexpected(found: &dyn Display, expected: &'static str) -> Problem {
    Problem::Text { found: start_of(&found.to_string()), expected }
}

/// Strips whitespace and a keyword's colon from a function's name.
pub(crate) fn function(name: Cow<'_, str>) -> Cow<'_, str> {
    match name {
        Cow::Borrowed(name) => Cow::Borrowed(name.trim().trim_start_matches(':')),
        Cow::Owned(name) => Cow::Owned(name.trim().trim_start_matches(':').to_owned()),
    }
}
