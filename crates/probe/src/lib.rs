//! [`mark`], [`buggify`] and invariants, for the code of a service that Tribunal tests.
//!
//! This crate has no dependencies, so a service can use it in production while `tribunal` stays a
//! dev-dependency. Outside a test, a call has no effect and formats nothing: it only reads a
//! static. The first call of [`agree`] or [`never_decreases`] also reads one environment variable.
//!
//! ```
//! fn batch_size() -> usize {
//!     if probe::buggify("tiny batch") { 1 } else { 1000 }
//! }
//!
//! probe::mark("log compacted");
//! assert_eq!(batch_size(), 1000);
//! ```

mod invariants;

pub use invariants::{Claim, Counter, Shape, agree, install_claims, never_decreases};

use std::sync::OnceLock;

static HANDLER: OnceLock<Handler> = OnceLock::new();

/// Records that the code has reached a point of interest, such as a recovery path.
///
/// A test's report counts the cases that reached each label, and a failure's trace shows the
/// marks. `#[tribunal::test(marks = ["…"])]` requires that some case reaches one.
///
/// # Examples
///
/// Production code calls this through the crate `probe`, so that `tribunal` stays a dev-dependency.
///
/// ```
/// # let log = [1];
/// if !log.is_empty() {
///     probe::mark("recovered from the log");
/// }
/// ```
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
/// Each case of a test enables some sites, and an enabled site returns `true` for some of its
/// calls. It returns `false` outside a test, outside a node, and after the faults have ended.
/// Saved cases refer to the site by its name.
///
/// # Examples
///
/// Production code calls this through the crate `probe`, so that `tribunal` stays a dev-dependency.
///
/// ```
/// let batch_size = if probe::buggify("tiny batch") { 1 } else { 1000 };
/// assert_eq!(batch_size, 1000); // outside a test
/// ```
#[inline]
#[must_use]
#[doc(alias("failpoint", "fail_point"))]
pub fn buggify(site: &str) -> bool {
    HANDLER.get().is_some_and(|handler| (handler.buggify)(site))
}

/// An implementation of [`mark`] and [`buggify`], for Tribunal itself.
pub struct Handler {
    /// Records a label.
    pub mark: fn(&str),
    /// Decides one call of a site.
    pub buggify: fn(&str) -> bool,
}

/// Sets the process's handler, for Tribunal itself. Only the first call has an effect.
pub fn install(handler: Handler) {
    HANDLER.get_or_init(|| handler);
}
