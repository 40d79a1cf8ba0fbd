//! Classifies the fields of an operation map, or the columns of a table, by their meaning.

use crate::recorded::{Assumptions, Problem, start_of};
use crate::value::Value;
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

/// The meaning of a field. The variants up to [`Role::Index`] each have a *standard* name, which is
/// the one that Jepsen uses. Any other name for a role is an *alias*.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Role {
    Type,
    Function,
    Process,
    Value,
    Key,
    Time,
    Error,
    Final,
    Index,
    /// The value of an invocation.
    Argument,
    /// The value of a completion.
    Result,
    /// The time of an invocation.
    Start,
    /// The time of a completion.
    End,
    /// A date. The time of day may be in another field.
    Date,
    /// A success flag, which may confirm or contradict the line's type.
    Success,
    /// Some time or duration, but not necessarily the time of the event.
    OtherTime,
    /// The server that handled an operation. It is used as the process if the line names none.
    Node,
    /// A field that is known not to affect a verdict.
    Metadata,
    Unknown,
}

const STANDARD_FIELDS: usize = Role::Index as usize + 1;

/// The role of a field's name.
#[derive(Clone, Copy)]
pub(crate) struct Meaning {
    pub(crate) role: Role,
    /// Whether the name is the standard one for that role, and not an alias.
    pub(crate) is_standard: bool,
}

/// The maximum number of notes about fields, so that many names cannot flood the output.
const MAX_NOTES: usize = 32;

// The words of which aliases consist, separated by spaces.
const PROCESSES: &str = "process proc client thread worker session actor goroutine p t";
const PROCESS_SUFFIXES: &str = "id name no num number";
const UNITS: &str = "s sec secs seconds ms millis milliseconds us µs micros microseconds ns nano \
                     nanos nanoseconds utc";
const TIMES: &str = "time timestamp ts t at datetime clock wall walltime wallclock eventtime \
                     unixtime unix epoch nanotime when instant";
const STARTS: &str = "start started begin began invoke invoked invocation call called";
const ENDS: &str = "end ended finish finished stop complete completed completion return returned";

fn is_in(words: &str, name: &str) -> bool {
    words.split(' ').any(|word| word == name)
}

/// Returns whether a name is one of the stems, alone or followed by one of the suffixes.
fn is_compound(name: &str, stems: &str, suffixes: &str) -> bool {
    let mut rests = stems.split(' ').filter_map(|stem| name.strip_prefix(stem));
    rests.any(|rest| rest.is_empty() || is_in(suffixes, rest))
}

/// Returns whether `test` accepts a name, as it is or without a unit at its end.
fn with_any_unit(name: &str, test: &dyn Fn(&str) -> bool) -> bool {
    test(name) || UNITS.split(' ').filter_map(|unit| name.strip_suffix(unit)).any(test)
}

/// Returns whether a name stands for the time of one of these events, as `start_time_ms` does.
fn is_time_of(name: &str, events: &str) -> bool {
    with_any_unit(name, &|name| is_compound(name, events, "time timestamp ts at"))
}

/// Returns whether a name stands for a time, without saying of which event.
///
/// Such a field is never used as an event's time. Its only effect is that a line which has no
/// recognized time is refused, because the lines may then not be in the order of the events.
fn is_other_time(name: &str) -> bool {
    // Databases name a timestamp by a past participle and `at`, as in `created_at` or `loggedAt`.
    // The ending `at` alone would also match `format` and `seat`.
    let is_participle_at = name.strip_suffix("at").is_some_and(|verb| verb.ends_with("ed"));

    is_participle_at
        || is_in(UNITS, name)
        || (name.contains("time") && !name.contains("timeout"))
        || with_any_unit(name, &|name| is_in("elapsed trel moment tick ticks", name))
}

impl Role {
    /// Returns the role of one of Jepsen's own field names, such as `type` or `f`.
    fn standard(name: &str) -> Option<Self> {
        Some(match name {
            "type" => Self::Type,
            "f" => Self::Function,
            "process" => Self::Process,
            "value" => Self::Value,
            "key" => Self::Key,
            "time" => Self::Time,
            "error" => Self::Error,
            "final?" | "final" => Self::Final,
            "index" => Self::Index,
            _ => return None,
        })
    }

