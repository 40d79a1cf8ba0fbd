//! Checks a Rust test's servers after its body has passed: they must answer again, must close the
//! connections of clients that have left, and must [serve each kind](kinds) of operation again.
//! [`evidence::liveness`](crate::evidence::liveness) says how the results become a verdict.
//!
//! The test did not ask for these requests, and its body's variables have been dropped. So the
//! trace is closed first, and a later panic or exit ends the checks without failing the test.
//!
//! Simulating idle servers costs CPU time. So a case first waits for at most 10 s. Only if a check
//! fails is the case rerun *patiently*, with all the time that a server may take.
//!
//! A *control* is a run of the same case without faults, which shows what a server does anyway. A
//! check that fails gives a *suspicion*, which is not a verdict yet.

mod kinds;

use super::calls::clients::Ending;
use super::findings::panics::{self, block_on};
use super::state::agenda::Due;
use super::state::clients::Clients;
use super::state::input::Input;
use super::state::liveness::EndedProbe;
use super::state::topology::Topology;
use super::state::{SharedRun, State};
use crate::connections;
use crate::evidence::liveness::{Excuse, FinalCheck, Suspicion, shape};
use crate::evidence::recovery::LIMIT;
use crate::kinds::ALL_KINDS;
use crate::protocol::Patience;
use crate::scenario::timing::FINISH_TIMEOUT;
use crate::test::Recovery;
use crate::workload::{Failure, Request, Workload};
use checkers::{Anomaly, Verdict};
use explorer::Data;
use explorer::output::one_line;
use explorer::trace::plural;
use kernel::{Abandoned, control};
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::runtime::Builder;
use tokio::task::LocalSet;
use tokio::time::{sleep, timeout};
use world::Call;
use world::parts::{Act, nanos};

/// The time limit of each check, unless the run is patient.
const BRIEF: Duration = Duration::from_secs(10);
/// The end of each round of requests, in seconds since the recovery check began.
const ROUND_ENDS_S: [u64; 5] = [2, BRIEF.as_secs(), 60, LIMIT.as_secs() - 60, LIMIT.as_secs()];
/// The most calls to take from each source: the hung calls, the case, and the drawn operations.
const MAX_SHAPES: usize = 8;
/// The first wait for a connection to close. Each further one is twice as long.
const FIRST_WAIT: Duration = Duration::from_millis(2);

impl SharedRun {
    /// Runs the final checks that apply to this run. `verdict` is the body's result.
    pub(super) async fn make_final_checks(&self, verdict: &Verdict) {
        if !has_final_checks(&self.state()) {
            return;
        }
        let is_control = self.state().binding.omitted() == ALL_KINDS;
        if !verdict.holds() && !is_control {
            return;
        }

        self.state().close_trace(verdict);
        let has_unended_fault = self.state().has_scripted_faults();
        self.state().clients.answers.found.has_unended_fault = has_unended_fault;
        self.end_scripted_faults();
        heal_now(&mut self.state());
        let is_calm =
            |state: &State| state.faults.is_healed() && !state.topology.membership.is_changing();
        self.until(|state| is_calm(state) && state.clients.working == 0).await;

        let is_patient = self.state().binding.patience() != Patience::None;
        if is_control && is_patient {
            let exhaustion = self.find_exhaustion().await;
            self.state().clients.answers.found.exhaustion = exhaustion;
        } else if is_control {
            // Forget the earlier answers: a control must show whether the servers also answer after
            // the body has ended.
            self.state().clients.answers.confirmed.clear();
            self.check_answers(BRIEF).await;
            self.repeat_kinds().await;

            // The body itself may lose a server. Its failures must not excuse another's.
            let State { clients, topology, .. } = &mut *self.state();
            clients.answers.found.failures.retain(|failure| !topology.is_gone(failure.server));
        } else {
            let suspicions = self.find_suspicions(is_patient).await;
            self.state().clients.answers.found.suspicions = suspicions;
        }
    }

