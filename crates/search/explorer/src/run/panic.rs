//! Catches panics in nodes and scenarios, and turns them into violations.

use super::signature::{panic_anomaly, short_location};
use checkers::Verdict;
use node::NodeId;
use std::any::Any;
use std::cell::{Cell, RefCell};
use std::panic::{self, AssertUnwindSafe};
use std::sync::Once;

/// A panic that was caught.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Panic {
    /// The panic message.
    pub message: String,
    /// The file name and line.
    pub place: String,
}

thread_local! {
    static CATCHING: Cell<bool> = const { Cell::new(false) };
    static CAUGHT: RefCell<Option<Panic>> = const { RefCell::new(None) };
}

/// Runs `f`, and catches a panic without printing it.
///
/// # Errors
/// If `f` panics.
pub fn catch<T>(f: impl FnOnce() -> T) -> Result<T, Panic> {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let before = panic::take_hook();
        panic::set_hook(Box::new(move |info| {
            if !CATCHING.get() {
                return before(info);
            }
            let place = info.location().map(|at| short_location(at.file(), at.line()));
            let place = place.unwrap_or_default();
            CAUGHT.set(Some(Panic { message: message(info.payload()), place }));
        }));
    });
    let before = CATCHING.replace(true);
    let result = panic::catch_unwind(AssertUnwindSafe(f));
    CATCHING.set(before);
    result.map_err(|payload| {
        CAUGHT.take().unwrap_or_else(|| Panic { message: message(&*payload), place: String::new() })
    })
}

fn message(payload: &(dyn Any + Send)) -> String {
    let text = payload.downcast_ref::<&str>().map(|text| (*text).to_owned());
    text.or_else(|| payload.downcast_ref::<String>().cloned()).unwrap_or_else(|| "a panic".into())
}

impl Panic {
    /// Converts the panic to a violation. `running` is the node that panicked, or `None` for the
    /// scenario.
    pub fn verdict(self, running: Option<NodeId>) -> Verdict {
        let who = running.map_or("the scenario".to_owned(), |node| node.to_string());
        Verdict::Violated(panic_anomaly(&who, &self.place, &self.message))
    }
}
