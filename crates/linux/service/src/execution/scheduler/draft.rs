//! Prepares a random case for the scheduler, and turns its decisions into a case that replays.
//!
//! The *draft* has what the scheduler takes from the random case: its operations, its bounds and
//! its period of faults. A *failover run* is a scheduled run that takes each machine out in turn.

use super::quiet::LONGEST_GAPS;
use super::{KEY, MILLISECOND, odds};
use crate::execution::state::State;
use crate::execution::state::faults::Adversary;
use crate::execution::state::input::Decisions;
use crate::execution::state::order::{Draft, FailoverBounds};
use crate::scenario::starts::is_wrong_clock;
use crate::scenario::{ServiceCase, failover_runs, timing};
use crate::test::Test;
use explorer::Data;
use explorer::simulator::{Brief, Scheduled};
use node::{NodeId, Rng, mix};
use std::time::Duration;
use world::{Call, Fault, FaultKind, Faults};

/// The longest period of faults, unless the test sets one.
const FAULT_PERIOD: Duration = Duration::from_secs(20);
/// The longest wait for a failover, unless the test sets that period. Redis Sentinel and Patroni
/// need over 30 s by default.
const FAILOVER_WAIT: Duration = Duration::from_secs(60);
/// A failover run has time for this many such waits, unless the test sets that period.
const WAITS_PER_RUN: u32 = 3;
/// The faults that make a clock's error grow with time.
const DRIFTS: Faults = Faults::of(&[FaultKind::Rate, FaultKind::WallDrift]);

impl Draft {
    /// Takes the operations out of a case, and removes all generic faults but wrong clocks.
    pub(in crate::execution) fn new(
        case: &mut ServiceCase,
        test: &Test,
        bounds: Brief,
        decisions_left: u32,
        idle_limit: Duration,
    ) -> Self {
        let ops = case.calls.drain(..).map(|call| call.op).collect();
        case.faults.retain(|fault| is_wrong_clock(fault) || fault.is_service_only());

        // Usually remove the random delays, which would mostly make calls time out. The inverted
        // key makes this draw independent of the scheduler's RNG.
        if Rng::new(mix(case.seed.0, !KEY)).below(odds::NOISY_NETWORK_ONE_IN) > 0 {
            case.network = case.network.calm();
        }

        let failover_run = failover_runs::is_failover_run(case, test).then(|| FailoverBounds {
            own_kinds: take_aimed_kinds(case),
            failover_wait: test.times.fault_period.unwrap_or(FAILOVER_WAIT),
        });
        let usual =
            if failover_run.is_some() { WAITS_PER_RUN * FAILOVER_WAIT } else { FAULT_PERIOD };
        let period = test.times.fault_period.unwrap_or(usual);
        // A clock with a wrong rate would be off by minutes after a gap, which no test expects.
        let has_quiet_gaps = timing::has_quiet_gaps(case, test);
        let mut length = period;
        if has_quiet_gaps {
            case.faults.retain(|fault| !DRIFTS.has(fault.kind.kind()));
            length += LONGEST_GAPS;
        }
        case.heal_at += length;
        case.end_at += length;

        Self {
            bounds,
            ops,
            quota: test.programs().map(|programs| programs.operations),
            servers: test.servers().map(str::to_owned),
            failover_run,
            period,
            has_quiet_gaps,
            idle_limit,
            decisions_left,
            unlisted_faults: None,
        }
    }

    /// Returns whether the clients are programs that choose their own servers and operations.
    pub(super) fn is_blind(&self) -> bool {
        self.quota.is_some() && self.servers.is_none()
    }

    /// Returns how many more calls a client program must get to reach its fixed number of
    /// operations, or `None` if it has no such number.
    pub(super) fn missing_calls(&self, case: &ServiceCase, client: u16) -> Option<u16> {
        let quota = self.quota.filter(|_| self.is_blind())?;
        let calls = case.calls.iter().filter(|call| call.client == client);
        Some(quota.saturating_sub(calls.count() as u16))
    }

    /// Returns the case that the scheduler has chosen, once the run has ended.
    pub(in crate::execution) fn scheduled_case(&self, state: &State) -> Option<Scheduled> {
        let case = state.input.case()?;
        let decisions = &state.input.decisions;
        let is_cut_off = !state.clients.queues.are_dismissed();
        let ended_at = state.trace.last_event_at().unwrap_or(0);

        Some(Scheduled {
            heal_at: case.heal_at,
            end_at: case.end_at,
            network: case.network.clone(),
            calls: self.calls(case, decisions, is_cut_off, ended_at),
            faults: decisions.faults(case, &state.faults),
        })
    }

    /// Returns the calls that replay a run whose last event was at `ended_at`. `is_cut_off` says
    /// whether its clients were still waiting for calls.
    pub(super) fn calls(
        &self,
        case: &ServiceCase,
        decisions: &Decisions,
        is_cut_off: bool,
        ended_at: u64,
    ) -> Vec<Call<usize>> {
        let call = |(call, op): (&Call<Data>, &usize)| {
            let Call { id, at, client, to, .. } = *call;
            Call { id, at, client, to, op: *op }
        };
        let mut calls: Vec<_> = case.calls.iter().zip(&decisions.chosen_ops).map(call).collect();

        // A client program is told its number of calls, so the case needs all of them. For other
        // clients, add one late call if the run was cut off. Without it, the replay's body would
        // end before the failure.
        let at = case.heal_at.max(Duration::from_nanos(ended_at + MILLISECOND));
        for client in 0..case.clients.count {
            let needs_one = client == 0 && is_cut_off && !self.ops.is_empty();
            for _ in 0..self.missing_calls(case, client).unwrap_or(needs_one.into()) {
                calls.push(Call { id: calls.len() as u32, at, client, to: NodeId(0), op: 0 });
            }
        }

        // The run has ended before the first call, but a case needs one.
        if calls.is_empty() {
            calls.push(Call { id: 0, at: case.heal_at, client: 0, to: NodeId(0), op: 0 });
        }
        calls
    }
}

/// Removes from a case the service faults that a failover run times by itself, and returns their
/// kinds.
fn take_aimed_kinds(case: &mut ServiceCase) -> Faults {
    let aimed = case.faults.extract_if(.., |fault| failover_runs::aims(fault));
    aimed.fold(Faults::NONE, |kinds, fault| kinds.with(fault.kind.kind()))
}

impl Decisions {
    /// Returns the faults that replay a run.
    pub(super) fn faults(&self, case: &ServiceCase, faults: &Adversary) -> Vec<Fault> {
        // Keep the faults that were injected. Before the heal, also keep those that are still
        // armed: the run may have ended just as one was about to hit. The plan does not track
        // service faults, so they all stay.
        let counts = |(index, fault): &(usize, &Fault)| {
            fault.is_service_only()
                || faults.plan.was_injected(*index)
                || !faults.is_healed() && !self.withdrawn.contains(index)
        };
        case.faults.iter().enumerate().filter(counts).map(|(_, fault)| fault.clone()).collect()
    }
}
