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
use kernel::Image;
use process_pool::Exit;
use process_pool::test_program::Role;
use protocol::{Reply, Request, StepResult};
use std::io;

/// Answers the test's requests, each in a new process, until the test hangs up.
///
/// # Errors
/// If a process cannot be forked, or a result cannot be sent.
pub fn serve(sweep: &Sweep) -> io::Result<()> {
    let host = Role::ForkServer.connect()?;
    let answer = || {
        let (request, image) = host.receive()?.ok_or(io::ErrorKind::UnexpectedEof)?;
        let image = Image::decode(&image).and_then(|mut images| images.pop());
        let (reply, images) = run(sweep, &request, &image.ok_or(io::ErrorKind::InvalidData)?);
        host.send(&reply, &Image::encode(&images))
    };
    loop {
        let status = kernel::fork_each(|| answer().is_ok())?;
        if status.success() {
            return Ok(());
        }
        let outcome = match Exit::from(status) {
            Exit::Crashed(signal) => StepResult::Killed(signal.to_owned()),
            exit => StepResult::Unknown(format!("the store's process {exit}")),
        };
        host.send(&Reply::only(outcome), &Image::encode(&[]))?;
    }
}

/// Simulates one process of the store in this process, and returns the images that it can leave.
pub(crate) fn run(sweep: &Sweep, request: &Request, image: &Image) -> (Reply, Vec<Image>) {
    match record::record(sweep, request, image) {
        Ok(recording) => ends::reply(request, &recording),
        Err(halt) => (Reply::only(StepResult::Unknown(halt.to_string())), Vec::new()),
    }
}
