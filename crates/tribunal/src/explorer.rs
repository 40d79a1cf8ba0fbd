//! The search of a protocol: what to try, for how long, and what it has found.
//!
//! A [`Scenario`] says what to try and what must hold, and its [`Shape`] sets the size of the
//! cases. Pass it to [`explore`](crate::explore()) with a [`Budget`]. The
//! [`prelude`](crate::prelude) has a complete test.

pub use ::explorer::{
    AnyScenario, Broken, Budget, CaseFor, CaseOptions, ConfigOf, Counterexample, Expected, Finding,
    Metric, OpOf, Pending, Planted, Progress, Report, ReproError, Run, Sample, Scenario, SeedToken,
    Shape, Strategy, Swept, Unit, explore, search::Tally,
};
