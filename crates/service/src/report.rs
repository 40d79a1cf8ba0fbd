//! The parts of a trial's report that only services have.

use crate::{NOT_EXERCISED, options, stage};
use explorer::{Exhibit, Report};
use world::{FaultKind, Happening};

/// The prefix of the internal mark that records that a `buggify` site fired.
pub(crate) const BUGGIFY: &str = "$buggify ";

/// The prefix of the internal mark that records that a node changed a path outside its disk.
pub(crate) const STRAY_WRITE: &str = "$stray write ";
/// The internal mark that records that a node wrote to its disk.
pub(crate) const DISK_WRITE: &str = "$disk write";

/// The internal marks that record that a program or a closure ran as a node.
pub(crate) const PROGRAM: &str = "$program";
pub(crate) const CLOSURE: &str = "$closure";
/// The suffix of the text of a program's boot event.
pub(crate) const AS_PROGRAM: &str = " (program)";

/// The internal mark that records that a system call got an injected I/O error.
pub(crate) const IO_ERROR: &str = "$I/O error";
/// With `io_errors`, a campaign of at least this many cases proves nothing if no system call got an
/// injected error.
const IO_ERROR_CASES: u64 = 100;

/// The maximum number of paths in a warning.
const MAX_PATHS: usize = 5;
/// The kinds of faults that can lose or refuse a write.
const DISK_FAULTS: [FaultKind; 4] =
    [FaultKind::PowerLoss, FaultKind::Reboot, FaultKind::FailedSync, FaultKind::FullDisk];

/// The fault kinds that must affect a client's call, each with a threshold. A campaign proves
/// nothing if at least that many cases contain the kind and it never has an effect.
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
    if let Some(warning) = stray_writes(report)
        && !report.marks.contains_key(DISK_WRITE)
        && DISK_FAULTS.iter().any(|kind| report.faults.contains_key(kind.name()))
    {
        reasons.push(format!(
            "vacuous: disk faults hit nothing, because nodes wrote only {warning}; keep the \
             service's data in that folder, or leave disk faults out of `faults`"
        ));
    }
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
    if options::current().io_errors
        && report.cases >= IO_ERROR_CASES
        && !report.marks.contains_key(IO_ERROR)
    {
        reasons.push(format!(
            "vacuous: no I/O error hit a call in {} cases: keep the service's data in \
             `machine.folder()`, or leave out `io_errors`",
            report.cases
        ));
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

/// Returns report lines that say in how many cases each mark was reached, and in how many each
/// `buggify` site fired.
pub fn coverage(report: &Report) -> Vec<String> {
    let (mut marks, mut sites) = (Vec::new(), Vec::new());
    for (label, cases) in &report.marks {
        match label.strip_prefix(BUGGIFY) {
            Some(site) => sites.push(format!("{site:?} {cases}")),
            None if label == IO_ERROR => marks.push(format!("an I/O error {cases}")),
            None if [DISK_WRITE, PROGRAM, CLOSURE].contains(&&**label) => {}
            None if label.starts_with(STRAY_WRITE) => {}
            None => marks.push(format!("{label:?} {cases}")),
        }
    }
    let lists = [("marks    reached", marks), ("buggify  fired", sites)];
    let lists = lists.into_iter().filter(|(_, list)| !list.is_empty());
    lists.map(|(title, list)| format!("  {title} (cases): {}", list.join(", "))).collect()
}

/// Returns a warning that lists the paths that nodes changed outside their disks, if there are any.
pub(crate) fn stray_warning<'a>(paths: impl Iterator<Item = &'a str>) -> Option<String> {
    let mut paths = paths.map(|path| format!("{path:?}"));
    let shown: Vec<String> = paths.by_ref().take(MAX_PATHS).collect();
    let more = if paths.next().is_some() { ", …" } else { "" };
    (!shown.is_empty()).then(|| {
        format!("outside `machine.folder()`, where no fault strikes: {}{more}", shown.join(", "))
    })
}

fn stray_writes(report: &Report) -> Option<String> {
    stray_warning(report.marks.keys().filter_map(|label| label.strip_prefix(STRAY_WRITE)))
}

/// Returns report lines that list what a campaign has not tested, either because trials never test
/// it or because this host cannot.
pub fn limits(report: &Report) -> Vec<String> {
    let stray = stray_writes(report).map(|warning| format!("  warning  nodes wrote {warning}"));
    let has_closures = report.marks.contains_key(CLOSURE);
    let applies = |what: &&str| {
        !(options::current().posix && what.contains("posix")
            || !has_closures && what.contains("statics"))
    };
    let always = NOT_EXERCISED.into_iter().filter(applies);
    let always = always.map(|what| format!("  not exercised   {what}"));
    let here = stage::gaps().into_iter().map(|gap| format!("  not on this host   {gap}"));
    stray.into_iter().chain(always).chain(here).collect()
}

/// Returns a warning to print with a violation that may be an artifact of running nodes as
/// closures, which share their statics and keep them across restarts.
pub fn note(exhibit: &Exhibit) -> Option<String> {
    let boots = exhibit.events.iter().filter(|event| event.what == Happening::Boot);
    let boots: Vec<_> = boots.filter(|event| !event.text.ends_with(AS_PROGRAM)).collect();
    let (cause, effect) = match boots.iter().any(|event| event.incarnation > 1) {
        true => ("a node restarted", "its statics kept their values, unlike in a new process"),
        false if boots.len() > 1 => ("several nodes ran", "they shared all statics"),
        false => return None,
    };
    Some(format!(
        "  note     {cause}, and {effect}. If the service has a global lock, thread pool or \
         logger, the failure may come from this limit of closures: `machine.run` has none"
    ))
}
