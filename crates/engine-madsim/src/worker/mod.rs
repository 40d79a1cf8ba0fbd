//! The worker process: it runs cases one at a time, each on a fresh madsim runtime.

#[cfg(test)]
mod tests;

pub use explorer::simulated::{Wire, carry, serve};

use crate::request::{Request, WORKER};
use explorer::{AnyScenario, Outcome, Record, simulated};
use std::io::{self, BufRead as _, Read as _};
use worker::Answer;
use worker::child::{Host, exit_with_host};
use worker::protocol::MAX_LINE;

/// Runs cases of these scenarios until the input ends.
///
/// # Errors
/// If the input or the output fails, or a line is not a request.
pub fn main(scenarios: &[Box<dyn AnyScenario>]) -> io::Result<()> {
    let mut host = Host::connect(WORKER)?;
    exit_with_host(std::process::exit);
    let mut input = io::stdin().lock();
    let mut line = String::new();
    loop {
        line.clear();
        if input.by_ref().take(MAX_LINE as u64).read_line(&mut line)? == 0 {
            return Ok(());
        }
        let Request { scenario: name, case, streams, recording } = serde_json::from_str(&line)?;
        let (outcome, record) = match scenarios.iter().find(|scenario| scenario.name() == name) {
            Some(scenario) => simulated::judge(&**scenario, &case, streams, recording),
            None => (Outcome::unknown(format!("no scenario {name:?}")), Record::default()),
        };
        host.send(&Answer { outcome, record })?;
    }
}
