//! The driver's controls for starting the clients of the workload.

use super::{Driver, generated};
use crate::execution::state::SharedRun;
use kernel::control;
use std::time::Duration;

/// The number of system calls that a case may spend on a long outage.
const IDLE_CALLS: u32 = 60_000;

/// The longest wait for the clients of a shared start to load their programs. Loading takes
/// little virtual time, and no fault can hit a client that sleeps through this wait.
const MAX_LOAD_TIME: Duration = Duration::from_millis(25);

/// The controls for starting the clients of the workload.
#[derive(Clone, Copy)]
pub struct ClientsHandle<'a> {
    driver: &'a Driver,
    shared: &'a SharedRun,
}

impl Driver {
    /// Returns the controls for starting the clients of the workload.
    pub fn clients(&self) -> ClientsHandle<'_> {
        ClientsHandle { driver: self, shared: &self.shared }
    }
}

impl ClientsHandle<'_> {
    /// Returns the number of clients.
    pub fn count(self) -> u16 {
        self.shared.state().clients.count()
    }

    /// Returns a client's name. The numbers after the last client's are the body's columns.
    pub fn name(self, client: u16) -> String {
        let state = self.shared.state();
        state.name(state.client(client))
    }

    /// Lets the faults begin, and calls `run` with the number of operations of each client.
    /// Returns that list. The first run measures `run` with `most` clients, and ends here.
    pub async fn run(self, most: u16, run: impl AsyncFnOnce(&[u16])) -> Vec<u16> {
        let workload = generated(most);
        let (quota, began) =
            (self.shared.options().client_kind.quota().unwrap_or(0), kernel::now());
        self.shared.state().driven.setup_end = Some(began);
        if self.driver.seed().is_none() {
            self.shared.state().build_clients(most);
            self.shared.state().allow_faults();
            run(&vec![quota; most.into()]).await;
            let (ended, idle_limit) = (kernel::now(), self.idle_limit().await);
            {
                let mut state = self.shared.state();
                state.start_workload(workload);
                state.driven.idle_limit = idle_limit;
                state.driven.calm_length = Duration::from_nanos(ended - began);
                state.clients.last_call = began;
            }
            return std::future::pending().await;
        }
        if !self.shared.await_clients().await {
            self.shared.state().start_workload(workload);
        }
        // Requests need not know their number in advance, so one snapshot serves all cases.
        let has_requests = self.driver.requests().declared().is_some();
        if !has_requests || !self.is_loading() {
            self.shared.offer_before_clients();
        }
        let quotas = self.shared.state().tell_quotas(if has_requests { 0 } else { quota });
        run(&quotas).await;
        quotas
    }

    /// Ends a shared start, once each client has exited or needs its case. The function that
    /// [`run`](Self::run) calls must await this beside them.
    pub async fn end_start(self) {
        if !self.is_loading() {
            return;
        }
        let is_loading = |client: &u16| {
            let is_running = self.shared.state().driven.running.contains(&Some(*client));
            is_running && !control::awaits_harness(self.driver.machine(Some(*client)))
        };
        let started = tokio::time::Instant::now();
        while started.elapsed() < MAX_LOAD_TIME {
            tokio::time::sleep(Duration::from_millis(1)).await;
            if !(0..self.count()).any(|client| is_loading(&client)) {
                break;
            }
        }
        self.shared.bind();
        let workload = generated(self.count());
        self.shared.state().start_workload(workload);
    }

    /// Returns whether the case has a shared start that is not over. The clients then load their
    /// programs, but must report nothing until [`bound`](Self::bound).
    pub fn is_loading(self) -> bool {
        self.shared.state().binding.is_pending
    }

    /// Waits for the end of a shared start.
    pub async fn bound(self) {
        self.shared.until(|state| !state.binding.is_pending).await;
    }

    /// Makes a client's program stop before it first reaches another machine, or lets it go on.
    pub fn gate(self, client: u16, is_closed: bool) {
        control::gate(self.driver.machine(Some(client)), is_closed);
    }

    /// Lets the machines idle, and returns for how long they could do so within [`IDLE_CALLS`].
    async fn idle_limit(self) -> Duration {
        const SAMPLE: Duration = Duration::from_secs(2);
        if self.shared.state().wrong.is_some() {
            return Duration::ZERO;
        }
        control::program_calls();
        tokio::time::sleep(SAMPLE).await;
        SAMPLE * IDLE_CALLS / (control::program_calls().len() as u32).max(1)
    }

    /// Leaves the clients out of stories.
    pub fn hide(self) {
        self.shared.state().driven.hides_clients = true;
    }
}
