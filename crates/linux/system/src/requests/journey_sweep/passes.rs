//! Chooses the cases of a journey's first pass, and of the rest.
//!
//! The first pass holds each *commit* of a write while a second copy or a partner runs. The other
//! write then reads the old data, which shows most lost updates with a tenth of all holds. It also
//! breaks a write off at each commit, which shows work that is half done. Only a scene's own write
//! gets faults, because each partner has a scene of its own.

use super::footprint;
use super::scenes::{Partner, Scene, Write, journey};
use crate::sweep::calls::TracedCall;
use crate::sweep::deviation::{self, ATTEMPTS_TOGETHER, Deviation};
use crate::sweep::plan::ordered_steps;
use crate::sweep::steps;
use Deviation::{
    Close, Crash, Duplicate, ErrorReply, Hold, IdleReset, LastingError, Outage, PowerLoss, Reset,
    Retry, Stall, StoreLoss, Timeout, Together,
};
use history::requests::Request;
use service::Service;
use service::scenario::ServiceCase;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The most pairs of different writes in the first pass. Seventeen writes have fewer.
const MAX_PAIRS: usize = 150;
/// The most commits of one write in the first pass. An import may commit each of its rows.
pub(super) const MAX_COMMITS: usize = 12;

pub(super) const FAULTS: [Deviation; 10] =
    [Reset, Crash, IdleReset, Close, ErrorReply, LastingError, Stall, Timeout, PowerLoss, Outage];

/// Two writes, by their indices.
#[derive(Clone, Copy)]
pub(super) struct Pair {
    pub(super) earlier: usize,
    pub(super) later: usize,
}

/// All pairs of a journey's writes.
pub(super) struct Pairs {
    pub(super) first: Vec<Pair>,
    pub(super) left_out: Vec<Pair>,
}

impl Pairs {
    /// Gives the first pass one pair of each two kinds of writes before it gets a second. Within
    /// that, neighbors come first, because a script usually stays with one item for a while.
    pub(super) fn new(writes: &[Request]) -> Self {
        let mut counts = BTreeMap::<_, usize>::new();
        let mut ranked = Vec::new();
        for distance in 1..writes.len() {
            for later in distance..writes.len() {
                let earlier = later - distance;
                let kinds = BTreeSet::from([&writes[earlier].kind, &writes[later].kind]);
                let count = counts.entry(kinds).or_default();
                *count += 1;
                ranked.push((*count, Pair { earlier, later }));
            }
        }
        ranked.sort_by_key(|(rank, _)| *rank);

        let mut first = Vec::from_iter(ranked.into_iter().map(|(_, pair)| pair));
        let left_out = first.split_off(MAX_PAIRS.min(first.len()));
        Self { first, left_out }
    }
}

#[derive(Clone)]
pub(super) struct PlannedCase {
    traced: Arc<TracedCall>,
    deviation: Deviation,
    /// An index into the call's steps.
    step: usize,
}

impl PlannedCase {
    pub(super) fn build(&self, service: &Service) -> Option<ServiceCase> {
        deviation::case(service, &self.traced, self.deviation, self.step)
    }
}

/// Returns the first cases of a write that a read shows.
pub(super) fn own(service: &Service, scene: &Scene) -> Vec<PlannedCase> {
    let traced = &scene.own.traced;
    let mut cases = at_steps(service, traced, &[Retry], &[0]);
    cases.extend(at_steps(service, traced, &[Duplicate], &commits(traced)));
    cases.extend(at_steps(service, traced, &[Together(scene.own.index)], &[0]));
    cases.extend(faults_at_commits(service, traced, commits(traced)));
    cases.extend(store_losses(service, traced));
    cases.extend(errors_between_services(service, traced));
    cases
}

