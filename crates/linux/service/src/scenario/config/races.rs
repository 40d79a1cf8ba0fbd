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
