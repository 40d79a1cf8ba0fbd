//! Builds a swept case: a call's case without faults, plus one *deviation*, such as a crash.
//!
//! Take a call `pay`, whose handler sends `UPDATE` and then `COMMIT` to a database:
//!
//! - A *step* is a message or a disk write of a server, such as that `COMMIT`. Most deviations
//!   happen at one step.
//! - A *hold* delays a step while another call, the *rival*, runs. That exposes a race.
//! - An *anchor* ties a deviation to its step, as in "the second `send COMMIT` since call 1". A
//!   fixed time would miss the step after any edit of the code.
//! - The *heal* is the time at which all faults end.
//!
//! There is no case if the test does not allow the fault, or if another step has the same effect.
//!
//! With `[requests]`, the harness makes the calls: the swept call is a case's last, and the rival
//! is added after it. Client programs make their own calls. Their case already has all their
//! operations, and the rival is the next of those.

use super::calls::{TracedCall, call};
use super::steps::Step;
use history::requests::Requests;
use node::NodeId;
use service::Service;
use service::scenario::ServiceCase;
use service::scenario::sweep::{Anchor, Event, LONGEST_WAIT, OUTLASTING_REPEATS, with_anchors};
use service::scenario::{names, role};
use std::time::Duration;
use world::parts::{Breakage, ErrorStatus, Phase};
use world::{Edge, Fault, FaultKind, Kind, Origin, Place};

/// How long a step is held while another call runs.
const HOLD: Duration = Duration::from_millis(500);
/// How long a step is held if the test's client programs need not tolerate pauses.
const SHORT_HOLD: Duration = Duration::from_millis(50);
/// The longest wait for a sender to give up. It equals the time limit of a request's command.
const LONGEST_TIMEOUT: Duration = Duration::from_secs(60);
/// How long a machine is down.
const DOWN: Duration = Duration::from_millis(200);
/// The faults after which a machine may have lost data, the harshest first.
const LOSSES: [FaultKind; 3] = [FaultKind::PowerLoss, FaultKind::Crash, FaultKind::Restart];
/// The time from the end of a fault to the heal.
const MARGIN: Duration = Duration::from_secs(1);
/// The most cases that start the same two requests together. Each may miss a narrow race.
pub(crate) const ATTEMPTS_TOGETHER: usize = 8;
/// The `repeats` of an error that replaces only one message.
const NO_REPEATS: u16 = 0;
/// The swept call is client 0's. Its rival has a client of its own, so that it can overtake.
const RIVAL_CLIENT: u16 = 1;
/// How long after the start of a hold the rival starts.
const RIVAL_DELAY: Duration = Duration::from_millis(1);

/// The one way in which a swept case differs from the call's run without faults.
///
/// The `usize` in a variant identifies the rival, by its index in [`Requests::list`].
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Deviation {
    /// A second copy of the request follows the first. This needs no step.
    Retry,
    /// The rival starts at the same time as the request, and threads are often preempted. This
    /// needs no step either, and so finds a race within one process.
    Together(usize),
    /// The step waits while a second copy runs, as after a double click.
    Duplicate,
    /// The step waits while the rival runs. With `None`, that is the client programs' next call.
    Hold(Option<usize>),
    /// A store's reply waits while the rival runs. Its receiver may then cache stale data.
    HoldReply(usize),
    /// The step waits until the state has settled, and then while a second copy runs. By then, a
    /// lock of the first copy may have expired.
    Stall,
    /// The message waits until its sender gives up, and then until the state has settled. A
    /// reservation may then arrive after its own cancellation. This cannot replace `Stall`: a
    /// request that has timed out promises nothing, so the loss of its update would pass.
    Timeout,
    /// The step's connection is reset.
    Reset,
    /// A reply is lost, and its connection is closed normally. Unlike after a reset, many libraries
    /// then assume a stale connection in their pool, and silently send the request again.
    Close,
    /// One HTTP message is replaced by an error. A reply gets 503, so a retry meets the first
    /// attempt's effect. A request gets 429, which a caller may take for a lasting refusal.
    ErrorReply,
    /// An HTTP request or its reply is replaced by a 503, and every retry gets one too.
    LastingError,
    /// The reply arrives, and its connection is reset before the caller's next statement. A driver
    /// that silently reconnects then runs the rest of a transaction outside it.
    IdleReset,
    /// The step's machine crashes before it.
    Crash,
    /// The step's machine crashes before it, and stays down until the state has settled. That
    /// outlasts most retries.
    Outage,
    /// After the step, its machine loses all that is not durable. If the test allows no power
    /// loss, a crash at least loses what was only in memory.
    PowerLoss,
    /// Like `PowerLoss`, but for this other machine, which has stored the request's data.
    StoreLoss(NodeId),
}

