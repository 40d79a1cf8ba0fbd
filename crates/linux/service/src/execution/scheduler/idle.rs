//! Starts calls just as a server's timer closes their idle connection.
//!
//! A client that reuses a connection can send a request while the server's close is on its way.
//! Such a request is lost, although no fault has happened.

use super::{MILLISECOND, Scheduler};
use crate::execution::state::State;
use crate::scenario::roles::CallRole as Role;
use kernel::{Closing, control};
use world::parts::nanos;

/// The calls that the race needs: one that opens a connection, and two that race with a close.
pub(super) const CALLS: u16 = 3;

/// How long to wait for a timer. Servers commonly close a connection after 2, 5, 30, 60 or 75 s.
const WAITS_S: [u64; 4] = [SHORT_WAIT_S, SHORT_WAIT_S, 35, 80];
const SHORT_WAIT_S: u64 = 7;

const SECOND: u64 = 1000 * MILLISECOND;

impl Scheduler {
    /// Waits for a server to close an idle connection, and calls at once. Then calls again just
    /// before the same timeout next expires, to race with the connections behind a proxy too.
    pub(super) async fn race_idle_timers(&mut self) {
        let Some(wait_s) = self.pick(&WAITS_S) else { return };
        let is_program = self.draft.quota.is_some();
        // Simulating idle servers costs real time, so limit the wait.
        let longest =
            if is_program { nanos(self.draft.idle_limit) / 4 } else { SHORT_WAIT_S * SECOND };
        let wait = longest.min(wait_s * SECOND);

        // Open a connection, and let any close that follows its reply arrive.
        let to = self.server();
        if !self.ask(Role::Update, to).await {
            return;
        }
        let answered_at = kernel::now();
        self.sleep(4 * self.latency + MILLISECOND).await;

        // The nodes of a Rust test are always connected to each other, so only its clients count.
        let skipped = if is_program { 0 } else { self.nodes.len() };
        let machines = Vec::from_iter(self.shared.state().topology.kernel_ids().skip(skipped));
        let is_connected = machines.into_iter().any(control::has_connection);
        if !is_connected || !self.await_close(wait).await {
            return;
        }
        let idle_timeout = kernel::now() - answered_at;
        self.ask(Role::Update, to).await;

        let lead = self.rng.below(3 * self.latency + MILLISECOND / 10);
        self.sleep(idle_timeout.saturating_sub(lead)).await;
        self.ask(Role::Update, to).await;
    }

    /// Waits for at most `time` until a server closes a connection. Returns whether one has.
    async fn await_close(&self, time: u64) -> bool {
        let known = control::closings(0).len();
        // A closing names the stream that the closing end reads, and servers read odd-numbered
        // ones.
        let is_servers = |closing: &Closing| closing.stream % 2 == 1;
        let has_closed = |_: &State| control::closings(known).iter().any(is_servers);

        control::watch_closings(true);
        let is_closed = self.until(time, has_closed).await;
        control::watch_closings(false);
        is_closed
    }
}
