//! Runs a [solo test](crate::scenario::solo_cases), which is its own single client.
//!
//! Other bodies run on the harness's machine, which no partition or preemption reaches. A solo test
//! gets a thread on the tester instead, and the harness only waits for it. So the harness can still
//! report a test that blocks for good.
//!
//! Only the first run shows that a body starts no clients. That run therefore has the body on the
//! harness's machine, and serves only to learn its machines and its length.

use super::findings::panics;
use super::machines::runtimes;
use super::state::{Body, HEALS_FIRST, SharedRun, State};
use crate::evidence::Fact;
use crate::evidence::judge::Event;
use crate::scenario::solo_cases::{TESTER, USUAL_PREEMPTION};
use crate::scenario::timing::{FAULT_PERIOD, FINISH_TIMEOUT};
use crate::scenario::{Group, Name};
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
use world::Faults;
use world::parts::nanos;

/// How often the harness looks whether a server has started.
const START_POLL: Duration = Duration::from_millis(1);

/// How long the machines run while the first run waits in `heal` for clients that may never come.
const HEAL_GRACE: Duration = Duration::from_secs(60);

/// The most files of a failed test to keep, and the most bytes from the end of each.
const MAX_FILES: usize = 32;
const MAX_FILE_BYTES: u64 = 4 << 20;

impl SharedRun {
    /// Returns the tester.
    pub(crate) fn tester(&self) -> NodeId {
        let state = &mut *self.state();
        if let Some(tester) = state.solo.tester {
            return tester;
        }
        let has_clients = state.script.workload.is_some() || state.clients.workload.is_some();
        assert!(!has_clients, "`trial.client()` is only for a test without `clients` or a script");

        let tester = state.named(TESTER, 1..=1)[0];
        state.solo.tester = Some(tester);

        let machine = &mut state.machines[tester.index()];
        machine.up = true;
        machine.incarnation = 1;
        if state.case.is_none() {
            machine.id = kernel::Id::TEST;
            machine.ip = control::ip(kernel::Id::TEST);
        }
        tester
    }

    /// Runs a solo test as the case's one operation. The first run skips it.
    pub(crate) async fn run_alone(&self, test: impl Future<Output = Verdict>) -> Verdict {
        self.tester();
        if self.state().case.is_none() {
            return Verdict::Holds;
        }

        self.state().begin_solo();
        // Dropping a command that is stuck would kill its threads before the report lists them.
        let verdict = ManuallyDrop::new(Box::pin(test)).as_mut().await;
        self.state().end_solo(&verdict);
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
        // The body of a plain test is ours, and calls `run_alone` itself.
        if self.options().is_plain || !self.state().settings().solo {
            return body(self.clone()).await;
        }

        // SAFETY: only the lifetime changes. The thread below is the only user of this reference
        // and of the future that it returns. That thread is simulated, so it never runs again once
        // the simulation has ended, and the caller vouches for `body` until then.
        let body = unsafe { std::mem::transmute::<Body<'_>, Body<'static>>(body) };
        let shared = self.clone();
        let thread = self.on_tester(thread::Builder::new(), move || {
            let runtime = &mut runtimes::builder(shared.options().multi_thread);
            shared.count_overtime(runtime);
            shared.run_main(shared.tester(), runtime, async { body(shared.clone()).await })
        });
        self.run_alone(thread).await
    }

    /// Runs `main` on the tester. It returns `None` after a panic, which ends the run by itself.
    async fn on_tester(
        &self,
        thread: thread::Builder,
        main: impl FnOnce() -> Option<Verdict> + Send + 'static,
    ) -> Verdict {
        let tester = self.tester();
        let machine = self.state().kernel_id(tester);
        let shared = self.clone();
        kernel::start_with(machine, thread, move || {
            let verdict = main();
            let mut state = shared.state();
            state.solo.verdict = verdict;
            state.notify();
        });

        self.until(|state| state.solo.verdict.is_some()).await;
        self.state().solo.verdict.take().expect("the wait above has ended")
    }

    /// Holds back the packets for a server that is starting, until it listens or is idle.
    ///
    /// A solo body connects right after `serve` or `restart`, and does not retry. Without this, a
    /// sync or a preemption before the server's `bind` would fail a correct test.
    pub(super) fn shelter_start(&self, node: NodeId) {
        if !self.state().settings().solo {
            return;
        }
        self.state().hold_incoming(node, true);

        let machine = self.state().kernel_id(node);
        let incarnation = self.state().machines[node.index()].incarnation;
        let limit = kernel::now() + nanos(self.options().time_to_start());
        let shared = self.clone();
        kernel::start(kernel::Id::TEST, move || {
            let is_starting =
                || control::listeners(machine).is_empty() && !control::is_idle(machine);
            while is_starting() && kernel::now() < limit {
                kernel::sleep_until(kernel::now() + nanos(START_POLL));
            }

            // After another restart, the thread of that start releases the packets.
            let state = shared.state();
            if state.machines[node.index()].incarnation == incarnation {
                state.hold_incoming(node, false);
            }
        });
    }

