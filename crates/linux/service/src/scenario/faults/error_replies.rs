//! Decides which HTTP calls can get the fault `error_reply`, and for how long.
//!
//! By default, only a server's calls to a *dependency* do: to a machine of another cluster. In
//! production, a proxy or a rate limit may answer such a call. The members of a cluster have
//! nothing between them, and may trust each other's statuses. A test's clients were written
//! for the statuses of its own servers. A test that lists the fault gets it on all calls.

use crate::kinds::is_dependency;
use crate::scenario::config::Config;
use crate::scenario::programs::MAX_OUTAGE;
use crate::scenario::{Group, Service};
use std::time::Duration;
use world::parts::{Breakage, ErrorStatus, lists_error_reply};
use world::{FaultKind, Kind};

/// The repeats of an error that outlasts the retries of most libraries, and then ends.
pub(super) const SOME_REPEATS: u16 = 12;
/// The repeats of an error that lasts until its caller gives up. The number only bounds the cost of
/// a caller that retries forever without a pause.
pub const OUTLASTING_REPEATS: u16 = 1000;

/// How long an error may last for `[requests]`. Unlike a client program, they have no deadline of
/// their own that a long error could exceed.
const LONGEST_FOR_REQUESTS: Duration = Duration::from_mins(4);
/// An error of a test that lists the fault may last this long, however short its other faults are.
const LISTED_LENGTH: Duration = Duration::from_mins(1);

/// Returns whether a fault is an error that no number of retries overcomes.
pub(crate) fn outlasts_caller(kind: &Kind) -> bool {
    super::repeats(&mut kind.clone()).is_some_and(|repeats| *repeats > SOME_REPEATS)
}

impl Service {
    /// Returns whether all HTTP calls to and from a machine can get errors.
    pub(super) fn lists_error_reply(&self, machine: &Config) -> bool {
        let allows = |group: &Group| group.faults.is_none_or(lists_error_reply);
        lists_error_reply(self.faults) && self.group(&machine.name).is_some_and(allows)
    }

    /// Returns whether a machine's calls to a dependency can get errors, and it can have one.
    pub(super) fn has_dependency_errors(&self, caller: &Config) -> bool {
        self.can_hit(&caller.name, FaultKind::ErrorReply)
            && self.groups.iter().any(|server| is_dependency(&caller.name.0, &server.name))
    }

    /// Returns whether a fault on a machine may answer a call. Its `caller` and its `server` are
    /// `None` if they are clients.
    pub fn may_answer(
        &self,
        machine: &Config,
        caller: Option<&Config>,
        server: Option<&Config>,
    ) -> bool {
        let calls_dependency = caller.zip(server).is_some_and(|(caller, server)| {
            caller.name == machine.name && is_dependency(&caller.name.0, &server.name.0)
        });
        self.lists_error_reply(machine) || calls_dependency && self.has_dependency_errors(machine)
    }

    /// Returns an error for the calls that the test allows on a machine.
    pub fn error_reply(&self, machine: &Config, status: ErrorStatus, repeats: u16) -> Breakage {
        let only_dependencies = !self.lists_error_reply(machine);
        let longest =
            if self.test.requests().is_some() { LONGEST_FOR_REQUESTS } else { MAX_OUTAGE };

        let lasts = match self.test.times.fault_period {
            Some(period) if only_dependencies => period,
            Some(period) => period.max(LISTED_LENGTH),
            // Machines that are busy while idle make a long wait expensive.
            None if !self.idle_limit.is_zero() => self.idle_limit.clamp(LISTED_LENGTH, longest),
            None => longest,
        };
        Breakage::Answer { status, repeats, lasts, only_dependencies }
    }
}