/// Returns the other cases of a scene that need no partner.
pub(super) fn further_own(service: &Service, scene: &Scene) -> Vec<PlannedCase> {
    let Write { traced, index, is_visible } = &scene.own;
    let mut cases = Vec::new();
    if *is_visible {
        cases.extend(at_steps(
            service,
            traced,
            &[Together(*index)],
            &attempts_together(&scene.own)[1..],
        ));
    } else {
        // Only its replies and a lock that it leaves behind can show a bug.
        let last_commit = Vec::from_iter(commits(traced).pop());
        let race = if last_commit.is_empty() { Together(*index) } else { Duplicate };
        cases.extend(at_steps(service, traced, &[Retry], &[0]));
        cases.extend(at_steps(
            service,
            traced,
            &[race],
            &[last_commit.first().copied().unwrap_or(0)],
        ));
        cases.extend(faults_at_commits(service, traced, last_commit).into_iter().take(1));
    }

    for traced in &scene.repeated {
        cases.extend(at_steps(service, traced, &[Duplicate], &commits(traced)));
    }
    cases
}

/// Returns all cases that the first pass has not `done`: the commits of the `new` pairs, then the
/// holds at other steps, and then the faults there.
pub(super) fn rest<'a>(
    service: &Service,
    scenes: &[&Scene],
    first: &[&Partner],
    new: &[&Partner],
    done: impl Iterator<Item = &'a PlannedCase>,
) -> Vec<PlannedCase> {
    let mut commits = Vec::new();
    let mut holds = Vec::new();
    let mut faults = Vec::new();
    for scene in scenes {
        let own = &scene.own;
        for partner in scene.partners(new) {
            commits.extend(races_at_commits(service, own, partner));
        }

        for traced in [&own.traced].into_iter().chain(&scene.repeated) {
            holds.extend(at_each_step(service, traced, &[Duplicate]));
        }
        for partner in scene.partners(first).chain(scene.partners(new)) {
            let races = [Together(partner.index), Hold(Some(partner.index))];
            holds.extend(at_each_step(service, &own.traced, &races));
            holds.extend(at_each_step(service, &partner.traced, &[Hold(Some(own.index))]));
        }
        faults.extend(at_each_step(service, &own.traced, &FAULTS));
    }

    let key = |case: &PlannedCase| (Arc::as_ptr(&case.traced), case.deviation, case.step);
    let mut seen: BTreeSet<_> = done.map(key).collect();
    let mut cases = [commits, holds, faults].concat();
    cases.retain(|case| seen.insert(key(case)));
    cases
}

pub(super) fn races_at_commits(
    service: &Service,
    own: &Write,
    partner: &Write,
) -> Vec<PlannedCase> {
    let are_apart = footprint::are_apart(&own.traced.steps, &partner.traced.steps);

    let mut holds = Vec::new();
    for (held, rival) in [(own, partner), (partner, own)].into_iter().filter(|_| !are_apart) {
        // No read would show that this rival's update is lost. But it can still write old data
        // back, which one hold shows. A link may fill a cache before any commit.
        let mut steps = commits(&held.traced);
        if !rival.is_visible && !journey().is_link(rival.index) {
            steps = Vec::from_iter(steps.pop());
        }
        holds.extend(at_steps(service, &held.traced, &[Hold(Some(rival.index))], &steps));
    }

    // No hold separates two uses of a variable that threads share. A server that keeps all of its
    // data in memory has no step to hold at all.
    let attempts = match holds.is_empty() {
        true => attempts_together(own),
        false => Vec::from_iter((own.is_visible && partner.is_visible).then_some(0)),
    };
    [holds, at_steps(service, &own.traced, &[Together(partner.index)], &attempts)].concat()
}

/// Numbers the attempts to race a write by preemptions. If its data is in the server's own memory
/// or files, no message lies between its check and its update, so holds may not separate the two.
fn attempts_together(write: &Write) -> Vec<usize> {
    let asks_store = steps::requests(&write.traced.steps).next().is_some();
    Vec::from_iter(0..if write.is_visible && !asks_store { ATTEMPTS_TOGETHER } else { 1 })
}

