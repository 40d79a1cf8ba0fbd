//! Tracks the job that a run executes, and how much of the job the run has read.
//!
//! A *job* is a case with the options for running it, and an *order* is a job with the scheduler's
//! input. A snapshot of a run can be reused for another job only if the run has read nothing in
//! which the two differ, so a run reads its job as late as it can. The run is *pending* while it
//! knows only the start that its case shares with others, and *bound* once it has the whole case.

use crate::evidence::liveness::Excused;
use crate::job::Job;
use crate::protocol::{Attempt, Patience, Snapshots};
use crate::scenario::scenes;
use explorer::Data;
use explorer::simulator::Brief;
use history::requests::Serial;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use world::Faults;

/// A job, with the draft that the scheduler needs for it.
#[derive(Clone)]
pub(in crate::execution) struct Order {
    pub(in crate::execution) job: Job,
    pub(in crate::execution) draft: Option<Draft>,
}

impl Order {
    /// Returns the number of operations of each client program, which is at most `most`.
    fn quotas(&self, most: u16) -> Vec<u16> {
        let case = &self.job.case;
        let count = |client| case.calls.iter().filter(|call| call.client == client).count() as u16;
        let quota = |client| if self.draft.is_some() { most } else { count(client).min(most) };
        (0..case.clients.count).map(quota).collect()
    }
}

/// The order that a process serves. A fork of a snapshot replaces it.
#[derive(Clone)]
pub(in crate::execution) struct SharedOrder(Arc<Mutex<Order>>);

impl SharedOrder {
    pub(in crate::execution) fn new(order: Order) -> Self {
        Self(Arc::new(Mutex::new(order)))
    }

    pub(in crate::execution) fn lock(&self) -> MutexGuard<'_, Order> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The parts of its order that a run has read.
///
/// The body learns about the order only from the methods here, which remember each answer that can
/// change the run. A snapshot may serve another order only if that [agrees](Self::agrees_with) with
/// all of them. A run that is bound never becomes pending again.
#[derive(Default)]
pub(in crate::execution) struct Binding {
    /// `None` in the run that only collects declarations.
    order: Option<SharedOrder>,
    is_pending: bool,
    told: Told,
    /// Whether the shared start is over, so that the case is bound or is about to be.
    pub(in crate::execution) has_loaded: bool,
    /// The clients whose programs were started early, to load during the shared start.
    pub(in crate::execution) loading: Vec<u16>,
    /// Whether one of those clients has done more than load. The run is then abandoned, and
    /// repeated with clients that start later.
    pub(in crate::execution) needs_late_clients: bool,
    /// The draft for a scheduler that has not started yet.
    pub(in crate::execution) draft: Option<Draft>,
    /// Whether a node has lost power, so that the run depends on the case's choice of lost writes.
    pub(in crate::execution) has_lost_power: bool,
    /// See [`Ran::has_hurried`](crate::protocol::Ran::has_hurried).
    pub(in crate::execution) has_hurried: bool,
    /// See [`Ran::is_cut_short`](crate::protocol::Ran::is_cut_short).
    pub(in crate::execution) is_cut_short: bool,
}

/// The answers that the body has got. Each is `None` until it has asked.
#[derive(Default)]
struct Told {
    /// The argument and the result of `tell_quotas`.
    quotas: Option<(u16, Vec<u16>)>,
    /// The scene up to which the body has replayed a journey.
    scene: Option<String>,
    omitted: Option<Faults>,
    skips_script: Option<bool>,
    patience: Option<Patience>,
    error_shapes: Option<Vec<u64>>,
    excused: Option<Excused>,
    spared_notes: Option<Vec<PathBuf>>,
    has_late_clients: Option<bool>,
}

impl Binding {
    pub(in crate::execution) fn new(order: SharedOrder, is_pending: bool) -> Self {
        Self { order: Some(order), is_pending, ..Self::default() }
    }

    /// Returns whether the run knows only the prefix of its case.
    pub(in crate::execution) fn is_pending(&self) -> bool {
        self.is_pending
    }

    /// Returns the order of a run that is still pending.
    pub(in crate::execution) fn pending_order(&self) -> Option<SharedOrder> {
        self.order.clone().filter(|_| self.is_pending)
    }

    /// Marks the run as bound, and returns the whole order.
    pub(in crate::execution) fn bind(&mut self) -> Option<Order> {
        self.is_pending = false;
        Some(self.order.as_ref()?.lock().clone())
    }

    /// Returns the snapshots that the order wants. They change nothing in the run.
    pub(in crate::execution) fn snapshots(&self) -> Option<Snapshots> {
        self.order.as_ref()?.lock().job.snapshots
    }

    /// Returns the number of operations of each client program, which is at most `most`.
    pub(in crate::execution) fn tell_quotas(&mut self, most: u16) -> Vec<u16> {
        let quotas = Vec::from_iter(self.order.iter().flat_map(|order| order.lock().quotas(most)));
        self.told.quotas = Some((most, quotas.clone()));
        quotas
    }

    /// Returns the *scene* of a journey's case: the name of the write before which the replay of
    /// the script stops.
    pub(in crate::execution) fn tell_scene(&mut self) -> Option<String> {
        let scene = scenes::scene_of(&self.order.as_ref()?.lock().job.case)?.to_owned();
        Some(self.told.scene.insert(scene).clone())
    }

