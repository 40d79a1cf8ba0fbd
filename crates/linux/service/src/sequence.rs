//! Workloads in which an operation depends on its position.

use proptest::strategy::{NewTree, Strategy};
use proptest::test_runner::TestRunner;
use std::cell::Cell;
use std::fmt;

thread_local! {
    /// Whether a sequence has been created. A strategy's type does not show that, because a test
    /// may wrap the sequence in other strategies.
    static WAS_CREATED: Cell<bool> = const { Cell::new(false) };
}

/// Returns a strategy that draws a case's first operation from `nth(0)`, its second from `nth(1)`,
/// and so on. Long workloads need that for unique values, and to move on to new keys.
///
/// Shrinking removes such operations one by one, but does not simplify them.
///
/// # Examples
///
/// ```no_run
/// # use service::{Client, Failure, Trial, sequence};
/// # use proptest::prelude::{Just, prop_oneof};
/// # #[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
/// # enum Op { Read, Write(u32) }
/// # async fn ask(_: Client, _: Op) -> Result<u32, Failure> { Ok(0) }
/// # async fn test(trial: Trial) {
/// // Each write has a value of its own, so a read shows which write it has seen.
/// let ops = || sequence(|nth| prop_oneof![Just(Op::Read), Just(Op::Write(nth))]);
/// let history = trial.clients(3, ops, ask).await;
/// # }
/// ```
pub fn sequence<S: Strategy>(nth: impl Fn(u32) -> S) -> impl Strategy<Value = S::Value> {
    WAS_CREATED.set(true);
    Sequence { nth, next: Cell::new(0) }
}

/// Returns whether `create` calls [`sequence`].
pub(crate) fn is_created_by<T>(create: impl FnOnce() -> T) -> bool {
    WAS_CREATED.set(false);
    create();
    WAS_CREATED.get()
}

struct Sequence<F> {
    nth: F,
    next: Cell<u32>,
}

impl<F> fmt::Debug for Sequence<F> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Sequence").field("next", &self.next).finish_non_exhaustive()
    }
}

impl<S: Strategy, F: Fn(u32) -> S> Strategy for Sequence<F> {
    type Tree = S::Tree;
    type Value = S::Value;

    fn new_tree(&self, runner: &mut TestRunner) -> NewTree<Self> {
        (self.nth)(self.next.replace(self.next.get() + 1)).new_tree(runner)
    }
}
