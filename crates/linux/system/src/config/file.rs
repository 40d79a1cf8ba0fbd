//! The format of a `tribunal.toml`. `docs/reference/configuration.md` describes each key.
//!
//! Each field is a key that a user can type, and the methods supply the defaults. Everything else
//! that is known about a test belongs to [`System`](super::System). A `Spanned` value keeps its
//! position in the text, so that an error can quote its line.

use super::replicas::Success;
use super::transactions::Transactions;
use super::values::{self, Count, Time};
use super::{faults, vary};
use crate::maelstrom::{Kind, Topology};
use crate::requests::keys::{Canceled, Request, State};
use check::Check;
use serde::Deserialize;
use service::DiskModel;
use std::collections::BTreeMap;
use std::num::NonZero;
use std::time::Duration;
use toml::Spanned;
use world::Faults;
use world::case::MAX_NODES;

/// The default of `finish_timeout`: how long a command may run without faults, in virtual time.
const FINISH_TIMEOUT: Duration = Duration::from_secs(15 * 60);
/// The default of `deadline_s`: how long a case may take, in real time.
const DEADLINE: Duration = Duration::from_secs(60);
/// The default of `clients`, if they make calls.
const CLIENTS: u16 = 3;
/// The default of `operations` for client programs.
const OPERATIONS: u16 = 10;
/// The default of `operations` for the clients of a template.
const TEMPLATE_OPERATIONS: u16 = 2;

/// An `env` table.
pub(crate) type Variables = BTreeMap<Spanned<String>, String>;
/// A script for `sh -c`.
pub(crate) type Script = Spanned<String>;
/// A number of machines.
type Size = Count<{ MAX_NODES as u16 }>;

/// The top level of the file.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct File {
    pub(crate) seeds: Option<NonZero<u64>>,
    #[serde(default, deserialize_with = "faults::of_test")]
    pub(crate) faults: Option<Faults>,
    #[serde(default, deserialize_with = "faults::of_test")]
    pub(crate) available_during: Option<Faults>,
    #[serde(default)]
    pub(crate) name_server: bool,
    pub(crate) calls: Option<Count<10_000>>,
    pub(crate) fault_period: Option<Time>,
    pub(crate) call_timeout: Option<Spanned<Time>>,
    pub(crate) finish_timeout: Option<Time>,
    pub(crate) startup_time: Option<Time>,
    pub(crate) deadline_s: Option<NonZero<u32>>,
    /// When the wall clocks start, in seconds since 1970.
    #[serde(default, deserialize_with = "values::date")]
    pub(crate) date: Option<u64>,
    /// Whether the first start of the whole system and the workload's setup run only once.
    #[serde(default)]
    pub(crate) prepare: bool,
    #[serde(default)]
    pub(crate) disk: DiskModel,
    #[serde(default)]
    pub(crate) posix: bool,
    #[serde(default)]
    pub(crate) io_errors: bool,
    #[serde(default)]
    pub(crate) marks: Vec<String>,
    #[serde(default)]
    pub(crate) allow_unchecked: Vec<String>,
    #[serde(default)]
    pub(crate) ignore: Vec<Known>,
    #[serde(default)]
    pub(crate) unsimulated: BTreeMap<String, Spanned<String>>,
    #[serde(default)]
    pub(crate) expected: Expected,
    pub(crate) shrink: Option<bool>,
    pub(crate) shrink_runs: Option<NonZero<u64>>,
    /// The top of the project, such as `../..`, if that is above the file.
    pub(crate) root: Option<Spanned<String>>,
    #[serde(default)]
    pub(crate) path: Vec<String>,
    #[serde(default)]
    pub(crate) env: Variables,
    #[serde(default)]
    pub(crate) vary: BTreeMap<Spanned<String>, vary::Values>,
    #[serde(default)]
    pub(crate) pass_env: Vec<Spanned<String>>,
    pub(crate) compose: Option<Spanned<Paths>>,
    #[serde(default)]
    pub(crate) machines: BTreeMap<Spanned<String>, GroupTable>,
    #[serde(default)]
    pub(crate) requests: BTreeMap<Spanned<String>, Request>,
    pub(crate) workload: Option<Workload>,
    pub(crate) maelstrom: Option<Maelstrom>,
}

