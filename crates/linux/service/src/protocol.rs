//! The messages between the engine and its fork servers.

use crate::evidence::Evidence;
use crate::evidence::liveness::{Excused, Liveness};
use crate::evidence::recovery::{Controls, Observed};
use crate::narration::Exchange;
use crate::scenario::anchors::Insight;
use crate::scenario::event::Payloads;
use crate::scenario::{FirstRun, ServiceCase};
use crate::test::Varied;
use checkers::Verdict;
use checkers::metering::Usage;
use explorer::simulator::{Brief, Scheduled};
use explorer::{Outcome, Record};
use history::requests::{Entry, Serial};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;
use world::Faults;

/// The output that a run prints or writes while it runs.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Shown {
    /// Whether to print the output of programs.
    pub(crate) echo: bool,
    /// The machine whose programs' system calls are printed.
    pub(crate) strace: Option<String>,
    /// The disk to export.
    pub(crate) disk: Option<Disk>,
}

/// The files that a run exports.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Disk {
    pub(crate) node: node::NodeId,
    /// The crash after which the files are copied, counted from 1. `None` means the end of the run.
    pub(crate) crash: Option<usize>,
    /// The destination directory.
    pub(crate) to: PathBuf,
}

/// How much detail a run returns, besides its outcome.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) enum Detail {
    Outcome,
    /// Every trace event, with its payload and without its text.
    Data,
    /// The events, with source lines and stacks. Resolving their symbols takes longer than running
    /// most cases.
    Sources,
    /// The events, plus one for every system call that a program node makes.
    Calls,
}

/// What decides the course of a run.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) enum Course {
    /// The run follows the case.
    Planned,
    /// The scheduler makes the decisions, within three limits that follow its brief. In order: the
    /// number of decisions after which the run is cut short, how long the machines can idle at an
    /// acceptable cost, and the fault kinds for machines without a list of their own.
    Scheduled(Brief, u32, Duration, Option<Faults>),
    /// The run follows the case up to a time in nanoseconds (the first field), and then continues
    /// with another seed (the second).
    Branched(u64, u64),
}

/// The settings that distinguish a rerun of a case from its first run. A *control* is a rerun
/// without faults, for comparison. See `engine::reruns`.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Attempt {
    /// The kinds of scripted faults that a driver skips: all of them in a control. The function of
    /// a Rust test ignores this.
    pub(crate) omitted: Faults,
    /// Whether the function of a Rust test skips the faults that a service must recover from.
    pub(crate) skips_script: bool,
    pub(crate) patience: Patience,
    /// The requests that a control makes instead of the case's calls.
    pub(crate) serial: Option<Serial>,
    /// See [`Run::Patient`](crate::judging::Run::Patient).
    pub(crate) error_shapes: Vec<u64>,
    /// What the final checks of a Rust test accept.
    pub(crate) excused: Excused,
    /// The groups that a control may restart, to see whether that makes them work again.
    pub(crate) restartable: Vec<String>,
    /// The files in `/tmp` that power losses leave intact. See `engine::notes`.
    pub(crate) spared_notes: Vec<PathBuf>,
    /// Whether the clients start after the shared start. See `engine::late_clients`.
    pub(crate) has_late_clients: bool,
    /// Whether the run ends as soon as it knows whether it needs late clients. Such a run does not
    /// start from a snapshot.
    pub(crate) only_starts: bool,
    /// Whether the checker gets only the small budget of a search's first try.
    pub(crate) is_first_try: bool,
}

/// How a run treats a system that does not recover immediately.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub(crate) enum Patience {
    #[default]
    None,
    /// The final command starts after the case's extra wait. A Rust test's heal and final checks
    /// take all their time.
    Waits,
    /// See [`Run::Prompt`](crate::judging::Run::Prompt).
    Hurries,
    /// The recovery phase goes on until the system is as well as in these controls.
    Repeats(Box<Controls>),
}

/// The snapshots that a run leaves for later ones. Such a run may also start from one.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) enum Snapshots {
    /// One snapshot, at the end of the startup that all cases share.
    Start,
    /// As many snapshots as are worth their cost, up to this time in nanoseconds.
    Until(u64),
}

/// The result of a run.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Ran {
    pub(crate) outcome: Outcome,
    pub(crate) evidence: Evidence,
    pub(crate) observed: Observed,
    pub(crate) liveness: Liveness,
    /// The work of the body's checks for linearizability.
    pub(crate) checker: Usage,
    /// The results of `[requests]` and `state`.
    pub(crate) log: Vec<Entry>,
    /// The faults and holds (injected delays) that took effect.
    pub(crate) struck: Vec<String>,
    /// Whether a power loss has discarded or torn a write.
    pub(crate) has_lost_writes: bool,
    /// Whether `Trial::heal` has waited less than it would with [`Patience::Waits`].
    pub(crate) has_hurried: bool,
    /// Whether the scheduler has reached its limit on decisions, which ends the run.
    pub(crate) is_cut_short: bool,
    pub(crate) exchanges: Vec<Exchange>,
    /// See `Annotations::horizon`.
    pub(crate) horizon: Option<u64>,
    pub(crate) record: Record,
    pub(crate) payloads: Payloads,
    pub(crate) insight: Insight,
    /// See [`RunResult::drift`](explorer::simulator::RunResult::drift).
    pub(crate) drift: Vec<String>,
    /// The scheduler's decisions, unless the run's process has died.
    pub(crate) scheduled: Option<Scheduled>,
    /// The host's path of each file that programs have read.
    pub(crate) inputs: BTreeMap<String, String>,
    /// Why the run could not leave a snapshot at its start.
    pub(crate) refusal: Option<String>,
    /// Whether the run was abandoned, and must be repeated with [`Attempt::has_late_clients`].
    pub(crate) needs_late_clients: bool,
    /// The result of writing [`Shown::disk`].
    pub(crate) exported: Option<Result<(), String>>,
}

