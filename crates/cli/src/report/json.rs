//! A campaign's results as JSON lines.

use crate::report::text::{is_expected, rerun_command};
use crate::resolve::repros;
use explorer::{Exhibit, Finding, Report, Unit, repro};
use serde_json::{Value, json};
use std::path::Path;

/// The version of the JSON lines.
pub(crate) const JSON_VERSION: u32 = 1;

/// Returns the JSON line for a campaign's report.
pub(crate) fn report_json(report: &Report) -> Value {
    let verdict = match report.verdict() {
        explorer::Verdict::Holds => "holds",
        explorer::Verdict::Unknown(_) => "unknown",
        explorer::Verdict::Violated(_) => "violated",
    };
    let faults: serde_json::Map<String, Value> = report
        .faults
        .iter()
        .map(|(kind, tally)| {
            let tally = json!({ "drawn": tally.drawn, "effective": tally.effective });
            ((*kind).to_owned(), tally)
        })
        .collect();
    json!({
        "version": JSON_VERSION,
        "kind": "report",
        "scenario": report.scenario,
        "mutant": report.mutant,
        "campaign": format!("{:#x}", report.campaign),
        "verdict": verdict,
        "expected": is_expected(report),
        "cases": report.cases,
        "digest": repro::hex(report.digest),
        "steps": report.steps,
        "deliveries": report.deliveries,
        "operations": report.operations.0,
        "ok": report.operations.1,
        "faults": faults,
        "marks": report.marks,
        "late": report.late,
        "rare": report.rare(),
        "strategy": report.strategy.name(),
        "sweep": report.shown_by_sweep(),
        "bound": report.bound(),
        "metrics": metrics_json(report),
        "undecided": report.unknown,
        "undecided_reason": report.reason,
        "vacuous": report.vacuous,
        "broken": report.broken.as_ref().map(ToString::to_string),
        "interrupted": report.interrupted,
        "cases_per_second": report.cases_per_second(),
        "findings": report.findings.iter().map(|one| finding_json(report, one)).collect::<Vec<_>>(),
        "known": report.known.iter().map(|one| finding_json(report, one)).collect::<Vec<_>>(),
    })
}

fn metrics_json(report: &Report) -> Value {
    let metrics = report.metrics.iter().map(|(metric, histogram)| {
        let unit = match histogram.unit {
            Unit::Nanoseconds => "ns",
            Unit::PerSecond => "per second",
        };
        let summary = json!({
            "unit": unit,
            "samples": histogram.count(),
            "p50": histogram.percentile(50),
            "p90": histogram.percentile(90),
            "p99": histogram.percentile(99),
            "max": histogram.max(),
        });
        (metric.to_string(), summary)
    });
    metrics.collect::<serde_json::Map<String, Value>>().into()
}

fn finding_json(report: &Report, finding: &Finding) -> Value {
    json!({
        "index": finding.index,
        "seed": report.token(finding).to_string(),
        "digest": repro::hex(finding.digest),
        "signature": finding.anomaly.signature(),
        "message": finding.anomaly.message,
        "cases": finding.count,
    })
}

/// Returns the JSON line for a saved failure.
pub(crate) fn failure_json(exhibit: &Exhibit, saved: Option<&Path>) -> Value {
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
        "rerun": rerun_command(exhibit),
        "digest": repro::hex(exhibit.digest),
        "case": case,
        "signature": exhibit.anomaly.signature(),
        "message": exhibit.anomaly.message,
        "operations": exhibit.after.0,
        "faults": exhibit.after.1,
        "saved": saved.map(|saved| saved.display().to_string()),
        "replay": saved.map(|saved| repros::command(&["replay"], saved)),
    })
}