/// The value of `compose`.
#[derive(Deserialize, Clone)]
#[serde(
    untagged,
    expecting = "expected a Compose file, such as \"compose.yaml\", or a list of them"
)]
pub(crate) enum Paths {
    One(String),
    Several(Vec<String>),
}

impl Paths {
    pub(crate) fn all(&self) -> &[String] {
        match self {
            Self::One(path) => std::slice::from_ref(path),
            Self::Several(paths) => paths,
        }
    }
}

/// The value of `image` in `[workload]`.
#[derive(Deserialize, Clone)]
#[serde(untagged, deny_unknown_fields)]
#[serde(expecting = "expected an image, such as \"python:3\", or { service = \"web\" }")]
pub(crate) enum WorkloadImage {
    Name(String),
    Service { service: String },
}

/// The verdict that makes the test pass.
#[derive(Deserialize, Default, PartialEq)]
#[serde(try_from = "String")]
pub(crate) enum Expected {
    #[default]
    Holds,
    /// A failure, whose signature may be given.
    Violated(Option<String>),
}

impl TryFrom<String> for Expected {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        match &*text {
            "holds" => Ok(Self::Holds),
            "violated" => Ok(Self::Violated(None)),
            _ if text.contains(" / ") => Ok(Self::Violated(Some(text))),
            _ => Err("expected \"holds\", \"violated\" or a signature such as \"delivery / lost\""),
        }
    }
}

/// An entry of `ignore`: a known failure.
#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "{ signature = \"…\", message = \"…\" }")]
pub(crate) struct Known {
    pub(crate) signature: Spanned<String>,
    /// A text that the failure's message must contain.
    #[serde(default)]
    message: String,
    /// The only keys in which the failing case may differ from a serial run.
    differs: Option<Vec<String>>,
}

impl Known {
    /// Returns what a failure must match besides the signature, as `explorer::signature` takes it.
    pub(crate) fn condition(&self) -> String {
        match &self.differs {
            Some(keys) => explorer::signature::limit_to_keys(&self.message, keys),
            None => self.message.clone(),
        }
    }
}

/// A table such as `[machines.db]`, for a *group*: machines that run the same program.
#[derive(Deserialize, Default)]
#[serde(deny_unknown_fields, expecting = "a table such as [machines.db]")]
pub(crate) struct GroupTable {
    pub(crate) count: Option<Size>,
    /// How many of the machines may lose their data, or stay down after damage to their disks.
    pub(crate) may_lose: Option<Spanned<u16>>,
    pub(crate) image: Option<Spanned<String>>,
    /// The arguments of the image's entrypoint.
    pub(crate) command: Option<Spanned<Vec<String>>>,
    pub(crate) user: Option<Spanned<String>>,
    #[serde(default)]
    pub(crate) volumes: Vec<Spanned<String>>,
    pub(crate) prepare: Option<Spanned<bool>>,
    /// Whether to leave out the Compose service of this name.
    pub(crate) skip: Option<Spanned<bool>>,
    /// Whether its program runs once, to its end.
    pub(crate) job: Option<bool>,
    pub(crate) files: Option<Spanned<String>>,
    pub(crate) setup: Option<Script>,
    pub(crate) run: Option<Script>,
    /// The command of the new version.
    pub(crate) upgrade: Option<Script>,
    pub(crate) ready: Option<Spanned<Ready>>,
    #[serde(default)]
    pub(crate) after: Vec<Spanned<String>>,
    pub(crate) restart: Option<Restart>,
    #[serde(default, deserialize_with = "faults::of_machine")]
    pub(crate) faults: Option<Faults>,
    /// Whether the systematic search covers the machines' disk writes as well as their messages.
    pub(crate) sweep_disk: Option<bool>,
    #[serde(default)]
    pub(crate) aliases: Vec<Spanned<String>>,
    pub(crate) duplicate: Option<Spanned<Duplicate>>,
    pub(crate) stop_grace: Option<Time>,
    #[serde(default)]
    pub(crate) env: Variables,
}

/// The exits after which a program is restarted.
#[derive(Deserialize)]
#[serde(untagged, expecting = "expected true, or the exit statuses to accept, such as [0, 3]")]
pub(crate) enum Restart {
    Any(bool),
    Statuses(Vec<u8>),
}

