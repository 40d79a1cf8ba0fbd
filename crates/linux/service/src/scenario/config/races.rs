//! The rules by which a machine's threads are preempted between system calls, at random.

use super::is_default;
use serde::{Deserialize, Serialize};

/// See [`kernel::Breakpoints`].
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Breakpoints {
    /// The id of the client's call at whose start they are set, unless they are there at once.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) since_call: Option<u32>,
    pub(crate) budget: u32,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) spares_first: bool,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) picker: Option<Picker>,
}

/// See [`kernel::Picker`].
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub(crate) enum Picker {
    Pct { seed: u32, depth: u32, steps: u32 },
    Paths { seed: u32, one_in: u32, draws_rounds: bool, delay_us: u32 },
}

/// See [`kernel::Stepping`].
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Stepping {
    pub(crate) seed: u32,
    pub(crate) budget: u32,
    pub(crate) only_workers: bool,
    #[serde(default)]
    pub(crate) spares_first: bool,
    pub(crate) stretch_one_in: u32,
    pub(crate) stops: Stops,
    pub(crate) delay_us: u32,
}

/// See [`kernel::Stops`].
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Stops {
    InStep(u32),
    Atomics(u32),
    Once(u32),
    Anywhere(u32),
    Only(u32),
}
