//! Detects runs that hit a limitation of the harness: shared statics, or writes outside the disks.
//!
//! Nodes that are closures run in one real process, so they share its statics, and a simulated
//! crash resets none of them. A *stray write* changes a path outside a node's folder, where no disk
//! fault applies.

use crate::evidence::Fact;
use crate::evidence::strays::stray_warning;
use crate::execution::state::findings::Findings;
use crate::execution::state::input::Input;
use crate::execution::state::topology::Topology;
use crate::execution::state::trace::RunEvent;
use checkers::Verdict;
use kernel::control;
use world::TraceEvent;

/// The maximum number of stray paths to report for one case.
const MAX_STRAY_PATHS: usize = 5;

/// The maximum number of statics to name.
const MAX_STATICS: usize = 4;

/// This crate's modules that have statics. A user's crate may have the same name as this one.
const OWN_MODULES: [&str; 4] =
    ["service::execution::", "service::options::", "service::recording::", "service::scenario::"];

/// Substrings of the errors that libraries report when a global is initialized twice.
const SET_TWICE: [&str; 5] = [
    "global default trace dispatcher has already been set",
    "SetLoggerError",
    "logging system was already initialized",
    "should not be called after logger initialized",
    "GlobalPoolAlreadyInitialized",
];

/// Turns a violation into an unknown verdict if it was evidently caused by nodes sharing a
/// static, which real processes would not do.
pub(in crate::execution) fn discount_statics(findings: &Findings, verdict: Verdict) -> Verdict {
    let Verdict::Violated(anomaly) = &verdict else { return verdict };
    let processes = findings.collector.closures;
    let cause = if processes > 1 && SET_TWICE.iter().any(|phrase| anomaly.message.contains(phrase))
    {
        "a second process set a global that the first had set: use `try_init`"
    } else if kernel::is_stuck_on_static() {
        "a restarted node depends on a lock or a thread from before its crash: keep those in \
         values that the node creates"
    } else {
        return verdict;
    };
    Verdict::Unknown(format!(
        "the harness shares statics between machines and across crashes, and {cause}, or \
         start the service's binary with `machine.run` (the failure was `{anomaly}`)"
    ))
}

/// Returns a note for a failure's message that lists the user's modified statics. It is empty if no
/// static has changed, or if closures were started at most once.
pub(in crate::execution) fn note_on_statics(findings: &Findings, topology: &Topology) -> String {
    let has_restart = topology.machines().any(|machine| machine.lives > 1);
    let effect = match findings.collector.closures {
        0 | 1 => return String::new(),
        _ if has_restart => "a node restarted, but these statics kept their values",
        _ => "several nodes shared these statics",
    };

    let mut statics = kernel::changed_statics(&own_crates());
    statics.retain(|name| !OWN_MODULES.iter().any(|module| name.starts_with(module)));
    let Some(shown) = statics.chunks(MAX_STATICS).next() else { return String::new() };
    let more = if statics.len() > shown.len() { ", …" } else { "" };
    format!(
        "\n  note     {effect}: {}{more}. To rule them out as the cause, start the service's \
         binary with `machine.run`",
        shown.join(", ")
    )
}

/// Records each path that a node has changed outside its folder.
pub(in crate::execution) fn add_stray_writes(findings: &mut Findings, topology: &Topology) {
    let is_server = |id| topology.node_of(id).is_some() && id != topology.body_machine();
    let stray = control::stray_writes().into_iter().filter(|(id, _)| is_server(*id));
    let mut paths: Vec<_> = stray.map(|(_, path)| path).collect();

    // Only a few paths are reported, so put temporary files last.
    paths.sort_by_key(|path| path.starts_with("/tmp"));
    for path in paths.iter().take(MAX_STRAY_PATHS) {
        findings.add(Fact::StrayWrite(path.display().to_string()));
    }
}

/// Appends a warning to `events` if nodes have changed paths outside their folders.
pub(in crate::execution) fn warn_of_stray_writes(
    findings: &Findings,
    input: &Input,
    events: &mut Vec<RunEvent>,
) {
    let with_notes = false;
    let warning = stray_warning(findings.facts(), input.options.client_kind, with_notes);
    if let (Some(warning), Some(last)) = (warning, events.last()) {
        let mut event = TraceEvent { origin: None, peer: None, ..last.trace.clone() };
        event.node = node::NodeId(0);
        event.set_log(format!("WARNING nodes wrote {warning}"));
        events.push(event.into());
    }
}

/// Returns the names of the test's crate and of its package's library, as cargo chooses them.
#[expect(clippy::disallowed_methods, reason = "only a note depends on the variable")]
fn own_crates() -> Vec<String> {
    let program = std::env::args().next().unwrap_or_default();
    let file = program.rsplit('/').next().unwrap_or_default();
    let test = file.rsplit_once('-').map_or(file, |(name, _hash)| name).to_owned();

    let names = std::env::var("CARGO_PKG_NAME").into_iter().chain([test]);
    names.map(|name| name.replace('-', "_")).collect()
}
