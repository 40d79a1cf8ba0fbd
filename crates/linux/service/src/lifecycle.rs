//! The life cycle of a Compose service's container, as Docker runs it.
//! `tests/conformance/like-docker` compares the two.
//!
//! This decides when a container is healthy, and whether and when it restarts after an exit. The
//! rules are Docker's, so that a system gets the same help to recover as when it is deployed. A
//! *probe* is one run of the container's health check.
//!
//! ```text
//! Created ─▶ Starting ─▶ Healthy or Unhealthy ─▶ Finished or Failed
//!               ▲─────────── Restarting ◀──┘
//! ```

use std::ops::RangeInclusive;
use std::time::Duration;

/// The first and the longest delay before a restart, and the uptime that resets it.
const FIRST_DELAY: Duration = Duration::from_millis(100);
const MAX_DELAY: Duration = Duration::from_secs(60);
const STABLE_TIME: Duration = Duration::from_secs(10);

/// How long a container gets to stop, unless it says otherwise.
pub const STOP_GRACE: Duration = Duration::from_secs(10);

/// The exits after which a container starts again.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Policy {
    /// None.
    #[default]
    Never,
    /// Those with a status other than 0, up to this many. Zero means no limit.
    OnFailure(u32),
    /// All.
    Always,
}

/// The times of a health check. Zero stands for the image's value, or else for Docker's default.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct HealthTimes {
    /// The time before each probe.
    pub interval: Duration,
    /// How long a probe may take.
    pub timeout: Duration,
    /// How long failures do not count.
    pub start_period: Duration,
    /// The time before each probe of that period.
    pub start_interval: Duration,
    /// The number of failures that make the container unhealthy.
    pub retries: u32,
}

impl HealthTimes {
    pub(crate) const DEFAULT: Self = Self {
        interval: Duration::from_secs(30),
        timeout: Duration::from_secs(30),
        start_period: Duration::ZERO,
        start_interval: Duration::from_secs(5),
        retries: 3,
    };

    /// Fills in each value that is zero from `other`.
    pub(crate) fn or(self, other: Self) -> Self {
        let or = |own: Duration, other| if own.is_zero() { other } else { own };
        Self {
            interval: or(self.interval, other.interval),
            timeout: or(self.timeout, other.timeout),
            start_period: or(self.start_period, other.start_period),
            start_interval: or(self.start_interval, other.start_interval),
            retries: if self.retries == 0 { other.retries } else { self.retries },
        }
    }

    /// Returns how long Docker lets a container take to get healthy, up to a day.
    pub(crate) fn limit(self) -> Duration {
        let probes = self.interval.saturating_mul(self.retries);
        self.start_period.saturating_add(probes).min(Duration::from_secs(24 * 60 * 60))
    }
}

/// What a Compose file says about a service's life.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Rules {
    /// Its restart policy, unless the machine has a `restart` of its own.
    pub restart: Option<Policy>,
    /// The times of its health check.
    pub health: HealthTimes,
    /// Its TCP ports, of which one must open.
    pub ports: Vec<RangeInclusive<u16>>,
    /// Whether it may be a one-off task.
    pub may_finish: bool,
    /// Whether only some of its crashes are planned stops.
    pub mixes_stops: bool,
}

/// The state of a container.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Status {
    /// It waits for its dependencies.
    #[default]
    Created,
    /// It runs, and this many probes have failed.
    Starting(u32),
    /// A probe has succeeded.
    Healthy,
    /// Too many probes have failed.
    Unhealthy,
    /// It has exited, and starts again after this time.
    Restarting(Duration),
    /// It has exited with 0, and stays down.
    Finished,
    /// It has failed after this many restarts, and stays down.
    Failed(u32),
}

/// A container's rules and its state.
#[derive(Clone, Debug, Default)]
pub(crate) struct Lifecycle {
    pub(crate) rules: Rules,
    pub(crate) status: Status,
    /// The number of restarts since an operator last started it.
    restarts: u32,
    /// The delay before the latest restart.
    delay: Duration,
}

impl Lifecycle {
    pub(crate) fn new(rules: Rules) -> Self {
        Self { rules, ..Self::default() }
    }

    /// Handles a start. One after a fault is an operator's, which resets the policy's counts.
    pub(crate) fn start(&mut self) {
        if !matches!(self.status, Status::Restarting(_)) {
            self.restarts = 0;
            self.delay = Duration::ZERO;
        }
        self.status = Status::Starting(0);
    }

    /// Returns the time until the next probe.
    pub(crate) fn next_probe(&self, uptime: Duration) -> Duration {
        let HealthTimes { interval, start_period, start_interval, .. } = self.rules.health;
        if uptime < start_period { start_interval } else { interval }
    }

    /// Handles the result of a probe that began at this uptime. Only the first decision of a start
    /// is modeled: that is what dependencies wait for, and Docker restarts no unhealthy container.
    pub(crate) fn probe(&mut self, uptime: Duration, is_healthy: bool) -> Status {
        let HealthTimes { start_period, retries, .. } = self.rules.health;
        self.status = match self.status {
            Status::Starting(_) if is_healthy => Status::Healthy,
            Status::Starting(_) if uptime < start_period => self.status,
            Status::Starting(failures) if failures + 1 < retries => Status::Starting(failures + 1),
            Status::Starting(_) => Status::Unhealthy,
            other => other,
        };
        self.status
    }

    /// Handles an exit that nobody has asked for, unless the machine has a `restart` of its own.
    pub(crate) fn exit(&mut self, uptime: Duration, is_success: bool) -> Option<Status> {
        let should_restart = match self.rules.restart? {
            Policy::Never => false,
            Policy::OnFailure(limit) => !is_success && (limit == 0 || self.restarts < limit),
            Policy::Always => true,
        };

        // A crash loop backs off: 100 ms, 200 ms, 400 ms and so on. A stable run resets that.
        let doubled = if uptime < STABLE_TIME { 2 * self.delay } else { Duration::ZERO };
        self.delay = doubled.clamp(FIRST_DELAY, MAX_DELAY);

        self.status = match (should_restart, is_success) {
            (true, _) => Status::Restarting(self.delay),
            (false, true) => Status::Finished,
            (false, false) => Status::Failed(self.restarts),
        };
        self.restarts += 1;
        Some(self.status)
    }
}
