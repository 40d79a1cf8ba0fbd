//! Intercepts every panic of a run, and decides how it affects the verdict.
//!
//! - A panic in the harness makes the verdict unknown.
//! - A node's panic after an injected disk error ends its process, as an error return does.
//! - Any other panic is a violation. With `allow_caught_panics`, a panic is a violation only if it
//!   ends the main future of a node, a client or the test's body.
//!
//! A service usually exits when its core task panics, so the panic takes precedence over the
//! violation that follows. Otherwise, different assertion failures would all get the signature of
//! that exit.
//!
//! A process has one panic hook, which the service may replace. [`install`] wraps the replacement.

use crate::execution::state::input::Input;
use crate::execution::state::topology::Topology;
use crate::execution::state::trace::LogLine;
use crate::execution::state::{SharedRun, State, stops};
use crate::test::Test;
use checkers::{Anomaly, Verdict};
use explorer::signature::{add_consequence, panic_anomaly, short_location};
use kernel::control;
use node::NodeId;
use std::any::Any;
use std::collections::BTreeSet;
use std::future::{Future, poll_fn};
use std::panic::{AssertUnwindSafe, PanicHookInfo, catch_unwind, set_hook, take_hook};
use std::pin::pin;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::task::{Poll, Waker};
use tokio::runtime::{Builder, Runtime};

/// The most lines of a panic's message that go into its machine's log.
const MAX_LOGGED_LINES: usize = 8;

type Hook = Box<dyn Fn(&PanicHookInfo<'_>) + Send + Sync>;

/// The address of the harness's newest hook, or 0 if that hook may have been dropped.
static HOOK: AtomicUsize = AtomicUsize::new(0);
/// The run's panics. They are kept outside [`SharedRun`], because a thread can panic while holding
/// the `SharedRun` lock.
static PANICS: Mutex<Panics> = Mutex::new(Panics { failure: None, seen: Vec::new(), body: None });

struct Panics {
    /// The first panic that fails the run.
    failure: Option<Panic>,
    /// The panics that the hook has seen, to look up the location of a caught panic by its message.
    seen: Vec<Panic>,
    /// Wakes the body's task, which ends the run.
    body: Option<Waker>,
}

#[derive(Clone, Default)]
struct Panic {
    file: String,
    line: u32,
    message: String,
    /// Whether the panic has ended a node's future, a client's future or the body.
    uncaught: bool,
    machine: Option<kernel::Id>,
    at: u64,
    /// Whether the run already had a verdict when the panic began.
    is_late: bool,
}

fn panics() -> MutexGuard<'static, Panics> {
    kernel::end_stepping();
    PANICS.lock().unwrap_or_else(PoisonError::into_inner)
}

/// A guard that reinstalls the harness's hook when the service replaces it. This works because
/// `set_hook` releases its lock before it drops the old hook.
struct Reinstall;

impl Drop for Reinstall {
    fn drop(&mut self) {
        HOOK.store(0, Ordering::Relaxed);
        install();
    }
}

/// Makes the harness's panic hook the active one, wrapping any hook that the service has set. Does
/// nothing outside a run.
///
/// [`Reinstall`] is not triggered if the service keeps the old hook that `take_hook` returns, so
/// this is also called whenever a runtime yields.
pub(in crate::execution) fn install() {
    // A panicking thread may not change the hook.
    if std::thread::panicking() || SharedRun::current().is_none() {
        return;
    }
    let address = |hook: &Hook| std::ptr::from_ref(&**hook).addr();
    let mut hook = take_hook();
    if address(&hook) != HOOK.load(Ordering::Relaxed) {
        let inner = hook;
        let guard = Reinstall;
        hook = Box::new(move |info| {
            // The hook owns the guard, so that replacing the hook drops it.
            let _owned = &guard;
            // If the inner hook exited the process, std's hook lock would stay held. So call it
            // only if the node is meant to keep running.
            kernel::uninterrupted(|| {
                if observe(info) {
                    inner(info);
                }
            });
        });
        HOOK.store(address(&hook), Ordering::Relaxed);
    }
    set_hook(hook);
}

