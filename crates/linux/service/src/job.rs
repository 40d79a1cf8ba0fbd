//! Defines a job, which is a case as a fork server receives it, and the server's connection to the
//! engine.

use crate::protocol::{Attempt, Course, Detail, Patience, Ran, Reply, Request, Snapshots};
use crate::scenario::ServiceCase;
use crate::test::Test;
use process_pool::child::Host;
use std::io;
use std::sync::Arc;
use std::time::Duration;

/// How long a case's process may take after its deadline, to collect stacks or source lines.
pub(crate) const REPORT_TIME: Duration = Duration::from_secs(60);
/// The maximum time limit of a case, as a multiple of the deadline.
pub(crate) const MAX_DEADLINES: u32 = 10;
/// A case's wall-clock time limit is `Limits::deadline` for each period of this length in which it
/// injects faults, measured in virtual time.
const VIRTUAL_TIME_PER_DEADLINE: Duration = Duration::from_secs(4);

/// A case, and how to run it.
#[derive(Clone)]
pub(crate) struct Job {
    pub(crate) case: ServiceCase,
    pub(crate) test: Arc<Test>,
    /// Whether the run follows the case, or a scheduler chooses its calls and faults.
    pub(crate) course: Course,
    /// How the run differs from the case's first, if it is a rerun.
    pub(crate) attempt: Attempt,
    /// How much of its trace the run returns.
    pub(crate) detail: Detail,
    /// The limit on real time, or `None` under a debugger.
    pub(crate) deadline: Option<Duration>,
    /// The snapshots that the run may start from and should leave.
    pub(crate) snapshots: Option<Snapshots>,
}

/// The connection to the engine. A fork server, its snapshots and the cases' processes inherit it,
/// and the newest of them that is alive serves the next request.
pub(crate) struct Server {
    pub(crate) host: Host,
    pub(crate) test: Arc<Test>,
}

impl Server {
    /// Waits for the next request. Returns `None` once the engine has hung up.
    pub(crate) fn receive(&self) -> Option<(Job, Request)> {
        // A broken connection counts as a hang-up.
        let (request, _) = self.host.receive::<Request>().ok()??;
        Some((Job::new(self.test.clone(), &request), request))
    }

    /// Waits for the next job of a snapshot. Returns `None` once the engine has hung up.
    pub(crate) fn next_job(&self) -> Option<Job> {
        self.receive().map(|(job, _)| job)
    }

    pub(crate) fn send_result(&self, ran: Ran) -> io::Result<()> {
        self.send(&Reply::Ran(Box::new(ran)))
    }

    pub(crate) fn send(&self, reply: &Reply) -> io::Result<()> {
        self.host.send(reply, &[])
    }
}

impl Job {
    /// Creates the job for a request, with a time limit that suits its case.
    fn new(test: Arc<Test>, request: &Request) -> Self {
        let Request { course, detail, snapshots, .. } = *request;
        let case = request.case.clone();
        let attempt = request.attempt.clone();

        let multiplier = if attempt.patience != Patience::None {
            // A rerun with other waits may cover minutes of virtual time.
            MAX_DEADLINES.into()
        } else if let Course::Scheduled(..) = course {
            // The scheduler decides the case's length during the run. If that run times out, the
            // case runs again as a planned one.
            1
        } else {
            // More of the service's timers fire during a long fault period.
            case.heal_at.as_secs() / VIRTUAL_TIME_PER_DEADLINE.as_secs()
        };
        let multiplier = multiplier.clamp(1, MAX_DEADLINES.into()) as u32;
        let deadline = request.deadline.saturating_mul(multiplier);

        // Allow extra time to collect stacks, because a timeout would make the failure look flaky.
        let extra = if detail == Detail::Sources { REPORT_TIME / 2 } else { Duration::ZERO };
        let deadline = Some(deadline.saturating_add(extra));
        Self { case, test, course, attempt, detail, deadline, snapshots }
    }
}
