//! The settings of one test, whether an attribute, a `tribunal.toml` or a command line gives them.
//!
//! [`policy`] has the behaviors that depend on the [kind of workload](WorkloadKind).

mod policy;

pub(crate) use policy::{Recovery, Source};

use history::requests::Requests;
use std::time::Duration;
use world::parts::{DiskModel, SERVICE_DEFAULT, parse_kinds};
use world::{FaultKind, Faults};

/// When the wall clocks start by default: at noon on 1 January 2026. A clock that is a little
/// off then still shows that day.
pub(crate) const NOON: u64 = 1_767_268_800;

/// A test of a service or a system.
#[derive(Clone, Debug, Default)]
pub struct Test {
    /// The name under which its cases are saved.
    pub name: String,
    /// What makes its calls.
    pub workload: WorkloadKind,
    /// Its time limits.
    pub times: Times,
    /// How its machines behave.
    pub machines: Machines,
    /// What counts as a failure, and as a pass.
    pub rules: Rules,
    /// The values that it gets from outside.
    pub environment: Environment,
    /// Notes on its configuration, for the report.
    pub notes: Vec<String>,
    pub(crate) preparation: Preparation,
}

/// What makes a test's calls, with the settings that only this kind has.
#[derive(Clone, Debug)]
pub enum WorkloadKind {
    /// The body of a `#[tribunal::test]`, and its closures.
    Rust(Rust),
    /// One command, whose exit status is the verdict.
    Command {
        /// Whether its settings are flags, as in `tribunal test -- COMMAND`.
        has_flags: bool,
    },
    /// Client programs. A call stands for a client's next operation, whatever that is.
    Programs(Box<Programs>),
    /// Maelstrom's clients, whose messages each node relays to a program.
    Maelstrom,
}

impl Default for WorkloadKind {
    fn default() -> Self {
        Self::Rust(Rust::default())
    }
}

/// The settings of a Rust test.
#[derive(Clone, Debug, Default)]
pub struct Rust {
    /// What its function's source shows.
    pub body: BodyKind,
    /// Whether nodes run on tokio's multi-thread runtime. By default, half of the cases use it.
    pub multi_thread: Option<bool>,
    /// The statics of which the test and its nodes have one copy, each as the end of its path.
    pub shared_statics: &'static [&'static str],
}

/// What the source of a Rust test's function shows.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum BodyKind {
    /// It has no arguments, and so no machines.
    Plain,
    /// It takes a trial, and may be its own client.
    #[default]
    Trial,
    /// It starts clients or a script. If it ends before that, it has a mistake.
    TrialWithClients,
}

/// The settings of client programs.
#[derive(Clone, Debug, Default)]
pub struct Programs {
    /// The number of calls of each client in a generated case.
    pub operations: u16,
    /// Whether the clients report each operation. Otherwise a whole run counts as one.
    pub has_history: bool,
    /// Whether a case may make an operation wait for the time of its call.
    pub may_pace: bool,
    /// Whether a script runs beside the clients.
    pub has_script: bool,
    /// Whether a command runs after the heal.
    pub has_final: bool,
    /// Whether the machines only run, without clients or a script.
    pub is_idle: bool,
    /// Whether the calls are transactions, which show little unless they overlap.
    pub has_transactions: bool,
    /// Whether the systematic search can run on the calls.
    pub has_sweep: bool,
    /// The groups of machines whose disk writes the systematic search skips.
    pub unswept_disks: Vec<String>,
    /// The `[requests]`.
    pub requests: Option<Requests>,
    /// The group of machines that the clients call, if the case tells them which to call.
    pub servers: Option<String>,
    /// The names of the commands with which an operator acts on those machines.
    pub admin: Vec<String>,
}

/// A test's time limits. One that is `None` has its default, which may vary from case to case.
#[derive(Clone, Copy, Debug, Default)]
pub struct Times {
    /// The maximum length of the period in which faults are injected.
    pub fault_period: Option<Duration>,
    /// How long a client waits for an answer.
    pub call_timeout: Option<Duration>,
    /// How long the test's body may run after the faults and the calls have ended.
    pub finish_timeout: Option<Duration>,
    /// The longest time that a node needs to start and respond. Calls wait this long for the first
    /// start and after the heal. If `None`, they do not wait, and `Trial::heal` allows a second.
    pub startup_time: Option<Duration>,
    /// Whether the first run continues as long as it makes progress, and the cases' deadline is
    /// derived from how long it took.
    pub adapts_deadline: bool,
}

