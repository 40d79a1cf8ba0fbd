//! The parts of a trial's report that only services have.

use crate::options;
use explorer::{Exhibit, Report};
use world::{FaultKind, Happening};

/// Starts the name under which a campaign counts the cases in which a `buggify` site fired.
pub(crate) const BUGGIFY: &str = "$buggify ";

/// The kinds of faults that must hit a call, each with the number of cases from which a miss in all
/// of them is no longer chance.
const MUST_HIT: [(FaultKind, u64); 7] = [
    (FaultKind::Crash, 12),
    (FaultKind::Restart, 12),
    (FaultKind::CrashLoop, 12),
    (FaultKind::PowerLoss, 12),
    (FaultKind::Reboot, 12),
    (FaultKind::Pause, 40),
    (FaultKind::Cut, 40),
];

/// Returns the reasons why a campaign without a violation proves nothing.
pub fn vacuous(report: &Report) -> Vec<String> {
    let mut reasons = Vec::new();
    for (kind, enough) in MUST_HIT {
        let tally = report.faults.get(kind.name()).copied().unwrap_or_default();
        if tally.drawn >= enough && tally.effective == 0 {
            reasons.push(format!(
                "vacuous: {kind} hit no call in {} cases, because no node was serving clients at \
                 the time: call `serve` before `clients`, set a longer `fault_period`, or leave \
                 {kind} out of `faults`",
                tally.drawn
            ));
        }
    }
    for mark in options::current().marks {
        if report.marks.get(*mark).is_none_or(|cases| *cases == 0) {
            reasons.push(format!(
                "vacuous: mark {mark:?} was not reached in {} cases: run more `seeds`, or add the \
                 faults or operations that lead to it",
                report.cases
            ));
        }
    }
    reasons
}

/// Returns the lines that count the cases in which each mark was reached and each site fired.
pub fn coverage(report: &Report) -> Vec<String> {
    let (mut marks, mut sites) = (Vec::new(), Vec::new());
    for (label, cases) in &report.marks {
        match label.strip_prefix(BUGGIFY) {
            Some(site) => sites.push(format!("{site:?} {cases}")),
            None => marks.push(format!("{label:?} {cases}")),
        }
    }
    let lists = [("marks    reached", marks), ("buggify  fired", sites)];
    let lists = lists.into_iter().filter(|(_, list)| !list.is_empty());
    lists.map(|(title, list)| format!("  {title} (cases): {}", list.join(", "))).collect()
}

/// Returns a note on a violation that the harness's shared statics could have caused.
pub fn note(exhibit: &Exhibit) -> Option<String> {
    let mut boots = exhibit.events.iter().filter(|event| event.what == Happening::Boot);
    let (cause, effect) = match boots.any(|event| event.incarnation > 1) {
        true => ("a node restarted", "its statics kept their values, unlike in a new process"),
        false if exhibit.nodes > 1 => ("several nodes ran", "they shared all statics"),
        false => return None,
    };
    Some(format!(
        "  note     {cause}, and {effect}. If the service has a global lock, thread pool or \
         logger, the failure may come from this limit of the harness"
    ))
}
