//! Starts calls just as a server's timer closes their idle connection.

use super::{MILLISECOND, Scheduler};
use crate::execution::state::State;
use crate::scenario::roles::CallRole as Role;
use kernel::{Closing, control};
use world::parts::nanos;

/// The number of calls for this: one that opens a connection, and those that race with its end.
pub(super) const CALLS: u16 = 3;

/// How long to wait for a timer. Servers commonly close a connection after 2, 5, 30, 60 or 75 s.
const WAITS_S: [u64; 4] = [7, 7, 35, 80];

impl Scheduler {
    /// Waits for a server to close a connection, and calls at once. Later calls come a moment
    /// before the same timer expires again, to reach the connections behind a proxy.
    pub(super) async fn race_idle_timers(&mut self) -> Option<()> {
        let mut wait = self.pick(&WAITS_S)? * 1000 * MILLISECOND;
        let is_program = self.draft.client_kind.is_program();
        wait = wait.min(if is_program {
            nanos(self.draft.idle_limit) / 4
        } else {
            WAITS_S[0] * 1000 * MILLISECOND
        });
        let to = self.server();
        self.ask(Role::Update, to).await.then_some(())?;
        let answered_at = kernel::now();
        self.sleep(4 * self.latency + MILLISECOND).await;
        // The nodes of a Rust test are always connected to each other.
        let skipped = if is_program { 0 } else { self.nodes.len() };
        let machines = Vec::from_iter(self.shared.state().topology.kernel_ids().skip(skipped));
        machines.into_iter().any(control::has_connection).then_some(())?;

        let known = control::closings(0).len();
        let is_servers = |closing: &Closing| closing.stream % 2 == 1;
        let has_closed = |_: &State| control::closings(known).iter().any(is_servers);
        control::watch_closings(true);
        let has_timer = self.until(wait, has_closed).await;
        control::watch_closings(false);
        let timeout = has_timer.then(|| kernel::now() - answered_at)?;
        self.ask(Role::Update, to).await;
        let lead = self.rng.below(3 * self.latency + MILLISECOND / 10);
        self.sleep(timeout.saturating_sub(lead)).await;
        self.ask(Role::Update, to).await.then_some(())
    }
}
