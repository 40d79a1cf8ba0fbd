//! Paces the recovery phase, and records how the system behaves during it.
//!
//! A system can keep its data safe and still never work again after a fault. So after the *heal*,
//! when all faults end, a run does two things:
//!
//! - It *watches* the machines: it lets them idle, to see whether one keeps exiting.
//! - It asks the system again, in *rounds*. A round is one run of the final command or of a client.
//!   Requests that the case itself would not have made are *added*. They decide only recovery.
//!
//! An error alone proves no outage, because the system may return it without any fault too. A
//! *control* is a run without faults that shows which errors are normal. Controls cost time, so a
//! case first runs without them, and checks recovery only briefly. If that check suggests an
//! outage, the case runs again with the controls' results. It then continues until the system does
//! as well as it did in the controls, or time runs out.
//!
//! [`WELL`] (60 s) is how long a system must stay healthy to count as recovered. A worker that dies
//! 20 s after each start would pass a 10 s watch. `QuietRule` decides when less time is enough.
//!
//! This file decides how long to wait. `evidence::recovery` judges the observations.

use super::Driver;
use crate::evidence::Fact;
use crate::evidence::judge::{Event, Role};
use crate::evidence::recovery::{
    Asked, Controls, DRAIN_LIMIT, Health, LIMIT, Probe, Response, WELL, Watch, end_of_watch,
    shows_recovery,
};
use crate::execution::secrets::{SECRETS, masked};
use crate::execution::state::driven::Probing;
use crate::execution::state::{SharedRun, State};
use crate::protocol::Patience;
use kernel::control;
use node::NodeId;
use std::time::Duration;
use world::EventKind;
use world::parts::nanos;

/// The most dead connections that the rounds try to use up. After a database restarts, each stale
/// connection in a server's pool can fail one request, although the system is recovering.
const MAX_POOL: usize = 200;
/// The shortest interval between two checks of the exits during a watch.
const WATCH_INTERVAL: Duration = Duration::from_secs(1);
/// A watch that ends within this time has not let the machines run.
const EMPTY_WATCH: Duration = Duration::from_millis(1);
/// The `Recovery::throttle` of a run without controls, which sets how fast the delay before a
/// restart grows during a watch. Restarts are costly to simulate, so this backs off fast: 4 times
/// the base delay after the first exit, and 16 times after the second.
const BRIEF_THROTTLE: u32 = 2;
/// The `throttle` of a run with controls. The delay doubles only with every second exit, which
/// gives a machine more attempts to start.
const PATIENT_THROTTLE: u32 = 8;

/// The controls for checking that a system recovers after the heal.
#[derive(Clone, Copy)]
pub struct RecoveryHandle<'a> {
    driver: &'a Driver,
    shared: &'a SharedRun,
}

impl Driver {
    /// Returns the controls for checking that a system recovers after the heal.
    pub fn recovery(&self) -> RecoveryHandle<'_> {
        RecoveryHandle { driver: self, shared: &self.shared }
    }
}