    /// Handles `heal` in a first run that has neither clients nor a script yet.
    pub(super) async fn heal_without_clients(&self) {
        self.state().solo.ended_at.get_or_insert(kernel::now());

        // This run ends when the clients start, which a concurrent future may still do.
        if !self.options().may_be_solo() {
            tokio::time::sleep(FINISH_TIMEOUT).await;
            return self.state().found(Verdict::Unknown(HEALS_FIRST.into()));
        }
        if self.state().solo.tester.is_none() && !self.state().faults.healed {
            tokio::time::sleep(HEAL_GRACE.max(self.options().time_to_start())).await;

            // So many minutes of heartbeats could exceed the deadline.
            self.state().pause_others(true);
            tokio::time::sleep(FINISH_TIMEOUT).await;
            self.state().pause_others(false);
        }
        self.state().faults.healed = true;
    }
}

impl State {
    pub(super) fn is_tester(&self, node: NodeId) -> bool {
        self.solo.tester == Some(node)
    }

    /// Returns whether the test declares more than one machine besides the tester.
    pub(super) fn has_peers(&self) -> bool {
        let servers = self.groups.iter().filter(|group| group.name != TESTER);
        servers.map(|group| *group.count.end()).sum::<u16>() > 1
    }

    /// Returns the kernel's machine on which the body runs.
    pub(super) fn body_machine(&self) -> kernel::Id {
        self.solo.tester.map_or(kernel::Id::TEST, |tester| self.kernel_id(tester))
    }

    /// Pauses or resumes every machine but the body's.
    pub(super) fn pause_others(&self, is_paused: bool) {
        for machine in self.kernel_ids().filter(|machine| *machine != self.body_machine()) {
            control::pause(machine, is_paused);
        }
    }

    /// Refuses clients or a script in a test that is its own client.
    pub(super) fn assert_not_solo(&self) {
        assert!(
            self.solo.tester.is_none(),
            "the test has called `trial.client()`, or its first run has ended without clients, so \
             it can have no `clients` or script"
        );
    }

    /// Ends the run if no thread can ever run again.
    pub(super) fn check_deadlock(&mut self) {
        if control::has_deadlocked() && self.wrong.is_none() {
            let text = "every thread waits, and no timer is set";
            self.found(Verdict::violated("progress", "deadlock", text));
        }
    }

    /// Completes the declarations of a first run that has ended without clients.
    pub(super) fn declare_solo(&mut self) -> Result<SoloTest, String> {
        if self.solo.tester.is_none() {
            if self.names.contains(&Name(TESTER.to_owned())) {
                return Err(format!("a test without clients runs on {TESTER:?}: rename that node"));
            }
            self.groups.push(Group::new(TESTER, 1..=1));
        }
        for group in self.groups.iter_mut().filter(|group| group.name == TESTER) {
            group.limit(Faults::NONE);
        }

        // A first run that has failed does not show the test's length.
        let length = self.solo.ended_at.map(|at| at.saturating_sub(self.setups.time));
        let length = length.map_or(FAULT_PERIOD, |nanos| Duration::from_micros(nanos / 1000));
        let workload = Workload::new(async |_, _: bool| Ok::<(), Failure>(()));
        Ok(SoloTest { workload, length })
    }

    fn hold_incoming(&self, node: NodeId, is_held: bool) {
        for other in (0..self.machines.len() as u16).map(NodeId).filter(|other| *other != node) {
            let is_held = is_held || self.script.held.contains(&(other, node));
            control::hold(self.kernel_id(other), self.kernel_id(node), is_held);
        }
    }

    fn begin_solo(&mut self) {
        control::watch_for_deadlock();
        self.clients.operations.started += 1;
        self.clients.open += 1;
        self.meets_call();
    }

    fn end_solo(&mut self, verdict: &Verdict) {
        // A test may have no events at all, but its length reveals most nondeterminism.
        self.trace.hash(&kernel::now());

        self.clients.open -= 1;
        if verdict.holds() {
            self.clients.operations.succeeded += 1;
            self.collector.report(kernel::now(), Event::EndedWell);
        }
    }

    /// Keeps the text files that a failed plain test has left, such as its log.
    pub(super) fn keep_test_files(&mut self) {
        let (tester, project) = (self.body_machine(), control::project());
        let mut paths = control::stray_writes();
        paths.retain(|(writer, _)| *writer == tester);
        paths.sort_by_key(|(_, path)| !path.starts_with(&project));

        let read = |(_, path): (_, PathBuf)| {
            let bytes = control::stray_file(tester, &path, MAX_FILE_BYTES)?;
            let name = path.strip_prefix(&project).unwrap_or(&path).to_str()?.to_owned();
            let is_text = !bytes.contains(&0) && !name.contains('\n');
            is_text.then(|| (name, String::from_utf8_lossy(&bytes).into_owned()))
        };
        self.solo.files = paths.into_iter().filter_map(read).take(MAX_FILES).collect();
    }

    /// Records what has set a solo case apart from an ordinary run of its test.
    pub(super) fn add_solo_facts(&mut self) {
        let delays = self.trace.preemptions.iter().map(|own| own.preemption.delay);
        let Some(longest) = delays.max().filter(|_| self.solo.tester.is_some()) else { return };

        self.collector.add(Fact::Preempted);
        if longest > USUAL_PREEMPTION {
            self.collector.add(Fact::LongPreemption);
        }
    }
}

/// What a solo test has in place of clients.
pub(super) struct SoloTest {
    /// A workload without operations.
    pub(super) workload: Workload,
    /// The time in which faults can hit the test.
    pub(super) length: Duration,
}
