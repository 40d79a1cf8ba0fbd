//! Decides whether a Rust test's [`Suspicion`], that a server is stuck, is a violation.
//!
//! 1. *Controls*, which are runs without faults, may *excuse* the suspicion:
//!    - A kind of operation may fail on as many servers as it does there, as at followers. If that
//!      is all of them, it must also get the same errors there, or the case keeps a doubt.
//!    - If nothing works at all, a restart must not cure that, because it would be a leak.
//!    - A wait is excused if the operation waits there too, and another operation ends that wait,
//!      as a `push` does for a `pop`. If none is seen to end it, the case counts as unchecked,
//!      unless the whole service hangs: then no operation is left that could end it.
//!
//!    Controls run the test's function, and so its scripted faults. If it has any, the controls
//!    without those must agree, or damage that only a scripted restart does would be excused.
//! 2. Otherwise the case runs again, with all the time that its servers may take. A suspicion that
//!    remains and has no excuse is a violation.

use super::controls::case_as_run;
use super::processes::Processes;
use crate::evidence::Fact;
use crate::evidence::doubts::Refusal;
use crate::evidence::liveness::{Excuse, Excused, Exhaustion, FinalCheck, Suspicion, shape};
use crate::evidence::recovery;
use crate::protocol::{Attempt, Patience, Ran, Request};
use crate::scenario::timing::FINISH_TIMEOUT;
use crate::scenario::{ServiceCase, starts};
use checkers::Verdict;
use explorer::Data;
use explorer::output::one_line;
use node::NodeId;
use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::time::Duration;
use world::{Call, Network, Seed};

/// The fewest calls of a control. A control needs more calls than its case, so that it exhausts any
/// resource that the case could have exhausted, such as the items of a queue.
const MIN_REPEATS: usize = 64;
/// The time in which a control's servers can start and elect a leader, besides `startup_time`.
const START_TIME: Duration = Duration::from_secs(5);
/// How long a control waits for each answer, unless the test's clients wait longer.
const PATIENCE: Duration = Duration::from_secs(10);

/// The most operations that a control tries as the cause of a wait.
const MAX_CAUSES: usize = 32;
/// The most unanswered operations for which controls look for such a cause.
const MAX_WAITERS: usize = 4;
/// The most operations that controls try as the end of a wait.
const MAX_RELEASERS: usize = 8;
/// The time between two of those, in which the others can begin to wait again.
const RELEASE_PERIOD: Duration = Duration::from_millis(200);

const LEAK_NOTE: &str = "the same happens after many operations without any fault, \
    and a restart cures it, so the service leaks something";

impl Processes {
    /// Returns the final result of a Rust test's case. It fails only if it has had the whole wait
    /// after its heal, because a correct service may still be backing off until then.
    pub(super) fn run_body(&self, request: &Request) -> Ran {
        let ran = self.run_once(request.clone());
        if ran.outcome.verdict.holds() || !ran.has_hurried {
            return self.check_liveness(request, ran);
        }

        let mut patient = request.clone();
        patient.attempt.patience = Patience::Waits;
        self.check_liveness(&patient, self.run_once(patient.clone()))
    }

    /// Returns the final result of a Rust test's case, given its first run.
    fn check_liveness(&self, request: &Request, mut ran: Ran) -> Ran {
        let mut attempt = request.attempt.clone();
        let mut facts = Vec::new();

        // Each rerun has more excuses than the one before, so this ends.
        while !ran.liveness.suspicions.is_empty() {
            let is_patient = attempt.patience == Patience::Waits;
            let Some(case) = case_as_run(request, &ran) else {
                ran.outcome.verdict = Verdict::Unknown("a case could not be rebuilt".into());
                break;
            };

            // A function that leaves a machine down or cut off may not expect it to come back.
            let must_survive_script = ran.evidence.facts.contains(&Fact::ScriptedFault)
                && !ran.liveness.has_unended_fault;

            let mut standing = None;
            for mut suspicion in std::mem::take(&mut ran.liveness.suspicions) {
                let controls = Controls {
                    engine: self,
                    request,
                    case: &case,
                    servers: suspicion.servers.clone(),
                    is_patient,
                    is_down: ran.liveness.is_down,
                    skips_script: false,
                    has_failed: Cell::new(false),
                    facts: RefCell::default(),
                };
                let mut excused = attempt.excused.clone();
                if controls.excuse(&mut suspicion, &mut excused)
                    && !(must_survive_script && controls.blames_script(&suspicion))
                {
                    attempt.excused = excused;
                    facts.extend(controls.facts.into_inner());
                } else {
                    standing.get_or_insert(suspicion.anomaly);
                }
            }

            match standing {
                Some(anomaly) if is_patient => {
                    ran.outcome.verdict = Verdict::Violated(anomaly);
                    break;
                }
                // Only a patient run leaves out the checks that follow a suspicion.
                None if !is_patient => break,
                _ => attempt.patience = Patience::Waits,
            }
            ran = self.run_once(Request { attempt: attempt.clone(), ..request.clone() });
        }
        ran.evidence.facts.extend(facts);
        ran
    }
}

