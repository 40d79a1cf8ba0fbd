//! The format of a `tribunal.toml`. `docs/reference/configuration.md` describes each key.

use super::compose::{Composed, Managed};
use super::replicas::Success;
use super::transactions::Transactions;
use super::vary::Values;
use crate::maelstrom::{Kind, Topology};
use crate::requests::keys::{Canceled, Request, State};
use check::Check;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer};
use service::{Container, DESTRUCTIVE, DiskModel, REPEATS};
use std::collections::BTreeMap;
use std::num::NonZero;
use std::sync::atomic::AtomicU16;
use std::time::{Duration, UNIX_EPOCH};
use toml::Spanned;
use world::case::MAX_NODES;
use world::parts::{SYSTEM_DEFAULT, ServiceKind, parse_kinds};
use world::{FaultKind, Faults};

/// The kinds of faults on a client's calls.
pub(crate) const CLIENT_FAULTS: Faults =
    Faults::of(&[FaultKind::Retry, FaultKind::DuplicateRequest, FaultKind::ClientCrash]);

/// How long a command may run without faults, unless the file has a `finish_timeout`.
const CALM_TIMEOUT: Duration = Duration::from_secs(15 * 60);

pub(crate) type Variables = BTreeMap<Spanned<String>, String>;
/// A script for `sh -c`.
pub(crate) type Script = Spanned<String>;
/// A number of machines.
type Size = Count<{ MAX_NODES as u16 }>;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct File {
    #[serde(skip)]
    pub(crate) text: String,
    pub(crate) seeds: Option<NonZero<u64>>,
    #[serde(default, deserialize_with = "faults")]
    pub(crate) faults: Option<Faults>,
    #[serde(default, deserialize_with = "faults")]
    pub(crate) available_during: Option<Faults>,
    #[serde(default)]
    pub(crate) name_server: bool,
    pub(crate) calls: Option<Count<10_000>>,
    pub(crate) fault_period: Option<Time>,
    pub(crate) call_timeout: Option<Spanned<Time>>,
    pub(crate) finish_timeout: Option<Time>,
    pub(crate) startup_time: Option<Time>,
    pub(crate) deadline_s: Option<NonZero<u32>>,
    #[serde(default, deserialize_with = "date")]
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
    pub(crate) vary: BTreeMap<Spanned<String>, Values>,
    #[serde(default)]
    pub(crate) pass_env: Vec<Spanned<String>>,
    /// The values of `pass_env`.
    #[serde(skip)]
    pub(crate) passed: BTreeMap<String, String>,
    /// The names and values from [`search`](crate::config::secrets::search).
    #[serde(skip)]
    pub(crate) found_secrets: Vec<(String, String)>,
    pub(crate) compose: Option<Spanned<Paths>>,
    #[serde(skip)]
    pub(crate) composed: Composed,
    #[serde(default)]
    pub(crate) machines: BTreeMap<Spanned<String>, Group>,
    #[serde(default)]
    pub(crate) requests: BTreeMap<Spanned<String>, Request>,
    pub(crate) workload: Option<Workload>,
    pub(crate) maelstrom: Option<Maelstrom>,
}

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

#[derive(Deserialize, Clone)]
#[serde(untagged, deny_unknown_fields)]
#[serde(expecting = "expected an image, such as \"python:3\", or { service = \"web\" }")]
pub(crate) enum WorkloadImage {
    Name(String),
    Service { service: String },
}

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

/// A failure that the test ignores.
#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "{ signature = \"…\", message = \"…\" }")]
pub(crate) struct Known {
    pub(crate) signature: Spanned<String>,
    /// A text that its message contains.
    #[serde(default)]
    message: String,
    /// The only keys in which it may differ from a serial run.
    differs: Option<Vec<String>>,
}

impl Known {
    /// Returns the text of its pattern.
    pub(crate) fn condition(&self) -> String {
        match &self.differs {
            Some(keys) => explorer::signature::limit_to_keys(&self.message, keys),
            None => self.message.clone(),
        }
    }
}