/// How a test's machines behave.
#[derive(Clone, Debug, Default)]
pub struct Machines {
    /// The states in which a power loss or a failed sync can leave a disk.
    pub disk: DiskModel,
    /// Whether a system call on a disk may fail with `EIO` or `ENOSPC`, or transfer fewer bytes
    /// than requested.
    pub io_errors: bool,
    /// Whether programs resolve names through DNS even without the faults `dns` and `new_address`.
    pub name_server: bool,
    /// The calls that are not simulated, each with the error with which it should fail, such as
    /// `("msgget", "ENOSYS")`. The report lists those that were made.
    pub unsimulated: Vec<(String, String)>,
    /// The start time of the wall clocks, in seconds since 1970. `None` means noon on 2026-01-01.
    pub date: Option<u64>,
    /// Whether the whole system is prepared once, as with `prepare = true`.
    pub prepares_system: bool,
    /// Whether a service has a dependency that only has to start.
    pub has_plain_dependency: bool,
}

/// What counts as a failure and as a pass, and how far a failure is shrunk.
#[derive(Clone, Debug, Default)]
pub struct Rules {
    /// The marks that must each be reached by at least one case. Otherwise the verdict is unknown.
    pub marks: &'static [&'static str],
    /// What may go unchecked without making the verdict unknown: kinds of faults that no result
    /// follows, kinds of operations that never succeed, or `"cases"` that check nothing.
    /// `"recovery"` and `"abandoned"` turn off the checks that follow the test's body.
    pub allow_unchecked: Vec<String>,
    /// Whether to tolerate a panic that does not end a node's future, a client's future or the
    /// body.
    pub allow_caught_panics: bool,
    /// The known failures, each as its signature and a text that its message contains. A case with
    /// such a failure counts as unchecked.
    pub ignore: Vec<(String, String)>,
    /// The kinds of faults under which every operation must succeed, such as `"upgrade"`.
    pub available_during: String,
    /// The most runs with which a failure is shrunk. If set, the time limit is generous.
    pub shrink_runs: Option<u64>,
}

impl Rules {
    /// Returns whether `allow_unchecked` has this entry.
    pub fn allows(&self, unchecked: &str) -> bool {
        self.allow_unchecked.iter().any(|entry| entry == unchecked)
    }
}

/// The values that a test gets from outside, each after its name.
#[derive(Clone, Debug, Default)]
pub struct Environment {
    /// The shell's variables that a system gets.
    pub variables: Vec<(String, String)>,
    /// The values that look like secrets.
    pub secrets: Vec<(String, String)>,
    /// Further settings, of which a saved case has short hashes.
    pub hashed: Vec<(String, String)>,
    /// The host names of a system's machines. They are never masked, even as a variable's value.
    pub hosts: Vec<String>,
}

/// How a process relates to the run that prepares the test's disks.
#[derive(Clone, Debug, Default)]
pub(crate) struct Preparation {
    /// Whether its run ends once the disks are prepared.
    pub(crate) only_prepares: bool,
    /// The index of each varied setting's value in that run, in the order of declaration. The
    /// remaining settings have their usual values.
    pub(crate) prepared_values: Vec<usize>,
    /// The date at which the disks were prepared. It overrides that of a case, whose clocks could
    /// otherwise go back.
    pub(crate) resumes_at: Option<u64>,
}

/// A setting whose value varies between cases, as its test declares it.
#[derive(Clone, PartialEq, Eq, Debug, serde::Serialize, serde::Deserialize)]
pub(crate) struct Varied {
    pub(crate) name: String,
    /// The text of each value. There is at least one.
    pub(crate) values: Vec<String>,
}

impl Test {
    /// Creates a test with the default settings.
    pub fn new(name: &str, workload: WorkloadKind) -> Self {
        Self { name: name.to_owned(), workload, ..Self::default() }
    }

    /// Returns the test for runs on disks that were prepared at this date. If its journey has been
    /// recorded, it has those requests.
    pub(crate) fn resuming(&self, date: Option<u64>) -> Self {
        let mut test = self.clone();
        test.preparation.resumes_at = date;
        if let WorkloadKind::Programs(programs) = &mut test.workload
            && let Some(recording) = crate::recording::current()
        {
            programs.requests = Some(recording.requests.clone());
        }
        test
    }