/// Handles the start of a panic. Returns whether the harness ignores it, in which case the wrapped
/// hook should run.
fn observe(info: &PanicHookInfo<'_>) -> bool {
    let file = info.location().map_or("", |at| at.file()).to_owned();
    let line = info.location().map_or(0, |at| at.line());
    let message = message(info.payload());
    // Outside a run, only forward to the inner hook. This hook is never removed, because a crashed
    // thread may still hold std's hook lock.
    let (Some(shared), Some(machine)) = (SharedRun::current(), kernel::here()) else { return true };
    let panic = Panic { file, line, message, ..Panic::now() };
    panics().seen.push(panic.clone());
    if panic.is_internal(shared.test()) {
        fail(panic);
    } else if shared.test().rules.allow_caught_panics {
        // `supervise` fails the run if the panic turns out to end a main future.
        return machine != kernel::Id::TEST;
    } else if control::was_refused(machine) {
        // The machine's disk has returned an error, to which a panic is a valid reaction.
        shared.exit_soon(machine, panic.text());
    } else {
        fail(panic);
    }
    false
}

fn message(payload: &(dyn Any + Send)) -> String {
    let text = payload.downcast_ref::<&str>().copied();
    let text = text.or_else(|| payload.downcast_ref::<String>().map(String::as_str));
    text.unwrap_or("a panic").to_owned()
}

/// Makes a panic fail the run, unless an earlier one has, and wakes the body to end the run.
fn fail(panic: Panic) {
    let mut panics = panics();
    let uncaught = panic.uncaught;
    panics.failure.get_or_insert(panic).uncaught |= uncaught;
    let body = panics.body.clone();
    drop(panics);
    if let Some(body) = body {
        body.wake();
    }
}

/// Like [`supervise`], on a new runtime.
pub(in crate::execution) fn block_on<T>(
    runtime: &mut Builder,
    main: impl Future<Output = T>,
) -> Option<T> {
    build(runtime).block_on(supervise(main))
}

/// Builds a runtime that keeps the harness's panic hook in place.
pub(in crate::execution) fn build(runtime: &mut Builder) -> Runtime {
    let built = runtime.enable_all().on_thread_park(install).build();
    built.unwrap_or_else(|error| panic!("tokio's runtime cannot be created: {error}"))
}

/// Runs the main future of a node, a client or the body. Returns `None` if it panics.
pub(in crate::execution) async fn supervise<T>(future: impl Future<Output = T>) -> Option<T> {
    let mut future = pin!(future);
    poll_fn(|cx| {
        let polled = catch_unwind(AssertUnwindSafe(|| future.as_mut().poll(cx)));
        install();
        let payload = match polled {
            Ok(poll) => return poll.map(Some),
            Err(payload) => payload,
        };

        // A payload has no location, but the hook has seen one with the same message.
        let message = message(&*payload);
        let seen = panics().seen.iter().rev().find(|seen| seen.message == message).cloned();
        let panic = Panic { uncaught: true, message, ..seen.unwrap_or_else(Panic::now) };
        let refused = kernel::here().filter(|machine| control::was_refused(*machine));
        kernel::uninterrupted(|| match (SharedRun::current(), refused) {
            (Some(shared), Some(machine)) if !panic.is_internal(shared.test()) => {
                shared.exit_soon(machine, panic.text());
            }
            _ => fail(panic),
        });
        Poll::Ready(None)
    })
    .await
}

/// Returns whether a panic has failed the run.
pub(in crate::execution) fn has_failed() -> bool {
    panics().failure.is_some()
}

/// Sets the task to wake when a panic fails the run.
pub(in crate::execution) fn wake_on_failure(body: &Waker) {
    panics().body = Some(body.clone());
}

