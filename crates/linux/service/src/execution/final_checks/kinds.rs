//! Checks that each kind of operation that has ever succeeded works again, on each server.
//!
//! A *kind* is all operations of one [`shape`]. The kinds take turns, in an order that depends on
//! the seed, so that some cases read before any update can repair the damage. A follower may refuse
//! a kind, and so may a server whose data does not allow it: `engine::liveness` excuses both.
//!
//! A server that is lost or has left is not asked. A kind that then works nowhere may need that
//! server, as a write to all replicas does, so it leaves only a doubt.
//!
//! A case's first run gives up after a few attempts. Only a failure that runs without faults do not
//! explain gets a second, *patient* run, which retries for the whole time limit.

use super::{BRIEF, Checks};
use crate::evidence::Fact;
use crate::evidence::liveness::{
    Excuse, Exhaustion, FailedCall, FinalCheck, SILENCE, Suspicion, shape,
};
use crate::evidence::recovery::{LIMIT, WELL};
use crate::execution::state::{SharedRun, State};
use crate::workload::MachineAction;
use explorer::Data;
use explorer::output::one_line;
use node::NodeId;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::timeout;
use world::Call;
use world::parts::nanos;

/// The most operations of one kind to try in a run that is not patient. The data may refuse some.
const BRIEF_VARIANTS: usize = 4;
/// The first wait for an answer, and the first pause before a server is asked again.
const FIRST_WAIT: Duration = Duration::from_secs(2);

/// A kind of operation that has succeeded in the case.
struct Kind {
    shape: String,
    /// Its latest successful call.
    call: Call<Data>,
    /// The servers at which it has succeeded, with the other members of their groups, unless they
    /// are gone.
    servers: BTreeSet<NodeId>,
    /// The servers at which it has not succeeded since the heal, or since its last failure. Each
    /// has the latest error of the check, unless the server has given no answer.
    failing: BTreeMap<NodeId, Option<String>>,
    /// The fingerprints of the check's latest errors, from any server.
    errors: BTreeSet<u64>,
}

impl Kind {
    fn doubt_all(&mut self) {
        self.failing = self.servers.iter().map(|server| (*server, None)).collect();
    }

    fn works(&self) -> bool {
        self.failing.len() < self.servers.len()
    }
}

impl SharedRun {
    /// Returns a suspicion for each kind that fails on more servers than `excused` allows it.
    pub(super) async fn check_kinds(
        &self,
        is_patient: bool,
        excused: &BTreeMap<String, usize>,
    ) -> Vec<Suspicion> {
        let mut kinds = {
            let state = &*self.state();
            let is_undisturbed = state.faults.injected().is_empty()
                && state.clients.answers.found.failures.is_empty();
            if is_undisturbed {
                return Vec::new();
            }
            Checks::of(state).kinds()
        };

        let allowance = |kind: &Kind| excused.get(&kind.shape).copied().unwrap_or(0);
        let end = kernel::now() + nanos(if is_patient { LIMIT } else { BRIEF });
        for index in 0..kinds.len() {
            // While nothing works, a failover may be under way. Otherwise waiting is rarely of use.
            let waits = is_patient || !kinds.iter().any(Kind::works);
            let end = if waits { end.max(kernel::now() + nanos(FIRST_WAIT)) } else { 0 };
            let kind = &mut kinds[index];
            self.try_kind(kind, is_patient, allowance(kind), end).await;
        }

        let state = &mut *self.state();
        state.clients.answers.found.is_down = !kinds.iter().any(Kind::works);
        if Checks::of(state).has_lost() {
            for kind in kinds.extract_if(.., |kind| !kind.works()) {
                state.findings.add(Fact::MayNeedLost(kind.shape));
            }
        }
        kinds.retain(|kind| kind.failing.len() > allowance(kind));
        kinds.iter().map(|kind| Checks::of(state).describe_failures(kind)).collect()
    }