/// Machines that run the same program.
#[derive(Deserialize, Default)]
#[serde(deny_unknown_fields, expecting = "a table such as [machines.db]")]
pub(crate) struct Group {
    pub(crate) count: Option<Size>,
    /// How many of them may lose their data, or stay down after damage to their disks.
    pub(crate) may_lose: Option<Spanned<u16>>,
    pub(crate) image: Option<Spanned<String>>,
    /// The arguments of the image's entrypoint.
    pub(crate) command: Option<Spanned<Vec<String>>>,
    pub(crate) user: Option<Spanned<String>>,
    #[serde(default)]
    pub(crate) volumes: Vec<Spanned<String>>,
    pub(crate) prepare: Option<Spanned<bool>>,
    /// What the keys above describe.
    #[serde(skip)]
    pub(crate) container: Option<Container>,
    pub(crate) skip: Option<Spanned<bool>>,
    /// Whether it stems from the Compose file, and whether it has no `build:` there.
    #[serde(skip)]
    pub(crate) is_service: bool,
    #[serde(skip)]
    pub(crate) is_stock: bool,
    #[serde(skip)]
    pub(crate) managed: Managed,
    /// The number of its machines that have been ready in the first run.
    #[serde(skip)]
    pub(crate) ready_count: AtomicU16,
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
    #[serde(default, deserialize_with = "machine_faults")]
    pub(crate) faults: Option<Faults>,
    /// Whether the sweep tries its writes to its disk, besides its messages.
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
    /// Compose's `on-failure`.
    #[serde(skip)]
    OnFailure,
}

/// The HTTP requests that may be delivered again: those that match either key.
#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "{ paths = [\"/charge\"] } or { header = \"NAME\" }")]
pub(crate) struct Duplicate {
    /// The starts of their paths.
    #[serde(default)]
    pub(crate) paths: Vec<String>,
    pub(crate) header: Option<String>,
}

#[derive(Deserialize)]
#[serde(untagged, deny_unknown_fields)]
#[serde(expecting = "expected a port, a command, \"setup_complete\" or { output = \"text\" }")]
pub(crate) enum Ready {
    Port(NonZero<u16>),
    Command(String),
    Output { output: String },
}

#[derive(Deserialize, Default)]
#[serde(deny_unknown_fields, expecting = "the table [workload]")]
pub(crate) struct Workload {
    /// The name of a test template of Antithesis.
    pub(crate) template: Option<Spanned<String>>,
    pub(crate) image: Option<Spanned<WorkloadImage>>,
    #[serde(skip)]
    pub(crate) container: Option<Container>,
    pub(crate) setup: Option<Script>,
    pub(crate) run: Option<Script>,
    /// The table of the machines that clients call.
    pub(crate) servers: Option<Spanned<String>>,
    /// The commands that replace `run`: one of the first two, and the third.
    pub(crate) write: Option<Script>,
    pub(crate) add: Option<Script>,
    pub(crate) read: Option<Script>,
    pub(crate) success: Option<Spanned<Success>>,
    /// The statements that replace all those.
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
    /// Those that their callers repeat until they succeed, although they have no idempotency key.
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
    #[serde(default, deserialize_with = "check")]
    pub(crate) check: Option<Check>,
    pub(crate) pace: Option<bool>,
    pub(crate) recovery_time: Option<Time>,
    #[serde(default)]
    pub(crate) env: Variables,
}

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

/// A number from 1 to `MAX`.
#[derive(Clone, Copy)]
pub(crate) struct Count<const MAX: u16>(pub(crate) u16);

impl<const MAX: u16> Count<MAX> {
    pub(crate) fn new(number: u16) -> Result<Self, String> {
        let is_valid = (1..=MAX).contains(&number);
        is_valid.then_some(Self(number)).ok_or_else(|| format!("expected a number from 1 to {MAX}"))
    }
}

impl<'de, const MAX: u16> Deserialize<'de> for Count<MAX> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let number = toml::Value::deserialize(deserializer)?.try_into().unwrap_or(0);
        Self::new(number).map_err(D::Error::custom)
    }
}

/// A span of virtual time.
#[derive(Clone, Copy)]
pub(crate) struct Time(pub(crate) Duration);