/// What distinguishes the cases with the same call and the same deviation.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Placement {
    /// The deviation follows the whole call, so there is only one case. This is for `Retry`.
    AfterCall,
    /// The number of an attempt to race by preemptions, from 0. This is for `Together`.
    Attempt(usize),
    /// An index into the call's steps. This is for all other deviations.
    Step(usize),
}

/// Builds the case in which a call has this deviation, or returns `None` if there is no such case.
pub(crate) fn case(
    service: &Service,
    traced: &TracedCall,
    deviation: Deviation,
    placement: Placement,
) -> Option<ServiceCase> {
    let requests = service.test().requests();
    if !applies(deviation, traced, requests) {
        return None;
    }

    let mut case = traced.case.clone();
    if let Some(name) = requests.and_then(|requests| rival(deviation, traced, requests)) {
        case.calls.push(call(traced.call.id + 1, traced.case.heal_at, RIVAL_CLIENT, name));
    }

    match (deviation, placement) {
        // Two copies in a row are a serial run, which can fail only if the request must be
        // idempotent. Copies that overlap, as in `Duplicate`, are worth trying for any request.
        (Deviation::Retry, Placement::AfterCall) => traced.repeatable.is_some().then_some(case),
        (Deviation::Together(_), Placement::Attempt(attempt)) => {
            start_together(case, traced, attempt)
        }
        (_, Placement::Step(index)) => deviate_at_step(service, traced, case, deviation, index),
        _ => None,
    }
}

/// Returns whether a deviation is tried for a call. `requests` is `None` for client programs.
fn applies(deviation: Deviation, traced: &TracedCall, requests: Option<&Requests>) -> bool {
    match deviation {
        // These add a rival, and the harness can add calls only with `[requests]`.
        Deviation::Retry | Deviation::Together(_) | Deviation::HoldReply(_) => requests.is_some(),
        Deviation::Duplicate | Deviation::Stall if requests.is_some() => true,
        // A request that races with itself is already covered by `Duplicate`.
        Deviation::Hold(Some(other)) => {
            requests.is_some_and(|requests| requests.list[other].name != traced.name)
        }
        Deviation::Hold(None) => requests.is_none(),
        // The others are faults, which `calls` gives to only some calls of client programs.
        _ => traced.gets_faults,
    }
}

/// Returns the name of the request that a deviation adds as its rival, if it has one.
fn rival<'a>(
    deviation: Deviation,
    traced: &'a TracedCall,
    requests: &'a Requests,
) -> Option<&'a str> {
    match deviation {
        Deviation::Retry | Deviation::Duplicate | Deviation::Stall => Some(traced.name.as_str()),
        Deviation::Together(other) | Deviation::HoldReply(other) | Deviation::Hold(Some(other)) => {
            Some(requests.list[other].name.as_str())
        }
        _ => None,
    }
}

/// Starts the rival, which is the case's last call, together with the swept call. Returns `None` if
/// `attempt` is beyond the limit.
fn start_together(
    mut case: ServiceCase,
    traced: &TracedCall,
    attempt: usize,
) -> Option<ServiceCase> {
    if attempt >= ATTEMPTS_TOGETHER {
        return None;
    }
    case.calls.last_mut()?.at = traced.call.at;

    // Every other attempt has long preemptions, in which a whole request can be served.
    let is_slow = attempt % 2 == 1;
    for node in &mut case.nodes {
        node.preempt_often(is_slow);
    }
    Some(case)
}

