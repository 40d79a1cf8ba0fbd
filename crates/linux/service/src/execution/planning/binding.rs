//! Decides when a run learns its case, and which other cases it could still become.
//!
//! Starting a system is slow, so runs continue from snapshots of other runs. A snapshot *fits* a
//! job only if a *cold* run of that job, from the beginning, would have had exactly the same past.
//! Otherwise a result would depend on which snapshot was used.
//!
//! - An *order* is the job that a process currently runs.
//! - A *shared start* is a case's [`Start`]. The run knows only the case's
//!   [`prefix`](starts::prefix) until the clients have loaded, so many cases can share that part.
//! - The whole case is then *bound* to the run. Until that moment, the binding is *pending*.
//! - A snapshot of a bound run can be *rebound* to a case that differs only in the future. For
//!   example, a snapshot at 3 s also fits the same case without its crash at 5 s.
//! - At a *branch*, a run goes on without faults and with another seed. A run without a shared
//!   start keeps its case, and can change only where it branches.
//!
//! [`Start`]: world::case::Start

use crate::execution::state::agenda::{CALL_RANKS, CountFrom, Due, FAULT_RANKS};
use crate::execution::state::faults::Branch;
use crate::execution::state::order::{Binding, Draft, Order, SharedOrder};
use crate::execution::state::{SharedRun, State};
use crate::job::Job;
use crate::protocol::{Course, Snapshots};
use crate::scenario::anchors::{self, Anchor};
use crate::scenario::timing::recovery_time;
use crate::scenario::{ServiceCase, faults, scenes, starts, sweep};
use crate::test::Test;
use kernel::control;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use world::parts::{Act, Links, nanos};
use world::{Fault, Origin, Place};

impl Order {
    /// Creates the order for a job. If a scheduler is to choose its faults, it gets a draft.
    pub(in crate::execution) fn new(mut job: Job) -> Self {
        job.case.seed = sweep::run_seed(&job.case);
        let draft = match job.course {
            Course::Scheduled(bounds, steps, idle_limit, unlisted_faults) => {
                let mut draft = Draft::new(&mut job.case, &job.test, bounds, steps, idle_limit);
                draft.unlisted_faults = unlisted_faults;
                Some(draft)
            }
            _ => None,
        };
        Self { job, draft }
    }
}

impl SharedRun {
    /// Creates a run, and schedules what may happen from its first moment on.
    pub(in crate::execution) fn new(case: Option<&ServiceCase>, test: Arc<Test>) -> Self {
        let mut state = State::new(case, test);
        state.set_disks();
        if state.input.settings().name_server {
            control::start_name_server();
        }

        // A system gets its faults once it has started. Only its clocks are wrong from the
        // beginning.
        match state.startup.is_starting() {
            true => state.plan_faults(starts::is_wrong_clock),
            false => state.plan_all(|_| true),
        }
        state.plan_calls();
        Self::of(state)
    }

    /// Creates the run of an order.
    pub(in crate::execution) fn of_order(order: &SharedOrder) -> Self {
        let locked = order.lock();
        let Job { case, test, .. } = &locked.job;
        let prefix = starts::prefix(case);
        let shared = Self::new(Some(prefix.as_ref().unwrap_or(case)), test.clone());
        let mut state = shared.state();
        state.binding = Binding::new(order.clone(), prefix.is_some());
        if prefix.is_none() {
            state.set_course(&locked);
        }
        drop(state);
        shared
    }

    /// Waits until the clients of a shared start are due. Returns whether the run has one.
    pub(in crate::execution) async fn await_clients(&self) -> bool {
        let Some(start) = self.state().input.case().and_then(starts::of) else { return false };
        let at = Duration::from_micros(start.clients_at_us.into());
        tokio::time::sleep(at.saturating_sub(Duration::from_nanos(kernel::now()))).await;
        true
    }

    /// Ends a shared start, with an offer of a snapshot.
    pub(in crate::execution) fn bind(&self) {
        self.state().binding.has_loaded = true;
        kernel::offer_snapshot();
        self.state().bind();
    }

    /// Offers a snapshot before the clients start, if the job wants snapshots.
    ///
    /// A later snapshot does not fit a case whose clients have other numbers of operations. A
    /// search never changes those numbers, but the shrinker does. Without a shared start, this is
    /// the run's first offer.
    pub(in crate::execution) fn offer_before_clients(&self) {
        let state = self.state();
        let wanted = state.binding.snapshots();
        let is_pending = state.binding.is_pending();
        drop(state);

        let is_early = matches!(wanted, Some(Snapshots::Until(end)) if kernel::now() < end);
        if is_early || (is_pending && wanted.is_some()) {
            kernel::offer_snapshot();
        }
    }
}

