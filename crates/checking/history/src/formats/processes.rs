//! Distinguishes clients from fault injectors, and checks that operations without a process can be
//! paired in order.

use super::operation::unexpected;
use crate::recorded::{Assumptions, Kind, Problem, Process, Recorded, start_of};
use crate::value::{Scalar, Value};
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// The open operations that share one function and whose lines name no process.
#[derive(Default)]
struct Open {
    /// Their arguments, oldest first.
    arguments: VecDeque<Scalar>,
    /// How often each argument occurs.
    counts: BTreeMap<Scalar, usize>,
}

/// The processes of one file.
pub(crate) struct Processes {
    assumptions: Assumptions,
    /// The clients that have "nemesis" in their name.
    lookalikes: BTreeSet<String>,
    unnamed: BTreeMap<String, Open>,
}

impl Processes {
    pub(crate) fn new(assumptions: Assumptions) -> Self {
        Self { assumptions, lookalikes: BTreeSet::new(), unnamed: BTreeMap::new() }
    }

    /// Renames a process such as `nemesis-2` to `nemesis`, Jepsen's fault injector, as long as it
    /// has had only `:info` lines. Otherwise the process is treated as a client.
    pub(crate) fn identify<'a>(&mut self, process: Process<'a>, kind: Option<Kind>) -> Process<'a> {
        let Process::Other(name) = &process else { return process };
        let mut windows = name.as_bytes().windows("nemesis".len());
        if !process.is_client()
            || !windows.any(|window| window.eq_ignore_ascii_case(b"nemesis"))
            || self.lookalikes.contains(&**name)
        {
            return process;
        }
        if kind != Some(Kind::Info) {
            self.lookalikes.insert(name.to_string());
            return process;
        }
        self.assumptions.note(format!("process `{}` is a nemesis, not a client", start_of(name)));
        Process::Other(Cow::Borrowed("nemesis"))
    }

    /// Tracks a line that names no process. A completion is paired with the oldest open operation
    /// that has the same function. If several are open, two cases make that guess unsafe and are
    /// errors: the completion's value matches a later invocation instead, or the line has an
    /// unrecognized field (`unknown`) that may name the process.
    pub(crate) fn pair_unnamed(
        &mut self,
        recorded: &Recorded<'_>,
        unknown: Option<&str>,
    ) -> Result<(), Problem> {
        let open = self.unnamed.entry(recorded.f.to_string()).or_default();
        let argument = || {
            let key = recorded.key.clone().unwrap_or(Value::Nil);
            Value::List(vec![key, recorded.value.clone()]).canonical()
        };
        if recorded.kind == Kind::Invoke {
            let argument = argument();
            *open.counts.entry(argument.clone()).or_default() += 1;
            open.arguments.push_back(argument);
            return Ok(());
        }
        let Some(oldest) = open.arguments.pop_front() else {
            self.assumptions.note("operations without a process belong to different clients");
            return Ok(());
        };
        self.assumptions.note(
            "a completion without a process belongs to the oldest open operation with its `f`",
        );
        if !open.arguments.is_empty() {
            let expected = "a `process` on each line, because several operations are open";
            if let Some(name) = unknown {
                return Err(unexpected(&format_args!("`{name}` but no `process`"), expected));
            }
            let own = argument();
            if own != oldest && open.counts.get(&own).is_some_and(|count| *count > 0) {
                return Err(unexpected(&"a completion out of order", expected));
            }
        }
        match open.counts.get_mut(&oldest) {
            Some(count) if *count > 1 => *count -= 1,
            _ => drop(open.counts.remove(&oldest)),
        }
        Ok(())
    }
}
