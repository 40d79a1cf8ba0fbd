//! The job that a run serves, how much of it the run knows, and what the scheduler adds to it.

use crate::job::Job;
use crate::options::ClientKind;
use crate::protocol::Patience;
use explorer::Data;
use explorer::engine::Brief;
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use world::Faults;

/// A job, with the draft that the scheduler needs for it.
#[derive(Clone)]
pub(in crate::execution) struct Order {
    pub(in crate::execution) job: Job,
    pub(in crate::execution) draft: Option<Draft>,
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

/// What a run has learned of its order.
#[derive(Default)]
pub(in crate::execution) struct Binding {
    /// `None` in the run that only collects declarations.
    pub(in crate::execution) order: Option<SharedOrder>,
    /// Whether the run knows only the prefix of its case.
    pub(in crate::execution) is_pending: bool,
    pub(in crate::execution) has_loaded: bool,
    /// The limit and the numbers of operations that client programs have been told.
    pub(in crate::execution) quotas: Option<(u16, Vec<u16>)>,
    /// The scene up to which the body has replayed a journey.
    pub(in crate::execution) scene: Option<String>,
    /// What the body has been told about its [`Attempt`](crate::protocol::Attempt).
    pub(in crate::execution) omitted: Option<Faults>,
    pub(in crate::execution) patience: Option<Patience>,
    pub(in crate::execution) error_shapes: Option<Vec<u64>>,
    pub(in crate::execution) has_late_clients: Option<bool>,
    /// The clients whose programs have started during the shared start.
    pub(in crate::execution) loading: Vec<u16>,
    /// Whether one of them has done more than load, which abandons the run.
    pub(in crate::execution) needs_late_clients: bool,
    /// The draft for a scheduler that has not started yet.
    pub(in crate::execution) draft: Option<Draft>,
    /// Whether the case has chosen the writes that a power loss discards.
    pub(in crate::execution) has_lost_power: bool,
}

/// The scheduler's input.
#[derive(Clone)]
pub(in crate::execution) struct Draft {
    pub(in crate::execution) bounds: Brief,
    pub(in crate::execution) ops: Arc<[Data]>,
    pub(in crate::execution) client_kind: ClientKind,
    /// The group of machines that client programs are told to call.
    pub(in crate::execution) servers: Option<&'static str>,
    /// Set if the case is a [tour](crate::scenario::tours).
    pub(in crate::execution) tour: Option<TourBounds>,
    /// The longest period of faults.
    pub(in crate::execution) period: Duration,
    /// How long the machines can idle at an acceptable cost, if the clients are programs.
    pub(in crate::execution) idle_limit: Duration,
    /// The number of decisions after which the run ends.
    pub(in crate::execution) decisions_left: u32,
    /// The only kinds of faults on the machines that have no list of their own.
    pub(in crate::execution) unlisted_faults: Option<Faults>,
}

/// The limits of a tour.
#[derive(Clone, Copy)]
pub(in crate::execution) struct TourBounds {
    /// The kinds of faults that only services have, and that it may aim.
    pub(in crate::execution) own_kinds: Faults,
    /// The longest wait for one failover.
    pub(in crate::execution) failover_wait: Duration,
}

/// The scheduler's decisions, as far as the run's case does not show them.
#[derive(Default)]
pub(in crate::execution) struct Decisions {
    /// For each call that it has added, the index of its operation.
    pub(in crate::execution) chosen_ops: Vec<usize>,
    /// The indices of the faults that it has taken back.
    pub(in crate::execution) withdrawn: BTreeSet<usize>,
}
