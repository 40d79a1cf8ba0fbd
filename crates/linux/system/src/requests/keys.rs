//! The format of the keys `[requests]`, `state` and `canceled`.

use history::requests::{self, Pattern};
use serde::Deserialize;
use toml::Value;

/// A value in `[requests]`. `retry` says that callers repeat the request until it succeeds, and
/// `reply = false` that its reply is not compared. With `pending`, a success may still be canceled.
#[derive(Deserialize)]
#[serde(untagged, deny_unknown_fields)]
#[serde(expecting = "expected a command, or { run = \"COMMAND\", retry = true, reply = false, \
                     pending = true }")]
pub(crate) enum Request {
    Command(String),
    Table { run: String, retry: Option<bool>, reply: Option<bool>, pending: Option<bool> },
}

/// The value of `state`. Its command runs where the requests do, unless it names a `machine`.
#[derive(Deserialize)]
#[serde(untagged, deny_unknown_fields)]
#[serde(expecting = "expected a command, or { run = \"COMMAND\", machine = \"db\" }")]
pub(crate) enum State {
    Command(String),
    Table { run: String, machine: Option<String> },
}

/// The value of `canceled`: one pattern, or a list of them.
#[derive(Deserialize)]
#[serde(try_from = "Value")]
pub(crate) struct Canceled(pub(super) Vec<Pattern>);

impl TryFrom<Value> for Canceled {
    type Error = String;

    fn try_from(value: Value) -> Result<Self, String> {
        let patterns = match value {
            Value::Array(patterns) if !patterns.is_empty() => patterns,
            pattern => vec![pattern],
        };
        patterns.iter().map(read_pattern).collect::<Result<_, _>>().map(Self)
    }
}

fn read_pattern(value: &Value) -> Result<Pattern, String> {
    // An empty pattern would match every row, and leave nothing to compare.
    let Some(fields) = value.as_table().filter(|fields| !fields.is_empty()) else {
        return Err("`canceled` needs the fields of a canceled row, such as \
                    { status = \"canceled\" }, or a list of such patterns"
            .into());
    };

    let read_field = |(key, value): (&String, &Value)| match value {
        Value::String(text) => Ok((key.clone(), text.clone())),
        Value::Integer(_) | Value::Boolean(_) => Ok((key.clone(), value.to_string())),
        _ => Err(format!(
            "in `canceled`, {key:?} needs one string, integer or boolean. For alternatives, write \
             a list: [{{ status = \"canceled\" }}, {{ status = \"failed\" }}]"
        )),
    };
    fields.iter().map(read_field).collect()
}

impl State {
    /// Returns the command that prints the state.
    pub(crate) fn script(&self) -> &str {
        match self {
            Self::Command(run) | Self::Table { run, .. } => run,
        }
    }

    /// Returns the machine on which that command runs, if the file names one.
    pub(crate) fn machine(&self) -> Option<&str> {
        match self {
            Self::Command(_) => None,
            Self::Table { machine, .. } => machine.as_deref(),
        }
    }
}

impl Request {
    /// Returns the command that makes the request.
    pub(crate) fn script(&self) -> &str {
        match self {
            Self::Command(run) | Self::Table { run, .. } => run,
        }
    }

    /// Fills in the defaults: a request is not retried, and its reply is compared.
    pub(super) fn resolve(&self, name: &str) -> requests::Request {
        requests::Request {
            name: name.to_owned(),
            kind: None,
            former: None,
            run: self.script().to_owned(),
            retry: matches!(self, Self::Table { retry: Some(true), .. }),
            pending: matches!(self, Self::Table { pending: Some(true), .. }),
            reply: !matches!(self, Self::Table { reply: Some(false), .. }),
        }
    }
}
