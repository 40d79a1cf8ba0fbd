//! The settings of a trial that are not part of `tribunal::__private::Test`.

use history::requests::Requests;
use std::sync::OnceLock;
use std::time::Duration;
use world::parts::{DiskModel, SERVICE_DEFAULT, parse_kinds};
use world::{FaultKind, Faults};

/// A setting, as its test declares it.
#[derive(Clone, PartialEq, Eq, Debug, serde::Serialize, serde::Deserialize)]
pub(crate) struct Varied {
    pub(crate) name: String,
    /// The text of each value. There is at least one.
    pub(crate) values: Vec<String>,
}

/// Further settings of a trial. `#[tribunal::test]` has an option for each.
///
/// A time that is `None` has its default, which may vary from case to case.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub struct Options {
    /// The maximum length of the period in which faults are injected.
    pub fault_period: Option<Duration>,
    /// How long a client waits for an answer.
    pub call_timeout: Option<Duration>,
    /// How long the test's body may run after the faults and the calls have ended.
    pub finish_timeout: Option<Duration>,
    /// The longest time that a node needs to start and respond. Calls wait this long for the first
    /// start and after the heal. If `None`, they do not wait, and `Trial::heal` allows a second.
    pub startup_time: Option<Duration>,
    /// Whether to tolerate a panic that does not end a node's future, a client's future or the
    /// body.
    pub allow_caught_panics: bool,
    /// Whether nodes always run on tokio's multi-thread runtime.
    pub multi_thread: bool,
    /// Whether the test has chosen a runtime, so that `multi_thread = false` means single-threaded.
    /// Otherwise half of the cases use the multi-thread runtime.
    pub has_flavor: bool,
    /// The states in which a power loss or a failed sync can leave a disk.
    pub disk: DiskModel,
    /// Whether to use [`DiskModel::Posix`], whatever `disk` is.
    pub posix: bool,
    /// Whether a system call on a disk may fail with `EIO` or `ENOSPC`, or transfer fewer bytes
    /// than requested.
    pub io_errors: bool,
    /// The marks that must each be reached by at least one case. Otherwise the verdict is unknown.
    pub marks: &'static [&'static str],
    /// The statics of which the test and its nodes have one copy, each as the end of its path.
    pub shared_statics: &'static [&'static str],
    /// What may go unchecked without making the verdict unknown: kinds of faults that no result
    /// follows, kinds of operations that never succeed, or `"cases"` that check nothing.
    /// `"recovery"` and `"abandoned"` turn off the checks that follow the test's body.
    pub allow_unchecked: &'static [&'static str],
    /// The known failures, each as its signature and a text that its message contains. A case with
    /// such a failure counts as unchecked.
    pub ignore: &'static [(&'static str, &'static str)],
    /// The calls that are not simulated, each with the error with which it should fail, such as
    /// `("msgget", "ENOSYS")`. The report lists those that were made.
    pub unsimulated: &'static [(&'static str, &'static str)],
    /// The start of the signature of the failure that the test expects.
    pub expected: Option<&'static str>,
    /// The kinds of faults under which every operation must succeed, such as `"upgrade"`.
    pub available_during: &'static str,
    /// Whether programs resolve names through DNS even without the faults `dns` and `new_address`.
    pub name_server: bool,
    /// The most runs with which a failure is shrunk. If set, the time limit is generous.
    pub shrink_runs: Option<u64>,
    /// The kind of clients. They are closures unless the trial comes from a `tribunal.toml`.
    pub client_kind: ClientKind,
    /// The names and values of the shell's variables that a system gets.
    pub variables: &'static [(&'static str, &'static str)],
    /// The values that look like secrets, with their names.
    pub secrets: &'static [(&'static str, &'static str)],
    /// The host names of a system's machines. They are never masked, even as a variable's value.
    pub hosts: &'static [&'static str],
    /// The names and values of further settings, of which a saved case has short hashes.
    pub hashed: &'static [(&'static str, &'static str)],
    /// Notes on a system's configuration, for the report.
    pub notes: &'static [&'static str],
    /// The start time of the wall clocks, in seconds since 1970. `None` means noon on 2026-01-01.
    pub date: Option<u64>,
    /// Whether the whole system is prepared once, as with `prepare = true`.
    pub prepares_system: bool,
    /// Whether a service has a dependency that only has to start.
    pub has_plain_dependency: bool,
    /// Whether the first run continues as long as it makes progress, and the cases' deadline is
    /// derived from how long it took.
    pub adapts_deadline: bool,
    /// Whether the run ends once a system's disks are prepared.
    pub only_prepares: bool,
    /// The index of each varied setting's value in the run that prepares the disks, in the order of
    /// declaration. The remaining settings have their usual values.
    pub(crate) prepared_values: &'static [usize],
    /// The date at which the disks were prepared. It overrides that of a case, whose clocks could
    /// otherwise go back.
    pub(crate) resumes_at: Option<u64>,
    /// Whether a system's machines only run, without clients or a script.
    pub has_no_workload: bool,
    /// A system's `[requests]`.
    pub requests: Option<&'static Requests>,
    /// The group of machines that client programs call, if the case tells them which to call.
    pub servers: Option<&'static str>,
    /// The names of the commands with which an operator acts on those machines.
    pub admin: &'static [&'static str],
    /// The groups of machines whose disk writes the systematic search skips.
    pub unswept_disks: &'static [&'static str],
    /// Whether the calls are transactions, which show little unless they overlap.
    pub has_transactions: bool,
    /// Whether the systematic search can run on a system's calls.
    pub has_sweep: bool,
    /// Whether the test is a function without arguments or a command, and so has no machines.
    pub is_plain: bool,
    /// Whether the test is the command of `tribunal test -- COMMAND`, whose settings are flags.
    pub is_command: bool,
    /// Whether the body's source starts clients or a script. If so, a body that ends before
    /// starting them has a mistake, and is not treated as a test without clients.
    pub expects_clients: bool,
}

