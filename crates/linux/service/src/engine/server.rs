//! The role of a fork server, which runs each case in a new process.
//!
//! The engine, its *host*, first sends an [`Opening`]. That either starts a series of cases, or
//! asks for a single task: to prepare the test's disks, or to record its journey.

use crate::execution;
use crate::job::Server;
use crate::protocol::{Opening, Prepared, Reply, Request};
use crate::recording;
use crate::test::{Preparation, Test, WorkloadKind};
use crate::trial::{Body, Trial};
use process_pool::Exit;
use process_pool::child::on_hangup;
use process_pool::test_program::{Role, outputs};
use std::io;
use std::sync::Arc;

/// Reads cases from the parent process until it hangs up, and runs each in a forked process.
///
/// # Errors
/// If a process cannot be forked, or a result cannot be sent.
pub fn answer(test: &Test, body: Body<'_>) -> io::Result<()> {
    let body: execution::Body<'_> = &|shared| body(Trial::on(shared));
    let host = Role::ForkServer.connect()?;
    execution::hide_outputs(outputs());

    let opening = host.receive()?;

    // A task runs in this process and may take minutes, so it must end if the host goes away. For
    // cases, `fork_each` watches the host.
    if matches!(opening, Some((Opening::Record { .. } | Opening::Prepare { .. }, _))) {
        on_hangup(|| execution::exit(1));
    }

    let test = match opening {
        None => return Ok(()),
        Some((Opening::Serve(disks, images, resumes_at), attachment)) => {
            recording::import(&attachment)?;
            execution::map_disks(disks)?;
            execution::import_images(images).map_err(io::Error::other)?;
            Arc::new(test.resuming(resumes_at))
        }
        Some((Opening::Record { disks, images, resumes_at }, _)) => {
            execution::map_disks(disks)?;
            execution::import_images(images).map_err(io::Error::other)?;
            let declared = execution::declare(body, test.resuming(resumes_at), None, None);
            return host.send(&declared.map(drop), &recording::export());
        }
        Some((Opening::Prepare { images, deadline, strace, values }, _)) => {
            execution::import_images(images).map_err(io::Error::other)?;
            let only_prepares = matches!(test.workload, WorkloadKind::Programs(_));
            let preparation =
                Preparation { only_prepares, prepared_values: values, resumes_at: None };
            let test = Test { preparation, ..test.clone() };
            let declared = execution::declare(body, test, deadline, strace.as_deref());

            let (names, disks) = execution::export_disks();
            let images = execution::export_images();
            let prepared = declared.map(|declared| Prepared {
                names,
                images,
                run: declared.first_run,
                hashes: execution::disk_hashes().into_iter().map(|(_, hash)| hash).collect(),
                varied: if only_prepares { declared.varied } else { Vec::new() },
                unvaried: Vec::new(),
            });
            return host.send(&prepared, &disks);
        }
    };
    let server = Server { host, test };

    // The host sends no request before this confirmation. Otherwise this process could buffer a
    // request that is meant for a child.
    server.host.send(&(), &[])?;

    // This runs in each forked child. `None` means that the host can no longer be reached.
    let answer_one = || {
        let (job, Request { logs, shown, .. }) = server.receive()?;
        if logs {
            execution::capture_logs();
        }
        server.send_result(execution::run(body, job, shown, Some(&server))).ok()
    };

    // A child that dies cannot reply, so this process reports its death and goes on.
    loop {
        let status = execution::fork_each(|| answer_one().is_some())?;
        if status.success() {
            return Ok(());
        }
        server.send(&match execution::snapshot_stall(status) {
            Some(cause) => Reply::NoSnapshot(cause.to_owned()),
            None => Reply::Died(Box::new(Exit::from(status).outcome())),
        })?;
    }
}