    /// Makes the checks that the controls have not excused. The first suspicion of a patient run is
    /// usually the verdict, so it ends that run's checks.
    async fn find_suspicions(&self, is_patient: bool) -> Vec<Suspicion> {
        let excused = self.state().binding.excused();
        let checks_recovery = FinalCheck::Recovery.is_on(self.test());
        let connections = control::connection_count();
        let goes_on = |found: &[Suspicion]| !is_patient || found.is_empty();
        let mut found = Vec::new();

        if checks_recovery && !excused.has_waits {
            found.extend(self.check_answers(if is_patient { LIMIT } else { BRIEF }).await);
        }
        // This precedes the further requests, because one could wake a task that is stuck.
        if FinalCheck::Abandoned.is_on(self.test()) && goes_on(&found) {
            let limit = self.test().times.finish_timeout.unwrap_or(FINISH_TIMEOUT);
            let is_brief = !is_patient || excused.has_open_requests;
            let limit = if is_brief { limit.min(BRIEF) } else { limit };
            let suspicion = self.check_connections(connections, limit).await;
            found.extend(suspicion.filter(|_| !excused.has_open_requests));
        }
        if checks_recovery && goes_on(&found) {
            found.extend(self.check_kinds(is_patient, &excused.failures).await);
        }
        found
    }

    /// Sends requests to the servers that have not answered since the heal, and retries the calls
    /// that hung after the heal. Returns a suspicion if any is unanswered after `limit`.
    async fn check_answers(&self, limit: Duration) -> Option<Suspicion> {
        let began = kernel::now();
        let mut asked = Vec::new();

        let ends = ROUND_ENDS_S.map(Duration::from_secs);
        for (round, end) in ends.into_iter().filter(|end| *end <= limit).enumerate() {
            if Checks::of(&self.state()).has_all_answers() {
                return None;
            }

            // The first round repeats each server's last answered call, which is usually enough.
            // Later rounds try every kind of operation.
            if round == 1 {
                asked = Checks::of(&self.state()).probes();
            }
            let end = began + nanos(end);
            let calls = Checks::of(&self.state()).next_round(&asked);
            self.ask(calls, end);

            // The wait does not count against the body's time limit.
            self.state().faults.recovered_at = end;
            let answered = self.until(|state| Checks::of(state).has_all_answers());
            _ = timeout(Duration::from_nanos(end.saturating_sub(kernel::now())), answered).await;
        }

        let state = &mut *self.state();
        let suspicion = Checks::of(state).describe_silence(&asked, limit)?;
        state.clients.answers.found.has_silence = true;
        Some(suspicion)
    }

    /// Makes these calls concurrently on the first client's machine, and drops those that have not
    /// finished at `end`. They run on a new thread, because a client's code may block.
    fn ask(&self, calls: Vec<Call<Data>>, end: u64) {
        let machine = self.state().topology.clients()[0];
        let Some(workload) = self.state().clients.workload.clone() else { return };

        let shared = self.clone();
        kernel::start(machine, move || {
            let attempts = async {
                let tasks = LocalSet::new();
                for call in calls {
                    tasks.spawn_local(shared.clone().probe(workload.clone(), call));
                }
                _ = timeout(Duration::from_nanos(end.saturating_sub(kernel::now())), tasks).await;
            };
            block_on(&mut Builder::new_current_thread(), attempts);
        });
    }

    /// Makes one call, and records whether its server has answered.
    async fn probe(self, workload: Workload, call: Call<Data>) {
        let client = self.client_for(call.client, call.to);
        let id = self.state().clients.take_id();

        let start = kernel::now();
        let result = (workload.ask)(Request { id, attempt: 1, client }, &call.op).await;
        let ending = Ending::of(&result, start);
        let error = ending.error(&workload, &call, &result);
        // A pooled connection may hold a lock that the other calls are waiting for.
        connections::close_idle();

        let mut state = self.state();
        let answers = &mut state.clients.answers;
        let text = result.err().map(|(Failure::Fail(text) | Failure::Info(text))| text);
        answers.probes.push(EndedProbe { id: call.id, server: call.to, error: error.zip(text) });
        if matches!(ending, Ending::Succeeded | Ending::Refused) {
            answers.confirmed.insert(call.to);
        }
        if ending != Ending::Hung {
            answers.hung.remove(&call.id);
        }
        state.notify();
    }

