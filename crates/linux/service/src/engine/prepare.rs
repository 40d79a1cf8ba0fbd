//! Prepares a test's disks: runs the setup steps whose files every case starts from.
//!
//! The steps run in a helper process, a new instance of the test's own program, and only their
//! results and the disks come back. They leave no other state behind, so the runs that follow are
//! the same whether the disks are new or come from a cache.

use super::Limits;
use crate::execution;
use crate::protocol::{Opening, Prepared};
use process_pool::test_program::{Role, TestProgram};
use serde::de::DeserializeOwned;
use std::process::Stdio;
use std::time::Duration;

/// The longest wait for the helper, which has a deadline of its own.
const SETUP_TIME: Duration = Duration::from_secs(24 * 60 * 60);

/// Runs the steps that prepare a test's disks, and returns their results and the encoded disks.
///
/// # Errors
/// If a step fails, or the helper ends without a reply.
pub fn prepare(name: &str, limits: Option<&Limits>) -> Result<(Prepared, Vec<u8>), String> {
    let opening = Opening::Prepare {
        name: name.to_owned(),
        images: execution::export_images(),
        deadline: limits.map(|limits| limits.deadline),
        strace: limits.and_then(|limits| limits.strace.clone()),
    };
    ask_helper(name, &opening)
}

/// Records a journey in a helper too, for a process that runs one case and has no first run.
pub(super) fn record(name: &str, resumes_at: Option<u64>) -> Result<(), String> {
    let stored = execution::store_disks().map_err(|error| error.to_string())?;
    let disks = stored.as_ref().map(|(names, path, _)| (names.clone(), path.clone()));
    let images = execution::export_images();

    let opening = Opening::Record { name: name.to_owned(), disks, images, resumes_at };
    let ((), bytes) = ask_helper(name, &opening)?;
    crate::recording::import(&bytes).map_err(|error| error.to_string())
}

/// Returns the answer of a new helper, and its attachment.
fn ask_helper<T: DeserializeOwned>(name: &str, opening: &Opening) -> Result<(T, Vec<u8>), String> {
    let run_helper = || {
        let mut helper = TestProgram::own(name).start(Role::ForkServer, |command| {
            execution::disable_aslr(command.stderr(Stdio::inherit()))
        })?;
        helper.send(opening, &[])?;
        helper.receive::<Result<T, String>>(SETUP_TIME)
    };

    // The outer error is a failure of the helper, and the inner one a failure of a step.
    let (answer, bytes) = run_helper().map_err(|exit| format!("the setup's process {exit}"))?;
    Ok((answer?, bytes))
}