/// Moves the run's panics to the trace, and returns a verdict if one of them has failed the run. A
/// violation that the harness found after that panic is reported as its consequence.
pub(in crate::execution) fn take_panic(state: &mut State) -> Option<Verdict> {
    let State { input: Input { test, .. }, topology, trace, findings, .. } = state;
    let (failure, seen) = {
        let mut panics = panics();
        panics.body = None;
        (panics.failure.take(), std::mem::take(&mut panics.seen))
    };
    // The body has no log, and its panic is the report's headline.
    let mut logged =
        Vec::from_iter(seen.iter().filter(|panic| panic.machine != Some(kernel::Id::TEST)));
    // A poisoned lock makes every later request panic, which would bury the panic that caused it.
    let mut places = BTreeSet::new();
    logged.retain(|panic| {
        places.insert((panic.machine.map(|id| id.0), &panic.file, panic.line, &panic.message))
    });
    trace.panics = logged.iter().flat_map(|panic| panic.log_lines()).collect();

    let is_tolerated = |first: &&&Panic| {
        test.rules.allow_caught_panics
            && failure.as_ref().is_none_or(|own| own.message != first.message)
    };
    trace.first_panic = logged
        .first()
        .filter(is_tolerated)
        .map(|first| describe_panic(topology, test, first).message);

    let panic = failure?;
    if panic.is_internal(test) {
        let why = format!("the harness cannot run this case: {}", panic.message);
        return Some(Verdict::Unknown(why));
    }

    let mut anomaly = describe_panic(topology, test, &panic);
    let later = if panic.is_late { None } else { findings.take_violation() };
    match later {
        // The machine's exit was already attributed to this panic, so keep that fuller report.
        Some(later) if later.signature() == anomaly.signature() => {
            anomaly = later;
        }
        Some(later) => {
            add_consequence(&mut anomaly, &later.to_string(), &later);
        }
        // `allow_caught_panics` would not help with these, so they get no hint.
        _ if panic.uncaught || panic.needs_threads(test) => {}
        _ => {
            anomaly.message += " (to accept a panic that the service survives, add \
                                `allow_caught_panics = true` to `#[tribunal::test]`)";
        }
    }
    Some(Verdict::Violated(anomaly))
}

/// Returns the likely cause of a closure's exit, among the node's panics from `since` on: the panic
/// that fails the run, or else the latest.
pub(in crate::execution) fn panic_before_exit(
    topology: &Topology,
    test: &Test,
    node: NodeId,
    since: u64,
) -> Option<Anomaly> {
    let machine = Some(topology[node].id);
    let is_cause =
        |panic: &&Panic| panic.machine == machine && panic.at >= since && !panic.is_internal(test);

    let panics = panics();
    let cause = panics.failure.iter().chain(panics.seen.iter().rev()).find(is_cause)?;
    Some(describe_panic(topology, test, cause))
}

fn describe_panic(topology: &Topology, test: &Test, panic: &Panic) -> Anomaly {
    let machine = panic.machine.filter(|machine| *machine != topology.body_machine());
    let who = machine.and_then(|machine| topology.column(machine)).map(|node| topology.name(node));

    let mut anomaly = panic_anomaly(&who.unwrap_or_default(), &panic.location(), &panic.message);
    if panic.needs_threads(test) {
        anomaly.message += " (for nodes, add `flavor = \"multi_thread\"` to `#[tribunal::test]`)";
    }
    anomaly
}

impl Panic {
    /// Returns a panic of the calling thread, without a location or a message.
    fn now() -> Self {
        let run = SharedRun::current();
        let state = run.as_ref().and_then(SharedRun::try_state);
        let is_late = state.is_some_and(|state| state.findings.has_verdict());
        let at = kernel::now();
        stops::at_log_line(at);
        Self { machine: kernel::here(), at, is_late, ..Self::default() }
    }

    /// Returns whether the harness raised the panic.
    fn is_internal(&self, test: &Test) -> bool {
        !test.policy().hosts_closures || kernel::is_harness_source(&self.file)
    }

    /// Returns whether tokio has refused to block a runtime that has only one thread.
    fn needs_threads(&self, test: &Test) -> bool {
        let blocks = self.message.contains("block_in_place")
            || self.message.contains("only when running on the multi-threaded runtime");
        blocks && !test.multi_thread()
    }

    fn location(&self) -> String {
        short_location(&self.file, self.line)
    }

    fn text(&self) -> String {
        panic_anomaly("", &self.location(), &self.message).message
    }

    fn log_lines(&self) -> Vec<LogLine> {
        let Some(machine) = self.machine else { return Vec::new() };
        let text = format!("panicked at {}: {}", self.location(), self.message);
        let lines = text.lines().take(MAX_LOGGED_LINES);
        lines.map(|line| LogLine { at: self.at, machine, text: line.to_owned() }).collect()
    }
}
