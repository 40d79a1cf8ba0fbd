//! Matches what client programs do with the calls of the *case*, the run's generated input.
//!
//! Programs choose their own operations, but a case needs something to schedule, to aim faults at,
//! and to remove while it is shrunk:
//!
//! - A *call* is a slot in the case, such as "call 7: client 1 acts at 30 ms".
//! - A *turn* is a call that its client has taken. It is used for an operation, or skipped.
//! - An *operation* is what the client really does, such as `write x 3`, with its result.
//! - The *plan* is a file that gives a client the number and the seed of its next call.
//!
//! A client that derives each operation from the plan keeps its other operations when call 7 is
//! removed. One that knows only how many calls it has loses its last operation instead.
//!
//! The *body* is the test's main task. Its machine, which no fault affects, runs the setup, the
//! script and the final command. A `client` of `None` means that machine.

use super::{Driver, Written, workload};
use crate::execution::state::SharedRun;
use crate::execution::state::agenda::Moment;
use crate::scenario::roles::{self, Assignment};
use crate::workload::Failure;
use explorer::Data;
use explorer::output::one_line;
use node::NodeId;
use std::time::Duration;
use world::{Call, EventKind, Origin};

/// The path of the plan. Each read waits for the client's next call, and returns a line with its id
/// and seed, such as `7 12345`. The client derives its operation from those, so removing another
/// call does not change that operation. With `servers`, the line also has an [`Assignment`].
pub const PLAN: &str = "/dev/tribunal/plan";

/// A call that a client has taken from its queue.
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
    /// Waits until a client reads the [`PLAN`]. The read blocks until the result is answered or
    /// dropped.
    pub async fn plan_request(self, client: Option<u16>) -> Written {
        let request = self.driver.reports().read_from(client, PLAN).await;

        // The body has no calls in the case, so only a client's read shows that calls are
        // independent.
        self.shared.state().driven.reads_plan |= client.is_some();
        request
    }

    /// Returns whether the calls are independent of each other: a client has read the plan, or
    /// [`note_independent_calls`](Self::note_independent_calls) was called.
    pub fn reads_plan(self) -> bool {
        self.shared.state().driven.reads_plan
    }

    /// Records that any call can be removed without changing the others, as if the clients read the
    /// plan. This holds for `[requests]` and templates, which run one command for each call.
    pub fn note_independent_calls(self) {
        self.shared.state().driven.reads_plan = true;
    }

    /// Returns whether each operation waits for the time of its call.
    pub fn is_paced(self) -> bool {
        let state = self.shared.state();
        !state.input.is_first_run() && !state.input.settings().unpaced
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

    /// Returns the machines that clients call, or none if the test does not name its `servers`.
    pub fn servers(self) -> Vec<NodeId> {
        let state = self.shared.state();
        state.input.test.servers().map_or_else(Vec::new, |group| state.topology.named(group))
    }

    /// Returns the role and the server of the line of the plan with this number, if the test names
    /// its `servers`.
    pub fn assignment(self, id: u32) -> Option<Assignment> {
        let servers = Some(self.servers()).filter(|servers| !servers.is_empty())?;
        let state = self.shared.state();
        let call = state.input.calls().iter().find(|call| call.id == id);
        Some(roles::assignment(id, call, &servers, state.input.test.admin()))
    }

    /// Returns the number of the case's calls that have ended.
    pub fn ended(self) -> u16 {
        self.shared.state().clients.queues.ended_count().try_into().unwrap_or(u16::MAX)
    }

    /// Gives up a turn for which the client has no operation, for example because it has exited.
    /// The call ends as unanswered, so that the run does not wait for it.
    pub fn skip(self, Turn(call): Turn) {
        let mut state = self.shared.state();
        let is_answered = false;
        state.clients.queues.finish(call, is_answered);

        // Faults and other calls can be timed from this call's start or end, so signal both.
        for moment in [Moment::Start, Moment::End] {
            state.reach(Origin::Call(call), moment);
        }
    }

    /// Adds a line for a call to the run's trace, for a client that reports no operations.
    pub fn note_turn(self, client: u16, call: u32) {
        let mut state = self.shared.state();
        let node = state.topology.client(client);
        let origin = Some(Origin::Call(call));
        state.note(EventKind::Mark, node, origin, &call, || format!("operation {call}"));
    }

    /// Records the start of an operation. Without a turn, no fault is aimed at it.
    pub fn begin(self, client: Option<u16>, turn: Option<Turn>, text: String) -> Operation {
        let id = turn.as_ref().map_or_else(|| self.shared.state().clients.take_id(), |turn| turn.0);

        // The body takes the number after the last client's.
        let client = client.unwrap_or_else(|| self.shared.state().topology.client_count());

        // The time and the target are placeholders: the program chooses whom it contacts.
        let call = Call { id, at: Duration::ZERO, client, to: NodeId(0), op: Data::Text(text) };
        Operation { number: self.shared.begin(&call, client.into(), &workload()), call, turn }
    }

    /// Records the end of an operation.
    pub fn end(self, Operation { call, number, turn }: Operation, result: Result<String, Failure>) {
        if let Some(Turn(id)) = turn {
            self.shared.state().finish_call(id, result.is_ok());
        }

        let result = result.map_err(|failure| match failure {
            Failure::Fail(why) => Failure::Fail(one_line(&why)),
            Failure::Info(why) => Failure::Info(one_line(&why)),
        });

        // A program's result is only text, so `()` stands in for a Rust workload's typed value.
        self.shared.end(
            &call,
            call.client.into(),
            number,
            result.map(|text| (Box::new(()) as _, text)),
        );
    }
}