/// The HTTP requests that may be delivered again: those that match either key.
#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "{ paths = [\"/charge\"] } or { header = \"NAME\" }")]
pub(crate) struct Duplicate {
    /// The path prefixes of the requests to match.
    #[serde(default)]
    pub(crate) paths: Vec<String>,
    pub(crate) header: Option<String>,
}

/// The sign that a machine can serve.
#[derive(Deserialize)]
#[serde(untagged, deny_unknown_fields)]
#[serde(expecting = "expected a port, a command, \"setup_complete\" or { output = \"text\" }")]
pub(crate) enum Ready {
    Port(NonZero<u16>),
    Command(String),
    Output { output: String },
}

/// The table `[workload]`: what calls the machines, and what checks the results.
#[derive(Deserialize, Default)]
#[serde(deny_unknown_fields, expecting = "the table [workload]")]
pub(crate) struct Workload {
    /// The name of a test template of Antithesis.
    pub(crate) template: Option<Spanned<String>>,
    pub(crate) image: Option<Spanned<WorkloadImage>>,
    pub(crate) setup: Option<Script>,
    pub(crate) run: Option<Script>,
    /// The table of the machines that clients call.
    pub(crate) servers: Option<Spanned<String>>,
    /// `write` or `add`, together with `read`, replace the client program of `run`.
    pub(crate) write: Option<Script>,
    pub(crate) add: Option<Script>,
    pub(crate) read: Option<Script>,
    pub(crate) success: Option<Spanned<Success>>,
    /// SQL statements, which replace both the client program and those commands.
    pub(crate) transactions: Option<Transactions>,
    /// The commands of an operator, by name.
    #[serde(default)]
    pub(crate) admin: BTreeMap<Spanned<String>, Script>,
    pub(crate) leave: Option<Script>,
    pub(crate) join: Option<Script>,
    pub(crate) digest: Option<Script>,
    pub(crate) script: Option<Script>,
    pub(crate) r#final: Option<Script>,
    pub(crate) journey: Option<Script>,
    /// Whether a journey fails if only successful replies differ.
    pub(crate) replies: Option<bool>,
    /// The writes of a journey whose success may still be canceled.
    #[serde(default)]
    pub(crate) pending: Vec<String>,
    /// The writes that their callers repeat until they succeed, although they have no idempotency
    /// key.
    #[serde(default)]
    pub(crate) retry: Vec<String>,
    pub(crate) state: Option<Spanned<State>>,
    #[serde(default)]
    pub(crate) mask: Vec<String>,
    #[serde(default)]
    pub(crate) exact: Vec<String>,
    pub(crate) canceled: Option<Canceled>,
    pub(crate) clients: Option<Count<32>>,
    pub(crate) operations: Option<Count<1000>>,
    #[serde(default, deserialize_with = "values::check")]
    pub(crate) check: Option<Check>,
    pub(crate) pace: Option<bool>,
    pub(crate) recovery_time: Option<Time>,
    #[serde(default)]
    pub(crate) env: Variables,
}

/// The table `[maelstrom]`, which replaces the machines and the workload.
#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "the table [maelstrom]")]
pub(crate) struct Maelstrom {
    pub(crate) bin: Option<Spanned<String>>,
    pub(crate) run: Option<Script>,
    pub(crate) workload: Spanned<Kind>,
    #[serde(alias = "node_count")]
    pub(crate) nodes: Size,
    pub(crate) clients: Option<Size>,
    pub(crate) isolation: Option<Spanned<String>>,
    #[serde(default)]
    pub(crate) topology: Topology,
    pub(crate) availability: Option<Availability>,
    pub(crate) recovery_time: Option<Time>,
}

/// The only value of `availability`: `"total"`, under which every operation must succeed.
#[derive(Deserialize)]
#[serde(try_from = "toml::Value")]
pub(crate) struct Availability;

impl TryFrom<toml::Value> for Availability {
    type Error = &'static str;

    fn try_from(value: toml::Value) -> Result<Self, Self::Error> {
        let error = "expected \"total\": a lower availability cannot be required";
        if value.as_str() == Some("total") { Ok(Self) } else { Err(error) }
    }
}