impl<'de> Deserialize<'de> for Time {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let range = Duration::from_millis(1)..=Duration::from_secs(24 * 60 * 60);
        let time =
            humantime_serde::deserialize(deserializer).ok().filter(|time| range.contains(time));
        time.map(Self).ok_or_else(|| D::Error::custom("expected a time from \"1ms\" to \"24h\""))
    }
}

/// Reads a day or a moment in UTC, as seconds since 1970.
fn date<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<u64>, D::Error> {
    let text = match toml::Value::deserialize(deserializer)? {
        toml::Value::String(text) => text,
        toml::Value::Datetime(date) => date.to_string(),
        _ => String::new(),
    };
    let parse =
        |suffix| humantime_serde::re::humantime::parse_rfc3339_weak(&format!("{text}{suffix}"));
    let time = parse("").or(parse("T00:00:00")).ok().filter(|_| ("2000".."2200").contains(&&*text));
    let seconds =
        time.and_then(|time| time.duration_since(UNIX_EPOCH).ok()).map(|elapsed| elapsed.as_secs());
    seconds.map(Some).ok_or_else(|| {
        D::Error::custom("expected a date from 2000 to 2199, such as \"2027-03-01\"")
    })
}

fn faults<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Faults>, D::Error> {
    #[derive(Deserialize)]
    #[serde(untagged, expecting = "expected kinds of faults, such as \"crash,partition\"")]
    enum List {
        Joined(String),
        Names(Vec<String>),
    }
    let list = match List::deserialize(deserializer)? {
        List::Joined(list) => list,
        List::Names(names) => names.join(","),
    };
    if list.trim_matches([',', ' ']).is_empty() {
        return Err(D::Error::custom("expected kinds of faults, or \"none\""));
    }
    let kinds = parse_kinds(&list, SYSTEM_DEFAULT);
    let kinds = kinds.map_err(|name| format!("no fault kind {name:?}: {}", choices()));
    kinds.and_then(supported).map(Some).map_err(D::Error::custom)
}

fn machine_faults<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Faults>, D::Error> {
    faults(deserializer)?
        .map(service::scenario::machine_kinds)
        .transpose()
        .map_err(D::Error::custom)
}

/// Refuses the kinds of faults that cannot hit a system.
fn supported(kinds: Faults) -> Result<Faults, String> {
    match kinds.without(service::ALL_KINDS).all().next() {
        Some(kind) => Err(format!("the fault {kind} is not available here: {}", choices())),
        None => Ok(kinds),
    }
}

fn choices() -> String {
    format!("choose from {}", service::ALL_KINDS.list(", "))
}

fn check<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Check>, D::Error> {
    Check::new(&String::deserialize(deserializer)?).map(Some).map_err(D::Error::custom)
}

/// Returns whether the machines of a group would have a name that the harness uses.
pub(crate) fn is_reserved(name: &str, is_numbered: bool) -> bool {
    let lower = name.to_ascii_lowercase();
    let is_client =
        lower.strip_prefix("client-").is_some_and(|number| number.parse::<u16>().is_ok());
    ["localhost", "test"].contains(&&*lower) || is_client || lower == "client" && is_numbered
}

impl File {
    /// Returns each `env` table.
    pub(crate) fn variables(&self) -> impl Iterator<Item = &Variables> {
        let machines = self.machines.values().map(|group| &group.env);
        machines.chain(self.workload.iter().map(|workload| &workload.env)).chain([&self.env])
    }

    pub(crate) fn finish_timeout(&self) -> Duration {
        self.finish_timeout.map_or(CALM_TIMEOUT, |time| time.0)
    }

    /// Returns the kinds of faults of a machine that lists none.
    pub(crate) fn default_faults(&self) -> Faults {
        self.faults.unwrap_or(if self.workload.is_some() { SYSTEM_DEFAULT } else { Faults::NONE })
    }

    /// Returns the kinds of faults on any machine or call.
    pub(crate) fn all_faults(&self) -> Faults {
        let own = self.machines.values().filter_map(|group| group.faults);
        let all = own.fold(self.default_faults(), Faults::and);
        if self.duplicates() && all.only(REPEATS).is_empty() { all.and(REPEATS) } else { all }
    }

