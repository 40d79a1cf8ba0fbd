//! The rules by which a machine's threads are preempted between system calls, at random.
//!
//! These are the saved forms of the kernel's types. A *breakpoint* stops a thread at an access to
//! an atomic or a lock, where a *picker* decides whether to preempt it.

use super::is_default;
use serde::{Deserialize, Serialize};

/// The breakpoints of a machine. See [`kernel::Breakpoints`].
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Breakpoints {
    /// The id of the client's call at whose start they are set, unless they are there at once.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) since_call: Option<u32>,
    /// They are removed after this many hits.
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
    /// Holds threads at one in so many sites, each with its callers.
    Paths { seed: u32, one_in: u32, draws_rounds: bool, delay_us: u32 },
}