impl RecoveryHandle<'_> {
    /// Returns whether this run shows what the case does without any faults, even scripted ones.
    pub fn is_control(self) -> bool {
        self.shared.state().binding.omitted() == crate::kinds::ALL_KINDS
    }

    /// Returns whether the run has a recovery phase. The first run has none.
    pub fn is_enabled(self) -> bool {
        self.shared.state().input.has_recovery_phase()
    }

    /// Returns whether the requests that only decide recovery have begun.
    pub fn is_added(self) -> bool {
        self.shared.state().driven.recovery.has_added_requests()
    }

    /// Returns the results of the controls, if the case is running again with them.
    fn controls(self) -> Option<Box<Controls>> {
        match self.shared.state().binding.patience() {
            Patience::Repeats(controls) => Some(controls),
            _ => None,
        }
    }

    /// Records that the machines are ready again, and gives them `time` to recover. A rerun with
    /// `Patience::Waits` adds [`LIMIT`], to distinguish a slow system from a wrong one.
    pub async fn allow(self, time: Duration) {
        let driver = self.driver;
        driver.evidence().report(Event::Recovered);

        let mut extra = Duration::ZERO;
        {
            let mut state = self.shared.state();
            state.driven.recovery.ready_at = driver.now();
            state.driven.recovery.held_connections = control::held_connections();
            if state.input.has_recovery_phase() && state.binding.patience() == Patience::Waits {
                extra = LIMIT;
            }
        }

        // If a `[requests]` case has had no fault, cap the extra wait at `WELL`. Background work,
        // such as a queued job, still needs time, but no crash has left a lease that must expire.
        let is_race = driver.requests().declared().is_some() && !driver.faults().has_injected();
        if is_race {
            extra = extra.min(WELL);
        }
        self.shared.recover_until(nanos(driver.now() + time + extra)).await;
    }

    /// Lets the machines run until none has exited for a while, or one keeps exiting.
    ///
    /// `time` replaces the long quiet time, and a system without a workload may set it. Returns
    /// `true` if the machines have run during this watch, and it has recorded no exits against
    /// them.
    pub async fn watch(self, time: Option<Duration>) -> bool {
        let began = self.driver.now();
        let is_idle = self.shared.test().has_no_workload();
        let usual_seconds = self.shared.state().input.settings().watch_s;

        let controls = self.controls();
        let rule = QuietRule {
            long: time.unwrap_or(WELL),
            usual: usual_seconds.map_or(WELL, |seconds| Duration::from_secs(seconds.into())),
            is_idle,
            is_control: self.is_control(),
        };
        self.throttle_restarts();

        loop {
            let wait = {
                let mut state = self.shared.state();
                let well = rule.quiet_time(&state);
                let recovery = &mut state.driven.recovery;
                let ready = recovery.ready_at;
                let now = self.driver.now();

                if let Some(exits) =
                    end_of_watch(&recovery.exits, controls.as_deref(), Watch { ready, well, now })
                {
                    recovery.observed.exits = exits;
                    recovery.throttle = None;
                    return recovery.observed.exits.is_empty() && now > began + EMPTY_WATCH;
                }
                (ready + well).saturating_sub(now).max(WATCH_INTERVAL)
            };
            self.shared.recover_until(nanos(self.driver.now() + wait)).await;
        }
    }

    /// Lets the machines run until this time, as during a watch. A later [`watch`](Self::watch)
    /// counts that time and its exits, so it usually ends at once.
    pub async fn idle_until(self, time: Duration) {
        self.throttle_restarts();
        self.shared.recover_until(nanos(time)).await;
        self.shared.state().driven.recovery.throttle = None;
    }

    fn throttle_restarts(self) {
        let throttle = if self.controls().is_some() { PATIENT_THROTTLE } else { BRIEF_THROTTLE };
        self.shared.state().driven.recovery.throttle = Some(throttle);
    }

    /// Returns when the faults ended.
    pub fn healed_at(self) -> Duration {
        Duration::from_nanos(self.shared.state().trace.healed_at().unwrap_or(0))
    }

    /// Returns how many failures to excuse as caused by dead connections in pools, for a command
    /// that has been failing for `elapsed`. After `DRAIN_LIMIT`, none is excused.
    pub fn dead_connections(self, elapsed: Duration) -> usize {
        let pool = self.shared.state().driven.recovery.held_connections.min(MAX_POOL);
        if elapsed < DRAIN_LIMIT { pool } else { 0 }
    }

    /// Returns whether the results after the last fault show that the system has recovered.
    pub fn has_shown_recovery(self) -> bool {
        let state = self.shared.state();
        let last_change = state.trace.events.iter().rfind(|event| {
            matches!(event.what, EventKind::Fault | EventKind::Lifted | EventKind::Boot)
        });
        let since = last_change.map_or(0, |event| event.at);

        let operations = &state.driven.recovery.observed.workload;
        if !operations.is_empty() {
            return shows_recovery(operations.iter().filter(|asked| nanos(asked.start) >= since));
        }

        // The workload reports no operations, so its network traffic has to stand in for them.
        let roles = (0..state.topology.client_count()).map(Role::Client).chain([Role::Script]);
        let traffic = roles
            .filter_map(|role| state.findings.collector.traffic(role, since))
            .max_by_key(|asked| asked.response);
        shows_recovery(traffic.iter())
    }

    /// Returns the pause before another round, or `None` if this run needs no more. A control has
    /// at least two rounds, because the first may change the results of the second.
    pub fn next_round(self) -> Option<Duration> {
        let controls = self.controls();
        let min_rounds = if self.is_control() { 2 } else { 1 };
        let recovery = &self.shared.state().driven.recovery;

        if recovery.observed.rounds.len() < min_rounds {
            return Some(Duration::ZERO);
        }

        // Further rounds are useful only if there are controls to compare them with.
        let controls = controls?;
        let pool = recovery.held_connections.min(MAX_POOL);
        let elapsed = recovery.round_began - recovery.ready_at;
        let pause = recovery.observed.next_round(&controls, pool, elapsed)?;
        Some((recovery.round_began + pause).saturating_sub(self.driver.now()))
    }

    /// Prepares for added requests: waits for `pause`, and then allows them `limit` to finish.
    ///
    /// The case itself would not have made them, so their events and facts are not evidence, and
    /// their failed checks are not violations. Earlier evidence is kept, and
    /// [`end_repeats`](Self::end_repeats) can still record that the system has recovered.
    pub async fn add_requests(self, pause: Duration, limit: Duration) {
        self.driver.evidence().report(Event::Added);

        // The extra 1 ns advances the clock even if `pause` is zero. A round selects its traffic by
        // time, so it must not begin at the instant of the previous command's last reply.
        self.shared.recover_until(nanos(self.driver.now() + pause) + 1).await;
        let state = &mut *self.shared.state();

        state.driven.recovery.observed.has_added_requests = true;
        state.driven.recovery.counted.get_or_insert(state.clients.operations());

        // The run's finish timeout counts from `recovered_at` at the earliest. Postpone it, so that
        // a round that uses all of its `limit` is not reported as a stuck test.
        state.faults.recovered_at = nanos(self.driver.now() + limit);
    }

    /// Runs a command as one round. `command` returns whether it has ended within its time limit.
    pub async fn round(self, role: Role, command: impl Future<Output = bool>) {
        let began = self.driver.now();
        self.shared.state().driven.recovery.observed.rounds.push(Vec::new());
        {
            let recovery = &mut self.shared.state().driven.recovery;
            recovery.round_began = began;
            recovery.is_in_round = true;
        }

        let has_ended = command.await;

        let state = &mut *self.shared.state();
        state.observe(role);
        state.driven.recovery.is_in_round = false;

        // A command that reports no operations is judged by its traffic. If it hangs, it counts as
        // unanswered, even if it has read a server's greeting first.
        if let Some(round) = state.driven.recovery.observed.rounds.last_mut()
            && round.is_empty()
            && let Some(mut traffic) = state.findings.collector.traffic(role, nanos(began))
        {
            if !has_ended {
                traffic.response = Response::Silent;
            }
            round.push(traffic);
        }
    }

    /// Returns the machine whose reply a command has read last, if it has since this time.
    pub fn replier(self, command: Role, since: Duration) -> Option<u16> {
        let mut state = self.shared.state();
        state.observe(command);
        state.findings.collector.replier(command, nanos(since)).map(|node| node.0)
    }

    /// Makes the operations from now until [`end_attempt`](Self::end_attempt) a probe's attempt at
    /// this server.
    pub fn begin_attempt(self, probe: &Probe, server: NodeId) {
        let State { driven, topology, .. } = &mut *self.shared.state();
        driven.recovery.probing = Some(Probing { probe: probe.clone(), server });

        let members = topology.members(server).into_iter();
        driven.recovery.observed.lost = members.filter(|node| topology.is_gone(*node)).count();
    }

    /// Ends a probe's attempt.
    pub fn end_attempt(self) {
        self.shared.state().driven.recovery.probing = None;
    }

    /// Records how a control's command fails if it is repeated right after a success.
    pub fn note_refused_repeat(self, command: &str, response: Response) {
        let refusal = Asked { function: masked(command), response, ..Asked::default() };
        self.shared.state().driven.recovery.observed.refused_repeats.push(refusal);
    }

    /// Records a probe's attempt with a command that is not in the history.
    pub fn note_attempt(self, probe: &Probe, server: NodeId, response: Response, failure: &str) {
        self.begin_attempt(probe, server);
        self.note_response(Asked {
            function: probe.command.clone(),
            response,
            failure: failure.to_owned(),
            ..Asked::default()
        });
        self.end_attempt();
        self.shared.state().driven.recovery.ending = None;
    }

    /// Returns until when a probe should be retried, if the controls are known to do better.
    pub fn deadline_of(self, probe: &Probe) -> Option<Duration> {
        let controls = self.controls()?;
        let recovery = &self.shared.state().driven.recovery;
        Some(recovery.ready_at + recovery.observed.time_for(probe, &controls)?)
    }

    /// Records how an operation is about to end: in the current probe or round, or else in the
    /// workload.
    pub fn note_response(self, mut asked: Asked) {
        let is_exempt = self.shared.test().rules.allows(&asked.function);
        for text in [&mut asked.function, &mut asked.failure].into_iter().chain(&mut asked.key) {
            SECRETS.mask(text);
        }
        if let Some(refusal) = asked.refusal().filter(|_| self.driver.faults().is_calm()) {
            self.driver.evidence().add_fact(Fact::CalmRefusal(refusal));
        }

        let State { driven, topology, .. } = &mut *self.shared.state();
        let recovery = &mut driven.recovery;
        recovery.ending = Some(asked.clone());

        let observed = &mut recovery.observed;
        let round = if let Some(Probing { probe, server }) = recovery.probing.clone() {
            asked.probe = Some(probe);
            asked.machine = Some(server.0);
            asked.failure = format!("on {}, it {}", topology.name(server), asked.failure);
            &mut observed.probes
        } else if let Some(round) = observed.rounds.last_mut().filter(|_| recovery.is_in_round) {
            round
        } else {
            return observed.workload.push(asked);
        };

        // With `allow_unchecked = ["cas"]`, no `cas` has to succeed, so none shows an outage.
        if is_exempt {
            asked.response = Response::Answered;
        }
        round.push(asked);
    }

    /// Ends the repeats of the final command. `is_accepted` is whether the checker accepts their
    /// results.
    ///
    /// The repeats are confirmed as evidence only if the system is as healthy as in the controls,
    /// and no check objects. A store that answers again but has lost a write confirms nothing.
    pub fn end_repeats(self, is_accepted: bool) {
        let controls = self.controls();
        let state = &mut *self.shared.state();
        let observed = &mut state.driven.recovery.observed;
        observed.has_objection |= !is_accepted;
        if observed.has_objection {
            return;
        }

        if controls.is_some_and(|controls| observed.health(&controls) == Health::Healthy) {
            state.findings.collector.report(kernel::now(), Event::Confirmed);
        }
    }
}

/// The settings that decide how long a watch must see no exit.
struct QuietRule {
    /// The quiet time if late exits are likely, or if exits are all that the test can check.
    long: Duration,
    /// The quiet time after other faults.
    usual: Duration,
    /// Whether the system has no workload.
    is_idle: bool,
    is_control: bool,
}

impl QuietRule {
    /// Returns how long the machines must run without an exit. Idling costs CPU time, so the long
    /// wait needs a reason.
    fn quiet_time(&self, state: &State) -> Duration {
        // A restart policy can hide a crash loop, such as a worker that dies 20 s after each start.
        let mut supervised =
            state.topology.machines().filter(|machine| machine.supervisor.is_some());
        let may_loop = supervised.any(|machine| machine.incarnation > 1);

        // A control must show whether a service, such as a migration, also exits without faults.
        let mut lifecycles = state.topology.machines().flat_map(|machine| &machine.life);
        let may_finish = lifecycles.any(|life| life.rules.may_finish);

        if may_loop || self.is_idle || (self.is_control && may_finish) {
            self.long
        } else if self.is_control || !state.faults.injected().is_empty() {
            self.usual
        } else {
            // There was no fault to recover from.
            Duration::ZERO
        }
    }
}
