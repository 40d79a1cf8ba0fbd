//! Waits until a machine is ready, and explains why it never is.
//!
//! A machine is *ready* once it shows the sign that the test has chosen: an open port, a command
//! that succeeds, or a line of output. Faults may delay that for any time, so only a wait that
//! times out without faults ends the run. A machine is *lost* if `may_lose` lets it stay down: see
//! `losses`.

use super::jobs::{JobOutput, show};
use crate::evidence::recovery::LIMIT;
use crate::execution::state::SharedRun;
use crate::execution::state::machine::{Code, Watcher};
use crate::lifecycle::HealthTimes;
use crate::test::Test;
use checkers::Verdict;
use explorer::output::{describe_output, quote};
use kernel::control;
use node::NodeId;
use std::cell::Cell;
use std::future::poll_fn;
use std::pin::pin;
use std::process::Command;
use std::task::Poll;
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// How long a machine may take to get ready, unless `startup_time` is longer.
const READY_TIMEOUT: Duration = Duration::from_secs(60);
/// The shortest interval between two polls of a condition.
const POLL_INTERVAL: Duration = Duration::from_millis(5);
/// A long wait polls less often: the interval is the time waited so far, divided by this.
const POLL_DIVISOR: u32 = 50;
/// The delay before the first run of a readiness command. It doubles, as each run costs real time.
const FIRST_COMMAND_INTERVAL: Duration = Duration::from_millis(20);
/// The longest delay between two runs of a readiness command.
const MAX_COMMAND_INTERVAL: Duration = Duration::from_secs(5);
/// How long one run of a readiness command may take, unless its health check has a timeout.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(10);

/// Returns how long a machine may take to get ready.
pub(in crate::execution) fn ready_timeout(test: &Test) -> Duration {
    test.times.startup_time.unwrap_or_default().max(READY_TIMEOUT)
}

impl SharedRun {
    /// Polls a condition until it is true.
    pub(in crate::execution) async fn poll(&self, is_done: impl Fn() -> bool) {
        let mut waited = Duration::ZERO;
        while !is_done() {
            let interval = POLL_INTERVAL.max(waited / POLL_DIVISOR);
            sleep(interval).await;
            waited += interval;
        }
    }

    pub(crate) async fn await_port(&self, node: NodeId, port: u16) {
        let machine = self.state().topology[node].id;
        let listens =
            self.poll(|| control::listeners(machine).iter().any(|address| address.port() == port));
        let explain = || {
            let open: Vec<_> =
                control::listeners(machine).iter().map(ToString::to_string).collect();
            match open[..] {
                [] => format!("it listens neither on port {port} nor on any other"),
                _ => format!("it listens on {}, but not on port {port}", open.join(", ")),
            }
        };
        self.await_ready(node, listens, explain).await;
    }

    pub(crate) async fn await_command(&self, node: NodeId, command: &Command) {
        self.await_success(node, command, &show(command), None).await;
    }

    /// Repeats a command until it succeeds. Messages call it `name`.
    pub(in crate::execution) async fn await_success(
        &self,
        node: NodeId,
        command: &Command,
        name: &str,
        times: Option<HealthTimes>,
    ) {
        let failure = Cell::new(None);
        let limit = times.map_or(COMMAND_TIMEOUT, |times| times.timeout);
        let succeeds = async {
            let mut interval = FIRST_COMMAND_INTERVAL;
            loop {
                sleep(interval).await;
                match timeout(limit, self.exec_on(node, command, JobOutput::Quiet)).await {
                    Ok(Ok(output)) if output.status.success() => return,
                    Ok(Ok(output)) => failure.set(Some(output)),
                    // The machine is down, or the command has timed out.
                    Ok(Err(_)) | Err(_) => failure.set(None),
                }
                interval = MAX_COMMAND_INTERVAL.min(2 * interval);
            }
        };
        let explain = || match failure.take() {
            Some(output) => format!("{name} ends with {}", describe_output(&output)),
            None => format!("{name} does not end within {limit:?}"),
        };
        self.await_ready(node, succeeds, explain).await;
    }

    pub(crate) async fn await_output(&self, node: NodeId, text: &str) -> String {
        self.await_line(node, text, Watcher::Script, ready_timeout(self.test())).await
    }

    /// Waits until a program prints a line with `text`, and returns that line. Each watcher has its
    /// own position in the output.
    pub(in crate::execution) async fn await_line(
        &self,
        node: NodeId,
        text: &str,
        by: Watcher,
        limit: Duration,
    ) -> String {
        let is_closure = matches!(self.state().topology[node].code, Some(Code::Closure(_)));
        assert!(
            !is_closure,
            "`wait_for_output` needs `machine.run`: in an in-process node, use a \
             mark"
        );
        control::watch_output();
        self.state().waiters.awaits_output = true;
        let prints = poll_fn(|cx| {
            let line = self.state().find_output(node, text, by);
            line.map_or_else(|| self.wait(cx), Poll::Ready)
        });
        self.await_within(limit, node, prints, || format!("it has not printed {text:?}")).await
    }

