//! The worker's side: one case after the other, each on a madsim runtime of its own.
//!
//! - `run`: one case, from the first event to the verdict
//! - `stage`: all that a run has in common, and what nodes do to it
//! - what is faked: `port` (frames and alarms of a machine), `post` (the way between two), `medium`
//!   (a disk), and a machine's clocks
//! - `streams`: madsim's own TCP, in place of ours
//! - who stands on it: `life` (a node, by the shell's server) and `clients`
//! - what goes wrong: `adversary`
//! - `scene`: what judges see

mod adversary;
mod clients;
mod life;
mod medium;
mod observer;
mod port;
mod post;
mod run;
mod scene;
mod stage;
mod streams;
#[cfg(test)]
mod tests;

pub use port::Wire;
pub use run::{carry, serve};

use crate::request::{Request, WORKER};
use explorer::{CaseFor, Outcome, Record, Scenario};
use std::io::{self, BufRead as _, Read as _};
use worker::Answer;
use worker::child::{Host, exit_with_host};
use worker::protocol::MAX_LINE;

/// Answers cases until the input ends.
///
/// # Errors
/// When the input or the output fails, or a line is no request.
pub fn main(scenarios: &Scenarios) -> io::Result<()> {
    let mut host = Host::connect(WORKER)?;
    exit_with_host(|| ());
    let mut input = io::stdin().lock();
    let mut line = String::new();
    loop {
        line.clear();
        if input.by_ref().take(MAX_LINE as u64).read_line(&mut line)? == 0 {
            return Ok(());
        }
        let (outcome, record) = scenarios.judge(&serde_json::from_str(&line)?);
        host.send(&Answer { outcome, record })?;
    }
}

/// The scenarios that a worker can run.
#[derive(Default)]
pub struct Scenarios(Vec<(String, Runner)>);

type Runner = Box<dyn Fn(&Request) -> (Outcome, Record)>;

impl Scenarios {
    /// Adds a scenario.
    pub fn add<S: Scenario>(&mut self, scenario: S) {
        let name = scenario.name();
        let run = move |it: &Request| judge_text(&scenario, &it.case, it.streams, it.recording);
        self.0.push((name, Box::new(run)));
    }

    fn judge(&self, request: &Request) -> (Outcome, Record) {
        match self.0.iter().find(|(name, _)| *name == request.scenario) {
            Some((_, run)) => run(request),
            None => no_case(format!("no scenario {:?}", request.scenario)),
        }
    }
}

fn judge_text<S: Scenario>(
    scenario: &S,
    case: &str,
    streams: bool,
    recording: bool,
) -> (Outcome, Record) {
    let case: CaseFor<S> = match toml::from_str(case) {
        Ok(case) => case,
        Err(error) => return no_case(error.to_string()),
    };
    match case.check() {
        Ok(()) => run::run(scenario, &case, streams, recording),
        Err(reason) => no_case(reason),
    }
}

fn no_case(reason: String) -> (Outcome, Record) {
    (Outcome::violated("engine", "no such case", reason), Record::default())
}