    /// Waits for the servers to close the connections that clients have abandoned, among the run's
    /// first `count`. Returns a suspicion if any is still open after `limit`.
    async fn check_connections(&self, count: usize, limit: Duration) -> Option<Suspicion> {
        let end = kernel::now() + nanos(limit);
        self.state().faults.recovered_at = end;

        let mut wait = FIRST_WAIT;
        loop {
            let mut kept = Checks::of(&self.state()).abandoned_by_clients(count);
            if kept.is_empty() {
                return None;
            }

            let left = Duration::from_nanos(end.saturating_sub(kernel::now()));
            if left.is_zero() {
                kept.retain(|connection| connection.is_known);
                return Checks::of(&self.state()).describe_abandoned(&kept, limit);
            }
            sleep(wait.min(left)).await;
            wait *= 2;
        }
    }
}

/// Returns whether a run gets the final checks. A run that has failed or timed out does not.
fn has_final_checks(State { input, clients, findings, .. }: &State) -> bool {
    !input.calls().is_empty()
        && clients.workload.is_some()
        && input.test.policy().recovery == Recovery::FinalChecks
        && !findings.has_verdict()
        && !panics::has_failed()
        && !findings.is_in_overtime()
}

/// Ends the generated faults, if the body has not waited for that.
fn heal_now(State { faults, agenda, .. }: &mut State) {
    if !faults.is_healed() {
        agenda.cancel(|due| matches!(due, Due::Act(Act::Heal)));
        agenda.add(kernel::now(), Due::Act(Act::Heal));
        control::interrupt();
    }
}

/// The parts of a run that decide which requests to make, and what their results mean.
struct Checks<'a> {
    input: &'a Input,
    topology: &'a Topology,
    clients: &'a Clients,
}

impl<'a> Checks<'a> {
    fn of(State { input, topology, clients, .. }: &'a State) -> Self {
        Self { input, topology, clients }
    }

    /// Returns whether the recovery check has no answer left to wait for.
    fn has_all_answers(&self) -> bool {
        self.has_lost()
            || self.clients.answers.unconfirmed().is_empty() && self.hung_calls().is_empty()
    }

    /// Returns whether a machine is lost or has left its cluster. The clients may need it, so only
    /// the check of each kind asks for answers then.
    fn has_lost(&self) -> bool {
        self.topology.nodes().any(|node| self.topology.is_gone(node))
    }

    /// Returns the calls that still hang, on servers that have answered others.
    fn hung_calls(&self) -> Vec<Call<Data>> {
        let is_hung = |call: &&Call<Data>| {
            self.clients.answers.hung.contains(&call.id)
                && self.clients.answers.last.contains_key(&call.to)
        };
        self.input.calls().iter().filter(is_hung).take(MAX_SHAPES).cloned().collect()
    }

    /// Returns a round's calls: the hung ones, and `probes` for each server that has yet to answer.
    /// If `probes` is empty, each such server gets its last answered call instead.
    fn next_round(&self, probes: &[Call<Data>]) -> Vec<Call<Data>> {
        let mut calls = self.hung_calls();
        for server in self.clients.answers.unconfirmed() {
            let is_last =
                |call: &&Call<Data>| self.clients.answers.last.get(&server) == Some(&call.id);
            let last =
                if probes.is_empty() { self.input.calls().iter().find(is_last) } else { None };

            // Use an unused id, so that an answer to this copy does not clear a hung original.
            let anew = |call: &Call<Data>| Call { id: u32::MAX, to: server, ..call.clone() };
            calls.extend(probes.iter().chain(last).map(anew));
        }
        calls
    }

    fn show(&self, op: &Data) -> String {
        self.clients
            .workload
            .as_ref()
            .and_then(|workload| (workload.show)(op).ok())
            .unwrap_or_default()
    }

    /// Keeps the first call of each [`shape`] that is not in `seen`.
    fn by_shape(
        &self,
        calls: impl Iterator<Item = Call<Data>>,
        seen: &mut BTreeSet<String>,
    ) -> Vec<Call<Data>> {
        calls.filter(|call| seen.insert(shape(&self.show(&call.op)))).take(MAX_SHAPES).collect()
    }

