//! Runs a [solo test](crate::scenario::solo_cases), which is its own single client.
//!
//! The body of any other test runs on the harness's machine, which no partition or preemption
//! affects. A solo test's body instead runs on a machine of its own, the *tester*, while the
//! harness waits for it. So the harness can still report a test that blocks forever.
//!
//! Only the first run shows that a body starts no clients. That run therefore has the body on the
//! harness's machine, and serves only to learn its machines and its length.

use super::calls::clients::HEALS_FIRST;
use super::findings::panics;
use super::machines::runtimes;
use super::state::findings::Findings;
use super::state::trace::Trace;
use super::state::{Body, SharedRun, State};
use crate::evidence::Fact;
use crate::evidence::judge::Event;
use crate::kinds::TESTER;
use crate::scenario::solo_cases::USUAL_PREEMPTION;
use crate::scenario::timing::{FAULT_PERIOD, FINISH_TIMEOUT};
use crate::workload::{Failure, Workload};
use checkers::Verdict;
use kernel::control;
use node::NodeId;
use std::mem::ManuallyDrop;
use std::path::PathBuf;
use std::pin::pin;
use std::task::{Context, Poll, Waker};
use std::thread;
use std::time::Duration;
use world::parts::nanos;

/// The interval at which the harness checks whether a server has started.
const START_POLL: Duration = Duration::from_millis(1);

/// How long the machines run while the first run waits in `heal` for clients that may never come.
const HEAL_GRACE: Duration = Duration::from_secs(60);

/// The most files of a failed test to keep.
const MAX_FILES: usize = 32;
/// The most bytes to keep from the end of each of those files.
const MAX_FILE_BYTES: u64 = 4 << 20;

impl SharedRun {
    /// Returns the tester, and creates it at the first call.
    pub(crate) fn tester(&self) -> NodeId {
        let state = &mut *self.state();
        if let Some(tester) = state.topology.tester() {
            return tester;
        }
        let has_clients = state.clients.are_declared();
        assert!(!has_clients, "`trial.client()` is only for a test without `clients` or a script");

        let tester = state.named(TESTER, 1..=1)[0];
        state.topology.set_tester(tester, &state.input);
        tester
    }

    /// Runs a solo test as the case's one operation. The first run skips it.
    pub(crate) async fn run_alone(&self, test: impl Future<Output = Verdict>) -> Verdict {
        self.tester();
        if self.state().input.is_first_run() {
            return Verdict::Holds;
        }

        control::watch_for_deadlock();
        self.state().clients.begin_operation();
        self.state().meets_call();

        // Dropping a command that is stuck would kill its threads before the report lists them.
        let verdict = ManuallyDrop::new(Box::pin(test)).as_mut().await;

        let mut state = self.state();
        // A test may have no events at all, but its length reveals most nondeterminism.
        state.trace.hash(&kernel::now());
        state.clients.end_operation(verdict.holds());
        if verdict.holds() {
            state.findings.collector.report(kernel::now(), Event::EndedWell);
        }
        verdict
    }

    /// Runs a function on the tester, outside any runtime, so that it can start its own.
    pub(crate) async fn run_function(
        &self,
        name: &str,
        function: impl FnOnce() -> Verdict + Send + 'static,
    ) -> Verdict {
        // libtest names the thread after its test, and crates such as insta rely on that.
        self.on_tester(thread::Builder::new().name(name.to_owned()), || {
            let call = pin!(panics::supervise(async { function() }));
            match call.poll(&mut Context::from_waker(Waker::noop())) {
                Poll::Ready(verdict) => verdict,
                Poll::Pending => unreachable!("a function call does not yield"),
            }
        })
        .await
    }

    /// Runs the test's body: on the tester if it is the client, and otherwise right here.
    ///
    /// # Safety
    /// `body` must outlive the simulation.
    #[expect(unsafe_code, reason = "a scoped thread would be joined, even if it never ends")]
    pub(super) async unsafe fn run_body(&self, body: Body<'_>) -> Verdict {
        // A plain test's body is Tribunal's own wrapper, which calls `run_alone` itself.
        if self.test().is_plain() || !self.state().input.settings().solo {
            return body(self.clone()).await;
        }

        // SAFETY: only the lifetime changes. The thread below is the only user of this reference
        // and of the future that it returns. That thread is simulated, so it never runs again once
        // the simulation has ended, and the caller vouches for `body` until then.
        let body = unsafe { std::mem::transmute::<Body<'_>, Body<'static>>(body) };
        let shared = self.clone();
        let thread = self.on_tester(thread::Builder::new(), move || {
            let runtime = &mut runtimes::builder(shared.test().multi_thread());
            shared.count_overtime(runtime);
            shared.run_main(shared.tester(), runtime, async { body(shared.clone()).await })
        });
        self.run_alone(thread).await
    }

