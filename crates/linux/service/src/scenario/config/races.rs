//! Defines how a machine's threads are preempted at random between system calls.
//!
//! These are the saved forms of the kernel's types. A *breakpoint* stops a thread at an access to
//! an atomic or a lock, where a *picker* decides whether to preempt it.

use super::is_default;
use serde::{Deserialize, Serialize};

/// The breakpoints of a machine. See [`kernel::Breakpoints`].
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Breakpoints {
    /// The id of the client's call at whose start the breakpoints are set. With `None`, they are
    /// set from the beginning.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) since_call: Option<u32>,
    /// The number of hits after which the breakpoints are removed.
    pub(crate) budget: u32,
    /// Whether the first thread belongs to a test's harness, and never stops.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) spares_first: bool,
    /// Preempts threads at random. Without it, only the case's listed preemptions happen.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) picker: Option<Picker>,
}

/// A rule for random preemptions at breakpoints. [`kernel::Picker`] explains the fields.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub(crate) enum Picker {
    /// Probabilistic concurrency testing: threads have random priorities, which change at random.
    Pct { seed: u32, depth: u32, steps: u32 },
    /// Delays threads at one in `one_in` *paths*. A path is a breakpoint's site with its callers.
    Paths { seed: u32, one_in: u32, draws_rounds: bool, delay_us: u32 },
}