    /// Records which kinds fail in a control once its body has ended. A server may need one of the
    /// body's variables.
    pub(super) async fn repeat_kinds(&self) {
        let kinds = Checks::of(&self.state()).kinds();
        for mut kind in kinds {
            kind.doubt_all();
            let Call { id, op, .. } = kind.call.clone();
            self.attempt(&mut kind, &op, FIRST_WAIT).await;

            let failures = &mut self.state().clients.answers.found.failures;
            for server in kind.failing.into_keys() {
                failures.extend(kind.errors.iter().map(|&error| FailedCall { id, server, error }));
            }
        }
    }

    /// Finds out in a control whether the service has stopped working, and whether a restart helps.
    pub(super) async fn find_exhaustion(&self) -> Exhaustion {
        if self.works_within(LIMIT).await {
            return Exhaustion::None;
        } else if self.state().clients.answers.found.failures.is_empty() {
            return Exhaustion::Normal;
        }

        let restartable = self.state().binding.restartable();
        let mut nodes = Vec::from_iter(self.state().topology.nodes());
        nodes.retain(|node| {
            restartable.iter().any(|group| group == self.state().topology.group_name(*node))
        });
        if nodes.is_empty() {
            return Exhaustion::Unexplained;
        }

        for node in nodes {
            self.act_on_machine(node, MachineAction::Restart);
        }
        // What survives a restart is data, such as a stock that has run out, and no leak.
        if self.works_within(WELL).await { Exhaustion::Leak } else { Exhaustion::Normal }
    }

    /// Returns whether any kind succeeds at any server within this time, or none ever has.
    async fn works_within(&self, time: Duration) -> bool {
        let kinds = Checks::of(&self.state()).kinds();
        let has_kinds = !kinds.is_empty();
        let end = kernel::now() + nanos(time);

        for mut kind in kinds {
            kind.doubt_all();
            let all_but_one = kind.servers.len().saturating_sub(1);
            let is_patient = true;
            self.try_kind(&mut kind, is_patient, all_but_one, end).await;
            if kind.works() {
                return true;
            }
        }
        !has_kinds
    }

    /// Asks a kind's failing servers until at most `allowance` remain. After its first attempts, it
    /// retries with growing pauses until `end`, unless the run is not patient and a server works.
    async fn try_kind(&self, kind: &mut Kind, is_patient: bool, allowance: usize, end: u64) {
        if kind.failing.len() > allowance {
            self.attempt(kind, &kind.call.op.clone(), FIRST_WAIT).await;
        }
        let has_hung = kind.errors.contains(&SILENCE);
        if kind.failing.len() <= allowance || has_hung && kernel::now() >= end {
            return;
        }

        let most = if is_patient { usize::MAX } else { BRIEF_VARIANTS };
        let variants = Checks::of(&self.state()).variants(kind, most);

        let mut wait = FIRST_WAIT;
        loop {
            kind.errors.clear();
            for op in &variants {
                self.attempt(kind, op, wait).await;
                let has_hung = kind.errors.contains(&SILENCE);
                if kind.failing.len() <= allowance || !is_patient && kind.works() {
                    return;
                } else if has_hung {
                    break;
                }
            }

            let now = kernel::now();
            if now >= end {
                return;
            }
            self.recover_until(end.min(now + nanos(wait))).await;
            wait = WELL.min(2 * wait);
        }
    }

    /// Sends an operation to each of a kind's failing servers, and records the results.
    async fn attempt(&self, kind: &mut Kind, op: &Data, wait: Duration) {
        let id = self.state().clients.take_id();
        let call = |to: &NodeId| Call { id, to: *to, op: op.clone(), ..kind.call.clone() };
        let calls = Vec::from_iter(kind.failing.keys().map(call));
        let count = calls.len();

        // A slow operation may take as long as it could when it succeeded.
        let give_up = self.state().input.case().map(|case| case.clients.give_up);
        let wait = wait.max(give_up.unwrap_or_default());
        let end = kernel::now() + nanos(wait);
        self.state().faults.recovered_at = end;
        self.ask(calls, end);
        let has_ended = |state: &State| {
            state.clients.answers.probes.iter().filter(|probe| probe.id == id).count() == count
        };
        if timeout(wait, self.until(has_ended)).await.is_err() {
            kind.errors.insert(SILENCE);
        }

        kind.failing.values_mut().for_each(|error| *error = None);
        for probe in self.state().clients.answers.probes.extract_if(.., |probe| probe.id == id) {
            let Some((error, text)) = probe.error else {
                kind.failing.remove(&probe.server);
                continue;
            };
            kind.errors.insert(error);
            kind.failing.insert(probe.server, Some(text));
        }
    }
}

