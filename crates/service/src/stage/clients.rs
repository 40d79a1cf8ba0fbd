//! The clients. Each runs its share of the case's calls, on its own machine.

use super::attempts::{Attempts, Stragglers};
use super::block_on;
use super::state::SharedRun;
use crate::data::Data;
use crate::trial::{Failure, Lines, Workload};
use history::{Actor, Event, What};
use std::any::Any;
use std::time::Duration;
use tokio::runtime::Builder;
use tokio::time::{sleep, timeout};
use world::parts::nanos;
use world::{Call, EventKind, FaultKind, Faults, Kind, Origin};

impl SharedRun {
    /// Runs the clients, and returns their history when all have finished.
    pub(crate) async fn work(&self, workload: Workload) -> Lines {
        let clients = {
            let mut state = self.state();
            assert!(
                state.workload.is_none(),
                "`clients` was called twice: a trial can call it once"
            );
            assert!(!state.groups.is_empty(), "create a node before starting the clients");
            state.workload = Some(workload);
            state.last_call = kernel::now();
            // This run only collects what the test's body declares, and the clients come last.
            state.notify();
            let clients = state.case.as_ref().map(|case| case.clients.count);
            state.working = clients.unwrap_or(1).into();
            clients.unwrap_or(0)
        };
        for client in 0..clients {
            let machine = self.state().clients[usize::from(client)];
            let stage = self.clone();
            kernel::start(machine, move || {
                _ = block_on(&mut Builder::new_current_thread(), stage.run_client(client));
            });
        }
        self.until(|state| state.working == 0).await;
        std::mem::take(&mut self.state().lines)
    }

    /// Makes one client's calls, in order.
    async fn run_client(self, id: u16) {
        let (calls, give_up, workload) = {
            let state = self.state();
            let (Some(case), Some(workload)) = (&state.case, &state.workload) else { return };
            let calls: Vec<_> =
                case.calls.iter().filter(|call| call.client == id).cloned().collect();
            (calls, case.clients.give_up, workload.clone())
        };
        let mut process = u32::from(id);
        let mut stragglers = Stragglers::default();
        for call in calls {
            let left = nanos(call.at).saturating_sub(kernel::now());
            stragglers.beside(sleep(Duration::from_nanos(left))).await;
            let crash = self.crash_in(call.id).filter(|after| *after < give_up);
            let number = self.begin(&call, process, &workload);
            let mut attempts = Attempts::start(&self, &workload, &call);
            let outcome = timeout(crash.unwrap_or(give_up), attempts.outcome());
            let result = if let Ok(result) = stragglers.beside(outcome).await {
                stragglers.adopt(attempts, give_up);
                result
            } else {
                drop(attempts);
                if crash.is_some() {
                    stragglers = Stragglers::default();
                    self.state().plan.count(Faults::of(&[FaultKind::ClientCrash]));
                }
                Err(Failure::Info("no answer in time".into()))
            };
            process = self.end(&call, process, number, result);
        }
        stragglers.join().await;
        let mut state = self.state();
        state.working -= 1;
        state.notify();
    }

    /// Returns how long after the start of this call its client crashes, if it does.
    fn crash_in(&self, id: u32) -> Option<Duration> {
        let plan = &mut self.state().plan;
        let mut faults = plan.of_call(id).into_iter();
        let (index, after) = faults.find_map(|index| match plan.fault(index).kind {
            Kind::ClientCrash { after } => Some((index, after)),
            _ => None,
        })?;
        plan.strike(index);
        Some(after)
    }

    fn begin(&self, call: &Call<Data>, process: u32, workload: &Workload) -> u32 {
        let mut state = self.state();
        let number = state.operations.0;
        state.operations.0 += 1;
        state.open += 1;
        state.meets_call();
        state.arm(Some(Origin::Call(call.id)), None);
        let text = (workload.show)(&call.op).unwrap_or_default();
        let node = state.client(call.client);
        let about = (call.id, text.clone());
        state.note(EventKind::Invoke, node, Some(Origin::Call(call.id)), &about, || text);
        state.record(call, process, number, What::Invoke(call.op.clone()));
        number
    }

    /// Records the end of a call. Returns the process id under which the history will record the
    /// client's next call.
    fn end(
        &self,
        call: &Call<Data>,
        process: u32,
        number: u32,
        told: Result<(Box<dyn Any + Send>, String), Failure>,
    ) -> u32 {
        let mut state = self.state();
        state.open -= 1;
        let (kind, what, text) = match told {
            Ok((ret, text)) => (EventKind::Ok, What::Ok(ret), text),
            Err(Failure::Fail(why)) => (EventKind::Fail, What::Fail(why.clone().into()), why),
            Err(Failure::Info(why)) => (EventKind::Info, What::Info, why),
        };
        let mut next = process;
        if matches!(what, What::Ok(_)) {
            state.operations.1 += 1;
            state.restarts.record_success(number);
        } else {
            *state.errors.entry(text.clone()).or_default() += 1;
        }
        if matches!(what, What::Info) {
            next = state.next_process;
            state.next_process += 1;
        }
        let node = state.client(call.client);
        let about = (call.id, text.clone());
        state.note(kind, node, Some(Origin::Call(call.id)), &about, || text);
        state.record(call, process, number, what);
        next
    }
}

impl super::state::State {
    fn record(
        &mut self,
        call: &Call<Data>,
        process: u32,
        op: u32,
        what: What<Data, Box<dyn Any + Send>>,
    ) {
        let (at, actor) = (kernel::now(), Actor::Client(call.client));
        self.last_call = at;
        self.lines.push(Event { at, op, actor, process, call: call.id, what });
    }
}
