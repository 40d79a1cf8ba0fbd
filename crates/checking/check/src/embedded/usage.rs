//! Finds the lines of a history that a checker has used, and the results that it has ignored.
//!
//! A test needs both to notice a pass that proves little, such as a run in which no write succeeds.
//! They are computed from the original lines, because the parser drops some operations and expands
//! others.

use super::UsedLine;
use history::recorded::{Format, Kind, Misread, Recorded, read};
use history::value::Value;
use std::collections::{BTreeMap, BTreeSet};

/// The lines that a checker has used, and the functions whose results it has ignored.
#[derive(Default)]
pub(super) struct Usage {
    /// See [`Judgement::operations`](super::Judgement::operations).
    pub(super) operations: BTreeMap<usize, UsedLine>,
    /// See [`Judgement::unjudged`](super::Judgement::unjudged).
    pub(super) unjudged: BTreeSet<String>,
}

impl Usage {
    /// Classifies the clients' lines. The checker has ignored `skipped_functions`, and has taken
    /// each of `result_lines` as a success or an observation.
    pub(super) fn of(
        text: &str,
        skipped_functions: &BTreeSet<String>,
        result_lines: &BTreeSet<usize>,
    ) -> Result<Self, Misread> {
        let mut usage = Self::default();
        // The argument of each process's latest skipped operation.
        let mut arguments = BTreeMap::new();

        for line in read(Format::Json, text) {
            let line = line?;
            if !line.process.is_client() {
                continue;
            }

            let function = line.f.to_ascii_lowercase();
            if !skipped_functions.contains(&function) {
                usage.operations.insert(line.line, classify(&line, function, result_lines));
            } else if line.kind == Kind::Invoke {
                arguments.insert(line.process, line.value.canonical());
            } else if line.kind == Kind::Ok
                && line.value != Value::Nil
                // A completion that only repeats its argument has observed nothing.
                && arguments.get(&line.process) != Some(&line.value.canonical())
            {
                usage.unjudged.insert(function);
            }
        }
        Ok(usage)
    }
}

/// Describes a line that the checker has used. `function` is the line's `f`, in lower case.
fn classify(line: &Recorded<'_>, function: String, result_lines: &BTreeSet<usize>) -> UsedLine {
    // A refused `cas` observes the state, but does not show that a `cas` can succeed.
    let result = line.value.pair().map_or(&line.value, |(_, result)| result);
    let is_refused = function == "cas" && *result == Value::Bool(false);
    let is_success = result_lines.contains(&line.line) && !is_refused;

    // Reads alone do not show that a transaction can commit, so they are a kind of their own.
    let only_reads = matches!(&line.value, Value::List(steps) if steps.iter().all(is_read));
    let kind = if function == "txn" && only_reads { "read-only txn".to_owned() } else { function };
    UsedLine { kind, is_success }
}

/// Returns whether a step of a transaction is a read, such as `["r", key, value]`.
fn is_read(step: &Value<'_>) -> bool {
    /// The start of both spellings, `r` and `read`. Writes are `w`, `write` or `append`.
    const READ_PREFIX: &str = "r";

    let Value::List(parts) = step else { return false };
    let Some(name) = parts.first().and_then(Value::name) else { return false };
    // A keyword from EDN may have kept its colon.
    name.trim_start_matches(':').starts_with(READ_PREFIX)
}
