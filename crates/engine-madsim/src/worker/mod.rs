//! The worker process: it runs cases one at a time, each on a fresh madsim runtime.
//!
//! - `sim`: the state of a run, built on `world`'s `Environment`, with `port` and `files`
//! - `wire`, `frames`, `disk`: the shell's transport, clock and disk, simulated
//! - `tcp`: madsim's own TCP, as an alternative transport
//! - `process`, `observer`, `clients`: the shell's servers and clients, as madsim tasks
//! - `adversary`, `scene`: the interfaces for faults and for checks
//! - `run`: the event loop and the verdict

mod adversary;
mod clients;
mod disk;
mod files;
mod frames;
mod observer;
mod port;
mod process;
mod run;
mod scene;
mod sim;
mod tcp;
#[cfg(test)]
mod tests;
mod wire;

pub use run::{carry, serve};
pub use wire::Wire;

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
