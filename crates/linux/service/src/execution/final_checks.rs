//! Checks a Rust test's servers once its body holds: they must answer again, and must close the
//! connections of clients that have left. [`evidence::liveness`](crate::evidence::liveness) says
//! how the results become a verdict.
//!
//! The test has not asked for these requests, and its body's variables are gone. So the trace is
//! closed first, and a panic or an exit only ends the checks.
//!
//! Idle time costs CPU time too. As for systems, a case first takes a brief look, and runs again
//! with all the time that a server may take only if that look is suspicious.

use super::calls::clients::is_answer;
use super::findings::panics::{self, block_on};
use super::state::agenda::Due;
use super::state::{SharedRun, State};
use crate::connections;
use crate::evidence::liveness::{Excuse, FinalCheck, Suspicion};
use crate::evidence::recovery::LIMIT;
use crate::kinds::ALL_KINDS;
use crate::protocol::Patience;
use crate::scenario::config::Rule;
use crate::scenario::timing::FINISH_TIMEOUT;
use crate::workload::{Client, Request, Workload};
use checkers::Verdict;
use explorer::Data;
use explorer::story::plural;
use kernel::{Abandoned, control};
use node::NodeId;
use proptest::strategy::{Strategy as _, ValueTree as _};
use proptest::test_runner::TestRunner;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::runtime::Builder;
use tokio::task::LocalSet;
use tokio::time::{sleep, timeout};
use world::Call;
use world::parts::{Act, nanos};

/// The length of a brief look.
const BRIEF: Duration = Duration::from_secs(10);
/// The times at which a round of requests ends, and the next one begins.
const ROUND_ENDS_S: [u64; 5] = [2, BRIEF.as_secs(), 60, LIMIT.as_secs() - 60, LIMIT.as_secs()];
/// The most operations with different shapes that are taken from the case, and that are drawn.
const MAX_SHAPES: usize = 8;
/// The operations to draw. A case may lack the very one that would release the others.
const DRAWS: usize = 64;
/// The first wait for a connection to close. Each further one is twice as long.
const FIRST_WAIT: Duration = Duration::from_millis(2);

impl SharedRun {
    /// Makes the checks that apply to this run, whose body has ended with `verdict`.
    pub(super) async fn make_final_checks(&self, verdict: &Verdict) {
        if !self.state().has_final_checks() {
            return;
        }
        let is_control = self.state().omitted() == ALL_KINDS;
        if !verdict.holds() && !is_control {
            return;
        }

        self.state().close_trace(verdict);
        self.end_scripted_faults();
        self.state().heal_now();
        self.until(|state| state.faults.healed && state.clients.working == 0).await;

        // A control must show whether its server also answers once the body has ended.
        if is_control {
            self.state().answers.confirmed.clear();
        }
        let is_patient = self.state().patience() != Patience::None;
        let connections = control::connection_count();

        let mut suspicion = None;
        if FinalCheck::Recovery.is_on(self.options()) {
            suspicion = self.check_answers(if is_patient { LIMIT } else { BRIEF }).await;
        }
        if suspicion.is_none() && FinalCheck::Abandoned.is_on(self.options()) && !is_control {
            let limit = self.options().finish_timeout.unwrap_or(FINISH_TIMEOUT);
            let limit = if is_patient { limit } else { limit.min(BRIEF) };
            suspicion = self.check_connections(connections, limit).await;
        }
        self.state().answers.found.suspicion = suspicion;
    }

    /// Asks the servers that have not answered since the heal, until all have or the time is up.
    async fn check_answers(&self, limit: Duration) -> Option<Suspicion> {
        let began = kernel::now();
        let mut asked = Vec::new();

        let ends = ROUND_ENDS_S.map(Duration::from_secs);
        for (round, end) in ends.into_iter().filter(|end| *end <= limit).enumerate() {
            let silent = self.state().silent_servers();
            if silent.is_empty() {
                return None;
            }

            // One request is usually enough.
            if round == 1 {
                asked = self.state().probes();
            }
            let end = began + nanos(end);
            for server in silent {
                let last = self.state().last_answered(server);
                let calls = if round == 0 { Vec::from_iter(last) } else { asked.clone() };
                self.ask(server, calls, end);
            }

            self.state().faults.recovered_at = end;
            let all_answered = self.until(|state| state.silent_servers().is_empty());
            _ = timeout(Duration::from_nanos(end - kernel::now().min(end)), all_answered).await;
        }

        let state = &mut *self.state();
        let server = *state.silent_servers().first()?;
        state.answers.add_silence();
        Some(state.describe_silence(server, &asked, limit))
    }

