//! Runs one process of a store, in a child of the fork server.
//!
//! - `record`: simulates the process, and takes snapshots of its disk
//! - `ends`: derives from these the images that the test has asked for

pub(crate) mod case;
mod ends;
pub(crate) mod protocol;
mod record;
mod values;

use crate::Sweep;
use protocol::{Reply, Request, StepResult};
use std::io;
use std::os::fd::AsFd as _;
use std::os::unix::net::UnixStream;

/// The signals that a program brings upon itself. Any other comes from outside.
const FAULT_SIGNALS: [&str; 5] = ["SIGSEGV", "SIGBUS", "SIGILL", "SIGFPE", "SIGABRT"];

/// Answers the requests on standard input, each in a new process, until the test hangs up.
pub(crate) fn serve(sweep: &Sweep) -> io::Result<()> {
    let test = &UnixStream::from(io::stdin().as_fd().try_clone_to_owned()?);
    loop {
        let status = kernel::fork_each(|| answer(sweep, test).is_ok())?;
        if status.success() {
            return Ok(());
        }
        let status = status.to_string();
        let outcome = match FAULT_SIGNALS.iter().find(|signal| status.contains(*signal)) {
            Some(signal) => StepResult::Killed((*signal).to_owned()),
            None => StepResult::Unknown(format!("the store's process died ({status})")),
        };
        protocol::send(test, &Reply::only(outcome), &[])?;
    }
}

fn answer(sweep: &Sweep, test: &UnixStream) -> io::Result<()> {
    let (request, images) = protocol::receive::<Request>(test)?;
    let image = images.first().ok_or(io::ErrorKind::InvalidData)?;
    match record::record(sweep, &request, image) {
        Ok(recording) => {
            let (reply, images) = ends::reply(&request, &recording);
            protocol::send(test, &reply, &images)
        }
        Err(halt) => protocol::send(test, &Reply::only(StepResult::Unknown(halt.to_string())), &[]),
    }
}
