//! The object-safe interface to a scenario, which the command line, the registry and the fuzzer
//! use.

mod interface;
mod methods;

#[doc(hidden)]
pub use crate::report::counterexample::Counterexample as Exhibit;
pub use crate::report::counterexample::{Counterexample, Rerun};
pub use crate::report::replayed::{Replay, Replayed};
pub use interface::{AnyScenario, On};
#[doc(hidden)]
pub use methods::boxed;
pub use methods::exhibit;

/// Whether this build compiles scenarios for the heap engine alone.
#[doc(hidden)]
pub const ONLY_HEAP: bool = !cfg!(any(feature = "real", madsim));
