//! The engines, which run a scenario's cases.

pub mod heap;
#[cfg(all(feature = "madsim", madsim))]
#[doc(hidden)]
pub mod madsim;
#[cfg(all(feature = "real", unix, not(madsim)))]
pub mod real;
