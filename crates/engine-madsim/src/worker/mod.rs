//! The worker process: it runs cases one at a time, each on a fresh madsim runtime.

#[cfg(test)]
mod tests;

pub use explorer::engines::madsim::{Wire, carry, serve};

use crate::request::{Request, WORKER};
use explorer::{AnyScenario, Outcome, Record, engines};
use process_pool::Answer;
use process_pool::child::{Host, on_hangup};
use std::io;

/// Runs cases of these scenarios until the input ends.
///
/// # Errors
/// If the input or the output fails, or a line is not a request.
pub fn main(scenarios: &[Box<dyn AnyScenario>]) -> io::Result<()> {
    let host = Host::connect(WORKER)?;
    on_hangup(|| std::process::exit(1));
    while let Some((Request { scenario: name, case, streams, recording }, _)) = host.receive()? {
        let (outcome, record) = match scenarios.iter().find(|scenario| scenario.name() == name) {
            Some(scenario) => engines::madsim::judge(&**scenario, &case, streams, recording),
            None => (Outcome::unknown(format!("no scenario {name:?}")), Record::default()),
        };
        host.send(&Answer { outcome, record }, &[])?;
    }
    Ok(())
}