    /// Classifies a field name. Its role does not depend on letter case, punctuation or a
    /// namespace.
    pub(crate) fn of(name: &str) -> Meaning {
        let (namespace, name) = name.rsplit_once('/').unwrap_or(("", name));
        let letters = name.chars().filter(|c| c.is_alphanumeric());
        let name: String = letters.flat_map(char::to_lowercase).collect();
        match Self::standard(&name) {
            Some(role) => Meaning { role, is_standard: namespace.is_empty() },
            None => Meaning { role: Self::alias(&name), is_standard: false },
        }
    }

    /// Returns the role of a name that is in lower case, and has no punctuation.
    fn alias(name: &str) -> Self {
        match name {
            "kind" | "event" | "eventtype" | "status" | "phase" | "outcome" => Self::Type,
            "op" | "opname" | "optype" | "operation" | "function" | "func" | "fn" | "method"
            | "action" | "command" | "cmd" => Self::Function,
            "val" | "v" | "txn" => Self::Value,
            "arg" | "argument" | "input" => Self::Argument,
            "result" | "output" | "ret" | "return" | "returned" | "returnvalue" | "response" => {
                Self::Result
            }
            "k" | "keyid" | "keyname" | "register" | "reg" | "object" | "obj" | "variable"
            | "var" => Self::Key,
            "err" | "errormessage" => Self::Error,
            "isfinal" => Self::Final,
            "date" | "day" => Self::Date,
            "ok" | "success" | "succeeded" | "applied" | "swapped" => Self::Success,
            "" | "exception" | "label" | "opindex" | "unnamed0" => Self::Metadata,
            "node" => Self::Node,
            _ if with_any_unit(name, &|name| is_in("latency duration", name)) => Self::Metadata,
            _ if with_any_unit(name, &|name| is_in(TIMES, name)) => Self::Time,
            _ if is_compound(name, PROCESSES, PROCESS_SUFFIXES) => Self::Process,
            _ if is_time_of(name, STARTS) => Self::Start,
            _ if is_time_of(name, ENDS) => Self::End,
            _ if is_other_time(name) => Self::OtherTime,
            _ => Self::Unknown,
        }
    }

    /// Returns the phrase that follows a field's name in a note, such as "names the key".
    fn purpose(self) -> &'static str {
        match self {
            Self::Type => "is the type of event",
            Self::Function => "names the function",
            Self::Process | Self::Node => "names the process",
            Self::Key => "names the key",
            Self::Error => "is the error",
            Self::Final => "marks final reads",
            Self::Argument => "is the argument",
            Self::Result => "is the result",
            Self::Start => "is the time of an invocation",
            Self::End => "is the time of a completion",
            Self::Time | Self::Date => "is the time",
            Self::Index => "is the index",
            _ => "is the value",
        }
    }
}

/// A field that does not have a standard name.
pub(crate) struct Field<'a> {
    pub(crate) role: Role,
    pub(crate) name: Cow<'a, str>,
    pub(crate) value: Value<'a>,
}

/// The fields of one operation.
#[derive(Default)]
pub(crate) struct Fields<'a> {
    standard: [Option<Value<'a>>; STANDARD_FIELDS],
    /// The fields with non-standard names that have not been consumed yet.
    pub(crate) others: Vec<Field<'a>>,
}

impl<'a> Fields<'a> {
    /// Removes the field with the standard name of `role`.
    pub(crate) fn take_standard(&mut self, role: Role) -> Option<Value<'a>> {
        self.standard.get_mut(role as usize)?.take()
    }

    /// Returns the first unused field of `role` that is not nil.
    pub(crate) fn other(&self, role: Role) -> Option<&Field<'a>> {
        self.others.iter().find(|field| field.role == role && !field.value.is_nil())
    }
}

/// Caches the role of each field name in one file, and tracks which names have already been
/// reported as assumptions.
pub(crate) struct Names {
    roles: BTreeMap<String, Meaning>,
    /// The aliases that have been reported as used.
    used: BTreeSet<String>,
    /// The names that have been reported as ignored.
    ignored: BTreeSet<String>,
    assumptions: Assumptions,
}

