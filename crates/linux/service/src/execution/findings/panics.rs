//! Intercepts every panic of a run, and decides how it affects the verdict.
//!
//! - A panic in the harness makes the verdict unknown.
//! - A node's panic after an injected disk error ends its process, as an error return does.
//! - Any other panic is a violation. With `allow_caught_panics`, a panic is a violation only if it
//!   ends the main future of a node, a client or the test's body.
//!
//! A process has one panic hook, which the service may replace. [`install`] wraps the replacement.

use crate::execution::state::SharedRun;
use crate::options::Options;
use checkers::Verdict;
use explorer::signature::panic_anomaly;
use kernel::control;
use std::any::Any;
use std::future::{Future, poll_fn};
use std::panic::{AssertUnwindSafe, PanicHookInfo, catch_unwind, set_hook, take_hook};
use std::pin::pin;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::task::{Poll, Waker};
use tokio::runtime::Builder;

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
}

fn panics() -> MutexGuard<'static, Panics> {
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
        let (inner, guard) = (hook, Reinstall);
        hook = Box::new(move |info| {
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
    let (file, line) = info.location().map_or(("", 0), |at| (at.file(), at.line()));
    let (file, message) = (file.to_owned(), message(info.payload()));
    let panic = Panic { file, line, message, uncaught: false };
    // Outside a run, only forward to the inner hook. This hook is never removed, because a crashed
    // thread may still hold std's hook lock.
    let (Some(shared), Some(machine)) = (SharedRun::current(), kernel::here()) else { return true };
    panics().seen.push(panic.clone());
    if panic.is_internal(shared.options()) {
        fail(panic);
    } else if shared.options().allow_caught_panics {
        return machine != kernel::Id(0);
    } else if control::was_refused(machine) {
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

fn fail(panic: Panic) {
    let mut panics = panics();
    let uncaught = panic.uncaught;
    panics.failure.get_or_insert(panic).uncaught |= uncaught;
    let body = panics.body.clone();
    drop(panics);
    body.into_iter().for_each(Waker::wake);
}

/// Like [`supervise`], on a new runtime.
pub(in crate::execution) fn block_on<T>(
    runtime: &mut Builder,
    main: impl Future<Output = T>,
) -> Option<T> {
    match runtime.enable_all().on_thread_park(install).build() {
        Ok(runtime) => runtime.block_on(supervise(main)),
        Err(error) => panic!("tokio's runtime cannot be created: {error}"),
    }
}

/// Runs the main future of a node, a client or the body. Returns `None` if it panics.
pub(in crate::execution) async fn supervise<T>(future: impl Future<Output = T>) -> Option<T> {
    let mut future = pin!(future);
    poll_fn(|cx| {
        let polled = catch_unwind(AssertUnwindSafe(|| future.as_mut().poll(cx)));
        install();
        let Err(payload) = polled else { return polled.map_or(Poll::Pending, |it| it.map(Some)) };
        let message = message(&*payload);
        let seen = panics().seen.iter().rev().find(|seen| seen.message == message).cloned();
        let panic = Panic { uncaught: true, message, ..seen.unwrap_or_default() };
        let refused = kernel::here().filter(|machine| control::was_refused(*machine));
        kernel::uninterrupted(|| match (SharedRun::current(), refused) {
            (Some(shared), Some(machine)) if !panic.is_internal(shared.options()) => {
                shared.exit_soon(machine, panic.text());
            }
            _ => fail(panic),
        });
        Poll::Ready(None)
    })
    .await
}

/// Returns whether a panic has failed the run. If one does later, `body` is woken.
pub(in crate::execution) fn has_failed(body: &Waker) -> bool {
    let mut panics = panics();
    panics.body = Some(body.clone());
    panics.failure.is_some()
}

/// Returns the verdict if a panic has failed the run, and forgets the run's panics.
pub(in crate::execution) fn take_verdict(options: &Options) -> Option<Verdict> {
    let mut panics = panics();
    (panics.seen, panics.body) = Default::default();
    panics.failure.take().map(|panic| panic.verdict(options))
}

impl Panic {
    /// Returns whether the harness raised the panic.
    fn is_internal(&self, options: &Options) -> bool {
        // A system has no Rust code of the user's.
        options.client_kind.is_system() || kernel::is_harness_source(&self.file)
    }

    fn location(&self) -> String {
        match self.file.rsplit('/').next() {
            Some("") | None => String::new(),
            Some(name) => format!("{name}:{}", self.line),
        }
    }

    fn text(&self) -> String {
        panic_anomaly("", &self.location(), &self.message).message
    }

    fn verdict(&self, options: &Options) -> Verdict {
        if self.is_internal(options) {
            return Verdict::Unknown(format!("the harness cannot run this case: {}", self.message));
        }
        let mut anomaly = panic_anomaly("", &self.location(), &self.message);
        let blocks = self.message.contains("block_in_place")
            || self.message.contains("only when running on the multi-threaded runtime");
        if blocks && !options.multi_thread {
            anomaly.message +=
                " (for nodes, add `flavor = \"multi_thread\"` to `#[tribunal::test]`)";
        } else if !self.uncaught {
            anomaly.message += " (to accept a panic that the service survives, add \
                                `allow_caught_panics = true` to `#[tribunal::test]`)";
        }
        Verdict::Violated(anomaly)
    }
}
