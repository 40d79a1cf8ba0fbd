//! Histories as Jepsen stores them: operation maps in EDN, one after the other or in one vector or
//! list.
//!
//! ```text
//! {:process 0, :type :invoke, :f :write, :value 4, :time 1200}
//! {:process 0, :type :ok,     :f :write, :value 4, :time 31000}
//! ```
//!
//! Comments are skipped, and so are tags such as in `#jepsen.history.Op{…}`. A completion without
//! `:process` ends the oldest open operation with its `:f`. A missing `:f` means `:txn`.

use super::syntax::Syntax;
use super::values::only;
use crate::recorded::Misread;
use crate::value::{Scalar, Value};
use crate::{Actor, Event, History, What};
use std::io::{self, Write};

/// Parses a text that holds exactly one value. Errors are reported at `line`.
///
/// # Errors
///
/// If the text is not exactly one EDN value.
pub fn value(text: &str, line: usize) -> Result<Value<'_>, Misread> {
    only(text, Syntax::Edn).map_err(|error| Misread { line, ..error })
}

/// Parses a single value that is not a collection. `None` for any other text.
pub fn scalar(text: &str) -> Option<Scalar> {
    value(text, 1).ok()?.scalar()
}

/// Writes a history as Jepsen's operation maps, one per line. `op` returns an operation's function
/// and argument, and `ret` converts a result to a value. Each logical process gets its own number.
///
/// # Errors
///
/// If writing to `out` fails.
pub fn write<Op, Ret>(
    history: &History<Op, Ret>,
    mut out: impl Write,
    op: impl Fn(&Op) -> (String, Value<'static>),
    ret: impl Fn(&Op, &Ret) -> Value<'static>,
) -> io::Result<()> {
    let mut asked: Vec<&Op> = Vec::new();
    let mut processes = std::collections::BTreeMap::new();
    for (index, event) in history.events.iter().enumerate() {
        let Event { at, op: number, actor, process, what, .. } = event;
        let next = processes.len();
        let process = *processes.entry((*actor, *process)).or_insert(next);
        if let What::Invoke(op) = what {
            asked.push(op);
        }
        let Some(&asked) = asked.get(*number as usize) else { continue };
        let (f, value) = op(asked);
        let (kind, value, error) = match what {
            What::Invoke(_) => ("invoke", value, None),
            What::Ok(answer) => ("ok", ret(asked, answer), None),
            What::Fail(why) => ("fail", value, Some(Value::Text(why.clone()))),
            What::Info => ("info", value, None),
        };
        let f = Value::Word(f.into());
        write!(out, "{{:index {index}, :type :{kind}, :process {process}, :f {f}, ")?;
        write!(out, ":value {value}, :time {at}")?;
        if let Some(error) = error {
            write!(out, ", :error {error}")?;
        }
        if let Actor::Role(node) = actor {
            write!(out, ", :node \"n{node}\"")?;
        }
        writeln!(out, "}}")?;
    }
    out.flush()
}