/// Adds a deviation to `case`, at the call's step with this index.
fn deviate_at_step(
    service: &Service,
    traced: &TracedCall,
    case: ServiceCase,
    deviation: Deviation,
    index: usize,
) -> Option<ServiceCase> {
    let requests = service.test().requests();
    let step = traced.steps.get(index)?;
    let is_disk_write = step.peer().is_none();
    if is_disk_write && !service.sweeps_disk(case.nodes.get(step.effect.node.index())?) {
        return None;
    }

    // A message may take several sends, and a fault after it must follow the last one. An HTTP
    // reply's head without its body acknowledges nothing.
    let follows_step =
        matches!(deviation, Deviation::PowerLoss | Deviation::StoreLoss(_) | Deviation::IdleReset);
    let step = if follows_step { &step.at_end() } else { step };

    let mut builder = Builder { service, traced, step, index, case, anchors: Vec::new() };
    let length = match deviation {
        // These have other placements, so there is no case at a step.
        Deviation::Retry | Deviation::Together(_) => None,
        Deviation::Duplicate if requests.is_none() => builder.duplicate(),
        Deviation::Duplicate | Deviation::Hold(_) => builder.overtake(Duration::ZERO),
        Deviation::HoldReply(_) => builder.overtake_reply(),
        Deviation::Stall => builder.stall(requests?.wait),
        Deviation::Timeout => builder.time_out(requests?.wait),
        Deviation::Reset => builder.break_connection(Breakage::Reset, Duration::ZERO),
        Deviation::Close if step.is_reply() => {
            builder.break_connection(Breakage::Close, Duration::ZERO)
        }
        // A lost request has had no effect, so a library that silently repeats it does no harm.
        Deviation::Close => None,
        Deviation::ErrorReply if step.is_reply() => {
            builder.answer(ErrorStatus::UNAVAILABLE, NO_REPEATS)
        }
        Deviation::ErrorReply => builder.answer(ErrorStatus::THROTTLED, NO_REPEATS),
        Deviation::LastingError => builder.answer(ErrorStatus::UNAVAILABLE, OUTLASTING_REPEATS),
        Deviation::IdleReset => builder.reset_idle(),
        Deviation::Crash => builder.stop(
            step.effect.node,
            Edge::Before,
            &[FaultKind::Crash, FaultKind::Restart],
            DOWN,
        ),
        Deviation::Outage => builder.outage(requests?.wait),
        Deviation::PowerLoss => builder.power_loss(),
        Deviation::StoreLoss(store) => builder.stop(store, Edge::After, &LOSSES, DOWN),
    }?;

    Some(builder.finish(length + MARGIN))
}

/// A case that is getting a deviation at one step. Each method that adds a deviation returns how
/// long that lasts, or `None` if the case should be dropped.
struct Builder<'a> {
    service: &'a Service,
    traced: &'a TracedCall,
    step: &'a Step,
    /// The index of `step` among the call's.
    index: usize,
    case: ServiceCase,
    anchors: Vec<Anchor>,
}

