//! Generates cases, runs and checks them, and shrinks failures into files that can be replayed.
//!
//! Implement [`Scenario`] to say what to try and what must hold. [`explore`] searches it within a
//! [`Budget`], and returns a [`Report`]. A failure is shrunk to a [`Counterexample`].
//!
//! Tests use this crate through `tribunal`, whose own `explore` also replays, shrinks and saves
//! their cases.

// Source layout. Each layer imports only those listed before it. The public API forces exceptions
// in `case/protocol.rs` and `generate/mod.rs`.
//
// - `run`: the types that describe one run, such as its scenario, its options and its result
// - `case`: cases with their types erased, their files, and the `Simulator` that runs them
// - `generate`: cases from a seed or from a fuzzer's bytes
// - `strategies`: strategies that propose the next case
// - `shrink`: smaller cases with the same signature
// - `search`: runs seeds: one, many on all cores, or shards on several machines
// - `report`: presents results to people: counterexamples, traces and explanations
// - `triage`: runs a failure again, to shrink, explain, replay or refit it
// - `any`: all of the above behind one object-safe trait
// - `page`: the data of a run's HTML page
// - `subject`: what a test runner and the commands need from a protocol, a service or a store
// - `engines`: `heap`, `madsim` and `real`, which run a typed case
// - `erasure`: connects the erased scenario of `case` to the user's scenario and the engines
//
// Only `run`, `engines` and `erasure` are generic over the node type. So a new protocol compiles
// its own world and checks, but no second generator, shrinker or parser.

#[cfg(all(feature = "real", not(unix)))]
compile_error!("the feature `real` needs a Unix system: it controls processes with signals");

pub mod any;
mod case;
pub mod engines;
mod erasure;
pub mod generate;
pub mod page;
mod report;
mod run;
pub mod search;
pub mod shrink;
pub mod strategies;
pub mod subject;
mod triage;

pub use any::{AnyScenario, Counterexample, Drift, Replay, Replayed};
pub use checkers::{Anomaly, Verdict};
pub use generate::CaseOptions;
pub use measure::{Metric, Sample, Unit};
pub use planted::Planted;
pub use repro::{ReproError, Status};
pub use run::pending::Pending;
pub use scenario::{CaseFor, ConfigOf, Expected, OpOf, Run, Scenario, Shape};
pub use search::{Broken, Budget, Finding, Progress, Report, SeedToken, explore};
pub use strategies::Strategy;

/// For `#[serde(crate = …)]` in crates that depend on Tribunal alone.
pub use serde;

// The parts from which the command line and other engines are built.
pub use {
    any::Rerun,
    case::{engine, repro, simulator},
    engine::Engine,
    engines::heap::{Outcome, Record, judge, judge_recorded},
    generate::{case_of_bytes, case_of_seed},
    look::Seen,
    report::{trace, why},
    repro::Repro,
    run::{look, measure, planted, scenario},
    search::{Exceptions, Shard, Share, campaign_of, explore_shard, explore_while, merge, seed_of},
    shrink::{Effort, Shrunk, shrink},
    strategies::Swept,
    why::Why,
};

// For Tribunal's other crates.
pub use {
    case::value::Data,
    checkers::{field, message::Field},
    generate::seeds::{batch_of, first_batch, is_scheduled},
    html_report::printable,
    report::{counterexample, invocation, output, unclaimed, verbosity},
    run::{abandon, catalog_entry::CatalogEntry, focus::Focus, logs, signature, term::Term},
    triage::drafts::{self, Drafts},
};
