//! The settings of a run, as command-line arguments.

use clap::Args;
use std::fmt;
use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

/// The settings of a run.
#[derive(Clone, PartialEq, Eq, Debug, Args)]
pub struct Plan {
    /// How long to inject faults; a short period without faults follows
    #[arg(long, value_name = "DURATION", default_value = "30s", value_parser = duration)]
    pub time: Duration,
    /// How many clients run at once
    #[arg(long, allow_negative_numbers = true, value_name = "N", default_value_t = 5)]
    #[arg(value_parser = clap::value_parser!(u16).range(1..=100))]
    pub clients: u16,
    /// The maximum number of operations per second, for each client
    #[arg(long, allow_negative_numbers = true, value_name = "N", default_value_t = 100)]
    #[arg(value_parser = clap::value_parser!(u32).range(1..))]
    pub rate: u32,
    /// The seed for operations and faults; results still differ from run to run
    #[arg(long, value_name = "S", default_value = "0x29", value_parser = seed)]
    pub seed: u64,
    /// Allow only these kinds of faults, separated by commas, or `none` [default: the trial's]
    #[arg(long, value_name = "KINDS", value_parser = faults)]
    pub faults: Option<Faults>,
    /// The file to write the history to [default: in target/tribunal/observe]
    #[arg(long, value_name = "FILE")]
    pub out: Option<PathBuf>,
}

impl Default for Plan {
    fn default() -> Self {
        Self {
            time: Duration::from_secs(30),
            clients: 5,
            rate: 100,
            seed: 0x29,
            faults: None,
            out: None,
        }
    }
}

/// The manual's name for [`Fault::Cut`]. Its released name, `cut`, is accepted too.
const PARTITION: &str = "partition";

/// A list of fault kinds.
pub type Faults = Vec<Fault>;

/// A kind of fault that affects a server, its clients or the network between them.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum Fault {
    /// Kills a server with SIGKILL and restarts it.
    Crash,
    /// Pauses a server with SIGSTOP and resumes it with SIGCONT.
    Pause,
    /// Partitions some clients from their server.
    Cut,
    /// Freezes and disconnects all clients but one, for longer than any lease.
    Stall,
    /// Partitions the primary from its replica, kills the primary and promotes the replica.
    FailOver,
    /// Kills a server with SIGKILL and discards its unsynced writes.
    PowerLoss,
}

impl Fault {
    /// All fault kinds.
    pub const ALL: [Self; 6] =
        [Self::Crash, Self::Pause, Self::Cut, Self::Stall, Self::FailOver, Self::PowerLoss];

    /// Returns the name used on the command line, which also accepts `partition` for `cut`.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Crash => "crash",
            Self::Pause => "pause",
            Self::Cut => "cut",
            Self::Stall => "stall",
            Self::FailOver => "fail_over",
            Self::PowerLoss => "power_loss",
        }
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

impl FromStr for Fault {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        if name == PARTITION {
            return Ok(Self::Cut);
        }

        let found = Self::ALL.into_iter().find(|fault| fault.name() == name);
        found.ok_or_else(|| {
            let offered =
                Self::ALL.map(|fault| if fault == Self::Cut { PARTITION } else { fault.name() });
            let all = offered.join(", ");
            let nearest = html_report::hints::suggestion(offered, name);
            format!("no fault of that name{nearest}; expected some of {all}, or none")
        })
    }
}

/// Parses a list such as `crash,pause`, or `none`.
fn faults(text: &str) -> Result<Faults, String> {
    match text {
        "none" => Ok(Vec::new()),
        _ => text.split(',').map(str::parse).collect(),
    }
}

/// Parses a positive duration. A number without a unit is in seconds.
fn duration(text: &str) -> Result<Duration, String> {
    let seconds = text.parse().ok().map(|seconds: u32| Duration::from_secs(seconds.into()));
    let parsed =
        seconds.or_else(|| humantime::parse_duration(text).ok()).filter(|time| !time.is_zero());
    parsed.ok_or_else(|| "expected a duration, such as 30s or 2m".to_owned())
}

/// Parses a decimal number, or a hexadecimal one after `0x`.
fn seed(text: &str) -> Result<u64, String> {
    let parsed = match text.strip_prefix("0x") {
        Some(digits) => u64::from_str_radix(digits, 16),
        None => text.parse(),
    };
    parsed.map_err(|_| "expected a number, such as 0x29".to_owned())
}

#[test]
fn partition_is_read_as_cut() {
    assert_eq!("partition".parse(), Ok(Fault::Cut));
}

#[test]
fn an_unknown_fault_is_answered_with_the_documented_names() {
    let error = "flood".parse::<Fault>().unwrap_err();
    assert!(error.contains("crash, pause, partition, stall"), "{error}");
}