impl Builder<'_> {
    /// Returns the time of the step in the run without faults.
    fn step_time(&self) -> Duration {
        Duration::from_nanos(self.step.effect.at)
    }

    /// Returns whether a machine is a server on which the test allows a kind of fault.
    fn allows(&self, node: NodeId, kind: FaultKind) -> bool {
        let server = self.case.nodes.get(node.index());
        server.is_some_and(|server| self.service.allows_fault(server, kind))
    }

    /// Returns the step's machine or its peer, if one allows a kind of fault.
    fn end_that_allows(&self, kind: FaultKind) -> Option<NodeId> {
        let mut ends = std::iter::once(self.step.effect.node).chain(self.step.peer());
        ends.find(|end| self.allows(*end, kind))
    }

    /// Returns whether the system must tolerate a long hold. A hold is not a fault, so
    /// `available_during` would require answers despite it.
    fn may_pause(&self) -> bool {
        self.end_that_allows(FaultKind::Pause).is_some()
            && matches!(&*self.service.test().rules.available_during, "" | "none")
    }

    /// Holds the step itself for this long.
    fn anchor_hold(&mut self, edge: Edge, length: Duration) {
        self.anchor(None, edge, length);
    }

    /// Adds an anchor at the step. It starts the fault or the call in `places`, `delay` after the
    /// step. Without one, it holds the step itself for `delay`.
    fn anchor(&mut self, places: Option<Origin>, edge: Edge, delay: Duration) {
        let TracedCall { name, steps, call, .. } = self.traced;
        let Step { effect, nth, text, .. } = self.step;
        let machine = role(&names(&self.case.nodes), effect.node);

        // The case's first anchor names the step, for the report.
        let number = self.index + 1;
        let step_name = format!("{number} of {} of {name}, at {machine}: {text}", steps.len());
        let step = self.anchors.is_empty().then_some(step_name);

        let does = effect.label.clone();
        let event = Some(Event { edge, machine, does, nth: *nth, awaits_close: None, step });
        let since = Origin::Call(call.id);
        self.anchors.push(Anchor { places, since, has_ended: false, delay, event });
    }

    /// Holds the step for `wait`, and then long enough for another call to run.
    fn hold(&mut self, wait: Duration) -> Option<Duration> {
        // Holding a reply has the same effect as holding the request that follows it.
        if self.step.is_reply() {
            return None;
        }

        // A client program may fail on a short timeout of its own, unless it must survive pauses.
        // For `[requests]`, a timeout is only an unknown outcome.
        let is_long = self.service.test().requests().is_some() || self.may_pause();
        let length = wait + if is_long { HOLD } else { SHORT_HOLD };

        // A message is held in the network, so that the sending thread can serve the rival.
        let edge = if self.step.peer().is_some() { Edge::During } else { Edge::Before };
        self.anchor_hold(edge, length);
        Some(length)
    }

    /// Holds the step, and starts the rival after `wait`.
    fn overtake(&mut self, wait: Duration) -> Option<Duration> {
        let length = self.hold(wait)?;
        self.start_rival(wait).and(Some(length))
    }

    /// Holds a reply in the network, and starts the rival.
    fn overtake_reply(&mut self) -> Option<Duration> {
        self.anchor_hold(Edge::During, HOLD);
        self.start_rival(Duration::ZERO).and(Some(HOLD))
    }

    /// Starts the rival, which is the case's next call, `wait` after the step. Returns `None` if no
    /// call can be the rival.
    fn start_rival(&mut self, wait: Duration) -> Option<()> {
        // A client makes one call at a time, so it cannot overtake itself.
        let held = &self.traced.call;
        let next = self.case.calls.iter().find(|call| call.at > held.at)?.clone();
        if next.client == held.client {
            return None;
        }
        self.anchor(Some(Origin::Call(next.id)), Edge::Before, wait + RIVAL_DELAY);

        // A call waits for its anchor from its own time on, for at most `LONGEST_WAIT`. So the
        // rival is rescheduled to put its start in the middle of that window. Calls with the same
        // time are one turn of a client, and move together.
        let due = (self.step_time() + wait).saturating_sub(LONGEST_WAIT / 2).max(held.at);
        for call in self.case.calls.iter_mut().filter(|call| call.at == next.at) {
            call.at = due;
        }
        Some(())
    }

    /// Like [`Self::overtake`], for so long that it amounts to a pause.
    fn stall(&mut self, wait: Duration) -> Option<Duration> {
        if self.may_pause() { self.overtake(wait) } else { None }
    }

    /// Holds a message until its sender gives up, and then for `wait`. The result is only `wait`:
    /// the sender's timeout is not known here, so the run postpones the heal by that itself.
    fn time_out(&mut self, wait: Duration) -> Option<Duration> {
        // The sender of a reply waits for nothing, so it has no timeout.
        if self.step.peer().is_none() || self.step.is_reply() || !self.may_pause() {
            return None;
        }

        self.anchor_hold(Edge::During, wait);
        self.anchors.last_mut()?.event.as_mut()?.awaits_close = Some(LONGEST_TIMEOUT);
        Some(wait)
    }

    /// Holds the step, while the harness repeats the request of a client program.
    fn duplicate(&mut self) -> Option<Duration> {
        let at = self.step.effect.at;
        let request = self.traced.repeatable.as_ref()?;
        if !request.contains(&at) || !self.service.faults.has(FaultKind::DuplicateRequest) {
            return None;
        }

        let kind = Kind::DuplicateRequest { after: Duration::from_nanos(at - request.start) };
        self.case.faults.push(Fault { id: 0, place: Place::Call(self.traced.call.id), kind });
        self.hold(Duration::ZERO)
    }

    /// Replaces an HTTP message by an error. The run postpones the heal during its `repeats`.
    fn answer(&mut self, status: ErrorStatus, repeats: u16) -> Option<Duration> {
        if !self.step.is_answerable() {
            return None;
        }

        let sender = self.step.effect.node;
        let receiver = self.step.peer()?;
        let ends = if self.step.is_reply() { [receiver, sender] } else { [sender, receiver] };
        let machine = |node: NodeId| self.case.nodes.get(node.index());
        let [caller, server] = ends.map(machine);

        let may_answer = |node: &NodeId| {
            machine(*node).is_some_and(|own| self.service.may_answer(own, caller, server))
        };
        let node = [sender, receiver].into_iter().find(may_answer)?;
        let breakage = self.service.error_reply(machine(node)?, status, repeats);
        Some(self.break_on(node, breakage, Duration::ZERO))
    }

    /// Resets a connection after a reply, if the caller waits before it uses the connection again.
    fn reset_idle(&mut self) -> Option<Duration> {
        let later = &self.traced.steps[self.index + 1..];
        let next = later.iter().find(|step| step.connection() == self.step.connection())?;
        if !self.step.is_reply() || next.is_reply() {
            return None;
        }

        // The time from sending the reply to sending the next request is one latency if the caller
        // continues at once, and at least three if it first calls another machine. A threshold of
        // two separates those. The former needs no case, because `Reset` of that request covers it.
        let latency = self.case.network.fastest;
        if Duration::from_nanos(next.effect.at - self.step.effect.at) < 2 * latency {
            return None;
        }

        self.break_connection(Breakage::Reset, latency / 2)
    }

    /// Breaks the connection of a message, `delay` after it is sent. With no delay, the message
    /// itself is lost.
    fn break_connection(&mut self, breakage: Breakage, delay: Duration) -> Option<Duration> {
        let node = self.step.peer().and(self.end_that_allows(breakage.kind()))?;
        Some(self.break_on(node, breakage, delay))
    }

    /// Like [`Self::break_connection`], with a fault on this end of the connection.
    fn break_on(&mut self, node: NodeId, breakage: Breakage, delay: Duration) -> Duration {
        let phase = if self.step.is_reply() { Phase::Reply { bytes: 0 } } else { Phase::Request };

        let kind = Kind::Break { node, phase, nth: 1, breakage };
        self.case.faults.push(Fault { id: 0, place: Place::At(self.step_time()), kind });
        self.anchor(Some(Origin::Fault(0)), Edge::During, delay);
        delay
    }

    /// Crashes a server that has committed, before it tells the server that called it. That caller
    /// must then give up without knowing the outcome.
    fn outage(&mut self, down: Duration) -> Option<Duration> {
        let confirms_commit = self.step.is_near_sync && self.step.is_reply();
        let is_for_server = self.step.peer()?.index() < self.case.nodes.len();
        if !confirms_commit || !is_for_server {
            return None;
        }

        self.stop(self.step.effect.node, Edge::Before, &[FaultKind::Crash], down)
    }

    /// Stops a machine after the step, if that is its last message or its last write. By then it
    /// may have acknowledged data that is not durable, as with a 200 for an unsynced order.
    fn power_loss(&mut self) -> Option<Duration> {
        let is_alike = |later: &Step| {
            later.effect.node == self.step.effect.node
                && later.peer().is_some() == self.step.peer().is_some()
        };
        if self.traced.steps[self.index + 1..].iter().any(is_alike) {
            return None;
        }

        self.stop(self.step.effect.node, Edge::After, &LOSSES, DOWN)
    }

    /// Stops a machine at the step, with the first of these kinds that it allows. The fault lasts
    /// for `down`, and then until the machine has started again.
    fn stop(
        &mut self,
        node: NodeId,
        edge: Edge,
        kinds: &[FaultKind],
        down: Duration,
    ) -> Option<Duration> {
        let kind = match kinds.iter().find(|kind| self.allows(node, **kind))? {
            FaultKind::PowerLoss => {
                self.case.nodes[node.index()].lose_all_unsynced_writes();
                Kind::PowerLoss { nodes: vec![node], down }
            }
            FaultKind::Crash => Kind::Crash { node, down },
            _ => Kind::Restart { node },
        };

        self.case.faults.push(Fault { id: 0, place: Place::At(self.step_time()), kind });
        self.anchor(Some(Origin::Fault(0)), edge, Duration::ZERO);
        Some(down + self.service.start_time(&self.case.nodes[node.index()]))
    }

    /// Returns the case, with its heal `length` after the step. The later operations of client
    /// programs are postponed by `length` too, so that they still run one at a time, and check the
    /// system after the fault.
    fn finish(mut self, length: Duration) -> ServiceCase {
        let at = self.step_time();
        if self.service.test().requests().is_none() {
            for call in self.case.calls.iter_mut().filter(|call| call.at > at) {
                call.at += length;
            }
        }

        self.case.heal_at = at + length;
        self.case.end_at += length;
        with_anchors(&self.case, self.anchors)
    }
}