    /// Like [`await_within`](Self::await_within), with the machine's usual limit, or that of its
    /// health check if that is longer.
    pub(in crate::execution) async fn await_ready<T: Default>(
        &self,
        node: NodeId,
        ready: impl Future<Output = T>,
        explain: impl FnOnce() -> String,
    ) -> T {
        let own = self.state().topology[node].health_times().map_or_default(HealthTimes::limit);
        self.await_within(ready_timeout(self.test()).max(own), node, ready, explain).await
    }

    /// Waits for `ready`. If that takes longer than `limit` without faults, ends the run with what
    /// `explain` returns. If the machine is lost instead, returns the default.
    async fn await_within<T: Default>(
        &self,
        mut limit: Duration,
        node: NodeId,
        ready: impl Future<Output = T>,
        explain: impl FnOnce() -> String,
    ) -> T {
        let may_lose = self.state().topology.allowance(node) > 0;
        let mut ready = pin!(ready);
        let mut ready = poll_fn(|cx| {
            if self.is_lost(node) {
                return Poll::Ready(T::default());
            }
            let polled = ready.as_mut().poll(cx);

            // Also wake on changes to the run's state, to notice if the machine becomes lost.
            if polled.is_pending() && may_lose { self.wait(cx) } else { polled }
        });

        self.state().startup.begin_wait();
        // After a disk error, the old process may use up one timeout before it exits, so its
        // successor gets a second one.
        let mut may_exit = control::was_refused(self.state().topology[node].id);
        loop {
            let is_calm = {
                let state = self.state();

                // In a recovery phase, a machine gets all the time that a system has to recover.
                if state.faults.is_healed() && state.input.has_recovery_phase() {
                    limit = limit.max(LIMIT);
                }
                state.input.is_first_run()
                    || state.faults.is_healed()
                    || state.startup.is_starting()
            };
            match timeout(limit, &mut ready).await {
                Ok(value) => {
                    let mut state = self.state();
                    state.startup.end_wait();
                    state.note_ready(node);
                    return value;
                }
                // A fault may have delayed the machine, so it gets the whole time again.
                Err(_) if !is_calm => {}
                Err(_) if may_exit => may_exit = false,
                // Preemptions can slow a start down a hundredfold, so try once without them.
                Err(_) if self.state().topology[node].stop_preemptions() => {}
                Err(_) => break,
            }
        }

        if self.give_up_on(node, &format!("is not ready after {limit:?}: {}", explain())) {
            return T::default();
        }
        std::future::pending().await
    }

    /// Handles a machine that never became ready. Returns `true` if `may_lose` lets the run go on
    /// without it. `lack` follows the machine's name, as in "is not ready after 60s".
    fn give_up_on(&self, node: NodeId, lack: &str) -> bool {
        let mut state = self.state();
        let name = state.topology.name(node);
        let machine = state.topology[node].id;

        let mut why = lack.to_owned();
        if let lines @ [_, ..] = &control::last_output(machine)[..] {
            let is_up = state.topology[node].up && !state.topology.keeps_exiting(node);
            let status = if is_up { "is still running" } else { "keeps exiting" };
            why += &format!("\n  {name} {status}{}", quote(lines));
        }

        if state.topology.may_be_lost(node) {
            state.startup.end_wait();
            state.lose(node, &why);
            drop(state);
            control::crash(machine);
            return true;
        }

        let is_first_run = state.input.is_first_run();
        let mut text = format!("{name} {why}{}", state.loss_hint(node));
        if is_first_run {
            text += &checkers::field!(
                "hint",
                "check what it must do to be ready, or raise `startup_time`"
            )
            .below();
        }

        // A machine that fails its initial start suggests a mistake in the test, so the verdict is
        // unknown. Failing to recover later is a violation. For a system, so is failing to start in
        // a case, since the first run has shown that it can start.
        let is_starting = state.startup.is_starting();
        let verdict = match state.input.test.awaits_startup() {
            true if is_first_run && is_starting => Verdict::Unknown(
                text + "\n  If it needs longer, set `startup_time`. `ready` sets what to wait for",
            ),
            false if is_first_run || is_starting => Verdict::Unknown(text),
            _ => Verdict::violated("progress", "not ready", text),
        };
        state.found(verdict);
        false
    }
}
