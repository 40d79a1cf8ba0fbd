//! What the harness does differently for each [kind of workload](WorkloadKind).
//!
//! Other code reads the one field that it needs, and does not ask for the kind. So a new kind adds
//! a [`Policy`] here, and the compiler lists the decisions that it has to make.

use super::{BodyKind, Test, WorkloadKind};
use explorer::simulator::Snapshots;

/// The behaviors that depend on the kind of workload.
#[derive(Clone, Copy)]
pub(crate) struct Policy {
    /// Where the machines are declared. Advice names the settings of that place.
    pub(crate) source: Source,
    /// The name of the option that limits a case's real time.
    pub(crate) deadline_option: &'static str,
    /// Whether the body has machines, and whether it must start clients.
    pub(crate) body: BodyKind,
    /// Whether the case's own process can run the user's Rust code. Only then do its panics,
    /// statics, tasks and environment matter.
    pub(crate) hosts_closures: bool,
    /// Whether the machines start without faults, and report when they are ready.
    pub(crate) awaits_startup: bool,
    /// How a case shows that the system works again after the faults.
    pub(crate) recovery: Recovery,
    /// How far a search may rely on snapshots. Closures may depend on heap addresses, which a
    /// snapshot changes.
    pub(crate) snapshots: Snapshots,
    /// Whether the body says what each result has checked. Otherwise every response counts.
    pub(crate) reports_checks: bool,
    /// Whether each declared assertion must be reached. A Rust test's executable also declares
    /// those of its other tests.
    pub(crate) requires_assertions: bool,
    /// Whether the body gives each program the variables of the assertion SDKs.
    pub(crate) sets_sdk_variables: bool,
    /// Whether a script injects the same faults in each case.
    pub(crate) has_fixed_script: bool,
    /// Whether clients pick their own servers, unless the test has `servers`.
    pub(crate) clients_pick_servers: bool,
    /// Whether the search sweeps call sites, and leaves quiet gaps. A system has a sweep of its
    /// own, and long outages.
    pub(crate) has_sites_and_gaps: bool,
    /// Whether a search runs so many cases that a small share is enough for a special kind.
    pub(crate) runs_many_cases: bool,
    /// Whether the nodes relay the clients' messages. Neither a partition nor any other fault of a
    /// connection can then affect a client.
    pub(crate) relays_clients: bool,
    /// What a trace shows.
    pub(crate) trace: TraceStyle,
}

/// Where a test declares its machines.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Source {
    /// In a test program.
    Code,
    /// In a `tribunal.toml`.
    File,
}

/// How a case shows that the system works again after the faults.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Recovery {
    /// The harness repeats some calls after the body has ended.
    FinalChecks,
    /// The clients run again in a recovery phase, during which exits are watched.
    Phase,
    /// Only the final exits and `available_during` are judged.
    FinalExits,
}

/// What a trace shows.
#[derive(Clone, Copy)]
pub(crate) struct TraceStyle {
    /// Whether each fault has the name of its kind.
    pub(crate) names_faults: bool,
    /// Whether a client that hangs up has a line. A system's trace has the end of its command.
    pub(crate) shows_hangups: bool,
    /// Whether the first column after the clients' is that of a final command.
    pub(crate) has_final_client: bool,
    /// Whether the texts of messages are formatted only on demand. A system's secrets grow during
    /// its run, and formatting is cheap compared with running its programs.
    pub(crate) defers_texts: bool,
}

const RUST: Policy = Policy {
    source: Source::Code,
    deadline_option: "deadline_s",
    body: BodyKind::Trial,
    hosts_closures: true,
    awaits_startup: false,
    recovery: Recovery::FinalChecks,
    snapshots: Snapshots::Confirmed,
    reports_checks: false,
    requires_assertions: false,
    sets_sdk_variables: false,
    has_fixed_script: false,
    clients_pick_servers: false,
    has_sites_and_gaps: true,
    runs_many_cases: true,
    relays_clients: false,
    trace: TraceStyle {
        names_faults: false,
        shows_hangups: true,
        has_final_client: false,
        defers_texts: true,
    },
};

/// A command runs as a plain Rust test whose body starts it.
const COMMAND: Policy = Policy { body: BodyKind::Plain, ..RUST };

const PROGRAMS: Policy = Policy {
    source: Source::File,
    deadline_option: "deadline_s",
    body: BodyKind::TrialWithClients,
    hosts_closures: false,
    awaits_startup: true,
    recovery: Recovery::Phase,
    snapshots: Snapshots::Trusted,
    reports_checks: true,
    requires_assertions: true,
    sets_sdk_variables: true,
    has_fixed_script: true,
    clients_pick_servers: true,
    has_sites_and_gaps: false,
    runs_many_cases: false,
    relays_clients: false,
    trace: TraceStyle {
        names_faults: true,
        shows_hangups: false,
        has_final_client: true,
        defers_texts: false,
    },
};

const MAELSTROM: Policy =
    Policy { recovery: Recovery::FinalExits, relays_clients: true, ..PROGRAMS };

impl Test {
    /// Returns the behaviors of the test's kind of workload.
    #[inline]
    pub(crate) fn policy(&self) -> Policy {
        match &self.workload {
            WorkloadKind::Rust(rust) => Policy { body: rust.body, ..RUST },
            WorkloadKind::Command { has_flags: true } => {
                Policy { deadline_option: "--deadline", ..COMMAND }
            }
            WorkloadKind::Command { has_flags: false } => COMMAND,
            WorkloadKind::Programs(_) => PROGRAMS,
            WorkloadKind::Maelstrom => MAELSTROM,
        }
    }
}
