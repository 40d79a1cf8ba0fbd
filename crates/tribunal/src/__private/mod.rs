//! What the expansion of `#[tribunal::test]` calls. Any release may change these names.

#[cfg(feature = "service-tests")]
mod attribute;
#[cfg(feature = "service-tests")]
mod plain;
#[cfg(feature = "service-tests")]
mod service;
#[cfg(feature = "stores")]
mod store;

#[cfg(feature = "stores")]
pub use self::store::run_sweep;
pub use test_runner::conclude;
#[cfg(feature = "service-tests")]
pub use {
    self::attribute::Attribute,
    self::plain::{run_function, should_panic},
    self::service::run_trial,
    ::service::{BodyKind, DiskModel, RuntimeBuilder},
    world::parts::{NO_SERVICE_KIND, is_service_kind},
};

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
        conclude(run_sweep(name, manifest.as_ref(), &function()));
    }
}
