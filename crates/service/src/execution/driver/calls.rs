//! The driver's controls for handing the case's calls to clients, and recording their operations.

use super::{Driver, Written, workload};
use crate::execution::state::SharedRun;
use crate::workload::Failure;
use explorer::Data;
use explorer::output::one_line;
use node::NodeId;
use std::time::Duration;
use world::{Call, EventKind, Origin};

/// The file from which a client reads its operations.
pub const PLAN: &str = "/dev/tribunal/plan";

/// One of the case's calls, whose time has come.
pub struct Turn(u32);

impl Turn {
    /// Returns the call's id, which stays the same when others are removed.
    pub fn id(&self) -> u32 {
        self.0
    }
}

/// An operation in progress.
pub struct Operation {
    call: Call<Data>,
    number: u32,
    turn: Option<Turn>,
}

impl Operation {
    /// Returns the id of its call.
    pub fn id(&self) -> u32 {
        self.call.id
    }
}

/// The controls for handing the case's calls to clients, and recording their operations.
#[derive(Clone, Copy)]
pub struct CallsHandle<'a> {
    driver: &'a Driver,
    shared: &'a SharedRun,
}

impl Driver {
    /// Returns the controls for handing the case's calls to clients, and recording their
    /// operations.
    pub fn calls(&self) -> CallsHandle<'_> {
        CallsHandle { driver: self, shared: &self.shared }
    }
}

impl CallsHandle<'_> {
    /// Waits until a client reads the [`PLAN`].
    pub async fn plan_request(self, client: Option<u16>) -> Written {
        let request = self.driver.reports().read_from(client, PLAN).await;
        self.shared.state().driven.reads_plan |= client.is_some();
        request
    }

    /// Returns whether a client has read the plan.
    pub fn reads_plan(self) -> bool {
        self.shared.state().driven.reads_plan
    }

    /// Records that any call of a client can be removed without changing its others.
    pub fn note_independent_calls(self) {
        self.shared.state().driven.reads_plan = true;
    }

    /// Returns whether each operation waits for the time of its call.
    pub fn is_paced(self) -> bool {
        let state = self.shared.state();
        state.case.is_some() && !state.settings().unpaced
    }

    /// Takes a client's next call. With `waits`, first waits for its time.
    pub async fn turn(self, client: u16, waits: bool) -> Option<Turn> {
        let call = if waits {
            self.shared.next_call(client).await
        } else {
            self.shared.state().clients.queues.pop(client)
        };
        call.map(|call| Turn(call.id))
    }

    /// Gives up a call for which the client has no operation.
    pub fn skip(self, Turn(call): Turn) {
        let mut state = self.shared.state();
        state.clients.queues.finish(call, false);
        [false, true].into_iter().for_each(|has_ended| state.reach(Origin::Call(call), has_ended));
    }

    /// Adds the line for a call of a client that has no history to the story.
    pub fn note_turn(self, client: u16, call: u32) {
        let mut state = self.shared.state();
        let (node, origin) = (state.client(client), Some(Origin::Call(call)));
        state.note(EventKind::Mark, node, origin, &call, || format!("operation {call}"));
    }

    /// Records the start of an operation. Without a turn, no fault is aimed at it.
    pub fn begin(self, client: Option<u16>, turn: Option<Turn>, text: String) -> Operation {
        let id = turn.as_ref().map_or_else(|| self.shared.state().script.take_id(), |turn| turn.0);
        let client = client.unwrap_or_else(|| self.shared.state().clients.count());
        let call = Call { id, at: Duration::ZERO, client, to: NodeId(0), op: Data::Text(text) };
        Operation { number: self.shared.begin(&call, client.into(), &workload()), call, turn }
    }

    /// Records the end of an operation.
    pub fn end(self, Operation { call, number, turn }: Operation, result: Result<String, Failure>) {
        if let Some(Turn(id)) = turn {
            self.shared.state().clients.queues.finish(id, result.is_ok());
        }
        let result = result.map_err(|failure| match failure {
            Failure::Fail(why) => Failure::Fail(one_line(&why)),
            Failure::Info(why) => Failure::Info(one_line(&why)),
        });
        self.shared.end(
            &call,
            call.client.into(),
            number,
            result.map(|text| (Box::new(()) as _, text)),
        );
    }
}
