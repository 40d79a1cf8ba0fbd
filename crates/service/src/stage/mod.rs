//! One run of one case, over the simulated kernel.
//!
//! - `run`: from the first event to the verdict
//! - `state`: all that a run has in common; its machines, and what is noted
//! - `adversary`: what each fault does, and the heal that ends them all
//! - `clients`: who asks, and the history
//! - `attempts`: retries and duplicates of a request
//! - `logs`: the service's own `tracing` events
//! - `brief`: a trace that people can read

mod adversary;
mod attempts;
mod brief;
mod clients;
mod logs;
mod run;
mod state;

pub(crate) use logs::capture_logs;
pub(crate) use run::{declare, run};
pub(crate) use state::Stage;

use std::future::Future;

/// Runs something as the whole of a thread, on the runtime that most services have.
fn block_on<T>(run: impl Future<Output = T>) -> T {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    match runtime {
        Ok(runtime) => runtime.block_on(run),
        Err(error) => panic!("no runtime: {error}"),
    }
}
