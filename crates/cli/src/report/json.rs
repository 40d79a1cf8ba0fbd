//! A campaign's results as JSON lines.

use crate::report::text::{is_expected, rerun_command};
use crate::resolve::repros;
pub(crate) use explorer::json::VERSION as JSON_VERSION;
use explorer::{Counterexample, Focus, Report, repro};
use serde_json::{Value, json};
use std::path::Path;
use world::{FaultKind, Faults};

/// Returns the JSON line for a campaign's report.
pub(crate) fn report_json(report: &Report, focus: Option<Focus>, not_exercised: Faults) -> Value {
    let mut line = explorer::json::report(report, is_expected(report));
    line["not_exercised"] = not_exercised.iter().map(FaultKind::name).collect();
    if let Some(focus) = focus {
        line["focus"] = focus.to_string().into();
    }
    line
}

/// Returns the JSON line for a saved failure.
pub(crate) fn failure_json(
    exhibit: &Counterexample,
    saved: Option<&Path>,
    system: Option<&Path>,
) -> Value {
    let case = json!({
        "seed": exhibit.small_seed.to_string(),
        "digest": repro::hex(exhibit.small_digest),
    });
    json!({
        "version": JSON_VERSION,
        "kind": "repro",
        "scenario": exhibit.scenario,
        "mutant": exhibit.mutant,
        "seed": exhibit.token().map(|token| token.to_string()),
        "rerun": rerun_command(exhibit, system),
        "digest": repro::hex(exhibit.digest),
        "case": case,
        "signature": exhibit.anomaly.signature(),
        "message": exhibit.anomaly.message,
        "operations": exhibit.after.0,
        "faults": exhibit.after.1,
        "shrink_runs": exhibit.runs,
        "saved": saved.map(|saved| saved.display().to_string()),
        "replay": saved.map(|saved| repros::command(&["replay"], saved)),
    })
}
