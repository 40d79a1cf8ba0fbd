//! Runs an ordinary test function under many seeds.

use super::Returned;
use super::attribute::Attribute;
use super::service::run_trial;
use explorer::Verdict;
use process_pool::test_program::libtest_name;
use service::{BodyKind, Judgement, Trial};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::process::ExitCode;

/// Runs a function as a test, and returns its report.
///
/// # Errors
/// The report, if the test cannot run or its verdict is not the expected one.
pub fn run_function<T: Judgement>(
    attribute: &Attribute,
    function: impl FnOnce() -> T + Copy + Send + Sync + 'static,
) -> Result<String, String> {
    run_trial(attribute, |trial: Trial| async move {
        let name = libtest_name(attribute.name);
        service::trial::run_function(&trial, name, move || function().verdict()).await
    })
}

/// Checks that a function panics, with a message that contains `expected`.
pub fn should_panic<T>(expected: &str, function: impl FnOnce() -> T) -> Verdict {
    let Err(payload) = catch_unwind(AssertUnwindSafe(function)) else {
        return Verdict::violated("test", "no panic", "the test should panic, but it returned");
    };

    let message = payload.downcast_ref::<String>().map(String::as_str);
    let message = message.or(payload.downcast_ref::<&str>().copied()).unwrap_or_default();
    if message.contains(expected) {
        return Verdict::Holds;
    }
    let text = format!("the test should panic with {expected:?}, but its message is {message:?}");
    Verdict::violated("test", "other panic", text)
}

/// Runs a test with the settings of an attribute that has no options.
#[track_caller]
fn test_by_default<T: Judgement + 'static>(
    name: &'static str,
    manifest: &'static str,
    function: fn() -> T,
) {
    let attribute = Attribute { calls: Some(1), ..Attribute::new(name, manifest, BodyKind::Plain) };
    test_runner::conclude(run_function(&attribute, function));
}

impl<T: Judgement + 'static, E: std::fmt::Debug + 'static> Returned for Result<T, E> {
    fn test(name: &'static str, manifest: &'static str, function: fn() -> Self) {
        test_by_default(name, manifest, function);
    }
}

impl Returned for Verdict {
    fn test(name: &'static str, manifest: &'static str, function: fn() -> Self) {
        test_by_default(name, manifest, function);
    }
}

impl Returned for ExitCode {
    fn test(name: &'static str, manifest: &'static str, function: fn() -> Self) {
        test_by_default(name, manifest, function);
    }
}
