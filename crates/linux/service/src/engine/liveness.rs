//! Decides whether a Rust test's [`Suspicion`] is a violation.
//!
//! 1. It is excused if the operations in question may wait. Each has a *control* that shows this.
//! 2. Otherwise the case runs again, with all the time that its servers may take.

use super::processes::Processes;
use super::reruns::case_as_run;
use crate::evidence::Fact;
use crate::evidence::liveness::Excuse;
use crate::protocol::{Attempt, Patience, Ran, Request};
use crate::scenario::config::Settings;
use crate::scenario::timing::FINISH_TIMEOUT;
use crate::scenario::{ServiceCase, roles, starts};
use checkers::Verdict;
use explorer::Data;
use std::time::Duration;
use world::{Call, Network, Seed};

/// The fewest calls of a control. It needs more than the case, to use up whatever that has.
const MIN_REPEATS: usize = 64;
/// The time in which a control's servers can start and elect a leader, besides `startup_time`.
const START_TIME: Duration = Duration::from_secs(5);
/// How long a control waits for each answer, unless the test's clients wait longer.
const PATIENCE: Duration = Duration::from_secs(10);

const NOTE: &str = "some operations get no answer even alone and without faults, as a `pop` or a \
    `lock` may. So a server that did not answer those, or kept their connections, was not judged";

impl Processes {
    /// Returns the final result of a Rust test's case, given its `first` run.
    pub(super) fn check_liveness(&self, request: &Request, first: Ran) -> Ran {
        let first = self.excuse(request, first);
        if first.liveness.suspicion.is_none() {
            return first;
        }

        let attempt = Attempt { patience: Patience::Waits, ..request.attempt.clone() };
        let mut ran = self.excuse(request, self.run_once(Request { attempt, ..request.clone() }));
        if let Some(suspicion) = ran.liveness.suspicion.take() {
            ran.outcome.verdict = Verdict::Violated(suspicion.anomaly);
        }
        ran
    }

    /// Withdraws a run's suspicion if its operations may wait.
    fn excuse(&self, request: &Request, mut ran: Ran) -> Ran {
        let Some(suspicion) = &ran.liveness.suspicion else { return ran };
        let Some(case) = case_as_run(request, &ran) else { return ran };

        let may_wait = |id: &u32| {
            let call = case.calls.iter().find(|call| call.id == *id);
            call.is_some_and(|call| self.may_wait(request, &case, call))
        };
        let is_excused = match &suspicion.excuse {
            Excuse::Nothing => false,
            Excuse::AllWait(calls) => calls.iter().all(may_wait),
            Excuse::AnyWaits(calls) => calls.iter().any(may_wait),
        };
        if is_excused {
            ran.liveness.suspicion = None;
            ran.evidence.facts.insert(Fact::Note(NOTE.to_owned()));
        }
        ran
    }

    /// Returns whether a call's operation may go unanswered if one client repeats it, without
    /// faults. A control that is cut short proves nothing, so it counts as that too.
    fn may_wait(&self, request: &Request, case: &ServiceCase, call: &Call<Data>) -> bool {
        let control = self.control(request, self.repeating(case, call), None);
        control.liveness.has_silence || matches!(control.outcome.verdict, Verdict::Unknown(_))
    }

    /// Returns the case of that control. Little of `case` remains, so that many cases share it.
    fn repeating(&self, case: &ServiceCase, call: &Call<Data>) -> ServiceCase {
        let mut control = starts::prefix(case).unwrap_or_else(|| ServiceCase {
            seed: Seed(0),
            heal_at: Duration::ZERO,
            sync: Duration::ZERO,
            network: Network::default(),
            faults: Vec::new(),
            ..case.clone()
        });
        control.end_at = FINISH_TIMEOUT;
        control.clients.give_up = self.options.call_timeout.unwrap_or_default().max(PATIENCE);
        Settings::update(&mut control.nodes, |settings| settings.multi_thread = false);

        // A standby may rightly leave all requests to its leader, and any member can become that.
        let names = case.nodes.iter().map(|node| &node.name);
        let members = roles::members(names, &case.nodes[call.to.index()].name.0);
        let count = (2 * case.calls.len()).next_power_of_two().max(MIN_REPEATS);
        let at = START_TIME + self.options.startup_time.unwrap_or_default();
        let repeat = |(id, to)| Call { id, at, client: 0, to, op: call.op.clone() };
        control.calls = (0..).zip(members.into_iter().cycle()).take(count).map(repeat).collect();
        control
    }
}
