//! [`mark`] and [`buggify`], for the code of a service that Tribunal tests.
//!
//! This crate has no dependencies, so a service can use it in production while `tribunal` stays a
//! dev-dependency. Outside a trial, each call is one atomic load and has no effect.
//!
//! ```
//! fn batch_size() -> usize {
//!     if probe::buggify("tiny batch") { 1 } else { 1000 }
//! }
//!
//! probe::mark("log compacted");
//! assert_eq!(batch_size(), 1000);
//! ```

use std::sync::OnceLock;

static HANDLER: OnceLock<Handler> = OnceLock::new();

/// Records that the code has reached a point of interest, such as a recovery path.
///
/// A trial's report counts the cases that reached each label, and a failure's story shows the
/// marks. `#[tribunal::test(marks = ["…"])]` requires that some case reaches one.
#[inline]
#[doc(alias("sometimes", "reachable"))]
pub fn mark(label: &str) {
    if let Some(handler) = HANDLER.get() {
        (handler.mark)(label);
    }
}

/// Returns whether to take a rare but legal path, such as a tiny buffer, a delay or an error that
/// callers must handle.
///
/// Each case of a trial enables some sites, and an enabled site returns `true` for some of its
/// calls. It returns `false` outside a trial, outside a node, and after the faults have ended.
/// Saved cases refer to the site by its name.
#[inline]
#[must_use]
#[doc(alias("failpoint", "fail_point"))]
pub fn buggify(site: &str) -> bool {
    HANDLER.get().is_some_and(|handler| (handler.buggify)(site))
}

/// The harness's implementation of [`mark`] and [`buggify`].
#[doc(hidden)]
pub struct Handler {
    pub mark: fn(&str),
    pub buggify: fn(&str) -> bool,
}

/// Sets the process's handler. Only the first call has an effect.
#[doc(hidden)]
pub fn install(handler: Handler) {
    HANDLER.get_or_init(|| handler);
}