    /// Returns one call of each shape: first from the case, then from the test's strategy.
    fn probes(&self) -> Vec<Call<Data>> {
        let seen = &mut BTreeSet::new();
        let mut probes = self.by_shape(self.input.calls().iter().cloned(), seen);

        if let Some((workload, first)) =
            self.clients.workload.as_ref().zip(self.input.calls().first())
        {
            let calls = workload.sample().into_iter().map(|op| Call { op, ..first.clone() });
            probes.extend(self.by_shape(calls, seen));
        }
        probes
    }

    /// Returns those of the first `count` connections that a client has closed, but a node has not.
    fn abandoned_by_clients(&self, count: usize) -> Vec<Abandoned> {
        let mut kept = control::abandoned_connections(count);
        kept.retain(|Abandoned { server, client, .. }| {
            let is_client = *client == kernel::Id::TEST || self.topology.clients().contains(client);
            is_client && self.topology.node_of(*server).is_some()
        });
        kept
    }

    /// Returns the suspicion that a server has stopped answering, or that some calls hang.
    fn describe_silence(&self, asked: &[Call<Data>], time: Duration) -> Option<Suspicion> {
        if self.has_all_answers() {
            return None;
        }
        let during = format!("for {} s at the end of the case", time.as_secs());

        let silent = self.clients.answers.unconfirmed();
        let Some(server) = silent.first() else {
            let hung = self.hung_calls();
            let message = format!(
                "the service answers some operations, but {during} not {}",
                self.list(&hung)
            );
            let excuse = Excuse::SomeWait(hung.iter().map(|call| call.id).collect());
            return Some(self.suspect(FinalCheck::Recovery, message, excuse));
        };

        // If every server is silent, name none: the test's code may send all calls to one address,
        // whichever server the case has chosen.
        let is_everyone = self.clients.answers.last.keys().eq(&silent);
        let who = if is_everyone { "the service".to_owned() } else { self.topology.name(*server) };
        let message = format!(
            "{who} has stopped answering: {during}, it answered none of {}",
            self.list(asked)
        );
        Some(self.suspect(FinalCheck::Recovery, message, Excuse::AllWait { is_everyone }))
    }

    /// Formats the distinct operations of some calls.
    fn list(&self, calls: &[Call<Data>]) -> String {
        let ops = BTreeSet::from_iter(calls.iter().map(|call| self.show(&call.op)));
        one_line(&Vec::from_iter(ops).join(", "))
    }

    /// Returns the suspicion that a server keeps these connections of clients that have left.
    fn describe_abandoned(&self, kept: &[Abandoned], time: Duration) -> Option<Suspicion> {
        let leaked = kept.iter().find(|connection| !connection.has_request);
        let server = leaked.or(kept.first())?.server;

        let own = Vec::from_iter(kept.iter().filter(|connection| connection.server == server));
        let clients =
            BTreeSet::from_iter(own.iter().map(|own| self.topology.peer_name(own.client)));
        let mut clients = Vec::from_iter(clients).join(", ");
        if let Some(last_comma) = clients.rfind(',') {
            clients.replace_range(last_comma..=last_comma, " and");
        }
        let message = format!(
            "{} keeps {} open, {} s after {clients} left",
            self.topology.peer_name(server),
            plural(own.len(), "connection"),
            time.as_secs_f64(),
        );

        // A connection with a pending request may be open because that operation blocks by design.
        // A connection without one has no such excuse.
        let excuse = match leaked {
            Some(_) => Excuse::Nothing,
            None => Excuse::SomeWait(self.clients.answers.found.silent.clone()),
        };
        Some(self.suspect(FinalCheck::Abandoned, message, excuse))
    }

    fn suspect(&self, check: FinalCheck, mut message: String, excuse: Excuse) -> Suspicion {
        message += &checkers::field!(
            "hint",
            "Tribunal checks this with requests of its own, which are not in the \
             trace. If it is intended, set `allow_unchecked = [{:?}]`",
            check.name()
        )
        .below();
        let shapes = self.by_shape(self.input.calls().iter().cloned(), &mut BTreeSet::new());
        Suspicion {
            check,
            anomaly: Anomaly::new("progress", check.class(), message),
            excuse,
            shapes: shapes.iter().map(|call| call.id).collect(),
            servers: self.clients.answers.last.keys().copied().collect(),
        }
    }
}
