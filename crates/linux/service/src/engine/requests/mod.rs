//! The engine's part in a test of `[requests]` or of a journey.
//!
//! A run of such a test only logs what each command returns. Its verdict takes further runs.
//!
//! - `judging`: the interface to the judge, which is in the crate `system`
//! - `serial`: makes the runs that the judge asks for, and applies its ruling
//! - `naming`: gives a failure its signature
//! - `contrast`: finds the statements that its trace must show
//!
//! Three parts are below the engine, because a case's own process needs them: `recording` holds a
//! journey, `scenario::scenes` says where in it a case is, and the driver keeps the log.

mod contrast;
pub mod judging;
mod naming;
mod serial;
