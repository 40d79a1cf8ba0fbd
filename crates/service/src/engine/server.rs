//! A fork server, which runs each case in a new process.

use super::protocol::{Attempt, Course, Detail, Opening, Ran, Reply, Request, Snapshots};
use super::{MAX_DEADLINES, REPORT_TIME};
use crate::scenario::ServiceCase;
use crate::trial::Body;
use crate::{NAME, Options, execution, options};
use explorer::Outcome;
use std::io;
use std::time::Duration;
use worker::Exit;
use worker::child::Host;
use worker::test_program::{Role, outputs};

/// A case's wall-clock time limit is `Limits::deadline` for each period of this length in which it
/// injects faults, measured in virtual time.
const VIRTUAL_TIME_PER_DEADLINE: Duration = Duration::from_secs(4);

/// A case, and how to run it.
#[derive(Clone)]
pub(crate) struct Job {
    pub(crate) case: ServiceCase,
    pub(crate) options: Options,
    pub(crate) course: Course,
    pub(crate) attempt: Attempt,
    pub(crate) detail: Detail,
    pub(crate) deadline: Option<Duration>,
    pub(crate) snapshots: Option<Snapshots>,
}

/// The connection to the engine. The newest process that has it serves the next request.
pub(crate) struct Server {
    host: Host,
    options: Options,
}

/// Reads cases from the parent process until it hangs up, and runs each in a forked process.
///
/// # Errors
/// If a process cannot be forked, or a result cannot be sent.
pub fn answer(body: Body<'_>) -> io::Result<()> {
    let server = Server { host: Role::ForkServer.connect()?, options: options::current() };
    execution::hide_outputs(outputs());
    match server.host.receive()? {
        None => return Ok(()),
        Some((Opening::Serve(disks, images), _)) => {
            execution::map_disks(disks)?;
            execution::import_images(images).map_err(io::Error::other)?;
        }
        Some((Opening::Prepare, _)) => {
            let declared = execution::declare(NAME, body, server.options, None, None);
            let (names, disks) = execution::export_disks();
            return server
                .host
                .send(&declared.map(|_| (names, execution::export_images())), &disks);
        }
    }
    // The host waits for this. Otherwise this process could buffer a request meant for a child.
    server.host.send(&(), &[])?;
    let answer_one = || {
        let (job, Request { logs, shown, .. }) = server.receive()?;
        if logs {
            execution::capture_logs();
        }
        server.send_result(execution::run(body, job, shown, Some(&server))).ok()
    };
    loop {
        let status = execution::fork_each(|| answer_one().is_some())?;
        if status.success() {
            return Ok(());
        }
        server.send(&Reply::Died(Box::new(Exit::from(status).outcome())))?;
    }
}

impl Server {
    /// Waits for the next valid request. Returns `None` once the engine has hung up.
    fn receive(&self) -> Option<(Job, Request)> {
        loop {
            let (request, _) = self.host.receive::<Request>().ok()??;
            match toml::from_str(&request.case) {
                Ok(case) => return Some((Job::new(case, self.options, &request), request)),
                Err(error) => {
                    let why = format!("the case cannot be read: {}", error.message());
                    self.send_result(Outcome::unknown(why).into()).ok()?;
                }
            }
        }
    }

    /// Waits for the next job of a snapshot. Returns `None` once the engine has hung up.
    pub(crate) fn next_job(&self) -> Option<Job> {
        self.receive().map(|(job, _)| job)
    }

    fn send_result(&self, ran: Ran) -> io::Result<()> {
        self.send(&Reply::Ran(Box::new(ran)))
    }

    pub(crate) fn send(&self, reply: &Reply) -> io::Result<()> {
        self.host.send(reply, &[])
    }
}

impl Job {
    fn new(case: ServiceCase, options: Options, request: &Request) -> Self {
        let Request { course, attempt, detail, snapshots, .. } = *request;
        // A long fault period needs more time, because more of the service's timers fire during it.
        // A scheduled case's length is not known yet. If it is too slow, it runs again as planned.
        let spans = match course {
            _ if attempt == Attempt::Patient => MAX_DEADLINES.into(),
            Course::Scheduled(..) => 1,
            _ => case.heal_at.as_secs() / VIRTUAL_TIME_PER_DEADLINE.as_secs(),
        };
        let deadline = request.deadline.saturating_mul(spans.clamp(1, MAX_DEADLINES.into()) as u32);
        // Allow extra time to collect stacks, because a timeout would make the failure look flaky.
        let extra = if detail == Detail::Sources { REPORT_TIME / 2 } else { Duration::ZERO };
        let deadline = Some(deadline.saturating_add(extra));
        Self { case, options, course, attempt, detail, deadline, snapshots }
    }
}