impl State {
    /// Adopts an order's scheduler or its branch. Those are the ways to depart from a case.
    fn set_course(&mut self, Order { job, draft }: &Order) {
        self.binding.draft.clone_from(draft);
        self.faults.branch = None;
        if let Course::Branched(at, seed) = job.course {
            self.faults.branch = Some(Branch { at, seed });
            self.agenda.add(at, Due::Wake);
        }
    }

    /// Replaces the shared start with the whole case, and schedules that.
    fn bind(&mut self) {
        let Some(mut order) = self.binding.bind() else { return };
        scenes::wait_for_replay(&mut order.job.case, Duration::from_nanos(kernel::now()));

        // From here on, random choices, the network and the disks follow the case.
        let case = &order.job.case;
        control::reseed(case.seed.0);
        control::set_conditions(case.network.clone(), case.sync);
        self.faults.links = Links::from_config(&case.network, 0);
        self.startup.end();

        // Schedule all of its calls and faults.
        let after = None;
        self.take_over(&order, after);
        self.set_disks();
        self.set_schedules();
        self.arm(CountFrom::Start);
        let since_call = None;
        self.plan_service_faults(since_call);
        self.plan_end();
    }

    /// Gives a run that has ended during its shared start the case that it was meant for.
    pub(in crate::execution) fn bind_for_report(&mut self) {
        if let Some(order) = self.binding.pending_order() {
            let after = None;
            self.take_over(&order.lock(), after);
        }
    }

    /// Returns whether a cold run of this order would be in this state at the time `now`.
    pub(in crate::execution) fn fits(&self, order: &Order, now: u64) -> bool {
        let Some(old) = self.input.case() else { return false };
        let new = &order.job.case;
        if !self.binding.agrees_with(order) {
            return false;
        }

        // Before the binding, nothing but the shared start has had an effect.
        if self.binding.is_pending() {
            return starts::prefix(new).as_ref() == Some(old);
        }

        // The order must still follow its case at `now`. A scheduled or a serial run departs from
        // its case at once, and a branch at its time.
        let is_on_course = match order.job.course {
            Course::Planned => order.job.attempt.serial.is_none(),
            Course::Branched(at, _) => at > now,
            Course::Scheduled(..) => false,
        };

        // Without a shared start, any part of the case may have had an effect.
        if starts::of(old).is_none() {
            return is_on_course && !self.faults.has_branched() && old == new;
        }

        // Otherwise, the cases may differ in their future calls and faults.
        let settings = |case| starts::settings(case, self.binding.has_lost_power);
        let taken = self.taken_calls();

        // After `end_at`, the run already depends on its future calls: its time limit has been
        // postponed to count from the last one.
        let has_looked_ahead = now >= nanos(old.end_at);
        if !is_on_course || has_looked_ahead || self.faults.has_branched() {
            return false;
        }

        // After the heal, the time for the recovery is running, so it must be the same too.
        let recovery = |case| recovery_time(case, &self.input.test);
        settings(old) == settings(new)
            && self.has_same_past_faults(old, new, &taken, now)
            && self.has_same_past_calls(old, new, &taken, now)
            && (!self.faults.is_healed() || recovery(old) == recovery(new))
    }

    /// Returns the ids of the calls that clients have taken.
    fn taken_calls(&self) -> BTreeSet<u32> {
        let queued: BTreeSet<u32> = self.clients.queues.queued().map(|call| call.id).collect();
        let all = self.input.calls().iter().map(|call| call.id);
        all.filter(|id| !queued.contains(id)).collect()
    }