/// Returns the distinct operations of the case's calls that have these ids.
fn ops_of<'a>(case: &'a ServiceCase, ids: &[u32]) -> Vec<&'a Data> {
    let mut ops = Vec::new();
    for call in case.calls.iter().filter(|call| ids.contains(&call.id)) {
        if !ops.contains(&&call.op) {
            ops.push(&call.op);
        }
    }
    ops
}

/// The runs without faults in which clients make some of a case's operations.
struct Controls<'a> {
    engine: &'a Processes,
    request: &'a Request,
    case: &'a ServiceCase,
    servers: Vec<NodeId>,
    /// Whether the case has had all its time. Only then may an excuse leave a doubt about errors.
    is_patient: bool,
    /// Whether nothing works in the case.
    is_down: bool,
    /// Whether the test's function skips its scripted faults.
    skips_script: bool,
    /// Whether that function has failed without them.
    has_failed: Cell<bool>,
    /// The doubts that an excuse leaves, and what may settle those of other cases.
    facts: RefCell<Vec<Fact>>,
}

impl Controls<'_> {
    /// Returns whether the controls excuse a suspicion, and then adds it to `excused`.
    fn excuse(&self, suspicion: &mut Suspicion, excused: &mut Excused) -> bool {
        let Excuse::Fails { call, servers, errors } = &suspicion.excuse else {
            let is_excused = self.excuses_wait(suspicion);
            match suspicion.check {
                FinalCheck::Recovery => excused.has_waits |= is_excused,
                FinalCheck::Abandoned => excused.has_open_requests |= is_excused,
            }
            return is_excused;
        };

        let [op] = ops_of(self.case, &[*call])[..] else { return false };
        if !self.excuses_failures(op, *servers, errors) {
            return false;
        }
        match self.is_down.then(|| self.exhaustion()) {
            None | Some(Exhaustion::Normal) => {}
            Some(Exhaustion::Leak) => {
                suspicion.anomaly.message += &checkers::field!("note", "{LEAK_NOTE}").below();
                return false;
            }
            // A rate limit, for example, ends by itself.
            Some(Exhaustion::None) if !self.is_patient => return false,
            Some(Exhaustion::None | Exhaustion::Unexplained) => self.add(Fact::MayRefuse),
        }
        excused.failures.insert(shape(&self.show(op)), *servers);
        true
    }

    /// Returns whether a suspicion has no excuse once the scripted faults are skipped. A function
    /// may wait for its fault's effect, or assert it. Its controls then fail, and show nothing.
    fn blames_script(&self, suspicion: &Suspicion) -> bool {
        let controls = Controls {
            servers: self.servers.clone(),
            // Whether the service has leaked something is already decided.
            is_down: false,
            skips_script: true,
            has_failed: Cell::new(false),
            facts: RefCell::default(),
            ..*self
        };
        let is_excused = controls.excuse(&mut suspicion.clone(), &mut Excused::default());
        !is_excused && !controls.has_failed.get()
    }

    fn excuses_wait(&self, Suspicion { excuse, shapes, .. }: &Suspicion) -> bool {
        let shapes = ops_of(self.case, shapes);
        let waits_alone = |op: &&Data| self.has_silence(&[op]);
        let waiter = match excuse {
            Excuse::AllWait { .. } if shapes.iter().all(waits_alone) => shapes.first().copied(),
            // An operation may also wait only after another one, as when that closes a gate.
            Excuse::SomeWait(silent) => shapes.iter().copied().find(waits_alone).or_else(|| {
                let mut waiters = ops_of(self.case, silent).into_iter().rev().take(MAX_WAITERS);
                waiters.find(|op| self.has_silence(&self.after_each(op)))
            }),
            Excuse::AllWait { .. } | Excuse::Nothing | Excuse::Fails { .. } => None,
        };
        let Some(op) = waiter else { return false };

        // A standby waits by its role. The check of each kind counts how many servers do.
        if matches!(excuse, Excuse::AllWait { is_everyone: false }) || self.can_be_ended(op) {
            return true;
        }
        self.add(Fact::MayWait(one_line(&self.show(op))));
        !matches!(excuse, Excuse::AllWait { .. })
    }

    /// Returns whether operations like `op` fail on this many servers without faults too. `errors`
    /// should then be among theirs.
    fn excuses_failures(&self, op: &Data, servers: usize, errors: &[u64]) -> bool {
        let kind = shape(&self.show(op));
        let sample = self.engine.workload.sample();
        let own = Vec::from_iter(self.case.calls.iter().map(|call| &call.op));
        let mut unexplained = BTreeSet::from_iter(errors);
        let mut may_fail = false;

        // All cases share the first control. An error that depends on the data, such as "sold out",
        // may need the later ones.
        for ops in [Vec::from_iter(&sample), vec![op], own, self.after_each(op)] {
            let case = self.control_case(&ops);
            let mut failing = BTreeSet::new();
            let Some(control) = self.run(case.clone()) else { return true };
            for failure in &control.liveness.failures {
                let call = &case.calls[failure.id as usize];
                if shape(&self.show(&call.op)) == kind {
                    failing.insert(failure.server);
                    unexplained.remove(&failure.error);
                    let refusal = Refusal { function: kind.clone(), error: failure.error };
                    self.add(Fact::CalmRefusal(refusal));
                }
            }

            may_fail |= failing.len() >= servers;
            if may_fail && unexplained.is_empty() {
                return true;
            }
        }

        for &error in unexplained {
            self.add(Fact::UnexplainedError(Refusal { function: kind.clone(), error }));
        }
        may_fail && self.is_patient
    }

    /// Finds out whether the service also stops working without faults, and why.
    fn exhaustion(&self) -> Exhaustion {
        let attempt = Attempt {
            patience: Patience::Waits,
            restartable: self.engine.ledger.restartable(),
            ..Attempt::default()
        };
        let case = self.control_case(&Vec::from_iter(&self.engine.workload.sample()));
        self.engine.control_with(self.request, case, attempt).liveness.exhaustion
    }

    fn add(&self, fact: Fact) {
        self.facts.borrow_mut().push(fact);
    }

    /// Runs a control, and notes whether it has failed.
    fn control(&self, case: ServiceCase) -> Ran {
        let attempt = Attempt { skips_script: self.skips_script, ..Attempt::default() };
        let control = self.engine.control_with(self.request, case, attempt);
        if self.skips_script && !control.outcome.verdict.holds() {
            self.has_failed.set(true);
        }
        control
    }

    /// Runs a control. One without a verdict cannot show that anything works, so it must not lead
    /// to a violation. It leaves a doubt instead.
    fn run(&self, case: ServiceCase) -> Option<Ran> {
        if self.has_failed.get() {
            return None;
        }
        let control = self.control(case);
        let Verdict::Unknown(why) = &control.outcome.verdict else { return Some(control) };

        let text = format!("a server may be stuck, but the run without faults failed: {why}");
        self.add(Fact::doubtful(recovery::NAME, &text));
        None
    }

    fn show(&self, op: &Data) -> String {
        (self.engine.workload.show)(op).unwrap_or_default()
    }

    /// Returns whether some operation ends the wait of `op`: if the same client makes it in
    /// between, as an unlock, or if another client does, as a change that `op` watches for.
    fn can_be_ended(&self, op: &Data) -> bool {
        if self.has_failed.get() {
            return false;
        }

        // An operation with the same numbers, such as the same key, is the likeliest.
        let numbers = |op: &Data| self.show(op).replace(|c: char| !c.is_numeric(), "");
        let mut others = self.engine.workload.sample();
        others.extend(self.case.calls.iter().map(|call| call.op.clone()));
        others.sort_by_cached_key(|other| !numbers(other).starts_with(&numbers(op)));

        let mut seen = BTreeSet::from([shape(&self.show(op))]);
        let mut releasers =
            Vec::from_iter(others.iter().filter(|other| seen.insert(shape(&self.show(other)))));
        // A barrier waits for more of the same, and a number may select the kind of an operation.
        for other in [op].into_iter().chain(&others) {
            if !releasers.contains(&other) {
                releasers.push(other);
            }
        }

        releasers.into_iter().take(MAX_RELEASERS).any(|other| {
            other != op && !self.has_silence(&[other, op]) || self.is_ended_concurrently(op, other)
        })
    }

    /// Returns whether the first client's calls of `op` are all answered, while the test's other
    /// clients keep making `other`.
    fn is_ended_concurrently(&self, op: &Data, other: &Data) -> bool {
        let mut case = self.control_case(&[op]);
        let waiters = case.calls.clone();
        case.clients.count = self.engine.workload.clients.max(2);

        // Twice as many calls leave none of the first client's without a partner.
        for (round, waiter) in (1..).zip(waiters.iter().chain(&waiters)) {
            for client in 1..case.clients.count {
                let (id, at) = (case.calls.len() as u32, waiter.at + RELEASE_PERIOD * round);
                case.calls.push(Call { id, at, client, to: waiter.to, op: other.clone() });
            }
        }

        let control = self.control(case);
        control.outcome.operations.1 > 0
            && !waiters.iter().any(|call| control.liveness.silent.contains(&call.id))
    }

    /// Returns operations in which `op` follows each of the case's.
    fn after_each<'a>(&'a self, op: &'a Data) -> Vec<&'a Data> {
        let ids = Vec::from_iter(self.case.calls.iter().map(|call| call.id));
        let others = ops_of(self.case, &ids).into_iter().take(MAX_CAUSES);
        others.flat_map(|other| [other, op]).collect()
    }

    /// Returns whether any call may go unanswered if these operations are repeated in turn.
    fn has_silence(&self, ops: &[&Data]) -> bool {
        self.run(self.control_case(ops)).is_none_or(|control| control.liveness.has_silence)
    }

    /// Returns the case of a control. It keeps little of the original case, so that many cases can
    /// share one cached control.
    fn control_case(&self, ops: &[&Data]) -> ServiceCase {
        let Self { case, engine: Processes { test, .. }, .. } = *self;
        let mut control = starts::prefix(case).unwrap_or_else(|| ServiceCase {
            seed: Seed(0),
            heal_at: Duration::ZERO,
            sync: Duration::ZERO,
            network: Network::default(),
            faults: Vec::new(),
            ..case.clone()
        });
        control.end_at = FINISH_TIMEOUT;
        control.clients.give_up = test.times.call_timeout.unwrap_or_default().max(PATIENCE);
        control.settings.multi_thread = false;

        let targets = self.targets();
        let round = targets.iter().flat_map(|to| ops.iter().map(move |op| (*to, *op)));

        // Rounding the count up lets cases of similar sizes share a cached control.
        let count = (2 * case.calls.len()).next_power_of_two().max(MIN_REPEATS);
        let calls = round.cycle().take(count.max(targets.len() * ops.len()));

        let at = START_TIME + test.times.startup_time.unwrap_or_default();
        let call =
            |(id, (to, op)): (u32, (_, &Data))| Call { id, at, client: 0, to, op: op.clone() };
        control.calls = (0..).zip(calls).map(call).collect();
        control
    }

    /// Returns the servers and the other members of their groups. A standby may rightly leave all
    /// requests to its primary, and the two can change places.
    fn targets(&self) -> Vec<NodeId> {
        let ServiceCase { nodes, calls, .. } = self.case;
        let mut servers = self.servers.clone();
        // If no machine has answered, the target of the first call counts as the server.
        if servers.is_empty() {
            servers.extend(calls.first().map(|call| call.to));
        }
        let names = Vec::from_iter(servers.iter().map(|id| &nodes[id.index()].name));

        let all = (0..).map(NodeId).zip(nodes);
        all.filter(|(_, node)| names.contains(&&node.name)).map(|(id, _)| id).collect()
    }
}
