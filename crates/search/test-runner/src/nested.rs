//! Keeps Tribunal's own kinds of tests out of `tribunal test -- COMMAND`.
//!
//! As cargo's runner, that command simulates every test of a package. A test that runs a search
//! cannot do so inside a simulation, and nothing in a list of tests marks it. So it declines as
//! soon as it starts, and the command line then runs it natively.

/// The environment variable that a simulated command has.
pub const SIMULATED: &str = "TRIBUNAL_SIMULATED";
/// The line with which a test declines. Other releases must recognize it, so it cannot change.
pub const DECLINED: &str = "this test runs its own simulations, so it cannot run inside one";

/// Ends this process if it is a simulated command.
pub(crate) fn decline_if_simulated() {
    if std::env::var_os(SIMULATED).is_some() {
        crate::watch::print(DECLINED);
        std::process::exit(1);
    }
}