    /// Returns whether two cases differ only in faults and anchors that cannot have acted yet.
    /// `taken` has the ids of the calls that have begun.
    fn has_same_past_faults(
        &self,
        old: &ServiceCase,
        new: &ServiceCase,
        taken: &BTreeSet<u32>,
        now: u64,
    ) -> bool {
        // `is_ahead` says whether a call or a fault has yet to happen. A call that neither case has
        // is made by the test's own code, and may have begun.
        let is_planned = |id| old.calls.iter().chain(&new.calls).any(|call| call.id == id);
        let is_ahead = |origin| match origin {
            Origin::Call(id) => is_planned(id) && !taken.contains(&id),
            Origin::Fault(id) => {
                let index =
                    old.faults.iter().position(|fault| fault.id == id && !fault.is_service_only());
                index.is_some_and(|index| !self.faults.plan.was_injected(index))
            }
            Origin::Boot(_) | Origin::Heal => false,
        };

        // A fault is in the future if its time is, or the event from which it counts.
        let is_future = |case: &ServiceCase, fault: &Fault| match (
            anchors::find(case, Origin::Fault(fault.id)),
            &fault.place,
        ) {
            (Some(anchor), _) => is_ahead(anchor.since),
            (None, Place::At(at)) => nanos(*at) > now,
            (None, place) => place.origin().is_some_and(is_ahead),
        };

        // An anchor ties a fault or a call to an event, such as the second `send` since call 1. It
        // has acted once it counts such events, or once it holds back a call that is due. An anchor
        // that places a service's fault always counts as having acted.
        let acted_anchors = |case: &ServiceCase| {
            let is_due = |part| match part {
                Origin::Fault(id) => faults::find(case, id).is_some(),
                _ => case
                    .calls
                    .iter()
                    .any(|call| Origin::Call(call.id) == part && nanos(call.at) <= now),
            };
            let has_acted =
                |anchor: &&Anchor| !is_ahead(anchor.since) || anchor.places.is_some_and(is_due);
            anchors::of(case).filter(has_acted).cloned().collect::<Vec<_>>()
        };

        // The run refers to generic faults by their indices, so compare them by position. The
        // service faults are part of `starts::settings`, and so are the same.
        let is_same = |index: usize| {
            let [before, after] = [old, new]
                .map(|case| case.faults.get(index).filter(|fault| !fault.is_service_only()));
            let was_future = before.is_none_or(|fault| is_future(old, fault));
            let stays_future = after.is_none_or(|fault| is_future(new, fault));
            was_future == stays_future && (was_future || before == after)
        };
        (0..old.faults.len().max(new.faults.len())).all(is_same)
            && acted_anchors(old) == acted_anchors(new)
    }

    /// Returns whether two cases differ only in calls that are neither taken nor due.
    fn has_same_past_calls(
        &self,
        old: &ServiceCase,
        new: &ServiceCase,
        taken: &BTreeSet<u32>,
        now: u64,
    ) -> bool {
        // A client takes its calls in order, so its past includes all up to its last past call.
        let past = |case: &ServiceCase| {
            let is_past = |call: &world::Call<_>| taken.contains(&call.id) || nanos(call.at) <= now;
            let last =
                |client| case.calls.iter().rposition(|call| call.client == client && is_past(call));
            let last_of_client: Vec<Option<usize>> = (0..case.clients.count).map(last).collect();

            let mut calls = Vec::new();
            for (index, call) in case.calls.iter().enumerate() {
                if last_of_client[usize::from(call.client)].is_some_and(|last| index <= last) {
                    calls.push(call.clone());
                }
            }
            calls
        };

        // The clients are dismissed as soon as no call is left, so the cases must agree on that.
        let goes_on = |case: &ServiceCase| case.calls.len() > self.clients.queues.ended_count();
        goes_on(old) == goes_on(new) && past(old) == past(new)
    }

    /// Continues with an order that [`fits`](Self::fits). Returns the time of the next action, if
    /// that may have changed. This does not call into the simulation.
    pub(in crate::execution) fn rebind(&mut self, order: &Order, now: u64) -> Option<u64> {
        if self.binding.is_pending() {
            return None;
        }
        self.agenda.cancel(|due| matches!(due, Due::Wake));
        match starts::of(&order.job.case) {
            Some(_) => self.take_over(order, Some(now)),
            None => self.set_course(order),
        }
        self.agenda.next_time()
    }

    /// Replaces the case, and schedules its faults and calls: all, or those `after` a time.
    fn take_over(&mut self, order: &Order, after: Option<u64>) {
        let case = &order.job.case;
        let taken = self.taken_calls();
        self.faults.plan.revise(&case.faults, &mut self.faults.origins);
        self.clients.queues.replace(case.calls.iter().filter(|call| !taken.contains(&call.id)));
        self.input.replace_case(case.clone());

        // Actions with the same time happen in the order of their ranks.
        let faults = (0..case.faults.len()).filter_map(|index| {
            let key = (self.fault_time(index)?, FAULT_RANKS + index as u64);
            Some((key, Due::Act(Act::Strike(index))))
        });
        let calls = (CALL_RANKS..).zip(&case.calls).flat_map(|(rank, call)| {
            let times = [nanos(call.at)].into_iter().chain(self.input.wait_limit(call));
            times.map(move |at| ((at, rank), Due::Call(call.client)))
        });
        let actions: Vec<_> = faults.chain(calls).collect();
        self.agenda.replace_case(actions.into_iter(), after);
        self.set_course(order);
    }
}
