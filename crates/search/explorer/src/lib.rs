//! Generates cases, runs and checks them, and shrinks failures into files that can be replayed.
//!
//! Implement [`Scenario`] to say what to try and what must hold. [`explore`] runs a campaign and
//! returns a [`Report`]. [`AnyScenario`] shrinks a finding to a [`Counterexample`], which [`repro`]
//! saves.
//!
//! # Source layout
//!
//! Each layer imports only those listed before it. The public API forces exceptions in four files:
//! `run/engine.rs`, `case/erased.rs`, `generate/mod.rs` and `campaign/shard.rs`.
//!
//! | layer | contents |
//! |---|---|
//! | `run` | the terms of one run: [`scenario`], [`planted`], [`measure`], [`engine`] |
//! | `case` | cases with their types erased, their runner, their TOML text, [`repro`] files |
//! | [`generate`] | cases from a seed or from a fuzzer's bytes |
//! | [`search`] | strategies that propose the next case |
//! | [`mod@shrink`] | smaller cases with the same signature |
//! | [`campaign`] | runs seeds: one, many on all cores, or shards on several machines |
//! | `report` | presents results to people: counterexamples, [`story`], [`why`] |
//! | `triage` | runs a failure again, to shrink, explain, replay or refit it |
//! | [`any`] | all of the above behind one object-safe trait |
//! | [`page`] | the data of a run's HTML page |
//! | `subject` | what a test runner and the commands need from a protocol, a service or a store |
//! | [`engines`] | `heap`, `madsim` and `real`, which run a typed case |
//! | `erasure` | connects the erased scenario of `case` to the user's scenario and the engines |
//!
//! Only `run`, `engines` and `erasure` are generic over the node type. So a new protocol compiles
//! its own world and checks, but no second generator, shrinker or parser.

#[cfg(all(feature = "real", not(unix)))]
compile_error!("the feature `real` needs a Unix system: it controls processes with signals");

pub mod any;
pub mod campaign;
mod case;
pub mod engines;
mod erasure;
pub mod generate;
pub mod page;
mod report;
mod run;
pub mod search;
pub mod shrink;
#[doc(hidden)]
pub mod subject;
mod triage;

pub use case::repro;
#[doc(hidden)]
pub use case::value::Data;
#[doc(hidden)]
pub use html_report::printable;
#[doc(hidden)]
pub use report::verbosity;
#[doc(hidden)]
pub use report::{invocation, json, output, unclaimed};
pub use report::{story, why};
#[doc(hidden)]
pub use run::{abandon, focus::Focus, logs, signature, term::Term};
pub use run::{engine, look, measure, planted, scenario};
#[doc(hidden)]
pub use triage::drafts::{self, Drafts};

/// For `#[serde(crate = …)]` in crates that depend on Tribunal alone.
pub use serde;

pub use any::{AnyScenario, Counterexample, Replay, Replayed, Rerun};
pub use campaign::{
    Broken, Budget, Finding, Progress, Report, SeedToken, Shard, Share, campaign_of, explore,
    explore_shard, explore_while, merge, seed_of,
};
pub use checkers::{Anomaly, Verdict};
pub use engine::Engine;
pub use engines::heap::{Outcome, Record, judge, judge_recorded};
#[doc(hidden)]
pub use generate::seeds::{batch_of, first_batch, is_scheduled};
pub use generate::{CaseOptions, case_of_bytes, case_of_seed};
pub use look::Seen;
pub use measure::{Metric, Sample, Unit};
pub use planted::Planted;
pub use repro::{Repro, ReproError, Status};
pub use run::pending::Pending;
pub use scenario::{CaseFor, ConfigOf, Expected, OpOf, Run, Scenario, Shape};
pub use search::{Strategy, Swept};
pub use shrink::{Effort, Shrunk, shrink};
pub use why::Why;

// Earlier names.
pub use engines::heap as judge;
#[cfg(all(feature = "madsim", madsim))]
#[doc(hidden)]
pub use engines::madsim as simulated;
#[cfg(all(feature = "real", unix, not(madsim)))]
pub use engines::real;
#[doc(hidden)]
pub use {CaseOptions as Narrow, Counterexample as Exhibit};