impl Ran {
    /// Returns whether the checker has given up, and nothing else is wrong or unknown. The body may
    /// return the checker's verdict, or ignore it.
    pub(crate) fn is_undecided(&self) -> bool {
        self.checker.gave_up.as_ref().is_some_and(|reason| match &self.outcome.verdict {
            Verdict::Holds => true,
            Verdict::Unknown(why) => why.starts_with(reason),
            Verdict::Violated(_) => false,
        })
    }
}

impl From<Outcome> for Ran {
    fn from(outcome: Outcome) -> Self {
        Self {
            outcome,
            evidence: Evidence::default(),
            observed: Observed::default(),
            liveness: Liveness::default(),
            checker: Usage::default(),
            log: Vec::new(),
            struck: Vec::new(),
            has_lost_writes: false,
            has_hurried: false,
            is_cut_short: false,
            exchanges: Vec::new(),
            horizon: None,
            record: Record::default(),
            payloads: Payloads::default(),
            insight: Insight::default(),
            drift: Vec::new(),
            scheduled: None,
            inputs: BTreeMap::new(),
            refusal: None,
            needs_late_clients: false,
            exported: None,
        }
    }
}

/// A container image as a test names it, with the user that replaces the image's own.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub(crate) struct ImageName {
    pub(crate) source: String,
    pub(crate) user: Option<String>,
    /// Its name in saved cases.
    pub(crate) label: String,
}

/// The first message to a fork server.
#[derive(Serialize, Deserialize)]
pub(super) enum Opening {
    /// Announces that cases will follow. The fields are the names and the file of the prepared
    /// disks, if any, the id of each container image, and the date at which a prepared system
    /// resumes.
    Serve(Option<(Vec<String>, PathBuf)>, Vec<(ImageName, String)>, Option<u64>),
    /// Asks only for the recording of the test's journey. The rest is as for `Serve`.
    Record {
        disks: Option<(Vec<String>, PathBuf)>,
        images: Vec<(ImageName, String)>,
        resumes_at: Option<u64>,
    },
    /// Asks only for the [`Prepared`] disks.
    Prepare {
        images: Vec<(ImageName, String)>,
        deadline: Option<Duration>,
        strace: Option<String>,
        /// See `Preparation::prepared_values`.
        values: Vec<usize>,
    },
}

/// The results of preparing a test's disks.
#[derive(Serialize, Deserialize)]
pub struct Prepared {
    /// The names of the disks.
    pub(crate) names: Vec<String>,
    pub(crate) images: Vec<(ImageName, String)>,
    pub(crate) run: FirstRun,
    /// The hash of each disk that has the values of that run.
    pub(crate) hashes: Vec<u64>,
    /// The settings that a system varies.
    pub(crate) varied: Vec<Varied>,
    /// The names of the varied settings that may affect a disk, but for which every disk was
    /// prepared with the usual value.
    pub unvaried: Vec<String>,
}

impl Prepared {
    /// Returns what the setup has read on the host, or `None` if one of its checks has failed.
    pub fn host_reads(&self) -> Option<&[(OsString, u8)]> {
        self.run.failures.is_empty().then_some(&self.run.host_reads)
    }
}

/// A case to run.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Request {
    #[serde(with = "exact")]
    pub(super) case: ServiceCase,
    pub(super) course: Course,
    pub(super) attempt: Attempt,
    pub(super) deadline: Duration,
    pub(super) detail: Detail,
    pub(super) snapshots: Option<Snapshots>,
    /// Whether to capture the service's `tracing` events.
    pub(super) logs: bool,
    pub(super) shown: Shown,
}

/// A fork server's answer to a [`Request`].
#[derive(Serialize, Deserialize)]
pub(crate) enum Reply {
    Ran(Box<Ran>),
    /// The fork server's child has died, with this outcome. It may have been idle.
    Died(Box<Outcome>),
    /// The latest snapshot does not fit the case, and is gone now. An earlier one may fit.
    Retry,
    /// The case has to run without a snapshot, for this reason.
    NoSnapshot(String),
}

/// Sends a case without changing its operations. Messages are JSON, which has no infinities and may
/// round a float, so a case with floats travels as TOML. That would slow other cases by a tenth.
pub(crate) mod exact {
    use crate::scenario::ServiceCase;
    use explorer::Data;
    use serde::{Deserialize, Deserializer, Serialize, Serializer, de, ser};

    #[derive(Serialize, Deserialize)]
    enum Sent<C> {
        Json(C),
        Toml(String),
    }

    fn has_float(data: &Data) -> bool {
        match data {
            Data::Float(_) => true,
            Data::List(items) => items.iter().any(has_float),
            Data::Table(table) => table.values().any(has_float),
            Data::Bool(_) | Data::Integer(_) | Data::Text(_) => false,
        }
    }

    pub(crate) fn serialize<S: Serializer>(case: &ServiceCase, to: S) -> Result<S::Ok, S::Error> {
        let sent = match case.calls.iter().any(|call| has_float(&call.op)) {
            true => Sent::Toml(toml::to_string(case).map_err(ser::Error::custom)?),
            false => Sent::Json(case),
        };
        sent.serialize(to)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<ServiceCase, D::Error> {
        match Sent::deserialize(from)? {
            Sent::Json(case) => Ok(case),
            Sent::Toml(text) => toml::from_str(&text).map_err(de::Error::custom),
        }
    }
}
