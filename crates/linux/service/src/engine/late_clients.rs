//! Repeats a run whose clients have done more than load their programs during a shared start.
//!
//! A *shared start* is the boot of the machines, which sixteen cases share. A client that does its
//! work during that start, such as a short test, would run once but be counted in all sixteen
//! cases. That work cannot be undone, so the run is abandoned. It is repeated with *late clients*,
//! which start only once the case's own seed applies. The machines' start is still shared.
//!
//! The decision is made for each start separately, because a client may end early under some seeds
//! only. A *cold* run, which uses no snapshot, is abandoned and repeated in the same way, so the
//! result still depends on the case alone.

use super::processes::{Processes, ask, hash_bytes};
use crate::job::Job;
use crate::protocol::{Attempt, Course, Ran, Request, Shown};
use crate::scenario::starts;
use process_pool::Pool;
use process_pool::test_program::TestProgram;
use std::process::Stdio;
use std::time::Duration;

/// The real-time limit of the run in [`are_needed`], whose job has none.
const PROBE_DEADLINE: Duration = Duration::from_secs(600);

impl Processes {
    /// Sends a request to one of these fork servers, with late clients if its start needs them.
    ///
    /// # Errors
    /// If it cannot be served from a snapshot.
    pub(super) fn serve(&self, servers: &Pool, request: &Request) -> Result<Ran, String> {
        if !self.is_known_late(request) {
            let ran = ask(servers, request)?;
            if !ran.needs_late_clients {
                return Ok(ran);
            }
            self.memory().late_starts.extend(start_key(request));
        }

        let mut repeated = request.clone();
        repeated.attempt.has_late_clients = true;
        ask(servers, &repeated)
    }

    /// Returns whether a run with the same start has been abandoned. If so, the caller can skip the
    /// first attempt, which would be abandoned too.
    fn is_known_late(&self, request: &Request) -> bool {
        // Most tests have no such start, and need not hash the case.
        if self.memory().late_starts.is_empty() {
            return false;
        }
        start_key(request).is_some_and(|key| self.memory().late_starts.contains(&key))
    }
}

/// Returns whether a job that is to run in this process needs late clients. A process cannot repeat
/// a run, because tokio's statics keep its descriptors, so a fork server tries the case first.
pub(super) fn are_needed(job: &Job) -> Result<bool, String> {
    if !starts::of(&job.case).is_some_and(|start| start.only_loads) {
        return Ok(false);
    }

    let request = Request {
        case: job.case.clone(),
        course: job.course,
        attempt: Attempt { only_starts: true, ..Attempt::default() },
        deadline: PROBE_DEADLINE,
        detail: job.detail,
        snapshots: None,
        logs: false,
        shown: Shown::default(),
    };
    let is_solo = false;
    let program = TestProgram::own(&job.test.name);
    let servers =
        super::fork_servers(program, &job.test, job.test.preparation.resumes_at, is_solo)?;
    Ok(ask(&servers(Stdio::null), &request)?.needs_late_clients)
}

/// Hashes all that a shared start depends on: the case's prefix, and each client's number of calls.
fn start_key(request: &Request) -> Option<u64> {
    let case = &request.case;
    let prefix = starts::prefix(case)?;

    // A scheduled run ignores the case's calls, and gives each client the largest number of calls.
    // So the calls are not part of its key.
    let mut callers = Vec::from_iter(case.calls.iter().map(|call| call.client));
    callers.sort_unstable();
    let callers = (!matches!(request.course, Course::Scheduled(..))).then_some(callers);

    Some(hash_bytes(format!("{prefix:?} {callers:?}").as_bytes()))
}