/// Returns whether the machines of a group would have a name that the harness uses. If the group
/// `is_numbered`, they are called `NAME-1` and so on.
pub(crate) fn is_reserved(name: &str, is_numbered: bool) -> bool {
    match name.to_ascii_lowercase().as_str() {
        "localhost" | "test" => true,
        "client" => is_numbered,
        other => other.strip_prefix("client-").is_some_and(|number| number.parse::<u16>().is_ok()),
    }
}

impl File {
    /// Returns each `env` table.
    pub(crate) fn variables(&self) -> impl Iterator<Item = &Variables> {
        let machines = self.machines.values().map(|group| &group.env);
        machines.chain(self.workload.iter().map(|workload| &workload.env)).chain([&self.env])
    }

    pub(crate) fn finish_timeout(&self) -> Duration {
        self.finish_timeout.map_or(FINISH_TIMEOUT, |time| time.0)
    }

    pub(crate) fn deadline(&self) -> Duration {
        self.deadline_s.map_or(DEADLINE, |seconds| Duration::from_secs(seconds.get().into()))
    }

    /// Returns the workload's command if there are no machines. It is then the whole test.
    pub(crate) fn plain_command(&self) -> Option<&Script> {
        let has_machines = !self.machines.is_empty() || self.compose.is_some();
        if has_machines { None } else { self.workload.as_ref()?.run.as_ref() }
    }

    /// Returns whether programs resolve names through DNS.
    pub(crate) fn has_name_server(&self) -> bool {
        self.name_server
            || self.compose.is_some()
            || !self.all_faults().only(service::NAME_FAULTS).is_empty()
    }
}

impl GroupTable {
    pub(crate) fn may_lose(&self) -> u16 {
        self.may_lose.as_ref().map_or(0, |count| *count.get_ref())
    }

    pub(crate) fn count(&self) -> u16 {
        self.count.map_or(1, |count| count.0)
    }

    /// Returns whether the first start of its machines runs once for all cases.
    pub(crate) fn is_prepared(&self) -> bool {
        self.prepare.as_ref().is_some_and(|prepare| *prepare.get_ref())
    }

    pub(crate) fn is_skipped(&self) -> bool {
        self.skip.as_ref().is_some_and(|skip| *skip.get_ref())
    }

    pub(crate) fn is_job(&self) -> bool {
        self.job == Some(true)
    }
}

impl Workload {
    /// Returns whether there are clients: `run`, commands in its place, or else the entrypoint of
    /// its image.
    pub(crate) fn has_clients(&self) -> bool {
        let runs_entrypoint = self.image.is_some() && self.script.is_none() && !self.has_requests();
        self.run.is_some() || self.has_commands() || runs_entrypoint
    }

    /// Returns whether commands replace a client program.
    pub(crate) fn has_commands(&self) -> bool {
        self.update().is_some() || self.transactions.is_some()
    }

    /// Returns `write` or `add`.
    pub(crate) fn update(&self) -> Option<&Script> {
        self.write.as_ref().or(self.add.as_ref())
    }

    /// Returns whether something runs after the heal: `final`, or else calls to all `servers`.
    pub(crate) fn has_final(&self) -> bool {
        self.r#final.is_some() || self.servers.is_some()
    }

    /// Returns whether the test has `[requests]`, or a journey in their place.
    pub(crate) fn has_requests(&self) -> bool {
        self.state.is_some() || self.journey.is_some()
    }

    /// Returns whether the workload does nothing while faults occur.
    pub(crate) fn is_idle(&self) -> bool {
        !self.makes_calls() && self.script.is_none()
    }

    /// Returns whether clients, a template or requests make the calls of a case.
    pub(crate) fn makes_calls(&self) -> bool {
        self.has_clients() || self.template.is_some() || self.has_requests()
    }

    pub(crate) fn clients(&self) -> u16 {
        self.clients.map_or(if self.makes_calls() { CLIENTS } else { 1 }, |count| count.0)
    }

    /// Returns the number of operations of each client.
    pub(crate) fn operations(&self, file: &File) -> u16 {
        match (self.operations, file.calls) {
            (Some(operations), _) => operations.0,
            (None, Some(calls)) => calls.0.div_ceil(self.clients()),
            (None, None) if self.has_clients() => OPERATIONS,
            (None, None) if self.template.is_some() => TEMPLATE_OPERATIONS,
            (None, None) => 1,
        }
    }
}