    /// Returns the fault kinds of `available_during`, except `client_crash`: a client that crashes
    /// cannot receive its answer.
    pub(crate) fn available_kinds(&self) -> Faults {
        let kinds = parse_kinds(&self.rules.available_during, SERVICE_DEFAULT).unwrap_or_default();
        // A fault that has struck counts as its whole kind, also if only a part is a default.
        let kinds = kinds.iter().fold(Faults::NONE, Faults::with);
        kinds.without(Faults::of(&[FaultKind::ClientCrash]))
    }

    /// Returns how long a process gets to recover from a fault and listen again.
    pub(crate) fn time_to_start(&self) -> Duration {
        self.times.startup_time.unwrap_or(Duration::from_secs(1))
    }
}

/// The behaviors that depend on the kind of workload.
impl Test {
    /// Returns whether the machines start without faults, and report when they are ready.
    pub(crate) fn awaits_startup(&self) -> bool {
        self.policy().awaits_startup
    }

    /// Returns whether the test has no machines.
    pub(crate) fn is_plain(&self) -> bool {
        self.policy().body == BodyKind::Plain
    }

    /// Returns whether a body that ends without starting clients acts as the only client itself.
    pub(crate) fn may_be_solo(&self) -> bool {
        self.policy().body != BodyKind::TrialWithClients
    }

    /// Returns whether the nodes relay the clients' messages.
    pub(crate) fn relays_clients(&self) -> bool {
        self.policy().relays_clients
    }

    /// Returns the plural by which a report counts calls.
    pub(crate) fn call_unit(&self) -> &'static str {
        if self.sees_each_call() { "operations" } else { "commands" }
    }

    /// Returns whether the start of each call is observable, and not only that of a client's first.
    pub(crate) fn sees_each_call(&self) -> bool {
        self.programs().is_none_or(|programs| programs.has_history)
    }

    /// Returns the names of the columns for the body's own machine.
    pub(crate) fn script_names(&self) -> &'static [&'static str] {
        match &self.workload {
            WorkloadKind::Rust(_) | WorkloadKind::Command { .. } => &["client (script)"],
            WorkloadKind::Programs(programs) if programs.has_script => {
                &["final", "setup", "script"]
            }
            WorkloadKind::Programs(_) | WorkloadKind::Maelstrom => &["final", "setup", "proxy"],
        }
    }
}

/// The settings that only one kind of workload has.
impl Test {
    pub(crate) fn rust(&self) -> Option<&Rust> {
        if let WorkloadKind::Rust(rust) = &self.workload { Some(rust) } else { None }
    }

    /// Returns whether nodes always run on tokio's multi-thread runtime.
    pub(crate) fn multi_thread(&self) -> bool {
        self.rust().is_some_and(|rust| rust.multi_thread == Some(true))
    }

    /// Returns whether the test has chosen a runtime.
    pub(crate) fn has_flavor(&self) -> bool {
        self.rust().is_some_and(|rust| rust.multi_thread.is_some())
    }

    /// Returns the settings of the client programs, if there are any.
    pub fn programs(&self) -> Option<&Programs> {
        if let WorkloadKind::Programs(programs) = &self.workload { Some(programs) } else { None }
    }

    /// Returns whether each client is a program, which chooses its own operations.
    pub(crate) fn has_client_programs(&self) -> bool {
        self.programs().is_some()
    }

    /// Returns [`Programs::requests`].
    pub fn requests(&self) -> Option<&Requests> {
        self.programs()?.requests.as_ref()
    }

    /// Returns [`Programs::servers`].
    pub fn servers(&self) -> Option<&str> {
        self.programs()?.servers.as_deref()
    }

    /// Returns [`Programs::has_sweep`].
    pub fn has_sweep(&self) -> bool {
        self.programs().is_some_and(|programs| programs.has_sweep)
    }

    pub(crate) fn admin(&self) -> &[String] {
        self.programs().map_or(&[], |programs| &programs.admin)
    }

    pub(crate) fn has_transactions(&self) -> bool {
        self.programs().is_some_and(|programs| programs.has_transactions)
    }

    pub(crate) fn has_no_workload(&self) -> bool {
        self.programs().is_some_and(|programs| programs.is_idle)
    }

    pub(crate) fn is_journey(&self) -> bool {
        self.requests().is_some_and(|requests| requests.is_journey)
    }
}
