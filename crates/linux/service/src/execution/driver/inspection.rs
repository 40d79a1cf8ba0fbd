//! Stops a case at some moment, and runs the user's command there, as `tribunal exec` does.
//!
//! The user wants to see the system as it was at that moment, but a command such as `psql` needs
//! servers that still run. So an *inspection* stops only the sources of change: it cancels the
//! remaining faults and calls, pauses the clients, and briefly holds the open connections. It also
//! heals the network, so that the command can reach other machines.

use super::Driver;
use crate::execution::state::agenda::Due;
use crate::execution::state::driven::Inspection;
use crate::execution::state::{SharedRun, State};
use explorer::trace::time;
use kernel::control;
use node::NodeId;
use std::future::poll_fn;
use std::io;
use std::process::{Command, ExitStatus};
use std::task::Poll;
use std::time::Duration;
use world::parts::{Act, nanos};

/// The time of an inspection that begins only when the case has ended.
const AT_END: u64 = u64::MAX;

/// For this long after an inspection begins, nothing arrives on the connections that were open. A
/// query then sees their transactions as they were, although it takes virtual time itself.
const STANDSTILL: Duration = Duration::from_millis(500);

/// Begins the inspection, if its time has come. No further fault or call then starts.
pub(in crate::execution) fn begin_if_due(state: &mut State, now: u64) {
    let is_due = matches!(state.driven.inspection, Some(Inspection::At(at)) if at <= now);
    if !is_due {
        return;
    }
    state.driven.inspection = Some(Inspection::Begun);

    // Faults in progress still end, so that a crashed machine comes back.
    state.cancel_faults();
    state
        .agenda
        .cancel(|due| !matches!(due, Due::Act(Act::Lift(_) | Act::Boot { .. } | Act::Heal)));
    for client in state.topology.clients() {
        let is_paused = true;
        control::pause(*client, is_paused);
    }

    control::heal_network();
    control::hold_connections(nanos(STANDSTILL));
    state.notify();
}

/// Checks that the case has reached the planned moment, and that the machine is up then.
fn check_inspectable(state: &State, node: NodeId) -> io::Result<()> {
    let State { findings, driven, topology, .. } = state;
    let now = time(kernel::now());
    let invalid = |why| Err(io::Error::new(io::ErrorKind::InvalidInput, why));

    if let Some(checkers::Verdict::Unknown(why)) = findings.verdict() {
        return Err(io::Error::other(why.clone()));
    }
    if matches!(driven.inspection, Some(Inspection::At(at)) if at < AT_END) {
        return invalid(format!("the case ends at {now}: choose an earlier time"));
    }
    if !topology[node].is_started() {
        let name = topology.name(node);
        return invalid(format!(
            "{name} is down at {now}: choose a time after its start, or `export` its disk"
        ));
    }
    Ok(())
}

/// The controls for stopping a case for `tribunal exec`.
#[derive(Clone, Copy)]
pub struct InspectionHandle<'a> {
    shared: &'a SharedRun,
}

impl Driver {
    /// Returns the controls for stopping a case for `tribunal exec`.
    pub fn inspection(&self) -> InspectionHandle<'_> {
        InspectionHandle { shared: &self.shared }
    }
}

impl InspectionHandle<'_> {
    /// Plans an inspection, at a time or else at the end. Call this before anything has run.
    pub fn plan(self, at: Option<Duration>) {
        let mut state = self.shared.state();
        state.driven.inspection = Some(Inspection::At(at.map_or(AT_END, nanos)));
        if let Some(at) = at {
            // Nothing else may be due at that moment, so make the run wake up for it.
            state.agenda.add(nanos(at), Due::Wake);
        }
    }

    /// Returns whether an inspection without a time is planned.
    pub fn is_at_end(self) -> bool {
        self.shared.state().driven.inspection == Some(Inspection::At(AT_END))
    }

    /// Waits until the planned time has come, or a failure has ended the case.
    pub async fn due(self) {
        self.shared
            .until(|state| {
                state.driven.inspection == Some(Inspection::Begun) || state.findings.has_verdict()
            })
            .await;
    }

    /// Runs a command on a machine, with the standard streams of this process.
    ///
    /// # Errors
    /// `NotFound` if the program cannot start, and `InvalidInput` if the case has ended before the
    /// planned time, or the machine is down.
    pub async fn run(self, node: NodeId, command: &Command) -> io::Result<ExitStatus> {
        let job = {
            let mut state = self.shared.state();
            check_inspectable(&state, node)?;

            // An inspection without a time has not begun yet, so begin it now.
            begin_if_due(&mut state, AT_END);

            // A fault may have paused the machine.
            let machine = state.topology.kernel_id(node);
            let is_paused = false;
            control::pause(machine, is_paused);

            let is_quiet = false;
            control::start_job(machine, &state.topology[node].program(command).attached(), is_quiet)
        };
        let job = job.map_err(|why| io::Error::new(io::ErrorKind::NotFound, why))?;

        let output = poll_fn(|cx| match control::job_output(job) {
            Some(output) => Poll::Ready(output),
            None => self.shared.wait(cx),
        });
        Ok(output.await.status)
    }
}