    /// Makes these calls at once on a client's machine, and records whether any is answered by the
    /// time `end`. They get a thread, because a client's code may block.
    fn ask(&self, server: NodeId, calls: Vec<Call<Data>>, end: u64) {
        let (machine, workload) = {
            let state = self.state();
            let machines = &state.clients.machines;
            (machines[server.index() % machines.len()], state.clients.workload.clone())
        };
        let Some(workload) = workload else { return };

        let shared = self.clone();
        kernel::start(machine, move || {
            let attempts = async {
                let tasks = LocalSet::new();
                for call in calls {
                    tasks.spawn_local(shared.clone().probe(workload.clone(), server, call));
                }
                _ = timeout(Duration::from_nanos(end.saturating_sub(kernel::now())), tasks).await;
                connections::close_idle();
            };
            block_on(&mut Builder::new_current_thread(), attempts);
        });
    }

    async fn probe(self, workload: Workload, server: NodeId, call: Call<Data>) {
        let nodes = (0..self.state().names.len() as u16).map(NodeId);
        let servers = nodes.map(|node| self.address(node)).collect();
        let client = Client { id: call.client, server: self.address(server), servers };
        let id = self.state().script.take_id();

        let result = (workload.ask)(Request { id, attempt: 1, client }, &call.op).await;
        if is_answer(&result) {
            let mut state = self.state();
            state.answers.confirmed.insert(server);
            state.notify();
        }
    }

    /// Waits until the servers have closed the abandoned ones among the first `count` connections.
    async fn check_connections(&self, count: usize, limit: Duration) -> Option<Suspicion> {
        let end = kernel::now() + nanos(limit);
        self.state().faults.recovered_at = end;

        let mut wait = FIRST_WAIT;
        loop {
            let mut kept = self.state().abandoned_by_clients(count);
            if kept.is_empty() {
                return None;
            }

            let left = Duration::from_nanos(end.saturating_sub(kernel::now()));
            if left.is_zero() {
                kept.retain(|connection| connection.is_known);
                return self.state().describe_abandoned(&kept, limit);
            }
            sleep(wait.min(left)).await;
            wait *= 2;
        }
    }
}

impl State {
    fn has_final_checks(&self) -> bool {
        let has_calls = self.case.as_ref().is_some_and(|case| !case.calls.is_empty());
        has_calls
            && self.clients.workload.is_some()
            && !self.options.client_kind.is_system()
            && self.settings().follows(Rule::FinalChecks)
            && self.wrong.is_none()
            && !panics::has_failed()
            && self.overtime.is_none()
    }

    /// Ends the generated faults, if the body has not waited for that.
    fn heal_now(&mut self) {
        if !self.faults.healed {
            self.agenda.cancel(|due| matches!(due, Due::Act(Act::Heal)));
            self.agenda.add(kernel::now(), Due::Act(Act::Heal));
            control::interrupt();
        }
    }

    fn silent_servers(&self) -> Vec<NodeId> {
        // `may_lose` lets a machine stay down, and the clients' own code may need it.
        let has_lost = self.machines.iter().any(|machine| machine.damage.is_lost);
        if has_lost { Vec::new() } else { self.answers.unconfirmed() }
    }

    fn calls(&self) -> &[Call<Data>] {
        self.case.as_ref().map_or(&[], |case| &case.calls)
    }

    fn last_answered(&self, server: NodeId) -> Option<Call<Data>> {
        let id = self.answers.last.get(&server)?;
        self.calls().iter().find(|call| call.id == *id).cloned()
    }

