//! Chooses the calls to sweep, and runs them without faults to learn their steps.
//!
//! A *call* is a scheduled request or client operation. Its *steps* are the messages and disk
//! writes that it causes. The *sweep* tries a fault or a *hold* (a delay) at each step, because
//! random faults rarely hit a gap such as that between a commit and its reply. To *trace* a call is
//! to run it and list its steps, apart from the *baseline*: what the idle system does anyway.
//!
//! With `[requests]`, each request is swept. Client programs make many similar calls, and each step
//! costs several runs, so one call is swept for each pair of consecutive functions. For example, a
//! `write` before a `read` is swept once, however often that pair occurs.
//!
//! Calls are spaced out, so that each step can be attributed to the latest call. Otherwise, a job
//! that `pay` leaves in a queue could run during the next call and count as one of its steps.

use super::steps::{self, Activity, Step};
use crate::requests::judge::SerialJudge;
use explorer::Data;
use history::requests::Requests;
use node::NodeId;
use service::Processes;
use service::scenario::ServiceCase;
use service::scenario::sweep::{Insight, OPERATION, setup_time};
use service::{Programs, Service};
use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;
use world::Call;
use world::parts::nanos;

/// The time from the end of the setup to the first call.
const LEAD: Duration = Duration::from_secs(1);
/// How long an operation of a client program gets for its background work.
const BACKGROUND: Duration = Duration::from_secs(2);
/// The least time between two such operations.
const MIN_GAP: Duration = Duration::from_millis(100);

/// A call to sweep, with the steps that it takes without faults.
pub(crate) struct TracedCall {
    pub(crate) name: String,
    /// A case without faults, and the call in it.
    pub(crate) case: ServiceCase,
    pub(crate) call: Call<Data>,
    pub(crate) steps: Vec<Step>,
    /// Whether it gets faults. Otherwise it is only held, so that it races with the next call.
    pub(crate) gets_faults: bool,
    /// The time during which its first repeatable request is in progress, in nanoseconds, or `None`
    /// if it has none. The keys `retry` and `duplicate` mark requests as repeatable.
    pub(crate) repeatable: Option<Range<u64>>,
}

impl TracedCall {
    /// Returns whether the call commits to a store, or writes to a disk.
    pub(crate) fn has_commit(&self) -> bool {
        self.steps.iter().any(|step| step.is_commit || step.peer().is_none())
    }
}

/// The calls to sweep.
#[derive(Default)]
pub(crate) struct TracedCalls {
    pub(crate) list: Vec<TracedCall>,
    /// The requests whose steps are unknown, because a run without faults did not pass.
    pub(crate) unswept: Vec<String>,
}

/// Returns a call with which a client starts the operation `op`.
pub(crate) fn call(id: u32, at: Duration, client: u16, op: &str) -> Call<Data> {
    Call { id, at, client, to: NodeId(0), op: Data::Text(op.to_owned()) }
}

/// Returns each request in its *context*: after the requests that it needs, as `pay` needs `add`.
pub(crate) fn of_requests(
    service: &Service,
    engine: &Processes,
    judge: &SerialJudge,
) -> TracedCalls {
    let start = service.calm_case(Vec::new(), setup_time(service));
    let contexts = judge.contexts(&*engine.runs(&start));
    let list = trace_all(service, engine, judge, &contexts).unwrap_or_default();

    let mut unswept = Vec::new();
    for index in contexts.iter().filter_map(|context| context.last()) {
        let name = &judge.requests().list[*index].name;
        if list.iter().all(|traced| traced.name != *name) {
            unswept.push(name.clone());
        }
    }

    TracedCalls { list, unswept }
}

/// Traces each context whose run passes. Returns `None` if even the idle system fails.
fn trace_all(
    service: &Service,
    engine: &Processes,
    judge: &SerialJudge,
    contexts: &[Vec<usize>],
) -> Option<Vec<TracedCall>> {
    let setup = setup_time(service);
    let time_per_request = judge.requests().wait + service.calm_length();
    let longest_context = contexts.iter().map(Vec::len).max()? as u32;

    let idle_case = service.calm_case(Vec::new(), setup);
    let baseline = Baseline::new(engine, idle_case, setup, time_per_request * longest_context)?;
    let trace =
        |context: &Vec<usize>| baseline.trace(engine, judge.requests(), context, time_per_request);
    Some(contexts.iter().filter_map(trace).collect())
}

/// An idle system, against which requests are traced.
pub(crate) struct Baseline {
    /// Its case without calls.
    pub(crate) idle_case: ServiceCase,
    /// The effects that the system has without any call, such as heartbeats.
    idle: BTreeSet<Activity>,
    first_call: Duration,
}

impl Baseline {
    /// Watches an idle system from the end of its `setup`, to learn its timers and heartbeats.
    /// `length` is the time that a call may take. Returns `None` if that run fails.
    pub(crate) fn new(
        engine: &Processes,
        idle_case: ServiceCase,
        setup: Duration,
        length: Duration,
    ) -> Option<Self> {
        let end = setup + LEAD + length;
        let run = engine.insight(&healing_at(&idle_case, end))?;

        let first_call = setup.max(Duration::from_nanos(run.setup_end)) + LEAD;
        Some(Self { idle_case, idle: steps::idle(&run, nanos(end)), first_call })
    }