    /// Runs `main` on the tester, and returns its verdict. If `main` returns `None`, as after a
    /// panic, this never completes, and the panic ends the run.
    async fn on_tester(
        &self,
        thread: thread::Builder,
        main: impl FnOnce() -> Option<Verdict> + Send + 'static,
    ) -> Verdict {
        let tester = self.tester();
        let machine = self.state().topology.kernel_id(tester);
        let shared = self.clone();
        kernel::start_with(machine, thread, move || {
            let verdict = main();
            let mut state = shared.state();
            state.clients.solo.verdict = verdict;
            state.notify();
        });

        self.until(|state| state.clients.solo.verdict.is_some()).await;
        self.state().clients.solo.verdict.take().expect("the wait above has ended")
    }

    /// Holds back the packets for a server that is starting, until it listens or is idle.
    ///
    /// A solo body connects right after `serve` or `restart`, and does not retry. Without this, a
    /// sync or a preemption before the server's `bind` would fail a correct test.
    pub(super) fn shelter_start(&self, node: NodeId) {
        if !self.state().input.settings().solo {
            return;
        }
        let machine = self.state().topology.kernel_id(node);
        let is_held = true;
        control::hold_incoming(machine, is_held);

        let incarnation = self.state().topology[node].incarnation;
        let limit = kernel::now() + nanos(self.test().time_to_start());
        let shared = self.clone();
        kernel::start(kernel::Id::TEST, move || {
            let is_starting =
                || control::listeners(machine).is_empty() && !control::is_idle(machine);
            while is_starting() && kernel::now() < limit {
                kernel::sleep_until(kernel::now() + nanos(START_POLL));
            }

            // If the node has restarted again, the thread spawned for that start releases them.
            if shared.state().topology[node].incarnation == incarnation {
                let is_held = false;
                control::hold_incoming(machine, is_held);
            }
        });
    }

    /// Handles `heal` in a first run that has neither clients nor a script yet.
    pub(super) async fn heal_without_clients(&self) {
        self.state().clients.solo.ended_at.get_or_insert(kernel::now());

        // This run ends when the clients start, which a concurrent future may still do.
        if !self.test().may_be_solo() {
            tokio::time::sleep(FINISH_TIMEOUT).await;
            return self.state().found(Verdict::Unknown(HEALS_FIRST.into()));
        }
        if self.state().topology.tester().is_none() && !self.state().faults.is_healed() {
            tokio::time::sleep(HEAL_GRACE.max(self.test().time_to_start())).await;

            // Pause the machines for the rest of the wait, because simulating minutes of heartbeats
            // could exceed the real-time deadline.
            self.state().topology.pause_others(true);
            tokio::time::sleep(FINISH_TIMEOUT).await;
            self.state().topology.pause_others(false);
        }
        self.state().faults.note_heal();
    }
}

/// Returns the path and the text of each file that a failed plain test has left, such as its log.
pub(super) fn test_files(tester: kernel::Id) -> Vec<(String, String)> {
    let project = control::project();
    let mut paths = control::stray_writes();
    paths.retain(|(writer, _)| *writer == tester);

    // Only some files are kept, so put those in the project first.
    paths.sort_by_key(|(_, path)| !path.starts_with(&project));

    let read = |(_, path): (_, PathBuf)| {
        let bytes = control::stray_file(tester, &path, MAX_FILE_BYTES)?;
        let name = path.trim_prefix(&project).to_str()?.to_owned();
        let is_text = !bytes.contains(&0) && !name.contains('\n');
        is_text.then(|| (name, String::from_utf8_lossy(&bytes).into_owned()))
    };
    paths.into_iter().filter_map(read).take(MAX_FILES).collect()
}

/// Records whether a solo case had preemptions, and whether any of them was unusually long.
pub(super) fn add_solo_facts(findings: &mut Findings, trace: &Trace) {
    let delays = trace.preemptions.iter().map(|own| own.preemption.delay);
    let Some(longest) = delays.max() else { return };

    findings.add(Fact::Preempted);
    if longest > USUAL_PREEMPTION {
        findings.add(Fact::LongPreemption);
    }
}

/// The substitute for the clients' declarations in a solo test.
pub(super) struct SoloTest {
    /// A workload without operations.
    pub(super) workload: Workload,
    /// The time in which faults can hit the test.
    pub(super) length: Duration,
}

impl SoloTest {
    /// Completes the declarations of a first run that has ended without clients.
    pub(super) fn declare(state: &mut State) -> Result<Self, String> {
        state.topology.declare_tester()?;

        // A first run that has failed does not show the test's length.
        let length =
            state.clients.solo.ended_at.map(|at| at.saturating_sub(state.startup.setups.time()));
        let length = length.map_or(FAULT_PERIOD, |nanos| Duration::from_micros(nanos / 1000));
        let workload = Workload::new(async |_, _: bool| Ok::<(), Failure>(()));
        Ok(Self { workload, length })
    }
}