    fn attempt(&self) -> Attempt {
        self.order.as_ref().map(|order| order.lock().job.attempt.clone()).unwrap_or_default()
    }

    /// Returns [`Attempt::omitted`].
    pub(in crate::execution) fn omitted(&mut self) -> Faults {
        let omitted = self.attempt().omitted;
        *self.told.omitted.insert(omitted)
    }

    /// Returns [`Attempt::skips_script`].
    pub(in crate::execution) fn skips_script(&mut self) -> bool {
        let skips = self.attempt().skips_script;
        *self.told.skips_script.insert(skips)
    }

    /// Returns [`Attempt::patience`].
    pub(in crate::execution) fn patience(&mut self) -> Patience {
        let patience = self.attempt().patience;
        self.told.patience.insert(patience).clone()
    }

    /// Returns [`Attempt::error_shapes`].
    pub(in crate::execution) fn error_shapes(&mut self) -> Vec<u64> {
        let shapes = self.attempt().error_shapes;
        self.told.error_shapes.insert(shapes).clone()
    }

    /// Returns [`Attempt::excused`].
    pub(in crate::execution) fn excused(&mut self) -> Excused {
        let excused = self.attempt().excused;
        self.told.excused.insert(excused).clone()
    }

    /// Returns [`Attempt::spared_notes`]. The first run cannot be repeated without the damage to a
    /// note, so it spares them all. The cases run the same script.
    pub(in crate::execution) fn spared_notes(&mut self) -> Vec<PathBuf> {
        if self.order.is_none() {
            return vec!["/tmp".into()];
        }
        let notes = self.attempt().spared_notes;
        self.told.spared_notes.insert(notes).clone()
    }

    /// Returns [`Attempt::restartable`], which is the same for all orders that ask for it.
    pub(in crate::execution) fn restartable(&self) -> Vec<String> {
        self.attempt().restartable
    }

    /// Returns [`Attempt::has_late_clients`].
    pub(in crate::execution) fn has_late_clients(&mut self) -> bool {
        let is_late = self.attempt().has_late_clients;
        *self.told.has_late_clients.insert(is_late)
    }

    /// Returns [`Attempt::serial`]. Only a snapshot from before the binding serves such a run.
    pub(in crate::execution) fn serial(&self) -> Option<Serial> {
        self.attempt().serial
    }

    /// Returns [`Attempt::only_starts`].
    pub(in crate::execution) fn only_starts(&self) -> bool {
        self.attempt().only_starts
    }

    /// Returns whether another order would have given the body the same answers.
    pub(in crate::execution) fn agrees_with(&self, order: &Order) -> bool {
        let Attempt {
            omitted,
            skips_script,
            patience,
            error_shapes,
            excused,
            spared_notes,
            has_late_clients,
            restartable: _,
            serial: _,
            only_starts: _,
            // A check during the shared start has only a few scripted calls, so any budget will do.
            is_first_try: _,
        } = &order.job.attempt;
        let told = &self.told;

        told.quotas.as_ref().is_none_or(|(most, quotas)| order.quotas(*most) == *quotas)
            && told.omitted.is_none_or(|told| told == *omitted)
            && told.skips_script.is_none_or(|told| told == *skips_script)
            && told.patience.as_ref().is_none_or(|told| told == patience)
            && told.error_shapes.as_ref().is_none_or(|told| told == error_shapes)
            && told.excused.as_ref().is_none_or(|told| told == excused)
            && told.spared_notes.as_ref().is_none_or(|told| told == spared_notes)
            && told.has_late_clients.is_none_or(|told| told == *has_late_clients)
            && told
                .scene
                .as_deref()
                .is_none_or(|told| scenes::scene_of(&order.job.case) == Some(told))
    }
}

/// The scheduler's input.
#[derive(Clone)]
pub(in crate::execution) struct Draft {
    pub(in crate::execution) bounds: Brief,
    pub(in crate::execution) ops: Arc<[Data]>,
    /// The number of calls of each client, if the clients are programs.
    pub(in crate::execution) quota: Option<u16>,
    /// The group of machines that client programs are told to call.
    pub(in crate::execution) servers: Option<String>,
    /// Set if the case is a [failover run](crate::scenario::failover_runs).
    pub(in crate::execution) failover_run: Option<FailoverBounds>,
    /// The longest period of faults.
    pub(in crate::execution) period: Duration,
    /// Whether the machines are left idle for long, besides that period.
    pub(in crate::execution) has_quiet_gaps: bool,
    /// How long the machines can idle at an acceptable cost, if the clients are programs.
    pub(in crate::execution) idle_limit: Duration,
    /// The number of decisions after which the run ends.
    pub(in crate::execution) decisions_left: u32,
    /// The only kinds of faults on the machines that have no list of their own.
    pub(in crate::execution) unlisted_faults: Option<Faults>,
}

/// The limits of a failover run.
#[derive(Clone, Copy)]
pub(in crate::execution) struct FailoverBounds {
    /// The kinds of service faults that the failover run may inject.
    pub(in crate::execution) own_kinds: Faults,
    /// The longest wait for one failover.
    pub(in crate::execution) failover_wait: Duration,
}