    /// Runs the requests of a context in turn, and traces the last. Returns `None` if that fails.
    pub(crate) fn trace(
        &self,
        engine: &Processes,
        requests: &Requests,
        context: &[usize],
        time_per_request: Duration,
    ) -> Option<TracedCall> {
        let mut calls = Vec::new();
        let mut at = self.first_call;
        for (id, index) in (0..).zip(context) {
            calls.push(call(id, at, 0, &requests.list[*index].name));
            at += time_per_request;
        }

        let request = &requests.list[*context.last()?];
        let call = calls.last()?.clone();
        let case = ServiceCase { calls, ..healing_at(&self.idle_case, at) };
        let run = engine.insight(&case)?;
        let time = run.invoked.get(&call.id)?.at..nanos(case.heal_at);

        Some(TracedCall {
            name: request.name.clone(),
            steps: steps::find(&run, time.clone(), &self.idle, case.nodes.len()),
            case,
            call,
            gets_faults: true,
            repeatable: request.retry.then_some(time),
        })
    }
}

/// Moves a case's heal, and keeps the time from there to its end.
fn healing_at(case: &ServiceCase, heal_at: Duration) -> ServiceCase {
    ServiceCase { heal_at, end_at: case.end_at - case.heal_at + heal_at, ..case.clone() }
}

/// Returns one operation of the clients for each pair of consecutive functions, such as a `write`
/// before a `read`. Returns `None` if the system fails without faults.
pub(crate) fn of_clients(service: &Service, engine: &Processes) -> Option<Vec<TracedCall>> {
    let &Programs { operations, has_history, .. } = service.test().programs()?;
    let turns = Turns::new(service, operations.into(), has_history);
    let first_call = setup_time(service) + LEAD;

    // The programs choose their own operations, so a first run must show what those are. It starts
    // late, and so also shows the idle system.
    let idle_end = first_call + BACKGROUND;
    let preview = engine.insight(&turns.case(service, idle_end, &BTreeSet::new()))?;
    let idle = steps::idle(&preview, nanos(idle_end));

    // A race depends on both functions of a pair, but a fault only on one. So only the first chosen
    // call of each function gets faults.
    let chosen = distinct_pairs(&preview, turns.count);
    let mut functions = BTreeSet::new();
    let mut faulted = BTreeSet::new();
    for &id in &chosen {
        if functions.insert(function_of(&preview, id)) {
            faulted.insert(id);
        }
    }

    let case = turns.case(service, first_call, &faulted);
    let run = engine.insight(&case)?;
    let trace = |id: u32| {
        let call = case.calls.iter().find(|call| call.id == id)?.clone();
        let next_call = case.calls.iter().map(|other| other.at).find(|at| *at > call.at);
        let time = run.invoked.get(&id)?.at..nanos(next_call.unwrap_or(case.heal_at));

        let mut sends = run.repeatable.iter().copied().filter(|at| time.contains(at));
        let repeatable = sends.next().map(|first| first..sends.next().unwrap_or(time.end));

        // The operations of a long turn resemble each other, so keep only the steps of about two.
        let mut steps = steps::find(&run, time, &idle, case.nodes.len());
        steps.truncate((2 * steps.len()).div_ceil(turns.calls_per_turn as usize));

        let name = match has_history {
            true => function_of(&preview, id)?.to_owned(),
            false => format!("client {id}"),
        };
        let gets_faults = faulted.contains(&id);
        Some(TracedCall { name, case: case.clone(), call, steps, gets_faults, repeatable })
    };

    Some(chosen.into_iter().filter_map(trace).collect())
}

/// A schedule in which client programs take turns. A turn has the id of its first call.
struct Turns {
    clients: u32,
    count: u32,
    calls_per_turn: u32,
    /// The time from one turn to the next.
    gap: Duration,
}

impl Turns {
    fn new(service: &Service, operations: u32, has_history: bool) -> Self {
        // Without a history, we cannot see where an operation ends, so a whole run is one turn.
        let turns_per_client = if has_history { operations } else { 1 };
        let clients = u32::from(service.client_count());

        Self {
            clients,
            count: clients * turns_per_client,
            calls_per_turn: if has_history { 1 } else { operations },
            gap: MIN_GAP.max(2 * service.calm_length() / turns_per_client),
        }
    }

    /// Returns a case with all operations, because a client or its check may count on them. The
    /// turns in `watched` get time for their background work.
    fn case(&self, service: &Service, start: Duration, watched: &BTreeSet<u32>) -> ServiceCase {
        let mut calls = Vec::new();
        let mut at = start;
        for turn in 0..self.count {
            for nth in 0..self.calls_per_turn {
                let id = turn + nth * self.clients;
                calls.push(call(id, at, (id % self.clients) as u16, OPERATION));
            }
            at += if watched.contains(&turn) { self.gap + BACKGROUND } else { self.gap };
        }

        service.calm_case(calls, at)
    }
}

/// Returns a turn for each distinct pair of its own function and that of the next turn.
fn distinct_pairs(run: &Insight, turns: u32) -> Vec<u32> {
    // Two operations on the same key are the likeliest to conflict, so such a pair is preferred.
    let mut ids = Vec::from_iter(0..turns);
    ids.sort_by_key(|id| key_of(run, *id) != key_of(run, id + 1));

    let mut pairs = BTreeSet::new();
    ids.retain(|id| {
        let Some(function) = function_of(run, *id) else { return false };
        pairs.insert((function, function_of(run, id + 1)))
    });
    ids
}

/// Returns the function of a call: `write` in `write x 3`.
fn function_of(run: &Insight, id: u32) -> Option<&str> {
    run.invoked.get(&id)?.text.split(' ').next()
}

/// Returns the key of a call: `x` in `write x 3`.
fn key_of(run: &Insight, id: u32) -> Option<&str> {
    run.invoked.get(&id)?.text.split(' ').nth(1)
}
