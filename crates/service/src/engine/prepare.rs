//! Prepares a test's disks in a process of its own. The runs that follow are then the same whether
//! the disks are new or come from a cache.

use super::Limits;
use crate::execution;
use crate::protocol::{Opening, Prepared};
use std::process::Stdio;
use std::time::Duration;
use worker::test_program::{Role, TestProgram};

/// The longest wait for that process, which has a deadline of its own.
const SETUP_TIME: Duration = Duration::from_secs(24 * 60 * 60);

/// Runs the steps that prepare a test's disks, and returns their results and the encoded disks.
///
/// # Errors
/// If a step fails.
pub fn prepare(name: &str, limits: Option<&Limits>) -> Result<(Prepared, Vec<u8>), String> {
    let test = TestProgram::own(name);
    let ask = || {
        let mut helper = test
            .start(Role::ForkServer, |it| execution::disable_aslr(it.stderr(Stdio::inherit())))?;
        let (deadline, strace) =
            (limits.map(|it| it.deadline), limits.and_then(|it| it.strace.clone()));
        let (name, images) = (name.to_owned(), execution::export_images());
        helper.send(&Opening::Prepare { name, images, deadline, strace }, &[])?;
        helper.receive::<Result<_, String>>(SETUP_TIME)
    };
    let (prepared, disks) = ask().map_err(|exit| format!("the setup's process {exit}"))?;
    Ok((prepared?, disks))
}