    fn show(&self, op: &Data) -> String {
        self.clients
            .workload
            .as_ref()
            .and_then(|workload| (workload.show)(op).ok())
            .unwrap_or_default()
    }

    /// Keeps the first call of each shape that is not in `seen`. Operations have the same *shape*
    /// if they differ only in numbers and in punctuation.
    fn by_shape(
        &self,
        calls: impl Iterator<Item = Call<Data>>,
        seen: &mut BTreeSet<String>,
    ) -> Vec<Call<Data>> {
        let shape =
            |call: &Call<Data>| self.show(&call.op).replace(|c: char| !c.is_alphabetic(), "");
        calls.filter(|call| seen.insert(shape(call))).take(MAX_SHAPES).collect()
    }

    /// Returns the ids of the case's calls with different shapes.
    fn distinct_calls(&self) -> Vec<u32> {
        let calls = self.by_shape(self.calls().iter().cloned(), &mut BTreeSet::new());
        calls.iter().map(|call| call.id).collect()
    }

    /// Returns calls of all shapes: those of the case, and then those that its strategy can draw.
    fn probes(&self) -> Vec<Call<Data>> {
        let seen = &mut BTreeSet::new();
        let mut probes = self.by_shape(self.calls().iter().cloned(), seen);

        if let Some((workload, first)) = self.clients.workload.as_ref().zip(self.calls().first()) {
            let strategy = (workload.ops)();
            let runner = &mut TestRunner::deterministic();
            let ops = (0..DRAWS).filter_map(|_| strategy.new_tree(runner).ok());
            probes.extend(
                self.by_shape(ops.map(|op| Call { op: op.current(), ..first.clone() }), seen),
            );
        }
        probes
    }

    fn abandoned_by_clients(&self, count: usize) -> Vec<Abandoned> {
        let mut kept = control::abandoned_connections(count);
        kept.retain(|Abandoned { server, client, .. }| {
            let is_client = *client == kernel::Id::TEST || self.clients.machines.contains(client);
            is_client && self.machines.iter().any(|machine| machine.id == *server)
        });
        kept
    }

    fn describe_silence(&self, server: NodeId, asked: &[Call<Data>], time: Duration) -> Suspicion {
        let ops = Vec::from_iter(asked.iter().map(|call| self.show(&call.op)));
        // The test's code may send every call to one address, whatever the case has chosen.
        let is_everyone = self.answers.last.keys().eq(&self.silent_servers());
        let who = if is_everyone { "the service".to_owned() } else { self.name(server) };
        let message = format!(
            "{who} has stopped answering: for {} s after the faults, it answered none of these \
             operations: {}",
            time.as_secs(),
            explorer::output::one_line(&ops.join(", "))
        );
        suspect(FinalCheck::Recovery, message, Excuse::AllWait(self.distinct_calls()))
    }

    fn describe_abandoned(&self, kept: &[Abandoned], time: Duration) -> Option<Suspicion> {
        let leaked = kept.iter().find(|connection| !connection.has_request);
        let server = leaked.or(kept.first())?.server;

        let own = Vec::from_iter(kept.iter().filter(|connection| connection.server == server));
        let clients = BTreeSet::from_iter(own.iter().map(|own| self.peer_name(own.client)));
        let message = format!(
            "{} keeps {} open, {} s after {} left",
            self.peer_name(server),
            plural(own.len(), "connection"),
            time.as_secs_f64(),
            Vec::from_iter(clients).join(" and ")
        );
        let excuse = match leaked {
            Some(_) => Excuse::Nothing,
            None => Excuse::AnyWaits(self.distinct_calls()),
        };
        Some(suspect(FinalCheck::Abandoned, message, excuse))
    }
}

fn suspect(check: FinalCheck, message: String, excuse: Excuse) -> Suspicion {
    let hint =
        format!("\n  hint     if that is intended, set `allow_unchecked = [{:?}]`", check.name());
    let anomaly = checkers::Anomaly::new("progress", check.class(), message + &hint);
    Suspicion { anomaly, excuse }
}
