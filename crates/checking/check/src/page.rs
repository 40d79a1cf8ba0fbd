//! Prints the verdict on a history, as text or JSON. Operations are named by their line numbers.
//!
//! A violation has one of two kinds of evidence. For linearizability, it is the *culprit*, the
//! first operation that no order explains, with a *core* of operations that show why. For
//! isolation, it is a list of *witnesses*, each an instance of a phenomenon such as write skew.

use crate::labels::Labels;
use crate::plan::Checked;
use crate::recorded::{Evidence, Finding, Shown};
use checkers::isolation::{Level, Standing, Witness};
use checkers::{Anomaly, Explanation, OperationText, Verdict};
use checkers::{field, message::Field};
use history::clip::clip;
use serde_json::{Value, json};

/// The number of characters shown of a long value, such as a read of a large set. The JSON output
/// has the whole value.
const MAX_VALUE: usize = 200;

/// The version of the JSON output.
const JSON_VERSION: u32 = 1;

/// The maximum number of operations in the text report. JSON has all of them.
const MAX_OPERATIONS: usize = 16;

/// The maximum number of isolation anomalies to print.
const MAX_WITNESSES: usize = 3;

/// Formats the text report: the verdict, its evidence and the method.
pub(super) fn page(checked: &Checked, finding: &Finding) -> String {
    let Checked { file, format, sniffed, against, assumptions, ignored, .. } = checked;
    let Finding { verdict, method, operations, unknown, constrained, evidence, limit, .. } =
        finding;
    let mut text = match (verdict, evidence) {
        (Verdict::Violated(anomaly), Some(evidence)) => {
            let is_order = matches!(evidence.shown, Shown::NoOrder(_));
            let what = if is_order { &*anomaly.class } else { &anomaly.message };
            format!("{file}   VIOLATED   {what}\n{}", details(evidence, &checked.labels))
        }
        _ => format!("{file}   {verdict}\n"),
    };

    let detected = if *sniffed { " (detected)" } else { "" };
    let operations = format_count(*operations, "operation");
    let results = format_count(*constrained, "result");
    push(
        &mut text,
        field!(
            "read",
            "{operations}, {unknown} of unknown outcome, {results} that could have been \
         wrong"
        ),
    );
    push(&mut text, field!("as", "--format {}{detected} {against}", format.name()));
    for assumption in assumptions {
        push(&mut text, field!("assumed", "{assumption}"));
    }
    for flag in ignored {
        push(&mut text, field!("ignored", "{flag}, which does not apply to {against}"));
    }
    push(&mut text, field!("method", "{method}"));
    if limit.is_some() {
        push(&mut text, field!("try", "fewer concurrent clients, unique values or more keys;"));
        push(&mut text, field!("", "or a longer search: --steps N, --memory MIB"));
    }
    text
}

