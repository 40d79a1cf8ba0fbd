//! Starts the workload's clients, and with them the faults.
//!
//! A client's *quota* is the number of operations that it may perform. The clients start in one of
//! three ways:
//!
//! - The *first run* has no case. It measures the clients without generated faults, so that cases
//!   can be generated to fit their timing.
//! - A case with its own start is known from the beginning. Faults begin as the clients start.
//! - With a *shared start*, many cases reuse one snapshot of the run instead of each booting the
//!   system. The run knows only what those cases have in common until the clients have loaded their
//!   programs. Then it is *bound*: it learns its case's seed, calls and faults. Clients that would
//!   do more than load start only after that: see `engine::late_clients`.
//!
//! A run only *offers* snapshots: it marks the points from which other runs may be forked. A
//! *trace* is the account of a run that the user reads, with a *column* for each participant.

use super::{Driver, generated};
use crate::execution::state::driven::RunningCommand;
use crate::execution::state::{SharedRun, State};
use crate::scenario::starts;
use kernel::control;
use std::time::Duration;

/// The number of system calls that a case may spend on a long outage.
///
/// This is a CPU budget: virtual time is free, but idle servers still poll, and each call must be
/// simulated. A system that makes 1,000 calls a second may idle for 60 s.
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
        self.shared.state().topology.client_count()
    }

    /// Returns a client's name. The numbers after the last client's name the trace's columns for
    /// the final command, the setup and the script.
    pub fn name(self, client: u16) -> String {
        let state = self.shared.state();
        state.topology.name(state.topology.client(client))
    }

    /// Calls `run` with each client's quota to run the clients, and returns the quotas. Faults
    /// begin now, or at [`end_start`](Self::end_start) if the start is shared.
    ///
    /// `most` is the largest number of clients. The first run uses that many, and never returns. It
    /// awaits `rehearse` last, and excludes that time from its measurements.
    pub async fn run(
        self,
        most: u16,
        run: impl AsyncFnOnce(&[u16]),
        rehearse: impl Future<Output = ()>,
    ) -> Vec<u16> {
        let workload = generated(most, self.shared.test());
        let quota = self.shared.test().programs().map_or(0, |programs| programs.operations);
        let began = kernel::now();
        self.shared.state().driven.setup_end = Some(began);

        let is_first_run = self.driver.seed().is_none();
        if is_first_run {
            {
                let State { topology, input, .. } = &mut *self.shared.state();
                topology.add_clients(most, input);
            }

            // Without a case, this schedules no faults and only marks the end of startup. A server
            // that later fails to get ready is then a finding, not a configuration mistake.
            self.shared.state().allow_faults();
            run(&vec![quota; most.into()]).await;
            let ended = kernel::now();

            let idle_limit = self.idle_limit().await;
            rehearse.await;
            {
                let mut state = self.shared.state();
                state.start_workload(workload);
                state.driven.idle_limit = idle_limit;
                state.driven.calm_length = Duration::from_nanos(ended - began);

                // Cases take this as the end of the setup, so it must exclude the measurements.
                state.clients.last_call = began;
            }

            // Without a case, `start_workload` ends the run. Waiting forever keeps the caller from
            // going on to its final checks in the meantime.
            return std::future::pending().await;
        }

        // First, wait until the clients are due. A shared start sets that time for all its cases,
        // and leaves the faults to `end_start`. Any other case starts its faults now, with no wait.
        let has_shared_start = self.shared.await_clients().await;
        if !has_shared_start {
            self.shared.state().start_workload(workload);
        }

        // Then offer a snapshot, and only afterwards read the quotas: a later snapshot fits only
        // cases with the same quotas. If shrinking a failure cuts a client from 10 calls to 5, the
        // smaller case can still resume here instead of booting the system again.
        //
        // Clients of `[requests]` or `servers` take calls until there are no more, so their quotas
        // never change. With a shared start, the snapshot in `end_start` therefore fits their
        // smaller cases too, and this one is skipped.
        let has_requests = self.driver.requests().declared().is_some();
        let has_servers = self.shared.test().servers().is_some();
        let is_counted = !has_requests && !has_servers;
        if is_counted || !self.is_loading() {
            self.shared.offer_before_clients();
        }
        let mut quotas =
            self.shared.state().binding.tell_quotas(if is_counted { quota } else { 0 });
        if has_servers {
            quotas.fill(quota);
        }

        if self.shared.state().binding.has_late_clients() {
            self.bind();
        }

        run(&quotas).await;
        quotas
    }

    /// Ends a shared start, once each client has exited or needs its case. The function passed to
    /// [`run`](Self::run) must await this concurrently with the clients.
    pub async fn end_start(self) {
        if !self.is_loading() {
            return;
        }

        // A client has loaded once it has exited, stopped at its gate, or blocked on a report.
        let is_loading = |client: &u16| {
            self.is_running(*client) && !control::awaits_harness(self.driver.machine(Some(*client)))
        };
        let started = tokio::time::Instant::now();
        while started.elapsed() < MAX_LOAD_TIME {
            tokio::time::sleep(Duration::from_millis(1)).await;
            if !(0..self.count()).any(|client| is_loading(&client)) {
                break;
            }
        }

        let start = self.shared.state().input.case().and_then(starts::of);
        let loading = self.shared.state().binding.loading.clone();
        if start.is_some_and(|start| start.only_loads)
            && loading.into_iter().any(|client| self.has_worked(client))
        {
            // This ends the run. The engine repeats it with clients that start after the binding.
            self.shared.state().binding.needs_late_clients = true;
            return std::future::pending().await;
        }
        if self.shared.state().binding.only_starts() {
            return self.driver.refuse("the run was meant to end after its start".into()).await;
        }

        self.bind();
    }

    /// Records that a client's program starts during a shared start.
    pub fn note_loading(self, client: u16) {
        self.shared.state().binding.loading.push(client);
    }

    fn is_running(self, client: u16) -> bool {
        self.shared.state().driven.running.contains(&RunningCommand::Client(client))
    }

    /// Returns whether a client may have done more than load by the end of a shared start.
    fn has_worked(self, client: u16) -> bool {
        let machine = self.driver.machine(Some(client));

        // A client that has only loaded is now blocked until the harness gives it its case. One
        // that has exited or is sleeping may never ask for its case, so it counts as having worked.
        let needs_case = self.is_running(client) && control::awaits_harness(machine);

        // A finished thread counts as work if the client has started several, because they may have
        // raced. The threads of a runtime such as Go's do not finish. A client with only one extra
        // thread usually needs it for a DNS lookup, as curl does.
        !needs_case || control::has_finished_worker(machine)
    }

    /// Offers the snapshot that the cases share, and only then learns this run's own case.
    fn bind(self) {
        self.shared.bind();
        let workload = generated(self.count(), self.shared.test());
        self.shared.state().start_workload(workload);
    }

    /// Returns whether the case has a shared start that is not over. The clients then load their
    /// programs, but must report nothing until [`bound`](Self::bound).
    pub fn is_loading(self) -> bool {
        self.shared.state().binding.is_pending()
    }

    /// Waits for the end of a shared start.
    pub async fn bound(self) {
        self.shared.until(|state| !state.binding.is_pending()).await;
    }

    /// Closes or opens a client's gate. A closed gate pauses the client when it first tries to
    /// reach another machine. During a shared start, a script can thus load its interpreter, but
    /// sends no request before the case's faults are known.
    pub fn gate(self, client: u16, is_closed: bool) {
        control::gate(self.driver.machine(Some(client)), is_closed);
    }

    /// Measures the system calls of the idle machines, and returns how long they could idle within
    /// the budget of [`IDLE_CALLS`].
    async fn idle_limit(self) -> Duration {
        const SAMPLE: Duration = Duration::from_secs(2);
        let has_failed = self.shared.state().findings.has_verdict();
        if has_failed {
            return Duration::ZERO;
        }

        // Reading the list of system calls clears it, so the second read has only the sample.
        control::program_calls();
        tokio::time::sleep(SAMPLE).await;
        let sampled_calls = control::program_calls().len() as u32;
        SAMPLE * IDLE_CALLS / sampled_calls.max(1)
    }

    /// Leaves the clients out of traces, for a test whose clients make no calls.
    pub fn hide(self) {
        self.shared.state().driven.hides_clients = true;
    }
}