impl Checks<'_> {
    /// Returns the kinds that have succeeded, in the order in which to ask them.
    fn kinds(&self) -> Vec<Kind> {
        let answers = &self.clients.answers;
        let calls = BTreeMap::from_iter(self.input.calls().iter().map(|call| (call.id, call)));
        let shape_of = |id: &u32| calls.get(id).map(|call| shape(&self.show(&call.op)));

        // Any server may have caused a failure, because the test's code chooses where a call goes.
        let failures = (1..).zip(&answers.found.failures);
        let last_failures = BTreeMap::from_iter(
            failures.filter_map(|(count, failure)| Some((shape_of(&failure.id)?, count))),
        );

        let mut kinds = BTreeMap::new();
        for success in &answers.successes {
            let Some(shape) = shape_of(&success.id) else { continue };
            let call = calls[&success.id];
            let is_current = success.began_after_heal
                && last_failures.get(&shape).is_none_or(|last| *last <= success.earlier_failures);

            let kind = kinds.entry(shape.clone()).or_insert_with(|| Kind {
                shape,
                call: call.clone(),
                servers: BTreeSet::new(),
                failing: BTreeMap::new(),
                errors: BTreeSet::new(),
            });
            kind.call = call.clone();
            for member in self.topology.members(call.to) {
                if !self.topology.is_gone(member) && kind.servers.insert(member) {
                    kind.failing.insert(member, None);
                }
            }
            if is_current {
                kind.failing.remove(&call.to);
            }
        }

        let mut kinds = Vec::from_iter(kinds.into_values());
        let seed = self.input.case().map_or(0, |case| case.seed.0);
        let first = seed % kinds.len().max(1) as u64;
        kinds.rotate_left(first as usize);
        kinds
    }

    /// Returns at most `most` distinct operations of a kind: the case's, and then the strategy's,
    /// which are slow to draw.
    fn variants(&self, kind: &Kind, most: usize) -> Vec<Data> {
        let own = self.input.calls().iter().map(|call| call.op.clone());
        let drawn = self.clients.workload.iter().flat_map(|workload| workload.sample());

        let mut variants = Vec::new();
        for op in own.chain(drawn) {
            if !variants.contains(&op) && shape(&self.show(&op)) == kind.shape {
                variants.push(op);
            }
            if variants.len() == most {
                break;
            }
        }
        variants
    }

    /// Returns the suspicion that a kind does not work again.
    fn describe_failures(&self, kind: &Kind) -> Suspicion {
        let names = Vec::from_iter(kind.failing.keys().map(|server| self.topology.name(*server)));
        let place = if kind.works() { names.join(", ") } else { "the service".to_owned() };
        let how = match kind.failing.values().flatten().next() {
            Some(error) => format!("only errors, such as `{}`", one_line(error)),
            None => "no answer".to_owned(),
        };
        let message = format!(
            "{} has worked before, but for {} s at the end of the case, such operations get {how} \
             from {place}",
            one_line(&self.show(&kind.call.op)),
            LIMIT.as_secs(),
        );

        let errors = if kind.works() { Vec::new() } else { Vec::from_iter(kind.errors.clone()) };
        let excuse = Excuse::Fails { call: kind.call.id, servers: kind.failing.len(), errors };
        let suspicion = self.suspect(FinalCheck::Recovery, message, excuse);
        Suspicion { servers: Vec::from_iter(kind.servers.clone()), ..suspicion }
    }
}