/// Formats a count with its noun, as in `1 result` or `2 results`.
fn format_count(count: usize, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

/// Formats the evidence of a violation.
pub(super) fn details(evidence: &Evidence, labels: &Labels) -> String {
    match &evidence.shown {
        Shown::NoOrder(explanation) => explain_no_order(explanation, evidence, labels),
        Shown::Phenomena(witnesses, standing) => format_phenomena(witnesses, standing, evidence),
    }
}

/// Formats the report of a check that was stopped before it reached a verdict, as text or JSON.
pub(super) fn unchecked(file: &str, reason: &str, as_json: bool) -> String {
    if !as_json {
        return format!("{file}   UNKNOWN   {reason}\n");
    }
    let report = json!({
        "version": JSON_VERSION, "kind": "check", "file": file, "verdict": "unknown",
        "reason": reason,
    });
    format!("{report}\n")
}

/// Formats an operation with its line numbers.
fn format_operation(operation: &OperationText, evidence: &Evidence, labels: &Labels) -> String {
    let OperationText { op, ret, actor, invoked, completed, .. } = operation;
    let answer = match (ret, completed) {
        (Some(ret), Some(_)) => format!("-> {}", clip(ret, MAX_VALUE)),
        _ => "-> unknown".to_owned(),
    };
    let lines = format_lines(evidence.line(*invoked), completed.map(|event| evidence.line(event)));
    let client = labels.name(*actor, evidence.line(*invoked));
    format!("{lines:<16} {client}  {} {answer}", clip(op, MAX_VALUE))
}

/// Formats the lines of an invocation and of its completion, if there is one.
fn format_lines(begin: u32, end: Option<u32>) -> String {
    match end {
        Some(end) if end == begin => format!("line {begin}"),
        Some(end) => format!("lines {begin}..{end}"),
        None => format!("line {begin}.."),
    }
}

/// Joins states as in `1, 2 or 3`.
fn join_with_or(states: &[String]) -> String {
    match states {
        [] => "nothing".to_owned(),
        [one] => one.clone(),
        [all @ .., last] => format!("{} or {last}", all.join(", ")),
    }
}

/// Explains why the operations cannot be linearized.
fn explain_no_order(explanation: &Explanation, evidence: &Evidence, labels: &Labels) -> String {
    let Explanation { culprit, prefix, states, ended_by, core, core_from, states_before, .. } =
        explanation;
    let mut text = format!(
        "  No order explains this operation:\n    {}\n",
        format_operation(culprit, evidence, labels)
    );
    if let Some(reason) = &explanation.reason {
        text.push_str(&format!("  {reason}.\n"));
    }
    if !states.is_empty() {
        text.push_str(&format!(
            "  While it ran the state could only be {}.\n",
            join_with_or(states)
        ));
    }
    if let Some(end) = ended_by {
        let end = format_operation(end, evidence, labels);
        text.push_str(&format!("  It was possible until this had completed:\n    {end}\n"));
    } else if !states.is_empty() {
        text.push_str("  No state ever allowed it.\n");
    }

    // `prefix` is the number of valid events, so it indexes the culprit's completion.
    let end = evidence.line(*prefix as u32);
    text.push_str(&format!("  The history is valid before line {end}.\n"));

    // `core` holds the operations that demonstrate the violation. If that is only the culprit,
    // listing it again adds nothing.
    if core.len() > 1 {
        if *core_from > 0 {
            let line = evidence.line(*core_from as u32);
            let states = join_with_or(states_before);
            text.push_str(&format!("  At line {line} the state could only be {states}. Then:\n"));
        }

        let left_out = core.len().saturating_sub(MAX_OPERATIONS);
        text.push_str(&match (explanation.minimal, left_out) {
            (true, 0) => {
                "  The violation needs each of these, whatever the others did:\n".to_owned()
            }
            (true, n) => format!("  The violation needs each of these, and {n} before them:\n"),
            (false, 0) => "  These operations show the violation:\n".to_owned(),
            (false, n) => format!("  These and {n} earlier operations show the violation:\n"),
        });
        for operation in &core[left_out..] {
            text.push_str(&format!("    {}\n", format_operation(operation, evidence, labels)));
        }
    }
    text
}

/// Formats the isolation anomalies and the levels that they violate.
fn format_phenomena(witnesses: &[Witness], standing: &Standing, evidence: &Evidence) -> String {
    let mut text = String::new();
    for witness in witnesses.iter().take(MAX_WITNESSES) {
        text.push_str(&format_witness(witness, evidence));
    }
    if witnesses.len() > MAX_WITNESSES {
        let more = witnesses.len() - MAX_WITNESSES;
        text.push_str(&format!("  and {more} more, which --json lists\n"));
    }

    push(&mut text, field!("holds", "{}", format_levels(&standing.holds)));
    push(&mut text, field!("violates", "{}", format_levels(&standing.violated)));
    if !standing.unknown.is_empty() {
        push(&mut text, field!("unknown", "{}", format_levels(&standing.unknown)));
    }
    text
}

/// Formats one anomaly: its transactions, and the steps that order them.
fn format_witness(witness: &Witness, evidence: &Evidence) -> String {
    let mut text = format!("  {}\n", witness.phenomenon);
    for named in &witness.transactions {
        let (begin, end) = evidence.lines_of(named.op);
        let lines = format_lines(begin, end);
        text.push_str(&format!("    {:<3} {lines:<16} {}\n", named.name, named.did));
    }

    for (index, step) in witness.steps.iter().enumerate() {
        let claim = format!("{} < {}, because {}", step.before, step.after, step.because);
        let closes_cycle = index > 0 && index + 1 == witness.steps.len();
        if closes_cycle {
            text.push_str(&format!("    But {claim}: a contradiction.\n"));
        } else {
            text.push_str(&format!("    {claim}.\n"));
        }
    }

    if !witness.message.is_empty() {
        text.push_str(&format!("    {}.\n", witness.message));
    }
    text
}

pub(super) fn push(text: &mut String, field: Field) {
    text.push_str(&format!("{field}\n"));
}

fn format_levels(levels: &[Level]) -> String {
    if levels.is_empty() {
        return "no level".to_owned();
    }
    levels.iter().map(Level::to_string).collect::<Vec<_>>().join(", ")
}

/// Returns the report as JSON.
pub(super) fn json(checked: &Checked, finding: &Finding) -> Value {
    let anomaly = finding.verdict.anomaly();
    let (verdict, reason) = match &finding.verdict {
        Verdict::Holds => ("holds", None),
        Verdict::Unknown(reason) => ("unknown", Some(reason)),
        Verdict::Violated(_) => ("violated", None),
    };
    json!({
        "version": JSON_VERSION,
        "kind": "check",
        "file": checked.file,
        "format": checked.format.name(),
        "against": checked.against,
        "verdict": verdict,
        "reason": reason,
        "signature": anomaly.map(Anomaly::signature),
        "message": anomaly.map(|anomaly| &anomaly.message),
        "method": finding.method,
        "assumptions": checked.assumptions,
        "ignored": checked.ignored,
        "operations": finding.operations,
        "unknown_outcomes": finding.unknown,
        "constrained": finding.constrained,
        "evidence": finding.evidence.as_ref().map(evidence_json),
    })
}

fn evidence_json(evidence: &Evidence) -> Value {
    match &evidence.shown {
        Shown::NoOrder(explanation) => {
            let to_json = |operation: &OperationText| operation_json(operation, evidence);
            let core: Vec<Value> = explanation.core.iter().map(to_json).collect();
            json!({
                "no_order": {
                    "culprit": to_json(&explanation.culprit),
                    "right_before_line": evidence.line(explanation.prefix as u32),
                    "states": explanation.states,
                    "ended_by": explanation.ended_by.as_ref().map(to_json),
                    "core": core,
                    "core_from_line": evidence.line(explanation.core_from as u32),
                    "states_before": explanation.states_before,
                    "minimal": explanation.minimal,
                    "reason": explanation.reason,
                },
            })
        }
        Shown::Phenomena(witnesses, standing) => {
            let witnesses: Vec<Value> =
                witnesses.iter().map(|witness| witness_json(witness, evidence)).collect();
            json!({ "phenomena": witnesses, "standing": standing })
        }
    }
}

fn operation_json(operation: &OperationText, evidence: &Evidence) -> Value {
    let end = operation.completed.map(|event| evidence.line(event));
    json!({
        "by": operation.actor.to_string(),
        "op": operation.op,
        "ret": operation.ret,
        "lines": [evidence.line(operation.invoked), end],
    })
}

fn witness_json(witness: &Witness, evidence: &Evidence) -> Value {
    let transactions = witness.transactions.iter().map(|named| {
        let (begin, end) = evidence.lines_of(named.op);
        json!({ "name": named.name, "did": named.did, "lines": [begin, end] })
    });
    json!({
        "phenomenon": witness.phenomenon.to_string(),
        "transactions": transactions.collect::<Vec<_>>(),
        "steps": witness.steps,
        "message": witness.message,
    })
}
