//! The bounds of a sweep, which its summary states.

/// The number of workloads. They differ in operations, entry nodes, latencies and configuration.
pub(super) const WORKLOADS: usize = 18;

/// The maximum number of deviations in a schedule.
pub(super) const MOST_DEVIATIONS: usize = 3;

/// The maximum number of visible effects in a run at which deviations are placed.
pub(super) const MOST_EFFECTS: usize = 256;

/// The number of repetitions of a background event at which deviations are placed. Without this
/// limit, heartbeats would yield an endless number of deviations.
pub(super) const REPEATS: u32 = 2;

/// The maximum number of later inputs that may overtake a delayed message at its receiver.
pub(super) const MOST_OVERTAKERS: usize = 32;