    /// Returns the kinds of faults of a machine without a list, if others have further kinds.
    pub(crate) fn unlisted_faults(&self) -> Option<Faults> {
        let usual = self.default_faults();
        (self.all_faults().without(REPEATS) != usual.without(REPEATS)).then_some(usual)
    }

    /// Returns the workload's command if there are no machines. It is then the whole test.
    pub(crate) fn plain_command(&self) -> Option<&Script> {
        let has_machines = !self.machines.is_empty() || self.compose.is_some();
        self.workload.as_ref()?.run.as_ref().filter(|_| !has_machines)
    }

    pub(crate) fn has_name_server(&self) -> bool {
        self.name_server
            || self.compose.is_some()
            || !self.all_faults().only(service::NAME_FAULTS).is_empty()
    }

    fn duplicates(&self) -> bool {
        self.machines.values().any(|group| group.duplicate.is_some())
    }

    /// Refuses the kinds of faults that cannot hit this system.
    pub(crate) fn supports(&self, kinds: Faults) -> Result<Faults, String> {
        // Each of the requests is also sent twice.
        let kinds = if self.requests.is_empty() { kinds } else { kinds.without(REPEATS) };
        let of_workloads = supported(kinds)?.only(CLIENT_FAULTS.and(Faults::SERVICE));
        if let Some(kind) = of_workloads.all().next().filter(|_| self.workload.is_none()) {
            return Err(format!("the fault {kind} is not available for Maelstrom's nodes"));
        }
        if let Some(kind) = kinds.only(REPEATS).iter().next().filter(|_| !self.duplicates()) {
            return Err(format!(
                "the fault {kind} needs a machine with `duplicate = {{ paths = [\"/charge\"] }}`"
            ));
        }
        let has_upgrade = self.machines.values().any(|group| group.upgrade.is_some());
        if kinds.includes(ServiceKind::Upgrade) && !has_upgrade {
            return Err("the fault upgrade needs a machine with `upgrade = \"COMMAND\"`".into());
        }
        let may_leave = self.workload.iter().any(|workload| workload.leave.is_some());
        if kinds.includes(ServiceKind::Replace) && !may_leave {
            return Err("the fault replace needs the command `leave` in [workload]".into());
        }
        let may_lose = self.machines.values().any(|group| group.may_lose() > 0);
        if let Some(kind) = kinds.only(DESTRUCTIVE).all().next().filter(|_| !may_lose) {
            return Err(format!("the fault {kind} needs machines with `may_lose = 1`"));
        }
        Ok(kinds)
    }
}

impl Group {
    pub(crate) fn may_lose(&self) -> u16 {
        self.may_lose.as_ref().map_or(0, |count| *count.get_ref())
    }

    pub(crate) fn count(&self) -> u16 {
        self.count.map_or(1, |count| count.0)
    }

    /// Returns the name of its machines, given that of its table.
    pub(crate) fn host<'a>(&'a self, table: &'a str) -> &'a str {
        self.managed.renamed.as_deref().unwrap_or(table)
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
        self.run.is_some()
            || self.has_commands()
            || self.image.is_some() && self.script.is_none() && !self.has_requests()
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

    /// Returns whether it does nothing while faults occur.
    pub(crate) fn is_idle(&self) -> bool {
        !self.makes_calls() && self.script.is_none()
    }

    /// Returns whether clients, a template or requests make the calls of a case.
    pub(crate) fn makes_calls(&self) -> bool {
        self.has_clients() || self.template.is_some() || self.has_requests()
    }

    pub(crate) fn clients(&self) -> u16 {
        self.clients.map_or(if self.makes_calls() { 3 } else { 1 }, |count| count.0)
    }

    /// Returns the number of operations of each client.
    pub(crate) fn operations(&self, file: &File) -> u16 {
        let share = file.calls.map(|calls| calls.0.div_ceil(self.clients()));
        let default = if self.has_clients() { 10 } else { 1 + u16::from(self.template.is_some()) };
        self.operations.map(|count| count.0).or(share).unwrap_or(default)
    }
}
