//! Reports as lines of JSON. `docs/reference/json.md` describes their keys.

use super::Failure;
use explorer::measure::unit_name;
use explorer::{Finding, Report, Verdict, repro};
use serde_json::{Value, json};

/// The version of the JSON lines.
pub const VERSION: u32 = 1;

/// Returns the name of a verdict.
pub(crate) fn verdict(verdict: &Verdict) -> &'static str {
    match verdict {
        Verdict::Holds => "holds",
        Verdict::Unknown(_) => "unknown",
        Verdict::Violated(_) => "violated",
    }
}

/// Converts a report. `is_expected` says whether its verdict is the one that the caller wanted.
pub fn report(report: &Report, is_expected: bool) -> Value {
    json!({
        "version": VERSION,
        "kind": "report",
        "scenario": report.scenario,
        "mutant": report.mutant,
        "campaign": format!("{:#x}", report.campaign),
        "verdict": verdict(&report.verdict()),
        "expected": is_expected,
        "cases": report.cases,
        "digest": repro::hex(report.digest),
        "steps": report.steps,
        "deliveries": report.deliveries,
        "operations": report.operations.0,
        "ok": report.operations.1,
        "faults": report.faults,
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

/// Returns the report of a test for which no case has run.
pub fn without_cases(name: &str, result: &Verdict) -> Value {
    let mut line = json!({
        "version": VERSION, "kind": "report", "scenario": name,
        "cases": 0, "verdict": verdict(result),
    });
    if let Verdict::Unknown(why) = result {
        line["undecided_reason"] = why.clone().into();
    }
    line
}

/// Converts a failure.
pub fn failure(Failure { case, rerun, saved, .. }: &Failure<'_>) -> Value {
    json!({
        "version": VERSION,
        "kind": "repro",
        "scenario": case.scenario,
        "mutant": case.mutant,
        "seed": case.token().map(|token| token.to_string()),
        "rerun": rerun,
        "digest": repro::hex(case.digest),
        "case": { "seed": case.small_seed.to_string(), "digest": repro::hex(case.small_digest) },
        "signature": case.anomaly.signature(),
        "message": case.anomaly.message,
        "operations": case.after.0,
        "faults": case.after.1,
        "shrink_runs": case.runs,
        "saved": saved.as_ref().map(|saved| &saved.path),
        "replay": saved.as_ref().map(|saved| &saved.replay),
    })
}

fn metrics_json(report: &Report) -> Value {
    let metrics = report.metrics.iter().map(|(metric, histogram)| {
        let summary = json!({
            "unit": unit_name(histogram.unit),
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