fn faults_at_commits(
    service: &Service,
    traced: &Arc<TracedCall>,
    mut commits: Vec<usize>,
) -> Vec<PlannedCase> {
    // A report shows the first case of each finding, and a later commit leaves more damage behind.
    commits.reverse();
    let mut cases = at_steps(service, traced, &[Reset, Crash], &commits);

    // If the answer to a commit is lost, the server may repeat it, or undo only its other work.
    let answers = commits.iter().filter_map(|commit| steps::reply_to(&traced.steps, *commit));
    cases.extend(at_steps(service, traced, &[Reset, Close], &Vec::from_iter(answers)));

    // A crash just after the reply shows whether the write was durable by then. If the test allows
    // no crash, and the server has no connection to a store, a reset can only lose that reply.
    let reply = reply_to_client(traced);
    cases.extend(at_steps(service, traced, &[PowerLoss], &reply));
    if cases.is_empty() {
        cases = at_steps(service, traced, &[Reset], &reply);
        cases.extend(at_steps(service, traced, &[Stall], &commits));
    }
    cases
}

/// Answers each HTTP call of one server to another with an error, before and after its effect. A
/// read counts too, because its caller may take an error for "not found".
fn errors_between_services(service: &Service, traced: &Arc<TracedCall>) -> Vec<PlannedCase> {
    let is_between_servers = |index: &usize| {
        let step = &traced.steps[*index];
        step.is_answerable() && step.peer().is_some_and(|to| to.index() < traced.case.nodes.len())
    };
    let messages = (0..traced.steps.len()).filter(is_between_servers).collect();

    // Each call is two messages.
    at_steps(
        service,
        traced,
        &[ErrorReply, LastingError],
        &first_and_last(messages, 2 * MAX_COMMITS),
    )
}

/// Stops each machine that has got a commit, once the client has its reply.
fn store_losses(service: &Service, traced: &Arc<TracedCall>) -> Vec<PlannedCase> {
    let commits = steps::commits(&traced.steps).into_iter();
    let stores = BTreeSet::from_iter(commits.filter_map(|commit| traced.steps[commit].peer()));
    let losses = Vec::from_iter(stores.into_iter().map(StoreLoss));
    at_steps(service, traced, &losses, &reply_to_client(traced))
}

/// Returns the step that ends a call's reply, if it has one.
fn reply_to_client(traced: &TracedCall) -> Vec<usize> {
    let is_for_client =
        |step: &steps::Step| step.peer().is_some_and(|to| to.index() >= traced.case.nodes.len());
    Vec::from_iter(traced.steps.iter().rposition(is_for_client))
}

/// Returns the first and the last commits of a call.
pub(super) fn commits(traced: &TracedCall) -> Vec<usize> {
    first_and_last(steps::commits(&traced.steps), MAX_COMMITS)
}

/// Drops steps from the middle, until at most `limit` are left.
fn first_and_last(mut steps: Vec<usize>, limit: usize) -> Vec<usize> {
    if steps.len() > limit {
        steps.drain(limit / 2..steps.len() - limit / 2);
    }
    steps
}

pub(super) fn at_each_step(
    service: &Service,
    traced: &Arc<TracedCall>,
    deviations: &[Deviation],
) -> Vec<PlannedCase> {
    let mut cases = Vec::new();
    for &deviation in deviations {
        let steps = ordered_steps(service, traced, deviation).into_iter();
        cases.extend(steps.map(|step| PlannedCase { traced: traced.clone(), deviation, step }));
    }
    cases
}

/// Returns the cases with these deviations at these steps, as far as the test allows them.
pub(super) fn at_steps(
    service: &Service,
    traced: &Arc<TracedCall>,
    deviations: &[Deviation],
    steps: &[usize],
) -> Vec<PlannedCase> {
    let mut cases = Vec::new();
    for &deviation in deviations {
        cases.extend(steps.iter().map(|&step| PlannedCase {
            traced: traced.clone(),
            deviation,
            step,
        }));
    }
    cases.retain(|case| case.build(service).is_some());
    cases
}

#[test]
fn the_first_pass_is_bounded_but_pairs_distant_kinds() {
    let kind = |index| if index % 29 == 0 { index } else { 1 };
    let write =
        |index: usize| Request { kind: Some(kind(index).to_string()), ..Request::default() };
    let Pairs { first, left_out } = Pairs::new(&Vec::from_iter((0..30).map(write)));

    assert_eq!([first.len(), left_out.len()], [MAX_PAIRS, 30 * 29 / 2 - MAX_PAIRS]);
    assert!(first.iter().any(|pair| pair.earlier == 0 && pair.later == 29));
}
