//! What `#[tribunal::test]` calls for a function without arguments.

#[cfg(feature = "service-tests")]
mod function;

#[cfg(feature = "service-tests")]
pub use function::{options, report, should_panic, test};
#[cfg(feature = "service-tests")]
pub use service::RuntimeBuilder;

/// The return type of a test without options, which decides what kind of test that is.
#[diagnostic::on_unimplemented(
    message = "a `#[tribunal::test]` cannot return `{Self}`",
    note = "return `()`, a `Result` or a `Verdict` (feature `service-tests`), or a `Sweep` \
            (feature `stores`)"
)]
pub trait Returned: Sized {
    /// Runs the test `name` of the package at `manifest`, and panics if it fails.
    #[track_caller]
    fn test(name: &'static str, manifest: &'static str, function: fn() -> Self);
}

#[cfg(feature = "stores")]
impl Returned for crate::store::Sweep {
    fn test(name: &'static str, manifest: &'static str, function: fn() -> Self) {
        crate::store::test(name, manifest, function());
    }
}