/// The kind of a trial's clients.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum ClientKind {
    /// Each client is a closure of a Rust test.
    #[default]
    Closures,
    /// Each client is a program, and a call stands for its next operation, whatever that is.
    Programs {
        /// The number of calls of each client in a generated case.
        operations: u16,
        /// Whether the clients report each operation. Otherwise a whole run counts as one.
        has_history: bool,
        /// Whether a case may make an operation wait for the time of its call.
        may_pace: bool,
        /// Whether a script runs beside the clients.
        has_script: bool,
        /// Whether a command runs after the heal.
        has_final: bool,
    },
    /// Each node relays the messages of a program. No partition affects the clients.
    Maelstrom,
}

impl ClientKind {
    /// Returns whether the trial comes from a `tribunal.toml`. It then has no Rust code of the
    /// user's, and its machines start without faults.
    pub(crate) fn is_system(self) -> bool {
        self != Self::Closures
    }

    /// Returns whether each client is a program, which chooses its own operations.
    pub(crate) fn is_program(self) -> bool {
        self.quota().is_some()
    }

    /// Returns the number of calls of each client, if clients are programs.
    pub(crate) fn quota(self) -> Option<u16> {
        if let Self::Programs { operations, .. } = self { Some(operations) } else { None }
    }

    /// Returns whether a partition can cut a client off.
    pub(crate) fn can_be_partitioned(self) -> bool {
        self != Self::Maelstrom
    }

    /// Returns the plural by which a report counts calls.
    pub(crate) fn call_unit(self) -> &'static str {
        match self {
            Self::Programs { has_history: false, .. } => "commands",
            _ => "operations",
        }
    }

    /// Returns the names of the columns for the body's own machine.
    pub(crate) fn script_names(self) -> &'static [&'static str] {
        match self {
            Self::Closures => &["client (script)"],
            Self::Programs { has_script: true, .. } => &["final", "setup", "script"],
            _ => &["final", "setup", "proxy"],
        }
    }
}

impl Options {
    /// Gives a journey its requests, once it has been recorded.
    pub(crate) fn with_recording(self) -> Self {
        let recorded = crate::recording::current().map(|recording| &recording.requests);
        Self { requests: recorded.or(self.requests), ..self }
    }

    pub(crate) fn is_journey(&self) -> bool {
        self.requests.is_some_and(|requests| requests.is_journey)
    }

    /// Returns whether a body that ends without starting clients is a *solo* test, in which the
    /// body itself acts as the only client.
    pub(crate) fn may_be_solo(&self) -> bool {
        !self.expects_clients && !self.client_kind.is_system()
    }

    /// Returns the fault kinds of `available_during`, except `client_crash`: a client that crashes
    /// cannot receive its answer.
    pub(crate) fn available_kinds(&self) -> Faults {
        let kinds = parse_kinds(self.available_during, SERVICE_DEFAULT).unwrap_or_default();
        // A fault that has struck counts as its whole kind, also if only a part is a default.
        let kinds = kinds.iter().fold(Faults::NONE, Faults::with);
        kinds.without(Faults::of(&[FaultKind::ClientCrash]))
    }

    /// Returns how long a process gets to recover from a fault and listen again.
    pub(crate) fn time_to_start(&self) -> Duration {
        self.startup_time.unwrap_or(Duration::from_secs(1))
    }

    /// Returns the disk model that `disk` and `posix` select.
    pub(crate) fn disk_model(&self) -> DiskModel {
        if self.posix { DiskModel::Posix } else { self.disk }
    }
}

static CURRENT: OnceLock<Options> = OnceLock::new();

/// Sets the options of this process's trial. A global is enough, because each trial runs in its own
/// process, apart from the other tests that cargo runs.
pub fn configure(options: Options) {
    CURRENT.get_or_init(|| options);
}

/// Returns the options of this process's trial. Only the crate's entry points call this, and they
/// pass the result on.
pub(crate) fn current() -> Options {
    CURRENT.get().copied().unwrap_or_default().with_recording()
}

/// When the wall clocks start by default: at noon on 1 January 2026. A clock that is a little
/// off then still shows that day.
pub(crate) const NOON: u64 = 1_767_268_800;