impl Names {
    pub(crate) fn new(assumptions: Assumptions) -> Self {
        Self {
            roles: BTreeMap::new(),
            used: BTreeSet::new(),
            ignored: BTreeSet::new(),
            assumptions,
        }
    }

    /// Groups a map's entries by role. A standard field may be repeated only with the same value.
    pub(crate) fn sort<'a>(
        &mut self,
        map: Vec<(Value<'a>, Value<'a>)>,
        fields: &mut Fields<'a>,
    ) -> Result<(), Problem> {
        for (name, value) in map {
            let name = match name {
                Value::Word(name) | Value::Text(name) => name,
                name => Cow::Owned(name.to_string()),
            };
            let Meaning { role, is_standard } = match Role::standard(&name) {
                Some(role) => Meaning { role, is_standard: true },
                None => self.classify(&name),
            };

            if is_standard {
                match &mut fields.standard[role as usize] {
                    Some(first) if *first != value => {
                        let found = format!("`{}` twice", start_of(&name));
                        return Err(Problem::Text { found, expected: "each field once" });
                    }
                    slot => *slot = Some(value),
                }
            } else if role != Role::Metadata {
                fields.others.push(Field { role, name, value });
            }
        }
        Ok(())
    }

    /// Like [`Role::of`], with a cache.
    fn classify(&mut self, name: &str) -> Meaning {
        if let Some(known) = self.roles.get(name) {
            return *known;
        }
        *self.roles.entry(name.to_owned()).or_insert(Role::of(name))
    }

    /// Removes and returns the value for `role`. Uses the field with the standard name, or an alias
    /// if that field is missing or nil.
    #[inline]
    pub(crate) fn take<'a>(
        &mut self,
        fields: &mut Fields<'a>,
        role: Role,
    ) -> Result<Value<'a>, Problem> {
        match fields.take_standard(role) {
            None if fields.others.is_empty() => Ok(Value::Nil),
            None | Some(Value::Nil) => {
                Ok(self.take_alias(fields, role)?.map_or(Value::Nil, |field| field.value))
            }
            Some(value) => Ok(value),
        }
    }

    /// Removes all non-standard fields of `role`, and returns one of them, reporting its use as an
    /// assumption. Fails if their values differ.
    pub(crate) fn take_alias<'a>(
        &mut self,
        fields: &mut Fields<'a>,
        role: Role,
    ) -> Result<Option<Field<'a>>, Problem> {
        let mut found: Option<Field<'a>> = None;
        for field in fields.others.extract_if(.., |field| field.role == role) {
            match &found {
                Some(first) if !first.value.is_nil() => {
                    if !field.value.is_nil() && field.value != first.value {
                        return Err(conflict(&first.name, &field.name));
                    }
                }
                _ => found = Some(field),
            }
        }

        if let Some(Field { name, value, .. }) = &found
            && !value.is_nil()
            && insert_limited(&mut self.used, name)
        {
            self.assumptions.note(format!("`{}` {}", start_of(name), role.purpose()));
        }
        Ok(found)
    }

    /// Reports, as an assumption, that the field `name` is ignored.
    pub(crate) fn ignore(&mut self, name: &str) {
        if !self.used.contains(name) && insert_limited(&mut self.ignored, name) {
            self.assumptions.note(match self.ignored.len() {
                MAX_NOTES => "further unknown fields do not affect the verdict".to_owned(),
                _ => format!("`{}` does not affect the verdict", start_of(name)),
            });
        }
    }
}

/// Adds a name to a set of limited size, and returns whether it was added.
fn insert_limited(names: &mut BTreeSet<String>, name: &str) -> bool {
    names.len() < MAX_NOTES && !names.contains(name) && names.insert(name.to_owned())
}

/// Creates an error for two fields that have the same role but different values.
pub(crate) fn conflict(first: &str, second: &str) -> Problem {
    let found = format!("`{}` and `{}` disagree", start_of(first), start_of(second));
    Problem::Text { found, expected: "only one of them" }
}
